//! Nodes that join and are removed, entries of machines that are not members, and requests for fencing that meet.

use crm_core::cib::Element;

use super::chaos::Run;
use super::scenario::{Fencing, Quorum, Scenario};
use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

/// Three nodes, the one that runs `d`, and another one.
fn three(fencing: Fencing) -> (World, NodeId, NodeId) {
    let w = Scenario { slow_stop: true, ..Scenario::new(3, Quorum::TwoNode, fencing) }.build(1);
    let active = w.location("d");
    (w, active, if active == N1 { N2 } else { N1 })
}

#[test]
fn a_node_that_cannot_be_fenced_is_not_removed_or_deleted() {
    let (mut w, lost, other) = three(Fencing::Power);
    w.fencing_works = false;
    w.freeze_machine(lost);
    w.run_for(5_000);
    let requests = [w.remove_node(other, lost), w.delete_entry(other, lost)];
    w.run_for(5_000);
    assert_eq!(requests.map(|id| w.answers[&id]), [false, false]);
    assert_eq!(w.runs_where("d"), [lost]);
    w.crash(lost);
    w.confirm_off(lost);
    w.rest();
    let id = w.remove_node(other, lost);
    w.rest();
    assert!(w.acknowledged(id) && w.listed().len() == 2);
}

#[test]
fn a_removed_node_that_is_lost_during_its_handover_is_fenced() {
    let (mut w, removed, other) = three(Fencing::Power);
    w.fencing_works = false;
    let id = w.remove_node(other, removed);
    w.run_for(1_000);
    assert!(w.acknowledged(id));
    w.freeze_machine(removed);
    w.run_for(5_000);
    // A new daemon does not find the node in cluster.conf.
    w.restart_daemon(other);
    w.run_for(5_000);
    assert_eq!(w.runs_where("d"), [removed]);
    w.fencing_works = true;
    w.rest();
    assert!(w.fenced.contains(&removed) && w.running("d") == 1);
}

#[test]
fn a_lost_node_that_is_deleted_from_the_file_stays_unclean_after_a_power_loss() {
    let (mut w, ..) = three(Fencing::Power);
    let lost = NodeId(3);
    w.fencing_works = false;
    w.freeze_machine(lost);
    w.run_for(5_000);
    for node in [N1, N2] {
        w.edit_conf(node, world::cluster_conf(&[1, 1], "two_node: 1"));
        w.crash(node);
    }
    [N1, N2].into_iter().for_each(|node| w.boot(node));
    w.run_for(30_000);
    assert!(w.is_quorate(N1) && w.runs_on(N1).iter().chain(&w.runs_on(N2)).all(|it| it == "fence"));
    let deletion = w.delete_entry(N1, lost);
    w.run_for(1_000);
    assert!(!w.answers[&deletion]);
    w.crash(lost);
    w.confirm_off(lost);
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn a_removal_that_leaves_two_nodes_with_only_watchdogs_is_refused() {
    let (mut w, removed, other) = three(Fencing::Watchdog);
    let id = w.remove_node(other, removed);
    w.rest();
    assert_eq!((w.answers[&id], w.listed().len()), (false, 3));
}

#[test]
fn two_node_applies_after_a_removal_and_ends_with_a_join() {
    let (mut w, removed, other) = three(Fencing::Off);
    w.remove_node(other, removed);
    w.run_for(10_000);
    let active = w.location("a");
    w.split(&[active]);
    w.run_for(20_000);
    assert_eq!(w.runs_where("a"), [active]);

    for fencing in [Fencing::Off, Fencing::Watchdog] {
        let scenario = Scenario { spares: 1, ..Scenario::new(2, Quorum::TwoNode, fencing) };
        let mut w = scenario.build(1);
        w.add_node(N1);
        w.run_for(1_000);
        w.heal_and_rest();
        w.run_for(2_000);
        w.crash(w.location("a"));
        w.run_for(scenario.failover_bound());
        assert_eq!(w.running("a"), 1, "{fencing:?}: {:?}", w.troubles());
    }
}

#[test]
fn a_node_that_missed_two_removals_commits_with_the_remaining_one() {
    let mut run = Run::new(Scenario::new(4, Quorum::TwoNode, Fencing::Power), 1);
    let away = NodeId(3);
    run.w.crash(away);
    run.w.run_for(5_000);
    for removed in [N1, NodeId(4)] {
        let id = run.w.remove_node(N2, removed);
        run.w.run_for(5_000);
        assert!(run.w.acknowledged(id), "{removed}: {:?}", run.w.troubles());
    }
    run.w.boot(away);
    run.w.run_for(3_000);
    for node in [N2, away] {
        let id = run.commit(node);
        run.w.run_for(500);
        assert!(run.w.acknowledged(id), "{node}: {:?}", run.w.troubles());
    }
    assert!(run.w.lists_agree());
}

#[test]
fn a_node_that_missed_the_change_to_two_nodes_has_no_quorum_alone() {
    let mut w = Scenario::new(3, Quorum::TwoNode, Fencing::Power).build(1);
    let away = NodeId(3);
    w.crash(away);
    w.run_for(5_000);
    w.remove_node(N2, N1);
    w.run_for(5_000);
    // It hears the electorate in a probe, but its main loop never gets the list.
    w.boot(away);
    w.hang(away);
    w.run_for(200);
    w.split(&[away]);
    w.restart_daemon(away);
    w.run_for(2_000);
    assert!(w.is_up(away) && !w.is_quorate(away));
}

#[test]
fn a_commit_is_answered_when_the_peer_is_lost_during_its_removal() {
    let mut asked = 0;
    for after in (0..200).step_by(20) {
        let mut run = Run::new(Scenario::new(2, Quorum::TwoNode, Fencing::Sbd), 1);
        run.w.remove_node(N1, N2);
        run.w.run_for(after);
        run.w.split(&[N2]);
        run.w.run_for(3_000);
        // Each node may have fenced the other.
        if run.w.is_up(N1) {
            let id = run.commit(N1);
            run.w.run_for(500);
            assert!(run.w.answers.contains_key(&id), "cut after {after} ms");
            asked += 1;
        }
    }
    assert!(asked > 0);
}

#[test]
fn a_removal_that_expected_votes_would_leave_without_quorum_is_refused() {
    let mut w = Scenario::new(2, Quorum::Downscale, Fencing::Power).build(1);
    let id = w.remove_node(N2, N1);
    w.run_for(5_000);
    assert_eq!((w.answers.get(&id), w.listed().len()), (Some(&false), 2));
}

#[test]
fn the_entry_of_a_machine_that_is_not_listed_gets_nobody_fenced() {
    let (mut w, ..) = three(Fencing::Power);
    let id = w.change(N1, |configuration| {
        for (id, name) in [("9", "old"), ("imported", "older")] {
            configuration
                .child_or_insert("nodes")
                .push(Element::new("node").with("id", id).with("uname", name));
        }
    });
    w.rest();
    w.break_resource("a");
    w.run_for(3_000);
    assert!(w.acknowledged(id) && w.fence_calls.is_empty() && w.running("a") == 1);
}

#[test]
fn fencing_and_unfencing_each_get_their_own_result() {
    for (broken, expected) in [("off", [false, true]), ("on", [true, false])] {
        let (mut w, target, other) = three(Fencing::Power);
        w.broken_calls.insert(("fence", broken));
        let requests = ["off", "on"].map(|action| w.request_fencing(other, target, action));
        w.run_for(5_000);
        assert_eq!(requests.map(|id| w.answers[&id]), expected, "{broken} fails");
    }
}

#[test]
fn half_of_the_nodes_commit_once_the_other_half_is_fenced() {
    for (nodes, quorum) in [(2, Quorum::Ffsplit), (4, Quorum::TieBreaker), (4, Quorum::Ffsplit)] {
        let mut run = Run::new(Scenario::new(nodes, quorum, Fencing::Power), 1);
        (nodes / 2 + 1..=nodes).for_each(|node| run.w.crash(NodeId(node)));
        run.w.run_for(20_000);
        let id = run.commit(N1);
        run.w.run_for(500);
        assert!(run.w.acknowledged(id), "{nodes} nodes, {quorum:?}: {:?}", run.w.troubles());
    }
}
