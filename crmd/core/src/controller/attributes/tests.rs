use crm_messaging::proto::peer::{Agent, Order};

use super::*;
use crate::controller::cib::calls::{Host, record_order};
use crate::controller::testing::*;

/// Sets `pingd` on a node, and delivers the message.
fn set(attributes: &mut Attributes, cx: &mut Context, node: &str, delay_ms: Option<u64>) -> Output {
    let (node, name, value) = (node.into(), "pingd".into(), Some("1".into()));
    let update =
        AttributeUpdate { node, name, value, transient: true, delay_ms, ..Default::default() };
    let sent = output(|out| {
        attributes.update(cx, CLIENT, update, out);
        attributes.send_batch(out);
    });
    let [.., Body::Attribute(change)] = &sent.sent()[..] else { panic!("{sent:?}") };
    output(|out| attributes.on_change(&mut cx.status(), N1, change, out))
}

#[test]
fn only_a_new_value_is_reported_to_the_coordinator() {
    let (mut cx, mut attributes) = (context(&[]), Attributes::default());
    let first = set(&mut attributes, &mut cx, "n2", None);
    assert!(matches!(&first.events[..], [Event::Changed(Change::Attribute { .. })]));
    let again = set(&mut attributes, &mut cx, "n2", None);
    assert!(again.events.is_empty() && again.replies() == ["Done"]);
    assert_eq!(set(&mut attributes, &mut cx, "n9", None).replies(), ["NotFound"]);
}

#[test]
fn a_dampened_value_is_visible_to_clients_before_it_takes_effect() {
    let (mut cx, mut attributes) = (context(&[]), Attributes::default());
    set(&mut attributes, &mut cx, "n2", Some(500));
    let query = AttributeQuery { name: "pingd".into(), transient: true, ..Default::default() };
    assert_eq!(attributes.query(&cx, &query).len(), 1);
    assert_eq!(transient(cx.document(), N2, "pingd"), None);
    pass(&mut cx, 500);
    assert!(matches!(
        output(|out| attributes.apply_dampened(&cx, out)).sent()[..],
        [Body::Settle(_)]
    ));
}

#[test]
fn only_a_first_value_during_probes_is_not_dampened() {
    let (mut cx, mut attributes) = (context(&[]), Attributes::default());
    for (node, name, operations) in
        [(N2, "n2", &["monitor"][..]), (N3, "n3", &["monitor", "start"])]
    {
        for operation in operations {
            let (resource, operation) = (format!("{operation}ed"), operation.to_string());
            let operation_key = format!("{resource}_{operation}_0");
            let order = Order {
                resource,
                operation,
                operation_key,
                agent: Some(Agent::default()),
                ..Order::default()
            };
            cx.status().update(|status| record_order(status, &Host::Member(node), name, &order));
        }
    }
    set(&mut attributes, &mut cx, "n2", Some(500));
    assert_eq!((transient(cx.document(), N2, "pingd"), attributes.wake_at(&cx)), (Some("1"), None));
    for node in ["n2", "n3"] {
        set(&mut attributes, &mut cx, node, Some(500));
    }
    assert_eq!(end_wait(&mut attributes, &mut cx).len(), 2);
}

/// The values that are sent after 500 ms.
fn end_wait(attributes: &mut Attributes, cx: &mut Context) -> Vec<AttributeChange> {
    pass(cx, 500);
    let sent = output(|out| attributes.apply_dampened(cx, out));
    let [Body::Settle(settle)] = &sent.sent()[..] else { panic!("{sent:?}") };
    settle.changes.clone()
}

#[test]
fn a_lagging_member_does_not_restore_an_older_value() {
    for damped in [true, false] {
        let (mut cx, mut attributes) = (context(&[]), Attributes::default());
        set(&mut attributes, &mut cx, "n2", Some(500));
        let late = end_wait(&mut attributes, &mut cx);
        let newer = AttributeChange { value: Some("2".into()), damped, ..late[0].clone() };
        output(|out| attributes.on_change(&mut cx.status(), N2, &newer, out));
        output(|out| attributes.on_batch(&mut cx.status(), N2, &[newer], out));
        output(|out| attributes.on_batch(&mut cx.status(), N1, &late, out));
        assert_eq!(transient(cx.document(), N2, "pingd"), Some("2"));
    }
}

#[test]
fn a_member_that_has_missed_an_announcement_applies_the_same_values_as_the_others() {
    let (mut cx, mut attributes) = (context(&[]), Attributes::default());
    set(&mut attributes, &mut cx, "n2", Some(500));
    let seen = end_wait(&mut attributes, &mut cx);
    output(|out| attributes.on_batch(&mut cx.status(), N1, &seen, out));
    attributes.on_sync();
    let missed = AttributeChange { value: Some("2".into()), ..seen[0].clone() };
    output(|out| attributes.on_batch(&mut cx.status(), N2, &[missed], out));
    assert_eq!(transient(cx.document(), N2, "pingd"), Some("2"));
}

#[test]
fn a_value_that_is_announced_while_its_predecessor_takes_effect_is_not_lost() {
    let (mut cx, mut attributes) = (context(&[]), Attributes::default());
    set(&mut attributes, &mut cx, "n2", Some(500));
    let first = end_wait(&mut attributes, &mut cx);
    let deletion = AttributeChange { value: None, request: 99, ..first[0].clone() };
    output(|out| attributes.on_change(&mut cx.status(), N1, &deletion, out));
    output(|out| attributes.on_batch(&mut cx.status(), N1, &first, out));
    assert_eq!(transient(cx.document(), N2, "pingd"), Some("1"));

    let second = end_wait(&mut attributes, &mut cx);
    output(|out| attributes.on_batch(&mut cx.status(), N1, &second, out));
    assert_eq!(transient(cx.document(), N2, "pingd"), None);
    assert!(!attributes.dampening.knows("pingd"));
}

#[test]
fn a_value_that_the_scheduler_reads_ends_the_transition_at_once() {
    let mut cx = context(&[]);
    let mut attributes = Attributes::default();
    let mut is_urgent = |name: &str| {
        let (node, name, value) = ("n2".into(), name.into(), Some("1".into()));
        let change = AttributeChange { node, name, value, ..Default::default() };
        let events = output(|out| attributes.on_change(&mut cx.status(), N2, &change, out)).events;
        events.iter().any(|event| matches!(event, Event::Changed(Change::Urgent { .. })))
    };
    assert_eq!(
        ["master-db", "standby", "shutdown", "#health-cpu", "mood"].map(&mut is_urgent),
        [true, true, true, true, false]
    );
}

#[test]
fn a_delay_from_another_member_applies_until_a_refresh() {
    let (mut cx, mut attributes) = (context(&[]), Attributes::default());
    let (name, delay_ms) = ("pingd".into(), 60_000);
    let delay = AttributeChange { name, delay_ms, delay_only: true, ..Default::default() };
    output(|out| attributes.on_change(&mut cx.status(), N2, &delay, out));
    set(&mut attributes, &mut cx, "n2", None);
    assert!(output(|out| attributes.apply_dampened(&cx, out)).is_empty());
    assert_eq!(transient(cx.document(), N2, "pingd"), None);
    let refresh = AttributeUpdate { transient: true, delay_only: true, ..Default::default() };
    output(|out| attributes.update(&cx, CLIENT, refresh, out));
    let sent = output(|out| attributes.apply_dampened(&cx, out)).sent();
    assert!(matches!(sent[..], [Body::Settle(_)]));
}
