//! Which node a resource gets.

use crm_core::cib::Element;
use crm_core::scheduler::ScoreLine;
use crm_core::scheduler::model::DAEMON_FEATURE_SET;
use crm_core::scheduler::model::Release::{self, V2_1_6, V2_1_7, V2_1_8, V2_1_9};

use super::scene::*;

fn primitives(ids: &str) -> Vec<Element> {
    ids.split(' ').map(|id| primitive(id, "")).collect()
}

#[test]
fn n_30_a_mandatory_dependent_counts_before_an_optional_primary() {
    Scene::new(2, "", primitives("P A D"))
        .with("A", "P", "-1000")
        .with("D", "A", "INFINITY")
        .prefers("D", "n2", "-INFINITY")
        .changes(V2_1_6, |o| o.node("D"), ("-", "n1"));
}

#[test]
fn n_31_a_preference_fades_along_optional_colocations() {
    Scene::new(2, "", primitives("A B C"))
        .with("B", "A", "500000")
        .with("C", "B", "INFINITY")
        .prefers("C", "n2", "100")
        .changes(V2_1_6, |o| o.score("A", "n2"), ("100", "50"));
}

#[test]
fn n_32_a_resource_with_one_node_sends_another_away() {
    Scene::new(2, "", primitives("A B"))
        .with("B", "A", "-INFINITY")
        .prefers("B", "n2", "-INFINITY")
        .changes(V2_1_7, |o| o.node("B"), ("-", "n1"));
}

#[test]
fn n_33_an_anti_colocation_counts_only_in_its_role() {
    Scene::new(1, "", primitives("A B"))
        .with("B", "A", "-INFINITY with-rsc-role=Promoted")
        .changes(V2_1_7, |o| o.node("B"), ("-", "n1"));
}

#[test]
fn n_34_what_follows_a_group_counts_before_the_group_is_placed() {
    Scene::new(2, "", [primitive("P", ""), group("G", "", "A B"), primitive("D", "")])
        .with("G", "P", "INFINITY")
        .with("D", "G", "INFINITY")
        .prefers("D", "n2", "100")
        .changes(V2_1_6, |o| o.node("P"), ("n1", "n2"));
}

#[test]
fn n_34_a_group_follows_what_its_later_member_follows() {
    Scene::new(2, "", [group("G", "", "A B"), primitive("P", "")])
        .with("B", "P", "INFINITY")
        .prefers("P", "n2", "100")
        .changes(V2_1_7, |o| o.node("B"), ("n1", "n2"));
}

#[test]
fn n_35_instances_on_every_node_see_optional_colocations() {
    let scene = |instances: &str| {
        Scene::new(2, "", [primitive("P", ""), clone("C", instances, primitive("A", ""))])
            .with("C", "P", "10")
            .prefers("P", "n2", "100")
    };
    scene("clone-max=2").changes(V2_1_7, |o| o.node("A:0"), ("n1", "n2"));
    // With a node to spare they always did.
    scene("clone-max=1").changes(V2_1_7, |o| o.node("A:0"), ("n2", "n2"));
}

#[test]
fn n_36_a_later_member_brings_the_locations_of_its_group() {
    Scene::new(2, "", [primitive("P", ""), group("G", "", "A B")])
        .with("B", "P", "INFINITY")
        .prefers("G", "n2", "100")
        .changes(V2_1_8, |o| o.node("P"), ("n1", "n2"));
}

#[test]
fn n_37_a_guest_may_stand_for_its_host() {
    let inside = primitive("A", "container-attribute-target=host");
    Scene::new(2, "", [primitive("VM", "remote-node=guest"), primitive("P", ""), inside])
        .prefers("VM", "n1", "100")
        .prefers("P", "n1", "100")
        .with("A", "P", "50")
        .changes(V2_1_7, |o| o.score("A", "guest"), ("0", "50"));
}

#[test]
fn n_38_a_colocation_does_not_make_a_node_known() {
    Scene::new(
        1,
        "symmetric-cluster=false",
        [clone("C", "", primitive("A", "")), primitive("B", "")],
    )
    .prefers("C", "n1", "1")
    .with("B", "C", "INFINITY")
    .changes(V2_1_7, |o| o.score("B", "n1"), ("-INFINITY", "-"));
}

#[test]
fn n_39_the_first_inherited_colocation_counts_in_place_of_the_others() {
    let mut resources = primitives("P Q R");
    resources.push(group("G", "", "A B"));
    Scene::new(1, "", resources)
        .with("A", "P", "1")
        .with("G", "Q", "10")
        .with("G", "R", "100")
        .changes(V2_1_7, |o| o.score("A", "n1"), ("111", "21"));
}

#[test]
fn n_40_an_active_instance_stays_while_a_new_one_takes_the_better_node() {
    Scene::new(2, "", [clone("C", "resource-stickiness=1", primitive("A", ""))])
        .prefers("C", "n2", "100")
        .started(1, "A")
        .changes(V2_1_7, |o| o.node("A:0"), ("n2", "n1"));
}

#[test]
fn p_114_a_cloned_group_keeps_one_instance_on_each_node() {
    let scene = |daemons: [&str; 2]| {
        let announced = |set| pairs("instance_attributes", &format!("#feature-set={set}"));
        Scene::new(2, "", [clone("C", "", group("G", "", "A"))])
            .prefers("C", "n2", "INFINITY")
            .transient(1, announced(daemons[0]))
            .transient(2, announced(daemons[1]))
            .started(1, "A")
            .started(2, "A")
    };
    let nodes = |o: Outcome| [o.node("A:0"), o.node("A:1")];
    for release in Release::ALL {
        assert_eq!(nodes(scene([DAEMON_FEATURE_SET; 2]).under(release)), ["n1", "n2"], "{release}");
    }
    // Pacemaker 2.1.5 moves both to one node, and so does a cluster that has a member of release 0.2.
    for daemons in [["3.16.1"; 2], [DAEMON_FEATURE_SET, "3.20.5"]] {
        assert_eq!(nodes(scene(daemons).under(Release::V2)), ["n2", "n2"]);
    }
}

#[test]
fn n_51_anonymous_clones_interleave_whatever_clone_node_max_says() {
    let meta = "interleave=true globally-unique=false clone-max=1 clone-node-max=2";
    Scene::new(2, "", [clone("C", meta, primitive("A", "")), clone("D", "", primitive("B", ""))])
        .with("C", "D", "-1")
        .prefers("C", "n1", "1")
        .prefers("C", "n2", "1")
        .changes(V2_1_7, |o| o.node("A:0"), ("n1", "n2"));
}

#[test]
fn n_53_a_bundle_is_placed_once() {
    let placings = |o: &Outcome| {
        let is_of_bundle = |line: &&ScoreLine| matches!(line, ScoreLine::Allocation { rsc, .. } if *rsc == o.ix("B"));
        o.done.scores.iter().filter(is_of_bundle).count()
    };
    Scene::new(1, "", [bundle("B", "", None), primitive("A", "")])
        .with("A", "B", "INFINITY")
        .changes(V2_1_6, placings, (2, 1));
}

#[test]
fn n_56_a_rule_for_the_role_started_applies() {
    let location =
        element("rsc_location", "rsc=A").with_child(rule_for("n2", "role=Started score=5"));
    Scene::new(2, "", primitives("A")).constraint(location).changes(
        V2_1_8,
        |o| o.node("A"),
        ("n1", "n2"),
    );
}

#[test]
fn n_57_a_rule_with_or_gives_only_its_score() {
    let location =
        element("rsc_location", "rsc=A").with_child(rule_for("n1", "boolean-op=or score=5"));
    Scene::new(1, "", primitives("A"))
        .node(1, |node| node.set_attr("score", "100"))
        .constraint(location)
        .changes(V2_1_8, |o| o.score("A", "n1"), ("205", "105"));
}

#[test]
fn n_71_a_missing_capacity_goes_below_zero() {
    let left = |o: &Outcome| {
        let remaining = o.done.scores.iter().find_map(|line| match line {
            ScoreLine::Capacity { remaining: true, amounts, .. } => amounts.first(),
            _ => None,
        });
        remaining.map(|(_, amount)| *amount)
    };
    let resource = primitive("A", "").with_child(pairs("utilization", "cpu=2"));
    Scene::new(1, "", [resource]).changes(V2_1_9, left, (Some(0), Some(-2)));
}

#[test]
fn n_79_a_bundle_is_sorted_by_the_node_of_its_first_container() {
    let first = |o: &Outcome| o.done.plan[o.done.plan.top[0]].id.to_string();
    Scene::new(
        2,
        "placement-strategy=minimal",
        [primitive("A", ""), bundle("B", "replicas=2", None)],
    )
    .prefers("A", "n1", "50")
    .prefers("B", "n2", "100")
    .started(1, "A")
    .started(1, "B-podman-1")
    .started(2, "B-podman-0")
    .changes(V2_1_6, first, ("A", "B"));
}

#[test]
fn n_80_the_later_member_of_a_listed_set_gives_the_influence() {
    let colocation =
        element("rsc_colocation", "score=INFINITY").with_child(set("id=s ordering=listed", "A B"));
    Scene::new(2, "", [primitive("A", "critical=false"), primitive("B", "")])
        .constraint(colocation)
        .prefers("A", "n1", "-INFINITY")
        .started(1, "B")
        .changes(V2_1_7, |o| o.node("B"), ("n1", "n2"));
}

#[test]
fn n_80_an_unknown_resource_does_not_end_a_set() {
    let colocation = element("rsc_colocation", "score=INFINITY")
        .with_child(set("id=s sequential=false", "unknown A"))
        .with_child(set("id=t", "B"));
    Scene::new(2, "", primitives("B A")).constraint(colocation).changes(
        V2_1_7,
        |o| o.node("A"),
        ("n2", "n1"),
    );
}
