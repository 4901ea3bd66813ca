//! A DRBD copy that has missed writes is not promoted, although its agent keeps a promotion score.

use crm_api::observation::NodeReport;
use crm_core::cib::parse;
use crm_core::model::ownership::drbd_bans;

use super::scenario::{Fencing, Quorum, Scenario};
use super::survival::{Answer, add, answer};
use super::*;

const LONG: u64 = 45_000;
const ALONE: &str = "Primary Connecting Unknown UpToDate DUnknown";
const REPLICATED: &str = "Primary Connected Secondary UpToDate UpToDate";

/// A fenced pair whose clone `disks` manages the DRBD resource `r0`, with its primary and its secondary.
fn pair() -> (World, NodeId, NodeId) {
    let scenario = Scenario::new(2, Quorum::TwoNode, Fencing::Power);
    let mut w = Scenario { promotable: true, ..scenario }.build(1);
    add_to(&mut w, "disk", "instance_attributes", "drbd_resource", "r0");

    let primary = primaries(&w)[0];
    (w, primary, NodeId(3 - primary.0))
}

fn add_to(w: &mut World, id: &str, set: &str, name: &str, value: &str) {
    let text = format!(
        "<{set} id='{name}-set'><nvpair id='{name}' name='{name}' value='{value}'/></{set}>"
    );
    answer(w, NodeId(1), |configuration| {
        let resource = configuration.child_or_insert("resources").find_id_mut(id).unwrap();
        resource.push(parse(&text).unwrap());
    });
    w.rest();
}

fn report(w: &mut World, node: NodeId, state: &str) {
    let drbd = crm_drbd::read(&crm_drbd::example(state));
    let report = NodeReport { drbd, ..NodeReport::default() };
    w.observe(node, &serde_json::to_string(&report).unwrap());
    w.run_for(1_000);
}

fn primaries(w: &World) -> Vec<NodeId> {
    w.safety.promoted.iter().copied().collect()
}

fn ban_count(w: &World) -> usize {
    drbd_bans::all(w.coordinator().replica().cib()).count()
}

fn lose(w: &mut World, node: NodeId) {
    w.crash(node);
    w.run_for(LONG);
}

#[test]
fn a_copy_that_is_behind_is_promoted_only_when_it_is_accepted() {
    let (mut w, primary, secondary) = pair();
    // The secondary has not noticed the disconnection yet.
    report(&mut w, secondary, "Secondary Connected Primary UpToDate UpToDate");
    report(&mut w, primary, ALONE);
    assert_eq!(primaries(&w), [primary]);

    lose(&mut w, primary);
    assert_eq!(primaries(&w), []);

    w.restart_daemon(secondary);
    w.run_for(LONG);
    report(&mut w, secondary, "Secondary Connecting Unknown UpToDate DUnknown");
    assert_eq!((primaries(&w), ban_count(&w)), (vec![], 1));

    let accepted = drbd_bans::by_handler(&format!("n{secondary}"), "r0", "disks");
    assert_ne!(add(&mut w, secondary, "constraints", &accepted.to_string()), Answer::Refused);
    w.run_for(LONG);
    assert_eq!((primaries(&w), ban_count(&w)), (vec![secondary], 1));
}

#[test]
fn the_ban_outlasts_a_power_failure() {
    let (mut w, primary, secondary) = pair();
    report(&mut w, primary, ALONE);

    [primary, secondary].into_iter().for_each(|node| w.crash(node));
    w.heal_and_rest();
    assert_eq!(primaries(&w), [primary]);

    lose(&mut w, primary);
    assert_eq!(primaries(&w), []);
}

#[test]
fn a_copy_that_has_caught_up_takes_over() {
    let (mut w, primary, secondary) = pair();
    report(&mut w, primary, ALONE);
    report(&mut w, primary, "Primary SyncSource Secondary UpToDate Inconsistent");
    assert_eq!(ban_count(&w), 1);

    report(&mut w, primary, REPLICATED);
    lose(&mut w, primary);
    assert_eq!(primaries(&w), [secondary]);

    // The former primary is the one that is behind when it returns.
    report(&mut w, secondary, ALONE);
    w.heal_and_rest();
    assert_eq!((primaries(&w), ban_count(&w)), (vec![secondary], 1));
}

#[test]
fn a_report_from_before_a_switchover_demotes_no_primary() {
    let (mut w, primary, secondary) = pair();

    report(&mut w, secondary, ALONE);

    assert_eq!((primaries(&w), ban_count(&w)), (vec![primary], 0));
}

#[test]
fn the_ban_of_a_handler_is_neither_lifted_nor_repeated() {
    let (mut w, primary, _) = pair();
    let ban = drbd_bans::by_handler(&format!("n{primary}"), "r0", "disks");
    add(&mut w, primary, "constraints", &ban.to_string());

    for state in [REPLICATED, ALONE] {
        report(&mut w, primary, state);
        assert_eq!(Vec::from_iter(drbd_bans::all(w.coordinator().replica().cib())), [&ban]);
    }
}

#[test]
fn a_single_instance_whose_peer_is_outside_the_cluster_fails_over() {
    let (mut w, ..) = pair();
    add_to(&mut w, "disks", "meta_attributes", "clone-max", "1");
    let primary = primaries(&w)[0];

    report(&mut w, primary, ALONE);
    lose(&mut w, primary);

    assert_eq!(primaries(&w), [NodeId(3 - primary.0)]);
}
