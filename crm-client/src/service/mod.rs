//! The state of each service: whether it serves, and whether it would survive the loss of a node.
//!
//! A service is a top-level resource, other than a fence device, the connection to a remote node, a VRRP router or
//! its check. Its state is a
//! function of the CIB and of what the members have [`Observed`], so it is the same on every node. An
//! [`Assessment`](crate::problems::Assessment) derives it.
//!
//! - [`Serving`] is whether clients are served now. A service is *wanted* unless it is stopped on purpose or waits for
//!   a ticket, and only a wanted service that is down has an *outage*.
//! - A running service is *protected* if it would survive the loss of any one node. It has a [`Risk`] if it would not,
//!   and a *doubt* in its [`Evidence`] if that is not known.
//! - A *hold* is an operator's temporary instruction, such as standby or a ban; see [`crm_core::model::ownership`].
//!
//! This module has the types. `crm_serving` decides what serves, and `problems/services.rs` what is protected.

mod evidence;
mod observed;
pub mod readiness;
pub(crate) mod rendered;
pub(crate) mod runs;

use crm_core::model::status::history::base;
use crm_core::scalar::step::{self, Step};
use schemars::JsonSchema;
use serde::Serialize;

pub use crm_serving::{Serving, impairments, is_monitored};
pub use evidence::{Evidence, NodeRun};
pub use observed::{Bulletin, Forecast, Observed};
pub use runs::Runs;

/// After this many seconds an outage is critical, even if the cluster is still recovering the service.
pub const LASTING_S: i64 = 60;

/// Why a service would not survive the loss of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ServiceRisk")]
pub struct Risk {
    /// The failure, and the reason.
    pub text: String,
    /// What to do.
    #[serde(flatten, serialize_with = "rendered::serialize")]
    #[schemars(with = "rendered::Rendered")]
    pub steps: Vec<Step>,
    /// It follows from the configuration or a hold, and not from a failure.
    pub chosen: bool,
}

impl Risk {
    /// The steps in one line.
    pub fn help(&self) -> String {
        step::help(&self.steps)
    }
}

/// The state of one service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ServiceState")]
pub struct Service {
    /// The primitive, group, clone or bundle.
    pub name: String,
    /// Whether clients are served.
    pub serving: Serving,
    /// Whether it is up and answers requests: those of its check, or of a monitor that makes one. The status says
    /// "running" for a service that is up without that.
    pub answers: bool,
    /// For a service with an address that nothing asks: the command that adds a check.
    pub check_command: Option<String>,
    /// Since when at least, in seconds of the epoch; none if that is not known.
    pub since: Option<i64>,
    /// Why it is not up.
    pub reason: Option<String>,
    /// False if it is stopped on purpose, or waits for a ticket.
    pub wanted: bool,
    /// Whether it survives the loss of any one node. None if it is down, or if that is not known.
    pub protected: Option<bool>,
    /// Why it is not protected.
    pub risk: Option<Risk>,
    /// What that verdict rests on.
    pub evidence: Evidence,
    /// It is unknown only because a part that has been started has no monitor.
    #[serde(skip)]
    pub lacks_monitor: bool,
    /// It is not disabled itself, but depends on a disabled resource, or a rule about the time stops it.
    #[serde(skip)]
    pub is_stopped_indirectly: bool,
    /// Its later members are disabled or stopped on purpose, so its state is only that of the others.
    #[serde(rename = "partial")]
    pub is_partial: bool,
    /// The IDs of the service and of everything in it.
    #[serde(skip)]
    pub parts: Vec<String>,
}

impl Service {
    /// Whether it is down although it should run.
    pub fn has_outage(&self) -> bool {
        self.wanted && self.serving == Serving::Down
    }

    /// Whether it runs as far as the cluster knows, with or without monitors.
    pub fn is_running(&self) -> bool {
        self.serving == Serving::Up || self.lacks_monitor
    }

    /// Whether its enabled members work, but others are disabled. Clients may or may not be served then.
    pub fn is_partly_up(&self) -> bool {
        self.serving == Serving::Up && self.is_partial
    }

    /// Whether a resource, or an instance of one, belongs to it.
    pub fn has_part(&self, resource: &str) -> bool {
        self.parts.iter().any(|id| id == base(resource))
    }

    /// Whether it serves and whether it is protected, in a few words, such as `up, not protected`.
    pub fn summary(&self) -> String {
        if self.is_stopped_indirectly {
            return "stopped on purpose".into();
        }
        if !self.wanted {
            return "disabled".into();
        }
        if self.serving != Serving::Up {
            return self.serving.as_str().into();
        }
        if self.is_partial {
            return "partly disabled".into();
        }

        let activity = if self.answers { "up" } else { "running" };
        let protection = match self.protected {
            Some(true) if self.evidence.failover_tested == Some(false) => "failover untested",
            Some(true) if !self.evidence.untested_fencing.is_empty() => "fencing untested",
            Some(true) => "protected",
            Some(false) => "not protected",
            None if self.evidence.doubt.is_some() => "protection unknown",
            None => return activity.into(),
        };
        format!("{activity}, {protection}")
    }
}
