//! What a partition without quorum stops and moves, in a cluster with fencing.

use crm_core::cib::parse;

use super::chaos::Run;
use super::edits::set_meta;
use super::scenario::{Fencing, Quorum, Scenario};
use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

fn constrain(w: &mut World, constraints: &[&str]) {
    w.change(N1, |configuration| {
        let section = configuration.child_or_insert("constraints");
        constraints.iter().for_each(|text| section.push(parse(text).unwrap()));
    });
    w.rest();
}

const A_ON_N1: &str = "<rsc_location id='a-home' rsc='a' node='n1' score='100'/>";
const B_ON_N2: &str = "<rsc_location id='b-home' rsc='b' node='n2' score='100'/>";
const B_ON_N3: &str = "<rsc_location id='b-first' rsc='b' node='n3' score='200'/>";

#[test]
fn a_stop_does_not_wait_for_a_demotion_or_a_stop_on_a_lost_node() {
    let scenario = Scenario::new(3, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { promotable: true, ..scenario }.build(1);
    let group = "<rsc_location id='g-home' rsc='g' node='n2' score='INFINITY'/>";
    constrain(&mut w, &[A_ON_N1, B_ON_N2, group, "<rsc_order id='a-b' first='a' then='b'/>"]);
    assert!(w.safety.promoted.contains(&N2) && w.runs_where("b") == [N2]);
    assert!(w.runs_where("a") == [N1] && w.runs_where("disk").contains(&N1));
    [N2, N3].into_iter().for_each(|node| w.crash(node));
    w.run_for(5_000);
    assert_eq!(w.runs_on(N1).into_iter().find(|id| id != "fence"), None);
}

#[test]
fn a_clone_stops_although_another_member_cannot_be_fenced() {
    let scenario = Scenario::new(4, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { clone: true, ..scenario }.build(1);
    constrain(&mut w, &[B_ON_N2]);
    (w.fencing_works, w.broken_stop) = (false, Some("b"));
    w.change(N1, |configuration| set_meta(configuration, "b", "target-role", "Stopped"));
    w.run_to("n2 must be fenced", |w| w.fence_calls.iter().any(|call| call.2 == N2));
    assert!(w.runs_where("p").contains(&N1));
    [N3, NodeId(4)].into_iter().for_each(|node| w.crash(node));
    w.run_for(5_000);
    assert!(!w.runs_where("p").contains(&N1));
}

#[test]
fn an_unseen_node_that_could_not_be_fenced_and_joins_with_a_hung_daemon_is_still_unclean() {
    let scenario = Scenario::new(3, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { policy: "freeze", ..scenario }.build(1);
    constrain(&mut w, &[A_ON_N1]);
    w.fencing_works = false;
    w.split(&[N1]);
    [N2, N3].into_iter().for_each(|node| w.crash(node));
    [N2, N3].into_iter().for_each(|node| w.boot(node));
    w.run_for(25_000);
    assert!(!w.fence_calls.is_empty(), "startup fencing was expected");
    w.hang(N1);
    w.merge_all();
    w.run_for(15_000);
    assert_eq!(w.runs_where("a"), [N1]);
}

#[test]
fn a_resource_that_needs_no_quorum_is_not_taken_from_a_lost_node() {
    let mut w = Scenario::new(3, Quorum::Majority, Fencing::Power).build(1);
    w.change(N1, |configuration| set_meta(configuration, "b", "requires", "nothing"));
    w.rest();
    constrain(&mut w, &[B_ON_N2]);
    w.fencing_works = false;
    w.split(&[N1]);
    w.run_for(5_000);
    assert_eq!(w.runs_where("b"), [N2]);
}

/// The majority has seen N3 stop, so it recovers `b` as soon as it has fenced N2.
#[test]
fn a_frozen_minority_moves_nothing_to_a_node_that_has_booted_since() {
    for has_resource in [false, true] {
        let scenario = Scenario::new(5, Quorum::Majority, Fencing::Power);
        let mut w = Scenario { policy: "freeze", clone: true, ..scenario }.build(1);
        constrain(&mut w, &[A_ON_N1, B_ON_N2, B_ON_N3]);
        w.stop(N3);
        w.run_to("n3 has left", |w| !w.is_up(N3) && w.runs_where("b") == [N2]);
        w.fencing_works = false;
        w.split(&[N2, N3]);
        w.run_to("n2 has no quorum", |w| !w.is_quorate(N2));
        w.boot(N3);
        if has_resource {
            w.start_outside_cluster(N3, "p");
        }
        w.run_for(10_000);
        assert!(!w.runs_where("b").contains(&N3));
        assert!(has_resource || w.runs_where("b") == [N2]);
        w.fencing_works = true;
        w.run_to("the recovery", |w| !w.is_up(N2) && w.running("b") == 1);
    }
}

/// Five nodes have lost their power. The first two start behind a cut cable, and the first cannot read the sbd disk.
fn booted_without_sbd_disk(policy: &'static str) -> World {
    let mut w = Scenario { policy, ..Scenario::new(5, Quorum::Majority, Fencing::Sbd) }.build(1);
    constrain(&mut w, &[A_ON_N1]);
    w.listed().into_iter().for_each(|node| w.crash(node));
    w.self_fencing.no_disk.insert(N1);
    w.split(&[N1, N2]);
    [N1, N2].into_iter().for_each(|node| w.boot(node));
    w
}

#[test]
fn a_node_that_has_had_neither_quorum_nor_its_sbd_disk_runs_nothing_and_counts_as_fenced() {
    let mut w = booted_without_sbd_disk("stop");
    w.start_all();
    w.run_for(45_000);
    let id = w.request_fencing(N3, N1, "reboot");
    w.run_to("the answer", |w| w.answers.contains_key(&id));
    assert_eq!((w.acknowledged(id), w.power_losses(N1)), (true, 1));
    assert!(w.runs_on(N1).iter().all(|id| id == "fence"));
}

/// The majority cannot tell that the node has missed its message.
#[test]
fn a_node_that_ignores_quorum_and_never_read_its_sbd_disk_does_not_keep_resources() {
    let mut w = booted_without_sbd_disk("ignore");
    w.run_to("the minority acts", |w| w.runs_where("a") == [N1]);
    w.start_all();
    w.run_for(45_000);
    assert!(w.power_losses(N1) > 1 && w.running("a") == 1);
}

/// They were confirmed as off, and have a majority when they start.
#[test]
fn nodes_that_start_without_the_one_that_has_continued_alone_adopt_its_commits() {
    let scenario =
        Scenario { policy: "ignore", ..Scenario::new(3, Quorum::Majority, Fencing::Power) };
    let mut run = Run::new(scenario, 1);
    run.w.fencing_works = false;
    [N2, N3].into_iter().for_each(|node| run.w.crash(node));
    run.w.run_for(3_000);
    run.w.confirm_truthfully(N1);
    let id = run.commit(N1);
    let w = &mut run.w;
    w.run_to("the commit", |w| w.acknowledged(id));
    w.split(&[N1]);
    w.start_all();
    w.run_to("the others have quorum", |w| w.is_quorate(N2));
    w.run_for(1_000);
    w.heal_and_rest();
    assert_eq!(w.who_has("k0"), [N1, N2, N3]);
}

#[test]
fn a_frozen_minority_recovers_a_resource_on_a_node_that_has_had_quorum() {
    let scenario = Scenario::new(5, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { policy: "freeze", ..scenario }.build(1);
    w.change(N1, |configuration| set_meta(configuration, "a", "migration-threshold", "1"));
    w.rest();
    constrain(&mut w, &[A_ON_N1]);
    w.fencing_works = false;
    w.split(&[N1, N2]);
    w.run_for(3_000);
    w.break_resource("a");
    w.run_to("a has moved", |w| w.runs_where("a") == [N2]);
}

/// The others have seen the node stop. If one of them outlived the reboot of another, they would never fence it.
#[test]
fn nodes_that_a_lone_starter_reboots_do_not_take_it_for_stopped() {
    let plain = Scenario::new(4, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { policy: "ignore", fence_delay: true, ..plain }.build(1);
    let (lone, others, services) = (NodeId(4), [N1, N2, N3], ["a", "b", "c", "d"]);
    w.stop(lone);
    w.run_to("it has stopped", |w| !w.is_up(lone));
    w.rest();
    w.split(&[lone]);
    w.boot(lone);
    // The random simulation tolerates some overlaps under this policy.
    w.safety.checks_stack = false;
    while w.runs_where("a") != [lone] {
        w.run_to("a node is fenced", |w| others.iter().any(|node| !w.is_up(*node)));
        w.run_for(1_000);
        w.start_all();
    }
    w.run_to("the others fence it", |w| !w.is_up(lone));
    w.rest();
    w.all_run_once(&services);
}
