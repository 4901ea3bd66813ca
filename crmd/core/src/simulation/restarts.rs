//! A restart of the daemon keeps the transient attributes of its node, and changes no placement.

use super::leases::{N1, N2, N3, changes, cluster, prefers, primitive};
use super::*;

const FAILURES: &str = "fail-count-a#monitor_1000";

/// `a` has failed once and runs on the first node, the only one with `pingd`.
fn with_attributes(nodes: u32, fencing: bool) -> World {
    let needs_pingd = "<rsc_location id='l' rsc='a'><rule id='r' score='-INFINITY'>\
         <expression id='e' attribute='pingd' operation='not_defined'/></rule></rsc_location>";
    let mut w = cluster(nodes, fencing, PRIMITIVES, needs_pingd);
    w.set_transient(N1, "pingd", "1");
    w.rest();
    w.break_resource("a");
    w.run_for(2_000);
    w.rest();
    assert_eq!(w.attribute(N1, FAILURES).as_deref(), Some("1"));
    w.operations.clear();
    w
}

/// The daemon ends as announced. The next one forms a ring of its own first, as real ones do.
pub(super) fn restart(w: &mut World, node: NodeId, meanwhile: impl FnOnce(&mut World)) {
    w.announce_restart(node);
    while w.is_up(node) {
        w.run_for(10);
    }
    meanwhile(w);
    w.boot(node);
    w.run_for(100);
    w.merge_all();
    w.rest();
}

fn assert_unchanged(w: &World) {
    assert_eq!(changes(w, &[N1, N2, N3]), [""; 0]);
    assert_eq!(w.attribute(N1, "pingd").as_deref(), Some("1"));
    assert_eq!(w.attribute(N1, FAILURES).as_deref(), Some("1"));
}

#[test]
fn other_views_do_not_extend_the_time_for_a_restart() {
    let time_until_fenced = |has_other_views: bool| {
        let mut w = world(5, 1, true);
        let start = w.time();
        w.announce_restart(N3);
        w.run_for(15_000);
        if has_other_views {
            let coordinator = w.coordinator_id();
            w.stop(coordinator);
        }
        w.run_while(600_000, |w| !w.fenced.contains(&N3));
        assert!(w.fenced.contains(&N3));
        w.time() - start
    };
    let (undisturbed, disturbed) = (time_until_fenced(false), time_until_fenced(true));
    assert!(
        undisturbed > 16_000 && undisturbed.abs_diff(disturbed) < 2_000,
        "{undisturbed}, {disturbed}"
    );
}

#[test]
fn an_announced_restart_keeps_attributes_and_fail_counts() {
    for (nodes, fencing) in [(1, true), (1, false), (2, true), (2, false), (3, true), (3, false)] {
        let mut w = with_attributes(nodes, fencing);
        restart(&mut w, N1, |w| w.run_for(5_000));
        assert_unchanged(&w);
    }
}

#[test]
fn a_crash_that_is_adopted_keeps_them_too() {
    for (nodes, is_noticed) in [(1, false), (3, false), (3, true)] {
        let mut w = with_attributes(nodes, false);
        if is_noticed {
            w.restart_alone(N1);
            w.run_for(100);
            w.merge_all();
        } else {
            w.restart_daemon(N1);
        }
        w.rest();
        assert_unchanged(&w);
    }
}

#[test]
fn what_other_nodes_change_during_a_restart_is_kept() {
    let mut w = with_attributes(3, true);
    restart(&mut w, N1, |w| {
        w.set_transient(N2, "pingd", "2");
        w.run_for(100);
    });
    assert_eq!(w.attribute(N1, "pingd").as_deref(), Some("2"));
}

#[test]
fn an_upgrade_from_a_release_that_saves_nothing_keeps_attributes() {
    let mut w = with_attributes(3, true);
    restart(&mut w, N1, |w| w.remove_saved(N1));
    assert_unchanged(&w);
}

#[test]
fn standby_until_reboot_ends_with_a_reboot_or_a_clean_stop_only() {
    for reboots in [true, false] {
        let mut w = cluster(3, true, &primitive("db"), &prefers("db", N1));
        w.set_transient(N2, "standby", "on");
        w.rest();
        restart(&mut w, N1, |_| {});
        assert_ne!(w.location("db"), N1);
        if reboots {
            restart(&mut w, N1, |w| w.crash(N1));
        } else {
            w.stop(N1);
            w.rest();
            w.boot(N1);
            w.merge_all();
            w.rest();
        }
        assert_eq!(w.location("db"), N1);
    }
}
