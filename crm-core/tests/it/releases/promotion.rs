//! Which instance is promoted.

use crm_core::cib::Element;
use crm_core::scheduler::ScoreLine;
use crm_core::scheduler::model::Release::{V2_1_7, V2_1_8};

use super::scene::*;

fn promotable(id: &str, inner: Element) -> Element {
    clone(id, "promotable=true", inner)
}

#[test]
fn n_45_what_a_promoted_instance_follows_counts_once() {
    let pair = clone("C", "promotable=true clone-max=2", primitive("A", ""));
    Scene::new(3, "", [primitive("P", ""), pair])
        .prefers("P", "n2", "INFINITY")
        .attributes(1, "master-A=200")
        .attributes(2, "master-A=50")
        .with("C", "P", "100 rsc-role=Promoted")
        .changes(V2_1_8, |o| o.promoted("A"), ("n2", "n1"));
}

#[test]
fn n_46_a_cloned_group_is_promoted_with_what_it_follows() {
    Scene::new(
        2,
        "",
        [promotable("D", primitive("P", "")), promotable("C", group("G", "", "A B"))],
    )
    .attributes(1, "master-P=10 master-A=5 master-B=5")
    .attributes(2, "master-P=5 master-A=10 master-B=10")
    .with("C", "D", "5000 rsc-role=Promoted with-rsc-role=Promoted")
    .changes(V2_1_8, |o| o.promoted("A"), ("n2", "n1"));
}

#[test]
fn n_47_a_primary_without_the_role_has_no_say() {
    Scene::new(2, "", [primitive("P", ""), promotable("C", primitive("A", ""))])
        .prefers("P", "n2", "-INFINITY")
        .attributes(2, "master-A=10")
        .with("C", "P", "INFINITY rsc-role=Promoted with-rsc-role=Promoted")
        .changes(V2_1_8, |o| o.promoted("A"), ("", "n2"));
}

#[test]
fn n_49_an_instance_without_a_node_comes_last() {
    let inactive = |o: &Outcome| {
        let score = o.done.scores.iter().find_map(|line| match line {
            ScoreLine::Promotion { node: None, score, .. } => Some(score.to_string()),
            _ => None,
        });
        score.unwrap_or_default()
    };
    Scene::new(1, "", [clone("C", "promotable=true clone-max=2", primitive("A", ""))]).changes(
        V2_1_8,
        inactive,
        ("0", "-INFINITY"),
    );
}

fn promotable_bundle(replicas: u32) -> Element {
    bundle("B", &format!("replicas={replicas} promoted-max=1"), Some(primitive("A", "")))
}

#[test]
fn n_50_the_score_comes_from_the_future_host() {
    let from_host = pairs("meta_attributes", "container-attribute-target=host");
    Scene::new(1, "", [promotable_bundle(1).with_child(from_host)])
        .attributes(1, "master-A=10")
        .changes(V2_1_7, |o| o.promoted("A"), ("", "B-0"));
}

#[test]
fn n_52_the_role_of_a_bundle_is_that_of_its_service() {
    let from_host = pairs("meta_attributes", "container-attribute-target=host");
    Scene::new(2, "", [primitive("P", ""), promotable_bundle(2).with_child(from_host)])
        .prefers("P", "n2", "INFINITY")
        .attributes(1, "master-A=20")
        .attributes(2, "master-A=10")
        .started(1, "B-podman-0")
        .started(2, "B-podman-1")
        .with("B", "P", "INFINITY rsc-role=Promoted")
        .changes(V2_1_7, |o| o.promoted("A"), ("B-0", "B-1"));
}
