//! Commands of administrators that the random seeds do not draw.

use super::*;

const N1: NodeId = NodeId(1);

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

#[test]
fn maintenance_of_its_node_promotes_no_second_instance_of_a_cloned_group() {
    for fencing in [Fencing::Power, Fencing::Off] {
        let scenario = Scenario::new(3, Quorum::Majority, fencing);
        let mut w = build(&scenario, 1, |_| Layout { clones_group: true, ..PLAIN });
        let before = promoted(&w);
        administer(&mut w, |it| set_node_attribute(it, &before[0], "maintenance", Some("true")));
        assert_eq!(promoted(&w), before);
    }
}

fn restart_all_members(w: &mut World) {
    w.listed().into_iter().for_each(|node| w.crash(node));
    w.heal_and_rest();
}

#[test]
fn a_healthy_host_is_not_fenced_at_a_cold_start_although_its_connection_does_not_start() {
    let edits: [fn(&mut Element); 3] = [
        |it| set_meta(it, "r1", "target-role", "Stopped"),
        |it| set_meta(it, "r1", "maintenance", "true"),
        |it| ["n1", "n2", "n3"].into_iter().for_each(|node| set_standby(it, node, Some("on"))),
    ];
    for (edit, places) in edits.into_iter().zip([1, 1, 0]) {
        let mut w = healthy_cluster();
        administer(&mut w, edit);
        restart_all_members(&mut w);
        assert_eq!((w.remotes.fencings, w.places("s1").len()), (0, places));
    }
}

#[test]
fn a_service_behind_a_disabled_connection_is_found_or_fenced_at_a_cold_start() {
    for is_reachable in [true, false] {
        let mut w = healthy_cluster();
        administer(&mut w, |it| set_meta(it, "r1", "target-role", "Stopped"));
        w.listed().into_iter().for_each(|node| w.crash(node));
        w.on_host("r1", "s1 starts", |host, _| _ = host.services.insert("s1".into(), false));
        if !is_reachable {
            cut_off(&mut w, "r1", (1..=3).map(NodeId).collect());
        }
        w.heal_and_rest();
        assert_eq!((w.remotes.fencings, w.places("s1").len()), (u64::from(!is_reachable), 1));
        assert_ne!(w.places("s1"), ["r1"]);
    }
}

#[test]
fn a_host_that_is_added_with_a_disabled_connection_is_not_fenced() {
    let mut w = healthy_cluster();
    w.add_host("r3", None);
    cut_off(&mut w, "r3", (1..=3).map(NodeId).collect());
    administer(&mut w, |configuration| {
        add(configuration, "resources", &format!("<primitive id='r3' {CONNECTION}/>"));
        set_meta(configuration, "r3", "target-role", "Stopped");
    });
    assert_eq!(w.remotes.fencings, 0);
}
