use crm_messaging::proto::peer::Agent;

use super::*;
use crate::controller::Service;
use crate::controller::testing::*;

#[test]
fn a_node_without_quorum_stops_its_resources_if_the_coordinator_has_not() {
    let (mut cx, mut leases) = (context_after_loss(1, NO_FENCING), Leases::default());
    let mut execution = Execution::default();
    let agent = Agent { class: "lsb".into(), kind: "x".into(), ..Agent::default() };
    execution
        .inherit([("a".to_string(), Service { agent: Some(agent), ..Service::default() })].into());
    let events = output(|out| leases.on_quorum(&cx, &execution, true, false, out)).events;
    assert!(matches!(events[..], [Event::LeaseStarted]));
    let stops = [499, 1].map(|ms| {
        pass(&mut cx, ms);
        output(|out| leases.enforce(&cx, &Lifecycle::default(), &execution, out)).events.len()
    });
    assert_eq!(stops, [0, 1]);
}

#[test]
fn a_lost_node_is_recovered_after_its_lease_and_the_margin() {
    let (mut cx, mut leases) = (context_after_loss(2, NO_FENCING), Leases::default());
    [N1, N2].into_iter().for_each(|node| leases.note_heard(node));
    let [first, early, due] = [0, 999, 1].map(|ms| {
        pass(&mut cx, ms);
        output(|out| leases.announce_expired(&cx, out)).sent()
    });
    assert!(first.is_empty() && early.is_empty() && leases.awaits_expiry(&cx));
    let [Body::LeaseOver(expiry)] = &due[..] else { panic!("{due:?}") };
    on_expiry(&mut cx.status(), N1, expiry, &mut Outbox::default());
    assert!(!leases.awaits_expiry(&cx));
}
