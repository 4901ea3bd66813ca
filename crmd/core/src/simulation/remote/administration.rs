//! Commands of administrators that the random seeds do not draw.

use super::*;

const N1: NodeId = NodeId(1);

fn set_meta(configuration: &mut Element, id: &str, name: &str, value: &str) {
    let text = format!(
        "<meta_attributes id='{id}-{name}'><nvpair id='{id}-{name}-v' name='{name}' value='{value}'/></meta_attributes>"
    );
    let resources = configuration.child_or_insert("resources");
    resources.find_child_mut(|r| r.id() == Some(id)).unwrap().push(parse(&text).unwrap());
}

/// A constraint that moves a connection away from its holder.
fn moved_away(w: &World, host: &str) -> String {
    let holder = holder(w, host, N1);
    format!("<rsc_location id='{host}-away' rsc='{host}' node='n{holder}' score='-INFINITY'/>")
}

/// r1 is cut off, and could not be fenced.
fn with_an_unfenced_host() -> World {
    let mut w = healthy_cluster();
    w.fencing_works = false;
    cut_off(&mut w, "r1", (1..=3).map(NodeId).collect());
    w.run_for(2 * DETECTION);
    w
}

#[test]
fn the_connection_of_an_unfenced_host_cannot_be_deleted() {
    let delete = |configuration: &mut Element| {
        configuration.child_or_insert("resources").retain(|r| r.id() != Some("r1"));
        configuration.child_or_insert("constraints").retain(|c| c.attr("node") != Some("r1"));
    };
    let mut w = with_an_unfenced_host();
    let id = w.change(N1, delete);
    w.run_for(1_000);
    assert_eq!((w.answers.get(&id), w.places("s1")), (Some(&false), vec!["r1".into()]));
    w.fencing_works = true;
    w.rest();
    let id = w.change(N1, delete);
    w.rest();
    assert!(w.acknowledged(id));
}

#[test]
fn a_cleanup_delays_the_fencing_of_a_lost_host_only_briefly() {
    let mut w = with_an_unfenced_host();
    w.clean_up(N1, "r1", false);
    w.fencing_works = true;
    w.run_for(DETECTION + 1_000);
    assert_eq!(w.remotes.fencings, 1);
}

#[test]
fn a_refresh_keeps_what_has_outlived_a_connection() {
    let mut w = healthy_cluster();
    w.change(N1, |configuration| set_meta(configuration, "s1", "is-managed", "false"));
    w.rest();
    w.change(N1, |configuration| set_meta(configuration, "r1", "target-role", "Stopped"));
    w.rest();
    assert!(w.remotes.holders("r1").is_empty());
    w.clean_up(N1, "", false);
    w.rest();
    w.change(N1, |configuration| {
        let resources = configuration.child_or_insert("resources");
        let service = resources.find_child_mut(|r| r.id() == Some("s1")).unwrap();
        service.retain(|part| part.name() != "meta_attributes");
    });
    w.rest();
    assert_eq!((w.places("s1").len(), w.remotes.fencings), (1, 1));
}

#[test]
fn services_swap_nodes_while_both_connections_move() {
    let mut w = healthy_cluster();
    w.run_for(15_000);
    let moves = moved_away(&w, "r1") + &moved_away(&w, "r2");
    w.change(N1, |configuration| {
        let swap = "<rsc_location id='x' rsc='s1' node='r2' score='1000'/>\
                    <rsc_location id='y' rsc='s2' node='r1' score='1000'/>";
        add(configuration, "constraints", &format!("{moves}{swap}"));
    });
    w.run_for(2_000);
    assert_eq!([w.places("s1"), w.places("s2")].concat(), ["r2", "r1"]);
}

#[test]
fn a_new_connection_moves_at_once_although_probes_are_due() {
    let mut w = healthy_cluster();
    let constraint = moved_away(&w, "r1");
    w.change(N1, |configuration| {
        add(configuration, "resources", &format!("<primitive id='new' {DUMMY}/>"));
        add(configuration, "constraints", &constraint);
    });
    w.run_for(2_000);
    assert_eq!(w.places("new").len(), 1);
}
