//! The state of a service, and the reasons for it.

use std::collections::BTreeSet;
use std::fmt;

use crm_core::scheduler::model::RscIx;
use schemars::JsonSchema;
use serde::Serialize;

/// Whether clients are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Serving {
    /// A member of a group does not work, a clone has no working instance, or a promotable clone has no promoted one.
    Down,
    /// It is not monitored, has no monitor, or is still being probed.
    Unknown,
    /// All of its parts work.
    Up,
}

impl Serving {
    /// The name in JSON and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Serving::Down => "down",
            Serving::Unknown => "unknown",
            Serving::Up => "up",
        }
    }
}

/// Why a service is not up. `id` is that of a primitive.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Reason {
    /// Its node has failed.
    Lost { node: String },
    /// An operation has failed.
    Failed { id: String, node: String },
    /// It runs, but has a critical condition with this text.
    Impaired { id: String, node: String, text: String },
    /// An operation is changing its role, as in "starting".
    Changing { id: String, node: String, activity: &'static str },
    /// It has been started, and has not answered its check yet.
    Unanswered { node: String },
    /// It has no active instance.
    Inactive { id: String },
    /// It has no promoted instance.
    Unpromoted { id: String },
    /// It is stopped on purpose, for this cause.
    Unwanted { cause: String },
    /// The cluster is finding out whether it runs.
    Probing { id: String },
    /// The daemon of its node is restarting.
    Restarting { node: String },
    /// It is not known to run, and may have been started by hand.
    Unmanaged { id: String },
    /// Its monitors are paused.
    Maintenance { id: String },
    /// The disk of its node has failed, which a monitor that writes nothing does not notice.
    Disk { node: String },
    /// A weighted check of the VRRP router that places it fails on every node.
    Router { id: String },
    /// It has been started, and nothing checks whether it still works.
    NoMonitor { id: String, is_promoted: bool },
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Lost { node } => write!(f, "{node} is lost"),
            Reason::Failed { id, node } => write!(f, "{id} has failed on {node}"),
            Reason::Impaired { id, node, text } => write!(f, "{id} on {node}: {text}"),
            Reason::Changing { id, node, activity } => write!(f, "{id} is {activity} on {node}"),
            Reason::Unanswered { node } => write!(f, "it has not passed its check on {node} yet"),
            Reason::Inactive { id } => write!(f, "{id} does not run"),
            Reason::Unpromoted { id } => write!(f, "{id} is not promoted"),
            Reason::Unwanted { cause } => f.write_str(cause),
            Reason::Probing { id } => write!(f, "{id} is being probed"),
            Reason::Restarting { node } => write!(f, "the daemon of {node} is restarting"),
            Reason::Unmanaged { id } => write!(f, "{id} is unmanaged"),
            Reason::Maintenance { id } => write!(f, "{id} is not monitored during maintenance"),
            Reason::Disk { node } => write!(f, "the disk of {node} cannot be written"),
            Reason::Router { id } => write!(f, "a check of {id} fails on every node"),
            Reason::NoMonitor { id, is_promoted } => {
                let role = if *is_promoted { " for the promoted role" } else { "" };
                write!(f, "{id} has no monitor{role}, so its failure is not detected")
            }
        }
    }
}

/// The state of one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The top-level resource.
    pub top: RscIx,
    /// Its ID.
    pub name: String,
    /// Whether clients are served.
    pub serving: Serving,
    /// Why it is not up. None if it is, or if it is disabled itself.
    pub reason: Option<Reason>,
    /// Since when at least, in seconds of the epoch; none if that is not known.
    pub since: Option<i64>,
    /// False if it is stopped on purpose, or waits for a ticket.
    pub is_wanted: bool,
    /// Its later members are not wanted, so its state is only that of the others.
    pub is_partial: bool,
    /// It has a check.
    pub has_check: bool,
    /// It is up, and has answered its checks or a monitor that makes a request.
    pub answers: bool,
    /// It has an outage, and nothing is under way that would end it.
    pub is_stuck: bool,
    /// Where its instances work, as far as the cluster knows. For a promotable clone, only promoted ones count.
    pub nodes: BTreeSet<String>,
}

impl State {
    /// Whether it is unknown only because a part that has been started has no monitor.
    pub fn lacks_monitor(&self) -> bool {
        matches!(self.reason, Some(Reason::NoMonitor { .. }))
    }
}
