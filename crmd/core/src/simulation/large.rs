//! Large clusters: a lost node is fenced before the plan is ready, and what the controllers take for many resources.

use std::time::{Duration, Instant};

use crm_core::cib::{Element, parse};
use crm_core::rules::Moment;
use crm_core::scheduler::{Input as SchedulerInput, schedule};
use crm_messaging::group::{Departure, RingId, View};
use crm_messaging::proto::peer::Envelope;
use crm_messaging::proto::peer::envelope::Body;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use prost::Message;

use super::*;
use crate::controller::hooks::{inspect, tamper};
use crate::controller::{Controller, Effect, Input, Now};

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

/// A number from the environment, for a benchmark.
pub(super) fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

/// Measures the CPU time of this thread, which other programs hardly affect.
pub(super) struct Stopwatch(Duration);

impl Stopwatch {
    pub(super) fn start() -> Stopwatch {
        let usage = getrusage(UsageWho::RUSAGE_THREAD).unwrap();
        let micros = (usage.user_time() + usage.system_time()).num_microseconds();
        Stopwatch(Duration::from_micros(micros.try_into().unwrap()))
    }

    pub(super) fn elapsed(&self) -> Duration {
        Stopwatch::start().0.saturating_sub(self.0)
    }
}

/// Adds up the CPU time of some calls. It is off until it is first read.
#[derive(Default)]
pub struct Meter(Option<Duration>);

impl Meter {
    pub(super) fn read(&mut self) -> Duration {
        *self.0.get_or_insert_default()
    }

    pub(super) fn time<T>(&mut self, call: impl FnOnce() -> T) -> T {
        let Some(sum) = &mut self.0 else { return call() };
        let watch = Stopwatch::start();
        let result = call();
        *sum += watch.elapsed();
        result
    }

    /// Handles an input. A daemon also asks for the next timer each time.
    pub(super) fn handle(
        &mut self,
        controller: &mut Controller,
        now: Now,
        input: Input,
    ) -> Vec<Effect> {
        let is_on = self.0.is_some();
        self.time(|| {
            let effects = controller.handle(now, input);
            std::hint::black_box(is_on.then(|| controller.wake_at()));
            effects
        })
    }
}

/// A cluster without resources, and the IDs and the XML of `count` independent ones.
fn with_resources(members: usize, count: usize) -> (World, Vec<String>, String) {
    let members = u32::try_from(members).unwrap();
    let mut w = World::new(members, 2);
    w.compares_every = setting("SIM_COMPARE_EVERY", count.div_ceil(40));
    (1..=members).for_each(|n| w.boot(NodeId(n)));
    w.merge_all();
    w.rest();
    let ids: Vec<String> = (0..count).map(|n| format!("s{n}")).collect();
    let primitive = |id: &String| {
        format!(
            "<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'><operations>\
             <op id='{id}-monitor' name='monitor' interval='30s'/></operations></primitive>"
        )
    };
    let resources: String = ids.iter().map(primitive).collect();
    (w, ids, format!("{resources}{DEVICE}"))
}

/// Running resources whose history has just been erased, with room for few probes at a time.
fn refreshed(count: usize, batch_limit: &str) -> (World, Vec<String>) {
    let (mut w, ids, resources) = with_resources(3, count);
    w.configure(&resources, true);
    w.rest();
    w.set_property("batch-limit", batch_limit);
    w.rest();
    w.plans = 0;
    w.clean_up(NodeId(1), "", false);
    (w, ids)
}

#[test]
fn adopting_many_resources_takes_few_plans() {
    let (mut w, ids) = refreshed(60, "8");
    w.rest();
    assert!(w.plans <= 3, "{} plans", w.plans);
    assert!(ids.iter().all(|id| (w.running(id), w.starts(id)) == (1, 1)));
    w.history_is_true();
}

#[test]
fn many_probes_hold_up_the_next_plan_only_for_a_limited_time() {
    let (mut w, _) = refreshed(100, "1");
    w.run_for(4_000);
    assert_eq!(w.plans, 1);
    w.run_for(2_000);
    assert_eq!(w.plans, 2);
    assert!(!w.coordinator().state_reply().idle, "the probes are too fast for this test");
}

/// Starts resources that are probed on every member, and recovers them from the loss of one.
fn start_and_fail_over(members: usize, count: usize) {
    let (mut w, ids, resources) = with_resources(members, count);
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let mut phase = |name: &str, cause: &dyn Fn(&mut World)| {
        let (watch, plans) = (Stopwatch::start(), w.plans);
        cause(&mut w);
        w.rest();
        println!("{name}: {} plans, {:.1?} to simulate", w.plans - plans, watch.elapsed());
        w.all_run_once(&ids);
    };
    phase("start", &|w: &mut World| w.configure(&resources, true));
    phase("a refresh", &|w: &mut World| w.clean_up(NodeId(1), "", false));
    phase("a member fails", &|w: &mut World| {
        let victim = w.location("s0");
        w.crash(victim);
    });
    assert_eq!(w.fencings, 1);
    w.history_is_true();
}

#[test]
fn forty_resources_fail_over() {
    start_and_fail_over(3, 40);
}

/// `SIM_NODES` and `SIM_RESOURCES` choose other numbers.
#[test]
#[ignore = "a benchmark"]
fn a_thousand_resources_fail_over() {
    start_and_fail_over(setting("SIM_NODES", 32), setting("SIM_RESOURCES", 1_000));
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
