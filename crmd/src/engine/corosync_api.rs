//! Serves Corosync's client API as a layer on top of an engine.
//!
//! A thread of its own reads the engine's events. It hands views and the API's messages to the [`Server`], and forwards
//! everything but those messages to the main loop. Clients therefore never wait for the controller.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use crm_api::proto::{self, StateReply};
use crm_corosync_api::Cluster;
use crm_corosync_api::ipc::{Server, Sockets};
use crm_corosync_api::service::{GroupMember, Notice, Service, is_peer_message};
use crm_messaging::config::{ClusterConf, Keyring};
use crm_messaging::engine::{Nodes, Peer};
use crm_messaging::group::{Event, NodeId, RingId, SendError, Takeover, View};
use crm_messaging::proto::peer::Envelope;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::totem::Timing;
use prost::Message as _;
use tokio::io::unix::AsyncFd;
use tokio::sync::{Notify, mpsc};

use super::{BoxFuture, Connection, Engine, EventStream};

/// With this many bytes waiting for the main loop, the thread stops reading, and the engine's flow control applies.
const MAX_FORWARDED: usize = 32 << 20;
/// Events that are handled before the clients get their turn.
const MAX_BATCH: usize = 256;
/// How soon the thread retries when the engine's send queue or the main loop's queue is full.
const RETRY: Duration = Duration::from_millis(5);
/// The kernel lists its lockspaces here.
const LOCKSPACES: &str = "/sys/kernel/dlm";

/// Refuses to start a daemon on a node whose kernel still has lockspaces.
///
/// `dlm_controld` exits when its connections end, and only a reboot removes what it leaves. If this node rejoined,
/// the others' `dlm_controld` would wait 30 s for it, with their file systems frozen. If it stays away, it is fenced at
/// once.
pub fn check_no_lockspaces() -> Result<(), String> {
    let entries = std::fs::read_dir(LOCKSPACES).into_iter().flatten().flatten();
    let names: Vec<String> =
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    if names.is_empty() {
        return Ok(());
    }
    Err(format!(
        "the kernel has DLM lockspaces from before this daemon ({}), which it cannot take over. Reboot this node, \
         unless the other nodes fence it",
        names.join(", ")
    ))
}

/// Opens the API's sockets. Connections wait until [`start`] has been called and the first view has arrived.
///
/// # Errors
/// Usually, Corosync itself has the sockets.
pub fn bind(conf: &ClusterConf, local: NodeId, peers: &[Peer], run: &Path) -> io::Result<Server> {
    let service = Service::new(Cluster::new(conf, local, peers));
    Server::bind(service, &Sockets::of_system(), &run.join("corosync-api"))
}

/// Starts the thread, and returns the connection that the rest of the daemon uses in place of `inner`.
///
/// # Errors
/// The thread or its runtime cannot be created.
pub fn start(
    inner: Connection,
    server: Server,
    local: NodeId,
    peers: Vec<Peer>,
) -> io::Result<Connection> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let readiness = {
        let _context = runtime.enter();
        crate::sys::readable(server.as_fd().try_clone_to_owned()?)?
    };
    let layer = Arc::new(Layer {
        inner: inner.engine,
        local,
        server: Mutex::new(server),
        wake: Notify::new(),
        peers: Mutex::new(peers),
        members: Mutex::default(),
        fenced: Mutex::default(),
        forwarded: AtomicUsize::new(0),
    });
    let (main_loop, receiver) = mpsc::unbounded_channel();
    let worker = Worker {
        layer: Arc::clone(&layer),
        events: inner.events,
        main_loop,
        outbox: VecDeque::new(),
        to_forward: Vec::new(),
    };
    std::thread::Builder::new()
        .name("corosync-api".into())
        .spawn(move || runtime.block_on(worker.run(readiness)))?;
    let events = Box::new(ForwardedEvents { layer: Arc::clone(&layer), receiver });
    Ok(Connection { engine: layer, events, device: inner.device })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic of the thread ends the event stream, and with it the daemon.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What the thread and the main loop share.
struct Layer {
    inner: Arc<dyn Engine>,
    local: NodeId,
    /// The main loop takes this lock only for a restart or a change of the node list.
    server: Mutex<Server>,
    /// Wakes the thread after that.
    wake: Notify,
    /// The resolved addresses of the newest node list.
    peers: Mutex<Vec<Peer>>,
    /// A copy of the group members, for status replies.
    members: Mutex<Vec<GroupMember>>,
    /// Only the main loop uses this, so it follows the controller's position in the message order.
    fenced: Mutex<FencedNodes>,
    /// The weight of what the main loop has not taken yet.
    forwarded: AtomicUsize,
}

/// The nodes that were fenced and have had no group member since, which `dlm_stonith` need not fence again.
///
/// Such a node cannot hold a lock, whether it is still off or has rebooted. No clocks are compared: fencing often ends
/// before `dlm_controld` has noted the time of the failure.
#[derive(Default)]
struct FencedNodes {
    nodes: BTreeSet<NodeId>,
    was_quorate: bool,
}

impl FencedNodes {
    fn on_view(&mut self, view: &View) {
        // While this node had no quorum, a fenced node may have returned to another partition and taken locks.
        if !view.quorate || (!self.was_quorate && !view.joined.is_empty()) {
            self.nodes.clear();
        }
        self.was_quorate = view.quorate;
    }
}

impl Engine for Layer {
    fn multicast_all(&self, messages: &mut VecDeque<Bytes>) -> Result<(), SendError> {
        self.inner.multicast_all(messages)
    }

    fn send(&self, message: Bytes) -> BoxFuture<'_, Result<(), SendError>> {
        self.inner.send(message)
    }

    fn leave(&self) {
        self.inner.leave();
    }

    fn prepare_restart(&self) -> Result<(), String> {
        lock(&self.server).service().close_groups().map_err(|groups| {
            format!(
                "programs on this node use Corosync's client API ({}), and the node would be fenced if its daemon \
                 restarted. Stop them first: 'crm node standby' does that for managed resources",
                groups.join(", ")
            )
        })
    }

    fn is_quorate(&self) -> bool {
        self.inner.is_quorate()
    }

    fn external_timeout(&self) -> Option<Duration> {
        self.inner.external_timeout()
    }

    fn withholds_view(&self) -> bool {
        self.inner.withholds_view()
    }

    fn is_unplugged(&self) -> bool {
        self.inner.is_unplugged()
    }

    fn twins(&self) -> Vec<NodeId> {
        self.inner.twins()
    }

    fn is_refused(&self) -> bool {
        self.inner.is_refused()
    }

    fn time_to_exclusion(&self) -> Duration {
        self.inner.time_to_exclusion()
    }

    fn declare_dead(&self, node: NodeId) {
        lock(&self.fenced).nodes.insert(node);
        self.inner.declare_dead(node);
    }

    fn presume_dead(&self, node: NodeId) {
        self.inner.presume_dead(node);
    }

    fn stop_waiting(&self) {
        self.inner.stop_waiting();
    }

    fn continue_without(&self, nodes: BTreeSet<NodeId>) {
        self.inner.continue_without(nodes);
    }

    fn set_timing(&self, timing: Timing) {
        self.inner.set_timing(timing);
    }

    fn set_takeover(&self, takeover: Takeover) {
        self.inner.set_takeover(takeover);
    }

    fn set_nodes(&self, nodes: Nodes) {
        lock(&self.peers).clone_from(&nodes.peers);
        self.inner.set_nodes(nodes);
    }

    fn conf_changed(&self, conf: &ClusterConf) {
        let cluster = Cluster::new(conf, self.local, &lock(&self.peers));
        lock(&self.server).service().set_cluster(cluster);
        self.wake.notify_one();
    }

    fn set_keys(&self, keys: Keyring) {
        self.inner.set_keys(keys);
    }

    fn add_status(&self, state: &mut StateReply) {
        self.inner.add_status(state);
        let member = |m: &GroupMember| proto::GroupMember {
            group: m.group.clone(),
            node: m.node.0,
            pid: m.pid,
        };
        let members = lock(&self.members).iter().map(member).collect();
        let fenced = lock(&self.fenced).nodes.iter().map(|node| node.0).collect();
        state.ring.get_or_insert_default().corosync_api =
            Some(proto::CorosyncApi { members, fenced });
    }
}

/// What the thread sends to the main loop.
enum Forwarded {
    Event(Event),
    /// A process of this node was added to a group.
    Joined(NodeId),
}

impl Forwarded {
    fn weight(&self) -> usize {
        match self {
            Forwarded::Event(Event::Message { data, .. }) => data.len() + 64,
            _ => 64,
        }
    }
}

/// The main loop's end.
struct ForwardedEvents {
    layer: Arc<Layer>,
    receiver: mpsc::UnboundedReceiver<Forwarded>,
}

impl ForwardedEvents {
    fn take(&self, item: Forwarded) -> Option<Event> {
        self.layer.forwarded.fetch_sub(item.weight(), Ordering::Relaxed);
        match item {
            Forwarded::Joined(node) => {
                lock(&self.layer.fenced).nodes.remove(&node);
                None
            }
            Forwarded::Event(event) => {
                if let Event::View(view) = &event {
                    lock(&self.layer.fenced).on_view(view);
                }
                Some(event)
            }
        }
    }
}

impl EventStream for ForwardedEvents {
    fn recv(&mut self) -> BoxFuture<'_, Option<Event>> {
        Box::pin(async {
            loop {
                let item = self.receiver.recv().await?;
                if let Some(event) = self.take(item) {
                    return Some(event);
                }
            }
        })
    }

    fn try_recv(&mut self) -> Option<Event> {
        loop {
            let item = self.receiver.try_recv().ok()?;
            if let Some(event) = self.take(item) {
                return Some(event);
            }
        }
    }
}

/// The thread's state.
struct Worker {
    layer: Arc<Layer>,
    events: Box<dyn EventStream>,
    main_loop: mpsc::UnboundedSender<Forwarded>,
    /// The server's messages that the engine has not accepted yet.
    outbox: VecDeque<Bytes>,
    /// Held while `outbox` is not empty. The server's process list must be queued before the controller sees the view
    /// and sends its `Hello`.
    to_forward: Vec<Forwarded>,
}

impl Worker {
    async fn run(mut self, readiness: AsyncFd<OwnedFd>) {
        // The first event is a view, so no client is served before there is one.
        let Some(first) = self.events.recv().await else { return };
        let mut timeout = self.turn(Some(first));
        loop {
            let has_room = self.layer.forwarded.load(Ordering::Relaxed) < MAX_FORWARDED;
            let retry = (!has_room || !self.outbox.is_empty()).then_some(RETRY);
            let timer = async {
                match timeout.into_iter().chain(retry).min() {
                    Some(Duration::ZERO) => tokio::task::yield_now().await,
                    Some(time) => tokio::time::sleep(time).await,
                    None => std::future::pending().await,
                }
            };
            let event = tokio::select! {
                biased;
                () = self.main_loop.closed() => return,
                event = self.events.recv(), if has_room => match event {
                    Some(event) => Some(event),
                    None => return self.forward(),
                },
                Ok(mut ready) = readiness.readable() => {
                    ready.clear_ready();
                    None
                }
                () = self.layer.wake.notified() => None,
                () = timer => None,
            };
            timeout = self.turn(event);
        }
    }

    /// Handles a batch of events and serves the clients. Returns the server's timeout.
    fn turn(&mut self, first: Option<Event>) -> Option<Duration> {
        let layer = Arc::clone(&self.layer);
        let mut server = lock(&layer.server);
        let mut members_changed = false;
        let mut next = first;
        for handled in 1.. {
            let Some(event) = next.take() else { break };
            self.on_event(server.service(), event);
            members_changed |= self.on_notices(server.take_notices());
            if handled < MAX_BATCH && layer.forwarded.load(Ordering::Relaxed) < MAX_FORWARDED {
                next = self.events.try_recv();
            }
        }
        if members_changed {
            *lock(&layer.members) = server.service().members();
        }
        // Before the clients are served, so that they do not delay the controller.
        self.send(server.service());
        let timeout = server.poll();
        self.send(server.service());
        timeout
    }

    fn on_event(&mut self, service: &mut Service, event: Event) {
        match &event {
            Event::Message { from, data } if is_peer_message(data) => {
                return service.on_message(*from, data);
            }
            Event::Message { from, data } if service.is_synchronizing() => {
                if let Some(ring) = ring_of_hello(data) {
                    service.on_hello(*from, ring);
                }
            }
            Event::View(view) => service.on_view(view),
            _ => {}
        }
        self.queue(Forwarded::Event(event));
    }

    /// Returns whether the members of a group have changed.
    fn on_notices(&mut self, notices: Vec<Notice>) -> bool {
        let has_changed = !notices.is_empty();
        for notice in notices {
            match notice {
                Notice::Joined(node) => self.queue(Forwarded::Joined(node)),
                Notice::Left => {}
                Notice::Expelled { by, reason } => {
                    let text = format!(
                        "a client of Corosync's API on node {by} has expelled this node: {reason}"
                    );
                    self.queue(Forwarded::Event(Event::Failed(text)));
                }
            }
        }
        has_changed
    }

    fn queue(&mut self, item: Forwarded) {
        self.layer.forwarded.fetch_add(item.weight(), Ordering::Relaxed);
        self.to_forward.push(item);
    }

    fn send(&mut self, service: &mut Service) {
        self.outbox.extend(service.take_messages());
        // Any other error means that this node is leaving: the server's messages are never too large.
        if !self.outbox.is_empty()
            && self.layer.inner.multicast_all(&mut self.outbox) != Err(SendError::Full)
        {
            self.outbox.clear();
        }
        if self.outbox.is_empty() {
            self.forward();
        }
    }

    fn forward(&mut self) {
        for item in self.to_forward.drain(..) {
            // This fails only while the daemon exits.
            let _ = self.main_loop.send(item);
        }
    }
}

/// The view for which a controller has sent this message, if it is a `Hello`.
fn ring_of_hello(data: &Bytes) -> Option<RingId> {
    let Body::Hello(hello) = Envelope::decode(data.clone()).ok()?.body? else { return None };
    hello.ring.map(|ring| RingId { seq: ring.seq, representative: NodeId(ring.representative) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(members: &[u32], joined: &[u32], quorate: bool) -> View {
        let set = |ids: &[u32]| ids.iter().copied().map(NodeId).collect();
        let ring = RingId { seq: 1, representative: NodeId(1) };
        View {
            ring,
            members: set(members),
            joined: set(joined),
            departed: Vec::new(),
            quorate,
            votes: 0,
            expected_votes: 0,
        }
    }

    #[test]
    fn a_fencing_counts_only_while_this_node_can_see_everything_that_the_target_does() {
        let mut fenced = FencedNodes::default();
        let mut survives = |view: View| {
            fenced.nodes.insert(NodeId(3));
            fenced.on_view(&view);
            !fenced.nodes.is_empty()
        };
        assert!(
            survives(view(&[1], &[], true)),
            "quorum returned because an operator confirmed the others as off"
        );
        assert!(survives(view(&[1, 2, 3], &[2, 3], true)), "the target has rebooted");
        assert!(!survives(view(&[1], &[], false)));
        assert!(!survives(view(&[1, 2], &[2], true)));
    }

    #[test]
    fn a_controller_cannot_decode_the_messages_of_the_api() {
        let text = "nodelist {\nnode {\nnodeid: 1\nname: n1\nring0_addr: 10.0.0.1\n}\n}\n";
        let mut service =
            Service::new(Cluster::new(&ClusterConf::parse("f", text).unwrap(), NodeId(1), &[]));
        service.on_view(&view(&[1, 2], &[2], true));
        let [list] = &service.take_messages()[..] else { panic!("one process list is expected") };
        assert!(is_peer_message(list) && Envelope::decode(list.clone()).is_err());
    }
}
