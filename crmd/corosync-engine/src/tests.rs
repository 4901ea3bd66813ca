//! The adapter on the model of Corosync. The model checks the engine's guarantees on every event.
//!
//! The model links the ordinary build of this crate, so the types that it takes come from there.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use crm_messaging::engine::MAX_MESSAGE;
use crm_messaging::group::{Departure, Event, ListId, NodeId, SendError, View};
use crm_messaging::quorum::{NodeList, QuorumConfig};
use crm_sim::corosync::{Adapter, Entry, Flaw, Model, Process, Timing, cables, device, keyring};
use crm_sim::{Rng, ms, seeds};

use crate::peers::Peers;
use crate::seal::Seal;
use crate::wire::{Body, Data, Frame, Piece};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);
const TIMING: Timing = Timing {
    token: Duration::from_millis(1000),
    consensus: Duration::from_millis(1200),
    device: Duration::ZERO,
};

fn list(nodes: u32) -> NodeList {
    let config = QuorumConfig { expected_votes: nodes, ..QuorumConfig::default() };
    NodeList {
        votes: (1..=nodes).map(|node| (NodeId(node), 1)).collect(),
        config,
        ..NodeList::default()
    }
}

/// A model, and all that each daemon has been told.
struct Cluster {
    model: Model,
    events: BTreeMap<NodeId, Vec<(Duration, Event)>>,
}

impl Cluster {
    fn with(seed: u64, list: &NodeList, prepare: impl FnOnce(&mut Model)) -> Cluster {
        let mut cluster =
            Cluster { model: Model::new(seed, TIMING, list.clone()), events: BTreeMap::new() };
        prepare(&mut cluster.model);
        list.votes.keys().for_each(|node| cluster.model.start(*node, list.clone()));
        cluster.run(1000);
        cluster
    }

    fn new(nodes: u32) -> Cluster {
        Cluster::with(1, &list(nodes), |_| {})
    }

    fn run(&mut self, millis: u64) {
        let end = self.model.now() + ms(millis);
        while self.model.now() < end {
            self.model.run_until(end);
            for (node, event) in std::mem::take(&mut self.model.events) {
                self.events
                    .entry(node)
                    .or_default()
                    .extend(event.map(|event| (self.model.now(), event)));
            }
        }
    }

    fn last_view(&self, node: NodeId) -> (Duration, &View) {
        let mut views = self.events[&node].iter().rev();
        views
            .find_map(
                |(at, event)| if let Event::View(view) = event { Some((*at, view)) } else { None },
            )
            .unwrap()
    }

    /// The number of members, and whether they have quorum.
    fn state(&self, node: NodeId) -> (usize, bool) {
        let (_, view) = self.last_view(node);
        (view.members.len(), view.quorate)
    }

    fn messages(&self, node: NodeId) -> Vec<&Bytes> {
        let events = self.events[&node].iter();
        events
            .filter_map(
                |(_, event)| {
                    if let Event::Message { data, .. } = event { Some(data) } else { None }
                },
            )
            .collect()
    }

    fn has_counted(&self, node: NodeId, list: ListId) -> bool {
        self.events[&node]
            .iter()
            .any(|(_, event)| matches!(event, Event::ListInForce(id) if *id == list))
    }

    fn random_fault(&mut self, rng: &mut Rng, list: &NodeList) {
        let count = list.votes.len() as u32;
        let node = NodeId(1 + rng.below(count.into()) as u32);
        let time = ms(rng.below(8000));
        match rng.below(12) {
            0 | 1 => self.model.corosync.set_cut(cables(count, |a, b| (a == node) != (b == node))),
            2 | 3 => self.model.corosync.set_cut([].into()),
            4 => self.model.power_off(node),
            5 => self.model.kill(node),
            6 => self.model.pause_daemon(node, time),
            7 => self.model.corosync.pause(node, time),
            8 => self.model.with(node, Adapter::leave),
            9 => self.model.corosync.loss = 10 * rng.below(2),
            _ => self.model.start(node, list.clone()),
        }
    }
}

/// Messages and faults, after which all daemons must meet again.
fn random_run(seed: u64, flaw: Option<Flaw>) -> Model {
    let count = 2 + (seed % 4) as u32;
    let mut list = list(count);
    list.options.device = (seed % 8 < 4 && count.is_multiple_of(2)).then(device);
    let mut cluster = Cluster::with(seed, &list, |model| model.flaw = flaw);
    let mut rng = Rng::derive(seed, "faults");
    for round in 0..20 {
        cluster.random_fault(&mut rng, &list);
        for burst in 0..3 {
            list.votes.keys().for_each(|node| {
                cluster.model.send(*node, &format!("{round} {burst} {node}").into())
            });
            cluster.run(2);
        }
        let pause = rng.below(4000);
        cluster.run(pause);
    }
    cluster.model.corosync.set_cut([].into());
    cluster.model.corosync.loss = 0;
    cluster.run(15_000);
    for node in list.votes.keys() {
        if cluster.model.adapter(*node).is_none() {
            cluster.model.start(*node, list.clone());
        }
    }
    cluster.run(5000);
    cluster.model.send(N1, &"last".into());
    cluster.run(100);
    for node in list.votes.keys() {
        assert_eq!(cluster.state(*node), (count as usize, true), "seed {seed}, {node}");
        assert_eq!(
            cluster.messages(*node).last().unwrap().as_ref(),
            b"last",
            "seed {seed}, {node}"
        );
    }
    cluster.model
}

#[test]
fn the_guarantees_hold_under_random_faults() {
    let runs = seeds::run(0..60, 60, |seed| random_run(seed, None).corosync.weaknesses);
    if runs.is_complete {
        let seen: BTreeMap<&str, u64> = runs.results.into_iter().flatten().collect();
        assert_eq!(
            Vec::from_iter(seen.into_keys()),
            ["dropped message", "late verdict", "ring ID went back", "silent gap"]
        );
    }
}

#[test]
fn a_remedy_that_is_switched_off_breaks_a_guarantee() {
    for (flaw, symptom) in [
        (Flaw::NoEcho, "silent gap"),
        (Flaw::CorosyncRingIds, "goes from"),
        (Flaw::NoLease, "stale quorum"),
        (Flaw::StaleVerdict, "has not given it"),
        (Flaw::VerdictAlone, "a minority of daemons"),
    ] {
        let shows = |seed| {
            seeds::failure(|| random_run(seed, Some(flaw)))
                .is_some_and(|text| text.contains(symptom))
        };
        assert!((0..100).any(shows), "{flaw:?} is not found");
    }
}

#[test]
fn large_messages_survive_losses_and_reach_a_node_that_joins_meanwhile() {
    let mut cluster = Cluster::new(3);
    cluster.model.kill(N3);
    cluster.run(1100);
    cluster.model.corosync.loss = 10;
    let large: Bytes = (0..3u32 << 20).map(|i| (i % 251) as u8).collect();
    cluster.model.send(N1, &large);
    cluster.model.send(N1, &Bytes::new());
    cluster.run(2);
    cluster.model.start(N3, list(3));
    cluster.run(30_000);
    for node in [N1, N2, N3] {
        assert!(cluster.messages(node) == [&large, &Bytes::new()], "{node}");
    }
    assert!(cluster.model.adapter(N1).unwrap().stats(Duration::ZERO).resent > 0);
}

#[test]
fn the_send_queue_is_bounded() {
    Cluster::new(1).model.with(N1, |adapter| {
        assert_eq!(adapter.send(&vec![0; MAX_MESSAGE + 1].into()), Err(SendError::TooLarge));
        let message = Bytes::from(vec![0; 1 << 20]);
        assert_eq!((0..100).find_map(|_| adapter.send(&message).err()), Some(SendError::Full));
        adapter.leave();
        assert_eq!(adapter.send(&message), Err(SendError::Stopped));
    });
}

#[test]
fn only_a_leave_that_was_announced_in_the_view_is_clean() {
    let mut cluster = Cluster::new(3);
    cluster.model.send(N3, &"last words".into());
    cluster.model.with(N3, Adapter::leave);
    cluster.run(100);
    assert_eq!(cluster.last_view(N1).1.departed, [(N3, Departure::Left)]);
    assert_eq!(cluster.messages(N1), ["last words"]);
    assert!(!cluster.events[&N1].iter().any(|(_, event)| matches!(event, Event::Gap)));
    cluster.model.kill(N2);
    cluster.run(1100);
    assert_eq!(cluster.last_view(N1).1.departed, [(N2, Departure::Lost)]);
    assert_eq!(cluster.state(N1), (1, false), "Corosync still has three nodes");
}

#[test]
fn a_daemon_that_is_restarted_after_a_crash_is_missing_from_no_view() {
    let mut cluster = Cluster::new(3);
    cluster.events.clear();
    cluster.model.kill(N3);
    cluster.run(500);
    cluster.model.start(N3, list(3));
    cluster.run(100);
    assert_eq!(cluster.last_view(N1).1.joined, [N3].into());
    let lacks_a_node = |event: &Event| matches!(event, Event::View(view) if view.members.len() < 3);
    assert!(!cluster.events[&N1].iter().any(|(_, event)| lacks_a_node(event)));
}

#[test]
fn a_stopped_daemon_is_excluded_and_rejoins() {
    let mut cluster = Cluster::new(3);
    cluster.model.pause_daemon(N3, ms(29_000));
    cluster.run(24_000);
    assert_eq!(cluster.state(N1), (3, true));
    cluster.run(4000);
    assert_eq!(cluster.state(N1), (2, true));
    cluster.run(2000);
    assert_eq!((cluster.state(N1), cluster.state(N3)), ((3, true), (3, true)));
}

#[test]
fn a_hung_disk_does_not_block_the_others() {
    let mut cluster = Cluster::new(3);
    cluster.model.disk_time.insert(N3, ms(10_000));
    // Each start skips the numbers that were reserved.
    (0..2).for_each(|_| cluster.model.start(N2, list(3)));
    cluster.run(3000);
    assert_eq!(cluster.state(N1), (2, true));
    cluster.run(3000);
    assert_eq!(cluster.state(N3), (1, false));
    cluster.run(20_000);
    assert_eq!(cluster.state(N3), (3, true));
}

#[test]
fn with_watchdogs_a_view_waits_until_the_lost_node_has_reset() {
    for watchdog in [None, Some(ms(5000))] {
        let mut cluster = Cluster::with(1, &list(3), |model| model.watchdog = watchdog);
        cluster.run(20_000);
        cluster.model.corosync.pause(N3, ms(60_000));
        cluster.run(20_000);
        assert_eq!((cluster.state(N1), cluster.state(N3)), ((2, true), (1, false)));
        let (majority, minority) = (cluster.last_view(N1).0, cluster.last_view(N3).0);
        assert!(
            watchdog.map_or(majority < minority, |timeout| majority >= minority + timeout),
            "{watchdog:?}"
        );
    }
}

#[test]
fn the_wait_for_a_watchdog_ends_when_its_node_returns() {
    let mut cluster = Cluster::with(1, &list(3), |model| model.watchdog = Some(ms(60_000)));
    cluster.model.corosync.pause(N3, ms(5000));
    cluster.run(7000);
    cluster.model.send(N1, &"back".into());
    cluster.run(100);
    assert_eq!(cluster.messages(N2), ["back"]);
}

#[test]
fn a_daemon_with_another_key_is_no_member_and_a_rotation_excludes_nobody() {
    let mut cluster = Cluster::new(3);
    let views = cluster.model.adapter(N1).unwrap().stats(Duration::ZERO).views;
    for (current, others) in [(1, vec![2]), (2, vec![1]), (2, vec![])] {
        for node in [N1, N2, N3] {
            let mut keys = keyring(current);
            keys.others = others.iter().map(|key| keyring(*key).current).collect();
            cluster.model.with(node, |adapter| adapter.set_keys(&keys));
            cluster.run(2000);
        }
    }
    assert_eq!(cluster.model.adapter(N1).unwrap().stats(Duration::ZERO).views, views);
    cluster.model.start(N3, list(3));
    cluster.run(3000);
    cluster.model.send(N1, &"secret".into());
    cluster.model.corosync.submit(N3, Entry::Message(Process { node: N3, pid: 7 }, "noise".into()));
    cluster.run(100);
    assert_eq!((cluster.state(N1), cluster.state(N3)), ((2, true), (1, false)));
    assert!(cluster.messages(N3).is_empty() && cluster.messages(N2) == ["secret"]);
    let strangers = cluster.model.adapter(N1).unwrap().stats(Duration::ZERO).strangers;
    assert_eq!(strangers.iter().map(|process| process.node).collect::<Vec<_>>(), [N3]);
}

#[test]
fn a_frame_is_secret_bound_to_its_sender_and_accepted_once() {
    let (seal, from) = (Seal::new(&keyring(1), "a"), crate::Process { node: N1, pid: 7 });
    let data = Data {
        pieces: vec![Piece { data: "password".into(), continues: false }],
        ..Data::default()
    };
    let frame = Frame { incarnation: 5, serial: 1, watchdog_ms: 0, body: Some(Body::Data(data)) };
    let sealed = seal.seal(from, &frame).unwrap();
    assert!(!sealed.windows(8).any(|bytes| bytes == b"password"));
    assert!(seal.open(from, &sealed).unwrap().0 == frame);
    assert!(seal.open(crate::Process { node: N2, ..from }, &sealed).is_none());
    assert!(Seal::new(&keyring(1), "b").open(from, &sealed).is_none());
    for at in 0..sealed.len() {
        let mut damaged = sealed.to_vec();
        damaged[at] ^= 1;
        assert!(seal.open(from, &damaged).is_none() && seal.open(from, &sealed[..at]).is_none());
    }
    let mut peers = Peers::default();
    peers.set_members(&[from].into());
    assert!(peers.accept(from, &frame) && !peers.accept(from, &frame));
    assert!(!peers.accept(from, &Frame { incarnation: 6, serial: 2, ..frame }));
}

#[test]
fn a_new_node_is_admitted_once_all_members_have_the_new_list() {
    let mut cluster = Cluster::new(2);
    cluster.model.corosync.reload(list(3));
    cluster.model.start(N3, list(3));
    cluster.run(1000);
    assert_eq!((cluster.state(N1), cluster.state(N3)), ((2, true), (1, false)));
    assert!(cluster.model.adapter(N3).unwrap().stats(Duration::ZERO).is_unlisted);
    let new = NodeList { id: ListId { ring: 9, step: 1 }, ..list(3) };
    for node in [N1, N2, N3] {
        assert!(!cluster.has_counted(N1, new.id));
        cluster.model.with(node, |adapter| adapter.set_list(new.clone()));
        cluster.run(100);
    }
    assert!(
        [N1, N2, N3]
            .iter()
            .all(|node| cluster.has_counted(*node, new.id) && cluster.state(*node) == (3, true))
    );
}
