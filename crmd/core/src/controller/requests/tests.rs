use crm_messaging::group::{Departure, View};
use crm_messaging::proto::peer::{FenceOrder, FenceOutcome};

use super::*;
use crate::controller::testing::*;
use crate::controller::{Input, Request};

#[test]
fn a_fence_request_is_repeated_unless_it_is_in_progress_and_is_answered_by_the_record() {
    let (cx, mut requests) = (context(&[]), Requests::default());
    requests.fence(
        CLIENT,
        FenceRequest { node: "n3".into(), ..Default::default() },
        &mut Outbox::default(),
    );
    assert_eq!(output(|out| requests.repeat(|_| false, out)).sent().len(), 1);
    assert!(output(|out| requests.repeat(|node| node == "n3", out)).is_empty());
    let record = |action: &str| Fenced {
        target: "n3".into(),
        action: action.into(),
        success: true,
        ..Fenced::default()
    };
    assert!(output(|out| requests.on_fenced(&cx, &record("on"), out)).is_empty());
    assert_eq!(output(|out| requests.on_fenced(&cx, &record("off"), out)).replies(), ["Fence"]);
}

/// The coordinator is lost while the device runs, and its successor records no failure of that order.
#[test]
fn a_fencing_request_does_not_outlast_the_order_that_it_waits_for() {
    let mut n2 = controllers(&[]).swap_remove(1);
    let ring = n2.context.wire_ring();
    let mut asks = |input| handle(&mut n2, input).sent().iter().any(|m| matches!(m, Body::Ask(_)));
    let request = Request::Fence(FenceRequest { node: "n3".into(), ..Default::default() });
    assert!(asks(Input::Client { id: CLIENT, request }));
    let order =
        FenceOrder { ring, executor: 2, target: "n3".into(), last: true, ..Default::default() };
    assert!(!asks(message(N1, Body::FenceOrder(order))));
    let (members, departed) = ([N2, N3].into(), vec![(N1, Departure::Lost)]);
    assert!(!asks(Input::View(View { members, departed, ..view(2, 2) })), "the device runs");
    let failure = FenceOutcome { success: false, ..Default::default() };
    assert!(asks(message(N2, Body::FenceOutcome(failure))));
    assert!(!asks(Input::Tick), "it is repeated once");
}

#[test]
fn a_node_query_ends_at_its_timeout() {
    let (mut cx, mut requests) = (context(&[]), Requests::default());
    requests.query_nodes(&cx, CLIENT, reload(Default::default()), &mut Outbox::default());
    assert!(output(|out| requests.finish_node_queries(&cx, out)).is_empty());
    pass(&mut cx, 15_000);
    assert_eq!(output(|out| requests.finish_node_queries(&cx, out)).replies(), ["Reloaded"]);
    assert_eq!(requests.pending(), 0);
}
