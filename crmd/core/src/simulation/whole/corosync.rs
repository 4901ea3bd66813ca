//! Whole clusters on the Corosync engine: the same faults, work and checks, and the faults of Corosync itself.

use std::time::Duration;

use crm_corosync_engine::Timing;

use super::super::migrations::send_to;
use super::super::scenario::Arrival;
use super::super::world::{Flaw, some_variant};
use super::*;
use crate::controller::facts;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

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
    run.w.clocks_jump = run.w.draw("jumping clocks", 4) == 0;
    for round in 0..10 {
        run.w.begin_step(&format!("work {round}"));
        run.work();
        run.w.begin_step(&format!("fault {round}"));
        if run.w.random(4) == 0 {
            run.corosync_fault()
        } else {
            run.fault()
        }
        let pause = run.w.draw("pauses", 3 * token);
        run.w.run_for(pause);
        if round == 6 {
            run.w.await_corosync();
            run.check_progress();
        }
    }
    run.w.await_corosync();
    run.w.begin_step("final checks");
    run.recover();
    if has_usable_fencing(scenario, &run.w) {
        run.check_restart();
        run.check_commands();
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
    let mut w = start(Scenario::new(2, Quorum::TwoNode, Fencing::Sbd), 1, 3000, None).w;
    w.self_fencing.no_disk.insert(N2);
    w.split(&[N2]);
    w.run_to("the view is withheld", |w| w.withholds_view(N2));
    w.run_to("that ends", |w| !w.withholds_view(N2));
    assert!(!w.is_up(N2) && w.seen.count("self-fencing") == 1);
    w.run_to("the failover", |w| SERVICES.iter().all(|id| w.runs_where(id) == [N1]));
}

#[test]
fn a_node_without_its_sbd_disk_resets_itself_before_a_minority_that_ignores_quorum_takes_over() {
    let scenario = Scenario { policy: "ignore", ..Scenario::new(2, Quorum::Ffsplit, Fencing::Sbd) };
    let mut w = start(scenario, 1, 3000, None).w;
    assert!(SERVICES.iter().any(|id| w.runs_where(id) == [N2]));
    w.self_fencing.no_disk.insert(N2);
    w.pause_corosync(N1, 60_000);
    w.run_to("the failover", |w| SERVICES.iter().all(|id| w.runs_where(id) == [N1]));
    assert_eq!(w.power_losses(N2), 1);
}

/// The first node has renewed its own lease, and feeds its watchdog until that has expired.
#[test]
fn a_half_that_gets_the_vote_of_the_device_waits_for_the_lease_of_the_other() {
    let mut w = start(Scenario::new(2, Quorum::Ffsplit, Fencing::Sbd), 1, 3000, None).w;
    w.split(&[N2]);
    w.run_to("a node has lost quorum", |w| !w.is_quorate(N1) || !w.is_quorate(N2));
    let (first, second) = if w.is_quorate(N1) { (N1, N2) } else { (N2, N1) };
    w.self_fencing.no_disk.insert(first);
    w.run_to("the first has the vote", |w| w.withholds_view(first));
    w.run_to("the leases of the old view have expired", |w| !w.withholds_view(first));
    assert!(w.is_up(first) && w.is_up(second));
    w.pause_corosync(first, 60_000);
    w.run_to("the second has quorum", |w| w.is_quorate(second));
    assert!(!w.is_up(first));
}

#[test]
fn a_lone_node_whose_disk_lacks_commits_does_not_act_after_a_restart() {
    let run = start(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1, 1000, None);
    races::restart_alone_with_a_failed_disk(run);
}

#[test]
fn a_stalled_daemon_or_a_joint_pause_disturbs_nothing() {
    for (nodes, time) in
        [(&[N1][..], 6_000), (&[N2], 15_000), (&[N1, N2], 20_000), (&[N1, N2], 90_000)]
    {
        let mut w = start(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1, 3000, None).w;
        let before = SERVICES.map(|id| (w.runs_where(id), w.starts(id)));

        for &node in nodes {
            w.pause_machine(node, time);
            if nodes.len() > 1 {
                w.pause_corosync(node, time);
            }
        }
        w.run_for(time + 30_000);

        assert_eq!(
            (SERVICES.map(|id| (w.runs_where(id), w.starts(id))), w.fencings),
            (before, 0),
            "{time} ms"
        );
    }
}

#[test]
fn the_last_node_continues_after_a_stop_and_start_of_only_its_daemon() {
    let mut w = start(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1, 3000, None).w;
    w.stop(N2);
    w.run_to("n2 has left", |w| !w.is_up(N2));
    w.crash(N2);
    w.run_for(15_000);
    w.stop(N1);
    w.run_to("n1 has left", |w| !w.is_up(N1));

    w.boot(N1);
    w.run_for(30_000);

    assert_eq!((w.runs_where("a"), w.fencings), (vec![N1], 1), "{:?}", w.troubles_of(N1));
}

/// Its Corosync has kept its quorum, but the peer has continued without it.
#[test]
fn the_first_node_to_stop_does_not_fence_its_peer_when_it_starts_behind_a_cut() {
    let mut w = start(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1, 3000, None).w;
    w.stop(N2);
    w.run_to("n2 has left", |w| !w.is_up(N2));
    w.split(&[N2]);
    w.run_for(15_000);

    w.boot(N2);
    w.run_for(120_000);

    assert_eq!((w.runs_where("a"), w.fencings), (vec![N1], 0), "{:?}", w.troubles_of(N2));
}

/// The node is cut off as it is removed, and is in the view again before it has learned of that.
#[test]
fn a_removal_survives_the_return_of_the_removed_node() {
    for seed in 0..4 {
        let mut run = start(Scenario::new(3, Quorum::TwoNode, Fencing::Power), seed, 1000, None);
        let w = &mut run.w;
        w.fencing_works = false;
        w.remove_node(N1, N3);
        w.run_to("the removal is in progress", |w| w.is_changing_list(N1));
        w.run_for(5 * seed);
        w.split(&[N3]);
        w.run_to("n3 is no longer listed", |w| !w.listed().contains(&N3));
        w.run_for(3_000);
        w.merge_all();
        if seed % 2 == 1 {
            w.restart_daemon(N2);
        }
        w.run_for(3_000);
        run.recover();
    }
}

#[test]
fn a_node_that_has_never_started_can_be_removed() {
    let scenario = Scenario { spares: 1, ..Scenario::new(2, Quorum::TwoNode, Fencing::Power) };
    let mut run = start(scenario, 1, 1000, None);
    let w = &mut run.w;
    w.add_node(N1);
    w.run_to("n3 is listed", |w| w.listed().contains(&N3));
    w.run_for(5_000);
    let id = w.remove_node(N1, N3);
    w.run_to("the removal is acknowledged", |w| w.acknowledged(id));
    let id = run.commit(N2);
    run.w.run_to("a commit by the new list", |w| w.acknowledged(id));
    run.recover();
}

#[test]
fn a_removal_that_only_the_removed_node_knows_of_can_be_completed() {
    some_variant(0..60, |after| {
        let mut run = start(Scenario::new(2, Quorum::TwoNode, Fencing::Power), after, 1000, None);
        let w = &mut run.w;
        w.remove_node(N1, N2);
        w.run_to("the removal is in progress", |w| w.is_changing_list(N1));
        w.run_for(after);
        w.hang(N1);
        if !w.gets_to(500, |w| !w.listed().contains(&N2)) || !w.is_changing_list(N1) {
            return false;
        }
        [N1, N2].into_iter().for_each(|node| w.crash(node));
        run.recover();
        true
    });
}

#[test]
fn a_node_that_joins_and_clears_its_sbd_slot_is_not_reported_as_fenced() {
    let mut w = start(Scenario::new(3, Quorum::Majority, Fencing::Sbd), 1, 1000, None).w;
    w.stop(N3);
    w.run_to("n3 has left", |w| !w.is_up(N3));
    w.run_for(3_000);
    let id = w.request_fencing(N1, N3, "reboot");
    w.run_to("the message is on the disk", |w| !w.fence_calls.is_empty());
    w.boot(N3);
    w.run_to("n3 has joined", |w| w.is_quorate(N3));
    w.run_to("the answer", |w| w.answers.contains_key(&id));
    assert!(!w.acknowledged(id) || w.power_losses(N3) > 0);
}

#[test]
fn a_new_daemon_without_quorum_stops_its_resources_once_corosync_has_formed_its_ring() {
    let scenario = Scenario { clone: true, ..Scenario::new(5, Quorum::Majority, Fencing::Power) };
    let mut w = start(scenario, 1, 4000, None).w;
    w.fencing_works = false;
    w.split(&[N1, N2]);
    w.kill_only_the_daemon(N2);
    w.crash_corosync(N1);
    w.run_for(15_000);
    w.boot(N1);
    // The only other Corosync that it reaches fails just before its `dc-deadtime` ends.
    w.run_for(17_900);
    w.crash(N2);
    w.run_for(7_500);
    assert!(w.awaits_corosync(N1) && w.runs_where("p").contains(&N1));
    w.run_to("the new ring", |w| !w.awaits_corosync(N1));
    w.run_for(1_000);
    assert!(!w.runs_where("p").contains(&N1));
}

/// With `ffsplit`, a pause of the other node's Corosync moves the vote of the device.
#[test]
fn a_new_daemon_keeps_its_resources_while_its_view_with_quorum_is_withheld() {
    let scenario = Scenario { clone: true, ..Scenario::new(2, Quorum::Ffsplit, Fencing::Sbd) };
    let mut w = start(scenario, 1, 3000, None).w;
    w.fencing_works = false;
    w.split(&[N2]);
    w.crash(N2);
    w.run_for(10_000);
    w.start_outside_cluster(N2, "p");
    w.boot(N2);
    w.run_for(10_000);
    assert!(!w.is_quorate(N2) && !w.awaits_corosync(N2));
    w.pause_corosync(N1, 60_000);
    w.run_to("the view is withheld", |w| w.withholds_view(N2));
    w.run_to("n2 has quorum", |w| w.is_quorate(N2));
    assert!(w.runs_where("p").contains(&N2));
}

/// Corosync may still deliver the messages of a node that is cut off to that node. The hypervisors reach each other.
#[test]
fn a_migration_of_which_only_its_source_knows_is_not_begun() {
    some_variant(0..20, |seed| {
        let scenario = Scenario::new(3, Quorum::Majority, Fencing::Power);
        let mut run =
            start(Scenario { migration: Some(Arrival::Early), ..scenario }, seed, 3000, None);
        let w = &mut run.w;
        let source = w.coordinator_id();
        w.change(source, |configuration| send_to(configuration, source));
        w.rest();
        w.split(&[source]);
        w.change(source, |configuration| send_to(configuration, NodeId(1 + source.0 % 3)));
        let is_ordered = |w: &World| {
            facts::migrations::all(w.controller_of(source).replica().cib()).next().is_some()
        };
        if !w.gets_to(1_000, is_ordered) {
            return false;
        }
        w.run_for(1_000);
        assert_eq!(w.runs_where("vm"), [source]);
        w.run_to("the failover", |w| w.runs_where("vm").iter().any(|node| *node != source));
        run.recover();
        true
    });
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
