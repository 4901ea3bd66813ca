use super::*;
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
    let [Body::Attribute(change)] = &sent.sent()[..] else { panic!("{sent:?}") };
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
