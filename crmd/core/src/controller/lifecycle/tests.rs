use super::*;
use crate::controller::testing::*;

#[test]
fn a_restarting_daemon_leaves_when_all_others_have_stored_the_announcement() {
    let (mut cx, mut lifecycle) = (context(&[]), Lifecycle::default());
    lifecycle.restart(&cx, &Execution::default(), Duration::from_secs(60), &mut Outbox::default());
    lifecycle.on_announcement(&mut cx.status(), N1, 60, &mut Outbox::default());
    let leaves = [N2, N3].map(|node| {
        lifecycle.on_stored(&cx, node, &[1]);
        !output(|out| lifecycle.leave_for_restart(&cx, &Execution::default(), out)).is_empty()
    });
    assert_eq!(leaves, [false, true]);
}

/// If a removal took effect without it, it could return to wait for the removed node.
#[test]
fn a_restarting_daemon_leaves_only_after_a_new_node_list_is_in_effect() {
    let (mut cx, mut lifecycle) = (context(&[]), Lifecycle::default());
    cx.roster.adopt(changed_list(2), &mut Outbox::default());
    lifecycle.restart(&cx, &Execution::default(), Duration::from_secs(60), &mut Outbox::default());
    lifecycle.on_announcement(&mut cx.status(), N1, 60, &mut Outbox::default());
    [N2, N3].into_iter().for_each(|node| lifecycle.on_stored(&cx, node, &[1]));
    let leaves = |cx: &Context| {
        !output(|out| lifecycle.leave_for_restart(cx, &Execution::default(), out)).is_empty()
    };
    assert!(!leaves(&cx));
    cx.roster.put_into_effect(changed_list(2).id);
    assert!(leaves(&cx));
}

#[test]
fn a_clean_stop_is_abandoned_after_shutdown_escalation() {
    let (mut cx, mut lifecycle) =
        (context(&[("shutdown-escalation", "30s")]), Lifecycle::default());
    let sent = output(|out| lifecycle.stop(&cx, &Execution::default(), out)).sent();
    assert!(matches!(&sent[..], [Body::Attribute(change)] if change.name == "shutdown"));
    pass(&mut cx, 30_000);
    let events = output(|out| lifecycle.check_shutdown_timeout(&cx, out)).events;
    assert!(matches!(events[..], [Event::Aborted { reboot: false, .. }]));
    assert_eq!(lifecycle.wake_at(&cx), None);
}

#[test]
fn an_excluded_node_that_runs_nothing_stops_without_an_order() {
    let (mut cx, mut lifecycle, idle) = (context(&[]), Lifecycle::default(), Execution::default());
    lifecycle.stop(&cx, &idle, &mut Outbox::default());
    assert!(output(|out| lifecycle.leave_if_excluded(&cx, &idle, out)).is_empty());
    cx.membership.exclude_self(Some(N2));
    let events = output(|out| lifecycle.leave_if_excluded(&cx, &idle, out)).events;
    assert!(matches!(events[..], [Event::ReadyToLeave]));
}
