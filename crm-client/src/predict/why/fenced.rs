//! The last fencing of a node: when it was, who wanted it, and why.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

use crm_api::event::Code;
use crm_api::proto::{Event, EventQuery};
use crm_core::cib::Element;
use crm_core::model::status::fencing::{self, Attempt};
use crm_core::model::status::history::base;
use crm_core::redact::one_line;
use serde::Serialize;

use super::waits::time;
use crate::access::Access;
use crate::describe::result_text;

/// The newest fencing events of a node that are searched for a success.
const ATTEMPTS: u32 = 1024;
/// The events before a fencing that are searched for its causes.
const LOOK_BACK: u32 = 4096;
/// How far the clocks of two nodes may differ for their records to be of one fencing.
const SKEW_MS: u64 = 10_000;
/// The longest quotation of an agent.
const QUOTATION: usize = 200;
/// What the status records as the client of a planned fencing, and as the device of a confirmation.
const SCHEDULER: &str = "scheduler";
const OPERATOR: &str = "manual confirmation";

/// A fencing that has succeeded, or an administrator's confirmation instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Fenced {
    #[serde(skip)]
    node: String,
    time_ms: u64,
    /// `reboot` or `off`.
    action: String,
    /// An administrator has confirmed that the node is off, and no device has acted.
    pub(super) confirmed: bool,
    pub(super) device: Option<String>,
    /// None if the cluster has decided it.
    requested_by: Option<String>,
    /// The nearest reason comes first. Empty if none is known.
    because: Vec<String>,
}

/// The events that lead up to the last fencing of a node. None if they cannot be read.
pub(super) fn recall(access: &mut dyn Access, node: &str) -> Vec<Event> {
    let all = EventQuery { merged: true, ..EventQuery::default() };
    let (kinds, nodes) = (vec!["fencing".into()], vec![node.into()]);
    let query = EventQuery { kinds, nodes, limit: ATTEMPTS, ..all.clone() };
    let mut events = access.events(&query).unwrap_or_default();
    if let Some(end) = success(&events, node) {
        let until_ms = end.time_ms.saturating_add(SKEW_MS);
        let before = access.events(&EventQuery { until_ms, limit: LOOK_BACK, ..all });
        events.extend(before.unwrap_or_default());
    }
    events
}

fn success<'a>(events: &'a [Event], node: &str) -> Option<&'a Event> {
    let ends = |event: &&Event| matches!(event.code(), Some(Code::Fenced | Code::ConfirmedOff));
    events.iter().filter(|event| event.node == node).filter(ends).max_by_key(|event| event.time_ms)
}

/// What has led to an event, nearest first.
fn causes<'a>(events: &'a [Event], end: &Event) -> Vec<&'a Event> {
    let mut copies: BTreeMap<u64, Vec<&Event>> = BTreeMap::new();
    events.iter().for_each(|event| copies.entry(event.id).or_default().push(event));
    let (mut open, mut seen) = (VecDeque::from(vec![end.id]), BTreeSet::from([end.id]));
    let mut found = Vec::new();
    while let Some(id) = open.pop_front() {
        let Some(copies) = copies.get(&id) else { continue };
        found.extend(copies.first().copied().filter(|_| id != end.id));
        // Recorders may know different causes of one event.
        open.extend(copies.iter().flat_map(|it| &it.causes).filter(|&&id| seen.insert(id)));
    }
    found
}

/// The words for an event that makes the fencing of a node necessary.
fn trigger(event: &Event, node: &str) -> Option<String> {
    let at = time(event.time_ms);
    let is_about_node = event.node == node;
    match event.code()? {
        Code::Lost if is_about_node => Some(format!("contact with it was lost at {at}")),
        Code::Unresponsive if is_about_node => {
            Some(format!("its daemon stopped responding at {at}"))
        }
        Code::Aborted if is_about_node => {
            Some(format!("its daemon exited at {at} without handing over its resources"))
        }
        // The connection to a remote node has its name.
        Code::Result if event.failed && (is_about_node || event.resource == node) => {
            let Event { action, resource, node, reason, .. } = event;
            let mut result = match event.exit_code {
                Some(code) if !event.timed_out => result_text(code).to_string(),
                _ => "timeout".into(),
            };
            if !reason.is_empty() {
                result = format!("{result}: {}", one_line(reason, QUOTATION));
            }
            Some(format!("the {action} of {} on {node} failed at {at} ({result})", base(resource)))
        }
        _ => None,
    }
}

impl Fenced {
    /// The last fencing of a node. The status has one that the events lack, but not its reasons.
    pub(super) fn last(cib: &Element, events: &[Event], node: &str) -> Option<Fenced> {
        let recorded = fencing::attempts(cib).rfind(|it| it.target == node && it.has_fenced());
        let recorded = recorded.map(Fenced::of_attempt);
        let is_last = |end: &&Event| {
            recorded.as_ref().is_none_or(|it| it.time_ms <= end.time_ms.saturating_add(SKEW_MS))
        };
        let end = success(events, node).filter(is_last);
        end.map(|end| Fenced::of_events(events, end)).or(recorded)
    }

    fn of_attempt(attempt: Attempt<'_>) -> Fenced {
        let confirmed = attempt.device == OPERATOR;
        let known = |text: &str| (!text.is_empty() && !confirmed).then(|| text.to_string());
        Fenced {
            node: attempt.target.into(),
            time_ms: attempt.completed.saturating_mul(1000),
            action: attempt.action.into(),
            confirmed,
            device: known(attempt.device),
            requested_by: known(attempt.client).filter(|client| client != SCHEDULER),
            because: Vec::new(),
        }
    }

    fn of_events(events: &[Event], end: &Event) -> Fenced {
        let (node, causes) = (&end.node, causes(events, end));
        let find = |code| causes.iter().find(|it| it.code() == Some(code) && it.node == *node);
        let confirmed = end.code() == Some(Code::ConfirmedOff);
        let requested_by = find(Code::FencingRequested).map_or(&end.author, |it| &it.author);
        let is_planned = confirmed || [SCHEDULER, ""].contains(&requested_by.as_str());
        // The event says more exactly what the scheduler's reason says.
        let because = causes.iter().find_map(|event| trigger(event, node)).or_else(|| {
            find(Code::FencingNeeded).map(|it| it.reason.clone()).filter(|it| !it.is_empty())
        });
        Fenced {
            node: node.clone(),
            time_ms: end.time_ms,
            action: end.action.clone(),
            confirmed,
            device: find(Code::FencingOrdered).map(|it| it.resource.clone()),
            requested_by: (!is_planned).then(|| requested_by.clone()),
            because: Vec::from_iter(because),
        }
    }
}

impl fmt::Display for Fenced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, at) = (&self.node, time(self.time_ms));
        if self.confirmed {
            write!(f, "An administrator confirmed at {at} that {node} was off")?;
        } else {
            write!(f, "{node} was last fenced at {at} ({}", self.action)?;
            self.device.iter().try_for_each(|device| write!(f, " by {device}"))?;
            match &self.requested_by {
                Some(client) => write!(f, "), at the request of {client}")?,
                None => write!(f, "), as the cluster had decided")?,
            }
        }
        self.because.iter().try_for_each(|reason| write!(f, "\n  because {reason}"))?;
        if self.because.is_empty() && self.requested_by.is_none() && !self.confirmed {
            write!(f, "\n  the reason is not among the events that can be read here")?;
        }
        write!(f, "\n  'crm incident' shows what led to it, and what followed")
    }
}
