//! A running cluster whose CIB asks for the rules of a newer Pacemaker.

use crm_core::scheduler::model::Release;

use super::*;

const SERVICES: [&str; 4] = ["a", "b", "c", "d"];

#[test]
fn newer_rules_apply_on_all_members_and_move_nothing() {
    let requests = [
        (("crm_feature_set", "3.19.5"), Release::V2_1_8),
        (("validate-with", "pacemaker-4.0"), Release::V3),
    ];
    for (attribute, release) in requests {
        let mut w = world(3, 23, true);
        assert_eq!(w.releases(), [Release::V2; 3]);
        w.all_run_once(&SERVICES);
        let seen = |w: &World| SERVICES.map(|s| (w.location(s), w.starts(s)));
        let before = seen(&w);

        assert!(w.describe_document(&[attribute]));
        w.rest();

        assert_eq!(w.releases(), [release; 3]);
        assert_eq!(seen(&w), before);
    }
}
