use crm_core::model::status::history;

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
