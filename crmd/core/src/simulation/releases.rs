//! A cluster of an older release whose members are upgraded one after the other, and then its CIB.

use crm_core::scheduler::model::Release;

use super::*;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const SERVICES: [&str; 4] = ["a", "b", "c", "d"];

#[test]
fn all_plan_alike_until_the_cib_asks_for_newer_rules_and_then_nothing_moves() {
    let mut w = World::new(3, 23);
    w.before_eras = NODES.into();
    NODES.iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    let old = [("validate-with", "pacemaker-3.9"), ("crm_feature_set", "3.16.1")];
    assert!(w.describe_document(&old));
    w.configure(&format!("{PRIMITIVES}{DEVICE}"), true);
    w.rest();
    for node in NODES {
        let new = [("validate-with", "pacemaker-4.0")];
        assert!(!w.describe_document(&new), "{node} does not know this schema");
        w.stop(node);
        w.rest();
        w.before_eras.remove(&node);
        w.boot(node);
        w.merge_all();
        w.rest();
        assert_eq!(w.releases(), [Release::V2; 3], "{node} is new");
    }
    w.all_run_once(&SERVICES);
    let seen = |w: &World| SERVICES.map(|s| (w.location(s), w.starts(s)));
    let before = seen(&w);
    assert!(w.describe_document(&[("validate-with", "pacemaker-4.0")]));
    w.rest();
    assert_eq!(w.releases(), [Release::V3; 3]);
    assert_eq!(seen(&w), before);
}

#[test]
fn a_feature_set_is_taken_once_all_members_have_its_rules_and_restarts_nothing() {
    let mut w = World::new(3, 23);
    let last = NODES[2];
    w.before_eras = [last].into();
    NODES.iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    w.configure(&format!("{PRIMITIVES}{DEVICE}"), true);
    w.rest();
    let imported = [("crm_feature_set", "3.19.5")];
    w.describe_document(&imported);
    w.stop(last);
    w.rest();
    w.before_eras.clear();
    w.boot(last);
    w.merge_all();
    w.rest();
    assert_eq!(w.releases(), [Release::V2; 3], "an upgrade changes no rules");

    w.all_run_once(&SERVICES);
    let seen = |w: &World| SERVICES.map(|s| (w.location(s), w.starts(s)));
    let before = seen(&w);
    assert!(w.describe_document(&imported));
    w.rest();
    assert_eq!(w.releases(), [Release::V2_1_8; 3]);
    assert_eq!(seen(&w), before);
}
