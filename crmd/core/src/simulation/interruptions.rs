//! Whole clusters with the default and longer failure timeouts: short interruptions, and fence devices that answer status
//! queries honestly, slowly, with errors or falsely.

use std::time::Duration;

use crm_core::cib::parse;
use crm_messaging::totem::Timing;
use crm_sim::seeds;

use super::chaos::Run;
use super::scenario::{Fencing, Quorum, Scenario};
use super::world::Status;
use super::*;

/// The longest interruption that the default timeout tolerates, and that timeout.
const TOLERATED: u64 = 3_000;
const TIMEOUT: u64 = 3_300;
/// The longest time from a view without a node to the start of its resources: the device, planning and the agent.
const RECOVERY: u64 = 700;
const STATUSES: [Status; 5] =
    [Status::Honest, Status::Slow, Status::Failing, Status::AlwaysOn, Status::AlwaysOff];

/// `token: 30000`.
fn long_timeout() -> Timing {
    Timing::tolerating(Duration::from_secs(30))
}

pub(super) fn cluster(scenario: Scenario, seed: u64, timing: Timing) -> World {
    let mut w = scenario.build_with(seed, |w| w.set_timing(timing));
    if scenario.fencing == Fencing::Power {
        use_agent_with_status(&mut w);
    }
    // Watchdogs are armed, the quorum device votes, and the fence device has seen all nodes on.
    w.run_for(4_000);
    w.power.queries = 0;
    w
}

pub(super) fn use_agent_with_status(w: &mut World) {
    w.change(NodeId(1), |configuration| {
        let device = configuration.child_or_insert("resources").find_id_mut("fence");
        device.unwrap().set_attr("type", "fence_apc");
    });
    w.rest();

    // Even a slow device has then reported every node as on.
    w.run_for(20_000);
    w.power.queries = 0;
}

/// Makes the device one whose "off" ends the failure timeout, but confirms no fencing.
fn declare_status_of_unknown_agent(w: &mut World) {
    w.change(NodeId(1), |configuration| {
        let set = "<instance_attributes id='declared'>\
            <nvpair id='declared-status' name='pcmk_status_query' value='true'/></instance_attributes>";
        let device = configuration.child_or_insert("resources").find_id_mut("fence").unwrap();
        device.set_attr("type", "fence_own");
        device.push(parse(set).unwrap());
    });
    w.rest();
    w.run_for(20_000);
}

/// Interrupts a machine, its link or the whole switch, and waits until that is over.
fn interrupt(w: &mut World, time: u64) {
    let nodes = w.listed();
    let node = nodes[usize::try_from(w.random(nodes.len() as u64)).unwrap()];
    match w.random(3) {
        0 => w.pause_machine(node, time),
        1 => {
            w.split(&[node]);
            w.no_witness.insert(node);
        }
        _ => {
            w.scatter();
            w.no_witness.extend(nodes);
        }
    }
    w.run_for(time);
    w.merge_all();
    w.no_witness.clear();
}

/// R9, in every configuration, and whatever a device answers other than "off".
fn ride_out_interruptions(seed: u64, timing: Timing) {
    let scenario = Scenario { spares: 0, ..Scenario::draw(seed) };
    let mut w = cluster(scenario, seed, timing);
    w.power.status = STATUSES[seed as usize % 4];
    let before = w.disturbances();
    for round in 0..8 {
        let time = if round % 2 == 0 { TOLERATED } else { 1 + w.random(TOLERATED) };
        let commit = w.set_permanent(w.coordinator_id(), &format!("round{round}"));
        interrupt(&mut w, time);
        let calm = 1_000 + w.random(2_000);
        w.run_for(calm);
        assert_eq!(w.disturbances(), before, "R9: after {time} ms in {scenario:?}");
        assert!(w.acknowledged(commit), "a commit waits for the end of the interruption");
    }
}

#[test]
fn a_healthy_node_is_not_fenced() {
    seeds::run(0..100, 12, |seed| ride_out_interruptions(seed, Timing::default()));
}

/// The planted bug for R9.
#[test]
fn a_timeout_that_expires_early_is_found() {
    let timing = Timing::tolerating(Duration::from_millis(TOLERATED - 500));
    let mut failures =
        (0..12).filter_map(|seed| seeds::failure(|| ride_out_interruptions(seed, timing)));
    assert!(failures.any(|text| text.contains("R9: ")));
}

/// The time until `a` runs on another node after its node has had a fault.
fn failover_time(w: &mut World, fault: impl FnOnce(&mut World, NodeId)) -> u64 {
    let (victim, begin) = (w.location("a"), w.time());
    fault(w, victim);
    w.run_while(120_000, |w| w.runs_where("a").iter().all(|node| *node == victim));
    w.time() - begin
}

fn power_fenced(seed: u64, timing: Timing) -> World {
    let nodes = 2 + u32::try_from(seed % 4).unwrap();
    let quorum = if nodes == 2 { Quorum::TwoNode } else { Quorum::Majority };
    cluster(Scenario::new(nodes, quorum, Fencing::Power), seed, timing)
}

#[test]
fn a_power_loss_is_recovered_at_once_whatever_the_timeout_and_is_still_fenced() {
    for seed in 0..8 {
        let mut w = power_fenced(seed, if seed < 4 { Timing::default() } else { long_timeout() });
        let time = failover_time(&mut w, World::crash);
        assert!(time <= 600 + RECOVERY, "seed {seed}: {time} ms");
        assert_eq!((w.power.queries, w.fencings), (1, 1), "seed {seed}");
    }
}

#[test]
fn without_proof_the_timeout_is_awaited_and_nothing_more() {
    for (seed, status) in (0..).zip(&STATUSES[..4]) {
        let mut w = power_fenced(seed, Timing::default());
        w.power.status = *status;
        let time = match status {
            Status::Honest => failover_time(&mut w, World::freeze_machine),
            _ => failover_time(&mut w, World::crash),
        };
        assert!((TOLERATED..=TIMEOUT + RECOVERY).contains(&time), "{status:?}: {time} ms");
        assert!((1..=2).contains(&w.power.queries), "{status:?}: {}", w.power.queries);
    }
}

#[test]
fn a_power_loss_does_not_shorten_the_timeout_of_another_node() {
    for (seed, cut) in (0..).zip([500, 1_000, 2_000, 2_800]) {
        let mut w =
            cluster(Scenario::new(3, Quorum::Majority, Fencing::Power), seed, Timing::default());
        let (home, starts) = (w.location("a"), w.starts("a"));
        let others: Vec<NodeId> = w.listed().into_iter().filter(|node| *node != home).collect();
        w.crash(others[0]);
        w.run_for(200);
        w.split(&[others[1]]);
        w.run_for(cut);
        w.merge_all();
        let known = w.operations.len();
        w.run_for(5_000);
        assert_eq!((w.fencings, w.is_up(others[1])), (1, true), "{cut} ms");
        assert!(w.operations[..known].iter().all(|(.., what)| what != "stop a"), "{cut} ms");
        assert!(w.starts("a") == starts || w.location("a") != home, "{cut} ms: a was restarted");
    }
}

#[test]
fn a_clean_stop_is_no_suspicion() {
    let mut w = power_fenced(0, Timing::default());
    w.run_for(10_000);
    w.stop(NodeId(2));
    w.run_for(5_000);
    let suspicions = w.coordinator().state_reply().suspicions;
    assert!(!w.is_up(NodeId(2)) && suspicions.iter().all(|node| node.count == 0), "{suspicions:?}");
}

#[test]
fn a_hung_node_that_is_powered_off_later_ends_the_wait_then() {
    let mut w = power_fenced(1, long_timeout());
    let time = failover_time(&mut w, |w, node| {
        w.freeze_machine(node);
        w.run_for(8_000);
        w.crash(node);
    });
    assert!(time <= 8_000 + 5_000 + RECOVERY, "{time} ms");
}

#[test]
fn a_node_that_has_rebooted_is_not_waited_for() {
    let mut w = power_fenced(1, long_timeout());
    w.power.status = Status::AlwaysOn;
    let (victim, starts) = (w.location("a"), w.starts("a"));
    w.crash(victim);
    w.run_for(2_000);
    w.boot(victim);
    w.run_for(2_000);
    assert_eq!((w.running("a"), w.starts("a")), (1, starts + 1));
}

#[test]
fn a_false_status_is_no_substitute_for_fencing() {
    let mut w = power_fenced(1, long_timeout());
    (w.power.status, w.fencing_works) = (Status::AlwaysOff, false);
    let victim = w.location("a");
    w.split(&[victim]);
    w.run_for(10_000);
    assert!(!w.fence_calls.is_empty(), "the status has ended the wait");
    assert!(w.runs_where("a").iter().all(|node| *node == victim), "R2: nothing is confirmed");
}

/// The excluded node keeps its quorum and feeds its watchdog for 30 s. The world checks that nothing runs twice.
#[test]
fn self_fencing_counts_from_the_timeout_after_a_false_status() {
    for fencing in [Fencing::Watchdog, Fencing::Sbd] {
        let mut w = cluster(Scenario::new(3, Quorum::Majority, fencing), 1, long_timeout());
        w.change(NodeId(1), |configuration| {
            let power = "<primitive id='power' class='stonith' type='fence_apc'/>";
            configuration.child_or_insert("resources").push(parse(power).unwrap());
        });
        w.rest();
        if fencing == Fencing::Sbd {
            w.set_levels(
                "<fencing-level id='l1' target-pattern='.*' index='1' devices='power'/>\
                 <fencing-level id='l2' target-pattern='.*' index='2' devices='fence'/>",
            );
            w.rest();
        }
        // The device fails after it has reported the nodes as on.
        w.run_for(5_000);
        w.power.status = Status::AlwaysOff;
        w.broken_calls.insert(("power", "reboot"));
        let time = failover_time(&mut w, |w, node| {
            w.split(&[node]);
            w.self_fencing.no_disk.insert(node);
            w.run_for(2_000);
            assert!(!w.fence_calls.is_empty(), "the status has ended the wait");
        });
        assert!((39_000..42_000).contains(&time), "{fencing:?}: {time} ms");
    }
}

/// The node's own clock omits the pause, and the lease on the other side does not. The world checks that nothing runs twice.
#[test]
fn a_node_that_is_cut_off_and_paused_stops_its_resources_in_time() {
    seeds::run(0..100, 12, |seed| {
        let mut w =
            cluster(Scenario::new(3, Quorum::Majority, Fencing::Off), seed, Timing::default());
        let time = failover_time(&mut w, |w, node| {
            w.split(&[node]);
            let before = w.random(TIMEOUT);
            w.run_for(before);
            // Its supervisor kills a daemon that is stopped for too long. A paused machine has to resume in time.
            let time = 1 + w.random(if seed % 2 == 0 { 4_000 } else { TIMEOUT - before });
            if seed % 2 == 0 { w.stop_process(node, time) } else { w.pause_machine(node, time) }
        });
        assert!(time <= TIMEOUT + 1_000 + RECOVERY, "{time} ms");
    });
}

fn unfenced(nodes: u32, seed: u64) -> World {
    cluster(Scenario::new(nodes, Quorum::Majority, Fencing::Off), seed, Timing::default())
}

/// The supervisor's attempts follow after 0.25, 0.75 and 1.75 s.
#[test]
fn a_daemon_that_is_back_within_the_timeout_keeps_its_resources() {
    for (seed, time) in [(0, 700), (1, 1_700)] {
        let mut w = unfenced(3, seed);
        let (home, starts) = (w.location("a"), w.starts("a"));
        w.kill_daemon_for(home, time);
        w.run_for(10_000);
        assert_eq!((w.runs_where("a"), w.starts("a")), (vec![home], starts), "after {time} ms");
    }
}

#[test]
fn a_daemon_that_does_not_return_delays_no_failover() {
    let time = failover_time(&mut unfenced(3, 0), World::kill_only_the_daemon);
    assert!((TIMEOUT..=TIMEOUT + 1_000 + RECOVERY).contains(&time), "{time} ms");
}

/// The paths on which a node loses packets: none, all, one link, what it receives, or what it sends.
fn broken_paths(w: &mut World, node: NodeId) -> Vec<(NodeId, NodeId)> {
    let others: Vec<NodeId> = w.listed().into_iter().filter(|other| *other != node).collect();
    let peer = others[usize::try_from(w.random(others.len() as u64)).unwrap()];
    let (from, to) = (others.iter().map(|it| (node, *it)), others.iter().map(|it| (*it, node)));
    match w.random(5) {
        0 => Vec::new(),
        1 => from.chain(to).collect(),
        2 => vec![(node, peer), (peer, node)],
        3 => to.collect(),
        _ => from.collect(),
    }
}

/// The ring excludes a node before its timeout if one of its links has failed or its daemon is new, and new daemons know of
/// no timeout at all. The world checks that nothing runs twice.
#[test]
fn a_lease_begins_only_when_the_timeout_of_its_node_has_expired() {
    seeds::run(0..200, 40, |seed| {
        let mut w = unfenced(if seed % 4 == 0 { 5 } else { 3 }, seed);
        let node = w.location("a");
        let paths = broken_paths(&mut w, node);
        w.cut_paths(&paths);
        let (before, time) = (w.random(TIMEOUT + 300), w.random(2 * TIMEOUT));
        w.run_for(before);
        let others: Vec<NodeId> = w.listed().into_iter().filter(|other| *other != node).collect();
        match w.random(5) {
            0 => w.stop_process(node, 1 + time),
            1 => w.kill_daemon_for(node, time),
            2 => {
                // The next daemon is heard, and dies before it has joined.
                w.kill_daemon_for(node, 200);
                w.run_for(50 + time % 5);
                w.kill_only_the_daemon(node);
            }
            3 => others.into_iter().for_each(|other| w.restart_daemon(other)),
            _ => {
                w.kill_only_the_daemon(node);
                others.into_iter().for_each(|other| w.restart_daemon(other));
            }
        }
        w.run_for(15_000);
        assert_eq!(w.running("a"), 1, "{:?}", w.states());
    });
}

/// All faults of the random simulation, with the default timeout and without fencing. The world checks its invariants.
#[test]
fn no_fault_is_unsafe_with_leases_and_the_default_timeout() {
    seeds::run(0..100, 6, |seed| {
        let mut run = Run::new(Scenario { fencing: Fencing::Off, ..Scenario::draw(seed) }, seed);
        run.w.set_timing(Timing::default());
        for _ in 0..10 {
            run.work();
            run.fault();
            let pause = run.w.random(5_000);
            run.w.run_for(pause);
        }
        run.w.heal_and_rest();
    });
}

/// All faults of the random simulation, with the default timeout and changing answers. The world checks its invariants.
#[test]
fn no_status_makes_a_fault_unsafe() {
    seeds::run(0..100, 6, |seed| {
        let scenario = Scenario { fencing: Fencing::Power, ..Scenario::draw(seed) };
        let mut run = Run::new(scenario, seed);
        use_agent_with_status(&mut run.w);
        run.w.set_timing(Timing::default());

        // R3 trusts the "off" of a PDU, so only a device that is not known as one may report that falsely.
        let is_pdu = seed % 2 == 1;
        if !is_pdu {
            declare_status_of_unknown_agent(&mut run.w);
        }

        for _ in 0..10 {
            let status = STATUSES[usize::try_from(run.w.random(5)).unwrap()];
            run.w.power.status =
                if is_pdu && status == Status::AlwaysOff { Status::Honest } else { status };
            run.work();
            run.fault();
            let pause = run.w.random(5_000);
            run.w.run_for(pause);
        }

        // A device that has called a running node off is refused until it answers correctly.
        run.w.power.status = Status::Honest;
        run.w.heal_and_rest();
    });
}
