//! Clusters without any fencing device, whose nodes end by their watchdogs.

use std::time::Duration;

use crm_messaging::group::NodeId;

use super::world::World;
use super::{PRIMITIVES, world};

/// Three nodes whose watchdogs bite after 5 s, and are waited for twice as long.
fn guarded(seed: u64) -> World {
    let mut w = world(3, seed, false);
    w.configure(PRIMITIVES, true);
    w.set_property("stonith-watchdog-timeout", "-1");
    w.arm_watchdogs(Duration::from_secs(5));
    w.rest();
    assert_eq!(w.starving(), []);
    w
}

#[test]
fn a_member_that_no_device_can_fence_ends_by_its_watchdog() {
    // One of them coordinates.
    for victim in (1..=3).map(NodeId) {
        let mut w = guarded(51);
        let on_it = w.runs_on(victim);
        w.ask_fencing(victim);
        w.run_for(1_000);
        assert_eq!(w.starving(), [victim]);
        w.run_for(4_000);
        w.crash(victim);
        w.run_for(4_000);
        assert!(on_it.iter().all(|name| w.running(name) == 0), "{on_it:?} before the time is over");
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        assert!(w.troubles().is_empty(), "{:?}", w.troubles());
    }
}

#[test]
fn a_lost_node_counts_as_reset_after_the_time_of_its_watchdog() {
    for victim in (1..=3).map(NodeId) {
        let mut w = guarded(52);
        let on_it = w.runs_on(victim);
        w.split(&[victim]);
        w.run_for(1_000);
        assert_eq!(w.starving(), [victim]);
        w.run_for(5_000);
        w.crash(victim);
        w.run_for(3_500);
        assert!(on_it.iter().all(|name| w.running(name) == 0), "{on_it:?} before the time is over");
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

/// Whoever is cut off before it has heard the order gets the time of a lost node.
#[test]
fn who_has_not_heard_that_it_must_end_is_waited_for_from_its_loss_on() {
    let mut w = guarded(54);
    let on_it = w.runs_on(NodeId(3));
    w.ask_fencing(NodeId(3));
    w.cut_off_unheard(NodeId(3));
    w.run_for(9_500);
    assert!(on_it.iter().all(|name| w.running(name) <= 1), "{on_it:?} while it may still live");
    w.crash(NodeId(3));
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn a_watchdog_that_does_not_bite_is_no_fencing() {
    let mut w = guarded(53);
    w.ask_fencing(NodeId(3));
    w.run_for(15_000);
    let told = w.troubles();
    assert!(told.iter().any(|t| t.contains("its watchdog has not reset it")), "{told:?}");
    w.all_run_once(&["a", "b", "c", "d"]);
}

/// All lose their power, and one does not come back. The watchdogs of the others are armed late, since their machines
/// are slow.
#[test]
fn who_does_not_return_counts_as_reset_though_the_others_are_slow_to_arm_theirs() {
    let mut w = guarded(55);
    (1..=3).for_each(|node| w.crash(NodeId(node)));
    (1..=2).for_each(|node| w.boot(NodeId(node)));
    w.merge_all();
    w.run_for(30_000);
    w.arm_watchdogs(Duration::from_secs(5));
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
}
