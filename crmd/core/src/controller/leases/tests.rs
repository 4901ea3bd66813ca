use crm_messaging::proto::peer::Agent;

use super::*;
use crate::controller::testing::*;
use crate::controller::{Controller, Input, Service, Settings};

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
        output(|out| leases.enforce(&cx, &Lifecycle::default(), &execution, false, out))
            .events
            .len()
    });
    assert_eq!(stops, [0, 1]);
}

/// It was not suspected, so its whole failure timeout of 3.3 s is left.
#[test]
fn a_lost_node_is_recovered_after_its_timeout_its_lease_and_the_margin() {
    let (mut cx, mut leases) = (context_after_loss(2, NO_FENCING), Leases::default());
    [N1, N2].into_iter().for_each(|node| leases.note_heard(node));
    let [first, early, due] = [0, 4_299, 1].map(|ms| {
        pass(&mut cx, ms);
        output(|out| leases.announce_expired(&cx, out)).sent()
    });
    assert!(first.is_empty() && early.is_empty() && leases.awaits_expiry(&cx));
    let [Body::LeaseOver(expiry)] = &due[..] else { panic!("{due:?}") };
    on_expiry(&mut cx.status(), N1, expiry, &mut Outbox::default());
    assert!(!leases.awaits_expiry(&cx));
}

#[test]
fn votes_decide_whether_the_others_keep_quorum_during_a_restart() {
    let is_needed = |votes: u32| {
        let text = settings(3, 1)
            .conf
            .text()
            .replace("nodeid: 1\n", &format!("nodeid: 1\nquorum_votes: {votes}\n"));
        let conf = crm_messaging::config::ClusterConf::parse("cluster.conf", &text).unwrap();
        let replica = context(NO_FENCING).replica().clone();
        let mut first = Controller::new(Settings::new(&conf, N1), replica);
        handle(&mut first, Input::View(view(1, 3)));
        is_needed_for_quorum(&first.context)
    };
    assert_eq!([1, 2].map(is_needed), [false, true]);
}
