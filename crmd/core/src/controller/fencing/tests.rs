use crm_core::cib::Element;
use crm_core::model::status::remote_state::Phase;
use crm_core::model::status::{self, Standing};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AskFence, FenceOrder, FenceOutcome, Fenced};

use super::records::{OPERATOR, new_record};
use super::*;
use crate::controller::testing::*;
use crate::controller::{Effect, FenceVerdict};

/// n3 is lost, and the order to fence it with the only device has been delivered.
fn ordered() -> (Context, Fencing, FenceOrder) {
    ordered_for("n3")
}

/// The same for a target that may also be r1, a lost remote node.
fn ordered_for(target: &str) -> (Context, Fencing, FenceOrder) {
    ordered_by(context_after_loss(2, &[]), &AskFence { node: target.into(), ..AskFence::default() })
}

fn ordered_by(mut cx: Context, ask: &AskFence) -> (Context, Fencing, FenceOrder) {
    let mut fencing = Fencing::new("test");
    let sent = request(&mut cx, &mut fencing, ask);
    let [Body::FenceOrder(order)] = &sent[..] else { panic!("{sent:?}") };
    fencing.on_order(&cx, N1, order.clone(), &mut Outbox::default());
    (cx, fencing, order.clone())
}

fn request(cx: &mut Context, fencing: &mut Fencing, ask: &AskFence) -> Vec<Body> {
    set_device(cx, "pdu");
    cx.status().update(|status| status.remote("r1").set_phase(Phase::Lost));
    take_over(cx, fencing);
    output(|out| fencing.fence_for_client(cx, &Watchdogs::default(), (N2, 1), ask, out)).sent()
}

fn take_over(cx: &Context, fencing: &mut Fencing) -> Vec<Body> {
    output(|out| fencing.take_over(cx, &Watchdogs::default(), out)).sent()
}

/// Makes this the only device.
fn set_device(cx: &mut Context, id: &str) {
    let device =
        Element::new("primitive").with("id", id).with("class", "stonith").with("type", "fence_x");
    cx.cib.tamper(|cib| {
        let resources = cib.at_mut(&["configuration", "resources"]).unwrap();
        resources.retain(|resource| resource.attr("class") != Some("stonith"));
        resources.push(device);
    });
}

fn finish(cx: &Context, fencing: &mut Fencing, order: &FenceOrder, success: bool) -> Vec<Body> {
    let outcome = FenceOutcome {
        canceled: false,
        job: order.job,
        device: order.device.clone(),
        success,
        ..Default::default()
    };
    let from = NodeId(order.executor);
    output(|out| fencing.on_outcome(cx, &Watchdogs::default(), from, &outcome, out)).sent()
}

fn is_canceled(cx: &Context, fencing: &mut Fencing) -> bool {
    let effects = output(|out| fencing.check_tasks(cx, out)).effects;
    effects.iter().any(|effect| matches!(effect, Effect::CancelFence(_)))
}

/// n3 joins a view, and reports this boot.
fn rejoin(cx: &Context, fencing: &mut Fencing, hello: Option<Hello>) {
    fencing.begin_view(cx, &View { joined: [N3].into(), ..view(3, 3) });
    let hellos = hello.into_iter().map(|hello| (N3, hello)).collect();
    fencing.on_hellos(cx, &hellos, &mut Outbox::default());
}

fn hello(boot: &str, is_newcomer: bool) -> Option<Hello> {
    Some(Hello { boot: boot.into(), is_newcomer, ..Hello::default() })
}

/// As [`ordered`], for the boot `first` of n3.
fn ordered_for_boot() -> (Context, Fencing, FenceOrder) {
    let mut cx = context_after_loss(2, &[]);
    cx.status().update(|status| status.node(N3, "n3").set_boot("first"));
    pass(&mut cx, 60_000);
    ordered_by(cx, &AskFence { node: "n3".into(), ..AskFence::default() })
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
    let sent = output(|out| fencing.close_jobs(&cx, record, out)).sent();
    assert!(matches!(&sent[..], [Body::Answer(answer)] if answer.success) && !fencing.has_jobs());
}

#[test]
fn an_operators_confirmation_ends_the_agent() {
    let (cx, mut fencing, order) = ordered();
    let record =
        Fenced { device: OPERATOR.into(), ..new_record(&cx, &fencing.orders, "n3", "off", true) };
    assert!(!is_canceled(&cx, &mut fencing));
    let effects = output(|out| fencing.close_jobs(&cx, &record, out)).effects;
    assert!(
        effects.iter().any(|effect| matches!(effect, Effect::KillFence(job) if *job == order.job))
    );
    assert!(finish(&cx, &mut fencing, &order, false).is_empty(), "no other member tries it");
}

#[test]
fn a_node_that_has_stood_still_waits_before_it_fences_a_peer() {
    let cases = [(1_000, false, false), (4_000, false, true), (4_000, true, false)];
    for (pause_ms, was_alone, waits) in cases {
        let (mut cx, mut fencing) = (context_after_loss(2, &[]), Fencing::new("test"));
        set_device(&mut cx, "pdu");
        take_over(&cx, &mut fencing);
        let [length, timeout] = [pause_ms, 3_300].map(Duration::from_millis);
        fencing.on_silence(&cx, Silence::Paused { length, timeout, was_alone });
        let mut action = crate::controller::tests::action(1, "stonith", "");
        action.node.as_mut().unwrap().name = "n3".into();
        let at_once =
            output(|out| fencing.fence_for_plan(&cx, &Watchdogs::default(), &action, out));
        pass(&mut cx, 5_000);
        let later = output(|out| fencing.run_jobs(&cx, &Watchdogs::default(), out));
        let is_ordered = |it: Output| matches!(it.sent()[..], [Body::FenceOrder(_)]);
        assert_eq!([at_once, later].map(is_ordered), [!waits, waits]);
    }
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

/// The target joins and is lost again before the device confirms.
#[test]
fn a_success_counts_only_for_the_boot_that_the_order_is_for() {
    for (hello, counts) in [
        (hello("first", false), true),
        (hello("second", false), false),
        (hello("first", true), false),
        (None, false),
    ] {
        let (cx, mut fencing, order) = ordered_for_boot();
        rejoin(&cx, &mut fencing, hello.clone());
        match &finish(&cx, &mut fencing, &order, true)[..] {
            [Body::Fenced(record)] => assert!(counts && !record.returned, "{hello:?}"),
            [Body::FenceOrder(_)] => assert!(!counts, "{hello:?}"),
            sent => panic!("{sent:?}"),
        }
    }
}

/// The target joins 2 s after the start of the agent, and is lost again before the device confirms.
#[test]
fn a_success_counts_for_a_later_boot_only_if_that_began_before_the_agent() {
    for (boot, uptime_ms, joins_again, counts) in [
        ("second", Some(2_100), false, true),
        ("second", Some(2_100), true, false),
        ("second", Some(1_900), false, false),
        ("second", None, false, false),
        ("first", Some(2_100), false, false),
    ] {
        let (mut cx, mut fencing, order) = ordered_for_boot();
        pass(&mut cx, 2_000);
        rejoin(&cx, &mut fencing, hello(boot, true).map(|it| Hello { uptime_ms, ..it }));
        let (watchdogs, FenceOrder { job, device, .. }) = (Watchdogs::default(), order);
        let done = FenceVerdict::Done(crm_lrm::fencing::Switching::Reset);
        let sent =
            output(|out| fencing.on_device_result(&cx, &watchdogs, job, device, done, out)).sent();
        let [Body::FenceOutcome(outcome)] = &sent[..] else { panic!("{sent:?}") };
        if joins_again {
            fencing.begin_view(&cx, &View { joined: [N3].into(), ..view(4, 3) });
        }
        let sent = output(|out| fencing.on_outcome(&cx, &watchdogs, N1, outcome, out)).sent();
        let is_recorded = matches!(&sent[..], [Body::Fenced(record)] if !record.returned);
        assert_eq!(is_recorded, counts, "{boot}, {uptime_ms:?}: {sent:?}");
    }
}

/// The target rejoins before the device confirms. The first request is repeated, and a second one is made.
#[test]
fn a_new_request_does_not_join_the_fencing_of_an_earlier_boot() {
    for (boot, is_present, is_refused) in
        [("second", true, true), ("second", false, false), ("first", true, false)]
    {
        let (after_loss, mut fencing, _) = ordered_for_boot();
        rejoin(&after_loss, &mut fencing, hello(boot, false));
        let cx = if is_present { context_after_loss(3, &[]) } else { after_loss };
        let ask = AskFence { node: "n3".into(), ..AskFence::default() };
        let mut request = |asker| {
            output(|out| fencing.fence_for_client(&cx, &Watchdogs::default(), asker, &ask, out))
                .sent()
        };

        assert_eq!(request((N2, 1)), [], "{boot}");
        match &request((N2, 2))[..] {
            [Body::Answer(answer)] => assert!(is_refused && !answer.success, "{boot}"),
            [] => assert!(!is_refused, "{boot}"),
            sent => panic!("{sent:?}"),
        }
    }
}

#[test]
fn a_success_does_not_count_for_a_target_that_was_unfenced_meanwhile() {
    let (cx, mut fencing, order) = ordered_for_boot();
    rejoin(&cx, &mut fencing, hello("first", false));
    let on = FenceOrder { job: 1, action: "on".into(), purpose: "on".into(), ..order.clone() };
    fencing.on_order(&cx, N1, FenceOrder { last: false, ..on }, &mut Outbox::default());
    assert!(matches!(finish(&cx, &mut fencing, &order, true)[..], [Body::FenceOrder(_)]));
}

#[test]
fn no_agent_is_started_for_another_boot_or_a_replaced_order() {
    for (boot, is_needed) in [("first", true), ("second", false)] {
        let (cx, mut fencing, _) = ordered_for_boot();
        rejoin(&cx, &mut fencing, hello(boot, false));
        assert_eq!(is_canceled(&cx, &mut fencing), !is_needed, "{boot}");
    }
    let (cx, mut fencing, order) = ordered();
    let effects = output(|out| fencing.on_order(&cx, N1, order.clone(), out)).effects;
    assert!(matches!(effects[..], [.., Effect::CancelFence(_), Effect::Fence(_)]), "{effects:?}");
    let outcomes = [(); 2].map(|()| {
        let (device, verdict) = (order.device.clone(), FenceVerdict::Canceled);
        let watchdogs = Watchdogs::default();
        output(|out| fencing.on_device_result(&cx, &watchdogs, order.job, device, verdict, out))
            .sent()
            .len()
    });
    assert_eq!(outcomes, [0, 1], "the end of the replaced task is not that of its successor");
}

#[test]
fn lost_nodes_may_return_unfenced_only_if_the_quorum_depends_on_newcomers() {
    let cx = context_after_loss(2, &[]);
    let spared = |members: [NodeId; 2], joined: &[NodeId]| {
        let (members, joined) = (members.into(), joined.iter().copied().collect());
        let mut fencing = Fencing::new("test");
        fencing.begin_view(&cx, &View { members, joined, ..view(3, 2) });
        fencing.grace.map(|grace| grace.absent)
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
    let sent = take_over(&cx, &mut successor);
    assert!(matches!(&sent[..], [Body::Fenced(record)] if record.success), "{sent:?}");
}

#[test]
fn a_successor_waits_for_a_running_order_and_gives_its_own_only_after_a_failure() {
    for success in [true, false] {
        let (mut cx, _, order) = ordered();
        let mut successor = Fencing::new("other");
        successor.on_order(&cx, N1, order.clone(), &mut Outbox::default());
        let ask = AskFence { node: "n3".into(), ..AskFence::default() };
        let sent = request(&mut cx, &mut successor, &ask);
        assert!(sent.iter().all(|body| matches!(body, Body::Note(_))), "{sent:?}");
        pass(&mut cx, 59_000);
        assert!(output(|out| successor.run_jobs(&cx, &Watchdogs::default(), out)).is_empty());
        match &finish(&cx, &mut successor, &order, success)[..] {
            [Body::Fenced(record)] => assert!(success && record.success),
            [Body::FenceOrder(_)] => assert!(!success),
            sent => panic!("{sent:?}"),
        }
    }
}

#[test]
fn a_successor_does_not_wait_for_an_order_whose_target_has_rebooted() {
    for (boot, is_adopted) in [("first", true), ("second", false)] {
        let (cx, _, order) = ordered_for_boot();
        let mut successor = Fencing::new("other");
        successor.on_order(&cx, N1, order, &mut Outbox::default());
        rejoin(&cx, &mut successor, hello(boot, false));
        take_over(&cx, &mut successor);
        assert_eq!(successor.has_jobs(), is_adopted, "{boot}");
    }
}

#[test]
fn a_round_starts_over_when_the_devices_have_been_replaced() {
    let (mut cx, mut fencing, order) = ordered();
    set_device(&mut cx, "new");
    let sent = finish(&cx, &mut fencing, &order, false);
    assert!(matches!(&sent[..], [Body::FenceOrder(next)] if next.device == "new"), "{sent:?}");
}

#[test]
fn a_client_sets_the_timeout_of_devices() {
    let ask = AskFence { node: "n3".into(), device_timeout_ms: 3000, ..AskFence::default() };
    assert_eq!(ordered_by(context_after_loss(2, &[]), &ask).2.timeout_ms, 3000);
    assert_eq!(ordered().2.timeout_ms, 60_000);
}

#[test]
fn only_the_last_member_fences_itself_and_not_in_a_minority() {
    let ask = AskFence { node: "n1".into(), ..AskFence::default() };
    assert_eq!(ordered_by(context_after_loss(2, &[]), &ask).2.executor, 2);
    let orders = |policy| {
        let mut cx = context_after_loss(1, &[("no-quorum-policy", policy)]);
        let mut fencing = Fencing::new("test");
        set_device(&mut cx, "pdu");
        take_over(&cx, &mut fencing);
        fencing.job_for("n1", "reboot", SCHEDULER, None).is_planned = true;
        let sent = output(|out| fencing.run_jobs(&cx, &Watchdogs::default(), out)).sent();
        matches!(&sent[..], [Body::FenceOrder(order)] if order.executor == 1)
    };
    assert!(orders("ignore") && !orders("stop"));
}

#[test]
fn a_host_that_is_no_node_is_fenced_and_enters_the_history() {
    let (mut cx, mut fencing, order) = ordered_for("printer");
    let sent = finish(&cx, &mut fencing, &order, true);
    let [Body::Fenced(record)] = &sent[..] else { panic!("{sent:?}") };
    for _ in 0..2 {
        assert!(matches!(fencing.record(&mut cx.status(), record), Recorded::UnknownNode));
    }
    let targets: Vec<&str> = status::fencing::attempts(cx.document()).map(|it| it.target).collect();
    assert_eq!(targets, ["printer"]);
    for name in ["R1", "", "a b"] {
        let ask = AskFence { node: name.into(), ..AskFence::default() };
        let sent = request(&mut cx, &mut Fencing::new("test"), &ask);
        assert!(matches!(&sent[..], [Body::Answer(answer)] if !answer.success), "{name}: {sent:?}");
    }
}
