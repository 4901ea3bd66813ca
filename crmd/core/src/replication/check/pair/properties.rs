//! The properties of a pair. Three are checked in each step, and two on the graph of all states.

use std::collections::BTreeSet;

use crm_core::model::properties::Properties;
use crm_messaging::group::NodeId;

use super::super::{Counterexample, Edge, Space, explore};
use super::{Bounds, Fault, NODES, Pair, Step, peer};
use crate::controller::replica::Replica;
use crate::controller::{Reply, RequestId};

pub const TWO_OWNERS: &str = "two owners";
pub const EXTRA_RESET: &str = "a reset without a fault";
pub const RESET_CYCLE: &str = "a cycle of resets";
pub const LOST_COMMIT: &str = "a lost commit";
pub const NO_SERVICE: &str = "no way to serve";

/// At least as many commits as any bound allows.
const MAX_COMMITS: u8 = 4;

/// What the properties need to know of the past.
#[derive(Clone, Default, Hash)]
pub struct Ledger {
    /// The faults since the cluster was last whole, less the resets.
    resets_left: u8,
    /// How many commits were accepted or are undecided.
    pub commits: u8,
    /// Those that were acknowledged, unless an operator has continued without them.
    acknowledged: BTreeSet<u8>,
    /// The nodes that an operator has confirmed as off while their disks name them as the last node.
    overruled: BTreeSet<NodeId>,
}

impl Ledger {
    pub fn note_fault(&mut self, fault: Fault) {
        self.resets_left += u8::from(!matches!(fault, Fault::DiskFails(_)));
    }
}

pub fn property_of(commit: u8) -> String {
    format!("k{commit}")
}

pub fn commits_in(replica: &Replica) -> BTreeSet<u8> {
    let properties = Properties::in_force(replica.cib());
    (0..MAX_COMMITS).filter(|commit| properties.get(&property_of(*commit)).is_some()).collect()
}

impl Pair {
    /// The service starts on a node.
    pub(super) fn check_start(&self, node: NodeId) {
        assert!(!self.host(peer(node)).serves, "{TWO_OWNERS}: {node} starts the service");
        self.check_is_current(node);
    }

    /// A node acts only with all acknowledged commits. A node cannot know that it was confirmed as off, so the commits
    /// that its peer has made since are only guaranteed to stay on that peer's disk.
    fn check_is_current(&self, node: NodeId) {
        let has = commits_in(self.process(node).daemon.replica());
        let is_excused = self.setup.excuses_overruled && self.ledger.overruled.contains(&node);
        assert!(
            is_excused || self.ledger.acknowledged.is_subset(&has),
            "{LOST_COMMIT}: {node} acts without it"
        );
    }

    pub(super) fn note_reset(&mut self, target: NodeId) {
        let left = self.ledger.resets_left.checked_sub(1);
        assert!(
            left.is_some() || !self.setup.counts_resets,
            "{EXTRA_RESET}: {target} is powered off"
        );
        self.ledger.resets_left = left.unwrap_or(0);
    }

    pub(super) fn note_reply(&mut self, node: NodeId, id: RequestId, reply: &Reply) {
        let Some(commit) = u8::try_from(id.0).ok().filter(|it| *it < self.ledger.commits) else {
            return;
        };
        match reply {
            Reply::Committed(_) => {
                self.check_is_current(node);
                self.ledger.acknowledged.insert(commit);
            }
            // A change that is refused does not count against the bound.
            Reply::Refused(..) if commit + 1 == self.ledger.commits && !self.is_stored(commit) => {
                self.ledger.commits -= 1;
            }
            _ => {}
        }
    }

    /// An operator lets a node continue without its peer, whatever that one has.
    pub(super) fn note_clearstate(&mut self, node: NodeId) {
        let has = commits_in(self.process(node).daemon.replica());
        self.ledger.acknowledged.retain(|commit| has.contains(commit));
        self.ledger.overruled.insert(peer(node));
    }

    fn is_stored(&self, commit: u8) -> bool {
        self.hosts.iter().any(|host| commits_in(&host.disk).contains(&commit))
    }

    /// Called at the end of each step.
    pub(super) fn check_state(&mut self) {
        let lost = self.ledger.acknowledged.iter().find(|commit| !self.is_stored(**commit));
        assert!(lost.is_none(), "{LOST_COMMIT}: it is on no disk");
        for node in NODES {
            if !self.host(node).disk.mark().is_last() {
                self.ledger.overruled.remove(&node);
            }
        }
        let is_at_rest = |node| {
            let summary = self.process(node).daemon.summary();
            summary.is_in_sync && !summary.is_busy
        };
        if self.are_together()
            && NODES.into_iter().all(is_at_rest)
            && self.agents().next().is_none()
        {
            self.ledger.resets_left = 0;
        }
    }

    /// Whether a node with a daemon runs the service, or there is no such node.
    fn is_served(&self) -> bool {
        let mut running = self.hosts.iter().filter(|host| host.process.is_some()).peekable();
        running.peek().is_none() || running.any(|host| host.serves)
    }
}

/// Checks all properties in all states within the bounds. Returns the number of states.
pub fn check(first: Pair, bounds: Bounds) -> Result<usize, Counterexample<Step>> {
    let (mut edges, mut served) = (Vec::new(), BTreeSet::from_iter(first.is_served().then_some(0)));
    let space = explore(first, bounds, |edge, after| {
        edges.push(edge);
        served.extend(after.is_served().then_some(edge.to));
    })?;
    find_reset_cycle(&space, &edges)?;
    find_dead_end(&space, &edges, served)?;
    Ok(space.states())
}

/// For each state, the edges that lead to it, as far as their steps are `allowed`.
fn incoming(
    space: &Space<Step>,
    edges: &[Edge<Step>],
    allowed: fn(Step) -> bool,
) -> Vec<Vec<Edge<Step>>> {
    let mut incoming = vec![Vec::new(); space.states()];
    edges.iter().filter(|edge| allowed(edge.step)).for_each(|edge| incoming[edge.to].push(*edge));
    incoming
}

/// For each state from which a goal can be reached, the first step of a shortest path there. The goals have none.
fn paths_to(
    incoming: &[Vec<Edge<Step>>],
    goals: BTreeSet<usize>,
) -> Vec<Option<Option<Edge<Step>>>> {
    let mut next = vec![None; incoming.len()];
    goals.iter().for_each(|goal| next[*goal] = Some(None));
    let mut queue = std::collections::VecDeque::from_iter(goals);
    while let Some(state) = queue.pop_front() {
        for edge in &incoming[state] {
            if next[edge.from].is_none() {
                next[edge.from] = Some(Some(*edge));
                queue.push_back(edge.from);
            }
        }
    }
    next
}

/// Looks for a reset that can repeat for ever, without a fault or a person.
fn find_reset_cycle(space: &Space<Step>, edges: &[Edge<Step>]) -> Result<(), Counterexample<Step>> {
    let is_unattended = |step| {
        !matches!(
            step,
            Step::Fault(_)
                | Step::Clearstate(_)
                | Step::Commit(_)
                | Step::Reconnect
                | Step::PowerOn(_)
        )
    };
    let incoming = incoming(space, edges, is_unattended);
    for reset in edges.iter().filter(|edge| matches!(edge.step, Step::AgentOff(..))) {
        let next = paths_to(&incoming, [reset.from].into());
        if next[reset.to].is_some() {
            let cycle = std::iter::successors(Some(*reset), |edge| next[edge.to].flatten());
            let cycle: Vec<Step> = cycle.map(|edge| edge.step).collect();
            return Err(Counterexample {
                violation: format!("{RESET_CYCLE}: {cycle:?}"),
                path: space.path_to(reset.from),
            });
        }
    }
    Ok(())
}

/// Looks for a state in which a daemon runs, and the service cannot be started without a repair. The operator does only
/// what the status advises.
fn find_dead_end(
    space: &Space<Step>,
    edges: &[Edge<Step>],
    served: BTreeSet<usize>,
) -> Result<(), Counterexample<Step>> {
    let needs_no_repair = |step| {
        !matches!(
            step,
            Step::Fault(_) | Step::Commit(_) | Step::Reconnect | Step::PowerOn(_) | Step::Start(_)
        )
    };
    match paths_to(&incoming(space, edges, needs_no_repair), served)
        .iter()
        .position(Option::is_none)
    {
        Some(state) => {
            Err(Counterexample { violation: NO_SERVICE.into(), path: space.path_to(state) })
        }
        None => Ok(()),
    }
}
