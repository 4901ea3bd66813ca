use super::Release::{V2, V2_1_6, V2_1_7, V2_1_8, V2_1_9, V3};
use super::{DAEMON_FEATURE_SET, FEATURE_SET, Release};
use crate::cib::{Element, parse};

/// A document with a schema, a feature set, and members that have announced theirs.
fn document(schema: &str, set: &str, members: &[&str]) -> Element {
    let state = |(id, set): (u32, &&str)| {
        format!(
            "<node_state id='{id}'><transient_attributes id='{id}'><instance_attributes id='s{id}'>\
             <nvpair id='f{id}' name='#feature-set' value='{set}'/></instance_attributes>\
             </transient_attributes></node_state>"
        )
    };
    let states: String = (1..).zip(members).map(state).collect();
    let root = format!("validate-with='{schema}' crm_feature_set='{set}'");
    parse(&format!("<cib {root}><configuration/><status>{states}</status></cib>")).unwrap()
}

#[test]
fn a_feature_set_selects_the_newest_release_that_it_includes() {
    for (set, release) in [
        ("3.0.6", V2),
        ("3.16.2", V2),
        ("3.17.3", V2),
        ("3.17.4", V2_1_6),
        ("3.18.0", V2_1_6),
        ("3.19.0", V2_1_7),
        ("3.19.4", V2_1_7),
        ("3.19.5", V2_1_8),
        ("3.19.6", V2_1_9),
        ("3.20.0", V3),
        ("nonsense", V2),
    ] {
        assert_eq!(Release::of(&document("pacemaker-3.9", set, &[])), release, "{set}");
    }
    assert_eq!(Release::of(&document("pacemaker-4.0", "3.16.1", &[])), V3);
    assert_eq!(Release::of(&document("none", "3.16.1", &[])), V2);
    assert_eq!(Release::of(&Element::new("cib")), V2);
}

#[test]
fn rules_apply_only_if_every_member_has_them() {
    let (ours, release_02, release_01) = (DAEMON_FEATURE_SET, FEATURE_SET, "3.16.1");
    let of = |schema, set, members: &[&str]| Release::of(&document(schema, set, members));
    assert_eq!(of("pacemaker-3.10", "3.19.5", &[ours, ours]), V2_1_8);
    assert_eq!(of("pacemaker-3.10", "3.19.5", &[ours, release_02]), V2);
    assert_eq!(of("pacemaker-3.9", "3.16.1", &[ours, ours]), V2);
    assert_eq!(of("pacemaker-4.0", "3.16.1", &[ours, release_02]), V3);
    assert_eq!(of("pacemaker-4.0", "3.16.1", &[ours, release_01]), V2);
    assert_eq!(of("pacemaker-3.10", "3.19.5", &[ours, release_01]), V2);
    // In Pacemaker's own documents, the feature set is that of the coordinator.
    assert_eq!(of("pacemaker-3.10", "3.19.5", &["3.19.5", "3.19.6"]), V2_1_8);
}

#[test]
fn a_cluster_takes_only_feature_sets_that_it_implements() {
    let before = document("pacemaker-3.9", "3.17.4", &[]);
    for (asked, taken) in [
        ("3.19.5", "3.19.5"),
        ("3.16.2", "3.16.2"),
        ("3.0.6", "3.16.1"),
        ("3.19.x", "3.16.1"),
        ("3.21.0", FEATURE_SET),
    ] {
        let after = document("pacemaker-3.9", asked, &[]);
        assert_eq!(Release::feature_set_after(&before, &after), taken, "{asked}");
    }
}

#[test]
fn a_return_to_a_schema_of_pacemaker_2_gives_up_the_feature_set_of_3() {
    for (from, to, set, taken) in [
        ("pacemaker-4.0", "pacemaker-3.9", "3.20.1", "3.16.1"),
        ("pacemaker-4.0", "pacemaker-3.9", "3.19.5", "3.19.5"),
        ("pacemaker-3.10", "pacemaker-3.10", "3.20.1", "3.20.1"),
        ("pacemaker-3.10", "pacemaker-4.0", "3.20.1", "3.20.1"),
    ] {
        let (before, after) = (document(from, set, &[]), document(to, set, &[]));
        assert_eq!(Release::feature_set_after(&before, &after), taken, "{from} to {to}, {set}");
    }
}

#[test]
fn releases_are_named_by_their_numbers() {
    let named = ["2", "2.1.5", "2.1.8", "3", "3.0", "3.0.2"].map(Release::parse);
    assert_eq!(named, [V2, V2, V2_1_8, V3, V3, V3].map(Some));
    assert_eq!(["", "2.1", "2.1.4", "4"].map(Release::parse), [None; 4]);
    assert_eq!(V2_1_9.to_string(), "2.1.9");
}
