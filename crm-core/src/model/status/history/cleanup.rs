//! Erasing from the history. A resource without one is probed again.

use super::{LIST, Operation, ResourceHistory, TAG, base};
use crate::cib::Element;
use crate::model::status::StatusMut;
use crate::model::status::nodes::{NodeState, NodeStateMut, StateId, node_state, node_states};

/// What a cleanup erases. The default is everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cleanup<'a> {
    /// The resource with all its instances, or one instance; empty for all resources.
    pub resource: &'a str,
    /// Only the failures of this operation; empty for all.
    pub operation: &'a str,
    /// The interval of that operation.
    pub interval_ms: Option<u64>,
    /// Only resources that have a failure or a fail count on the node.
    pub failed_only: bool,
    /// The fail counts stay.
    pub keeps_counts: bool,
    /// The history stays, except for its last failure.
    pub keeps_history: bool,
}

impl<'a> Cleanup<'a> {
    fn counted_operation(&self) -> Option<(&'a str, u64)> {
        (!self.operation.is_empty()).then_some((self.operation, self.interval_ms.unwrap_or(0)))
    }

    /// Whether a resource has a recorded failure or a fail count on a node.
    fn finds_failure(&self, state: NodeState<'_>, history: ResourceHistory<'_>) -> bool {
        state.fail_counts().any(|(name, _)| name.concerns(history.id()))
            || history.operations().any(|op| op.is_failure_record() && !op.is_discovery())
    }

    /// Whether it names an operation, and that is not the last failure in this history.
    fn spares(&self, history: ResourceHistory<'_>) -> bool {
        let is_other = |(name, interval_ms)| {
            let is_named = |op: Operation<'_>| op.name() == name && op.interval_ms() == interval_ms;
            !history.operations().any(|op| op.is_failure_record() && is_named(op))
        };
        let is_selective = self.failed_only && !self.keeps_history;
        is_selective && self.counted_operation().is_some_and(is_other)
    }
}

impl Operation<'_> {
    /// A failed migration is neither counted nor recorded as the last failure.
    fn is_failure_record(self) -> bool {
        let is_migration = matches!(self.name(), "migrate_to" | "migrate_from");
        self.is_last_failure()
            || (is_migration && self.exit_code() != Some(0) && !self.is_pending_once())
    }

    /// A probe that finds its resource running is kept as the last failure, because the plan expected it to be stopped.
    fn is_discovery(self) -> bool {
        matches!(
            (self.name(), self.interval_ms(), self.status(), self.exit_code()),
            ("monitor", 0, Some(0), Some(0 | 8))
        )
    }
}

impl NodeStateMut<'_> {
    /// Erases the whole history.
    pub fn erase_history(&mut self) {
        self.0.retain(|part| part.name() != TAG);
    }

    /// Erases the history, except for the names of the resources that `shutdown-lock` keeps for the node.
    pub fn erase_history_except_locks(&mut self) {
        self.retain_resources(|history| history.is_locked());
        self.retain_operations(|_| false);
    }

    /// Keeps the histories of the selected resources only.
    pub fn retain_resources(&mut self, keeps: impl Fn(ResourceHistory<'_>) -> bool) {
        if let Some(list) = self.0.at_mut(&LIST) {
            list.retain(|history| keeps(ResourceHistory(history)));
        }
    }

    fn retain_operations(&mut self, keeps: impl Fn(Operation<'_>) -> bool) {
        for history in self.0.at_mut(&LIST).into_iter().flat_map(Element::children_mut) {
            history.retain(|op| keeps(Operation(op)));
        }
    }
}

impl StatusMut<'_> {
    /// Applies a cleanup to one node. Returns the resources that it has affected.
    pub fn clean_up(&mut self, node: impl StateId, cleanup: &Cleanup<'_>) -> Vec<String> {
        let mut cleaned = Vec::new();
        let ids = super::resources(self.cib, node).map(|history| history.id().to_string());
        let is_named = |id: &String| [id.as_str(), base(id), ""].contains(&cleanup.resource);
        for id in ids.filter(is_named).collect::<Vec<_>>() {
            // Instances may share a fail count, so each is examined after the previous one has been cleaned.
            let has_failed = |state: NodeState<'_>| {
                state.resource(&id).is_some_and(|history| cleanup.finds_failure(state, history))
            };
            if cleanup.failed_only && !node_state(self.cib, node).is_some_and(has_failed) {
                continue;
            }
            if !cleanup.keeps_counts {
                self.forget_counts(node, &id, cleanup.counted_operation());
            }
            if super::resource(self.cib, node, &id).is_some_and(|history| cleanup.spares(history)) {
                continue;
            }
            match cleanup.keeps_history {
                true => self.forget_last_failure(node, &id, cleanup.operation, cleanup.interval_ms),
                false => self.forget_resource(node, &id),
            }
            cleaned.push(id);
        }
        cleaned
    }

    /// Applies a cleanup to a document that no cluster maintains, on the node with this name or, if it is empty, on all.
    /// Fail counts without a history are erased too. Returns each affected resource with the name of its node.
    pub fn clean_up_file(&mut self, node: &str, cleanup: &Cleanup<'_>) -> Vec<(String, String)> {
        let identity = |state: NodeState<'_>| {
            Some((state.id()?.to_string(), state.name().unwrap_or_default().to_string()))
        };
        let mut nodes: Vec<_> = node_states(self.cib).filter_map(identity).collect();
        nodes.retain(|(_, name)| node.is_empty() || node == name);
        let mut cleaned = Vec::new();
        for (id, name) in nodes {
            cleaned.extend(self.clean_up(&id, cleanup).into_iter().map(|it| (it, name.clone())));
            if !cleanup.keeps_counts {
                self.forget_counts(&id, cleanup.resource, cleanup.counted_operation());
            }
        }
        cleaned
    }

    /// Erases the whole history of a resource on a node.
    pub fn forget_resource(&mut self, node: impl StateId, resource: &str) {
        if let Some(mut state) = self.existing_node(node) {
            state.retain_resources(|history| history.id() != resource);
        }
    }

    /// Erases the selected entries of a resource on a node.
    pub fn forget_operations(
        &mut self,
        node: impl StateId,
        resource: &str,
        is_selected: impl Fn(Operation<'_>) -> bool,
    ) {
        if let Some(history) = self.existing_history(node, resource) {
            history.retain(|op| !is_selected(Operation(op)));
        }
    }

    /// Erases the entry of a recurring operation that has been cancelled.
    pub fn forget_recurring(&mut self, node: impl StateId, resource: &str, key: &str) {
        self.forget_operations(node, resource, |op| !op.is_last_failure() && op.key() == Some(key));
    }

    /// Erases the entries of all recurring operations of a node.
    pub fn forget_all_recurring(&mut self, node: impl StateId) {
        if let Some(mut state) = self.existing_node(node) {
            state.retain_operations(|op| !op.recurs());
        }
    }

    /// Erases the last failure of a resource if it is one of `operation`, or if that is empty.
    pub fn forget_last_failure(
        &mut self,
        node: impl StateId,
        resource: &str,
        operation: &str,
        interval_ms: Option<u64>,
    ) {
        self.forget_operations(node, resource, |op| {
            op.is_last_failure()
                && (operation.is_empty() || op.name() == operation)
                && interval_ms.is_none_or(|interval| op.interval_ms() == interval)
        });
    }

    pub(in crate::model::status) fn existing_history(
        &mut self,
        node: impl StateId,
        resource: &str,
    ) -> Option<&mut Element> {
        let list = self.existing_node(node)?.0.at_mut(&LIST)?;
        super::wanted(resource).find_mut(list)
    }
}
