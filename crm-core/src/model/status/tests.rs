use super::*;
use crate::cib::parse;

fn member() -> Element {
    let text = "<cib><configuration><nodes><node id='1' uname='n1'/></nodes></configuration></cib>";
    let mut cib = parse(text).unwrap();
    let mut status = StatusMut::new(&mut cib);
    status.set_standing(1, "n1", Standing::Member);
    status.node(1, "n1").set_boot("b1");
    status.node(1, "n1").assume_history();
    status.set_transient("n1", "pingd", Some("2"));
    status.set_transient("n1", "shutdown", Some("17"));
    cib
}

#[test]
fn a_node_state_has_pacemakers_attributes() {
    let mut cib = parse("<cib/>").unwrap();
    StatusMut::new(&mut cib).set_standing(1, "n1", Standing::Member);
    assert_eq!(
        cib.to_string(),
        "<cib><status><node_state id=\"1\" uname=\"n1\" in_ccm=\"true\" crmd=\"online\" \
         crm-debug-origin=\"join\" join=\"member\" expected=\"member\"/></status></cib>"
    );
    assert_eq!(standing(&cib, 1), Some(Standing::Member));
}

#[test]
fn the_times_of_newer_pacemaker_releases_count_as_membership() {
    let state = parse("<node_state in_ccm='1700' crmd='1701' join='Member'/>").unwrap();
    let state = NodeState::from_xml(&state);
    assert_eq!((state.standing(), state.membership().since), (Some(Standing::Member), Some(1700)));
}

#[test]
fn a_lost_node_stays_expected_and_keeps_its_history_until_it_is_fenced() {
    let mut cib = member();
    assert!(is_shutting_down(&cib, 1));
    assert!(StatusMut::new(&mut cib).set_standing_of("n1", Standing::Lost));
    assert!(!is_shutting_down(&cib, 1) && is_expected(&cib, 1) && has_operation_history(&cib, 1));
    assert_eq!(standing(&cib, 1), Some(Standing::Lost));
    let mut status = StatusMut::new(&mut cib);
    status.node(1, "n1").set_fence_error(Some("no device"));
    status.set_standing(1, "n1", Standing::Member);
    assert_eq!(node_state(status.document(), 1).unwrap().fence_error(), None);
    status.set_standing(1, "n1", Standing::Fenced);
    assert!(!status.set_standing_of("n2", Standing::Fenced));
    assert!(node_state(&cib, 1).unwrap().was_fenced());
    assert!(!is_expected(&cib, 1) && !has_operation_history(&cib, 1));
}

#[test]
fn a_restarted_daemon_keeps_its_attributes_unless_the_node_has_rebooted() {
    for (boot, pingd) in [("b1", Some("2")), ("b2", None)] {
        let mut cib = member();
        StatusMut::new(&mut cib).set_away(1, "n1", 60);
        assert_eq!((standing(&cib, 1), away_seconds(&cib, 1)), (Some(Standing::Away), Some(60)));
        let mut status = StatusMut::new(&mut cib);
        status.start_afresh(1, "n1", boot);
        status.set_standing(1, "n1", Standing::Member);
        assert_eq!(transient(&cib, 1, "pingd"), pingd);
        assert!(!is_shutting_down(&cib, 1) && !has_operation_history(&cib, 1));
        assert_eq!((standing(&cib, 1), away_seconds(&cib, 1)), (Some(Standing::Member), None));
    }
}

#[test]
fn private_attributes_and_facts_are_not_published() {
    let mut cib = member();
    let mut status = StatusMut::new(&mut cib);
    assert!(status.set_private("n1", "key", Some("1")) && status.mark_deleted("n1", "old"));
    assert!(!status.set_private("n9", "key", None));
    status.set_facts(&[facts::Fact::Departed { node: 2u32 }]);
    assert!(transient::is_private(&cib, "key") && !transient::is_private(&cib, "old"));
    let known = node_state(&cib, 1).unwrap().known_attributes();
    assert_eq!([known["key"], known["old"], known["pingd"]], ["1", "", "2"]);
    assert_eq!(published(&cib), member());
}

#[test]
fn a_node_that_has_never_been_seen_has_not_left() {
    let mut cib = Element::new("cib");
    StatusMut::new(&mut cib).node(1, "n1").set_fence_error(Some("no route"));
    assert_eq!(standing(&cib, 1), None);
}
