use crm_messaging::proto::peer::{self, Load};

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
fn messages_are_held_and_a_silent_member_is_excluded_after_the_timeout() {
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
    assert_eq!(membership.take_held().len(), 1);
}

#[test]
fn capabilities_are_those_of_the_oldest_member() {
    let new = Hello {
        feature_level: 1,
        merges: true,
        copy: Some(peer::Copy::default()),
        ..Hello::default()
    };
    let mut capabilities = Capabilities::default();
    let supported = |c: &Capabilities| {
        [Capability::Eras, Capability::MergedCommits, Capability::Release02]
            .map(|one| c.all_support(one))
    };
    capabilities.compare(&[(N1, new), (N2, Hello::default())].into());
    capabilities.enter_sync([N1, N2].iter());
    assert_eq!(supported(&capabilities), [false; 3]);
    capabilities.retain(&[N1].into());
    capabilities.enter_sync([N1].iter());
    assert_eq!(supported(&capabilities), [true; 3]);
}
