//! Failed starts of fence devices expire, unlike those of other resources.

use crm_core::cib::remote;

use super::*;

const MINUTE: u64 = 60_000;

/// Restarts a resource of a pair during an outage, in which its start fails on both nodes.
fn fail_everywhere(w: &mut World, resource: &'static str) {
    w.broken_start = Some(resource);
    w.change(NodeId(1), |configuration| {
        configuration.find_id_mut(resource).unwrap().set_attr("type", "other");
    });
    w.run_for(10_000);
    assert_eq!(w.runs_where(resource), [], "{resource}");
}

#[test]
fn a_device_is_tried_once_a_minute_until_it_answers() {
    let mut w = world(2, 1, true);
    fail_everywhere(&mut w, "fence");

    let earlier_starts = w.starts("fence");
    w.run_for(3 * MINUTE);
    assert_eq!(w.starts("fence") - earlier_starts, 3 * 2);

    w.broken_start = None;
    w.run_for(MINUTE);
    w.all_run_once(&["a", "b", "c", "d", "fence"]);
    let status = w.coordinator().replica().cib().to_string();
    assert!(!status.contains("fail-count-"), "{status}");
}

#[test]
fn other_resources_and_a_device_with_its_own_timeout_keep_their_failures() {
    let mut w = world(2, 1, true);
    w.change(NodeId(1), |configuration| {
        remote::imply_meta(configuration.find_id_mut("fence").unwrap(), "failure-timeout", "0");
    });
    w.rest();
    fail_everywhere(&mut w, "fence");
    fail_everywhere(&mut w, "b");

    w.broken_start = None;
    w.run_for(3 * MINUTE);

    assert_eq!((w.runs_where("fence"), w.runs_where("b")), (vec![], vec![]));
}
