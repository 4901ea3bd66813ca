//! Nodes come, go and get other votes while the cluster runs, through partitions, crashes and
//! restarts. Whatever each node knows of the node list, two sides never act.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_messaging::group::{ListId, NodeId, View};
use crm_messaging::quorum::{Electorates, NodeList, QuorumConfig};
use crm_sim::ring::World;
use crm_sim::{ms, seeds};

/// A world whose nodes do with lists what their daemons do.
struct Cluster {
    world: World,
    /// What each running node has heard of last.
    known: BTreeMap<NodeId, NodeList>,
    /// Stored before it is in force, and taken at a start only if the disk says that it was agreed on.
    next: BTreeMap<NodeId, NodeList>,
    /// New machines that wait until the list with them counts.
    joining: BTreeMap<NodeId, ListId>,
    /// Every list that was ordered.
    all: BTreeMap<ListId, NodeList>,
}

fn list(id: ListId, votes: BTreeMap<NodeId, u32>) -> NodeList {
    let expected_votes = votes.values().sum();
    let config = QuorumConfig { expected_votes, two_node: false, wait_for_all: false };
    NodeList { id, votes, config, ..NodeList::default() }
}

impl Cluster {
    fn new(seed: u64, nodes: u32) -> Cluster {
        let world = World::new(seed, nodes);
        let first = list(ListId::default(), world.ids().into_iter().map(|id| (id, 1)).collect());
        let known = world.ids().into_iter().map(|id| (id, first.clone())).collect();
        let (next, joining) = (BTreeMap::new(), BTreeMap::new());
        let all = BTreeMap::from([(first.id, first)]);
        let mut cluster = Cluster { world, known, next, joining, all };
        cluster.world.lists = cluster.known.clone();
        cluster
    }

    fn is_up(&self, id: NodeId) -> bool {
        self.world.nodes.get(&id).is_some_and(Option::is_some)
    }

    /// The view that acts, if all its members are in it.
    fn acting(&self) -> Option<View> {
        let record = &self.world.record;
        let whole = |view: &View| {
            let there = |id| record.view(id).is_some_and(|theirs| theirs.ring == view.ring);
            view.quorate && view.members.iter().all(|id| there(*id))
        };
        self.known.keys().filter_map(|id| record.view(*id)).find(|view| whole(view)).cloned()
    }

    fn tell(&mut self, id: NodeId, new: &NodeList) {
        // Who is stopped hears of it later.
        if !self.world.runs(id) || self.known.get(&id).is_some_and(|known| known.id >= new.id) {
            return;
        }
        self.known.insert(id, new.clone());
        self.next.insert(id, new.clone());
        self.world.set_list(id, new);
    }

    /// Orders a change in the ring that acts. Some members get it a little later than others, or not
    /// at all if the ring ends before.
    fn change(&mut self, change: impl FnOnce(&mut BTreeMap<NodeId, u32>)) -> Option<NodeList> {
        let view = self.acting()?;
        let newest =
            view.members.iter().filter_map(|id| self.known.get(id)).max_by_key(|l| l.id)?;
        let step = if newest.id.ring == view.ring.seq { newest.id.step + 1 } else { 1 };
        if view.members.iter().any(|id| self.world.lists.get(id).is_none_or(|l| l.id != newest.id))
        {
            // One change after the other.
            return None;
        }
        let mut votes = newest.votes.clone();
        change(&mut votes);
        let new = list(ListId { ring: view.ring.seq, step }, votes);
        self.all.insert(new.id, new.clone());
        let missed = self.world.rng.below(3) * 20;
        for id in view.members {
            if !self.world.rng.percent(missed) {
                self.tell(id, &new);
            }
        }
        Some(new)
    }

    fn counts(&mut self, id: NodeId) -> ListId {
        let mut counts = ListId::default();
        self.world.with(id, |ring, _| counts = ring.register().list_in_force());
        counts
    }

    /// Members of a view have the same list sooner or later, also if only one of them has heard of it.
    fn deliver(&mut self) {
        for id in self.world.ids() {
            let Some(view) = self.world.record.view(id).cloned() else { continue };
            let known = view.members.iter().filter(|m| self.is_up(**m));
            let newest = known.filter_map(|m| self.known.get(m)).max_by_key(|l| l.id).cloned();
            if let Some(newest) = newest.filter(|_| self.world.rng.percent(50)) {
                self.tell(id, &newest);
            }
        }
        let joining: Vec<(NodeId, ListId)> = self.joining.iter().map(|(n, l)| (*n, *l)).collect();
        for (id, wanted) in joining {
            let lists = self.world.lists.values();
            let Some(counts) = lists.filter(|l| l.id >= wanted).max_by_key(|l| l.id).cloned()
            else {
                continue;
            };
            self.joining.remove(&id);
            if counts.votes.contains_key(&id) {
                self.world.lists.insert(id, counts);
                self.start(id);
            }
        }
    }

    /// What the daemons do all the time: write down what is in force, tell those who have missed
    /// it, and end where this node is not listed any more.
    fn work(&mut self) {
        self.deliver();
        let ids: Vec<NodeId> = self.world.ids();
        for id in &ids {
            if !self.is_up(*id) {
                continue;
            }
            let counts = self.counts(*id);
            if let Some(next) = self.next.get(id).filter(|next| next.id <= counts) {
                self.world.lists.insert(*id, next.clone());
            }
            if self.world.lists.get(id).is_some_and(|l| !l.votes.contains_key(id)) {
                self.world.crash(*id);
                continue;
            }
            for other in &ids {
                let cut = &self.world.network.cut;
                let reached = !cut.contains(&(*id, *other)) && !cut.contains(&(*other, *id));
                let Some(theirs) = self.world.lists.get(other).cloned() else { continue };
                if reached && self.is_up(*other) && theirs.id > self.known[id].id {
                    self.tell(*id, &theirs);
                    self.world.lists.insert(*id, theirs);
                }
            }
        }
    }

    fn run(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end {
            self.work();
            self.world.run(ms(50).min(end - self.world.now));
            self.judge();
        }
    }

    /// Whoever acts has a majority by the newest list that counts anywhere, or by a later one, and no two views
    /// without a common node act, whether all of their members are in them or not.
    fn judge(&mut self) {
        let ids = self.world.ids();
        let newest = ids.iter().map(|id| self.counts(*id)).max().unwrap_or_default();
        let record = &self.world.record;
        let acting: Vec<&View> =
            ids.iter().filter_map(|id| record.view(*id)).filter(|view| view.quorate).collect();
        for view in &acting {
            let apart = acting.iter().find(|other| other.members.is_disjoint(&view.members));
            assert_eq!(apart, None, "beside {view:?}: {}", self.world.picture());
        }
        let Some(view) = self.acting().filter(|view| view.ring.seq >= newest.ring) else { return };
        let wins = |list: &NodeList| {
            let has: u32 = view.members.iter().filter_map(|node| list.votes.get(node)).sum();
            2 * has > list.config.expected_votes
        };
        let lists = self.all.range(newest..);
        assert!(lists.clone().any(|(_, list)| wins(list)), "{view:?} lost {newest}: {lists:?}");
    }

    fn start(&mut self, id: NodeId) {
        if self.is_up(id) {
            return;
        }
        let disk = self.world.electorates.get(&id).and_then(|text| text.parse().ok());
        let disk: Electorates = disk.unwrap_or_default();
        // A list that was not agreed on here is none; one that does not count yet is still to come.
        let next = self.next.remove(&id).filter(|next| disk.knows(next.id));
        let counts = disk.in_force.map(|e| e.list).unwrap_or_default();
        if let Some(next) = next.clone().filter(|next| next.id <= counts) {
            self.world.lists.insert(id, next);
        }
        let Some(list) = self.world.lists.get(&id).filter(|l| l.votes.contains_key(&id)) else {
            return;
        };
        self.known.insert(id, list.clone());
        self.world.start(id);
        if let Some(next) = next {
            self.tell(id, &next);
        }
    }

    /// A new machine gets the list from a member and starts.
    fn add(&mut self, id: NodeId, votes: u32) {
        if let Some(new) = self.change(|list| _ = list.insert(id, votes)) {
            self.world.nodes.entry(id).or_insert(None);
            self.joining.insert(id, new.id);
        }
    }

    fn quorate(&self, ids: &[u32]) -> bool {
        let wanted: BTreeSet<NodeId> = ids.iter().map(|id| NodeId(*id)).collect();
        self.acting().is_some_and(|view| view.members == wanted)
    }
}

#[test]
fn a_cluster_grows_from_one_node_to_five_and_shrinks_again() {
    let mut cluster = Cluster::new(1, 1);
    for id in 2..=5 {
        // One of two has no majority: the second node gets its vote when it is there.
        // Now and then nobody hears of a change; then it is made again.
        for votes in [u32::from(id > 2), 1] {
            let votes_of =
                |cluster: &Cluster| cluster.known.get(&NodeId(id))?.votes.get(&NodeId(id)).copied();
            while votes_of(&cluster) != Some(votes) {
                cluster.add(NodeId(id), votes);
                cluster.run(ms(2000));
                assert!(cluster.world.now < Duration::from_secs(40), "{}", cluster.world.picture());
            }
        }
        let all: Vec<u32> = (1..=id).collect();
        assert!(cluster.quorate(&all), "{id}: {}", cluster.world.picture());
        let newest = cluster.known[&NodeId(id)].id;
        assert!(all.iter().all(|n| cluster.counts(NodeId(*n)) == newest));
    }
    // Two of five are lost for good; without them four, then three have to agree.
    cluster.world.crash(NodeId(4));
    cluster.world.crash(NodeId(5));
    cluster.run(ms(2000));
    for gone in [4, 5] {
        let views = cluster.world.record.views_installed;
        // The change before may not be everywhere yet, either.
        let counts = |cluster: &Cluster, id: u32| {
            cluster.world.lists[&NodeId(id)].votes.contains_key(&NodeId(gone))
        };
        while [1, 2, 3].iter().any(|id| counts(&cluster, *id)) {
            cluster.change(|list| _ = list.remove(&NodeId(gone)));
            cluster.run(ms(500));
            assert!(cluster.world.now < Duration::from_secs(60), "{}", cluster.world.picture());
        }
        assert_eq!(cluster.world.record.views_installed, views, "nothing is interrupted");
    }
    cluster.world.crash(NodeId(1));
    cluster.run(ms(2000));
    assert!(cluster.quorate(&[2, 3]), "two of three are enough now");
    cluster.start(NodeId(4));
    cluster.run(ms(2000));
    assert!(!cluster.is_up(NodeId(4)), "it has heard that it was removed");
}

/// Every node that was not removed runs, the network is whole: one ring of all acts.
fn peace(cluster: &mut Cluster) {
    cluster.world.heal();
    cluster.world.network.loss = 0;
    for _ in 0..3 {
        cluster.world.ids().into_iter().for_each(|id| cluster.start(id));
        cluster.run(Duration::from_secs(25));
    }
    let say = |cluster: &Cluster| {
        let (world, lists) = (&cluster.world, &cluster.world.lists);
        format!("{}\n{:#?}\n{lists:?}", world.picture(), world.electorates)
    };
    let Some(view) = cluster.acting() else { panic!("nobody acts: {}", say(cluster)) };
    let newest = cluster.world.lists.values().max_by_key(|l| l.id).expect("there are nodes");
    let listed: BTreeSet<NodeId> = newest.votes.keys().copied().collect();
    assert_eq!(view.members, listed, "{}", say(cluster));
}

fn run_seed(seed: u64) {
    let mut cluster = Cluster::new(seed, 1 + (seed % 5) as u32);
    cluster.run(ms(700));
    for _ in 0..40 {
        let wait = cluster.world.rng.below(400);
        cluster.run(ms(wait));
        let ids = cluster.world.ids();
        let rng = &mut cluster.world.rng;
        let one = ids[rng.below(ids.len() as u64) as usize];
        let votes = rng.below(4) as u32;
        match rng.below(14) {
            0..=2 if ids.len() < 8 => cluster.add(NodeId(ids.len() as u32 + 1), votes),
            3 => {
                cluster.change(|list| {
                    let rest: u32 = list.iter().filter(|(n, _)| **n != one).map(|(_, v)| *v).sum();
                    if rest > 0 {
                        list.remove(&one);
                    }
                });
            }
            4 | 5 => {
                cluster.change(|list| {
                    let rest: u32 = list.iter().filter(|(n, _)| **n != one).map(|(_, v)| *v).sum();
                    if let Some(known) = list.get_mut(&one).filter(|_| rest + votes > 0) {
                        *known = votes;
                    }
                });
            }
            6 => cluster.world.crash(one),
            7 | 8 => ids.into_iter().for_each(|id| cluster.start(id)),
            9 | 10 => {
                let side: Vec<NodeId> = ids.iter().copied().filter(|_| rng.percent(50)).collect();
                let rest = ids.iter().copied().filter(|id| !side.contains(id)).collect();
                cluster.world.partition(&[side, rest]);
            }
            11 => {
                let time = ms(rng.below(2000));
                cluster.world.pause(one, time);
            }
            12 => cluster.world.network.loss = rng.below(15),
            _ => cluster.world.heal(),
        }
    }
    peace(&mut cluster);
}

#[test]
fn two_sides_never_act_whatever_changes() {
    seeds::run(0..30, 7, run_seed);
}

/// A backup of cluster.conf on machines that have nothing else: its node list was changed while the old ones ran.
#[test]
fn machines_that_are_all_new_act_once_all_are_there() {
    let mut world = World::new(1, 3);
    let ids = world.ids();
    ids.iter().for_each(|id| world.crash(*id));
    world.electorates.clear();
    let new = list(ListId { ring: 7, step: 2 }, ids.iter().map(|id| (*id, 1)).collect());
    ids.iter().for_each(|id| _ = world.lists.insert(*id, new.clone()));
    let acts = |world: &World, id: &NodeId| world.record.view(*id).is_some_and(|view| view.quorate);
    ids[..2].iter().for_each(|id| world.start(*id));
    world.run(Duration::from_secs(10));
    assert!(!ids.iter().any(|id| acts(&world, id)), "the third may know who counts");
    world.start(ids[2]);
    world.run(Duration::from_secs(4));
    assert!(ids.iter().all(|id| acts(&world, id)), "{}", world.picture());
}
