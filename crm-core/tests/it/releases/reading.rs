//! Options, nodes, operations and histories.

use crm_core::cib::Element;
use crm_core::scheduler::ScoreLine;
use crm_core::scheduler::input::op_timeout;
use crm_core::scheduler::model::Release::{self, V2_1_6, V2_1_7, V2_1_8, V2_1_9};
use crm_core::scheduler::model::{QuorumPolicy, Task};

use super::scene::*;

fn fence_device() -> Element {
    element("primitive", "id=F class=stonith type=fence_test")
}

#[test]
fn n_2_steps_are_named_after_assignment() {
    let scene = Scene::new(1, "", [clone("C", "", primitive("A", "")), bundle("B", "", None)]);
    let has = |name: &'static str| {
        move |o: &Outcome| {
            let is_named = |line: &ScoreLine| matches!(line, ScoreLine::Allocation { step, .. } if *step == name);
            o.done.scores.iter().any(is_named)
        }
    };
    scene.changes(V2_1_6, has("pcmk__clone_assign"), (false, true));
    scene.changes(V2_1_7, has("pcmk__bundle_assign"), (false, true));
}

#[test]
fn n_3_the_first_transition_has_the_number_1() {
    let number = |o: &Outcome| o.graph.attr("transition_id").unwrap_or_default().to_owned();
    Scene::new(1, "", []).changes(V2_1_9, number, ("0", "1"));
}

#[test]
fn n_11_a_timeout_of_0_is_the_default() {
    let resource = with_operation("A", element("op", "id=o name=start interval=0 timeout=0"));
    let timeout = |o: &Outcome| o.meta("A_start_0 n1", "timeout");
    Scene::new(1, "", [resource]).changes(V2_1_8, timeout, ("0", "20000"));
}

#[test]
fn n_12_the_set_with_the_highest_score_wins_in_an_operation() {
    let op = element("op", "id=o name=start interval=0")
        .with_child(pairs("meta_attributes", "timeout=1s").with("score", "1"))
        .with_child(pairs("meta_attributes", "timeout=2s").with("score", "2"));
    let timeout = |o: &Outcome| o.meta("A_start_0 n1", "timeout");
    Scene::new(1, "", [with_operation("A", op)]).changes(V2_1_7, timeout, ("1000", "2000"));
}

#[test]
fn n_19_a_resource_shares_the_maintenance_of_its_node() {
    Scene::new(1, "", [primitive("A", "")])
        .attributes(1, "maintenance=true")
        .started(1, "A")
        .changes(V2_1_6, |o| o.read("A").maintenance, (false, true));
}

#[test]
fn n_21_a_node_that_does_not_join_is_fenced() {
    Scene::new(2, "stonith-enabled=true node-pending-timeout=60s", [fence_device()])
        .state(2, "uname=n2 in_ccm=100 crmd=0 join=down expected=down")
        .changes(V2_1_7, |o| o.done.plan.nodes[1].unclean, (false, true));
}

#[test]
fn n_23_a_state_without_a_name_keeps_its_node_from_being_fenced() {
    Scene::new(2, "stonith-enabled=true", [fence_device()])
        .state(2, "in_ccm=true crmd=offline join=down expected=down")
        .changes(V2_1_7, |o| o.done.plan.nodes[1].unclean, (true, false));
}

#[test]
fn n_25_the_policy_suicide_is_also_called_fence() {
    let policies = (QuorumPolicy::Stop, QuorumPolicy::Suicide);
    Scene::new(1, "stonith-enabled=true no-quorum-policy=fence", [fence_device()]).changes(
        V2_1_9,
        |o| o.done.plan.options.quorum_policy,
        policies,
    );
}

#[test]
fn n_26_a_capacity_may_be_transient() {
    let resource = primitive("A", "").with_child(pairs("utilization", "cpu=1"));
    Scene::new(2, "placement-strategy=utilization", [resource])
        .transient(2, pairs("utilization", "cpu=1"))
        .changes(V2_1_6, |o| o.node("A"), ("-", "n2"));
}

#[test]
fn n_27_an_expired_failure_does_not_block() {
    Scene::new(1, "", [primitive("A", "failure-timeout=10s")])
        .ran(1, "A", "stop", "rc-code=5")
        .transient(1, pairs("instance_attributes", "fail-count-A#stop_0=1 last-failure-A#stop_0=1"))
        .changes(V2_1_6, |o| o.read("A").blocked, (true, false));
}

#[test]
fn n_28_a_degraded_start_is_a_success() {
    Scene::new(1, "", [primitive("A", "")]).ran(1, "A", "start", "rc-code=190").changes(
        V2_1_6,
        |o| o.does("A_stop_0 n1"),
        (true, false),
    );
}

#[test]
fn n_29_a_monitor_that_has_failed_is_not_pending() {
    Scene::new(1, "", [primitive("A", "")])
        .started(1, "A")
        .ran(1, "A", "monitor", "id=A_last_failure_0 interval=5000 rc-code=1 last-rc-change=50")
        .ran(1, "A", "monitor", "interval=5000 rc-code=193 op-status=-1 last-rc-change=50")
        .changes(V2_1_6, |o| o.read("A").pending.is_some(), (true, false));
}

#[test]
fn n_73_a_failure_finds_its_operation_under_any_key() {
    let monitor = element("op", "id=o name=monitor interval=5s on-fail=block");
    Scene::new(1, "", [with_operation("A", monitor)])
        .started(1, "A")
        .ran(1, "A", "monitor", "operation_key=old_monitor_5000 interval=5000 rc-code=1")
        .changes(V2_1_7, |o| o.does("A_stop_0 n1"), (true, false));
}

#[test]
fn n_78_the_connection_of_a_guest_is_not_locked() {
    Scene::new(2, "shutdown-lock=true", [primitive("VM", "remote-node=guest")])
        .started(1, "VM")
        .started(1, "guest")
        .transient(1, pairs("instance_attributes", "shutdown=9000"))
        .changes(V2_1_8, |o| o.done.plan[o.ix("guest")].lock.is_some(), (true, false));
}

#[test]
fn n_81_a_timeout_may_depend_on_the_node() {
    let slow = pairs("meta_attributes", "timeout=90s").with_child(rule_for("n2", ""));
    let resource =
        with_operation("A", element("op", "id=o name=start interval=0").with_child(slow));
    let scene = Scene::new(2, "", [clone("C", "", resource)]);
    for release in Release::ALL {
        let outcome = scene.under(release);
        let on_n2 = if (V2_1_7..=V2_1_9).contains(&release) { 90_000 } else { 20_000 };
        assert_eq!(outcome.meta("A:0_start_0 n1", "timeout"), "20000", "{release}");
        assert_eq!(outcome.meta("A:1_start_0 n2", "timeout"), on_n2.to_string(), "{release}");
        let longest = op_timeout(&outcome.done.plan, outcome.ix("A:0"), &Task::Start, 0);
        assert_eq!(longest, on_n2, "{release}");
    }
}

#[test]
fn n_82_only_a_configured_promotion_may_demote_on_failure() {
    let defaults =
        Element::new("op_defaults").with_child(pairs("meta_attributes", "on-fail=demote"));
    Scene::new(1, "", [clone("C", "promotable=true", primitive("A", ""))])
        .section(defaults)
        .attributes(1, "master-A=1")
        .ran(1, "A", "promote", "rc-code=1")
        .changes(V2_1_7, |o| o.does("A_stop_0 n1"), (false, true));
}
