use crm_core::model::status::Standing;
use crm_messaging::proto::peer::Load;

use super::*;
use crate::controller::events::Event;
use crate::controller::testing::*;

#[test]
fn only_a_join_requires_synchronization() {
    let cx = context(&[]);
    assert_eq!(cx.membership.next_step(&view(2, 2), N1), Next::StayInSync);
    let rejoined = View { joined: [N3].into(), ..view(2, 3) };
    assert_eq!(cx.membership.next_step(&rejoined, N1), Next::Synchronize);
}

#[test]
fn messages_are_queued_and_a_silent_member_is_excluded_after_the_timeout() {
    let mut cx = context(&[]);
    let own = hello(&cx, Introduction::default());
    let (membership, env) = cx.membership_mut();
    membership.collect_hellos(env);
    for (from, body) in
        [(N1, Body::Hello(own.clone())), (N2, Body::Hello(own)), (N2, Body::Load(Load::default()))]
    {
        assert!(membership.receive(env, from, body, &mut Outbox::default()).is_none());
    }
    assert!(output(|out| membership.check_timeout(env, out)).is_empty());
    let env = Env { now: env.now + Duration::from_secs(10), ..env };
    let silent = output(|out| membership.check_timeout(env, out)).sent().remove(0);
    let events = output(|out| membership.receive(env, N1, silent, out)).events;
    assert!(matches!(&events[..], [Event::HellosComplete(hellos)] if hellos.len() == 2));
    assert!(membership.is_silent(N3));
    assert_eq!(membership.take_queued().len(), 1);
}

/// n4 hangs as a member, and only some of the others have a node list with it. All of them have the same CIB.
#[test]
fn a_silent_member_that_not_all_node_lists_have_gets_the_same_state_everywhere() {
    let standing = |is_listed: bool, has_entry: bool| {
        let mut cx = context(&[]);
        if is_listed {
            cx.roster.adopt(changed_list(4), &mut Outbox::default());
        }
        if has_entry {
            let entry = crm_core::cib::Element::new("node").with("id", "4").with("uname", "n4");
            cx.cib.tamper(|cib| cib.at_mut(&["configuration", "nodes"]).unwrap().push(entry));
        }
        let (view, own) = (view(2, 4), hello(&cx, Introduction::default()));
        let (membership, env) = cx.membership_mut();
        membership.install(view.clone());
        membership.compare(&[N1, N2, N3].map(|node| (node, own.clone())).into());
        assert!(membership.is_silent(NodeId(4)));
        let agreement = membership.agree_without_exchange(env);
        write_node_states(&mut cx.status(), &view, &agreement);
        cx.standing(NodeId(4))
    };
    for is_listed in [false, true] {
        assert_eq!(standing(is_listed, true), Some(Standing::Lost), "listed: {is_listed}");
        assert_eq!(standing(is_listed, false), None, "listed: {is_listed}");
    }
}

/// n3 has no history, as after a restart of its daemon, and is lost while there is no quorum.
#[test]
fn a_node_that_was_lost_before_its_probes_gets_its_lease() {
    let mut cx = context_after_loss(1, NO_FENCING);
    assert_eq!((cx.standing(N3), occupancy(&cx, N3)), (Some(Standing::Lost), Occupancy::MayRun));
    let view = view(3, 2);
    let (membership, env) = cx.membership_mut();
    membership.install(view.clone());
    let agreement = membership.agree_without_exchange(env);
    write_node_states(&mut cx.status(), &view, &agreement);
    assert_eq!(cx.standing(N3), Some(Standing::Leased));
}

#[test]
fn a_failed_fencing_does_not_make_an_unseen_node_idle() {
    let (mut cx, unseen) = (context(&[]), NodeId(4));
    cx.status().update(|status| status.node(unseen, "n4").set_fence_error(Some("no route")));
    assert_eq!((cx.standing(unseen), occupancy(&cx, unseen)), (None, Occupancy::Unknown));
}
