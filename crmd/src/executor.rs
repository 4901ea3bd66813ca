//! The interface to the place where resource operations execute.
//!
//! The driver submits every operation through [`Executor`], and reads all results from one channel, whose sender each
//! implementation receives when it is created. [`local`] runs agents on this machine. Operations on remote
//! and guest nodes need a connection whose state the controller follows, so [`remote`] has commands and events of its own.
//!
//! Fence agents and alert agents do not use this interface: they always run on the cluster member itself.

pub mod local;
pub mod remote;

use std::time::Duration;

use crm_core::scalar::condition::Condition;
use crm_lrm::operation::Operation;

/// Runs resource operations. No method blocks, and the end of every accepted operation is reported, even if it was
/// cancelled.
pub trait Executor {
    /// Queues an operation. Operations on one resource run one at a time.
    fn execute(&self, operation: Operation);

    /// Cancels one recurring operation.
    fn cancel(&self, resource: &str, action: &str, interval: Duration);

    /// Cancels all recurring operations of a resource.
    fn cancel_recurring(&self, resource: &str);

    /// What the recurring monitors have last reported beside their results, each with its resource instance.
    fn conditions(&self) -> Vec<(String, Condition)>;

    /// Cancels or kills every one-time operation that could leave a resource active. Called when quorum is lost.
    fn abort_starts(&self);

    /// Cancels queued and recurring operations, and lets running ones finish. Called when the daemon leaves.
    fn shut_down(&self);
}
