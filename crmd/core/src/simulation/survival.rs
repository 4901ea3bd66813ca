//! The healthy node of a pair carries on: beside a failed disk, without fencing, and with a fence device that needs a repair.

use crm_core::cib::{Element, parse};
use crm_core::model::ownership::conflict;
use crm_core::model::properties::written;

use super::chaos::set_property;
use super::scenario::{Fencing, Quorum, Scenario};
use super::two_nodes::pair;
use super::*;
use crate::controller::Reply;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const LONG: u64 = 45_000;

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Acknowledged,
    Provisional,
    Refused,
}

fn answer(w: &mut World, node: NodeId, edit: impl FnOnce(&mut Element)) -> Answer {
    w.replies.clear();
    w.change(node, edit);
    w.run_while(20_000, |w| w.replies.is_empty());
    match &w.replies[0] {
        Reply::Committed(_) => Answer::Acknowledged,
        Reply::Provisional(..) => Answer::Provisional,
        _ => Answer::Refused,
    }
}

fn set(w: &mut World, node: NodeId, name: &str, value: &str) -> Answer {
    answer(w, node, |configuration| set_property(configuration, name, Some(value)))
}

fn add(w: &mut World, node: NodeId, section: &str, text: &str) -> Answer {
    answer(w, node, |configuration| {
        configuration.child_or_insert(section).push(parse(text).unwrap())
    })
}

fn value<'a>(cib: &'a Element, name: &str) -> Option<&'a str> {
    written::pairs(cib).find(|pair| pair.0 == name).map(|pair| pair.1)
}

/// What DRBD's fence handler commits.
const RECORD: &str =
    "<rsc_location id='drbd-fence-by-handler-r0-b' rsc='b' node='n1' score='-INFINITY'/>";
const HOLD: &str = "<rsc_location id='cli-prefer-b' rsc='b' node='n2' score='INFINITY'/>";

/// The pair of most tutorials.
fn unfenced_pair() -> World {
    let scenario = Scenario::new(2, Quorum::TwoNode, Fencing::Off);
    let mut w = Scenario { policy: "ignore", promotable: true, ..scenario }.build(1);
    w.rest();
    w
}

fn reunite(w: &mut World) -> Element {
    w.heal_and_rest();
    assert_eq!(w.coordinator().replica().mark().provisional, None);
    w.coordinator().replica().cib().clone()
}

#[test]
fn one_bad_disk_of_two_blocks_no_commit_and_its_node_waits_after_a_restart() {
    for (quorum, hangs) in
        [(Quorum::TwoNode, false), (Quorum::TwoNode, true), (Quorum::Ffsplit, false)]
    {
        let mut w = pair(quorum, Fencing::Power, N2).w;
        if hangs { &mut w.hung_disk } else { &mut w.full_disk }.insert(N1);
        assert_eq!(set(&mut w, N2, "first", "1"), Answer::Acknowledged);
        w.crash(N2);
        w.run_for(LONG);
        w.boot(N2);
        w.run_for(LONG);
        assert_eq!(set(&mut w, N1, "second", "1"), Answer::Acknowledged);
        assert_eq!(w.whose_disk_has("second"), [N2]);

        [N1, N2].into_iter().for_each(|node| w.crash(node));
        w.hung_disk.clear();
        w.full_disk.clear();
        w.boot(N1);
        w.run_for(LONG);
        assert_eq!((w.runs_on(N1).len(), w.fence_calls.len()), (0, 1));
        assert_eq!(value(&reunite(&mut w), "second"), Some("1"));
    }
}

#[test]
fn a_survivor_without_a_disk_still_records_its_takeover() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    w.full_disk.insert(N2);
    w.crash(N1);
    w.run_for(LONG);
    assert_eq!(add(&mut w, N2, "constraints", RECORD), Answer::Provisional);
    assert_eq!(set(&mut w, N2, "other", "1"), Answer::Refused);
    assert!(w.troubles_of(N2).iter().any(|text| text.contains("only in memory")));
    assert!(reunite(&mut w).to_string().contains("drbd-fence-by-handler"));
}

#[test]
fn a_fence_device_can_be_added_while_fencing_fails_and_is_used_at_once() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    w.broken_calls.insert(("fence", "reboot"));
    w.crash(N1);
    // The attempts are suspended for five minutes by then.
    w.run_for(400_000);
    assert_eq!(set(&mut w, N2, "other", "1"), Answer::Refused);
    assert_eq!(
        add(&mut w, N2, "constraints", RECORD),
        Answer::Refused,
        "n1 could still win the race"
    );
    assert_eq!(add(&mut w, N2, "constraints", HOLD), Answer::Provisional);
    let device = "<primitive id='spare' class='stonith' type='fence_dummy'/>";
    assert_eq!(add(&mut w, N2, "resources", device), Answer::Provisional);
    w.run_for(14_000);
    assert_eq!(w.runs_where("a"), [N2]);
    assert_eq!(w.coordinator().replica().mark().provisional, None);
}

#[test]
fn a_hold_on_the_node_that_loses_the_fence_race_is_merged_when_it_returns() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    w.fencing_works = false;
    w.split(&[N2]);
    w.run_for(2_000);
    assert_eq!(add(&mut w, N2, "constraints", HOLD), Answer::Provisional);
    w.crash(N2);
    w.fencing_works = true;
    w.run_for(LONG);
    assert_eq!(set(&mut w, N1, "other", "1"), Answer::Acknowledged);
    let cib = reunite(&mut w);
    assert_eq!((value(&cib, "other"), w.runs_where("b")), (Some("1"), vec![N2]));
    assert_eq!(conflict::listed(&cib), []);
}

#[test]
fn without_fencing_the_changes_of_the_survivor_outlive_its_reboot() {
    let mut w = unfenced_pair();
    w.crash(N1);
    // The loss has not been noticed yet.
    assert_eq!(set(&mut w, N2, "early", "1"), Answer::Provisional);
    assert_eq!(set(&mut w, N2, "disk-primary", "n2"), Answer::Provisional);
    assert!(w.troubles_of(N2).iter().any(|text| text.contains("on one disk only, that of n2")));
    w.crash(N2);
    let cib = reunite(&mut w);
    assert_eq!([value(&cib, "early"), value(&cib, "disk-primary")], [Some("1"), Some("n2")]);
    assert_eq!(conflict::listed(&cib), []);
}

#[test]
fn different_changes_of_both_sides_are_all_kept() {
    let mut w = unfenced_pair();
    w.split(&[N2]);
    w.run_for(5_000);
    for (node, name) in [(N1, "left"), (N2, "right"), (N1, "same"), (N2, "same")] {
        assert_eq!(set(&mut w, node, name, "1"), Answer::Provisional);
    }
    assert_eq!(conflict::listed(&reunite(&mut w)), []);
    assert_eq!(["left", "right", "same"].map(|name| w.whose_disk_has(name)), [[N1, N2]; 3]);
}

#[test]
fn a_constraint_on_a_deleted_resource_conflicts_without_losing_other_changes() {
    for (deleting, adding) in [(N1, N2), (N2, N1)] {
        let mut w = unfenced_pair();
        w.split(&[N2]);
        w.run_for(5_000);
        answer(&mut w, deleting, |it| {
            it.child_or_insert("resources").retain(|it| it.id() != Some("b"))
        });
        add(&mut w, adding, "constraints", HOLD);
        set(&mut w, N1, "left", "1");
        set(&mut w, N2, "right", "1");
        let cib = reunite(&mut w);
        assert_eq!([value(&cib, "left"), value(&cib, "right")], [Some("1"); 2]);
        assert_eq!(conflict::listed(&cib).len(), 1);
    }
}

#[test]
fn conflicting_records_are_kept_and_restrict_the_promotion() {
    for is_cold in [false, true] {
        let mut w = unfenced_pair();
        w.split(&[N2]);
        w.run_for(5_000);
        assert_eq!(w.safety.promoted.len(), 2);
        for node in [N1, N2] {
            assert_eq!(set(&mut w, node, "disk-primary", &format!("n{node}")), Answer::Provisional);
        }
        if is_cold {
            [N1, N2].into_iter().for_each(|node| w.crash(node));
        }
        let cib = reunite(&mut w);
        let winner = value(&cib, "disk-primary").unwrap();
        let promoted = Vec::from_iter(w.safety.promoted.iter().map(|node| format!("n{node}")));
        assert_eq!(promoted, Vec::from_iter((!is_cold).then_some(winner)));
        assert_eq!(
            Vec::from_iter(conflict::restricted(&cib)),
            [("disks", "crm-conflict-promotion-disks")]
        );

        let [(revision, what)] = conflict::listed(&cib)[..] else { panic!("{cib}") };
        assert!(
            what.contains(&format!("the version of {winner}")) && what.ends_with("disk-primary"),
            "{what}"
        );
        let replica = w.coordinator().replica();
        let version =
            crm_core::cib::Version { epoch: revision.parse().unwrap(), ..Default::default() };
        let (losing, _) = replica.revisions().around(&cib, replica.chain(), version).unwrap();
        assert_eq!(value(&losing, "disk-primary"), Some(if winner == "n1" { "n2" } else { "n1" }));
    }
}
