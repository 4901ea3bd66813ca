//! The predictor: what a cluster will do about a change, and which services survive which failures.
//!
//! [`predict`] answers one question, and [`assess`] asks about every failure. Both decide quorum, leases and fencing
//! for each partition with the daemon's rules, and run the scheduler and the coordinator's executor until the cluster is
//! stable. The actions, timed with their recorded durations, give each service's outage. Nothing here does I/O or reads
//! a clock.

mod agents;
mod baseline;
mod cause;
mod dates;
mod defects;
mod devices;
mod durations;
mod excerpts;
mod fault;
mod fencing;
mod hazards;
mod intact;
mod locations;
mod obstacles;
mod outcome;
mod prediction;
mod protection;
mod published;
mod quorum;
mod recovery;
mod report;
mod rules;
mod scenario;
mod services;
mod survey;
#[cfg(test)]
mod tests;
mod text;
mod timeline;
mod words;

pub use baseline::Baseline;
pub use cause::{explain, undo_move};
pub use crm_rules::fencing::{delay, topology};
pub use crm_rules::parts::{monitor_interval, primitives};
pub use crm_rules::plan::{Busy, Rule, Situation, avoided};
pub use defects::{FailedTest, LossyInstance, Obstacle, StaleCopy, Unfit};
pub use devices::is_manual;
pub use fault::Fault;
pub use obstacles::ban_unready_nodes;
pub use prediction::{Place, Prediction, Question, placement, predict, replay};
pub use protection::{Exposure, Protection, protection};
pub use published::{Attribute, followers, healthy_attributes};
pub use recovery::Transition;
pub use report::{Cause, Finding, Impact, Report, Scenario, ServiceSummary, Verdict};
pub use rules::Settings;
pub use survey::{Progress, STACK_BYTES, Scope, assess, regressions};
pub use text::{consequence, headline, render};

/// The name of a node or resource.
type Name = std::sync::Arc<str>;
/// A set of nodes.
type Nodes = std::collections::BTreeSet<Name>;
/// A duration, or the time since the failure, in milliseconds.
type Ms = u64;

fn ms(time: std::time::Duration) -> Ms {
    Ms::try_from(time.as_millis()).unwrap_or(Ms::MAX)
}

/// Why a cluster cannot be assessed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The schema of the CIB is unknown.
    #[error(transparent)]
    Schema(#[from] crm_core::cib::UpgradeError),
    /// The status or the plan names a node that the configuration lacks.
    #[error("the CIB is inconsistent: node {} is not configured", .0.0)]
    UnknownNode(#[from] crm_core::model::status::simulated::UnknownNode),
    /// The cluster.conf belongs to another cluster.
    #[error("cluster.conf does not list node {0}, which is online in the CIB")]
    Unlisted(String),
    /// The scope names something that is no service.
    #[error(
        "{0} is not a configured service (fence devices and remote connections are not services); 'crm status' lists the resources"
    )]
    UnknownService(String),
}
