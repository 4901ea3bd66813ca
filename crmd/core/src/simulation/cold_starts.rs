//! What a cluster still knows after all its daemons have stopped, and how its last node starts.

use crm_core::model::status;

use super::chaos::Run;
use super::scenario::{Arrival, Fencing, Quorum, Scenario};
use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
/// Longer than a cold start waits for absent nodes.
const LONG: u64 = 45_000;

fn stop(w: &mut World, node: NodeId) {
    w.stop(node);
    w.run_for(3_000);
    assert!(!w.is_up(node));
}

#[test]
fn a_removed_node_is_fenced_after_a_cold_start() {
    let mut w =
        Scenario { slow_stop: true, ..Scenario::new(3, Quorum::TwoNode, Fencing::Power) }.build(1);
    let removed = w.location("d");
    let others: Vec<NodeId> = w.listed().into_iter().filter(|node| *node != removed).collect();
    w.fencing_works = false;
    let id = w.remove_node(others[0], removed);
    w.run_for(1_000);
    assert!(w.acknowledged(id));
    w.freeze_machine(removed);
    w.run_for(8_000);
    others.iter().for_each(|node| w.crash(*node));
    others.iter().for_each(|node| w.boot(*node));
    w.run_for(LONG);
    assert_eq!(w.runs_where("d"), [removed]);
    w.fencing_works = true;
    w.run_for(LONG);
    assert!(w.fenced.contains(&removed) && w.running("d") == 1, "{:?}", w.troubles());

    let fencings = w.fencings;
    others.iter().for_each(|node| w.crash(*node));
    others.iter().for_each(|node| w.boot(*node));
    w.run_for(LONG);
    assert_eq!((w.fencings, w.running("d")), (fencings, 1), "it is forgotten once it is fenced");
}

#[test]
fn the_last_node_does_not_fence_a_peer_that_has_stopped_cleanly() {
    for (first, last) in [(N2, N1), (N1, N2)] {
        let mut w = Scenario::new(2, Quorum::TwoNode, Fencing::Power).build(1);
        w.run_for(10_000);
        [first, last].into_iter().for_each(|node| stop(&mut w, node));
        w.boot(last);
        w.run_for(LONG);
        assert_eq!((w.fencings, w.running("a")), (0, 0));
        let troubles = w.troubles_of(last);
        assert!(troubles.iter().any(|text| text.contains("clearstate")), "{troubles:?}");
        w.confirm_off(first);
        w.run_for(LONG);
        assert_eq!((w.fencings, w.runs_where("a")), (0, vec![last]));
    }
}

/// Clusters without fencing in which a node that boots alone may start resources.
fn starting_alone() -> [Scenario; 3] {
    [
        Scenario { policy: "ignore", ..Scenario::new(2, Quorum::TwoNode, Fencing::Off) },
        Scenario { policy: "ignore", ..Scenario::new(3, Quorum::Majority, Fencing::Off) },
        Scenario::new(2, Quorum::TwoNodeWithoutWaiting, Fencing::Off),
    ]
}

#[test]
fn a_node_that_boots_behind_a_slow_switch_port_starts_no_second_copy() {
    for scenario in starting_alone() {
        let mut w = scenario.build(1);
        stop(&mut w, N2);
        w.rest();
        let starts = w.starts("a");

        w.split(&[N2]);
        w.boot(N2);
        w.run_for(18_000);
        assert_eq!(w.starts("a"), starts, "{scenario:?}");

        w.merge_all();
        w.run_for(LONG);
        assert_eq!(w.running("a"), 1, "{scenario:?}");
    }
}

#[test]
fn a_node_that_may_start_alone_does_so_after_dc_deadtime() {
    for scenario in starting_alone() {
        let mut w = scenario.build(1);
        w.listed().into_iter().for_each(|node| w.crash(node));

        w.boot(N1);
        w.run_for(19_000);
        assert_eq!(w.running("a"), 0, "{scenario:?}");

        w.run_for(4_000);
        assert_eq!(w.runs_where("a"), [N1], "{scenario:?}");
    }
}

/// A pair whose fence device answers status queries.
fn pair_with_status() -> Run {
    let mut run = Run::new(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1);
    interruptions::use_agent_with_status(&mut run.w);
    run
}

#[test]
fn a_node_that_boots_alone_waits_even_if_its_peer_is_off() {
    let histories: [fn(&mut World); 3] = [|w| w.crash(N1), |w| w.crash(N2), |w| stop(w, N2)];
    for history in histories {
        let mut w = pair_with_status().w;
        history(&mut w);
        w.run_for(10_000);
        [N1, N2].into_iter().for_each(|node| w.crash(node));
        let fencings = w.fencings;
        w.boot(N1);
        w.run_for(LONG);
        assert_eq!((w.is_quorate(N1), w.fencings, w.running("a")), (false, fencings, 0));
        let troubles = w.troubles_of(N1);
        assert!(troubles.iter().any(|text| text.contains("clearstate n2")), "{troubles:?}");
    }
}

#[test]
fn a_node_that_fails_after_it_has_announced_a_restart_is_fenced_soon() {
    let scenario = Scenario::new(3, Quorum::TwoNode, Fencing::Power);
    let mut w = Scenario { migration: Some(Arrival::Late), ..scenario }.build(1);
    let source = w.location("vm");
    let target = if source == N1 { N2 } else { N1 };
    // The running agent keeps the daemon in the ring.
    w.change(source, |configuration| migrations::send_to(configuration, target));
    w.run_for(400);
    w.announce_restart(source);
    w.run_for(100);
    assert_eq!(status::away(w.coordinator().replica().cib()).count(), 1);
    w.crash(source);
    w.run_for(12_000);
    assert!(w.fenced.contains(&source));
    assert_eq!(w.runs_where("vm"), [target]);
}

/// The first node is fenced. The second one fails later, after `before_failure`, and the first continues without it.
fn continue_without_last_node(before_failure: fn(&mut World)) -> Run {
    let mut run = pair_with_status();
    let w = &mut run.w;
    w.crash(N1);
    w.run_for(10_000);
    before_failure(w);
    w.crash(N2);
    w.boot(N1);
    w.run_for(3_000);
    w.safety.give_up_commits();
    w.confirm_off(N2);
    w.run_for(5_000);
    assert_eq!(w.runs_where("a"), [N1]);
    run
}

#[test]
fn the_last_node_rejoins_a_peer_that_has_continued_without_it() {
    let histories: [fn(&mut World); 3] = [
        |_| {},
        |w| {
            w.crash(N2);
            w.boot(N2);
            w.run_for(3_000);
        },
        |w| {
            for _ in 0..3 {
                w.crash(N2);
                w.boot(N2);
                w.run_for(3_000);
                w.confirm_off(N1);
                w.run_for(5_000);
                assert_eq!(w.runs_where("a"), [N2]);
            }
        },
    ];
    for (history, commits) in histories.into_iter().flat_map(|h| [(h, false), (h, true)]) {
        let mut run = continue_without_last_node(history);
        let commit = commits.then(|| run.commit(N1));
        let w = &mut run.w;
        w.run_for(1_000);
        assert!(commit.is_none_or(|id| w.acknowledged(id)));
        let fencings = w.fencings;
        w.boot(N2);
        w.run_for(LONG);
        assert_eq!((w.troubles(), w.fencings), (vec![], fencings));
        assert_eq!(w.who_has("k0").len(), if commits { 2 } else { 0 });
        w.crash(N1);
        w.run_for(LONG);
        assert_eq!(w.runs_where("a"), [N2]);
    }
}
