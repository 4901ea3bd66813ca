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
pub(super) enum Answer {
    Acknowledged,
    Provisional,
    Refused,
}

pub(super) fn answer(w: &mut World, node: NodeId, edit: impl FnOnce(&mut Element)) -> Answer {
    w.replies.clear();
    w.change(node, edit);
    w.run_while(20_000, |w| w.replies.is_empty());
    match &w.replies[0] {
        Reply::Committed(_) => Answer::Acknowledged,
        Reply::Provisional(..) => Answer::Provisional,
        _ => Answer::Refused,
    }
}

pub(super) fn set(w: &mut World, node: NodeId, name: &str, value: &str) -> Answer {
    answer(w, node, |configuration| set_property(configuration, name, Some(value)))
}

pub(super) fn add(w: &mut World, node: NodeId, section: &str, text: &str) -> Answer {
    answer(w, node, |configuration| {
        configuration.child_or_insert(section).push(parse(text).unwrap())
    })
}

pub(super) fn value<'a>(cib: &'a Element, name: &str) -> Option<&'a str> {
    written::pairs(cib).find(|pair| pair.0 == name).map(|pair| pair.1)
}

/// What DRBD's fence handler commits.
const RECORD: &str =
    "<rsc_location id='drbd-fence-by-handler-r0-b' rsc='b' node='n1' score='-INFINITY'/>";
const HOLD: &str = "<rsc_location id='cli-prefer-b' rsc='b' node='n2' score='INFINITY'/>";

/// The pair of most tutorials.
pub(super) fn unfenced_pair() -> World {
    let scenario = Scenario::new(2, Quorum::TwoNode, Fencing::Off);
    let mut w = Scenario { policy: "ignore", promotable: true, ..scenario }.build(1);
    w.rest();
    w
}

pub(super) fn reunite(w: &mut World) -> Element {
    w.heal_and_rest();
    assert_eq!(w.coordinator().replica().mark().provisional, None);
    w.coordinator().replica().cib().clone()
}

#[test]
fn one_bad_disk_of_two_blocks_no_commit_and_its_node_commits_nothing_alone_after_a_boot() {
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
        assert_eq!(w.runs_on(N1).is_empty(), quorum == Quorum::TwoNode);
        assert_eq!(set(&mut w, N1, "third", "1"), Answer::Refused);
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
fn a_move_on_the_node_that_loses_the_fence_race_is_set_aside_when_it_returns() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    w.fencing_works = false;
    w.split(&[N2]);
    w.run_for(2_000);
    assert_eq!(add(&mut w, N2, "constraints", HOLD), Answer::Provisional);
    w.crash(N2);
    w.fencing_works = true;
    w.run_for(LONG);
    let home = "<rsc_location id='home-b' rsc='b' node='n1' score='100'/>";
    assert_eq!(add(&mut w, N1, "constraints", home), Answer::Acknowledged);
    assert_eq!(set(&mut w, N1, "other", "1"), Answer::Acknowledged);
    let cib = reunite(&mut w);
    assert_eq!((value(&cib, "other"), w.runs_where("b")), (Some("1"), vec![N1]));
    let [(_, what)] = conflict::listed(&cib)[..] else { panic!("{cib}") };
    assert!(what.contains("(cli-prefer-b)") && what.ends_with("restart or move b"), "{what}");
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
