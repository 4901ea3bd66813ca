use super::*;

const HOUR: u64 = 3_600_000;
const EPOCH: u64 = 1_800_000_000_000;

struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }

    fn offset(&mut self) -> u64 {
        EPOCH + self.below(2000) * HOUR / 100
    }
}

struct Node {
    history: Recorded,
    /// Its wall clock shows the true time plus this.
    offset: u64,
    started: u64,
}

/// Nodes that record events with the IDs 1, 2, ... in their true order.
struct Cluster {
    random: Random,
    nodes: Vec<Node>,
    now: u64,
    /// By ID, less one.
    true_times: Vec<u64>,
}

impl Cluster {
    fn new(seed: u64, size: usize) -> Cluster {
        let mut random = Random(seed);
        let node = |n| Node {
            history: Recorded { node: format!("n{n}"), events: Vec::new() },
            offset: random.offset(),
            started: 0,
        };
        Cluster { nodes: (0..size).map(node).collect(), random, now: 1, true_times: Vec::new() }
    }

    /// Each of `nodes` records one event, up to 10 ms late. Its cause is any earlier event.
    fn record(&mut self, nodes: &[usize], code: Code) {
        self.now += 11 + [0, 30, 5000][self.random.below(3) as usize];
        let count = self.true_times.len() as u64;
        let causes = Vec::from_iter((count > 0).then(|| count - self.random.below(count.min(20))));
        self.true_times.push(self.now);
        for node in nodes {
            let (now, node) = (self.now + self.random.below(10), &mut self.nodes[*node]);
            node.history.events.push(Event {
                id: count + 1,
                causes: causes.clone(),
                time_ms: now + node.offset,
                uptime_ms: now - node.started,
                ..Event::new(code, "", String::new())
            });
        }
    }

    fn together(&mut self) {
        let all = Vec::from_iter(0..self.nodes.len());
        (0..4).for_each(|_| self.record(&all, Code::Result));
    }

    /// A partition, in which one node may reboot or one clock may jump.
    fn fault(&mut self) {
        let size = self.nodes.len() as u64;
        let sides: Vec<u64> = (0..size).map(|_| self.random.below(3)).collect();
        let (victim, at) = (self.random.below(size) as usize, self.random.below(12));
        for step in 0..12 {
            if step == at {
                self.nodes[victim].offset = self.random.offset();
                if self.random.below(2) == 0 {
                    self.now += self.random.below(HOUR);
                    self.nodes[victim].started = self.now;
                    self.record(&[victim], Code::Started);
                }
            }
            let side = sides[self.random.below(size) as usize];
            self.record(
                &Vec::from_iter((0..sides.len()).filter(|n| sides[*n] == side)),
                Code::Result,
            );
        }
    }

    fn merged(&self) -> Merged {
        let mut histories = self.nodes.iter().map(|node| node.history.clone());
        merge(histories.next().unwrap(), histories.collect())
    }
}

#[test]
fn skewed_clocks_jumps_partitions_and_reboots_keep_the_true_order_and_times() {
    for seed in 0..100 {
        let mut cluster = Cluster::new(seed, 2 + seed as usize % 4);
        cluster.together();
        for _ in 0..6 {
            cluster.fault();
            cluster.together();
        }
        let entries = cluster.merged().entries;
        assert_eq!(entries.len(), cluster.true_times.len(), "seed {seed}");
        let position: BTreeMap<u64, usize> =
            entries.iter().map(|it| it.event.id).zip(0..).collect();
        for Node { history, .. } in &cluster.nodes {
            assert!(history.events.iter().map(|it| position[&it.id]).is_sorted(), "seed {seed}");
            let has = |entry: &&Entry| entry.recorded_by.contains(&history.node);
            assert_eq!(entries.iter().filter(has).count(), history.events.len(), "seed {seed}");
        }
        assert!(entries.is_sorted_by_key(|entry| entry.event.time_ms), "seed {seed}");
        let (mut latest, mut previous_error) = (0, None);
        for Entry { event, uncertainty_ms, .. } in &entries {
            assert!(
                event.causes.iter().all(|it| position[it] < position[&event.id]),
                "seed {seed}"
            );
            let true_time = cluster.true_times[event.id as usize - 1];
            // The asked node itself records up to 10 ms late, also the anchors across each of its six reboots.
            let error = (true_time + cluster.nodes[0].offset) as i64 - event.time_ms as i64;
            let uncertainty = uncertainty_ms.unwrap();
            assert!(
                error.unsigned_abs() <= uncertainty + 70 && uncertainty < 1000,
                "seed {seed}: {error} {uncertainty}"
            );
            if let Some((previous, slack)) = previous_error.replace((error, uncertainty)) {
                assert!(
                    error.abs_diff(previous) <= uncertainty + slack + 20,
                    "seed {seed}: {event:?}"
                );
            }
            assert!(true_time + 100 >= latest, "seed {seed}: {event:?} is out of order");
            latest = latest.max(true_time);
        }
    }
}

/// Events from their IDs, wall clocks and uptimes.
fn history(node: &str, events: &[(u64, u64, u64)]) -> Recorded {
    let event = |&(id, time_ms, uptime_ms): &(u64, u64, u64)| Event {
        id,
        time_ms,
        uptime_ms,
        ..Event::default()
    };
    Recorded { node: node.into(), events: events.iter().map(event).collect() }
}

fn ids_and_times(merged: &Merged) -> Vec<(u64, u64)> {
    merged.entries.iter().map(|entry| (entry.event.id, entry.event.time_ms)).collect()
}

#[test]
fn a_suspended_machine_keeps_its_times_and_a_clock_that_was_set_back_does_not() {
    let suspended = history("n1", &[(1, EPOCH, 10), (2, EPOCH + 9 * HOUR, HOUR)]);
    assert_eq!(ids_and_times(&merge(suspended, vec![])), [(1, EPOCH), (2, EPOCH + 9 * HOUR)]);
    let set_back = history("n1", &[(1, EPOCH + HOUR, 10), (2, EPOCH, 510)]);
    assert_eq!(ids_and_times(&merge(set_back, vec![])), [(1, EPOCH - 500), (2, EPOCH)]);
}

#[test]
fn a_frozen_machine_and_an_unrelated_clock_are_stated_as_uncertain() {
    let own = history("n1", &[(1, EPOCH, 10), (3, EPOCH + 62_000, 62_010)]);
    let frozen = history("n2", &[(1, 5000, 100), (2, 6500, 1600), (3, 7000, 2100)]);
    let merged = merge(own, vec![frozen, history("n3", &[(4, EPOCH + 9, 9)])]);
    let [_, unrelated, resumed, _] = &merged.entries[..] else { panic!("{merged:?}") };
    assert_eq!((unrelated.event.recorder.as_str(), unrelated.uncertainty_ms), ("n3", None));
    assert!(resumed.event.time_ms == EPOCH + 61_500 && resumed.uncertainty_ms >= Some(60_000));
}

#[test]
fn conflicting_orders_late_causes_and_repeated_ids_lose_nothing() {
    let mut own = history("n1", &[(1, 10, 10), (2, 20, 20), (3, 30, 30), (4, 40, 40), (4, 50, 50)]);
    own.events[2].causes = vec![4, 3, 99];
    let other =
        history("n2", &[(2, 20, 20), (1, 21, 21), (4, 40, 40), (u64::MAX, u64::MAX, u64::MAX)]);
    let ids = Vec::from_iter(merge(own, vec![other]).entries.iter().map(|entry| entry.event.id));
    assert_eq!(ids, [1, 2, 4, 3, 4, u64::MAX]);
}

#[test]
fn events_of_older_releases_are_matched_by_text_and_time() {
    let older = history("n1", &[(0, 1000, 0), (0, 1500, 0), (0, 9000, 0)]);
    let merged = merge(older, vec![history("n2", &[(7, 1003, 3), (8, 1503, 503)])]);
    assert_eq!(ids_and_times(&merged), [(7, 1000), (8, 1500), (0, 9000)]);
}

#[test]
fn a_lost_member_is_missing_until_a_later_event_of_it_is_known() {
    let mut own = history("n1", &[(1, 10, 10), (2, 20, 20), (3, 30, 30)]);
    let lost = Event::new(Code::Lost, "n2", String::new());
    own.events[1] = Event { id: 2, time_ms: 20, uptime_ms: 20, interval_ms: 3000, ..lost };
    let missing = merge(own.clone(), vec![history("n2", &[(1, 99, 5)])]).missing;
    assert_eq!(
        missing,
        [Missing {
            node: "n2".into(),
            reason: "it is unreachable".into(),
            known_until_ms: Some(10)
        }]
    );
    assert_eq!(merge(own, vec![history("n2", &[(1, 99, 5), (3, 119, 25)])]).missing, []);
}
