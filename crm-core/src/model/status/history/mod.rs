//! The operation history of a node: one `lrm_resource` per resource, with one `lrm_rsc_op` per operation that matters.
//!
//! This module reads it, `record.rs` adds to it, and `cleanup.rs` erases from it.

mod cleanup;
mod implementation;
mod record;

use std::fmt;

pub use cleanup::Cleanup;
pub use implementation::implementation_of_clone;
pub use record::{Call, Order, Outcome};
pub(super) use record::{entry_ids, recorded_name};

use super::lookup::Wanted;
use super::nodes::{NodeState, StateId, node_state};
use crate::cib::Element;

pub(super) const TAG: &str = "lrm";
pub(super) const LIST: [&str; 2] = [TAG, "lrm_resources"];
pub(super) const RESOURCE: &str = "lrm_resource";
pub(super) const OPERATION: &str = "lrm_rsc_op";
/// The ends of the IDs of a resource's last non-recurring operation, and of its last failure.
const LAST: &str = "_last_0";
const LAST_FAILURE: &str = "_last_failure_0";
const SHUTDOWN_LOCK: &str = "shutdown-lock";
/// Marks the pending reload of a promoted instance, whose entry has replaced the one that showed the role.
const PROMOTED_RELOAD: &str = "crm-promoted";

/// A parsed `action:transition:target-rc:coordinator`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransitionKey {
    /// The action's number in its graph.
    pub action: u32,
    /// The transition's number at its coordinator.
    pub transition: u64,
    /// The exit code that counts as success.
    pub target_rc: i32,
    /// The coordinator, as a UUID.
    pub coordinator: String,
}

impl TransitionKey {
    /// The key of a result that belongs to no transition.
    pub fn unordered(target_rc: i32) -> TransitionKey {
        let coordinator = "00000000-0000-0000-0000-000000000000".into();
        TransitionKey { action: 0, transition: 0, target_rc, coordinator }
    }

    /// Parses a key; `None` if it is malformed.
    pub fn parse(text: &str) -> Option<TransitionKey> {
        let mut parts = text.splitn(4, ':');
        Some(TransitionKey {
            action: parts.next()?.parse().ok()?,
            transition: parts.next()?.parse().ok()?,
            target_rc: parts.next()?.parse().ok()?,
            coordinator: parts.next()?.to_string(),
        })
    }
}

impl fmt::Display for TransitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TransitionKey { action, transition, target_rc, coordinator } = self;
        write!(f, "{action}:{transition}:{target_rc}:{coordinator}")
    }
}

/// Whether operations with this name leave a trace in the history.
pub fn is_recorded(operation: &str) -> bool {
    !matches!(operation, "cancel" | "delete" | "notify" | "meta-data" | "do_shutdown")
}

/// Whether an operation changes the resource's state, and so ends the recurring ones: the executor cancels them, their
/// entries are erased, and their late results are ignored.
pub fn ends_recurring(operation: &str, interval_ms: u64) -> bool {
    interval_ms == 0 && is_recorded(operation) && operation != "monitor"
}

/// Whether a result is a failure: the executor could not run the operation, or its exit code is not the one that the
/// transition key expects.
pub fn is_failure(transition_key: &str, status: i32, rc: i32) -> bool {
    status != 0 || rc != TransitionKey::parse(transition_key).map_or(0, |key| key.target_rc)
}

/// The operation as which a failure is recorded that no operation has found.
pub const REPORTED_FAILURE: &str = "asyncmon";

/// The name of an operation in the history of a node.
pub fn operation_key(resource: &str, operation: &str, interval_ms: u64) -> String {
    format!("{resource}_{operation}_{interval_ms}")
}

/// A resource without the number of its instance.
pub fn base(resource: &str) -> &str {
    match resource.rsplit_once(':') {
        Some((base, n)) if !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit()) => base,
        _ => resource,
    }
}

/// The resource whose last failure the entry with this ID keeps; none for any other entry.
pub(crate) fn failed_resource(entry_id: &str) -> Option<&str> {
    entry_id.strip_suffix(LAST_FAILURE)
}

/// The agent of a resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Agent<'a> {
    /// The standard, such as `ocf`.
    pub class: &'a str,
    /// Empty unless the standard has providers.
    pub provider: &'a str,
    /// The agent's name.
    pub kind: &'a str,
}

impl<'a> Agent<'a> {
    pub(super) fn read(element: &'a Element) -> Agent<'a> {
        let part = |name| element.attr(name).unwrap_or_default();
        Agent { class: part("class"), provider: part("provider"), kind: part("type") }
    }

    pub(super) fn write(self, history: &mut Element) {
        history.set_attr("class", self.class);
        if !self.provider.is_empty() {
            history.set_attr("provider", self.provider);
        }
        history.set_attr("type", self.kind);
    }
}

/// One entry of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation<'a>(&'a Element);

impl<'a> Operation<'a> {
    fn number<T: std::str::FromStr>(self, name: &str) -> Option<T> {
        self.0.attr(name)?.parse().ok()
    }

    /// The ID of the entry, which is unique within its resource.
    pub fn id(self) -> &'a str {
        self.0.id().unwrap_or_default()
    }

    /// The operation, such as `start`.
    pub fn name(self) -> &'a str {
        self.0.attr("operation").unwrap_or_default()
    }

    /// See [`operation_key`].
    pub fn key(self) -> Option<&'a str> {
        self.0.attr("operation_key")
    }

    /// 0 if the operation does not recur.
    pub fn interval_ms(self) -> u64 {
        self.number("interval").unwrap_or(0)
    }

    /// The agent's exit code.
    pub fn exit_code(self) -> Option<i32> {
        self.number("rc-code")
    }

    /// The executor's status: 0 if the agent has run to its end, and −1 while it is pending.
    pub fn status(self) -> Option<i32> {
        self.number("op-status")
    }

    /// The reason that the agent or the executor has given for a failure.
    pub fn exit_reason(self) -> Option<&'a str> {
        self.0.attr("exit-reason").filter(|reason| !reason.is_empty())
    }

    /// The executor's number of the call; none while it is pending.
    pub fn call_id(self) -> Option<u64> {
        self.number("call-id")
    }

    /// The [`TransitionKey`] of its order, as text.
    pub fn transition_key(self) -> Option<&'a str> {
        self.0.attr("transition-key")
    }

    /// The status, the exit code and the transition key in one text, `STATUS:RC;KEY`.
    pub fn magic(self) -> Option<&'a str> {
        self.0.attr("transition-magic")
    }

    /// The digest of its parameters.
    pub fn digest(self) -> Option<&'a str> {
        self.0.attr("op-digest")
    }

    /// When its exit code last changed, in seconds of the epoch.
    pub fn changed_at(self) -> Option<i64> {
        self.number("last-rc-change")
    }

    /// How long the agent ran.
    pub fn run_ms(self) -> Option<u64> {
        self.number("exec-time")
    }

    /// The name of the node on which it ran. For a remote node, Pacemaker records the member that holds the connection.
    pub fn node(self) -> Option<&'a str> {
        self.0.attr("on_node")
    }

    /// The name of the node that a live migration leaves.
    pub fn migration_source(self) -> Option<&'a str> {
        self.0.attr("migrate_source")
    }

    /// Whether it has been ordered, and has not ended.
    pub fn is_pending(self) -> bool {
        self.0.attr("op-status") == Some("-1")
    }

    /// Whether it is pending and does not recur.
    pub fn is_pending_once(self) -> bool {
        self.is_pending() && self.interval_ms() == 0
    }

    /// Whether the agent has returned 0.
    pub fn has_succeeded(self) -> bool {
        (self.status(), self.exit_code()) == (Some(0), Some(0))
    }

    /// Whether this is the entry of a recurring monitor that has found its resource promoted.
    pub fn shows_promotion(self) -> bool {
        self.recurs() && (self.status(), self.exit_code()) == (Some(0), Some(8))
    }

    /// Whether this is a pending reload of a promoted instance.
    pub(super) fn reloads_promoted(self) -> bool {
        self.0.attr(PROMOTED_RELOAD).is_some()
    }

    /// Whether this entry keeps the most recent non-recurring operation of its resource.
    pub fn is_last(self) -> bool {
        self.id().ends_with(LAST)
    }

    /// Whether this entry keeps the most recent failure of its resource.
    pub fn is_last_failure(self) -> bool {
        self.id().ends_with(LAST_FAILURE)
    }

    /// Whether this is the entry of a recurring operation itself, not of its last failure.
    pub fn recurs(self) -> bool {
        self.interval_ms() > 0 && !self.is_last_failure()
    }
}

/// What the last non-recurring operation of a resource that is not stopped has left behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activity {
    /// It is promoted, or its demotion has not succeeded.
    pub is_promoted: bool,
    /// Its stop has failed. A pending stop counts if it repeats one that has failed.
    pub has_failed_stop: bool,
}

/// The history of one resource on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceHistory<'a>(pub(super) &'a Element);

impl<'a> ResourceHistory<'a> {
    /// The resource, which may have the number of an instance.
    pub fn id(self) -> &'a str {
        self.0.id().unwrap_or_default()
    }

    /// The agent that ran the operations.
    pub fn agent(self) -> Agent<'a> {
        Agent::read(self.0)
    }

    /// All entries, in document order.
    pub fn operations(self) -> impl Iterator<Item = Operation<'a>> {
        self.0.children_named(OPERATION).map(Operation)
    }

    /// See [`Operation::is_last`].
    pub fn last(self) -> Option<Operation<'a>> {
        self.operations().find(|op| op.is_last())
    }

    /// See [`Operation::is_last_failure`].
    pub fn last_failure(self) -> Option<Operation<'a>> {
        self.operations().find(|op| op.is_last_failure())
    }

    /// The last failure, if it is the newest result of the recurring operation with this transition key.
    pub fn lasting_failure(self, transition_key: &str) -> Option<Operation<'a>> {
        // Of the entries of one call, the first is the newest.
        let newest = self.operations().find(|op| op.transition_key() == Some(transition_key))?;
        self.last_failure().filter(|failure| failure.magic() == newest.magic())
    }

    /// Whether a non-recurring operation is pending.
    pub fn is_busy(self) -> bool {
        self.operations().any(Operation::is_pending_once)
    }

    /// Whether `shutdown-lock` keeps the resource for this node.
    pub fn is_locked(self) -> bool {
        self.0.attr(SHUTDOWN_LOCK).is_some()
    }

    /// The newest entry, unless it shows a stopped resource or an operation is pending.
    pub(super) fn newest_unless_stopped(self) -> Option<Operation<'a>> {
        let newest = self.operations().max_by_key(|op| op.call_id())?;
        // A probe of an agent that is not installed, or rejects its parameters, counts as "not running".
        let is_stopped = matches!(
            (newest.name(), newest.interval_ms(), newest.exit_code()),
            ("stop", _, Some(0)) | ("monitor", 0, Some(2 | 5 | 7))
        );
        (!is_stopped && !self.is_busy()).then_some(newest)
    }

    /// Whether the newest result shows the resource as not stopped, and no operation is pending.
    pub fn is_started(self) -> bool {
        self.newest_unless_stopped().is_some()
    }

    /// Whether it is started, or an operation is pending.
    pub fn is_active(self) -> bool {
        self.is_started() || self.is_busy()
    }

    /// None if the last non-recurring operation has left the resource stopped.
    pub fn activity(self) -> Option<Activity> {
        let last = self.last()?;
        let outcome = (last.name(), last.exit_code().filter(|_| last.status() == Some(0)));
        let is_promoted = match outcome {
            ("stop", Some(0)) | ("monitor", Some(5 | 7)) => return None,
            ("promote", _) | ("monitor", Some(8 | 9)) => true,
            ("demote", rc) => rc != Some(0),
            _ => last.reloads_promoted(),
        };
        let is_stop = |op: Operation<'_>| op.name() == "stop";
        let has_failed_stop = is_stop(last) && self.last_failure().is_some_and(is_stop);
        Some(Activity { is_promoted, has_failed_stop })
    }
}

/// The history as XML.
impl fmt::Display for ResourceHistory<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<'a> NodeState<'a> {
    /// Whether the node has a history, even an empty one.
    pub fn has_history(self) -> bool {
        self.0.child(TAG).is_some()
    }

    /// The histories of all resources.
    pub fn resources(self) -> impl Iterator<Item = ResourceHistory<'a>> {
        let list = self.0.at(&LIST).into_iter();
        list.flat_map(|list| list.children_named(RESOURCE)).map(ResourceHistory)
    }

    /// The history that is recorded under this name.
    pub fn resource(self, id: &str) -> Option<ResourceHistory<'a>> {
        wanted(id).find(self.0.at(&LIST)?).map(ResourceHistory)
    }

    /// The operations that have been ordered and have not ended, each with its resource.
    pub fn pending(self) -> impl Iterator<Item = (&'a str, Operation<'a>)> {
        self.resources().flat_map(|history| {
            history.operations().filter(|op| op.is_pending()).map(move |op| (history.id(), op))
        })
    }
}

/// The history of a resource in the list of a node.
fn wanted(resource: &str) -> Wanted<'_> {
    Wanted { tag: RESOURCE, id: resource }
}

/// See [`NodeState::resources`].
pub fn resources(cib: &Element, node: impl StateId) -> impl Iterator<Item = ResourceHistory<'_>> {
    node_state(cib, node).into_iter().flat_map(NodeState::resources)
}

/// See [`NodeState::resource`].
pub fn resource<'a>(cib: &'a Element, node: impl StateId, id: &str) -> Option<ResourceHistory<'a>> {
    node_state(cib, node)?.resource(id)
}

/// See [`NodeState::pending`].
pub fn pending(cib: &Element, node: impl StateId) -> impl Iterator<Item = (&str, Operation<'_>)> {
    node_state(cib, node).into_iter().flat_map(NodeState::pending)
}

/// A call ID that sorts after everything that is recorded for a resource, for a result that no executor has numbered.
pub fn next_call_id(cib: &Element, node: impl StateId, id: &str) -> u64 {
    let operations = resource(cib, node, id).into_iter().flat_map(ResourceHistory::operations);
    operations.filter_map(Operation::call_id).max().unwrap_or(0) + 1
}

#[cfg(test)]
mod tests;
