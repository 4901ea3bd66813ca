//! Pauses and crashes of a daemon that coincide with each other or with a ring change, under the default timeout.

use crm_core::cib::parse;
use crm_messaging::totem::Timing;
use crm_sim::seeds;

use super::scenario::{Fencing, Quorum, Scenario};
use super::*;

const TIMEOUT: u64 = 3_300;
/// The longest time from a view without a node to the start of its resources.
const RECOVERY: u64 = 700;

fn cluster(nodes: u32, fencing: Fencing, seed: u64) -> World {
    let quorum = if nodes == 2 { Quorum::TwoNode } else { Quorum::Majority };
    let scenario = Scenario::new(nodes, quorum, fencing);
    let mut w = scenario.build_with(seed, |w| w.set_timing(Timing::default()));
    let time = 3_000 + w.random(200);
    w.run_for(time);
    w
}

/// The nodes in a random order.
fn shuffled(w: &mut World) -> Vec<NodeId> {
    let mut nodes = w.listed();
    nodes.sort_by_cached_key(|_| w.random(1_000));
    nodes
}

fn stops_on(w: &World, node: NodeId) -> usize {
    w.operations.iter().filter(|(_, on, what)| *on == node && what.starts_with("stop")).count()
}

/// The time until `a` runs on another node than `victim`.
fn failover_time(w: &mut World, victim: NodeId) -> u64 {
    let begin = w.time();
    w.run_while(60_000, |w| w.runs_where("a").iter().all(|node| *node == victim));
    w.time() - begin
}

#[test]
fn with_fencing_nodes_that_are_paused_together_are_not_disturbed() {
    seeds::run(0..100, 8, |seed| {
        let mut w = cluster([3, 2, 3, 5][seed as usize % 4], Fencing::Power, seed);
        let before = w.disturbances();
        for (place, node) in (0..).zip(shuffled(&mut w)) {
            w.pause_machine(node, 20_000 + 500 * place);
            let skew = w.random(200);
            w.run_for(skew);
        }
        w.run_for(30_000);
        assert_eq!(w.disturbances(), before);
    });
}

/// Leases and watchdogs rely on it.
#[test]
fn without_a_fence_device_a_node_that_resumes_alone_loses_quorum_at_once() {
    for fencing in [Fencing::Off, Fencing::Watchdog, Fencing::Sbd] {
        let (mut w, node) = (cluster(3, fencing, 1), NodeId(1));
        w.split(&[node]);
        w.listed().into_iter().for_each(|node| w.pause_machine(node, TIMEOUT + 100));
        w.run_for(TIMEOUT + 100 + 300);
        assert!(w.is_up(node) && w.starving().contains(&node), "{fencing:?}");
    }
}

#[test]
fn a_short_pause_that_meets_a_ring_change_stops_nothing() {
    seeds::run(0..100, 8, |seed| {
        let mut w = cluster(3, [Fencing::Power, Fencing::Off][seed as usize % 2], seed);
        w.change(NodeId(1), |configuration| {
            let sticky = "<meta_attributes id='defaults'>\
                <nvpair id='sticky' name='resource-stickiness' value='100'/></meta_attributes>";
            configuration.child_or_insert("rsc_defaults").push(parse(sticky).unwrap());
        });
        w.rest();
        let [hung, paused, third] = shuffled(&mut w)[..] else { unreachable!() };
        let before = [paused, third].map(|node| stops_on(&w, node));
        w.crash(hung);
        let time = 1_500 + w.random(1_800);
        w.run_for(time);
        w.pause_machine(paused, 2_000);
        for _ in 0..400 {
            w.run_for(10);
            assert_eq!(w.starving(), [], "quorum is lost after {time} ms");
        }
        w.run_for(5_000);
        assert_eq!([paused, third].map(|node| stops_on(&w, node)), before);
        assert_eq!(w.running("a"), 1);
    });
}

/// A node keeps its quorum through a ring change while its paths fail one by one. The world checks that nothing runs twice.
#[test]
fn leases_are_safe_while_a_node_is_cut_off_step_by_step() {
    seeds::run(0..300, 24, |seed| {
        let mut w = cluster(if seed % 3 == 0 { 5 } else { 3 }, Fencing::Off, seed);
        let victim = w.location("a");
        let mut paths = Vec::new();
        for other in shuffled(&mut w).into_iter().filter(|node| *node != victim) {
            let both = [(victim, other), (other, victim)];
            paths.extend_from_slice(
                [&both[..], &both[..], &both[..1], &both[1..]][w.random(4) as usize],
            );
            w.cut_paths(&paths);
            let time = w.random(TIMEOUT + 300);
            w.run_for(time);
        }
        w.run_for(20_000);
        assert!(matches!(w.runs_where("a")[..], [node] if node != victim), "{:?}", w.states());
    });
}

/// Replaces the daemon of a node, and returns as soon as a peer has noticed that.
fn crash_daemon(w: &mut World, node: NodeId) {
    w.restart_daemon(node);
    w.run_until_ring_changes();
}

#[test]
fn a_new_daemon_that_is_slow_to_join_is_not_fenced() {
    seeds::run(0..100, 8, |seed| {
        let mut w = cluster(2 + seed as u32 % 2, Fencing::Power, seed);
        let (node, starts) = (w.location("a"), w.starts("a"));
        crash_daemon(&mut w, node);
        let time = 300 + w.random(1_200);
        w.stop_process(node, time);
        w.run_for(10_000);
        assert_eq!((w.fencings, w.starts("a")), (0, starts), "after {time} ms");
    });
}

#[test]
fn the_third_crash_of_a_daemon_is_survived_and_a_crash_loop_is_fenced() {
    for nodes in [2, 3] {
        let mut w = cluster(nodes, Fencing::Power, 1);
        let node = w.location("a");
        let fencings = [(); 4].map(|()| {
            w.restart_daemon(node);
            w.run_for(8_000);
            w.fencings
        });
        assert_eq!(fencings, [0, 0, 0, 1], "{nodes} nodes");
    }
}

#[test]
fn a_new_daemon_that_never_joins_delays_no_failover_beyond_the_timeout() {
    for nodes in [2, 3] {
        let mut w = cluster(nodes, Fencing::Power, 1);
        let node = w.location("a");
        crash_daemon(&mut w, node);
        w.crash(node);
        let time = failover_time(&mut w, node);
        assert!(time <= TIMEOUT + RECOVERY, "{nodes} nodes: {time} ms");
    }
}
