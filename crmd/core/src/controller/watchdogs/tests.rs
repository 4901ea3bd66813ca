use super::*;
use crate::controller::testing::*;

const WANTED: &[(&str, &str)] = &[("stonith-watchdog-timeout", "8s")];

#[test]
fn a_lost_node_counts_as_reset_only_if_all_are_armed_and_after_twice_the_longest_timeout() {
    let (mut cx, mut watchdogs) = (context_after_loss(2, WANTED), Watchdogs::default());
    let armed = Watchdog { armed: Some(Duration::from_secs(5)), ..Watchdog::default() };
    watchdogs.on_report(&cx, armed, &mut Outbox::default());
    watchdogs.note_timeouts(&cx);
    assert_eq!(watchdogs.reset_time(&cx, "n3"), None);
    cx.cib.tamper(|cib| {
        let set = cib.at_mut(&["configuration", "crm_config", "cluster_property_set"]).unwrap();
        set.find_child_mut(|pair| pair.attr("name") == Some("have-watchdog"))
            .unwrap()
            .set_attr("value", "true");
    });
    assert_eq!(watchdogs.reset_time(&cx, "n3"), Some(Duration::from_secs(10)));
    assert_eq!(watchdogs.reset_time(&cx, "n2"), None, "it has not published that it obeys");
}

#[test]
fn a_node_that_fences_itself_stops_feeding_its_watchdog() {
    let (cx, mut watchdogs) = (context(WANTED), Watchdogs::default());
    assert!(watchdogs.health(&cx, &Execution::default(), false).permits_feeding(false));
    assert!(matches!(
        output(|out| watchdogs.fence_self(&cx, 1, out)).sent()[..],
        [Body::FenceOutcome(_)]
    ));
    assert!(!watchdogs.health(&cx, &Execution::default(), false).permits_feeding(false));
}

/// The other side would write to its slot, take it for reset, and start its resources.
#[test]
fn a_node_that_never_read_its_disks_arms_its_watchdog_also_with_a_contested_quorum() {
    let health = Health { quorate: true, guarded: false, contested: true };
    assert!(health.needs_watchdog(true) && !health.permits_feeding(true));
    assert!(Health { quorate: false, ..health }.needs_watchdog(true));
    assert!(!Health::default().needs_watchdog(true) && !health.needs_watchdog(false));
}
