//! What a node does that has lost its peer or has started without it: with a witness's vote, after a restart, or waiting.

use super::chaos::Run;
use super::edits::{request_restart, set_meta, set_node_attribute};
use super::scenario::{Fencing, Quorum, Scenario};
use super::survival::{Answer, answer};
use super::two_nodes::pair;
use super::*;
use crate::controller::Reply;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const LONG: u64 = 45_000;

fn with_database(quorum: Quorum, fencing: Fencing) -> Run {
    let mut run = Run::new(Scenario { promotable: true, ..Scenario::new(2, quorum, fencing) }, 1);
    run.w.run_for(10_000);
    run
}

fn has_trouble(w: &World, node: NodeId, text: &str) -> bool {
    w.troubles_of(node).iter().any(|trouble| trouble.contains(text))
}

#[test]
fn after_a_power_failure_the_holder_of_the_vote_serves_and_promotes_only_on_a_confirmation() {
    for quorum in [Quorum::Ffsplit, Quorum::Lms, Quorum::Disk] {
        for (fencing, fencings) in [(Fencing::Power, 1), (Fencing::Off, 0)] {
            let mut w = with_database(quorum, fencing).w;
            [N1, N2].into_iter().for_each(|node| w.crash(node));
            w.boot(N1);
            w.run_for(LONG);
            assert_eq!((w.runs_where("a"), w.fencings), (vec![N1], fencings), "{quorum:?}");

            w.restart_daemon(N1);
            w.run_for(LONG);
            assert_eq!((w.runs_where("a"), w.safety.promoted.len()), (vec![N1], 0), "{quorum:?}");
            assert!(
                has_trouble(&w, N1, "disks is not promoted before n2 is back"),
                "{:?}",
                w.troubles()
            );

            w.confirm_off(N2);
            w.run_for(5_000);
            assert_eq!(w.runs_where("d"), [N1], "{quorum:?}");
        }
    }
}

#[test]
fn the_last_node_promotes_with_the_vote_of_the_witness() {
    let mut w = with_database(Quorum::Ffsplit, Fencing::Power).w;
    for node in [N2, N1] {
        w.stop(node);
        w.run_to("the node has left", |w| !w.is_up(node));
        w.run_for(3_000);
    }

    w.boot(N1);
    w.run_for(LONG);

    assert_eq!(w.runs_where("d"), [N1]);
}

#[test]
fn a_node_that_boots_behind_a_firewall_leaves_the_vote_to_the_one_that_serves() {
    let events: [fn(&mut World); 2] = [
        |w| {
            w.announce_restart(N2);
            w.run_to("the daemon has left", |w| !w.is_up(N2));
            w.run_for(2_000);
            w.boot(N2);
        },
        |w| {
            w.toggle_witness(false);
            w.run_for(2_000);
            w.toggle_witness(true);
        },
    ];
    // With `lms`, a server refuses a new daemon while any other partition has the vote.
    let [restart, witness_failure] = events;
    let cases = [
        (Quorum::Ffsplit, restart),
        (Quorum::Ffsplit, witness_failure),
        (Quorum::Lms, witness_failure),
    ];
    for (quorum, event) in cases {
        let mut w = with_database(quorum, Fencing::Power).w;
        w.crash(N1);
        w.run_for(10_000);
        w.split(&[N1]);
        w.boot(N1);
        w.run_for(LONG);

        event(&mut w);
        w.run_for(2 * LONG);

        assert_eq!(w.runs_where("d"), [N2], "{quorum:?}: {:?}", w.states());
    }
}

#[test]
fn a_peer_that_dies_during_a_restart_is_fenced_once_it_has_had_its_turn() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    w.announce_restart(N2);
    w.run_to("the daemon has left", |w| !w.is_up(N2));
    w.crash(N1);
    w.boot(N2);

    w.run_for(LONG);
    assert!(w.fence_calls.is_empty() && has_trouble(&w, N2, "clearstate n1"));

    w.run_for(200_000);
    assert_eq!((w.runs_where("a"), w.fencings), (vec![N2], 1));
}

#[test]
fn a_daemon_that_cannot_rejoin_after_a_restart_does_not_fence_the_node_that_serves() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    let starts = w.starts("a");
    w.announce_restart(N2);
    w.run_to("the daemon has left", |w| !w.is_up(N2));
    w.split(&[N2]);
    w.boot(N2);

    w.run_for(300_000);

    assert_eq!((w.starts("a"), w.fenced.clone()), (starts, [N2].into()));
}

/// n1 runs `a`. Its peer is lost, and is neither fenced nor confirmed as off.
fn survivors() -> [World; 3] {
    let clusters = [
        pair(Quorum::TwoNode, Fencing::Off, N1).w,
        pair(Quorum::TwoNode, Fencing::Power, N1).w,
        Scenario::new(3, Quorum::Majority, Fencing::Power).build(1),
    ];
    clusters.map(|mut w| {
        w.fencing_works = false;
        w.crash(N2);
        w.run_for(10_000);
        assert_eq!(w.runs_where("a"), [N1]);
        w
    })
}

#[test]
fn a_partition_that_cannot_start_refuses_a_restart() {
    for mut w in survivors() {
        w.operations.clear();
        assert_eq!(
            answer(&mut w, N1, |configuration| request_restart(configuration, "a")),
            Answer::Refused
        );
        w.run_for(5_000);
        assert!(w.operations.iter().all(|(.., what)| what != "stop a"));

        w.confirm_off(N2);
        w.run_for(5_000);
        let starts = w.starts("a");
        assert_eq!(
            answer(&mut w, N1, |configuration| request_restart(configuration, "a")),
            Answer::Acknowledged
        );
        w.rest();
        assert_eq!((w.starts("a"), w.running("a")), (starts + 1, 1));
    }
}

#[test]
fn a_stop_there_warns_that_it_cannot_be_taken_back() {
    let [mut w, ..] = survivors();

    answer(&mut w, N1, |configuration| set_meta(configuration, "a", "target-role", "Stopped"));

    let Reply::Provisional(_, notice) = &w.replies[0] else { panic!("{:?}", w.replies) };
    assert!(
        notice.contains(
            "A stop or standby cannot be taken back before n2 is back or confirmed as off"
        ),
        "{notice}"
    );
}

#[test]
fn a_node_that_waits_after_a_boot_takes_a_hold() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    [N1, N2].into_iter().for_each(|node| w.crash(node));
    w.boot(N1);
    w.run_for(5_000);

    let standby = answer(&mut w, N1, |configuration| {
        set_node_attribute(configuration, "n1", "standby", Some("on"))
    });
    w.confirm_off(N2);
    w.run_for(LONG);

    assert_eq!((standby, w.runs_on(N1)), (Answer::Provisional, vec![]));
}
