//! Large clusters: a lost node is fenced before the plan is ready.

use std::time::{Duration, Instant};

use crm_core::cib::{Element, parse};
use crm_core::rules::Moment;
use crm_core::scheduler::{Input as SchedulerInput, schedule};
use crm_messaging::group::{Departure, RingId, View};
use crm_messaging::proto::peer::Envelope;
use crm_messaging::proto::peer::envelope::Body;
use prost::Message;

use super::*;
use crate::controller::hooks::{inspect, tamper};
use crate::controller::{Effect, Input};

/// Three nodes that count as many, and whose plans take ten seconds. The one that crashes is not the coordinator.
fn crash_with(property: Option<(&str, &str)>) -> (World, NodeId) {
    let mut w = world(3, 1, true);
    assert!(w.is_large);
    property.into_iter().for_each(|(name, value)| w.set_property(name, value));
    w.rest();
    let victim = NodeId(w.coordinator_id().0 % 3 + 1);
    w.slow_plan = 10_000;
    w.crash(victim);
    w.run_for(2_000);
    (w, victim)
}

#[test]
fn a_lost_node_is_fenced_while_the_plan_is_made_and_only_once() {
    let (mut w, victim) = crash_with(None);
    assert!(w.fenced.contains(&victim));
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
    assert_eq!(w.fencings, 1);
}

#[test]
fn nobody_is_fenced_first_whom_the_plan_would_spare_or_delay() {
    for property in [("maintenance-mode", "true"), ("priority-fencing-delay", "15s")] {
        let (w, _) = crash_with(Some(property));
        assert!(w.fence_calls.is_empty(), "{property:?}");
    }
}

/// `CRM_BENCH_CIB` is a document of 32 nodes, as the scheduler's benchmark keeps it.
#[test]
#[ignore = "a benchmark"]
fn time_to_the_first_order() {
    let path = std::env::var("CRM_BENCH_CIB").expect("CRM_BENCH_CIB names a document");
    let text = std::fs::read_to_string(path).unwrap().replace("\"node", "\"n");
    let mut times: Vec<_> = (0..5).map(|_| lose_a_node(&parse(&text).unwrap())).collect();
    times.sort_unstable();
    for (order, plan) in times {
        println!("after the view: the order to fence {order:.1?}, the whole plan {plan:.1?}");
    }
}

/// What the coordinator takes, from the view on, for its first order and for the plan.
fn lose_a_node(large: &Element) -> (Duration, Duration) {
    let (mut controller, now) = world(32, 2, true).into_coordinator();
    tamper(&mut controller).update_document(|cib| {
        for section in ["resources", "constraints", "rsc_defaults"] {
            let wanted = large.at(&["configuration", section]).unwrap().clone();
            *cib.child_mut("configuration").unwrap().child_or_insert(section) = wanted;
        }
        for state in cib.child_mut("status").unwrap().children_mut() {
            let same = large.child("status").unwrap().children().find(|it| it.id() == state.id());
            *state.child_or_insert("lrm") = same.unwrap().child("lrm").unwrap().clone();
        }
    });
    let mut view: View = inspect(&controller).view().unwrap().clone();
    let lost = NodeId(inspect(&controller).node().0 % 32 + 1);
    view.members.remove(&lost);
    view.ring = RingId { seq: view.ring.seq + 1, ..view.ring };
    (view.joined, view.departed) = (Default::default(), [(lost, Departure::Lost)].into());

    let begin = Instant::now();
    let effects = controller.handle(now, Input::View(view));
    let order = begin.elapsed();
    let (mut has_ordered, mut plan) = (false, None);
    for effect in effects {
        match effect {
            Effect::Send(message) => {
                let body = Envelope::decode(message).unwrap().body;
                has_ordered |= matches!(body, Some(Body::FenceOrder(_)));
            }
            Effect::Plan { cib, now_s, .. } => {
                let now = Moment { epoch: now_s.try_into().unwrap(), offset: 0 };
                let schedule = schedule(&SchedulerInput::new(&cib, now));
                plan = Some(begin.elapsed());
                assert!(schedule.graph.work() > 10);
            }
            _ => {}
        }
    }
    assert!(has_ordered);
    (order, plan.unwrap())
}
