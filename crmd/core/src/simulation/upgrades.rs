//! Clusters whose nodes run different releases.

use super::leases::{N1, N2, N3, changes, prefers, primitive};
use super::*;

const NODES: [NodeId; 3] = [N1, N2, N3];
/// Longer than any timeout that could end a wait.
const LONG: u64 = 400_000;

/// Two or three nodes with one feature level, each of which runs one service.
fn cluster(nodes: u32, fencing: bool, level: u32) -> World {
    let mut w = World::new(nodes, 1);
    w.two_node = nodes == 2;
    let nodes = &NODES[..nodes as usize];
    for &node in nodes {
        w.levels.insert(node, level);
        w.boot(node);
    }
    w.merge_all();
    w.rest();

    let mut resources = String::from(if fencing { DEVICE } else { "" });
    nodes.iter().for_each(|node| resources += &primitive(&service_of(*node)));
    w.configure(&resources, fencing);
    w.rest();
    w.change(N1, |configuration| {
        for &node in nodes {
            let location = crm_core::cib::parse(&prefers(&service_of(node), node)).unwrap();
            configuration.child_or_insert("constraints").push(location);
        }
    });
    w.rest();

    w.operations.clear();
    w
}

fn service_of(node: NodeId) -> String {
    format!("s{node}")
}

/// Gives a node an earlier release with this level, or else the current one.
fn install(w: &mut World, node: NodeId, level: Option<u32>) {
    match level {
        Some(level) => w.levels.insert(node, level),
        None => w.levels.remove(&node),
    };
}

/// Replaces the daemon of a node with an announced restart, as a package does.
fn replace_daemon(w: &mut World, node: NodeId, level: Option<u32>) {
    w.announce_restart(node);
    w.run_to("the daemon has left", |w| !w.is_up(node));
    install(w, node, level);
    start(w, node);
}

fn start(w: &mut World, node: NodeId) {
    w.boot(node);
    w.run_for(100);
    w.merge_all();
}

fn reports_refusal(w: &World, node: NodeId, refused: NodeId) -> bool {
    let refusal = format!("n{refused} runs crm 0.4.0");
    w.troubles_of(node).iter().any(|text| text.contains(&refusal) && text.contains("through 0.5"))
}

#[track_caller]
fn assert_undisturbed(w: &World) {
    let changes = changes(w, &NODES);
    let of_services = Vec::from_iter(changes.iter().filter(|change| !change.contains("fence")));
    assert_eq!((w.fencings, of_services), (0, Vec::new()));
}

#[test]
fn three_nodes_are_upgraded_from_the_previous_release_and_nothing_moves() {
    for order in [[N1, N2, N3], [N3, N2, N1]] {
        let mut w = cluster(3, true, 5);
        for node in order {
            replace_daemon(&mut w, node, None);
            w.rest();

            let commit = w.set_permanent(node, &format!("after{node}"));
            w.rest();
            assert!(w.acknowledged(commit));
        }
        assert_undisturbed(&w);
    }
}

#[test]
fn a_pair_that_skips_a_release_keeps_its_services_until_the_node_goes_back() {
    for (fencing, upgraded, old, back_to) in
        [(true, N1, N2, 4), (true, N2, N1, 5), (false, N1, N2, 5), (false, N2, N1, 4)]
    {
        let mut w = cluster(2, fencing, 4);
        let configuration = w.configuration();

        replace_daemon(&mut w, upgraded, None);
        w.run_for(LONG);
        assert!(reports_refusal(&w, upgraded, old) && reports_refusal(&w, old, old));
        assert_undisturbed(&w);

        replace_daemon(&mut w, upgraded, Some(back_to));
        w.rest();
        assert!(!reports_refusal(&w, old, old));
        assert_eq!(w.configuration(), configuration);
        assert_undisturbed(&w);
    }
}

/// The old node still counts the other as a member, and would take its departure for a clean stop.
#[test]
fn an_executable_that_is_replaced_without_notice_can_be_put_back() {
    let mut w = cluster(2, true, 4);
    install(&mut w, N2, None);
    w.restart_daemon(N2);
    w.run_for(LONG);
    assert!(reports_refusal(&w, N2, N1));

    w.announce_restart(N2);
    w.run_for(20_000);
    install(&mut w, N2, Some(4));
    start(&mut w, N2);
    w.rest();
    assert_undisturbed(&w);
}

#[test]
fn an_old_node_that_returns_disturbs_no_service_and_the_cluster_continues_once_it_stops() {
    for upgraded in [&[N1][..], &[N2], &[N1, N2]] {
        let mut w = cluster(3, true, 5);
        w.stop(N3);
        w.rest();
        for &node in upgraded {
            replace_daemon(&mut w, node, None);
            w.rest();
        }
        w.operations.clear();

        install(&mut w, N3, Some(4));
        start(&mut w, N3);
        w.run_for(LONG);
        assert!(NODES.iter().all(|node| reports_refusal(&w, *node, N3)));
        assert!(NODES.iter().all(|node| !w.controller_of(*node).is_in_sync()));

        w.stop(N3);
        w.rest();
        let commit = w.set_permanent(N1, "after");
        w.rest();
        assert!(w.acknowledged(commit) && !reports_refusal(&w, N1, N3));
        assert_undisturbed(&w);
    }
}

#[test]
fn an_old_cluster_continues_without_a_new_node_that_runs_nothing() {
    let mut w = cluster(3, true, 4);
    w.stop(N3);
    w.rest();
    w.operations.clear();

    install(&mut w, N3, None);
    start(&mut w, N3);
    w.run_for(LONG);
    let commit = w.set_permanent(N1, "after");
    w.run_for(1_000);
    assert!(w.acknowledged(commit) && reports_refusal(&w, N3, N1));
    assert_eq!(w.who_has("after"), [N1, N2]);
    assert_undisturbed(&w);

    replace_daemon(&mut w, N3, Some(5));
    w.rest();
    assert_eq!(w.who_has("after"), NODES);
}

/// The world checks that the service never runs twice.
#[test]
fn without_fencing_the_service_of_a_new_node_moves_to_an_old_majority() {
    let mut w = cluster(3, false, 4);
    replace_daemon(&mut w, N3, None);
    w.run_for(LONG);
    assert_eq!(w.running(&service_of(N3)), 1);
    assert_eq!(w.runs_on(N3), [""; 0]);
}
