//! Actions and their order.

use crm_core::scheduler::model::Release::{self, V2_1_6, V2_1_7, V2_1_8};

use super::scene::*;

#[test]
fn agents_get_the_feature_set_of_the_release() {
    let scene = Scene::new(1, "", [primitive("A", "")]);
    let told = Release::ALL.map(|release| {
        let outcome = scene.under(release);
        let attributes = outcome.action("A_start_0 n1").unwrap().child("attributes").unwrap();
        attributes.attr("crm_feature_set").unwrap().to_owned()
    });
    assert_eq!(told, ["3.16.1", "3.17.4", "3.19.0", "3.19.5", "3.19.6", "3.20.5"]);
}

#[test]
fn n_54_an_interleaved_bundle_waits_for_the_service_of_another() {
    let second = bundle("C", "", Some(primitive("Y", "")))
        .with_child(pairs("meta_attributes", "interleave=true"));
    Scene::new(1, "", [bundle("B", "", Some(primitive("X", ""))), second])
        .order("B", "C", "")
        .changes(V2_1_6, |o| o.waits("C-podman-0_start_0 n1", "X:0_start_0 B-0"), (false, true));
}

#[test]
fn n_61_an_ordered_instance_follows_all_before_it() {
    Scene::new(3, "", [clone("C", "ordered=true", primitive("A", ""))]).changes(
        V2_1_7,
        |o| o.waits("A:2_start_0 n3", "A:0_start_0 n1"),
        (false, true),
    );
}

#[test]
fn n_62_a_new_member_waits_until_the_later_ones_have_stopped() {
    Scene::new(1, "", [group("G", "", "A B")]).started(1, "B").changes(
        V2_1_6,
        |o| o.waits("A_start_0 n1", "B_stop_0 n1"),
        (false, true),
    );
}

#[test]
fn n_63_a_probe_that_cannot_run_holds_back_inactive_instances() {
    let options = "enable-startup-probes=true stonith-enabled=true have-watchdog=true";
    Scene::new(3, options, [clone("C", "", primitive("A", ""))])
        .state(3, "uname=n3 in_ccm=true crmd=offline join=down expected=down")
        .started(1, "A")
        .ran(2, "A", "stop", "")
        .changes(V2_1_6, |o| o.does("A_start_0 n2"), (true, false));
}

#[test]
fn n_64_an_on_fail_that_is_not_allowed_is_left_out() {
    let stop = element("op", "id=o name=stop interval=0 on-fail=standby");
    Scene::new(1, "stop-all-resources=true", [with_operation("A", stop)]).started(1, "A").changes(
        V2_1_7,
        |o| o.meta("A_stop_0 n1", "on_fail"),
        ("standby", "-"),
    );
}

fn migrating(meta: &str) -> Scene {
    let defaults = element("op_defaults", "").with_child(pairs("meta_attributes", meta));
    Scene::new(2, "", [primitive("A", "allow-migrate=true"), primitive("B", "")])
        .section(defaults)
        .prefers("A", "n2", "100")
        .started(1, "A")
}

#[test]
fn n_64_a_migration_is_recorded_as_pending_whatever_is_configured() {
    let recorded = |o: &Outcome| o.meta("A_migrate_to_0 n1", "record_pending");
    migrating("record-pending=false").changes(V2_1_8, recorded, ("false", "true"));
}

#[test]
fn n_65_a_serialized_pair_keeps_its_other_order() {
    Scene::new(1, "", [primitive("A", ""), primitive("B", "")])
        .prefers("A", "n1", "-INFINITY")
        .order("A", "B", "kind=Serialize")
        .order("A", "B", "kind=Mandatory")
        .changes(V2_1_7, |o| o.does("B_start_0 n1"), (true, false));
}

#[test]
fn n_70_the_reason_why_a_resource_does_not_migrate() {
    let reason = |o: &Outcome| {
        let reasons = o.done.plan.actions.iter().filter_map(|action| action.reason.as_deref());
        reasons.filter(|reason| reason.starts_with("unmigrateable")).count() > 0
    };
    migrating("").prefers("B", "n2", "100").started(1, "B").order("B", "A", "").changes(
        V2_1_7,
        reason,
        (false, true),
    );
}

#[test]
fn n_72_the_notifications_of_a_start_are_made_after_the_stop() {
    let is_later = |o: &Outcome| {
        let number =
            |name| o.action(name).and_then(|action| action.id()?.parse::<u32>().ok()).unwrap();
        number("C_pre_notify_start_0") > number("C_stop_0")
    };
    Scene::new(1, "", [clone("C", "notify=true", primitive("A", ""))])
        .ran(1, "A", "monitor", "interval=5000 rc-code=1")
        .changes(V2_1_6, is_later, (false, true));
}

#[test]
fn n_72_a_clone_with_exclusive_discovery_is_not_sorted_for_other_nodes() {
    let first = |o: &Outcome| o.done.plan[o.done.plan[o.ix("C")].children[0]].id.to_string();
    let location = "rsc=C node=n3 score=1 resource-discovery=exclusive";
    Scene::new(
        3,
        "enable-startup-probes=true",
        [clone("C", "globally-unique=true", primitive("A", ""))],
    )
    .constraint(element("rsc_location", location))
    .state(3, "uname=n3 in_ccm=false crmd=offline join=down expected=down")
    .prefers("C", "n1", "1")
    .started(1, "A:0")
    .changes(V2_1_7, first, ("A:0", "A:1"));
}

#[test]
fn n_74_a_set_waits_for_a_start_that_is_impossible() {
    let order = element("rsc_order", "")
        .with_child(set("id=s action=start", "A"))
        .with_child(set("id=t action=stop", "B"));
    Scene::new(
        1,
        "",
        [primitive("A", "target-role=Stopped"), primitive("B", "target-role=Stopped")],
    )
    .constraint(order)
    .started(1, "B")
    .changes(V2_1_6, |o| o.does("B_stop_0 n1"), (true, false));
}

#[test]
fn n_75_an_asymmetric_order_holds_the_stop_after_a_migration() {
    let ends = "migrate_source=n1 migrate_target=n2";
    Scene::new(
        2,
        "",
        [primitive("A", "target-role=Stopped"), primitive("B", "target-role=Stopped")],
    )
    .ran(1, "B", "migrate_to", ends)
    .ran(2, "B", "migrate_from", ends)
    .ran(2, "B", "stop", "")
    .order("A", "B", "first-action=start then-action=stop symmetrical=false")
    .changes(V2_1_6, |o| o.does("B_stop_0 n1"), (true, false));
}

#[test]
fn n_76_what_follows_a_group_with_notify_waits_for_it() {
    Scene::new(1, "", [group("G", "notify=true", "A"), primitive("B", "")])
        .order("G", "B", "")
        .changes(V2_1_7, |o| o.waits("B_start_0 n1", "G_running_0"), (false, true));
}
