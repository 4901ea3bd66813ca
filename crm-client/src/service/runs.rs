//! When each primitive has last run on each node. This shows whether a failover to that node has ever been tested.
//!
//! The CIB forgets past runs with a cleanup or a restart. The coordinator's observer therefore keeps them in its
//! *ledger*, the state that it stores between its invocations. [`Runs::update`] has two sources:
//!
//! - The event history shows starts, stops, failures and lost nodes, even for a run that began and ended between two
//!   updates. Each such event is a `Step`.
//! - The current state shows the runs that are in progress.
//!
//! A run only counts for the `definition` (agent and parameters) that it had. A promotable primitive has run on a node
//! only if it was promoted there. A *leaf* is one instance of a primitive in the scheduler's model.

use std::collections::BTreeMap;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_core::checks::{self, Answer, Check};
use crm_core::cib::Element;
use crm_core::model::status::history::base;
use crm_core::scalar::condition::ANSWER_AWAITED;
use crm_core::scheduler::digest::{digest, recorded};
use crm_core::scheduler::model::{Cluster, NodeIx, Role, RscIx};
use crm_serving::is_promotable;
use serde::{Deserialize, Serialize};

use crate::describe::agent_name;

/// The maximum number of records, which keeps the ledger below its size limit.
const MAX_RUNS: usize = 4000;
/// The exit codes of a monitor whose resource works, but is degraded.
const DEGRADED_EXIT_CODES: [i32; 2] = [190, 191];

/// What is known of one primitive on one node. Times are milliseconds of the epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Run {
    /// The [`definition`] with which it ran.
    pub definition: String,
    /// When it was last known to run. This is not renewed while it keeps running, so that an idle cluster writes
    /// nothing.
    pub ran_ms: Option<u64>,
    /// When a later attempt to run it has failed.
    pub failed_ms: Option<u64>,
}

/// The records, by primitive ID and then by node name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runs(BTreeMap<String, BTreeMap<String, Run>>);

/// What an event means for a run.
enum Step {
    /// The primitive was started or, if it is promotable, promoted.
    Began,
    /// It was stopped or demoted, or its node was lost.
    Ended,
    /// An attempt to run it has failed.
    Failed,
}

impl Runs {
    /// The kinds of the events that [`update`](Runs::update) reads.
    pub const EVENT_KINDS: [&str; 3] = ["operation", "membership", "condition"];

    pub(crate) fn get(&self, primitive: &str, node: &str) -> Option<&Run> {
        self.0.get(primitive)?.get(node)
    }

    /// Whether a primitive has run on any node.
    pub(crate) fn has_any(&self, primitive: &str) -> bool {
        self.0.get(primitive).is_some_and(|nodes| nodes.values().any(|run| run.ran_ms.is_some()))
    }

    /// Adds the runs that `events` show, however short they were, and those that are in progress. An event may be
    /// passed repeatedly. `cib`, of which `cluster` is the state, must have been read after the events.
    pub fn update(
        &mut self,
        cib: &Element,
        cluster: &Cluster,
        events: &[Event],
        is_idle: bool,
        now_ms: u64,
    ) {
        let tops = cluster.top.iter().filter(|&&top| !cluster[top].orphan);
        let leaves: Vec<RscIx> =
            tops.flat_map(|&top| crm_assess::primitives(cluster, top).concat()).collect();
        let by_id: BTreeMap<&str, RscIx> =
            leaves.iter().map(|&leaf| (&*cluster[leaf].xml_id, leaf)).collect();

        self.forget_deleted(cluster, &by_id);

        let record_count: usize = self.0.values().map(BTreeMap::len).sum();
        let room = MAX_RUNS.saturating_sub(record_count);
        let mut recorder = Recorder { runs: self, cluster, room };

        for event in events {
            recorder.add_event(event, &by_id);
        }

        // While the cluster is busy, a resource may still run with its old definition, and be about to be restarted.
        if is_idle {
            let checks = checks::all(cib, cluster);
            for &leaf in leaves.iter().filter(|&&leaf| cluster[leaf].managed) {
                let check = checks.iter().find(|check| check.subject == *cluster[leaf].xml_id);
                recorder.add_current(leaf, check, now_ms);
            }
        }
    }

    /// Drops the records of a node that are older than its installation, as after the replacement of its machine.
    pub fn forget_before(&mut self, node: &str, installed_ms: u64) {
        for nodes in self.0.values_mut() {
            nodes.retain(|name, run| {
                name != node || run.ran_ms.max(run.failed_ms) >= Some(installed_ms)
            });
        }
        self.0.retain(|_, nodes| !nodes.is_empty());
    }

    /// Drops the records of primitives and nodes that are no longer configured.
    fn forget_deleted(&mut self, cluster: &Cluster, by_id: &BTreeMap<&str, RscIx>) {
        self.0.retain(|id, nodes| {
            nodes.retain(|node, _| cluster.node_named(node).is_some());
            by_id.contains_key(id.as_str()) && !nodes.is_empty()
        });
    }
}

/// Adds and updates records, up to [`MAX_RUNS`].
struct Recorder<'a> {
    runs: &'a mut Runs,
    cluster: &'a Cluster,
    /// How many records may still be added.
    room: usize,
}

impl Recorder<'_> {
    /// Records the loss of a node, the result of an operation, or a start without an answer. Other events are ignored.
    fn add_event(&mut self, event: &Event, by_id: &BTreeMap<&str, RscIx>) {
        let Some(node) = self.cluster.node_named(&event.node) else { return };

        if event.code() == Some(Code::Lost) {
            // The event lists what was active and promoted on the lost node. Those runs have lasted until now.
            for id in &event.active {
                let Some(&leaf) = by_id.get(base(id)) else { continue };
                let had_needed_role =
                    !is_promotable(self.cluster, leaf) || event.promoted.contains(id);
                if had_needed_role {
                    self.add_step(leaf, node, &Step::Ended, event.time_ms);
                }
            }
        } else if event.code() == Some(Code::Result)
            && let Some(&leaf) = by_id.get(base(&event.resource))
            && let Some(step) = step_of(event, is_promotable(self.cluster, leaf))
        {
            self.add_step(leaf, node, &step, event.time_ms);
        } else if event.code() == Some(Code::Condition)
            && event.action == ANSWER_AWAITED
            && let Some(&leaf) = by_id.get(base(&event.resource))
        {
            // If it answers after all, it is recorded as running.
            self.add_step(leaf, node, &Step::Failed, event.time_ms);
        }
    }

    /// Updates the record of a primitive on a node with a step that happened at `time_ms`.
    fn add_step(&mut self, leaf: RscIx, node: NodeIx, step: &Step, time_ms: u64) {
        let known = self.known(leaf, node);

        // The same events are passed again in later updates.
        let last_recorded_ms = known.ran_ms.max(known.failed_ms);
        if last_recorded_ms.is_some_and(|recorded_ms| recorded_ms >= time_ms) {
            return;
        }

        let run = match step {
            Step::Began => {
                // The record gets the current definition, so a start with other parameters must not count.
                if !has_used_current_parameters(self.cluster, leaf, node) {
                    return;
                }
                let definition = definition(self.cluster, leaf, node);
                Run { definition, ran_ms: Some(time_ms), failed_ms: None }
            }
            Step::Ended => {
                // An end only extends a successful run. A stop after a failed start does not show that anything ran.
                let was_successful = known.ran_ms.is_some() && known.failed_ms.is_none();
                if !was_successful {
                    return;
                }
                Run { ran_ms: Some(time_ms), ..known }
            }
            Step::Failed => Run { failed_ms: Some(time_ms), ..known },
        };
        self.store(leaf, node, run);
    }

    /// Records where an instance is running and does not fail its check, unless the record already shows a run with the
    /// current definition.
    fn add_current(&mut self, leaf: RscIx, check: Option<&Check>, now_ms: u64) {
        let cluster = self.cluster;
        for &node in cluster[leaf].active_on.iter().filter(|&&node| runs_on(cluster, leaf, node)) {
            let answer = check.and_then(|check| check.answer_on(cluster, node));
            if matches!(answer, Some(Answer::Awaited | Answer::Missing)) {
                continue;
            }

            let known = self.known(leaf, node);
            let definition = definition(cluster, leaf, node);

            // Without a record, the known definition is empty, and so differs.
            let is_recorded = known.definition == definition && known.failed_ms.is_none();
            if !is_recorded {
                self.store(leaf, node, Run { definition, ran_ms: Some(now_ms), failed_ms: None });
            }
        }
    }

    /// The existing record, or an empty one.
    fn known(&self, leaf: RscIx, node: NodeIx) -> Run {
        let run = self.runs.get(&self.cluster[leaf].xml_id, &self.cluster[node].name);
        run.cloned().unwrap_or_default()
    }

    /// Replaces a record. A new one is dropped if there is no room for it.
    fn store(&mut self, leaf: RscIx, node: NodeIx, run: Run) {
        let id = &*self.cluster[leaf].xml_id;
        let node = &*self.cluster[node].name;

        if self.runs.get(id, node).is_none() {
            if self.room == 0 {
                return;
            }
            self.room -= 1;
        }

        self.runs.0.entry(id.into()).or_default().insert(node.into(), run);
    }
}

/// What the result of an operation means for the run of its primitive, if anything.
fn step_of(result: &Event, is_promotable: bool) -> Option<Step> {
    // Of the results of a recurring monitor, only the first names the events that caused it.
    let is_first_monitor = result.interval_ms > 0 && !result.causes.is_empty();
    let is_degraded = result.exit_code.is_some_and(|code| DEGRADED_EXIT_CODES.contains(&code));

    let action = result.action.as_str();
    if result.failed {
        return match action {
            "start" | "promote" => Some(Step::Failed),
            // The start has merely seemed to succeed. A later failure does not disprove that the primitive has run.
            "monitor" if is_first_monitor && !is_degraded => Some(Step::Failed),
            _ => None,
        };
    }

    match action {
        "promote" if is_promotable => Some(Step::Began),
        "demote" if is_promotable => Some(Step::Ended),
        "start" | "migrate_from" if !is_promotable => Some(Step::Began),
        "stop" | "migrate_to" if !is_promotable => Some(Step::Ended),
        _ => None,
    }
}

/// Whether the last non-recurring operation of a primitive on a node used the agent and parameters that are configured.
///
/// An event does not contain the parameters of its operation, but the history of its node has their digest.
fn has_used_current_parameters(cluster: &Cluster, leaf: RscIx, node: NodeIx) -> bool {
    let resource = &cluster[leaf];
    // Only the digest of all parameters is needed, so none is marked as unreloadable or as private.
    let interval_ms = 0;
    let current_digest = recorded(&cluster.params(leaf, Some(node)), interval_ms, None, &[]).digest;

    let histories = cluster.histories.iter().filter(|history| {
        history.node == node
            && base(&history.id) == &*resource.xml_id
            && history.kind.as_deref() == Some(&*resource.agent.kind)
    });
    let operations = histories.flat_map(|history| &history.ops).filter(|op| op.interval == 0);
    let last = operations.max_by_key(|op| op.call);

    last.is_some_and(|op| op.digest.as_deref() == Some(current_digest.as_str()))
}

/// A digest of what decides whether a primitive starts on a node: its agent, its parameters, and whether it is
/// promotable.
pub(crate) fn definition(cluster: &Cluster, leaf: RscIx, node: NodeIx) -> String {
    let mut inputs = cluster.params(leaf, Some(node));
    inputs.set("#agent", agent_name(&cluster[leaf].agent));
    inputs.set("#promotable", is_promotable(cluster, leaf).to_string());
    digest(&inputs)
}

/// Whether an instance works on a node. An instance of a promotable primitive also has to be promoted.
pub(crate) fn runs_on(cluster: &Cluster, leaf: RscIx, node: NodeIx) -> bool {
    let resource = &cluster[leaf];
    let has_role = resource.role == Role::Promoted || !is_promotable(cluster, leaf);
    let works = !resource.failed && !resource.start_pending;
    let is_reachable = cluster[node].online && !cluster[node].unclean;

    resource.active_on.contains(&node) && has_role && works && is_reachable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_does_not_inherit_the_runs_of_its_predecessor() {
        let ledger = r#"{"web":{"n1":{"ran_ms":5},"n2":{"ran_ms":5}},"db":{"n1":{"ran_ms":20}}}"#;
        let mut runs: Runs = serde_json::from_str(ledger).unwrap();

        runs.forget_before("n1", 10);

        let is_known = [("web", "n1"), ("web", "n2"), ("db", "n1")]
            .map(|(id, node)| runs.get(id, node).is_some());
        assert_eq!(is_known, [false, true, true]);
    }
}
