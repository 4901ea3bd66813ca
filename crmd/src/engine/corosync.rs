//! A running Corosync as the group communication engine: the threads around [`crm_corosync_engine::Adapter`].
//!
//! One thread calls Corosync's libraries, one stores ring numbers, and one keeps the adapter's time. The first two may
//! block indefinitely, so neither holds the lock meanwhile, and the lease expires on time whatever they do.

mod client;
mod device;
mod status;

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};

use bytes::Bytes;
use crm_api::proto::StateReply;
use crm_corosync_engine::library::Settings;
use crm_corosync_engine::{Adapter, Config, Output};
use crm_messaging::config::Keyring;
use crm_messaging::engine::{EngineConfig, Nodes, reserve_ring_numbers, store_ring_number};
use crm_messaging::group::{Event, NodeId, SendError};
use crm_messaging::totem::Timing;
use nix::sys::eventfd::{EfdFlags, EventFd};
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{BoxFuture, Connection, Engine, EventStream};

/// CPG has no flow control for receivers. The daemon exits if it has not read this many bytes of events.
const MAX_BACKLOG: usize = 1 << 30;
/// The most frames that wait for Corosync. The adapter treats further ones as lost.
const MAX_FRAMES: usize = 4096;
/// The pause after a ring number could not be stored.
const STORE_RETRY: Duration = Duration::from_secs(1);

struct State {
    adapter: Adapter,
    /// Frames that Corosync has not accepted yet.
    frames: VecDeque<Bytes>,
    /// Corosync has yet to be told to end its `wait_for_all`.
    cancels_wait: bool,
    /// Taken when the engine stops.
    sinks: Option<Sinks>,
    /// When the timer thread wakes up next.
    alarm: Option<Duration>,
    corosync: Settings,
    /// The nodes in Corosync's ring, with or without a daemon.
    ring: BTreeSet<NodeId>,
    disk_error: Option<String>,
}

struct Sinks {
    events: UnboundedSender<Event>,
    numbers: mpsc::Sender<u64>,
}

struct Shared {
    state: Mutex<State>,
    started: Instant,
    /// The weight of the events that the main loop has not read.
    backlog: AtomicUsize,
    wake_timer: Condvar,
    wake_client: EventFd,
    /// Notified whenever the send queue may have room.
    progress: Notify,
}

fn weight(event: &Event) -> usize {
    size_of::<Event>() + if let Event::Message { data, .. } = event { data.len() } else { 0 }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the adapter, and performs what follows from that.
    fn update<T>(&self, change: impl FnOnce(&mut Adapter, Duration) -> T) -> T {
        let mut state = self.lock();
        let result = change(&mut state.adapter, self.started.elapsed());
        self.perform(&mut state);
        result
    }

    fn perform(&self, state: &mut State) {
        let had_frames = !state.frames.is_empty();
        for output in state.adapter.poll(self.started.elapsed()) {
            let Some(sinks) = &state.sinks else { return };
            // A receiver is gone only while the daemon exits.
            match output {
                Output::Multicast(frame) if state.frames.len() < MAX_FRAMES => {
                    state.frames.push_back(frame)
                }
                Output::Multicast(_) => {}
                Output::Reserve(upto) => _ = sinks.numbers.send(upto),
                Output::CancelWaitForAll => {
                    state.cancels_wait = true;
                    let _ = self.wake_client.write(1);
                }
                Output::Event(_) if self.backlog.load(Ordering::Relaxed) > MAX_BACKLOG => {
                    self.stop(
                        state,
                        Some("the daemon does not keep up with the cluster's messages".into()),
                    );
                }
                Output::Event(event) => {
                    self.backlog.fetch_add(weight(&event), Ordering::Relaxed);
                    let _ = sinks.events.send(event);
                }
                Output::Stopped => self.stop(state, None),
            }
        }
        if !had_frames && !state.frames.is_empty() {
            let _ = self.wake_client.write(1);
        }
        if state.adapter.wake_at().is_some_and(|at| state.alarm.is_none_or(|alarm| at < alarm)) {
            self.wake_timer.notify_one();
        }
    }

    /// Ends the event stream and all threads.
    fn stop(&self, state: &mut State, failure: Option<String>) {
        if let Some((sinks, reason)) = state.sinks.take().zip(failure) {
            let event = Event::Failed(reason);
            self.backlog.fetch_add(weight(&event), Ordering::Relaxed);
            let _ = sinks.events.send(event);
        }
        let _ = self.wake_client.write(1);
        self.wake_timer.notify_one();
    }

    fn keep_time(&self) {
        let mut state = self.lock();
        loop {
            self.perform(&mut state);
            if state.sinks.is_none() {
                return;
            }
            state.alarm = state.adapter.wake_at();
            let timeout = state
                .alarm
                .map_or(Duration::from_secs(60), |at| at.saturating_sub(self.started.elapsed()));
            state = self
                .wake_timer
                .wait_timeout(state, timeout)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
    }

    fn store_numbers(&self, directory: &Path, numbers: &mpsc::Receiver<u64>) {
        for upto in numbers {
            while let Err(error) = store_ring_number(directory, upto) {
                self.lock().disk_error = Some(format!("{}: {error}", directory.display()));
                std::thread::sleep(STORE_RETRY);
            }
            self.lock().disk_error = None;
            self.update(|adapter, _| adapter.reserved(upto));
        }
    }
}

/// Connects to the local Corosync and joins the process group. `incarnation` is random.
///
/// # Errors
/// Corosync or its libraries are not available, it has another ID for this node, or the ring number cannot be stored.
pub fn start(config: &EngineConfig, incarnation: u64) -> Result<Connection, String> {
    let numbers = reserve_ring_numbers(&config.state_dir, config.last_ring)
        .map_err(|error| error.to_string())?;
    let client = client::connect(config.local).map_err(|why| {
        format!("cluster.conf selects 'engine: corosync', but that cannot be used: {why}")
    })?;
    let adapter = Config {
        local: client.local,
        incarnation,
        keys: Keyring { current: config.key.clone(), others: Vec::new() },
        cluster_name: config.cluster_name.clone(),
        list: config.list.clone(),
        timing: client.settings.timing,
        numbers,
    };
    let ((events, receiver), (numbers, to_store)) = (unbounded_channel(), mpsc::channel());
    let state = State {
        adapter: Adapter::new(adapter, Duration::ZERO),
        frames: VecDeque::new(),
        cancels_wait: false,
        sinks: Some(Sinks { events, numbers }),
        alarm: None,
        corosync: client.settings.clone(),
        ring: BTreeSet::new(),
        disk_error: None,
    };
    let wake_client = EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK);
    let shared = Arc::new(Shared {
        state: Mutex::new(state),
        started: Instant::now(),
        backlog: AtomicUsize::new(0),
        wake_timer: Condvar::new(),
        wake_client: wake_client
            .map_err(|error| format!("cannot create an event descriptor: {error}"))?,
        progress: Notify::new(),
    });
    let events = Events { receiver, shared: Arc::clone(&shared) };
    let (timer, disk, directory) =
        (Arc::clone(&shared), Arc::clone(&shared), config.state_dir.clone());
    let thread = |name: &str| std::thread::Builder::new().name(name.to_owned());
    thread("cpg-timer")
        .spawn(move || timer.keep_time())
        .and_then(|_| thread("cpg-disk").spawn(move || disk.store_numbers(&directory, &to_store)))
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    let device = client.settings.has_device.then(|| device::watch(config.local)).transpose()?;
    client.run(Arc::clone(&shared));
    Ok(Connection { engine: shared, events: Box::new(events), device })
}

impl Engine for Shared {
    fn multicast_all(&self, messages: &mut VecDeque<Bytes>) -> Result<(), SendError> {
        if messages.is_empty() {
            return Ok(());
        }
        self.update(|adapter, _| {
            while let Some(message) = messages.front() {
                adapter.send(message)?;
                messages.pop_front();
            }
            Ok(())
        })
    }

    fn send(&self, message: Bytes) -> BoxFuture<'_, Result<(), SendError>> {
        Box::pin(async move {
            loop {
                match self.update(|adapter, _| adapter.send(&message)) {
                    // The queue also empties when the lease expires, which Corosync does not announce.
                    Err(SendError::Full) => {
                        _ = tokio::time::timeout(STORE_RETRY, self.progress.notified()).await
                    }
                    outcome => return outcome,
                }
            }
        })
    }

    fn leave(&self) {
        self.update(|adapter, _| adapter.leave());
    }

    fn is_quorate(&self) -> bool {
        self.update(|adapter, _| adapter.is_quorate())
    }

    fn withholds_view(&self) -> bool {
        self.lock().adapter.withholds_view()
    }

    fn external_timeout(&self) -> Option<Duration> {
        Some(self.lock().adapter.failure_timeout())
    }

    fn time_to_exclusion(&self) -> Duration {
        self.lock().adapter.timing().token
    }

    fn declare_dead(&self, node: NodeId) {
        self.update(|adapter, _| adapter.declare_off(node));
    }

    /// Corosync's failure detection takes no hints.
    fn presume_dead(&self, _node: NodeId) {}

    fn stop_waiting(&self) {
        self.update(|adapter, _| adapter.stop_waiting());
    }

    fn continue_without(&self, nodes: BTreeSet<NodeId>) {
        self.update(|adapter, _| adapter.continue_without(nodes));
    }

    /// The timeouts are those of the running Corosync, not of cluster.conf.
    fn set_timing(&self, _timing: Timing) {}

    fn set_watchdog(&self, timeout: Option<Duration>) {
        self.update(|adapter, _| adapter.set_watchdog(timeout));
    }

    fn set_nodes(&self, nodes: Nodes) {
        self.update(|adapter, _| adapter.set_list(nodes.list));
    }

    fn set_keys(&self, keys: Keyring) {
        self.update(|adapter, _| adapter.set_keys(&keys));
    }

    fn add_status(&self, reply: &mut StateReply) {
        status::add(reply, &self.lock(), self.started.elapsed());
    }
}

struct Events {
    receiver: UnboundedReceiver<Event>,
    shared: Arc<Shared>,
}

impl Events {
    fn note_read(&self, event: Option<Event>) -> Option<Event> {
        event.inspect(|event| _ = self.shared.backlog.fetch_sub(weight(event), Ordering::Relaxed))
    }
}

impl EventStream for Events {
    fn recv(&mut self) -> BoxFuture<'_, Option<Event>> {
        Box::pin(async {
            let event = self.receiver.recv().await;
            self.note_read(event)
        })
    }

    fn try_recv(&mut self) -> Option<Event> {
        let event = self.receiver.try_recv().ok();
        self.note_read(event)
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        self.shared.stop(&mut self.shared.lock(), None);
    }
}
