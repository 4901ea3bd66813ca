//! The thread that calls Corosync's libraries.

use std::os::fd::AsFd as _;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use crm_corosync_engine::library::{Connection, Error, STACK_SIZE, Settings};
use crm_corosync_engine::{Notice, Process};
use crm_messaging::group::NodeId;

use super::Shared;

/// How long a Corosync that has just been started may take to accept clients.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the start waits in all. The libraries have no timeout of their own.
const START_TIMEOUT: Duration = Duration::from_secs(40);
/// The pause after Corosync has refused a call as busy.
const RETRY: Duration = Duration::from_millis(10);
/// How often Corosync's configuration is read again, since it can be reloaded.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(2);

/// A thread that has connected, and waits for the adapter.
pub(super) struct Client {
    pub(super) local: Process,
    pub(super) settings: Settings,
    start: mpsc::Sender<Arc<Shared>>,
}

impl Client {
    /// Joins the group, and exchanges frames until the engine stops.
    pub(super) fn run(self, shared: Arc<Shared>) {
        // The thread does nothing but wait for this.
        let _ = self.start.send(shared);
    }
}

/// Connects to the Corosync of the node `expected`.
pub(super) fn connect(expected: NodeId) -> Result<Client, String> {
    let ((report, connected), (start, started)) = (mpsc::channel(), mpsc::channel::<Arc<Shared>>());
    let work = move || {
        let connection = match open() {
            Ok((connection, local, settings)) => {
                report.send(Ok((local, settings))).map(|()| connection)
            }
            Err(error) => return drop(report.send(Err(error))),
        };
        let (Ok(connection), Ok(shared)) = (connection, started.recv()) else { return };
        match exchange(&connection, &shared) {
            Ok(()) => connection.leave(),
            Err(error) => {
                let reason = match error {
                    Error::NotRunning => "Corosync has stopped or crashed".into(),
                    other => format!("the connection to Corosync has ended: {other}"),
                };
                shared.stop(&mut shared.lock(), Some(reason));
            }
        }
    };
    let thread = std::thread::Builder::new().name("cpg".to_owned()).stack_size(STACK_SIZE);
    thread.spawn(work).map_err(|error| format!("cannot start a thread: {error}"))?;
    let (local, settings) = connected
        .recv_timeout(START_TIMEOUT)
        .unwrap_or(Err(Error::Busy))
        .map_err(|error| error.to_string())?;
    if local.node != expected {
        return Err(format!(
            "this node has the ID {} in Corosync and {expected} in cluster.conf; copy the node list from corosync.conf",
            local.node
        ));
    }
    Ok(Client { local, settings, start })
}

fn open() -> Result<(Connection, Process, Settings), Error> {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    loop {
        let attempt = Connection::open().and_then(|connection| {
            let (local, settings) = (connection.local()?, connection.settings()?);
            Ok((connection, local, settings))
        });
        match attempt {
            Err(Error::NotRunning | Error::Busy) if Instant::now() < deadline => {
                std::thread::sleep(10 * RETRY)
            }
            outcome => return outcome,
        }
    }
}

fn exchange(connection: &Connection, shared: &Shared) -> Result<(), Error> {
    let (mut has_joined, mut settings_read) = (false, Instant::now());
    while shared.lock().sinks.is_some() {
        // Only resets the counter, so it may find nothing to read.
        let _ = shared.wake_client.read();
        has_joined = has_joined || unless_busy(connection.join())?.is_some();
        let send =
            || cancel_wait(connection, shared).and_then(|()| send_frames(connection, shared));
        let is_busy = !has_joined || unless_busy(send())?.is_none();
        if shared.lock().sinks.is_none() {
            break;
        }
        let notices = connection
            .receive(shared.wake_client.as_fd(), if is_busy { RETRY } else { SETTINGS_INTERVAL })?;
        for notice in &notices {
            if let Notice::Ring { nodes, .. } = notice {
                shared.lock().ring.clone_from(nodes);
            }
        }
        if !notices.is_empty() {
            shared.update(|adapter, now| {
                notices.into_iter().for_each(|notice| adapter.handle(now, notice))
            });
            shared.progress.notify_one();
        }
        if settings_read.elapsed() >= SETTINGS_INTERVAL {
            settings_read = Instant::now();
            if let Some(settings) = unless_busy(connection.settings())? {
                shared.update(|adapter, _| adapter.set_timing(settings.timing));
                shared.lock().corosync = settings;
            }
        }
    }
    Ok(())
}

/// A refusal leaves the partition without quorum, which is no reason for the daemon to exit.
fn cancel_wait(connection: &Connection, shared: &Shared) -> Result<(), Error> {
    if !shared.lock().cancels_wait {
        return Ok(());
    }
    match connection.cancel_wait_for_all() {
        Ok(()) => {}
        Err(error @ (Error::Busy | Error::NotRunning)) => return Err(error),
        Err(error) => tracing::warn!(
            "cannot end Corosync's wait_for_all: {error}. Run 'corosync-cmapctl -s quorum.cancel_wait_for_all u8 1'"
        ),
    }
    shared.lock().cancels_wait = false;
    Ok(())
}

fn send_frames(connection: &Connection, shared: &Shared) -> Result<(), Error> {
    loop {
        let Some(frame) = shared.lock().frames.front().cloned() else { return Ok(()) };
        connection.multicast(&frame)?;
        shared.lock().frames.pop_front();
    }
}

fn unless_busy<T>(outcome: Result<T, Error>) -> Result<Option<T>, Error> {
    match outcome {
        Err(Error::Busy) => Ok(None),
        outcome => outcome.map(Some),
    }
}
