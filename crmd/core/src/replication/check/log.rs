//! Explores what the protocol does in small clusters: every order of deliveries, partial deliveries, new views,
//! writes that reach the disk, failed disks, provisional entries, losses of power, restarts and fencing, within [`Bounds`]. The members are the real
//! [`Member`]s; ring, disks and log are modelled here.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::{NodeId, RingId};

use super::{Model, explore, more};
use crate::replication::*;

/// A copy of the log with its mark: what is in memory, and what one atomic write puts on the disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Copy {
    mark: Mark,
    log: Vec<u8>,
}

impl Copy {
    fn head(&self, length: usize) -> Head {
        let mut digest = Digest::default();
        digest[..length].copy_from_slice(&self.log[..length]);
        Head { index: Index(0, length as u64), digest }
    }

    fn add_provisional(&mut self, value: u8, is_in_era: bool) {
        let before = self.head(self.log.len());
        self.log.push(value);
        self.mark = self.mark.with_provisional(before, self.head(self.log.len()), is_in_era);
    }

    fn claim(&self, excluded: &BTreeSet<NodeId>) -> Claim {
        let log = (0..=self.log.len()).rev().map(|l| self.head(l)).collect();
        Claim { mark: self.mark, log, excluded: excluded.clone(), ..Claim::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Running {
    member: Member,
    copy: Copy,
    ring: RingId,
    /// Entries of the ring's order that it has taken.
    taken: usize,
    in_step: bool,
}

/// An entry, who sends it, and the log that it was made from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Entry {
    from: NodeId,
    base: Vec<u8>,
    value: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Ring {
    members: BTreeSet<NodeId>,
    /// What each member has said of its copy.
    claims: BTreeMap<NodeId, (Copy, BTreeSet<NodeId>)>,
    order: Vec<Entry>,
    /// The provisional entries that had reached a disk when it formed.
    stored_provisional: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Cluster {
    nodes: u32,
    running: BTreeMap<NodeId, Running>,
    disks: BTreeMap<NodeId, Copy>,
    rings: BTreeMap<RingId, Ring>,
    last_ring: u64,
    entries: u8,
    losses: u8,
    /// The longest log that was acknowledged.
    acknowledged: Vec<u8>,
    /// The entries that were proposed as provisional, each with whether it has reached a disk.
    provisional: BTreeMap<u8, bool>,
    /// The latest era, and the log that it began with.
    latest: (Era, Vec<u8>),
    /// Copies remember what is acknowledged. That makes many more states, and decides nothing.
    remembers: bool,
}

/// A set of nodes, one bit each.
type Set = u32;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A client of the node adds an entry to what the node has.
    Propose(NodeId),
    /// The same for a provisional entry. Every partition may make one, as with `no-quorum-policy=ignore`.
    ProposeProvisional(NodeId),
    /// The node's disk fails to store what it has, and the node confirms that from memory.
    WriteFailed(NodeId),
    /// The node takes the next message, or what is said of the copies.
    Deliver(NodeId),
    /// All that the node has is on its disk, and the members of its ring hear of it.
    Written(NodeId),
    PowerLoss(NodeId),
    Start(NodeId),
    /// The first set forms a ring. The second has not heard yet what all say of their copies.
    Form(Set, Rest, Set),
    /// The ring of the first fences the second, or the second leaves cleanly: the same for the protocol.
    Fence(NodeId, NodeId),
}

/// What becomes of messages of the old ring that none of those who leave it together has taken yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rest {
    /// They are lost.
    Lost,
    /// They come.
    Whole,
    /// The first is lost, the others come if their senders are here.
    Gap,
}

/// How much may happen.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    rings: u64,
    entries: u8,
    losses: u8,
    failed_disks: bool,
    provisional: bool,
}

impl Model for Cluster {
    type Step = Step;
    type Bounds = Bounds;

    fn steps(&self, bounds: Bounds) -> Vec<Step> {
        let mut steps = Vec::new();
        for (&node, running) in &self.running {
            if self.entries < bounds.entries && running.member.takes_entries() {
                steps.push(Step::Propose(node));
            }
            if self.entries < bounds.entries && bounds.provisional && running.in_step {
                steps.push(Step::ProposeProvisional(node));
            }
            if !running.in_step || running.taken < self.rings[&running.ring].order.len() {
                steps.push(Step::Deliver(node));
            }
            if self.disks[&node] != running.copy {
                steps.push(Step::Written(node));
                if bounds.failed_disks && running.member.may_confirm_from_memory() {
                    steps.push(Step::WriteFailed(node));
                }
            }
            if self.losses < bounds.losses {
                steps.push(Step::PowerLoss(node));
                let members = &self.rings[&running.ring].members;
                let is_ready =
                    |n| self.running.get(n).is_some_and(|r| r.ring == running.ring && r.in_step);
                // With an odd number of nodes fencing opens no era.
                if self.nodes.is_multiple_of(2)
                    && members.first() == Some(&node)
                    && members.iter().all(is_ready)
                {
                    let others = self.disks.keys().filter(|other| !members.contains(other));
                    steps.extend(others.map(|other| Step::Fence(node, *other)));
                }
            }
        }
        if self.last_ring < bounds.rings {
            let off = self.disks.keys().filter(|n| !self.running.contains_key(n));
            steps.extend(off.map(|n| Step::Start(*n)));
            let up = self.running.keys().fold(0, |set, n| set | bit(*n));
            for set in (1..1 << self.nodes).filter(|set| set & up == *set) {
                for late in (0..set).filter(|late| late & set == *late) {
                    steps.extend(self.rests(set).map(|rest| Step::Form(set, rest, late)));
                }
            }
        }
        steps
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Propose(from) => {
                self.entries += 1;
                let running = &self.running[&from];
                let entry = Entry { from, base: running.copy.log.clone(), value: self.entries };
                self.rings.get_mut(&running.ring).unwrap().order.push(entry);
            }
            Step::ProposeProvisional(from) => {
                self.take(Step::Propose(from));
                self.provisional.insert(self.entries, false);
            }
            Step::WriteFailed(node) => self.report(node, Member::confirmed_from_memory),
            Step::Deliver(node) => _ = self.deliver(node),
            Step::Written(node) => self.written(node),
            Step::PowerLoss(node) => {
                self.losses += 1;
                self.running.remove(&node);
            }
            Step::Start(node) => self.start(node),
            Step::Form(set, rest, late) => self.form(set, rest, late),
            Step::Fence(node, target) => {
                self.losses += u8::from(self.running.remove(&target).is_some());
                for member in self.rings[&self.running[&node].ring].members.clone() {
                    // The record is an ordered message.
                    while self.deliver(member) {}
                    let running = self.running.get_mut(&member).unwrap();
                    let mark = running.member.rule_out(
                        target,
                        DownEvidence::LeftOrFenced,
                        &running.copy.mark,
                    );
                    self.begin(member, mark);
                }
            }
        }
        let used: BTreeSet<RingId> = self.running.values().map(|r| r.ring).collect();
        self.rings.retain(|id, _| used.contains(id));
    }
}

impl Cluster {
    /// All nodes are in one ring, and have that on their disks.
    fn new(nodes: u32) -> Cluster {
        let mut cluster = Cluster {
            nodes,
            running: BTreeMap::new(),
            disks: (1..=nodes).map(|n| (NodeId(n), Copy::default())).collect(),
            rings: BTreeMap::new(),
            last_ring: 0,
            entries: 0,
            losses: 0,
            acknowledged: Vec::new(),
            provisional: BTreeMap::new(),
            latest: (NO_ERA, Vec::new()),
            remembers: false,
        };
        (1..=nodes).for_each(|n| cluster.start(NodeId(n)));
        cluster.form((1 << nodes) - 1, Rest::Whole, 0);
        (1..=nodes).for_each(|n| cluster.written(NodeId(n)));
        cluster
    }

    /// What may become of the rest of the old ring of these members: it is all the same if they have everything.
    fn rests(&self, set: Set) -> impl Iterator<Item = Rest> + use<> {
        let missing = self.members(set).any(|n| {
            let running = &self.running[&n];
            running.taken < self.rings[&running.ring].order.len()
        });
        let all = [Rest::Whole, Rest::Lost, Rest::Gap];
        all.into_iter().take(if missing { 3 } else { 1 })
    }

    fn members(&self, set: Set) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes).map(NodeId).filter(move |n| set & bit(*n) != 0)
    }

    fn start(&mut self, node: NodeId) {
        let copy = self.disks[&node].clone();
        let votes = (1..=self.nodes).map(|n| (NodeId(n), 1)).collect();
        let member = Member::start(node, votes, &copy.mark);
        self.running.insert(node, Running { member, copy, ring: NO_ERA, taken: 0, in_step: false });
        self.form(bit(node), Rest::Whole, 0);
    }

    fn form(&mut self, set: Set, rest: Rest, late: Set) {
        let members: BTreeSet<NodeId> = self.members(set).collect();
        let old: BTreeMap<NodeId, RingId> =
            members.iter().map(|n| (*n, self.running[n].ring)).collect();
        for ring in old.values().copied().collect::<BTreeSet<_>>() {
            let together: Vec<NodeId> =
                members.iter().copied().filter(|n| old[n] == ring).collect();
            self.end_ring(ring, &together, rest);
        }
        self.last_ring += 1;
        let id = RingId { seq: self.last_ring, representative: *members.first().unwrap() };
        let claim = |r: &Running| (r.copy.clone(), r.member.ruled_out().clone());
        let claims = members.iter().map(|n| (*n, claim(&self.running[n]))).collect();
        let stored_provisional =
            self.provisional.iter().filter(|it| *it.1).map(|it| *it.0).collect();
        self.rings.insert(
            id,
            Ring { members: members.clone(), claims, order: Vec::new(), stored_provisional },
        );
        for &node in &members {
            let joined: BTreeSet<NodeId> =
                members.iter().copied().filter(|n| old[n] != old[&node]).collect();
            let running = self.running.get_mut(&node).unwrap();
            running.member.enter(&members, &joined);
            (running.ring, running.taken) = (id, 0);
            running.in_step &= joined.is_empty();
            if running.in_step {
                self.settle(node);
            } else if late & bit(node) == 0 {
                self.agree(node);
            }
        }
    }

    /// Members that leave a ring together bring each other to the same place of its order.
    fn end_ring(&mut self, ring: RingId, together: &[NodeId], rest: Rest) {
        let Some(order) = self.rings.get(&ring).map(|r| r.order.clone()) else { return };
        let common = together.iter().map(|n| self.running[n].taken).max().unwrap_or(0);
        for &node in together {
            if !self.running[&node].in_step {
                continue;
            }
            let until = if rest == Rest::Whole { order.len() } else { common };
            while self.running[&node].taken < until {
                self.deliver(node);
            }
            if rest == Rest::Gap {
                self.running.get_mut(&node).unwrap().member.gap();
                let rest = order.iter().skip(common + 1).filter(|e| together.contains(&e.from));
                for entry in rest {
                    self.add(node, entry);
                }
            }
        }
    }

    /// Says whether there was anything to take.
    fn deliver(&mut self, node: NodeId) -> bool {
        let running = self.running.get_mut(&node).unwrap();
        if !running.in_step {
            self.agree(node);
            return true;
        }
        let Some(entry) = self.rings[&running.ring].order.get(running.taken).cloned() else {
            return false;
        };
        running.taken += 1;
        self.add(node, &entry);
        true
    }

    fn add(&mut self, node: NodeId, entry: &Entry) {
        let running = self.running.get_mut(&node).unwrap();
        if running.copy.log != entry.base {
            return;
        }
        let is_in_era = running.member.takes_entries();
        if self.provisional.contains_key(&entry.value)
            && (is_in_era || running.member.takes_branch_entries())
        {
            running.copy.add_provisional(entry.value, is_in_era);
        } else if is_in_era {
            running.copy.log.push(entry.value);
        }
        self.acknowledge(node);
    }

    fn written(&mut self, node: NodeId) {
        let copy = self.running[&node].copy.clone();
        self.provisional
            .iter_mut()
            .for_each(|(value, is_stored)| *is_stored |= copy.log.contains(value));
        self.disks.insert(node, copy);
        self.report(node, Member::stored);
    }

    /// The members of a node's ring hear what it has.
    fn report(&mut self, node: NodeId, hear: fn(&mut Member, NodeId, Era, Index)) {
        let Running { ref copy, ring, .. } = self.running[&node];
        let (era, index) = (copy.mark.era, Index(0, copy.log.len() as u64));
        for other in self.rings[&ring].members.clone() {
            if let Some(running) = self.running.get_mut(&other).filter(|r| r.ring == ring) {
                hear(&mut running.member, node, era, index);
                self.acknowledge(other);
            }
        }
    }

    fn agree(&mut self, node: NodeId) {
        let running = self.running.get_mut(&node).unwrap();
        let copies = &self.rings[&running.ring].claims;
        let claims: BTreeMap<NodeId, Claim> =
            copies.iter().map(|(n, (copy, excluded))| (*n, copy.claim(excluded))).collect();
        let holder = best(&claims).unwrap();
        for (other, claim) in &claims {
            assert!(
                !claims[&holder].lacks_acknowledged_entry_of(claim),
                "{other} has what {holder} lacks"
            );
        }
        running.member.compare(&claims);
        running.copy = copies[&holder].0.clone();
        for (other, _) in claims.iter().filter(|(_, claim)| claims[&holder].must_merge(claim)) {
            for value in &copies[other].0.log {
                if !running.copy.log.contains(value) {
                    running.copy.add_provisional(*value, false);
                }
            }
        }
        if copies.len() == self.disks.len() {
            for value in &self.rings[&running.ring].stored_provisional {
                assert!(running.copy.log.contains(value), "the provisional entry {value} is lost");
            }
        }
        running.in_step = true;
        self.settle(node);
    }

    fn settle(&mut self, node: NodeId) {
        let running = self.running.get_mut(&node).unwrap();
        let members = self.rings[&running.ring].members.clone();
        let view = Electorate {
            era: running.ring,
            // More than any option allows: each half, as with `two_node`, and every side with the tie-breaker, as
            // after `last_man_standing`.
            quorate: members.len() * 2 >= self.nodes as usize || members.contains(&NodeId(1)),
            members,
            expected: self.nodes,
        };
        let mark = running.member.settle(view, &running.copy.mark);
        self.begin(node, mark);
    }

    fn begin(&mut self, node: NodeId, mark: Option<Mark>) {
        let Some(mark) = mark else { return };
        let running = self.running.get_mut(&node).unwrap();
        running.copy.mark = mark;
        let (log, known) = (&running.copy.log, &self.acknowledged);
        if mark.era == self.latest.0 {
            assert_eq!(*log, self.latest.1, "{node} begins {:?} with another log", mark.era);
        } else if mark.era > self.latest.0 {
            let kept = log.starts_with(known);
            assert!(kept, "{node} begins {:?} with {log:?}: {known:?} was acknowledged", mark.era);
            self.latest = (mark.era, log.clone());
        }
    }

    fn acknowledge(&mut self, node: NodeId) {
        let running = self.running.get_mut(&node).unwrap();
        let Some(Index(_, length)) = running.member.acknowledged() else { return };
        let length = (length as usize).min(running.copy.log.len());
        running.copy.mark = running.copy.mark.confirmed_up_to(Index(0, length as u64));
        if self.remembers {
            running.copy.mark.acknowledged = running.copy.head(length);
        }
        let log = &running.copy.log[..length];
        let (short, long) = match log.len() < self.acknowledged.len() {
            true => (log, &self.acknowledged[..]),
            false => (&self.acknowledged[..], log),
        };
        assert!(
            long.starts_with(short),
            "{node} acknowledges {log:?} after {:?}",
            self.acknowledged
        );
        let (latest, begun) = &self.latest;
        let late = running.copy.mark.era < *latest;
        assert!(
            !late || begun.starts_with(log),
            "{node}: {log:?}, and {latest:?} began with {begun:?}"
        );
        self.acknowledged = long.to_vec();
    }
}

fn bit(node: NodeId) -> Set {
    1 << (node.0 - 1)
}

/// One long way, chosen by a seed.
fn wander(nodes: u32, seed: u64, length: usize) {
    let bounds = Bounds {
        rings: u64::MAX,
        entries: 30,
        losses: u8::MAX,
        failed_disks: seed % 4 >= 2,
        provisional: seed % 2 == 1,
    };
    let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut cluster = Cluster { remembers: true, ..Cluster::new(nodes) };
    let mut path = Vec::new();
    for _ in 0..length {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        // There are many more ways to form a view than to do anything else, and most lose power too soon.
        let kind = |step: &Step| match step {
            Step::Form(..) => 1,
            Step::PowerLoss(_) | Step::Fence(..) => 2,
            _ => 0,
        };
        let wanted = [0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 2][random as usize % 12];
        let some: Vec<Step> =
            cluster.steps(bounds).into_iter().filter(|s| kind(s) == wanted).collect();
        if let Some(step) = some.get((random >> 8) as usize % some.len().max(1)) {
            path.push(*step);
            let run = std::panic::AssertUnwindSafe(|| cluster.take(*step));
            if std::panic::catch_unwind(run).is_err() {
                panic!(
                    "{nodes} nodes, the last steps: {:?}",
                    &path[path.len().saturating_sub(40)..]
                );
            }
        }
    }
}

fn within(rings: u8, entries: u8, losses: u8) -> Bounds {
    let [rings, entries, losses] = [rings, entries, losses].map(|bound| bound + more());
    Bounds { rings: rings.into(), entries, losses, failed_disks: false, provisional: false }
}

fn check(nodes: u32, bounds: Bounds) {
    let first = Cluster::new(nodes);
    let rings = bounds.rings + first.last_ring;
    let space = explore(first, Bounds { rings, ..bounds }, |_, _| {}).unwrap();
    println!("{nodes} nodes, {bounds:?}: {} states", space.states());
}

#[test]
fn two_nodes_lose_nothing_that_was_acknowledged() {
    check(2, within(3, 1, 2));
}

#[test]
fn two_nodes_lose_nothing_with_failed_disks() {
    check(2, Bounds { failed_disks: true, ..within(2, 1, 2) });
}

#[test]
fn provisional_entries_survive_and_displace_no_acknowledged_one() {
    check(2, Bounds { provisional: true, ..within(2, 2, 0) });
    check(2, Bounds { provisional: true, ..within(2, 1, 1) });
}

#[test]
fn three_nodes_lose_nothing_that_was_acknowledged() {
    check(3, within(1, 2, 0));
    check(3, within(1, 1, 1));
}

#[test]
fn one_disk_of_two_suffices_unless_the_other_names_its_node_as_the_last() {
    let [n1, n2] = [1, 2].map(NodeId);
    let mut cluster = Cluster::new(2);
    for step in [Step::Propose(n2), Step::Deliver(n2), Step::Written(n2), Step::Deliver(n1)] {
        cluster.take(step);
    }
    assert!(
        cluster.acknowledged.is_empty() && cluster.running[&n1].member.may_confirm_from_memory()
    );
    cluster.take(Step::WriteFailed(n1));
    assert_eq!(cluster.acknowledged, [1]);
    for step in [
        Step::Written(n1),
        Step::Form(bit(n1), Rest::Whole, 0),
        Step::Fence(n1, n2),
        Step::Written(n1),
        Step::Start(n2),
        Step::Form(bit(n1) | bit(n2), Rest::Whole, 0),
    ] {
        cluster.take(step);
    }
    assert!(!cluster.running[&n1].member.may_confirm_from_memory());
}

#[test]
fn long_ways_lose_nothing_either() {
    for seed in 0..600 << more() {
        wander(2 + (seed % 3) as u32, seed, 200);
    }
}

#[test]
fn half_of_four_nodes_commits_once_the_other_half_is_fenced() {
    let [n1, n2, n3, n4] = [1, 2, 3, 4].map(NodeId);
    let mut cluster = Cluster::new(4);
    let is_open = |cluster: &Cluster, node| cluster.running[&node].member.takes_entries();
    cluster.take(Step::Form(bit(n1) | bit(n2), Rest::Whole, 0));
    cluster.take(Step::Fence(n1, n3));
    assert!(!is_open(&cluster, n1), "n4 may live");
    cluster.take(Step::Fence(n1, n4));
    assert!(is_open(&cluster, n1) && is_open(&cluster, n2));
    // A restart of one member does not close it again, and the other half cannot open one by fencing.
    for step in
        [Step::PowerLoss(n2), Step::Start(n2), Step::Form(bit(n1) | bit(n2), Rest::Whole, 0)]
    {
        cluster.take(step);
    }
    assert!(is_open(&cluster, n1) && is_open(&cluster, n2));
    for step in [
        Step::Start(n3),
        Step::Start(n4),
        Step::Form(bit(n3) | bit(n4), Rest::Whole, 0),
        Step::Fence(n3, n1),
        Step::Fence(n3, n2),
    ] {
        cluster.take(step);
    }
    assert!(!is_open(&cluster, n3));
}

/// Node 1 misses the entry that the others acknowledge, and gets its own, which came after it.
#[test]
fn what_follows_a_missed_message_is_not_taken() {
    let [n1, n2, n3] = [1, 2, 3].map(NodeId);
    let mut cluster = Cluster::new(3);
    for step in [
        Step::Propose(n2),
        Step::Propose(n1),
        Step::Deliver(n2),
        Step::Deliver(n3),
        Step::Written(n2),
        Step::Written(n3),
        Step::Form(bit(n1), Rest::Gap, 0),
        Step::PowerLoss(n2),
        Step::Form(bit(n1) | bit(n3), Rest::Whole, 0),
    ] {
        cluster.take(step);
    }
    assert_eq!((cluster.acknowledged, &cluster.running[&n1].copy.log[..]), (vec![1], &[1][..]));
}

/// What a node decides that is alone in a view that may act, after it was with all the others.
fn alone(nodes: u32, evidence: DownEvidence) -> Option<Closed> {
    let me = NodeId(1);
    let all: BTreeMap<NodeId, u32> = (1..=nodes).map(|n| (NodeId(n), 1)).collect();
    let members: BTreeSet<NodeId> = all.keys().copied().collect();
    let mut mark = Mark::default();
    let mut member = Member::start(me, all, &mark);
    let view = |seq: u64, members: &BTreeSet<NodeId>| Electorate {
        era: RingId { seq, representative: me },
        members: members.clone(),
        quorate: true,
        expected: nodes,
    };
    member.enter(&members, &members);
    member.compare(&members.iter().map(|n| (*n, Claim::default())).collect());
    mark = member.settle(view(1, &members), &mark).unwrap();
    members.iter().for_each(|n| member.stored(*n, mark.era, Index::default()));
    let rest = BTreeSet::from([me]);
    member.enter(&rest, &BTreeSet::new());
    assert_eq!(member.settle(view(2, &rest), &mark), None, "the others may live");
    for other in members.difference(&rest) {
        member.rule_out(*other, evidence, &mark);
    }
    member.closed()
}

#[test]
fn one_of_two_goes_on_when_the_other_has_ended_and_one_of_three_does_not() {
    assert_eq!(alone(2, DownEvidence::LeftOrFenced), None);
    assert_eq!(
        alone(3, DownEvidence::LeftOrFenced),
        Some(Closed::Unsure([2, 3].map(NodeId).into()))
    );
    assert_eq!(alone(3, DownEvidence::Operator), None);
}
