use crm_core::cib::Element;
use crm_core::model::status::Standing;
use crm_core::model::status::remote_state::Phase;

use super::*;
use crate::controller::testing::*;

/// n3 is lost, and the order to fence it with the only device has been delivered.
fn ordered() -> (Context, Fencing, FenceOrder) {
    ordered_for("n3")
}

/// The same for a target that may also be r1, a lost remote node.
fn ordered_for(target: &str) -> (Context, Fencing, FenceOrder) {
    let (mut cx, mut fencing) = (context_after_loss(2, &[]), Fencing::new("test"));
    let device = Element::new("primitive")
        .with("id", "pdu")
        .with("class", "stonith")
        .with("type", "fence_x");
    cx.cib.tamper(|cib| cib.at_mut(&["configuration", "resources"]).unwrap().push(device));
    cx.status().update(|status| status.remote("r1").set_phase(Phase::Lost));
    fencing.take_over(&cx);
    let ask = AskFence { node: target.into(), ..AskFence::default() };
    let sent =
        output(|out| fencing.fence_for_client(&cx, &Watchdogs::default(), (N2, 1), &ask, out))
            .sent();
    let [Body::FenceOrder(order)] = &sent[..] else { panic!("{sent:?}") };
    fencing.on_order(&cx, N1, order.clone(), &mut Outbox::default());
    (cx, fencing, order.clone())
}

fn finish(cx: &Context, fencing: &mut Fencing, order: &FenceOrder, success: bool) -> Vec<Body> {
    let outcome = FenceOutcome {
        canceled: false,
        job: order.job,
        device: order.device.clone(),
        success,
        ..Default::default()
    };
    let finished = output(|out| {
        fencing.observe_outcome(cx, NodeId(order.executor), &outcome, out);
        fencing.continue_job(cx, &Watchdogs::default(), NodeId(order.executor), &outcome, out);
    });
    finished.sent()
}

#[test]
fn a_failed_device_is_tried_from_the_next_member_and_only_success_fences() {
    let (mut cx, mut fencing, first) = ordered();
    let sent = finish(&cx, &mut fencing, &first, false);
    let [Body::FenceOrder(second)] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!((first.executor, second.executor, cx.standing(N3)), (1, 2, Some(Standing::Lost)));
    fencing.on_order(&cx, N1, second.clone(), &mut Outbox::default());
    let sent = finish(&cx, &mut fencing, second, true);
    let [Body::Fenced(record)] = &sent[..] else { panic!("{sent:?}") };
    assert!(
        matches!(fencing.record(&mut cx.status(), record), Recorded::Node(target) if target.is_dead)
    );
    assert!(matches!(fencing.record(&mut cx.status(), record), Recorded::Duplicate));
    let sent = output(|out| fencing.close_jobs(record, out)).sent();
    assert!(matches!(&sent[..], [Body::Answer(answer)] if answer.success) && !fencing.has_jobs());
}

/// The quorum is lost while the first device runs. The majority may have connected to the node by now.
#[test]
fn a_partition_without_quorum_tries_no_further_device_on_a_remote_node() {
    let (cx, mut fencing, order) = ordered_for("r1");
    assert!(matches!(finish(&cx, &mut fencing, &order, false)[..], [Body::FenceOrder(_)]));
    let (_, mut fencing, order) = ordered_for("r1");
    let sent = finish(&context_after_loss(1, &[]), &mut fencing, &order, false);
    assert!(
        matches!(&sent[..], [Body::Answer(a)] if a.message.contains("lost quorum")),
        "{sent:?}"
    );
    assert!(!fencing.has_jobs());
}

#[test]
fn a_success_from_before_the_targets_return_does_not_count() {
    let (cx, mut fencing, order) = ordered();
    fencing.begin_view(&cx, &View { joined: [N3].into(), ..view(3, 3) }, &mut Outbox::default());
    assert!(matches!(finish(&cx, &mut fencing, &order, true)[..], [Body::FenceOrder(_)]));
    assert!(!fencing.orders.has_returned("n3"), "the new order covers the second loss");
}

#[test]
fn lost_nodes_may_return_unfenced_only_if_the_quorum_depends_on_newcomers() {
    let cx = context_after_loss(2, &[]);
    let spared = |members: [NodeId; 2], joined: &[NodeId]| {
        let (members, joined) = (members.into(), joined.iter().copied().collect());
        let mut fencing = Fencing::new("test");
        fencing.begin_view(&cx, &View { members, joined, ..view(3, 2) }, &mut Outbox::default());
        fencing.grace.map(|(_, nodes)| nodes)
    };
    assert_eq!(spared([N1, N3], &[N3]), Some([N2].into()));
    assert_eq!(spared([N1, N2], &[]), None);
}

#[test]
fn a_successor_records_the_order_of_its_predecessor() {
    let (cx, _, order) = ordered();
    let mut successor = Fencing::new("other");
    successor.on_order(&cx, N1, order.clone(), &mut Outbox::default());
    assert!(finish(&cx, &mut successor, &order, true).is_empty());
    successor.take_over(&cx);
    let records =
        [(); 2].map(|()| output(|out| successor.record_orphaned_orders(&cx, out)).sent().len());
    assert_eq!(records, [1, 0]);
}
