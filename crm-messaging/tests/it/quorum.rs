//! The options of votequorum(5), tried in every partition of small clusters and in long random
//! sequences of partitions, crashes and half-finished changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_messaging::group::{Departure, NodeId, RingId, View};
use crm_messaging::quorum::{
    Ballot, QuorumConfig, QuorumOptions, Register, TieBreaker, Verdict, count,
};
use crm_messaging::totem::Time;
use crm_sim::seeds;

const WINDOW: Duration = Duration::from_secs(10);

struct Node {
    register: Register,
    /// The highest ring number it has taken part in; the ring keeps it on disk.
    max_ring: u64,
    disk: String,
    writing: Option<String>,
    view: Option<View>,
    /// It works in its view and does not agree on another one.
    working: bool,
}

/// Nodes that agree on views, without a network.
struct Cluster {
    votes: BTreeMap<NodeId, u32>,
    config: QuorumConfig,
    options: QuorumOptions,
    nodes: BTreeMap<NodeId, Node>,
    now: Duration,
}

fn set(ids: &[u32]) -> BTreeSet<NodeId> {
    ids.iter().map(|id| NodeId(*id)).collect()
}

impl Cluster {
    fn new(nodes: u32, options: QuorumOptions) -> Cluster {
        let config = QuorumConfig { expected_votes: nodes, two_node: false, wait_for_all: false };
        Cluster::with(config, options, nodes)
    }

    fn with(config: QuorumConfig, options: QuorumOptions, nodes: u32) -> Cluster {
        let votes = (1..=nodes).map(|id| (NodeId(id), 1)).collect();
        let nodes_map = BTreeMap::new();
        let now = Duration::ZERO;
        let mut cluster = Cluster { votes, config, options, nodes: nodes_map, now };
        (1..=nodes).for_each(|id| cluster.start(NodeId(id)));
        cluster
    }

    fn time(&self) -> Time {
        Time::since_start(self.now)
    }

    /// Starts or restarts a node: it has what its disk has, and a view of its own.
    fn start(&mut self, id: NodeId) {
        let old = self.nodes.remove(&id);
        let (disk, max_ring) = old.map_or((String::new(), 0), |n| (n.disk, n.max_ring));
        let register = Register::new(
            id,
            self.votes.clone(),
            self.config,
            self.options.clone(),
            disk.parse().ok(),
        );
        let (writing, view) = (None, None);
        let node = Node { register, max_ring, disk, writing, view, working: false };
        self.nodes.insert(id, node);
        self.form(&BTreeSet::from([id]));
    }

    /// Every member votes; from here on none works in its old view.
    fn vote(&mut self, members: &BTreeSet<NodeId>) -> (RingId, BTreeMap<NodeId, Ballot>) {
        let seq = 1 + members.iter().map(|id| self.nodes[id].max_ring).max().unwrap();
        let ring = RingId { seq, representative: *members.first().unwrap() };
        let ballots = members.iter().map(|id| {
            let node = self.nodes.get_mut(id).unwrap();
            node.working = false;
            node.max_ring = seq;
            (*id, node.register.ballot(members))
        });
        (ring, ballots.collect())
    }

    fn install(&mut self, at: NodeId, ring: RingId, ballots: &BTreeMap<NodeId, Ballot>) -> Verdict {
        let now = self.time();
        let verdict = count(ballots);
        let members: BTreeSet<NodeId> = ballots.keys().copied().collect();
        let node = self.nodes.get_mut(&at).unwrap();
        let before = node.view.take().map(|v| v.members).unwrap_or_default();
        let view = View {
            ring,
            joined: members.difference(&before).copied().collect(),
            departed: before.difference(&members).map(|n| (*n, Departure::Lost)).collect(),
            members,
            quorate: verdict.quorate,
            votes: verdict.votes,
            expected_votes: verdict.expected_votes,
        };
        node.register.installed(&view, verdict.seen_all, now);
        node.view = Some(view);
        node.working = true;
        verdict
    }

    /// These nodes come together in a view; whether it is quorate.
    fn form(&mut self, members: &BTreeSet<NodeId>) -> bool {
        let (ring, ballots) = self.vote(members);
        members.iter().for_each(|id| {
            self.install(*id, ring, &ballots);
        });
        count(&ballots).quorate
    }

    fn tell(&mut self, from: NodeId, to: NodeId) {
        let statement = self.nodes[&from].register.statement();
        let node = self.nodes.get_mut(&to).unwrap();
        let working = node.view.as_ref().filter(|_| node.working).map(|v| v.ring);
        node.register.on_statement(from, statement.as_bytes(), working);
    }

    fn tick(&mut self, id: NodeId) {
        let now = self.time();
        let node = self.nodes.get_mut(&id).unwrap();
        let working = node.view.as_ref().filter(|_| node.working).map(|v| v.ring);
        node.register.tick(working, now);
    }

    fn write(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).unwrap();
        match node.writing.take() {
            Some(text) => {
                node.disk = text;
                node.register.stored();
            }
            None => node.writing = node.register.to_store(),
        }
    }

    /// Lets the members of a view talk for a second.
    fn talk(&mut self, members: &BTreeSet<NodeId>) {
        for _ in 0..5 {
            self.now += Duration::from_millis(200);
            for id in members {
                self.tick(*id);
                (0..2).for_each(|_| self.write(*id));
                members.iter().filter(|to| *to != id).for_each(|to| self.tell(*id, *to));
            }
        }
    }

    /// Splits the cluster into these groups, one after the other; those that are quorate.
    fn split(&mut self, groups: &[BTreeSet<NodeId>]) -> Vec<BTreeSet<NodeId>> {
        let quorate: Vec<BTreeSet<NodeId>> =
            groups.iter().filter(|group| self.form(group)).cloned().collect();
        groups.iter().for_each(|group| self.talk(group));
        quorate
    }

    /// Views that may act and that all their members are in.
    fn acting(&self) -> BTreeSet<RingId> {
        let views = self.nodes.values().filter_map(|n| n.view.as_ref()).filter(|v| v.quorate);
        let whole = |view: &&View| {
            let there = |id| self.nodes[id].view.as_ref().is_some_and(|v| v.ring == view.ring);
            view.members.iter().all(there)
        };
        views.filter(whole).map(|v| v.ring).collect()
    }

    fn all(&self) -> BTreeSet<NodeId> {
        self.votes.keys().copied().collect()
    }
}

/// Every way to split nodes 1 to `n` into groups.
fn partitions(n: u32) -> Vec<Vec<BTreeSet<NodeId>>> {
    if n == 0 {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for smaller in partitions(n - 1) {
        for place in 0..=smaller.len() {
            let mut groups = smaller.clone();
            match groups.get_mut(place) {
                Some(group) => {
                    group.insert(NodeId(n));
                }
                None => groups.push(BTreeSet::from([NodeId(n)])),
            }
            all.push(groups);
        }
    }
    all
}

fn tie(rule: TieBreaker) -> QuorumOptions {
    QuorumOptions { tie_breaker: Some(rule), ..QuorumOptions::default() }
}

fn standing() -> QuorumOptions {
    QuorumOptions { last_man_standing: Some(WINDOW), ..QuorumOptions::default() }
}

#[test]
fn without_options_only_a_majority_acts() {
    for n in 2..=6 {
        for groups in partitions(n) {
            let mut cluster = Cluster::new(n, QuorumOptions::default());
            cluster.split(&[cluster.all()]);
            let quorate = cluster.split(&groups);
            let majority = |g: &BTreeSet<NodeId>| 2 * g.len() > n as usize;
            let expected: Vec<_> = groups.iter().filter(|g| majority(g)).cloned().collect();
            assert_eq!(quorate, expected, "{groups:?}");
        }
    }
}

#[test]
fn the_tie_breaker_decides_between_halves() {
    let rules = [
        (TieBreaker::Lowest, 1),
        (TieBreaker::Highest, 0),
        (TieBreaker::FirstOf(vec![NodeId(9), NodeId(2), NodeId(1)]), 2),
    ];
    for (rule, decides) in rules {
        for n in 2..=6 {
            let decides = NodeId(if decides == 0 { n } else { decides });
            for groups in partitions(n) {
                let mut cluster = Cluster::new(n, tie(rule.clone()));
                cluster.split(&[cluster.all()]);
                let quorate = cluster.split(&groups);
                let wins = |g: &BTreeSet<NodeId>| {
                    let twice = 2 * g.len();
                    twice > n as usize || twice == n as usize && g.contains(&decides)
                };
                let expected: Vec<_> = groups.iter().filter(|g| wins(g)).cloned().collect();
                assert_eq!(quorate, expected, "{groups:?}");
            }
        }
    }
}

#[test]
fn the_tie_breaker_is_one_that_was_there_before_the_split() {
    let mut cluster = Cluster::new(4, tie(TieBreaker::Lowest));
    cluster.split(&[cluster.all()]);
    assert!(!cluster.split(&[set(&[1]), set(&[2, 3, 4])]).is_empty());
    // The node that was away does not know that 2 decides now; 4 tells it.
    assert_eq!(cluster.split(&[set(&[1, 4]), set(&[2, 3])]), [set(&[2, 3])]);
}

#[test]
fn halves_that_never_met_do_not_act() {
    let mut cluster = Cluster::new(4, tie(TieBreaker::Lowest));
    assert!(cluster.split(&[set(&[1, 2]), set(&[3, 4])]).is_empty());
}

#[test]
fn the_last_men_stand() {
    let mut cluster = Cluster::new(8, standing());
    cluster.split(&[cluster.all()]);
    // The example of votequorum(5): 8 nodes, then 5, 3 and 2.
    for left in [5, 3, 2] {
        let members: BTreeSet<NodeId> = (1..=left).map(NodeId).collect();
        assert!(cluster.form(&members), "{left} go on");
        cluster.talk(&members);
        cluster.now += WINDOW;
        cluster.talk(&members);
    }
    assert!(!cluster.form(&set(&[1])), "one of two needs the tie-breaker");
    // Those who were lost are many, but count no longer until the others take them in.
    assert!(!cluster.form(&set(&[3, 4, 5, 6, 7, 8])));
    assert!(cluster.form(&set(&[1, 2])));
    assert!(cluster.form(&cluster.all()));
    cluster.talk(&cluster.all());
    assert!(!cluster.form(&set(&[1, 2])));
    assert!(cluster.form(&set(&[4, 5, 6, 7, 8])));
}

#[test]
fn who_falls_before_the_window_is_over_still_counts() {
    let mut cluster = Cluster::new(5, standing());
    cluster.split(&[cluster.all()]);
    assert!(cluster.form(&set(&[1, 2, 3])));
    cluster.talk(&set(&[1, 2, 3]));
    assert!(!cluster.form(&set(&[1, 2])));
}

#[test]
fn with_a_tie_breaker_the_last_one_stands_alone_and_knows_it_after_a_restart() {
    let options = QuorumOptions { tie_breaker: Some(TieBreaker::Lowest), ..standing() };
    let mut cluster = Cluster::new(4, options);
    cluster.split(&[cluster.all()]);
    for members in [set(&[2, 3, 4]), set(&[3, 4]), set(&[3])] {
        assert!(cluster.form(&members), "{members:?}");
        cluster.talk(&members);
        cluster.now += WINDOW;
        cluster.talk(&members);
    }
    cluster.start(NodeId(3));
    assert!(cluster.nodes[&NodeId(3)].view.as_ref().unwrap().quorate);
    (1..=4).filter(|id| *id != 3).for_each(|id| cluster.start(NodeId(id)));
    assert!(!cluster.form(&set(&[1, 2, 4])), "3 has the newest state");
}

#[test]
fn nodes_that_leave_cleanly_count_no_longer_down_to_the_limit() {
    let options = QuorumOptions { downscale_to: Some(3), ..QuorumOptions::default() };
    let mut cluster = Cluster::new(6, options);
    cluster.split(&[cluster.all()]);
    for left in (2..6).rev() {
        let members: BTreeSet<NodeId> = (1..=left).map(NodeId).collect();
        let (ring, ballots) = cluster.vote(&members);
        for id in &members {
            cluster.install(*id, ring, &ballots);
            let mut view = cluster.nodes[id].view.clone().unwrap();
            view.departed = vec![(NodeId(left + 1), Departure::Left)];
            let now = cluster.time();
            cluster.nodes.get_mut(id).unwrap().register.installed(&view, false, now);
        }
        assert!(count(&ballots).quorate, "{left} remain");
        cluster.talk(&members);
    }
    assert!(!cluster.form(&set(&[1])), "three votes are the least");
}

#[test]
fn waiting_for_all_begins_anew_with_every_start() {
    for options in [QuorumOptions::default(), standing(), tie(TieBreaker::Lowest)] {
        let config = QuorumConfig { expected_votes: 4, two_node: false, wait_for_all: true };
        let mut cluster = Cluster::with(config, options, 4);
        assert!(!cluster.form(&set(&[1, 2, 3])));
        assert!(cluster.form(&cluster.all()));
        cluster.talk(&cluster.all());
        assert!(cluster.form(&set(&[1, 2, 3])));
        cluster.start(NodeId(3));
        assert!(cluster.form(&set(&[1, 2, 3])), "the others have seen all");
        (1..=4).for_each(|id| cluster.start(NodeId(id)));
        assert!(!cluster.form(&set(&[1, 2, 3])));
    }
}

/// A small generator of numbers, the same for the same seed.
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % limit
    }

    fn some(&mut self, of: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let first = self.below(of.len() as u64) as usize;
        let chosen = of.iter().enumerate().filter(|(i, _)| *i == first || self.below(2) == 0);
        chosen.map(|(_, id)| *id).collect()
    }
}

/// Members of a view talk, but not for long: a change of the electorate may stop anywhere.
fn mutter(cluster: &mut Cluster, dice: &mut Dice, members: &BTreeSet<NodeId>, steps: u64) {
    let members: Vec<NodeId> = members.iter().copied().collect();
    for _ in 0..dice.below(steps) {
        let one = members[dice.below(members.len() as u64) as usize];
        let to = members[dice.below(members.len() as u64) as usize];
        match dice.below(4) {
            0 => cluster.tick(members[0]),
            1 => cluster.write(one),
            _ if one != to => cluster.tell(one, to),
            _ => {}
        }
    }
}

#[test]
fn never_do_two_groups_act() {
    let runs = seeds::run(1..501, 150, |seed| {
        let mut acted = 0;
        let mut dice = Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let n = 3 + dice.below(4) as u32;
        let rules = [
            None,
            Some(TieBreaker::Lowest),
            Some(TieBreaker::Highest),
            Some(TieBreaker::FirstOf(vec![NodeId(2), NodeId(1)])),
        ];
        let options = QuorumOptions {
            tie_breaker: rules[dice.below(4) as usize].clone(),
            last_man_standing: (dice.below(4) > 0).then_some(WINDOW),
            downscale_to: None,
            ..QuorumOptions::default()
        };
        let mut cluster = Cluster::new(n, options.clone());
        cluster.split(&[cluster.all()]);
        for round in 0..30 {
            let members = dice.some(&cluster.all());
            let (ring, ballots) = cluster.vote(&members);
            // Late packets of the old views come in while the new one is formed.
            let all = cluster.all();
            mutter(&mut cluster, &mut dice, &all, 12);
            // All install the view, or only some before they are cut off.
            let whole = dice.below(5) > 0;
            for id in if whole { members.clone() } else { dice.some(&members) } {
                cluster.install(id, ring, &ballots);
            }
            mutter(&mut cluster, &mut dice, &members, 20);
            if dice.below(3) > 0 {
                cluster.now += WINDOW;
            }
            let steps = 20 * members.len() as u64;
            mutter(&mut cluster, &mut dice, &members, steps);
            if dice.below(8) == 0 {
                cluster.start(NodeId(1 + dice.below(u64::from(n)) as u32));
            }
            let acting = cluster.acting();
            acted += acting.len();
            assert!(acting.len() <= 1, "seed {seed}, round {round}, {options:?}: {acting:?}");
        }
        acted
    });
    assert!(seeds::is_replay() || runs.results.iter().any(|acted| *acted > 0));
}
