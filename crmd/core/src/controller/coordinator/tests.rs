use crm_core::transition::Graph;

use super::*;
use crate::controller::testing::*;

fn coordinating(cx: &Context) -> Coordination {
    let mut coordination = Coordination::new(0);
    coordination.take_over_after_view(cx, false, Vec::new());
    coordination
}

/// The generation of the plan that starts now, if any.
fn plan(coordination: &mut Coordination, cx: &Context) -> Option<u64> {
    match output(|out| coordination.start_planning(cx, false, &[], out)).effects[..] {
        [Effect::Plan { generation, .. }] => Some(generation),
        _ => None,
    }
}

/// Returns whether the plan is used.
fn finish(coordination: &mut Coordination, cx: &Context, generation: u64) -> bool {
    !output(|out| {
        coordination.on_planned(cx, Planned { generation, graph: Ok(Graph::default()) }, out)
    })
    .is_empty()
}

#[test]
fn outdated_plans_are_discarded_for_at_most_a_second() {
    let mut cx = context(&[]);
    let mut coordination = coordinating(&cx);
    let used = [0, 999, 1].map(|ms| {
        let generation = plan(&mut coordination, &cx).unwrap();
        coordination.on_change(
            &cx,
            Change::Urgent { reason: "test".into() },
            &mut Outbox::default(),
        );
        pass(&mut cx, ms);
        finish(&mut coordination, &cx, generation)
    });
    assert_eq!(used, [false, false, true]);
}

#[test]
fn a_cold_start_waits_for_absent_nodes() {
    let mut cx = context_after_loss(2, &[("dc-deadtime", "5s")]);
    let mut coordination = coordinating(&cx);
    coordination.pause_after_view(&cx, false, true);
    assert_eq!(
        (plan(&mut coordination, &cx), coordination.activity(&cx)),
        (None, Some(Activity::WaitingForNodes))
    );
    pass(&mut cx, 5_000);
    let generation = plan(&mut coordination, &cx).unwrap();
    finish(&mut coordination, &cx, generation);
    assert_eq!(coordination.activity(&cx), Some(Activity::Idle));
    coordination.step_down();
    assert_eq!((coordination.activity(&cx), coordination.wake_at()), (None, None));
}
