//! What the cluster is waiting for at present, and what ends that wait.

use std::fmt;

use crm_api::event::Code;
use crm_api::proto::{Event, StateReply};
use crm_api::trouble::{Trouble, clearstate};
use crm_core::cib::Element;
use crm_core::model::status::{self, holds};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::Serialize;

use crate::describe::ago;

/// What is awaited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    Lease,
    Confirmation,
    Fencing,
    Nodes,
    Operation,
    Limit,
}

/// One thing that is awaited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Wait {
    pub(super) kind: Kind,
    /// The nodes that it is about; none for the whole cluster.
    pub(super) nodes: Vec<String>,
    /// What is awaited, to follow "Waiting for".
    pub(super) text: String,
    /// What ends the wait, to follow "until".
    pub(super) until: String,
    /// The estimated time to the end of the lease, delay or timeout.
    pub(super) left_ms: Option<u64>,
}

impl Wait {
    pub(super) fn new(kind: Kind, nodes: &[String], text: String, until: String) -> Wait {
        Wait { kind, nodes: nodes.to_vec(), text, until, left_ms: None }
    }

    /// The same, with a period that began at a known time.
    pub(super) fn timed(self, since_ms: Option<u64>, period_ms: u64, now_ms: u64) -> Wait {
        let left = |since: u64| period_ms.saturating_sub(now_ms.saturating_sub(since));
        Wait { left_ms: since_ms.map(left), ..self }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Waiting for {}\n  until {}", self.text, self.until)?;
        match self.left_ms {
            Some(ms @ 1..) => write!(f, " (about {} left)", span(ms)),
            _ => Ok(()),
        }
    }
}

/// A local time. The status records no fractions of a second.
pub(super) fn time(time_ms: u64) -> String {
    let stamp = i64::try_from(time_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let local = |it: Timestamp| it.to_zoned(TimeZone::system()).strftime("%F %T").to_string();
    stamp.map_or_else(|| "an unknown time".into(), local)
}

/// A duration, rounded up to seconds.
pub(super) fn span(ms: u64) -> String {
    ago(0, i64::try_from(ms.div_ceil(1000)).unwrap_or(i64::MAX))
}

/// Which resources a wait holds up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    /// Those that were active on its node, or that wait for an action there.
    Node,
    /// All that have something to be done.
    Cluster,
    /// Those with these IDs, and those that wait for them.
    Resources(Vec<String>),
}

/// What a daemon reports, and what tells how long it has lasted.
pub(super) struct Reported<'a> {
    pub(super) state: &'a StateReply,
    pub(super) cib: &'a Element,
    /// The newest events of the nodes in [`awaited_nodes`], oldest first.
    pub(super) events: &'a [Event],
    pub(super) now_ms: u64,
}

/// The nodes whose events tell how much of a wait is left.
pub(super) fn awaited_nodes(state: &StateReply) -> Vec<String> {
    let node = |trouble| match trouble {
        Trouble::Leased { node } | Trouble::BeingFenced { node, .. } => Some(node),
        _ => None,
    };
    state.typed_troubles().into_iter().filter_map(node).collect()
}

impl Reported<'_> {
    /// The wait that a problem stands for, if any.
    pub(super) fn wait(&self, trouble: &Trouble) -> Option<(Wait, Reach)> {
        Some(match trouble {
            Trouble::Leased { node } => (self.lease(node), self.left_on(node)),
            Trouble::Unconfirmed { node } => {
                let why = "without fencing, it may still run its resources";
                (confirmation(std::slice::from_ref(node), why), self.left_on(node))
            }
            Trouble::HeldUnmanaged { resources, node } => {
                let why = format!("it may still run the unmanaged {}", resources.join(", "));
                (
                    confirmation(std::slice::from_ref(node), &why),
                    Reach::Resources(resources.clone()),
                )
            }
            Trouble::HeldByFailedStop { resources, node } => {
                let why = format!("after a failed stop, it may still run {}", resources.join(", "));
                (
                    confirmation(std::slice::from_ref(node), &why),
                    Reach::Resources(resources.clone()),
                )
            }
            Trouble::StartedAlone { nodes } => {
                let why = "this node started alone, and its configuration may be outdated";
                (confirmation(nodes, why), Reach::Cluster)
            }
            Trouble::UnpromotedAlone { resources, nodes } => {
                let why = "this node started alone, so its data may be outdated";
                (confirmation(nodes, why), Reach::Resources(resources.clone()))
            }
            Trouble::AwaitsStopped { nodes } => {
                let why = "it had stopped cleanly, but may have been started behind a broken link";
                (confirmation(nodes, why), Reach::Cluster)
            }
            Trouble::Restarts { node, minutes } => {
                let nodes = std::slice::from_ref(node);
                let text = format!("the daemon of {node}, which restarts");
                let until = format!("it is back, for {minutes} min at most");
                (Wait::new(Kind::Nodes, nodes, text, until), Reach::Node)
            }
            other => match self.fencing(other) {
                Some(wait) => (wait, Reach::Node),
                None => (self.nodes(other)?, Reach::Cluster),
            },
        })
    }

    /// What was active on a lost node. Without fencing, the scheduler takes that for stopped, but the daemon does not.
    fn left_on(&self, node: &str) -> Reach {
        let histories =
            status::node_named(self.cib, node).into_iter().flat_map(|it| it.resources());
        Reach::Resources(histories.filter(|it| it.is_active()).map(|it| it.id().into()).collect())
    }

    /// The newest event of a node that has one of these codes.
    fn newest(&self, node: &str, codes: &[Code]) -> Option<&Event> {
        let has_code = |event: &Event| event.code().is_some_and(|code| codes.contains(&code));
        self.events.iter().rfind(|event| event.node == node && has_code(event))
    }

    fn lease(&self, node: &str) -> Wait {
        let id = status::node_named(self.cib, node).and_then(status::NodeState::id);
        let lease = id.and_then(|id| holds::lease(self.cib, id)?.duration());
        let lease = lease.unwrap_or(crm_core::lease::DEFAULT).as_millis();
        let lease = u64::try_from(lease).unwrap_or(u64::MAX);
        let text = format!("the lease of {node}, within which it stops its resources");
        let until = format!("the lease of {} has expired, or {node} is back", span(lease));
        // A daemon that hangs gets more time, and the client does not know how much.
        let departure = self.newest(node, &[Code::Lost, Code::Unresponsive, Code::Joined]);
        let since = departure.filter(|it| it.code() == Some(Code::Lost)).map(|it| it.time_ms);
        Wait::new(Kind::Lease, &[node.into()], text, until).timed(since, lease, self.now_ms)
    }

    fn fencing(&self, trouble: &Trouble) -> Option<Wait> {
        let job = |node: &str| self.state.fencing.iter().find(|it| it.target == node);
        let (node, how, end) = match trouble {
            Trouble::BeingFenced { node, action } => return Some(self.under_way(node, action)),
            Trouble::NotYetFenced { node } => match job(node) {
                Some(job) => return Some(self.under_way(node, &job.action)),
                None => (node, "is due".into(), "a device has fenced it"),
            },
            Trouble::CannotBeFenced { node, error } => {
                (node, format!("has failed: {error}"), "another attempt succeeds")
            }
            Trouble::FencingContinues { node, error } => {
                (node, format!("continues after this failure: {error}"), "a device succeeds")
            }
            Trouble::NotFenced { node } => {
                (node, "needs quorum".into(), "it is back, or this partition has quorum")
            }
            _ => return None,
        };
        let nodes = std::slice::from_ref(node);
        let text = format!("the fencing of {node}, which {how}");
        let until = format!("{end}, or you power it off and run {}", clearstate(nodes));
        Some(Wait::new(Kind::Fencing, nodes, text, until))
    }

    fn under_way(&self, node: &str, action: &str) -> Wait {
        let codes = [Code::FencingOrdered, Code::Fenced, Code::FencingFailed];
        let order = self.newest(node, &codes).filter(|it| it.code() == Some(Code::FencingOrdered));
        let device = order.map_or("the device".into(), |it| format!("the device {}", it.resource));
        let job = self.state.fencing.iter().find(|it| it.target == node && !it.executor.is_empty());
        let runner = job.map(|it| format!(", which {} runs", it.executor)).unwrap_or_default();
        let text = format!("the fencing of {node} ({action}){runner}");
        let wait = |until| Wait::new(Kind::Fencing, &[node.into()], text, until);
        match order.filter(|it| it.time_ms.saturating_add(it.duration_ms) > self.now_ms) {
            Some(order) if order.duration_ms > 0 => {
                let delay = span(order.duration_ms);
                wait(format!("{device} has acted, after its delay of {delay}")).timed(
                    Some(order.time_ms),
                    order.duration_ms,
                    self.now_ms,
                )
            }
            _ => wait(format!("{device} reports the result, or times out")),
        }
    }

    fn nodes(&self, trouble: &Trouble) -> Option<Wait> {
        let wait = |nodes: &[String], what: &str, until: &str| {
            Wait::new(Kind::Nodes, nodes, format!("{what}{}", nodes.join(", ")), until.into())
        };
        Some(match trouble {
            Trouble::WaitingForNodes { nodes } => {
                wait(nodes, "", "all nodes have joined, or a short grace period is over")
            }
            Trouble::WaitingForDaemon { nodes } => {
                wait(nodes, "the daemon of ", "it responds, or the other nodes continue without it")
            }
            Trouble::NeedsDaemon { nodes } => {
                wait(nodes, "the daemon of ", "it responds or is restarted: quorum needs its vote")
            }
            Trouble::NoQuorum { votes, expected } => {
                let absent = self.state.members.iter().filter(|member| !member.online);
                let absent: Vec<String> = absent.map(|member| member.name.clone()).collect();
                let text = format!("quorum: this partition has {votes} of {expected} votes");
                let until = match absent.as_slice() {
                    [] => "it has enough votes".into(),
                    nodes => format!("enough nodes are back (offline: {})", nodes.join(", ")),
                };
                Wait::new(Kind::Nodes, &absent, text, until)
            }
            _ => return None,
        })
    }
}

fn confirmation(nodes: &[String], why: &str) -> Wait {
    let names = nodes.join(", ");
    let text = format!("a confirmation that {names} is off: {why}");
    let until = format!("{names} is back, or you power it off and run {}", clearstate(nodes));
    Wait::new(Kind::Confirmation, nodes, text, until)
}
