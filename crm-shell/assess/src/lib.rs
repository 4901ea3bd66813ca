//! Failure analysis: which services survive which failures, where they go, and how long they are down.
//!
//! A [`Baseline`] is the cluster after all pending actions. Each scenario applies one or two [`Fault`]s to a copy of its
//! CIB, decides quorum and fencing for every partition, and runs the scheduler until nothing changes. The actions,
//! timed with their recorded durations, give each service's outage. Nothing here does I/O or reads a clock.

mod attributes;
mod baseline;
mod cause;
mod devices;
mod durations;
mod fault;
mod fencing;
mod quorum;
mod recovery;
mod report;
mod scenario;
mod services;
mod survey;
#[cfg(test)]
mod tests;
mod text;
mod words;

pub use baseline::{Baseline, Settings};
pub use fault::Fault;
pub use report::{Cause, Finding, Impact, Report, Scenario, ServiceSummary, Verdict};
pub use survey::{Progress, STACK_BYTES, Scope, assess, regressions};
pub use text::{headline, render};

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
