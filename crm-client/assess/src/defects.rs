//! What the members have found wrong with nodes, copies of data and fence devices.

use crm_core::scalar::step::Step;
use crm_drbd::Currency;

/// A copy of a DRBD resource that lacks data, according to the members' reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaleCopy {
    /// The name of the resource in DRBD.
    pub name: String,
    /// The node.
    pub node: String,
    /// Its state.
    pub currency: Currency,
}

/// A reason for which a node cannot take over a primitive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The primitive.
    pub resource: String,
    /// The node.
    pub node: String,
    /// A clause that names both.
    pub reason: String,
    /// What to do.
    pub remedy: Step,
    /// A start there is known to fail, as when the server rejects its configuration.
    pub is_conclusive: bool,
}

/// A running instance whose monitor reports that a takeover would lose data, or a part of the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LossyInstance {
    /// The instance, and what its monitor reports.
    pub obstacle: Obstacle,
    /// The administrator has configured that, as with a replication filter.
    pub is_chosen: bool,
}

/// A node, or one standby instance on it, that can take nothing over, as with a failed disk. What it serves is not affected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfit {
    /// The node.
    pub node: String,
    /// The primitive, if only its instance is unfit.
    pub resource: Option<String>,
    /// A clause that names the node.
    pub reason: String,
    /// What to do.
    pub remedy: Step,
}

/// A fence device that has failed a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTest {
    /// Its resource.
    pub device: String,
    /// The member that has run it.
    pub from: String,
    /// The node that it cannot fence; none if it does not work at all.
    pub target: Option<String>,
    /// Why.
    pub reason: String,
}
