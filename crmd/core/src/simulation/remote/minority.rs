//! Holders without quorum (R4).

use super::*;

/// The longest that a holder waits for a takeover, and time for the stops.
const TAKEOVER: u64 = DETECTION + 10_000;

#[test]
fn services_stop_if_no_partition_has_quorum() {
    for fencing in [Fencing::Power, Fencing::Off] {
        let mut w = plain_cluster(3, fencing);
        w.scatter();
        w.run_for(TAKEOVER);
        assert_eq!(SERVICES.map(|id| w.places(id).len()), [0; 3], "{fencing:?}");
        w.merge_all();
        await_complete(&mut w, "when quorum has returned");
        assert_eq!(w.remotes.fencings, 0);
    }
}

#[test]
fn with_fencing_a_majority_takes_a_node_over_undisturbed() {
    let mut w = healthy_cluster();
    let (holder, starts) = (holder(&w, "r1", NodeId(1)), w.starts("s1"));
    w.fencing_works = false;
    w.split(&[holder]);
    w.run_for(TAKEOVER);
    assert_eq!((w.places("s1"), w.starts("s1")), (vec!["r1".into()], starts));
    assert!(matches!(w.remotes.holders("r1")[..], [new] if new != holder));
}

#[test]
fn with_fencing_a_brief_loss_of_quorum_stops_nothing_on_a_remote_node() {
    let mut w = healthy_cluster();
    let starts = w.starts("s1");
    w.scatter();
    w.run_for(DETECTION);
    w.merge_all();
    await_complete(&mut w, "when quorum has returned");
    assert_eq!(w.starts("s1"), starts);
}

#[test]
fn freeze_leaves_the_services_running() {
    let scenario =
        Scenario { policy: "freeze", ..Scenario::new(3, Quorum::Majority, Fencing::Power) };
    let mut w = build(&scenario, 1, |_| PLAIN);
    w.scatter();
    w.run_for(TAKEOVER);
    assert_eq!(w.places("s1"), ["r1"]);
}
