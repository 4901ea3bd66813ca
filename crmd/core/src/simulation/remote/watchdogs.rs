//! Remote hosts that are fenced by their watchdogs, under the faults of the main family.

use super::*;
use crate::simulation::world::WATCHDOG;

/// The seeds of an ordinary test run.
const SEEDS: std::ops::Range<u64> = 0..8;

/// The service of a host that keeps running without a connection starts elsewhere, after the host has been reset.
fn check_failover(w: &mut World) {
    let members = w.listed();
    cut_off(w, "r1", members);
    w.run_while(DETECTION + 4 * WATCHDOG + 5_000, |w| w.places("s1").iter().all(|on| on == "r1"));
    assert!(matches!(&w.places("s1")[..], [on] if on != "r1"), "no failover: {:?}", w.troubles());
}

#[test]
fn a_host_resets_before_its_service_fails_over() {
    check_failover(&mut plain_cluster(3, Fencing::Watchdog));
}

/// A holder without quorum that kept its link would keep the host's watchdog fed.
#[test]
fn a_host_that_is_cut_off_with_its_holder_resets_too() {
    let mut w = plain_cluster(3, Fencing::Watchdog);
    let holder = holder(&w, "r1", NodeId(1));
    cut_off_rack(&mut w, holder);
    w.run_while(90_000, |w| w.places("s1").iter().all(|on| on == "r1"));
    assert!(matches!(&w.places("s1")[..], [on] if on != "r1"), "no failover: {:?}", w.troubles());
}

/// The link fails at each moment around the request that disarms the watchdog. The world checks R1.
#[test]
fn a_watchdog_that_may_be_disarmed_is_not_relied_on() {
    for delay in (10..100).step_by(15) {
        let mut w = plain_cluster(3, Fencing::Watchdog);
        w.change(NodeId(1), |it| set_property(it, "maintenance-mode", Some("true")));
        w.run_for(delay);
        let members = w.listed();
        cut_off(&mut w, "r1", members);
        w.run_for(1_000);
        w.change(NodeId(1), |it| set_property(it, "maintenance-mode", None));
        w.run_for(DETECTION + 4 * WATCHDOG + 5_000);
        let troubles = w.troubles();
        assert!(
            troubles.iter().any(|text| text.starts_with("r1 cannot be fenced")),
            "{delay} ms: {troubles:?}"
        );
    }
}

#[test]
fn remote_nodes_with_watchdogs_survive_whatever_happens() {
    seeds::run(SEEDS, 2, |seed| {
        let mut w = drawn_cluster(seed, if seed % 4 == 3 { 5 } else { 3 }, Fencing::Watchdog);
        endure(&mut w);
        check_failover(&mut w);
    });
}
