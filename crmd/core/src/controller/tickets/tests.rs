use super::*;
use crate::controller::testing::*;

fn grant() -> TicketUpdate {
    TicketUpdate {
        ticket: "t".into(),
        set: [("granted".into(), "true".into())].into(),
        ..Default::default()
    }
}

#[test]
fn a_grant_is_answered_when_a_majority_has_confirmed_it() {
    let (mut cx, mut tickets) = (context(&[]), Tickets::default());
    let sent = output(|out| tickets.update(&cx, CLIENT, grant(), out)).sent();
    let [Body::Ticket(change)] = &sent[..] else { panic!("{sent:?}") };
    tickets.on_change(&mut cx.status(), N1, change, &mut Outbox::default());
    let receipt =
        Receipt { ring: cx.wire_ring(), to: 1, request: change.request, ..Receipt::default() };
    tickets.on_receipt(&cx, N1, &receipt);
    assert!(output(|out| tickets.answer_clients(&cx, out)).is_empty());
    tickets.on_receipt(&cx, N3, &receipt);
    assert_eq!(output(|out| tickets.answer_clients(&cx, out)).replies(), ["Done"]);
}

#[test]
fn a_grant_needs_quorum() {
    let cx = context_after_loss(1, &[]);
    assert_eq!(
        output(|out| Tickets::default().update(&cx, CLIENT, grant(), out)).replies(),
        ["NotNow"]
    );
}
