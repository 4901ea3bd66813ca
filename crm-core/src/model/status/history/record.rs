//! Adding orders and results to the history.

use super::{
    Agent, LAST, LAST_FAILURE, LIST, OPERATION, Operation, PROMOTED_RELOAD, ResourceHistory,
    SHUTDOWN_LOCK, TAG, ends_recurring, is_failure, is_recorded, operation_key, resource, wanted,
};
use crate::cib::{Child, Element};
use crate::model::status::StatusMut;
use crate::model::status::nodes::{NodeStateMut, StateId};

/// The feature set by which operations are recorded: their digests follow from it.
const FEATURE_SET: &str = "3.16.1";
/// The exit code of an operation that has not ended.
const RC_UNKNOWN: i32 = 193;

/// What an order and its result have in common.
#[derive(Clone, Copy, Debug, Default)]
pub struct Call<'a> {
    /// The name under which the resource is recorded.
    pub resource: &'a str,
    /// Its agent.
    pub agent: Agent<'a>,
    /// The operation, such as `start`.
    pub operation: &'a str,
    /// 0 if the operation does not recur.
    pub interval_ms: u64,
    /// The [`TransitionKey`](super::TransitionKey), as text.
    pub transition_key: &'a str,
    /// The digest of the parameters.
    pub digest: &'a str,
    /// The source and the target of a live migration; otherwise empty.
    pub migration: (&'a str, &'a str),
    /// When it was ordered, or when its exit code last changed, in seconds of the epoch.
    pub time_s: u64,
}

/// The details of an order.
#[derive(Clone, Copy, Debug, Default)]
pub struct Order<'a> {
    /// See [`operation_key`].
    pub operation_key: &'a str,
    /// For the connection of a guest node, the resource that runs the guest.
    pub container: Option<&'a str>,
    /// Since when the resource is locked to the node, in seconds of the epoch; otherwise 0.
    pub shutdown_lock: u64,
}

/// How an operation has ended. The default is a success.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome<'a> {
    /// The executor's number of the call.
    pub call_id: u64,
    /// The agent's exit code.
    pub rc: i32,
    /// The executor's status.
    pub status: i32,
    /// The reason for a failure.
    pub exit_reason: &'a str,
    /// How long the agent ran.
    pub exec_ms: u64,
    /// How long the operation waited before that.
    pub queue_ms: u64,
    /// The digest and the names of the parameters whose change needs a restart; empty if the agent cannot reload.
    pub restart: (&'a str, &'a str),
    /// The digest without private parameters, and their names; empty if there are none.
    pub secure: (&'a str, &'a str),
}

fn is_reload(operation: &str) -> bool {
    matches!(operation, "reload" | "reload-agent")
}

/// The operation under which a result is recorded, unless it is the reload of a promoted instance.
pub(in crate::model::status) fn recorded_name(operation: &str) -> &str {
    if is_reload(operation) { "start" } else { operation }
}

/// The IDs of the entries that a result replaces.
pub(in crate::model::status) fn entry_ids(
    resource: &str,
    operation: &str,
    interval_ms: u64,
    has_failed: bool,
) -> Vec<String> {
    let id = |end| format!("{resource}{end}");
    let is_migration = matches!(operation, "migrate_to" | "migrate_from");
    match (has_failed && !is_migration, interval_ms) {
        (true, 0) => vec![id(LAST_FAILURE), id(LAST)],
        (true, _) => vec![id(LAST_FAILURE)],
        (false, 0) if !is_migration => vec![id(LAST)],
        (false, _) => vec![operation_key(resource, operation, interval_ms)],
    }
}

/// Whether a history has an entry that the order with this key made, and no stop or demotion has ended it since.
fn is_current(history: ResourceHistory<'_>, transition_key: &str) -> bool {
    let entries = || history.operations().filter(|op| !op.is_last_failure());
    // A pending operation has no call ID yet, and comes last.
    let call = |op: Operation<'_>| op.call_id().unwrap_or(u64::MAX);
    let stop = entries().find(|op| op.name() == "stop").map_or(0, call);
    let demotion = entries().find(|op| op.name() == "demote").map_or(0, call);
    let end = |op: Operation<'_>| if op.shows_promotion() { stop.max(demotion) } else { stop };
    entries().any(|op| op.transition_key() == Some(transition_key) && call(op) >= end(op))
}

impl<'a> NodeStateMut<'a> {
    /// Gives a node that has no history an empty one, so that it counts as possibly running resources.
    pub fn assume_history(&mut self) {
        let id = self.0.id().unwrap_or_default().to_string();
        self.0.child_or_insert(TAG).set_attr("id", id);
    }

    /// The history of a resource, which is created if it is missing.
    fn into_resource(mut self, call: &Call<'_>) -> &'a mut Element {
        self.assume_history();
        let list = self.0.child_or_insert(TAG).child_or_insert(LIST[1]);
        let history = wanted(call.resource).find_or_push(list, |new| new);
        call.agent.write(history);
        history
    }
}

impl StatusMut<'_> {
    /// Records that an operation has been ordered (`record-pending`, which is on by default).
    pub fn record_order(
        &mut self,
        node: impl StateId,
        name: &str,
        call: &Call<'_>,
        order: &Order<'_>,
    ) {
        if !is_recorded(call.operation) {
            return;
        }
        let history = self.node(node, name).into_resource(call);
        // The scheduler needs it to stop a guest's connection whose configuration has been deleted.
        if let Some(container) = order.container {
            history.set_attr("container", container);
        }
        match order.shutdown_lock {
            0 => _ = history.remove_attr(SHUTDOWN_LOCK),
            since => history.set_attr(SHUTDOWN_LOCK, since.to_string()),
        }
        if ends_recurring(call.operation, call.interval_ms) {
            // A stop leaves the last successful monitors on record, as in Pacemaker.
            let keeps = call.operation == "stop";
            // If a demotion and a stop both fail, only this monitor shows that the resource is still promoted.
            let keeps_role = matches!(call.operation, "demote" | "stop");
            history.retain(|op| {
                let op = Operation(op);
                !op.recurs()
                    || (keeps && op.has_succeeded())
                    || (keeps_role && op.shows_promotion())
            });
        }
        let is_last =
            call.interval_ms == 0 && !matches!(call.operation, "migrate_to" | "migrate_from");
        let last = format!("{}{LAST}", call.resource);
        let id = if is_last { &last } else { order.operation_key };
        // Pacemaker records a reload as a start. That would lose the role, so that a second instance could be promoted.
        let reloads_promoted = is_reload(call.operation)
            && ResourceHistory(history).activity().is_some_and(|activity| activity.is_promoted);
        put(history, id, order.operation_key, name, call, None);
        if reloads_promoted && let Some(op) = history.find_child_mut(|op| op.id() == Some(id)) {
            op.set_attr(PROMOTED_RELOAD, "true");
        }
    }

    /// Records a result. Returns false, and records nothing, for a recurring operation that has been superseded.
    pub fn record_result(
        &mut self,
        node: impl StateId,
        name: &str,
        call: &Call<'_>,
        outcome: &Outcome<'_>,
    ) -> bool {
        if !is_recorded(call.operation) {
            return true;
        }
        let is_current = |history| is_current(history, call.transition_key);
        if call.interval_ms > 0 && !resource(self.cib, node, call.resource).is_some_and(is_current)
        {
            return false;
        }
        let history = self.node(node, name).into_resource(call);
        let has_failed = is_failure(call.transition_key, outcome.status, outcome.rc);
        // Even a failed reload leaves the instance promoted, so that its recovery demotes it.
        let stays_promoted = ResourceHistory(history).last().is_some_and(|op| {
            op.reloads_promoted() && op.transition_key() == Some(call.transition_key)
        });
        let operation = if stays_promoted { "promote" } else { recorded_name(call.operation) };
        let call = Call { operation, ..*call };
        let key = operation_key(call.resource, call.operation, call.interval_ms);
        let mut ids = entry_ids(call.resource, call.operation, call.interval_ms, has_failed);
        // A first run that fails ends the pending entry too. Otherwise it would be ordered again with every plan.
        let is_open = |op: Operation<'_>| op.id() == key && op.is_pending();
        if !ids.contains(&key) && ResourceHistory(history).operations().any(is_open) {
            ids.push(key.clone());
        }
        let is_later =
            |op: Operation<'_>| op.is_pending() && op.transition_key() != Some(call.transition_key);
        if let Some(later) = ResourceHistory(history).last().filter(|op| is_later(*op)) {
            ids.retain(|id| id != later.id());
        }
        ids.iter().for_each(|id| put(history, id, &key, name, &call, Some(outcome)));
        true
    }
}

/// Writes one entry, which is pending if there is no outcome.
fn put(
    history: &mut Element,
    id: &str,
    operation_key: &str,
    node: &str,
    call: &Call<'_>,
    outcome: Option<&Outcome<'_>>,
) {
    let call_id = outcome.map_or_else(|| "-1".to_string(), |outcome| outcome.call_id.to_string());
    let recurs = call.interval_ms > 0 && outcome.is_some();
    let pending = Outcome { rc: RC_UNKNOWN, status: -1, ..Outcome::default() };
    let (outcome, key) = (outcome.unwrap_or(&pending), call.transition_key);
    let same_call =
        |op: &Element| recurs && op.id() != Some(id) && Operation(op).transition_key() == Some(key);
    // A clock that was set back does not make a result older than those before it.
    let before = history.children().find(|op| same_call(op));
    let before = before.and_then(|op| Operation(op).number("last-rc-change"));
    let mut op = Element::new(OPERATION)
        .with("id", id)
        .with("operation_key", operation_key)
        .with("operation", call.operation)
        .with("crm-debug-origin", "crmd")
        .with("crm_feature_set", FEATURE_SET)
        .with("transition-key", key)
        .with("transition-magic", format!("{}:{};{key}", outcome.status, outcome.rc))
        .with("exit-reason", outcome.exit_reason)
        .with("on_node", node)
        .with("call-id", call_id)
        .with("rc-code", outcome.rc.to_string())
        .with("op-status", outcome.status.to_string())
        .with("interval", call.interval_ms.to_string())
        .with("last-rc-change", call.time_s.max(before.unwrap_or(0)).to_string())
        .with("exec-time", outcome.exec_ms.to_string())
        .with("queue-time", outcome.queue_ms.to_string());
    if !call.migration.0.is_empty() && !call.migration.1.is_empty() {
        op.set_attr("migrate_source", call.migration.0);
        op.set_attr("migrate_target", call.migration.1);
    }
    op.set_attr("op-digest", call.digest);
    if !outcome.restart.0.is_empty() {
        op.set_attr("op-force-restart", outcome.restart.1);
        op.set_attr("op-restart-digest", outcome.restart.0);
    }
    if !outcome.secure.0.is_empty() {
        op.set_attr("op-secure-params", outcome.secure.1);
        op.set_attr("op-secure-digest", outcome.secure.0);
    }
    let new = Child::Element(op.into());
    // All runs of a recurring operation have one call ID, and the history has times in whole seconds. Within a second,
    // schedulers take the first entry as the newer one.
    match (history.position(|op| op.id() == Some(id)), history.position(same_call)) {
        (Some(at), Some(other)) if other < at => {
            history.nodes_mut().remove(at);
            history.nodes_mut().insert(other, new);
        }
        (Some(at), _) => history.nodes_mut()[at] = new,
        (None, Some(other)) => history.nodes_mut().insert(other, new),
        (None, None) => history.nodes_mut().push(new),
    }
}
