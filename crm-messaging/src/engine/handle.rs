//! The way from the layer above to the ring's thread.

use std::collections::{BTreeSet, VecDeque};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use nix::sys::eventfd::{EfdFlags, EventFd};
use tokio::sync::{Notify, watch};

use super::{MAX_MESSAGE, Nodes, Stats};
use crate::config::Keyring;
use crate::group::{NodeId, SendError, Takeover};
use crate::quorum::{Claim, Partition};
use crate::totem::Timing;

/// Bytes and messages that may wait to be ordered.
const MAX_QUEUED_BYTES: usize = MAX_MESSAGE + (32 << 20);
const MAX_QUEUED: usize = 65_536;

/// What the layer above asks for, beside messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    /// Ring numbers below this one may be used, although they are not stored yet.
    UseNumbers(u64),
    Leave,
    DeclareDead(NodeId),
    StopWaiting,
    ContinueWithout(BTreeSet<NodeId>),
    SetTiming(Timing),
    SetTakeover(Takeover),
}

#[derive(Debug, Default)]
struct Inbox {
    messages: VecDeque<Bytes>,
    commands: Vec<Command>,
    /// The last word of a quorum device.
    claim: Option<Claim>,
    /// The newest node list.
    nodes: Option<Nodes>,
    /// The newest cluster keys.
    keys: Option<Keyring>,
    /// Of `messages`, and of those the thread has taken but not ordered yet.
    bytes: usize,
    count: usize,
    /// No message is accepted after a leave.
    leaving: bool,
    stopped: bool,
    /// The highest ring number that the disk has stored a reservation up to.
    stored: Option<u64>,
    /// The disk has stored who counts for quorum.
    stored_electorates: bool,
    failure: Option<String>,
}

/// What both sides see.
#[derive(Debug)]
pub(super) struct Shared {
    inbox: Mutex<Inbox>,
    wake: EventFd,
    space: Notify,
    stats: Mutex<Stats>,
    /// For the client of a quorum device.
    pub(super) partition: watch::Sender<Option<Partition>>,
    /// See [`Handle::is_refused`].
    pub(super) is_refused: watch::Sender<bool>,
    /// Weight of the events that the layer above has not taken yet.
    pub(super) untaken: AtomicUsize,
    /// The newest view may act.
    pub(super) quorate: AtomicBool,
    /// Who is silent for so many milliseconds is lost.
    pub(super) dead_after: AtomicU64,
    /// See [`Handle::time_to_exclusion`]; in milliseconds.
    pub(super) time_to_exclusion: AtomicU64,
}

/// What the thread finds in its inbox.
#[derive(Debug, Default)]
pub(super) struct Work {
    pub(super) messages: VecDeque<Bytes>,
    pub(super) commands: Vec<Command>,
    pub(super) claim: Option<Claim>,
    pub(super) nodes: Option<Nodes>,
    pub(super) keys: Option<Keyring>,
    pub(super) stopped: bool,
    pub(super) stored: Option<u64>,
    pub(super) stored_electorates: bool,
    pub(super) failure: Option<String>,
}

impl Inbox {
    fn queue(&mut self, data: Bytes) -> Result<(), SendError> {
        if data.len() > MAX_MESSAGE {
            return Err(SendError::TooLarge);
        }
        if self.stopped || self.leaving {
            return Err(SendError::Stopped);
        }
        if self.count >= MAX_QUEUED || self.bytes + data.len() > MAX_QUEUED_BYTES {
            return Err(SendError::Full);
        }
        self.count += 1;
        self.bytes += data.len();
        self.messages.push_back(data);
        Ok(())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every critical section here leaves its data whole, so a panic elsewhere spoils nothing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    pub(super) fn new() -> std::io::Result<Shared> {
        let flags = EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK;
        Ok(Shared {
            inbox: Mutex::default(),
            wake: EventFd::from_value_and_flags(0, flags)?,
            space: Notify::new(),
            stats: Mutex::default(),
            partition: watch::Sender::new(None),
            is_refused: watch::Sender::new(false),
            untaken: AtomicUsize::new(0),
            quorate: AtomicBool::new(false),
            dead_after: AtomicU64::new(0),
            time_to_exclusion: AtomicU64::new(0),
        })
    }

    /// Becomes readable when there is work.
    pub(super) fn wake_fd(&self) -> BorrowedFd<'_> {
        self.wake.as_fd()
    }

    /// Ends the thread at its next turn.
    pub(super) fn stop(&self) {
        lock(&self.inbox).stopped = true;
        self.space.notify_waiters();
        self.wake();
    }

    /// Whether the layer above has asked to leave the ring.
    pub(super) fn is_leaving(&self) -> bool {
        lock(&self.inbox).leaving
    }

    fn wake(&self) {
        // Fails only when the counter is full, and then the thread is awake already.
        let _ = self.wake.write(1);
    }

    pub(super) fn command(&self, command: Command) {
        let mut inbox = lock(&self.inbox);
        inbox.leaving |= command == Command::Leave;
        // A repeated order adds nothing: the list is as long as there are nodes.
        if !inbox.commands.contains(&command) {
            inbox.commands.push(command);
        }
        drop(inbox);
        self.wake();
    }

    /// Takes everything that waits.
    pub(super) fn take(&self) -> Work {
        let _ = self.wake.read();
        let mut inbox = lock(&self.inbox);
        Work {
            messages: std::mem::take(&mut inbox.messages),
            commands: std::mem::take(&mut inbox.commands),
            claim: inbox.claim.take(),
            nodes: inbox.nodes.take(),
            keys: inbox.keys.take(),
            stopped: inbox.stopped,
            stored: inbox.stored.take(),
            stored_electorates: std::mem::take(&mut inbox.stored_electorates),
            failure: inbox.failure.take(),
        }
    }

    /// The disk holds a reservation.
    pub(super) fn stored(&self, upto: u64) {
        lock(&self.inbox).stored = Some(upto);
        self.wake();
    }

    /// The disk holds who counts for quorum.
    pub(super) fn stored_electorates(&self) {
        lock(&self.inbox).stored_electorates = true;
        self.wake();
    }

    /// Something that the ring cannot live without has failed.
    pub(super) fn failed(&self, why: String) {
        lock(&self.inbox).failure = Some(why);
        self.wake();
    }

    /// Messages were ordered: there is room for others.
    pub(super) fn ordered(&self, messages: usize, bytes: usize) {
        let mut inbox = lock(&self.inbox);
        inbox.count = inbox.count.saturating_sub(messages);
        inbox.bytes = inbox.bytes.saturating_sub(bytes);
        drop(inbox);
        self.space.notify_waiters();
    }

    pub(super) fn update_stats(&self, change: impl FnOnce(&mut Stats)) {
        change(&mut lock(&self.stats));
    }
}

/// What goes into the ring. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Handle {
    shared: Arc<Shared>,
}

impl Handle {
    /// Reads a part of the statistics without copying them.
    pub fn with_stats<T>(&self, read: impl FnOnce(&Stats) -> T) -> T {
        read(&lock(&self.shared.stats))
    }

    pub(super) fn new(shared: Arc<Shared>) -> Handle {
        Handle { shared }
    }

    /// Queues a message to every member, this one included; it comes back as an event in the
    /// order that all share. A message that waits while the membership changes is ordered in a
    /// later view; it is lost only if this node stops.
    ///
    /// # Errors
    /// Nothing was queued: see [`SendError`].
    pub fn multicast(&self, data: Bytes) -> Result<(), SendError> {
        self.fill(|inbox| inbox.queue(data))
    }

    /// Takes messages from the front of a queue as [`Handle::multicast`] does, so that they share packets.
    ///
    /// # Errors
    /// Why the first of those that are left was not taken.
    pub fn multicast_all(&self, messages: &mut VecDeque<Bytes>) -> Result<(), SendError> {
        self.fill(|inbox| {
            while let Some(message) = messages.front() {
                inbox.queue(message.clone())?;
                messages.pop_front();
            }
            Ok(())
        })
    }

    /// Whoever puts the first message in wakes the thread; it takes all at once.
    fn fill<T>(&self, queue: impl FnOnce(&mut Inbox) -> T) -> T {
        let mut inbox = lock(&self.shared.inbox);
        let was_empty = inbox.messages.is_empty();
        let outcome = queue(&mut inbox);
        let first = was_empty && !inbox.messages.is_empty();
        drop(inbox);
        if first {
            self.shared.wake();
        }
        outcome
    }

    /// As [`Handle::multicast`], waiting while the queue is full.
    ///
    /// # Errors
    /// Nothing was queued: [`SendError::TooLarge`] or [`SendError::Stopped`].
    pub async fn send(&self, data: Bytes) -> Result<(), SendError> {
        loop {
            let space = self.shared.space.notified();
            let mut space = std::pin::pin!(space);
            // Registered before the attempt, so that room made in between is not missed.
            space.as_mut().enable();
            match self.multicast(data.clone()) {
                Err(SendError::Full) => space.await,
                outcome => return outcome,
            }
        }
    }

    /// Leaves the ring after everything queued before was ordered: the others see this node as
    /// [`Left`](crate::group::Departure::Left), and [`Events`](super::Events) ends.
    pub fn leave(&self) {
        self.command(Command::Leave);
    }

    /// Says that a node is off, according to a fence device: it leaves the ring after a
    /// few missed probes, without the usual wait. Ignored if it is heard after this.
    pub fn declare_dead(&self, node: NodeId) {
        self.command(Command::DeclareDead(node));
    }

    /// Ends `wait_for_all`: an operator has confirmed that the missing nodes are off.
    pub fn stop_waiting(&self) {
        self.command(Command::StopWaiting);
    }

    /// Lets all other nodes together have quorum without these, which an operator has confirmed as off.
    pub fn continue_without(&self, nodes: BTreeSet<NodeId>) {
        self.command(Command::ContinueWithout(nodes));
    }

    /// Sets what the other nodes wait for before they take over the resources of this one.
    pub fn set_takeover(&self, takeover: Takeover) {
        self.command(Command::SetTakeover(takeover));
    }

    /// Takes other times while the ring goes on; the other nodes are to do the same within a few
    /// seconds (see [`Ring::set_timing`](crate::totem::Ring::set_timing)).
    pub fn set_timing(&self, timing: Timing) {
        self.command(Command::SetTiming(timing));
    }

    /// What a quorum device says, or says again: it holds until [`Claim::until`].
    pub fn claim(&self, claim: Claim) {
        lock(&self.shared.inbox).claim = Some(claim);
        self.shared.wake();
    }

    /// What the client of a quorum device has to know; `None` without a device.
    pub fn partition(&self) -> watch::Receiver<Option<Partition>> {
        self.shared.partition.subscribe()
    }

    /// The cluster has another node list. All members are to be told, at about the same time; it
    /// counts when [`Event::ListInForce`](crate::group::Event::ListInForce) says so.
    pub fn set_nodes(&self, nodes: Nodes) {
        lock(&self.shared.inbox).nodes = Some(nodes);
        self.shared.wake();
    }

    /// Uses other cluster keys, before any message that is queued after this call is sent.
    pub fn set_keys(&self, keys: Keyring) {
        lock(&self.shared.inbox).keys = Some(keys);
        self.shared.wake();
    }

    fn command(&self, command: Command) {
        self.shared.command(command);
    }

    /// Whether the newest view has quorum, also if the layer above has not taken it yet.
    pub fn is_quorate(&self) -> bool {
        self.shared.quorate.load(Ordering::Relaxed)
    }

    /// Whether a peer has refused this node as a copy of another machine. It never has quorum again.
    pub fn is_refused(&self) -> bool {
        *self.shared.is_refused.borrow()
    }

    /// Completes when this node [is refused](Handle::is_refused).
    pub async fn refusal(&self) {
        // The wait cannot fail, because this handle keeps the sender.
        let _ = self.shared.is_refused.subscribe().wait_for(|is_refused| *is_refused).await;
    }

    /// How long a node may be silent without being lost.
    pub fn dead_after(&self) -> Duration {
        Duration::from_millis(self.shared.dead_after.load(Ordering::Relaxed))
    }

    /// How soon the others may exclude this node if its process stops running now.
    pub fn time_to_exclusion(&self) -> Duration {
        Duration::from_millis(self.shared.time_to_exclusion.load(Ordering::Relaxed))
    }

    /// What the ring has counted so far.
    pub fn stats(&self) -> Stats {
        lock(&self.shared.stats).clone()
    }
}
