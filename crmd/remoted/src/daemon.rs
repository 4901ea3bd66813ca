//! The main loop: feeds [`Server`] with events and performs its effects.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crm_core::cib::Element;
use crm_lrm::Lrm;
use crm_lrm::operation::{ExecutionStatus, ExitCode, OperationResult};
use crm_sbd::Trials;
use tokio::signal::unix::Signal;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::MissedTickBehavior;

use crate::connections::Event;
use crate::local_socket::LocalSocket;
use crate::server::{ClientId, Effect, Server, TICK, Watchdog};

/// How long cancelled monitors may take to end when the daemon exits.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Where the events of the main loop come from.
pub(crate) struct Inputs {
    pub(crate) listener: AbortHandle,
    pub(crate) connections: mpsc::Receiver<Event>,
    pub(crate) results: mpsc::Receiver<OperationResult>,
    pub(crate) terminate: Signal,
    pub(crate) interrupt: Signal,
}

pub(crate) struct Daemon {
    server: Server<Device>,
    lrm: Lrm,
    run: PathBuf,
    secrets: PathBuf,
    clients: BTreeMap<ClientId, mpsc::Sender<Element>>,
    socket: Option<LocalSocket>,
}

impl Daemon {
    pub(crate) fn new(lrm: Lrm, run: &Path, secrets: PathBuf) -> Daemon {
        let server = Server::new(Device(None));
        Daemon { server, lrm, run: run.to_owned(), secrets, clients: BTreeMap::new(), socket: None }
    }

    /// Runs until the daemon is to exit.
    pub(crate) async fn run(mut self, mut inputs: Inputs) {
        let started = Instant::now();
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.perform_effects() {
            tokio::select! {
                Some(event) = inputs.connections.recv() => self.on_event(event, started.elapsed()),
                Some(result) = inputs.results.recv() => {
                    log(&result, &self.secrets);
                    let unix_time = SystemTime::now().duration_since(UNIX_EPOCH);
                    self.server.on_result(&result, unix_time.unwrap_or_default());
                }
                message = next_message(&mut self.socket) => self.server.on_command_message(message),
                _ = inputs.terminate.recv() => self.server.on_terminate(started.elapsed()),
                _ = inputs.interrupt.recv() => self.server.on_terminate(started.elapsed()),
                _ = ticks.tick() => self.server.on_tick(started.elapsed()),
            }
        }
        // Members reconnect as soon as a handshake succeeds.
        inputs.listener.abort();
        self.clients.clear();
        self.socket = None;
        // An agent that is changing a resource keeps running, and the next daemon waits for it.
        self.lrm.stop_all();
        let drain = async { while inputs.results.recv().await.is_some() {} };
        tokio::select! {
            _ = tokio::time::timeout(EXIT_TIMEOUT, self.lrm.idle()) => {}
            () = drain => {}
        }
    }

    fn on_event(&mut self, event: Event, now: Duration) {
        match event {
            Event::Connected(id, peer, sender) => {
                self.clients.insert(id, sender);
                self.server.on_connect(id, peer.to_string(), now);
            }
            Event::Message(id, message) => self.server.on_message(id, &message, now),
            Event::Disconnected(id, reason) => {
                self.clients.remove(&id);
                self.server.on_disconnect(id, &reason);
            }
        }
    }

    /// Returns false if the daemon is to exit.
    fn perform_effects(&mut self) -> bool {
        while let Some(effect) = self.server.next_effect() {
            match effect {
                Effect::Send(id, message) => {
                    let sent = self.clients.get(&id).map(|client| client.try_send(message));
                    if let Some(Err(mpsc::error::TrySendError::Full(_))) = sent {
                        self.clients.remove(&id);
                        self.server.on_disconnect(id, "the member does not read its messages");
                    }
                }
                Effect::Close(id) => drop(self.clients.remove(&id)),
                Effect::Execute(operation) => _ = self.lrm.execute(*operation),
                Effect::Cancel { resource, action, interval } => {
                    self.lrm.cancel(&resource, &action, interval);
                }
                Effect::ServeCommands(serves) => {
                    self.socket = None;
                    match serves.then(|| LocalSocket::bind(&self.run)).transpose() {
                        Ok(socket) => self.socket = socket,
                        Err(error) => tracing::error!(
                            "commands on this host cannot reach the cluster: no socket in {}: {error}",
                            self.run.display()
                        ),
                    }
                }
                Effect::ToCommand(message) => {
                    self.socket.iter_mut().for_each(|socket| socket.deliver(&message));
                }
                Effect::Exit => return false,
            }
        }
        true
    }
}

async fn next_message(socket: &mut Option<LocalSocket>) -> Element {
    match socket {
        Some(socket) => socket.next_message().await,
        None => std::future::pending().await,
    }
}

/// Only the cluster knows which result it expects. One that it never expects is logged as a failure.
fn log(result: &OperationResult, secrets: &Path) {
    let OperationResult { operation, status, exit, exit_reason, .. } = result;
    let (action, resource) = (operation.action.as_str(), operation.resource.as_str());
    let separator = if exit_reason.is_empty() { "" } else { ": " };
    let outcome = match status {
        ExecutionStatus::Cancelled => return,
        ExecutionStatus::Done => format!("returned {exit}"),
        _ => format!("failed ({status:?})"),
    };
    let is_expected = match (action, *exit) {
        (_, ExitCode::OK) | ("monitor", ExitCode::RUNNING_PROMOTED) => true,
        ("monitor", ExitCode::NOT_RUNNING) => operation.interval.is_zero(),
        _ => false,
    };
    let failed = *status != ExecutionStatus::Done || !is_expected;
    let node = operation.params.get("CRM_meta_on_node").map_or("", String::as_str);
    macro_rules! log {
        ($level:expr) => {
            tracing::event!(
                $level,
                {
                    crm.kind = "operation",
                    crm.node = node,
                    crm.resource = resource,
                    crm.action = action,
                    crm.rc = exit.0,
                    crm.failed = failed.then_some(1),
                },
                "{action} of {resource} {outcome}{separator}{exit_reason}"
            )
        };
    }
    if failed {
        log!(tracing::Level::ERROR);
        crm_service::agent_output::log(result, node, secrets);
    } else {
        log!(tracing::Level::INFO);
    }
}

/// The watchdog that the sbd settings of this machine name, while it is armed.
struct Device(Option<crm_sbd::Watchdog>);

impl Watchdog for Device {
    fn arm(&mut self) -> Result<Duration, String> {
        if let Some(armed) = &self.0 {
            return Ok(armed.timeout());
        }
        let variables = crm_sbd::settings::variables().map_err(|error| error.to_string())?;
        let settings = crm_sbd::Settings::new(&variables);
        settings.problems.iter().for_each(|problem| tracing::warn!("{problem}"));
        let path =
            settings.watchdog.ok_or("SBD_WATCHDOG_DEV specifies that there is no watchdog")?;
        let armed = crm_sbd::Watchdog::arm(&path, settings.timeout, settings.sets_timeout)
            .and_then(|armed| armed.proven(&path, &Trials::here()))
            .map_err(|error| error.to_string())?;
        Ok(self.0.insert(armed).timeout())
    }

    fn feed(&mut self) {
        if let Some(Err(error)) = self.0.as_mut().map(crm_sbd::Watchdog::feed) {
            tracing::error!("the watchdog cannot be fed, and will reset this host: {error}");
        }
    }

    fn disarm(&mut self) {
        if let Some(Err(error)) = self.0.take().map(crm_sbd::Watchdog::disarm) {
            tracing::error!("the watchdog cannot be disarmed, and will reset this host: {error}");
        }
    }
}
