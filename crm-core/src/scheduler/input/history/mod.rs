//! Histories: which are read when, and what they make of resources (I-121 to I-169).

mod entry;
mod find;
mod migration;
mod outcome;
pub(super) mod parse;
mod running;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cib::Element;
use crate::model::status::NodeState;
use crate::scheduler::model::{
    ById, Cluster, Fact, History, HistoryIx, HistoryOp, NodeIx, OnFail, Reason, Record, Remark,
    Role, RscIx, Task, View,
};

use super::doc::Document;
use super::{demands, state};
pub use parse::{Recorded, Recorder};

/// What reading histories needs besides the cluster.
pub(super) struct Reader<'a> {
    /// Histories of each node, in document order.
    by_node: BTreeMap<NodeIx, Vec<HistoryIx>>,
    /// Resource by the name its history is recorded under (I-130).
    names: ById<RscIx>,
    /// Where the instances of anonymous clones are.
    places: BTreeMap<RscIx, find::Places>,
    /// Containers of bundles to be stopped once all nodes are read (I-159).
    stop_later: Vec<(RscIx, Reason)>,
    /// Node states in document order, with their node once it is known.
    states: Vec<(NodeState<'a>, Option<NodeIx>)>,
    /// How many nodes there were when the states were last matched with them.
    nodes_seen: usize,
    /// Histories that were read before.
    recorded: Option<&'a Recorded>,
    recorder: Recorder,
}

impl Reader<'_> {
    /// What a node has recorded of a resource. It need not be configured any more: its state
    /// still tells where a migration ended.
    fn find(&self, cluster: &Cluster, id: &str, node: &str) -> Option<Arc<Record>> {
        // Only migrations look here, so a search costs less than an index would.
        if let Some(node) = cluster.node_named(node) {
            let mut recorded = self.by_node.get(&node)?.iter().map(|h| &cluster[*h].record);
            return recorded.find(|record| *record.id == *id).cloned();
        }
        let at = self.states.iter().position(|(state, _)| state.name() == Some(node))?;
        let records = records(self.recorded, &mut Recorder::default(), self.states[at].0.xml(), at);
        records.into_iter().find(|record| *record.id == *id)
    }
}

/// One entry being interpreted.
#[derive(Clone, Copy)]
struct Entry {
    rsc: RscIx,
    node: NodeIx,
    history: HistoryIx,
    at: usize,
}

impl Entry {
    fn op(self, cluster: &Cluster) -> &HistoryOp {
        &cluster[self.history].ops[self.at]
    }

    /// The entry as what something follows from.
    fn reason(self, remark: Remark) -> Reason {
        Reason::Operation(self.history, u32::try_from(self.at).unwrap_or(u32::MAX), remark)
    }

    /// Its failure decides about `rsc`, itself or what it is in, on the node.
    fn note_failure(self, cluster: &mut Cluster, rsc: RscIx) {
        let reason = self.reason(Remark::Failed);
        cluster.run.journal.resource(rsc, Fact::FailedOn(self.node), reason);
    }
}

/// Reads all histories, in passes (I-122). An orphaned connection makes a node known (I-61), so
/// each pass looks again at the states of nodes that were not.
pub fn load<'a>(cluster: &mut Cluster, doc: &Document<'a>, states: &[NodeState<'a>]) {
    let mut reader = Reader {
        by_node: BTreeMap::new(),
        names: ById::default(),
        places: BTreeMap::new(),
        stop_later: Vec::new(),
        states: states.iter().map(|s| (*s, None)).collect(),
        nodes_seen: 0,
        recorded: doc.recorded,
        recorder: Recorder::default(),
    };
    while reader.pass(cluster, doc, |_| false) {}
    let all = cluster.options.fencing;
    reader.pass(cluster, doc, |state| all || state.holds_resources());
    for (container, reason) in std::mem::take(&mut reader.stop_later).into_iter().rev() {
        if let Some(node) = cluster.current_node(container) {
            demands::require(cluster, container, Task::Stop, node, reason);
        }
    }
}

impl<'a> Reader<'a> {
    /// Parses the states of nodes that became known.
    fn look(&mut self, cluster: &mut Cluster) {
        if std::mem::replace(&mut self.nodes_seen, cluster.nodes.len()) == cluster.nodes.len() {
            return;
        }
        for (at, (element, node)) in self.states.iter_mut().enumerate() {
            if node.is_some() {
                continue;
            }
            let Some(found) = state::find_node(cluster, *element) else { continue };
            *node = Some(found);
            for record in records(self.recorded, &mut self.recorder, element.xml(), at) {
                let ix = HistoryIx::next(cluster.histories.len());
                cluster.histories.push(History { node: found, rsc: None, record });
                self.by_node.entry(found).or_default().push(ix);
            }
        }
    }

    /// One pass over the node states that are ready or `is_forced`; true if something was read.
    fn pass(
        &mut self,
        cluster: &mut Cluster,
        doc: &Document<'a>,
        is_forced: impl Fn(NodeState<'_>) -> bool,
    ) -> bool {
        let mut any = false;
        for at in 0..self.states.len() {
            self.look(cluster);
            let (element, Some(node)) = self.states[at] else { continue };
            // A node whose name is not known yet has not run anything (N-23).
            let nameless = element.name().is_none() && cluster.release.states_need_no_name();
            if cluster[node].history_read
                || nameless
                || !(is_forced(element) || ready(cluster, node))
            {
                continue;
            }
            any = true;
            cluster[node].history_read = true;
            if cluster[node].is_remote() {
                state::remote_online(cluster, node);
                state::remote_attributes(cluster, doc, node, element);
            }
            self.node(cluster, node);
        }
        any
    }

    fn node(&mut self, cluster: &mut Cluster, node: NodeIx) {
        let histories = self.by_node.get(&node).cloned().unwrap_or_default();
        let mut orphans = Vec::new();
        for history in histories {
            if let Some(rsc) = self.resource(cluster, node, history)
                && cluster[rsc].orphan
                && cluster[history].container.is_some()
            {
                orphans.push((rsc, history));
            }
        }
        for (rsc, history) in orphans {
            let container = cluster[history].container.clone();
            let container = container.and_then(|id| cluster.resource(&id));
            if let Some(container) = container.filter(|c| *c != rsc)
                && cluster[container].is_primitive()
                && !cluster[container].fillers.contains(&rsc)
            {
                cluster[rsc].container = Some(container);
                cluster[container].fillers.push(rsc);
            }
        }
    }

    /// Interprets one history (I-130 to I-169).
    fn resource(
        &mut self,
        cluster: &mut Cluster,
        node: NodeIx,
        history: HistoryIx,
    ) -> Option<RscIx> {
        let empty = cluster[history].ops.is_empty();
        if empty && !cluster.options.shutdown_lock {
            return None;
        }
        let rsc = match self.find_resource(cluster, node, history) {
            find::Found::Resource(rsc) => rsc,
            find::Found::Nothing if empty => return None,
            find::Found::Nothing => find::orphan(cluster, history)?,
        };
        cluster[history].rsc = Some(rsc);
        cluster[rsc].histories.push(history);
        shutdown_lock(cluster, rsc, node, history);
        let role_before = cluster[rsc].role;
        cluster[rsc].role = Role::Unknown;
        let mut on_fail = OnFail::Ignore;
        let mut last_failure = None;
        for at in 0..cluster[history].ops.len() {
            let entry = Entry { rsc, node, history, at };
            self.entry(cluster, entry, &mut last_failure, &mut on_fail);
        }
        recurring(cluster, rsc, node, history);
        self.settle(cluster, rsc, node, history, on_fail);
        apply_goal(cluster, rsc);
        if role_before > cluster[rsc].role {
            cluster[rsc].role = role_before;
        }
        Some(rsc)
    }
}

/// The records of one state, the one at `at` in document order.
fn records(
    recorded: Option<&Recorded>,
    recorder: &mut Recorder,
    state: &Element,
    at: usize,
) -> Vec<Arc<Record>> {
    // Without a list there is nothing: an injected event may have made the node forget.
    let Some(list) = parse::list(state) else { return Vec::new() };
    match recorded.and_then(|recorded| recorded.of_state(at, list)) {
        Some(known) => known.to_vec(),
        None => recorder.state(state),
    }
}

/// Whether a node's history may be read in an ordinary pass (I-122).
fn ready(cluster: &Cluster, node: NodeIx) -> bool {
    let options = &cluster.options;
    if cluster[node].is_remote() {
        let Some(connection) = cluster[node].connection else { return false };
        if cluster.is_guest(node) {
            return state::guest_is_up(cluster, connection);
        }
        return options.shutdown_lock || cluster[connection].role == Role::Started;
    }
    options.fencing || options.shutdown_lock || cluster[node].online
}

/// Locks the resource to the node that it was shut down with, or forgets a lock that has expired
/// (I-213).
fn shutdown_lock(cluster: &mut Cluster, rsc: RscIx, node: NodeIx, history: HistoryIx) {
    let since = cluster[history].shutdown_lock;
    if !cluster.options.shutdown_lock || since == 0 {
        return;
    }
    let limit = cluster.options.shutdown_lock_limit;
    if limit > 0 && cluster.now.epoch > since + limit {
        let reason = Reason::History(history, Remark::Unlocked);
        demands::require(cluster, rsc, Task::LrmDelete, node, reason);
    } else {
        cluster[rsc].lock = Some((node, since));
    }
}

/// Recurring operations that run now (I-129).
fn recurring(cluster: &mut Cluster, rsc: RscIx, node: NodeIx, history: HistoryIx) {
    if !cluster[node].online {
        return;
    }
    let (start, stop) = (cluster[history].last_start, cluster[history].last_stop);
    for at in 0..cluster[history].ops.len() {
        let stopped = start < stop && Some(at) <= stop;
        let before_start = (start >= stop) && Some(at) < start;
        let op = &cluster[history].ops[at];
        if stopped || before_start || op.interval == 0 || op.status == -1 {
            continue;
        }
        if let Some(task) = op.task.clone() {
            let interval = op.interval;
            demands::found_running(cluster, rsc, node, task, interval);
        }
    }
}

/// The next role is never higher than `target-role` allows (I-166).
fn apply_goal(cluster: &mut Cluster, rsc: RscIx) {
    let r = &mut cluster[rsc];
    if let Some(goal) = r.goal
        && (r.next_role == Role::Unknown || r.next_role > goal)
    {
        r.next_role = goal;
    }
}
