//! Per-resource tables of node scores, and where each score came from.

use std::ops::Range;

use crate::Score;

use super::node_runs::NodeRuns;
use super::{ColocationIx, LocationIx, NodeIx, RscIx, TicketIx};

/// How probes treat a node for a resource. The order matters: the higher one wins (P-54).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Discovery {
    /// Probe there.
    #[default]
    Always,
    /// Never probe there.
    Never,
    /// Probe there, and run nowhere but on nodes marked so.
    Exclusive,
}

/// What changed a score: a part of the CIB or a documented rule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// The node's own score, copied when it entered the table (I-77, P-15).
    NodeScore,
    /// A location constraint (health preferences included).
    Location(LocationIx),
    /// A colocation; the resource is where the preference came from.
    Colocation(ColocationIx, RscIx),
    /// `resource-stickiness` (P-62).
    Stickiness,
    /// The fail count reached `migration-threshold` (P-63).
    FailureThreshold,
    /// An operation failed on this node: hard error, failed stop, on-fail (I-143 to I-159).
    Failure,
    /// A promotion score from a node attribute (P-120).
    PromotionScore,
    /// A ticket is missing or in standby (P-59).
    Ticket(TicketIx),
    /// Running and not managed: stays where it is (P-29).
    Unmanaged,
    /// An orphan that is to be stopped (P-30).
    Orphan,
    /// More than one active node with `multiple-active=stop_only` (P-31).
    MultiplyActive,
    /// `target-role` or another reason for the next role Stopped (P-94).
    NextRoleStopped,
    /// Locked to a node that was shut down (P-61).
    ShutdownLock,
    /// `resource-discovery=exclusive` elsewhere (P-65).
    ExclusiveDiscovery,
    /// Must not run on remote or guest nodes (P-68).
    NotOnRemote,
    /// Pinned to a container or a bundle's own node (P-69, P-129, P-132).
    Container,
    /// The node can take no instances now (P-113).
    NodeUnavailable,
    /// The clone or bundle it belongs to is not allowed there, or banned there (P-113).
    ParentBanned,
    /// The node has as many instances as it may have (P-113).
    NodeFull,
    /// There are as many instances as there may be (P-110 step 3).
    EnoughInstances,
    /// A preference that turned out to be impossible for another counts as one (P-80 step 5).
    ImpossiblePreference,
    /// No promotion score is set, which counts as −1 (P-121 step 3).
    NoPromotionScore,
    /// The promotion score of the instance there, for the clone's own table (P-122 step 2).
    PromotionIndex,
    /// Not enough capacity (P-139).
    Capacity,
}

/// One change of a score.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Contribution {
    /// Whose score.
    pub node: NodeIx,
    /// What was added, or what it was set to.
    pub score: Score,
    /// True if the former score was discarded.
    pub set: bool,
    /// Why.
    pub cause: Cause,
}

/// How the promotion score of an instance came about, kept only when recording.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Promotion {
    /// Where it is; without a node the score stays 0.
    pub node: Option<NodeIx>,
    /// Its own score, step by step (P-121).
    pub own: Vec<Contribution>,
    /// What the clone's table said about the node afterwards, step by step, if it counts
    /// (P-122).
    pub shared: Vec<Contribution>,
    /// The score that decided.
    pub score: Score,
}

/// One node of a table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScoreEntry {
    /// The preference.
    pub score: Score,
    /// Probes.
    pub discovery: Discovery,
    /// Instances placed there (clones; reset by each distribution).
    pub count: u16,
    /// In a table being merged: it was wanted, but is impossible for another (P-81, P-189).
    pub(crate) unusable: bool,
}

/// Node → score of one resource. A node that is not in the table is not allowed.
#[derive(Clone, Debug, Default)]
pub struct ScoreTable {
    entries: NodeRuns<ScoreEntry>,
    /// Contributions in order, kept only when explanations were asked for. A clone of the table
    /// carries them, so that undoing a step by restoring a table undoes its record too.
    record: Option<Box<Contributions>>,
}

/// Apart from the table: there is a table for each resource, and few runs record anything.
#[derive(Clone, Debug, Default)]
struct Contributions(Vec<Contribution>);

impl ScoreTable {
    /// An empty table; `record` keeps the contributions.
    pub fn new(record: bool) -> ScoreTable {
        ScoreTable { entries: NodeRuns::default(), record: record.then(Box::default) }
    }

    /// The entry of a node, if it is in the table.
    pub fn get(&self, node: NodeIx) -> Option<&ScoreEntry> {
        self.entries.get(node.0)
    }

    /// Changes the entry of a node; false if it is not in the table. Nothing is recorded, so scores
    /// change through `add`, `set` and `insert` instead.
    pub fn update(&mut self, node: NodeIx, change: impl FnOnce(&mut ScoreEntry)) -> bool {
        let Some(&before) = self.get(node) else { return false };
        let mut entry = before;
        change(&mut entry);
        if entry != before {
            self.entries.put(node.0..node.0 + 1, entry);
        }
        true
    }

    /// The score of a node, if it is in the table.
    pub fn score(&self, node: NodeIx) -> Option<Score> {
        self.get(node).map(|e| e.score)
    }

    /// True if no node is in the table.
    pub fn is_empty(&self) -> bool {
        self.entries.iter().len() == 0
    }

    /// True if every node of the range is in the table.
    pub(crate) fn covers(&self, nodes: Range<u32>) -> bool {
        self.entries.first_gap(nodes).is_none()
    }

    /// The nodes in order of creation, with their entries.
    pub fn iter(&self) -> impl Iterator<Item = (NodeIx, &ScoreEntry)> {
        self.matching(|_| true)
    }

    /// The nodes whose entries are `wanted`, in order of creation. The others are skipped by the range.
    pub fn matching(
        &self,
        wanted: impl Fn(&ScoreEntry) -> bool,
    ) -> impl Iterator<Item = (NodeIx, &ScoreEntry)> {
        let runs = self.entries.iter().filter(move |(_, entry)| wanted(entry));
        runs.flat_map(|(nodes, entry)| nodes.map(move |node| (NodeIx(node), entry)))
    }

    /// The nodes where an addition or a ban has an effect. −INFINITY absorbs both, so a node with that
    /// score is included only if contributions are recorded.
    pub(crate) fn changeable(&self) -> impl Iterator<Item = NodeIx> {
        let all = self.record.is_some();
        self.matching(move |entry| all || !entry.score.is_forbidden()).map(|(node, _)| node)
    }

    /// Adds a node with a score, replacing an entry that is there.
    pub fn insert(&mut self, node: NodeIx, score: Score, discovery: Discovery, cause: Cause) {
        let entry = ScoreEntry { score, discovery, count: 0, unusable: false };
        self.entries.put(node.0..node.0 + 1, entry);
        self.note(node, score, true, cause);
    }

    /// Copies the entries of the nodes that are not in this table yet.
    pub(crate) fn insert_missing(&mut self, from: &ScoreTable, cause: Cause) {
        for (mut nodes, entry) in from.entries.iter() {
            while let Some(gap) = self.entries.first_gap(nodes.clone()) {
                nodes.start = gap.end;
                self.entries.put(gap.clone(), *entry);
                note(&mut self.record, gap, entry.score, true, cause);
            }
        }
    }

    /// Adds to the score of a node that is in the table (P-3); false if it is not.
    pub fn add(&mut self, node: NodeIx, score: Score, cause: Cause) -> bool {
        let known = self.update(node, |entry| entry.score = entry.score + score);
        if known {
            self.note(node, score, false, cause);
        }
        known
    }

    /// Adds to the score of every node in the table.
    pub(crate) fn add_to_all(&mut self, score: Score, cause: Cause) {
        self.entries.change(ALL, |nodes, entry| {
            entry.score = entry.score + score;
            note(&mut self.record, nodes, score, false, cause);
        });
    }

    /// Adds to the score of each [`changeable`](Self::changeable) node what `addition` returns for it.
    pub(crate) fn add_each(
        &mut self,
        mut addition: impl FnMut(NodeIx, &mut ScoreEntry) -> Option<(Score, Cause)>,
    ) {
        for (nodes, &before) in std::mem::take(&mut self.entries).iter() {
            if before.score.is_forbidden() && self.record.is_none() {
                self.entries.push(nodes, before);
                continue;
            }
            for node in nodes {
                let mut entry = before;
                if let Some((score, cause)) = addition(NodeIx(node), &mut entry) {
                    entry.score = entry.score + score;
                    self.note(NodeIx(node), score, false, cause);
                }
                self.entries.push(node..node + 1, entry);
            }
        }
    }

    /// Sets the score of a node that is in the table (P-4); false if it is not.
    pub fn set(&mut self, node: NodeIx, score: Score, cause: Cause) -> bool {
        let known = self.update(node, |entry| entry.score = score);
        if known {
            self.note(node, score, true, cause);
        }
        known
    }

    /// Sets −INFINITY for the nodes of a range that are in the table.
    pub(crate) fn ban_range(&mut self, nodes: Range<u32>, cause: Cause) {
        self.ban(nodes, |_| true, cause);
    }

    /// Sets −INFINITY for the nodes whose entries are `banned`.
    pub(crate) fn ban_matching(&mut self, banned: impl Fn(&ScoreEntry) -> bool, cause: Cause) {
        self.ban(ALL, banned, cause);
    }

    fn ban(&mut self, nodes: Range<u32>, banned: impl Fn(&ScoreEntry) -> bool, cause: Cause) {
        self.entries.change(nodes, |nodes, entry| {
            if banned(entry) {
                entry.score = Score::MINUS_INFINITY;
                note(&mut self.record, nodes, entry.score, true, cause);
            }
        });
    }

    /// Forgets the counts of instances.
    pub fn reset_counts(&mut self) {
        self.entries.change(ALL, |_, entry| entry.count = 0);
    }

    /// Counts one more instance on a node that is in the table.
    pub(crate) fn count_instance(&mut self, node: NodeIx) {
        self.update(node, |entry| entry.count = entry.count.saturating_add(1));
    }

    /// The recorded contributions, in order; empty unless recording.
    pub fn contributions(&self) -> &[Contribution] {
        self.record.as_ref().map_or(&[], |record| &record.0)
    }

    fn note(&mut self, node: NodeIx, score: Score, set: bool, cause: Cause) {
        note(&mut self.record, node.0..node.0 + 1, score, set, cause);
    }
}

/// Every node.
const ALL: Range<u32> = 0..u32::MAX;

/// Records the same contribution for each node of a range.
fn note(
    record: &mut Option<Box<Contributions>>,
    nodes: Range<u32>,
    score: Score,
    set: bool,
    cause: Cause,
) {
    if let Some(record) = record.as_mut().filter(|_| set || score != Score::ZERO) {
        record.0.extend(nodes.map(|node| Contribution { node: NodeIx(node), score, set, cause }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaying_the_contributions_gives_the_score() {
        let node = NodeIx(3);
        let mut table = ScoreTable::new(true);
        assert!(!table.add(node, Score::new(5), Cause::Stickiness), "adding does not insert");
        table.insert(node, Score::new(7), Discovery::Always, Cause::NodeScore);
        table.add(node, Score::new(600_000), Cause::Stickiness);
        table.add(node, Score::new(600_000), Cause::Stickiness);
        table.add(node, Score::new(-5), Cause::Stickiness);
        let replayed = table
            .contributions()
            .iter()
            .fold(Score::ZERO, |sum, c| if c.set { c.score } else { sum + c.score });
        assert_eq!(Some(replayed), table.score(node));
        assert_eq!(replayed, Score::INFINITY);
    }

    /// A thousand nodes, of which one has exclusive discovery and the others are banned.
    fn exclusive(record: bool) -> ScoreTable {
        let (mut initial, mut table) = (ScoreTable::default(), ScoreTable::new(record));
        for node in (0..1000).map(NodeIx) {
            initial.insert(node, Score::ZERO, Discovery::Always, Cause::NodeScore);
        }
        table.insert(NodeIx(500), Score::new(7), Discovery::Exclusive, Cause::NodeScore);
        table.insert_missing(&initial, Cause::NodeScore);
        table.ban_matching(|e| e.discovery != Discovery::Exclusive, Cause::ExclusiveDiscovery);
        table
    }

    #[test]
    fn banned_nodes_are_neither_stored_nor_visited_one_by_one() {
        let (mut table, mut visited) = (exclusive(false), Vec::new());
        table.add_each(|node, _| {
            visited.push(node);
            Some((Score::new(1), Cause::Stickiness))
        });
        assert_eq!(visited, [NodeIx(500)]);
        assert_eq!((table.entries.iter().len(), table.iter().count()), (3, 1000));
        assert_eq!(table.score(NodeIx(500)), Some(Score::new(8)));
        assert_eq!(table.score(NodeIx(999)), Some(Score::MINUS_INFINITY));
    }

    #[test]
    fn contributions_to_banned_nodes_are_recorded() {
        let mut table = exclusive(true);
        table.add_each(|_, _| Some((Score::new(1), Cause::Stickiness)));
        let steps = table.contributions().iter().filter(|step| step.node == NodeIx(3));
        let causes: Vec<Cause> = steps.map(|step| step.cause).collect();
        assert_eq!(causes, [Cause::NodeScore, Cause::ExclusiveDiscovery, Cause::Stickiness]);
    }
}
