//! The transition graph: its nodes are actions, and an edge means that one action must complete before another starts.
//!
//! A *trigger* is an edge that is in effect. The *inputs* of an action are the actions that it waits for through
//! triggers, and its *dependents* are those that wait for it. A *synapse* is Pacemaker's name for an action with its
//! inputs in the XML form. References such as "A-4" are to the numbered rules in docs/reference/scheduler.
//!
//! The scheduler builds a [`Graph`], the plan rules adjust it, and an [`Executor`](super::executor::Executor) walks it.
//! Only the *included* actions are carried out; [`Mark`] has the reasons for which a graph contains others.

use std::collections::BTreeMap;
use std::fmt;

use petgraph::Direction;
use petgraph::stable_graph::{NodeIndex, StableDiGraph};
use petgraph::visit::EdgeRef;

use crate::model::status::history::Agent;
use crate::scheduler::model::Release;

/// The number that names an action within one transition, from 1 in order of creation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ActionId(pub u32);

impl fmt::Display for ActionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The index of an action in a [`Graph`]. It stays valid for the lifetime of the graph.
pub type ActionIx = NodeIndex<u32>;

/// Who carries an action out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ActionKind {
    /// A resource agent, run by the executor of the action's node: `rsc_op`.
    RscOp,
    /// Nothing runs; the action is only a synchronization point: `pseudo_event`.
    Pseudo,
    /// The cluster itself (fencing, shutdown, fail counts): `crm_event`.
    CrmEvent,
    /// The cluster itself, in the CIB only (`lrm_delete`): `crm_event` with `mode="cib"`.
    CibEvent,
}

impl ActionKind {
    /// The element name in the graph's XML.
    pub fn tag(self) -> &'static str {
        match self {
            ActionKind::RscOp => "rsc_op",
            ActionKind::Pseudo => "pseudo_event",
            ActionKind::CrmEvent | ActionKind::CibEvent => "crm_event",
        }
    }
}

/// Whether an action is carried out, or why it is not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mark {
    /// It belongs to the transition.
    Included,
    /// It is needed, but cannot run at present. It is displayed, but never starts or completes.
    Blocked,
    /// It is not needed. It is present only if the graph was requested with all actions, or if another action
    /// waits for it.
    Optional,
    /// Its resource is unmanaged. It is present under the same conditions as an optional action.
    Unmanaged,
}

/// Whether an edge makes its target wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Presence {
    /// The target starts only after the source is complete.
    Trigger,
    /// An ordering that has no effect in this transition. It is drawn as a dashed line.
    Ignored,
}

/// The node of an action.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct NodeRef {
    /// Its name (`uname`).
    pub name: String,
    /// Its identity in `node_state` (a number for cluster nodes, the name for remote ones).
    pub id: String,
}

/// The agent of a resource.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct AgentRef {
    /// The standard: `ocf`, `systemd`, `stonith`, ...
    pub class: String,
    /// The OCF provider; absent for other standards.
    pub provider: Option<String>,
    /// The agent's name.
    pub kind: String,
}

impl<'a> From<&'a AgentRef> for Agent<'a> {
    fn from(agent: &'a AgentRef) -> Agent<'a> {
        // `Agent` has an empty provider for the standards without one.
        let provider = agent.provider.as_deref().unwrap_or_default();
        Agent { class: &agent.class, provider, kind: &agent.kind }
    }
}

/// The resource an action works on, as the executor and the history know it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ResourceRef {
    /// The id under which the history is recorded.
    pub id: String,
    /// The numbered name of an instance, where it differs from `id`.
    pub long_id: Option<String>,
    /// The resource's agent.
    pub agent: AgentRef,
}

/// One action of a transition.
#[derive(Clone, Debug)]
pub struct Action {
    /// Its number in this transition.
    pub id: ActionId,
    /// Who carries it out.
    pub kind: ActionKind,
    /// Whether it is carried out at all.
    pub mark: Mark,
    /// What to do: `start`, `monitor`, `stonith`, ... (`operation` in XML).
    pub operation: String,
    /// Name of resource, operation and interval: the key of the history entry that results.
    pub key: String,
    /// The key with the instance number, for instances of anonymous clones that are recorded under
    /// another name.
    pub internal_key: Option<String>,
    /// The node on which it takes place. Absent for most pseudo actions.
    pub node: Option<NodeRef>,
    /// The cluster node through which a remote or guest node is reached.
    pub router: Option<String>,
    /// Since when the resource is locked to its node, in seconds of the epoch.
    pub shutdown_lock: Option<i64>,
    /// The resource as the agent sees it; absent for pseudo actions and node actions.
    pub resource: Option<ResourceRef>,
    /// The scheduler's own name of the resource (instances numbered), pseudo actions included;
    /// absent for actions on nodes.
    pub owner: Option<String>,
    /// Parameters (plain names) and meta attributes (`CRM_meta_...`), in byte order of names.
    pub attributes: BTreeMap<String, String>,
    /// Ids of the nodes that this action takes down.
    pub downed: Vec<String>,
    /// The remote nodes whose maintenance state changes: the id, and the new state.
    pub maintenance: Vec<(String, bool)>,
    /// Actions with a higher priority are initiated first. The XML form omits a priority of 0.
    pub priority: i32,
    /// Why it is needed or cannot run, for display.
    pub reason: Option<String>,
}

impl Action {
    /// The value of the meta attribute `name` (with underscores, without the `CRM_meta_` prefix).
    pub fn meta(&self, name: &str) -> Option<&str> {
        self.attributes
            .iter()
            .find(|(key, _)| key.strip_prefix("CRM_meta_") == Some(name))
            .map(|(_, value)| value.as_str())
    }

    /// The interval in milliseconds; 0 for everything that does not recur.
    pub fn interval_ms(&self) -> u64 {
        self.meta("interval").and_then(|value| value.parse().ok()).unwrap_or(0)
    }

    /// How long the agent may take, in milliseconds.
    pub fn timeout_ms(&self) -> Option<u64> {
        self.meta("timeout").and_then(|value| value.parse().ok())
    }

    /// How long to wait before the first run of a recurring action, in milliseconds.
    pub fn start_delay_ms(&self) -> u64 {
        self.meta("start_delay").and_then(|value| value.parse().ok()).unwrap_or(0)
    }

    /// The exit code that counts as success; 0 unless the scheduler expects another.
    pub fn expected_rc(&self) -> i32 {
        self.meta("op_target_rc").and_then(|value| value.parse().ok()).unwrap_or(0)
    }

    /// True if the transition continues without waiting for the result (`op_no_wait`).
    pub fn is_confirmed_at_once(&self) -> bool {
        self.meta("op_no_wait").is_some_and(|value| value == "true")
    }

    /// True for a one-time monitor, which finds out whether its resource is active.
    pub fn is_probe(&self) -> bool {
        self.operation == "monitor" && self.interval_ms() == 0
    }

    /// True for an action that the executor repeats (a `cancel` has an interval too but does not).
    pub fn is_recurring(&self) -> bool {
        self.interval_ms() > 0 && self.operation != "cancel"
    }
}

/// The settings of a graph's execution. Cluster properties are kept as unparsed text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GraphSettings {
    /// `cluster-delay`.
    pub cluster_delay: String,
    /// The Pacemaker release whose graph format is used.
    pub release: Release,
    /// `stonith-timeout`.
    pub stonith_timeout: String,
    /// The fail count that a failed stop sets.
    pub failed_stop_offset: String,
    /// The fail count that a failed start sets.
    pub failed_start_offset: String,
    /// `batch-limit`; 0 leaves it to the coordinator.
    pub batch_limit: String,
    /// Number of this graph in the process, from 0.
    pub transition_id: u32,
    /// `migration-limit`, if it is a positive number.
    pub migration_limit: Option<String>,
    /// When the passage of time alone may next change the plan, in seconds since the epoch.
    pub recheck_by: Option<i64>,
}

impl Default for GraphSettings {
    fn default() -> GraphSettings {
        GraphSettings {
            cluster_delay: "60s".into(),
            release: Release::default(),
            stonith_timeout: "60s".into(),
            failed_stop_offset: "INFINITY".into(),
            failed_start_offset: "INFINITY".into(),
            batch_limit: "0".into(),
            transition_id: 0,
            migration_limit: None,
            recheck_by: None,
        }
    }
}

/// A transition: actions, their order, and the settings of its execution.
///
/// The synapses of the XML form are the [`included`](Graph::included) actions in that order, one
/// action each. Actions that are [`Mark::Blocked`] are present too (they explain what does not
/// happen): an executor never starts them, and what waits for them never starts either.
#[derive(Clone, Debug, Default)]
pub struct Graph {
    /// Settings of the execution.
    pub settings: GraphSettings,
    actions: StableDiGraph<Action, Presence, u32>,
    by_id: BTreeMap<ActionId, ActionIx>,
    /// The included actions, in the order in which they were added.
    emission: Vec<ActionIx>,
}

impl Graph {
    /// A graph without actions.
    pub fn new(settings: GraphSettings) -> Graph {
        Graph { settings, ..Graph::default() }
    }

    /// Adds an action. An included one becomes the next synapse. An id that is already present
    /// is refused: the graph is unchanged, and the index of the existing action is returned.
    pub fn add(&mut self, action: Action) -> ActionIx {
        if let Some(&present) = self.by_id.get(&action.id) {
            return present;
        }

        let id = action.id;
        let is_included = action.mark == Mark::Included;
        let ix = self.actions.add_node(action);
        self.by_id.insert(id, ix);
        if is_included {
            self.emission.push(ix);
        }
        ix
    }

    /// Makes `then` depend on `first`. At most one edge joins a pair, and a trigger replaces an ignored edge.
    pub fn order(&mut self, first: ActionIx, then: ActionIx, presence: Presence) {
        match self.actions.find_edge(first, then) {
            Some(edge) if presence == Presence::Trigger => self.actions[edge] = presence,
            Some(_) => {}
            None => {
                self.actions.add_edge(first, then, presence);
            }
        }
    }

    /// Ends the dependency of `then` on `first`.
    pub fn remove_order(&mut self, first: ActionIx, then: ActionIx) {
        if let Some(edge) = self.actions.find_edge(first, then) {
            self.actions.remove_edge(edge);
        }
    }

    /// Turns an action into a pseudo action: it is not carried out, and its dependents proceed.
    pub fn waive(&mut self, ix: ActionIx) {
        if let Some(action) = self.actions.node_weight_mut(ix) {
            action.kind = ActionKind::Pseudo;
            action.resource = None;
        }
    }

    /// The action at `ix`; `None` if `ix` is not of this graph.
    pub fn get(&self, ix: ActionIx) -> Option<&Action> {
        self.actions.node_weight(ix)
    }

    /// The index of the action with this id.
    pub fn find(&self, id: ActionId) -> Option<ActionIx> {
        self.by_id.get(&id).copied()
    }

    /// The actions that are carried out, in the order of their synapses.
    pub fn included(&self) -> impl DoubleEndedIterator<Item = (ActionIx, &Action)> {
        self.emission.iter().map(|&ix| (ix, &self.actions[ix]))
    }

    /// How many actions are carried out.
    pub fn len(&self) -> usize {
        self.emission.len()
    }

    /// How many of the included actions are not pseudo actions.
    pub fn work(&self) -> usize {
        self.included().filter(|(_, action)| action.kind != ActionKind::Pseudo).count()
    }

    /// True if there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.emission.is_empty()
    }

    /// Every action, blocked ones included, by ascending id.
    pub fn actions(&self) -> impl DoubleEndedIterator<Item = (ActionIx, &Action)> {
        self.by_id.values().map(|&ix| (ix, &self.actions[ix]))
    }

    /// The actions that must complete before the action at `ix` starts, by ascending id.
    pub fn inputs(&self, ix: ActionIx) -> Vec<ActionIx> {
        self.trigger_neighbours(ix, Direction::Incoming)
    }

    /// The actions that wait directly for the action at `ix`, by ascending id.
    pub fn dependents(&self, ix: ActionIx) -> Vec<ActionIx> {
        self.trigger_neighbours(ix, Direction::Outgoing)
    }

    /// The actions that never start, because they are in a cycle of triggers or wait for one.
    pub fn deadlocked(&self) -> impl Iterator<Item = &Action> {
        // A topological sort: the actions that it never reaches are deadlocked.
        let mut missing_inputs: BTreeMap<ActionIx, usize> =
            self.included().map(|(ix, _)| (ix, 0)).collect();
        for dependent in self.included().flat_map(|(ix, _)| self.dependents(ix)) {
            missing_inputs.entry(dependent).and_modify(|count| *count += 1);
        }

        let mut ready: Vec<ActionIx> =
            missing_inputs.iter().filter(|(_, count)| **count == 0).map(|(ix, _)| *ix).collect();
        while let Some(ix) = ready.pop() {
            missing_inputs.remove(&ix);
            for dependent in self.dependents(ix) {
                let Some(count) = missing_inputs.get_mut(&dependent) else { continue };
                *count -= 1;
                if *count == 0 {
                    ready.push(dependent);
                }
            }
        }

        missing_inputs.into_keys().filter_map(|ix| self.get(ix))
    }

    /// The sources of all edges to the action at `ix`, including ignored edges, by ascending id.
    pub fn predecessors(&self, ix: ActionIx) -> Vec<(ActionIx, Presence)> {
        let mut predecessors: Vec<_> = self
            .actions
            .edges_directed(ix, Direction::Incoming)
            .map(|edge| (edge.source(), *edge.weight()))
            .collect();
        predecessors.sort_unstable_by_key(|&(ix, _)| self.actions[ix].id);
        predecessors
    }

    /// The actions that a trigger in this direction joins to the action at `ix`, by ascending id.
    fn trigger_neighbours(&self, ix: ActionIx, direction: Direction) -> Vec<ActionIx> {
        let mut neighbours: Vec<_> = self
            .actions
            .edges_directed(ix, direction)
            .filter(|edge| *edge.weight() == Presence::Trigger)
            .map(|edge| match direction {
                Direction::Incoming => edge.source(),
                Direction::Outgoing => edge.target(),
            })
            .collect();
        neighbours.sort_unstable_by_key(|&ix| self.actions[ix].id);
        neighbours
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// An action without resource and node.
    pub(crate) fn action(id: u32, key: &str, mark: Mark) -> Action {
        Action {
            id: ActionId(id),
            kind: ActionKind::RscOp,
            mark,
            operation: "start".into(),
            key: key.into(),
            internal_key: None,
            node: None,
            router: None,
            shutdown_lock: None,
            resource: None,
            owner: None,
            attributes: BTreeMap::new(),
            downed: Vec::new(),
            maintenance: Vec::new(),
            priority: 0,
            reason: None,
        }
    }

    #[test]
    fn synapses_keep_the_order_of_emission_and_inputs_that_of_ids() {
        let mut graph = Graph::new(GraphSettings::default());
        let c = graph.add(action(3, "c_start_0", Mark::Included));
        let b = graph.add(action(2, "b_start_0", Mark::Included));
        let a = graph.add(action(1, "a_start_0", Mark::Blocked));
        graph.order(b, c, Presence::Ignored);
        graph.order(b, c, Presence::Trigger);
        graph.order(b, c, Presence::Ignored);
        graph.order(a, c, Presence::Trigger);
        assert_eq!(graph.included().map(|(_, a)| a.id.0).collect::<Vec<_>>(), [3, 2]);
        assert_eq!(graph.actions().map(|(_, a)| a.id.0).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(graph.inputs(c), [a, b]);
        assert_eq!(graph.dependents(b), [c]);
        assert_eq!(graph.predecessors(c), [(a, Presence::Trigger), (b, Presence::Trigger)]);
    }

    #[test]
    fn an_id_is_used_once() {
        let mut graph = Graph::default();
        let first = graph.add(action(1, "a_start_0", Mark::Included));
        assert_eq!(graph.add(action(1, "b_start_0", Mark::Included)), first);
        assert_eq!((graph.len(), graph.get(first).map(|a| &*a.key)), (1, Some("a_start_0")));
    }

    #[test]
    fn meta_attributes_have_typed_readers() {
        let mut op = action(1, "a_monitor_1000", Mark::Included);
        op.attributes.insert("CRM_meta_interval".into(), "1000".into());
        op.attributes.insert("CRM_meta_op_target_rc".into(), "8".into());
        op.attributes.insert("CRM_meta_timeout".into(), "x".into());
        assert!(op.is_recurring());
        assert_eq!((op.interval_ms(), op.expected_rc(), op.timeout_ms()), (1000, 8, None));
        op.operation = "cancel".into();
        assert!(!op.is_recurring());
    }
}
