use crm_core::model::status::failures::Kind;
use crm_core::model::status::{history, transient};

use super::*;
use crate::controller::testing::*;

fn start(cx: &Context, node: NodeId) -> Order {
    let (key, resource, operation) = ("1:1:0:dc".into(), "a".into(), "start".into());
    Order {
        ring: cx.wire_ring(),
        node: node.0,
        key,
        resource,
        operation,
        agent: Some(Agent::default()),
        ..Order::default()
    }
}

#[test]
fn orders_of_the_coordinator_are_recorded_everywhere_and_executed_on_their_node() {
    let mut cx = context(&[]);
    let mut deliver = |from, node| {
        let order = start(&cx, node);
        let events = output(|out| on_order(&mut cx.status(), from, order, out)).events;
        (
            history::pending(cx.document(), node).count(),
            events.iter().any(|e| matches!(e, Event::Ordered(_))),
        )
    };
    assert_eq!(
        [deliver(N2, N1), deliver(N1, N2), deliver(N1, N1)],
        [(0, false), (1, false), (1, true)]
    );
}

/// Without a probe, the erased history would let the resource start elsewhere while it may still run.
#[test]
fn a_missing_result_is_a_failure_where_no_probe_may_follow() {
    let mut cx = context(&[]);
    let ban = [("id", "l"), ("rsc", "a"), ("node", "n2"), ("resource-discovery", "never")];
    let ban = ban.into_iter().fold(Element::new("rsc_location"), |it, (k, v)| it.with(k, v));
    cx.cib.tamper(|cib| cib.at_mut(&["configuration", "constraints"]).unwrap().push(ban));
    let sent =
        |node| output(|out| abandon(&cx, &Host::Member(node), "a", String::new(), out)).sent();
    assert!(matches!(sent(N2)[..], [Body::Failure(_)]));
    assert!(matches!(sent(N3)[..], [Body::Forget(_)]));
}

/// A pending operation would hold back the stop that follows the failure.
#[test]
fn the_failure_for_a_missing_result_ends_its_operation() {
    let mut cx = context(&[("enable-startup-probes", "false")]);
    let order = Order { operation: "migrate_from".into(), ..start(&cx, N2) };
    output(|out| on_order(&mut cx.status(), N1, order, out));
    assert_eq!(history::pending(cx.document(), N2).count(), 1);
    let sent = output(|out| abandon(&cx, &Host::Member(N2), "a", String::new(), out)).sent();
    let [Body::Failure(failure)] = &sent[..] else { panic!("{sent:?}") };
    output(|out| on_failure(&mut cx.status(), N1, failure, out));
    assert_eq!(history::pending(cx.document(), N2).count(), 0);
    assert!(history::resource(cx.document(), N2, "a").unwrap().last_failure().is_some());
}

#[test]
fn a_cleanup_keeps_the_history_of_a_node_that_is_not_fenced_yet() {
    let mut cx = context_after_loss(2, &[]);
    for node in [N2, N3] {
        let order = start(&cx, node);
        on_order(&mut cx.status(), N1, order, &mut Outbox::default());
    }
    on_cleanup(&mut cx.status(), N1, &Forget::default(), Vec::new(), &mut Outbox::default());
    assert_eq!([N2, N3].map(|node| history::resources(cx.document(), node).count()), [0, 1]);
}

/// An order for resource `a` on n1 that expects an exit code, and whose failure is counted.
fn counted(cx: &Context, operation: &str, interval_ms: u64, expected: i32, on_fail: &str) -> Order {
    Order {
        key: format!("1:1:{expected}:dc"),
        operation: operation.into(),
        operation_key: history::operation_key("a", operation, interval_ms),
        interval_ms,
        params: [("CRM_meta_on_fail".into(), on_fail.into())].into(),
        count: "++".into(),
        ..start(cx, N1)
    }
}

/// Delivers an order and the exit codes of its runs. Returns whether the coordinator is told that the last one has failed.
fn run(cx: &mut Context, order: &Order, exit_codes: &[i32]) -> bool {
    on_order(&mut cx.status(), N1, order.clone(), &mut Outbox::default());
    let mut events = Vec::new();
    for &rc in exit_codes {
        let count = order.count.clone();
        let result = OpResult { rc, status: 0, call_id: 1, count, ..not_connected(order.clone()) };
        let result = calls::to_report(cx.document(), &Host::Member(N1), order, result).unwrap();
        events = output(|out| on_result(&mut cx.status(), N1, result, out)).events;
    }
    events.iter().any(|event| matches!(event, Event::Changed(Change::Result { failed: true, .. })))
}

/// Whether the runs of an operation fail the transition, are counted, and leave the time of a failure.
fn effects(
    (operation, interval_ms, expected): (&str, u64, i32),
    on_fail: &str,
    exit_codes: &[i32],
) -> [bool; 3] {
    let mut cx = context(&[]);
    let order = counted(&cx, operation, interval_ms, expected, on_fail);
    let has_failed = run(&mut cx, &order, exit_codes);
    let has = |kind: Kind| {
        transient(cx.document(), N1, &kind.name("a", Some((operation, interval_ms)))).is_some()
    };
    [has_failed, has(Kind::Count), has(Kind::Time)]
}

#[test]
fn a_degraded_resource_has_failed_only_in_the_wrong_role_or_if_it_had_to_stop() {
    let (fine, failed) = ([false; 3], [true; 3]);
    let exits = |operation, codes: [i32; 3]| codes.map(|rc| effects(operation, "", &[rc]));
    assert_eq!(exits(("monitor", 10, 0), [190, 191, 1]), [fine, failed, failed]);
    assert_eq!(exits(("monitor", 10, 8), [190, 191, 9]), [failed, fine, failed]);
    assert_eq!(exits(("start", 0, 0), [0, 190, 191]), [fine, fine, failed]);
    assert_eq!(exits(("stop", 0, 0), [0, 190, 191]), [fine, failed, failed]);
}

#[test]
fn an_ignored_failure_leaves_its_time_and_counts_only_after_a_first_run() {
    assert_eq!(effects(("stop", 0, 0), "ignore", &[1]), [true, false, true]);
    assert_eq!(effects(("monitor", 10, 0), "ignore", &[1]), [true, false, true]);
    assert_eq!(effects(("monitor", 10, 0), "ignore", &[0, 1]), [true; 3]);
}

#[test]
fn a_cleanup_of_failures_spares_a_resource_that_a_probe_has_found() {
    let is_kept = |rc| {
        let mut cx = context(&[]);
        let probe = Order { count: String::new(), ..counted(&cx, "monitor", 0, 7, "") };
        run(&mut cx, &probe, &[rc]);
        let forget = Forget { failed_only: true, ..Forget::default() };
        on_cleanup(&mut cx.status(), N1, &forget, Vec::new(), &mut Outbox::default());
        history::resource(cx.document(), N1, "a").is_some()
    };
    assert_eq!([0, 8, 1].map(is_kept), [true, true, false]);
}

#[test]
fn a_transition_that_clears_a_failure_is_aborted_once() {
    let mut cx = context(&[]);
    let order = counted(&cx, "start", 0, 0, "");
    run(&mut cx, &order, &[1]);
    let (resource, key) = ("a".into(), "2:2:0:dc".into());
    let forget = Forget { resource, key, counts_only: true, ..Forget::default() };
    let mut is_aborted = || {
        let events =
            output(|out| on_cleanup(&mut cx.status(), N1, &forget, Vec::new(), out)).events;
        events.iter().any(|event| matches!(event, Event::Changed(Change::Urgent { .. })))
    };
    assert_eq!([is_aborted(), is_aborted()], [true, false]);
}

#[test]
fn a_promotion_stays_on_record_until_a_demotion_or_a_stop_succeeds() {
    let is_promoted = |demotion, stop| {
        let mut cx = context(&[]);
        for (operation, interval_ms, expected, rc) in
            [("monitor", 10, 8, 8), ("demote", 0, 0, demotion), ("stop", 0, 0, stop)]
        {
            let order = counted(&cx, operation, interval_ms, expected, "");
            run(&mut cx, &order, &[rc]);
        }
        let history = history::resource(cx.document(), N1, "a").unwrap();
        history.operations().any(history::Operation::shows_promotion)
    };
    assert_eq!([is_promoted(1, 1), is_promoted(0, 1), is_promoted(1, 0)], [true, false, false]);
}

/// Otherwise only its monitor shows the role, and a plan after the cancellation of that monitor promotes a second instance.
#[test]
fn a_reload_leaves_a_promoted_instance_on_record_as_promoted() {
    let last_after = |steps: &[(&str, i32, &[i32])]| {
        let mut cx = context(&[]);
        for &(operation, expected, exit_codes) in steps {
            let order = counted(&cx, operation, 0, expected, "");
            run(&mut cx, &order, exit_codes);
        }
        let history = history::resource(cx.document(), N1, "a").unwrap();
        let role = if history.activity().unwrap().is_promoted { "promoted" } else { "unpromoted" };
        format!("{} {role}", history.last().unwrap().name())
    };
    let [promote, demote, reload] =
        ["promote", "demote", "reload-agent"].map(|it| (it, 0, &[0][..]));
    assert_eq!(last_after(&[promote, reload, reload]), "promote promoted");
    assert_eq!(last_after(&[("monitor", 7, &[8]), reload]), "promote promoted");
    assert_eq!(last_after(&[promote, ("reload-agent", 0, &[])]), "reload-agent promoted");
    assert_eq!(last_after(&[promote, reload, demote, reload]), "start unpromoted");
    assert_eq!(last_after(&[promote, ("reload-agent", 0, &[1])]), "promote promoted");
    assert_eq!(last_after(&[("reload-agent", 0, &[1])]), "start unpromoted");
}

#[test]
fn only_a_failed_monitor_records_the_class_of_its_agent() {
    let agent = Some(Agent { class: "systemd".into(), ..Agent::default() });
    let result = OpResult { agent, interval_ms: 10_000, ..OpResult::default() };

    let details = [false, true].map(|failed| {
        let effects = output(|out| log_result("n2", &result, failed, None, out)).effects;
        let [Effect::Event(event)] = &effects[..] else { panic!("{effects:?}") };
        event.detail.clone()
    });
    assert_eq!(details, ["", "systemd"]);
}
