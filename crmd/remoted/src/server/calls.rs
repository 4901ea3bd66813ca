//! The holder's requests about resources: registrations, operations and their results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crm_core::cib::Element;
use crm_lrm::operation::{AgentName, ExecutionStatus, ExitCode, Operation, OperationResult};
use crm_remote::message::{parameters_from_xml, parameters_to_xml};
use nix::errno::Errno;

use super::{Effect, Refusal, notification};

const MAX_RESOURCES: usize = 65_536;
/// Operations that have not ended. It also bounds the results that can be due at once.
pub(super) const MAX_CALLS: usize = 16_384;
/// Characters of an agent's output that are sent with a result.
const MAX_OUTPUT: usize = 16 << 10;
/// The bit of `lrmd_callopt` with which a registration asks that monitors end with the last client.
const DROP_RECURRING: u64 = 0x2;

#[derive(Debug)]
struct Resource {
    agent: AgentName,
    drops_recurring: bool,
}

#[derive(Debug)]
struct Call {
    resource: String,
    action: String,
    interval: Duration,
    timeout: Duration,
    is_cancelled: bool,
}

impl Call {
    fn is_recurring(&self) -> bool {
        !self.interval.is_zero()
    }

    fn cancel(&mut self, out: &mut VecDeque<Effect>) {
        self.is_cancelled = true;
        let (resource, action) = (self.resource.clone(), self.action.clone());
        out.push_back(Effect::Cancel { resource, action, interval: self.interval });
    }
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    resources: BTreeMap<String, Resource>,
    calls: BTreeMap<i32, Call>,
    /// Resources whose last result does not show that they are stopped.
    active: BTreeSet<String>,
}

/// The element with the arguments of a request.
pub(super) fn arguments(request: &Element) -> Option<&Element> {
    request.at(&["lrmd_calldata", "lrmd_rsc"])
}

/// Whether a request to execute an operation could leave a resource active.
pub(super) fn may_start(request: &Element) -> bool {
    arguments(request).and_then(|all| all.attr("lrmd_rsc_action")).is_some_and(is_activating)
}

fn is_activating(action: &str) -> bool {
    !matches!(action, "monitor" | "stop" | "notify")
}

fn required<'a>(arguments: &'a Element, name: &str) -> Result<&'a str, Refusal> {
    let value = arguments.attr(name).filter(|value| !value.is_empty());
    value.ok_or_else(|| (Errno::EINVAL, format!("{name} is missing")))
}

fn duration(arguments: &Element, name: &str) -> Result<Duration, Refusal> {
    let parsed = arguments.attr(name).unwrap_or("0").parse::<u32>();
    let ms =
        parsed.map_err(|_| (Errno::EINVAL, format!("{name} is not a number of milliseconds")))?;
    Ok(Duration::from_millis(ms.into()))
}

fn ms(duration: Duration) -> String {
    duration.as_millis().to_string()
}

impl Calls {
    /// Whether a resource may be running, or may be started by an operation in progress.
    pub(super) fn may_be_active(&self) -> bool {
        !self.active.is_empty() || self.calls.values().any(|call| is_activating(&call.action))
    }

    /// Performs a request and completes its reply.
    pub(super) fn handle(
        &mut self,
        operation: &str,
        request: &Element,
        call: i32,
        reply: Element,
        out: &mut VecDeque<Effect>,
    ) -> Result<Element, Refusal> {
        let none = Element::new("lrmd_rsc");
        let arguments = arguments(request).unwrap_or(&none);
        let id = || required(arguments, "lrmd_rsc_id");
        match operation {
            "lrmd_rsc_register" => {
                let options =
                    request.attr("lrmd_callopt").and_then(|bits| bits.parse::<u64>().ok());
                self.register(id()?, arguments, options.unwrap_or(0), out).map(|()| reply)
            }
            "lrmd_rsc_unregister" => {
                self.unregister(id()?, out);
                Ok(reply)
            }
            "lrmd_rsc_info" => {
                let AgentName { class, provider, kind } = &self.resource(id()?)?.agent;
                let mut reply = reply.with("lrmd_rsc_id", id()?).with("lrmd_class", class);
                provider.iter().for_each(|provider| reply.set_attr("lrmd_provider", provider));
                Ok(reply.with("lrmd_type", kind))
            }
            "lrmd_rsc_exec" => {
                self.execute(id()?, arguments, call, out)?;
                Ok(reply.with("lrmd_rc", call.to_string()))
            }
            "lrmd_rsc_cancel" => {
                let (id, action) = (id()?, required(arguments, "lrmd_rsc_action")?);
                let interval = duration(arguments, "lrmd_rsc_interval")?;
                let is_meant =
                    |c: &Call| c.resource == id && c.action == action && c.interval == interval;
                match self.cancel(is_meant, out) {
                    0 => Err((Errno::ENODEV, "there is no such operation".into())),
                    _ => Ok(reply),
                }
            }
            "lrmd_get_recurring" => Ok(self.list_recurring(arguments.attr("lrmd_rsc_id"), reply)),
            _ => Err((Errno::EOPNOTSUPP, "the request is not supported".into())),
        }
    }

    pub(super) fn on_last_client_gone(&mut self, out: &mut VecDeque<Effect>) {
        for call in self.calls.values_mut().filter(|c| c.is_recurring() && !c.is_cancelled) {
            if self.resources.get(&call.resource).is_some_and(|resource| resource.drops_recurring) {
                call.cancel(out);
            }
        }
    }

    /// The notification of a result; none for a recurring operation that was ordered again.
    pub(super) fn on_result(
        &mut self,
        result: &OperationResult,
        unix_time: Duration,
    ) -> Option<Element> {
        let operation = &result.operation;
        let (call, user_data) = operation.key.split_once(' ')?;
        let number = call.parse().ok()?;
        self.note_activity(result);
        let is_final = operation.interval.is_zero() || result.status == ExecutionStatus::Cancelled;
        if !self.calls.contains_key(&number) {
            return None;
        }
        if is_final {
            self.calls.remove(&number);
        }
        let began = unix_time.saturating_sub(result.exec_time);
        let mut notice = notification("lrmd_rsc_exec")
            .with("lrmd_callid", call)
            .with("lrmd_rsc_id", &operation.resource)
            .with("lrmd_rsc_action", &operation.action)
            .with("lrmd_rsc_interval", ms(operation.interval))
            .with("lrmd_timeout", ms(operation.timeout))
            .with("lrmd_rsc_start_delay", ms(operation.start_delay))
            .with("lrmd_rsc_userdata_str", user_data)
            .with("lrmd_rsc_deleted", "0")
            .with("lrmd_exec_rc", result.exit.to_string())
            .with("lrmd_exec_op_status", (result.status as i32).to_string())
            .with("lrmd_run_time", began.as_secs().to_string())
            .with("lrmd_rcchange_time", unix_time.as_secs().to_string())
            .with("lrmd_exec_time", ms(result.exec_time))
            .with("lrmd_queue_time", ms(result.queue_time));
        let output = if result.stderr.is_empty() { &result.stdout } else { &result.stderr };
        let texts =
            [("lrmd_rsc_exit_reason", result.exit_reason.as_bytes()), ("lrmd_rsc_output", output)];
        for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            notice.set_attr(name, printable(text));
        }
        Some(notice.with_child(parameters_to_xml(&operation.params)))
    }

    fn note_activity(&mut self, result: &OperationResult) {
        let OperationResult { operation, status, exit, .. } = result;
        let is_stopped = match (operation.action.as_str(), status) {
            ("notify", _) | ("monitor" | "stop", ExecutionStatus::Cancelled) => return,
            // Without its agent a resource is not started, and not stopped either.
            (_, ExecutionStatus::NotInstalled) => return,
            ("monitor", ExecutionStatus::Done) if *exit == ExitCode::NOT_INSTALLED => return,
            ("monitor", ExecutionStatus::Done) => *exit == ExitCode::NOT_RUNNING,
            ("stop", ExecutionStatus::Done) => *exit == ExitCode::OK,
            _ => false,
        };
        match is_stopped {
            true => self.active.remove(&operation.resource),
            false => self.active.insert(operation.resource.clone()),
        };
    }

    fn resource(&self, id: &str) -> Result<&Resource, Refusal> {
        self.resources
            .get(id)
            .ok_or_else(|| (Errno::ENODEV, "the resource is not registered".into()))
    }

    fn register(
        &mut self,
        id: &str,
        arguments: &Element,
        options: u64,
        out: &mut VecDeque<Effect>,
    ) -> Result<(), Refusal> {
        let agent = AgentName {
            class: required(arguments, "lrmd_class")?.to_owned(),
            provider: arguments.attr("lrmd_provider").filter(|p| !p.is_empty()).map(str::to_owned),
            kind: required(arguments, "lrmd_type")?.to_owned(),
        };
        if agent.class == "stonith" {
            return Err((Errno::EPERM, "fence devices run only on cluster members".into()));
        }
        match self.resources.get(id) {
            Some(known) if known.agent != agent => {
                self.cancel(|call| call.resource == id && call.is_recurring(), out);
            }
            None if self.resources.len().max(self.active.len()) >= MAX_RESOURCES => {
                return Err((Errno::ENOSPC, format!("{MAX_RESOURCES} resources are registered")));
            }
            _ => {}
        }
        let drops_recurring = options & DROP_RECURRING != 0;
        self.resources.insert(id.to_owned(), Resource { agent, drops_recurring });
        Ok(())
    }

    /// A one-time operation in progress runs to its end, and is reported.
    fn unregister(&mut self, id: &str, out: &mut VecDeque<Effect>) {
        self.cancel(|call| call.resource == id && call.is_recurring(), out);
        self.resources.remove(id);
    }

    fn execute(
        &mut self,
        id: &str,
        arguments: &Element,
        number: i32,
        out: &mut VecDeque<Effect>,
    ) -> Result<(), Refusal> {
        let operation = Operation {
            resource: id.to_owned(),
            agent: self.resource(id)?.agent.clone(),
            action: required(arguments, "lrmd_rsc_action")?.to_owned(),
            interval: duration(arguments, "lrmd_rsc_interval")?,
            timeout: duration(arguments, "lrmd_timeout")?,
            start_delay: duration(arguments, "lrmd_rsc_start_delay")?,
            params: arguments.child("attributes").map(parameters_from_xml).unwrap_or_default(),
            key: format!(
                "{number} {}",
                arguments.attr("lrmd_rsc_userdata_str").unwrap_or_default()
            ),
            implementation: None,
        };
        let Operation { action, interval, timeout, .. } = &operation;
        // The executor replaces the same recurring operation, and the client expects no result of the old one.
        if !interval.is_zero() {
            self.calls.retain(|_, call| {
                call.is_cancelled
                    || (&*call.resource, &call.action, &call.interval) != (id, action, interval)
            });
        }
        if self.calls.len() >= MAX_CALLS {
            return Err((Errno::ENOSPC, format!("{MAX_CALLS} operations are in progress")));
        }
        let call = Call {
            resource: id.to_owned(),
            action: action.clone(),
            interval: *interval,
            timeout: *timeout,
            is_cancelled: false,
        };
        self.calls.insert(number, call);
        out.push_back(Effect::Execute(Box::new(operation)));
        Ok(())
    }

    fn cancel(&mut self, is_meant: impl Fn(&Call) -> bool, out: &mut VecDeque<Effect>) -> usize {
        let before = out.len();
        let calls = self.calls.values_mut().filter(|call| !call.is_cancelled && is_meant(call));
        calls.for_each(|call| call.cancel(out));
        out.len() - before
    }

    fn list_recurring(&self, only: Option<&str>, reply: Element) -> Element {
        let mut resources: BTreeMap<&str, Element> = BTreeMap::new();
        let recurring = self.calls.values().filter(|c| c.is_recurring() && !c.is_cancelled);
        for call in recurring.filter(|call| only.is_none_or(|id| id == call.resource)) {
            let operation = Element::new("lrmd_rsc_op")
                .with("lrmd_rsc_action", &call.action)
                .with("lrmd_rsc_interval", ms(call.interval))
                .with("lrmd_timeout", ms(call.timeout));
            let new = || Element::new("lrmd_rsc").with("lrmd_rsc_id", &call.resource);
            resources.entry(&call.resource).or_insert_with(new).push(operation);
        }
        resources.into_values().fold(reply, Element::with_child)
    }
}

/// An agent's output without the characters that XML forbids.
fn printable(output: &[u8]) -> String {
    let is_allowed = |c: &char| {
        matches!(c, '\n' | '\t') || !(c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}'))
    };
    String::from_utf8_lossy(output).chars().filter(is_allowed).take(MAX_OUTPUT).collect()
}
