//! A client's session with a remote executor, as a state machine without I/O or a clock.
//!
//! Requests are pipelined, and the server answers them in order. Results go to all of its clients, so only those whose
//! key belongs to an operation of this session are reported.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crm_core::cib::Element;
use crm_lrm::operation::{
    AgentName, CallId, ExecutionStatus, ExitCode, Operation, OperationResult,
};

use crate::link::{Command, Event, Target};
use crate::message::{self, Kind, number};

/// The host counts as dead when a ping has been unanswered for this many ticks.
const TICKS: u32 = 6;
/// After this many, the answer is overdue.
const OVERDUE_TICKS: u32 = 2;
/// A ping asks for the agent of this resource, which is registered for the purpose. The protocol's own poke is also
/// copied to every other client, and would fill the socket of a former holder that has died.
const PING_RESOURCE: &str = "crm-ping";
/// Requests that may be unanswered.
const MAX_UNANSWERED: usize = 1 << 16;
/// The longest exit reason that is passed on to the cluster, in characters.
const MAX_REASON: usize = 1024;
/// The pause before a probe is repeated that has found a unit starting or stopping.
const PENDING_PAUSE: Duration = Duration::from_secs(1);

/// What the driver has to do.
#[derive(Debug)]
pub enum Output {
    /// Send this message.
    Send(Element),
    /// Report this to the controller.
    Event(Event),
    /// Pass this to the proxy.
    Proxy(Element),
}

/// What a reply is awaited for.
#[derive(Debug, PartialEq, Eq)]
enum Awaited {
    SignOn,
    Recurring,
    /// Everything that precedes the first command has been done.
    Ready,
    /// The operation with this key.
    Execution(String),
    /// The verdict on the watchdog, from a server that gives one.
    Check,
    /// The server has survived the check of this value.
    Watchdog(String),
    Nothing,
}

/// See the module's description.
#[derive(Debug)]
pub struct Session {
    outputs: VecDeque<Output>,
    last_id: u32,
    unanswered: VecDeque<(u32, Awaited)>,
    registered: BTreeMap<String, AgentName>,
    /// Operations that may still have a result, by key.
    operations: BTreeMap<String, Operation>,
    watchdog: Option<String>,
    uptime: Option<Duration>,
    dead_after: Duration,
    silent_ticks: u32,
    /// The unanswered ping has been given more time.
    is_extended: bool,
}

impl Session {
    /// Begins to sign on. [`Event::Connected`] follows when commands may be given.
    pub fn new(target: &Target) -> Session {
        let mut session = Session {
            outputs: VecDeque::new(),
            last_id: 0,
            unanswered: VecDeque::new(),
            registered: BTreeMap::new(),
            operations: BTreeMap::new(),
            watchdog: target.watchdog.clone(),
            uptime: None,
            dead_after: target.dead_after,
            silent_ticks: 0,
            is_extended: false,
        };
        session.send(message::sign_on(&target.node, target.term), Awaited::SignOn);
        session
    }

    /// The next thing to do.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// How many requests are unanswered.
    pub fn unanswered(&self) -> usize {
        self.unanswered.len()
    }

    /// Whether the server has been asked to check its watchdog, and has not been heard since.
    pub fn is_checking_watchdog(&self) -> bool {
        self.unanswered.iter().any(|(_, awaited)| matches!(awaited, Awaited::Watchdog(_)))
    }

    /// The time from one call of [`Session::tick`] to the next.
    pub fn tick_interval(&self) -> Duration {
        (self.dead_after / TICKS).max(Duration::from_millis(10))
    }

    /// Pings the host, unless a ping is still unanswered. Returns false if the host counts as dead.
    ///
    /// Ticks are counted in place of time, so that a stall of this machine counts as one tick however long it lasts.
    pub fn tick(&mut self) -> bool {
        self.silent_ticks += 1;
        if self.silent_ticks == 1 {
            self.send(message::info(PING_RESOURCE), Awaited::Nothing);
        }
        self.silent_ticks <= TICKS
    }

    /// Bytes have arrived, which may be part of a long frame.
    pub fn heard(&mut self) {
        (self.silent_ticks, self.is_extended) = (0, false);
    }

    /// Whether the answer to a ping is overdue, and its time has not been extended yet.
    pub fn is_overdue(&self) -> bool {
        self.silent_ticks > OVERDUE_TICKS && !self.is_extended
    }

    /// The network was down and is back. An overdue ping gets its time anew, because TCP may wait as long as the outage
    /// has lasted before it retransmits.
    pub fn on_outage_over(&mut self) {
        if self.is_overdue() {
            (self.silent_ticks, self.is_extended) = (1, true);
        }
    }

    /// Sends a message of the proxy.
    pub fn forward(&mut self, proxied: Element) {
        self.send(message::forward(proxied), Awaited::Nothing);
    }

    /// Carries out a command. Those that open or close a link are the driver's.
    pub fn command(&mut self, command: Command) {
        match command {
            Command::Execute(operation) => self.execute(*operation),
            Command::Cancel { resource, action, interval } => self.cancel(|operation| {
                (&operation.resource, &operation.action, operation.interval)
                    == (&resource, &action, interval)
            }),
            Command::CancelAll { resource } => self.cancel(|other| other.resource == resource),
            Command::Forget { resource } => {
                self.cancel(|other| other.resource == resource);
                self.registered.remove(&resource);
                self.send(message::unregister(&resource), Awaited::Nothing);
            }
            Command::AnswerShutdown { accepted } => {
                let answer = if accepted { "shutdown_ack" } else { "shutdown_nack" };
                self.forward(message::proxy(answer, "0"));
            }
            Command::CheckWatchdog(timeout) => self.check_watchdog(timeout),
            Command::DeadAfter(time) => self.dead_after = time,
            Command::Connect(_) | Command::Probe(_) | Command::Disconnect => {}
        }
    }

    /// Handles a message of the server.
    ///
    /// # Errors
    /// The session cannot continue, for this reason.
    pub fn receive(&mut self, message: Element) -> Result<(), String> {
        if self.unanswered.len() > MAX_UNANSWERED {
            return Err("it does not answer requests".into());
        }
        match message::kind(&message) {
            Some(Kind::Reply) => return self.on_reply(&message),
            Some(Kind::Notify) if message.name() == message::PROXY => {
                self.outputs.push_back(match message.attr("lrmd_ipc_op") {
                    Some("shutdown_req") => Output::Event(Event::ShutdownRequested),
                    _ => Output::Proxy(message),
                });
            }
            Some(Kind::Notify) => match message.attr("lrmd_op") {
                Some("lrmd_rsc_exec") => self.on_result(&message),
                Some("lrmd_rsc_new_client") => self.report(Event::NewClient),
                _ => {}
            },
            Some(Kind::Request) | None => {}
        }
        Ok(())
    }

    fn report(&mut self, event: Event) {
        self.outputs.push_back(Output::Event(event));
    }

    fn send(&mut self, request: Element, awaited: Awaited) {
        // The server reads the ID as a signed number.
        self.last_id = self.last_id % i32::MAX.unsigned_abs() + 1;
        self.unanswered.push_back((self.last_id, awaited));
        self.outputs.push_back(Output::Send(message::stamp(request, Kind::Request, self.last_id)));
    }

    fn check_watchdog(&mut self, timeout: String) {
        self.send(message::check_watchdog(&timeout), Awaited::Check);
        self.send(message::info(PING_RESOURCE), Awaited::Watchdog(timeout));
    }

    fn execute(&mut self, operation: Operation) {
        let (resource, action) = (&operation.resource, operation.action.as_str());
        if !operation.interval.is_zero() {
            // The server would merge the two, and keep the old parameters.
            self.cancel(|other| {
                (&other.resource, other.action.as_str(), other.interval)
                    == (resource, action, operation.interval)
            });
        } else if !matches!(action, "monitor" | "notify") {
            self.cancel(|other| other.resource == *resource);
        }
        if self.registered.get(resource) != Some(&operation.agent) {
            self.registered.insert(resource.clone(), operation.agent.clone());
            self.send(message::register(resource, &operation.agent), Awaited::Nothing);
        }
        self.send(message::execute(&operation), Awaited::Execution(operation.key.clone()));
        self.operations.insert(operation.key.clone(), operation);
    }

    /// Cancels the selected recurring operations. Their last results are not reported.
    fn cancel(&mut self, is_selected: impl Fn(&Operation) -> bool) {
        let cancelled: Vec<_> = self
            .operations
            .extract_if(.., |_, other| !other.interval.is_zero() && is_selected(other))
            .collect();
        for (_, Operation { resource, action, interval, .. }) in cancelled {
            self.send(message::cancel(&resource, &action, interval), Awaited::Nothing);
        }
    }

    fn on_reply(&mut self, reply: &Element) -> Result<(), String> {
        let id = message::id(reply);
        let Some(at) = self.unanswered.iter().position(|(sent, _)| *sent == id) else {
            return Ok(());
        };
        // Earlier requests that are still unanswered are of the kind that has no reply.
        let Some((_, awaited)) = self.unanswered.drain(..=at).next_back() else { return Ok(()) };
        let code: i64 = number(reply, "lrmd_rc").unwrap_or(-1);
        match awaited {
            Awaited::SignOn if code < 0 => {
                return Err(format!("it refuses this client: {}", error_text(reply, code)));
            }
            Awaited::SignOn => self.on_signed_on(reply),
            Awaited::Recurring => self.on_recurring(reply),
            Awaited::Ready => self.report(Event::Connected { uptime: self.uptime }),
            Awaited::Watchdog(timeout) => {
                // The first check is part of connecting.
                if self.watchdog.take().is_none() {
                    self.report(Event::WatchdogChecked(timeout));
                }
            }
            Awaited::Execution(key) if code < 0 => {
                if let Some(operation) = self.operations.remove(&key) {
                    self.registered.remove(&operation.resource);
                    let exit_reason =
                        format!("the remote executor refused it: {}", error_text(reply, code));
                    let result = OperationResult { exit_reason, ..result_of(operation, reply) };
                    self.report(Event::Result(Box::new(result)));
                }
            }
            Awaited::Check if code < 0 && reply.attr("lrmd_rc").is_some() => {
                let why = error_text(reply, code);
                return Err(format!("it rejects stonith-watchdog-timeout: {why}"));
            }
            Awaited::Execution(_) | Awaited::Check | Awaited::Nothing => {}
        }
        Ok(())
    }

    fn on_signed_on(&mut self, reply: &Element) {
        self.uptime = number(reply, "uptime").map(Duration::from_secs);
        let agent = AgentName {
            class: "ocf".into(),
            provider: Some("pacemaker".into()),
            kind: "remote".into(),
        };
        self.send(message::register(PING_RESOURCE, &agent), Awaited::Nothing);
        if let Some(timeout) = self.watchdog.clone() {
            self.check_watchdog(timeout);
        }
        self.send(message::list_recurring(), Awaited::Recurring);
    }

    /// Cancels what earlier holders have left. The coordinator orders the monitors that it wants again.
    fn on_recurring(&mut self, reply: &Element) {
        for resource in reply.descendants().filter(|element| element.name() == "lrmd_rsc") {
            for operation in resource.children() {
                if let (Some(id), Some(action), Some(interval)) = (
                    resource.attr("lrmd_rsc_id"),
                    operation.attr("lrmd_rsc_action"),
                    number(operation, "lrmd_rsc_interval").map(Duration::from_millis),
                ) {
                    self.send(message::cancel(id, action, interval), Awaited::Nothing);
                }
            }
        }
        self.send(message::info(PING_RESOURCE), Awaited::Ready);
    }

    fn on_result(&mut self, notification: &Element) {
        let key = notification.attr("lrmd_rsc_userdata_str").unwrap_or_default();
        let Some(operation) = self.operations.get(key).cloned() else { return };
        // A systemd unit is starting or stopping. A recurring operation reports its result later, but a probe does not.
        if notification.attr("lrmd_exec_op_status") == Some("-1") {
            if operation.interval.is_zero() && operation.action == "monitor" {
                let again = Operation { start_delay: PENDING_PAUSE, ..operation };
                self.send(message::execute(&again), Awaited::Execution(again.key.clone()));
            }
            return;
        }
        let result = result_of(operation, notification);
        if result.operation.interval.is_zero() || result.status == ExecutionStatus::Cancelled {
            self.operations.remove(key);
        }
        self.report(Event::Result(Box::new(result)));
    }
}

/// The server's explanation of a negative return code, or the meaning of that errno.
fn error_text(reply: &Element, code: i64) -> String {
    let errno = || i32::try_from(code.unsigned_abs()).unwrap_or(i32::MAX);
    match exit_reason(reply) {
        reason if reason.is_empty() => std::io::Error::from_raw_os_error(errno()).to_string(),
        reason => reason,
    }
}

fn exit_reason(message: &Element) -> String {
    let reason = message.attr("lrmd_rsc_exit_reason").or_else(|| message.attr("crm_error"));
    reason.unwrap_or_default().chars().take(MAX_REASON).collect()
}

/// The result that a message reports. Whatever it lacks counts as an error.
fn result_of(operation: Operation, message: &Element) -> OperationResult {
    let time = |name| Duration::from_millis(number::<u32>(message, name).unwrap_or(0).into());
    OperationResult {
        operation,
        call_id: CallId(number::<u32>(message, "lrmd_callid").unwrap_or(0).into()),
        status: match number(message, "lrmd_exec_op_status") {
            Some(0) => ExecutionStatus::Done,
            Some(1) => ExecutionStatus::Cancelled,
            Some(2) => ExecutionStatus::Timeout,
            Some(3) => ExecutionStatus::NotSupported,
            Some(7) => ExecutionStatus::NotInstalled,
            _ => ExecutionStatus::Error,
        },
        exit: number(message, "lrmd_exec_rc").map_or(ExitCode::ERROR, ExitCode),
        exit_reason: exit_reason(message),
        stdout: Vec::new(),
        stderr: Vec::new(),
        metadata: None,
        queue_time: time("lrmd_queue_time"),
        exec_time: time("lrmd_exec_time"),
        implementation: None,
    }
}

#[cfg(test)]
mod tests;
