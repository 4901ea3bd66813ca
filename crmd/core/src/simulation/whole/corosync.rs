//! Whole clusters on the Corosync engine: the same faults, work and checks, and the faults of Corosync itself.

use std::time::Duration;

use crm_cpg::Timing;

use super::super::world::Flaw;
use super::*;

const SEEDS: std::ops::Range<u64> = 0..40;
/// What both Corosync and the adapter's own count support.
const SUPPORTED: [Quorum; 7] = {
    use Quorum::*;
    [Majority, TwoNode, TwoNodeWithoutWaiting, WaitForAll, Weighted, TieBreaker, Ffsplit]
};

fn timing(token: u64) -> Timing {
    let token = Duration::from_millis(token);
    Timing { token, consensus: token * 6 / 5, device: Duration::ZERO }
}

/// A scenario with fencing, and Corosync's `token`: its default, or a short one.
fn draw(seed: u64) -> (Scenario, u64) {
    let fits = |scenario: &Scenario| {
        scenario.fencing != Fencing::Off && SUPPORTED.contains(&scenario.quorum)
    };
    let scenario = (0..).map(|attempt| Scenario::draw(seed << 8 | attempt)).find(fits).unwrap();
    (scenario, if seed.is_multiple_of(3) { 1000 } else { 3000 })
}

fn start(scenario: Scenario, seed: u64, token: u64, flaw: Option<Flaw>) -> Run {
    let w = scenario.build_with(seed, |w| {
        w.use_corosync(timing(token), flaw);
        // Nodes that have not met yet would look as if they were at rest.
        w.start_all();
        w.run_for(token);
    });
    Run {
        w,
        scenario,
        commits: Vec::new(),
        ticket: None,
        tickets_overlap: false,
        ticket_alone_at: None,
    }
}

impl Run {
    fn corosync_fault(&mut self) {
        let node = self.any_node();
        let name = match self.w.random(6) {
            0 | 1 => {
                let time = self.w.random(40_000);
                let node = self.w.runs_where("a").first().copied().unwrap_or(node);
                self.w.pause_corosync(node, time);
                self.w.run_for(time);
                "Corosync paused"
            }
            2 => {
                self.w.crash_corosync(node);
                "Corosync crashes"
            }
            3 => {
                self.w.listed().into_iter().for_each(|node| self.w.crash(node));
                self.w.start_all();
                "power loss of all nodes"
            }
            _ => {
                self.w.split(&[node]);
                for node in self.w.listed() {
                    if self.w.is_up(node) {
                        self.commit(node);
                    }
                }
                "commits while a ring ends"
            }
        };
        self.w.trace(node, format_args!("fault: {name}"));
        self.w.seen.note(format!("fault: {name}"));
    }
}

fn life(seed: u64, flaw: Option<Flaw>) -> Coverage {
    let (scenario, token) = draw(seed);
    let mut run = start(scenario, seed, token, flaw);
    run.w.trace(NodeId(1), format_args!("{scenario:?}, token {token}"));
    run.w.clocks_jump = run.w.random(4) == 0;
    for round in 0..10 {
        run.work();
        if run.w.random(4) == 0 {
            run.corosync_fault()
        } else {
            run.fault()
        }
        let pause = run.w.random(3 * token);
        run.w.run_for(pause);
        // The check allows for a silence of 3 s.
        if round == 6 && run.w.engine_delay() < 3_000 {
            run.w.await_corosync();
            run.check_progress();
        }
    }
    run.w.await_corosync();
    run.recover();
    if has_usable_fencing(scenario, &run.w) {
        run.check_restart();
        match run.w.random(5) {
            0 => run.check_maintenance(),
            _ => run.check_failover(),
        }
    }
    run.w.await_corosync();
    run.w.seen
}

#[test]
fn one_of_two_nodes_without_its_sbd_disk_resets_itself_while_its_view_is_withheld() {
    for seed in [50465, 53360] {
        life(seed, None);
    }
}

#[test]
fn a_lone_node_whose_disk_lacks_commits_does_not_act_after_a_restart() {
    life(54806, None);
}

/// The removed node is in the view again (two seeds), has never started, or alone knows that it is removed.
#[test]
fn a_removal_survives_faults() {
    for seed in [50062, 54533, 54332, 53474] {
        life(seed, None);
    }
}

#[test]
fn a_node_that_joins_and_clears_its_sbd_slot_is_not_reported_as_fenced() {
    life(50329, None);
}

#[test]
fn clusters_on_corosync_survive_random_faults() {
    let runs = seeds::run(SEEDS, 10, |seed| life(seed, None));
    let (total, count) = (Coverage::sum(&runs.results), runs.results.len() as u64);
    println!("{total}");
    let weaknesses = ["silent gap", "dropped message", "ring ID went back", "late verdict"];
    let missing = weaknesses.iter().find(|name| total.count(&format!("corosync: {name}")) == 0);
    assert!(count < SEEDS.end || missing.is_none(), "never drawn: {missing:?}");
}

/// One of the first seeds that can show the flaw fails with this symptom, and passes without the flaw.
fn finds(flaw: Flaw, symptom: &str, can_show: fn(&Scenario, u64) -> bool) {
    let shows = |seed: &u64| {
        seeds::failure(|| life(*seed, Some(flaw))).is_some_and(|text| text.contains(symptom))
    };
    let seed = (0..).filter(|seed| can_show(&draw(*seed).0, draw(*seed).1)).take(40).find(shows);
    let Some(seed) = seed else { panic!("{flaw:?} is not found") };
    println!("{flaw:?}: seed {seed}");
    life(seed, None);
}

#[test]
fn planted_gaps_that_stay_silent() {
    finds(Flaw::NoEcho, "silent gap", |scenario, _| scenario.nodes == 3);
}

#[test]
fn planted_ring_ids_of_corosync() {
    finds(Flaw::CorosyncRingIds, "goes from", |scenario, _| scenario.nodes == 3);
}

#[test]
fn planted_quorum_without_a_lease() {
    finds(Flaw::NoLease, "stale quorum", |scenario, _| scenario.nodes == 3);
}

/// Under other policies the isolated node stops its resources before its watchdog expires.
#[test]
fn planted_views_that_do_not_wait_for_watchdogs() {
    finds(Flaw::NoWait, "R1/R2", |scenario, token| {
        (scenario.nodes, scenario.fencing, scenario.policy, token)
            == (3, Fencing::Watchdog, "freeze", 3000)
    });
}

#[test]
fn planted_verdict_of_an_earlier_ring() {
    finds(Flaw::StaleVerdict, "has not given it", |scenario, _| {
        (scenario.nodes, scenario.quorum) == (2, Quorum::Ffsplit)
    });
}

#[test]
fn planted_quorum_of_nodes_without_daemons() {
    finds(Flaw::VerdictAlone, "a minority of daemons", |scenario, _| scenario.nodes == 3);
}

#[test]
fn nothing_is_managed_without_fencing() {
    let mut w = start(Scenario::new(3, Quorum::Majority, Fencing::Power), 1, 1000, None).w;
    let set_fencing = |w: &mut World, node, value| {
        w.change(node, |configuration| set_property(configuration, "stonith-enabled", Some(value)));
        w.rest();
    };
    let node = w.location("a");
    let other = NodeId(1 + node.0 % 3);
    set_fencing(&mut w, other, "false");
    assert!(
        w.troubles().iter().any(|text| text.starts_with("resources are not managed")),
        "{:?}",
        w.troubles()
    );
    // Any start or stop now violates an invariant.
    w.maintenance = true;
    w.split(&[node]);
    w.run_for(60_000);
    assert_eq!((w.runs_where("a"), w.fencings), (vec![node], 0));
    w.maintenance = false;
    set_fencing(&mut w, other, "true");
    assert!(w.fenced.contains(&node));
    w.all_run_once(&SERVICES);
}
