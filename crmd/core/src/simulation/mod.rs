//! Several controllers in one process, with an ordered channel for a ring, pretended agents,
//! devices and disks, and the real scheduler. Everything that happens follows from a seed.
//!
//! After every step the invariants are checked; at the end of a run everything is healed, and the
//! cluster must come to rest with every resource running once.

mod changes;
pub mod chaos;
mod coincidences;
mod cold_starts;
mod coverage;
mod dampening;
mod device_failures;
mod digest;
mod durability;
pub mod edits;
mod interruptions;
mod large;
mod leases;
mod migrations;
mod minorities;
mod operations;
mod outlets;
mod planted;
mod predictions;
mod properties;
mod property_rules;
mod recovery;
mod releases;
mod remote;
mod removals;
mod resets;
mod restarts;
mod reunions;
mod scenario;
mod stale_copies;
mod started_alone;
mod suite;
mod survival;
mod tickets;
mod two_nodes;
mod unserved;
mod upgrades;
mod watchdogs;
mod whole;
pub mod world;

use crm_messaging::group::NodeId;
use crm_sim::seeds;
use world::World;

const PRIMITIVES: &str = "<primitive id='a' class='ocf' provider='heartbeat' type='Dummy'>\
     <operations><op id='am' name='monitor' interval='1s'/></operations></primitive>\
     <primitive id='b' class='ocf' provider='heartbeat' type='Dummy'/>\
     <group id='g'><primitive id='c' class='ocf' provider='heartbeat' type='Dummy'/>\
     <primitive id='d' class='ocf' provider='heartbeat' type='Dummy'/></group>";
const DEVICE: &str = "<primitive id='fence' class='stonith' type='external/demo'/>";

fn world(nodes: u32, seed: u64, fencing: bool) -> World {
    let mut world = World::new(nodes, seed);
    (1..=nodes).for_each(|n| world.boot(NodeId(n)));
    world.merge_all();
    world.rest();
    let device = if fencing { DEVICE } else { "" };
    world.configure(&format!("{PRIMITIVES}{device}"), fencing);
    world.rest();
    world
}

#[test]
fn a_cluster_starts_its_resources_once() {
    for seed in 1..4 {
        let w = world(3, seed, true);
        w.all_run_once(&["a", "b", "c", "d", "fence"]);
        assert_eq!(w.location("c"), w.location("d"), "a group stays together");
    }
}

#[test]
fn a_crashed_node_is_fenced_before_its_resources_start_elsewhere() {
    for seed in 1..6 {
        let mut w = world(3, seed, true);
        let victim = w.location("a");
        w.crash(victim);
        w.rest();
        assert!(w.fenced.contains(&victim));
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_ne!(w.location("a"), victim);
        w.boot(victim);
        w.merge_all();
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn a_slow_start_elsewhere_does_not_delay_fencing() {
    for seed in 11..15 {
        let mut w = world(3, seed, true);
        w.slow = Some("a");
        w.break_resource("a");
        w.run_for(2_000);
        let victim = w.location("c");
        w.crash(victim);
        w.run_for(3_000);
        assert!(w.fenced.contains(&victim), "seed {seed}");
        assert_eq!((w.running("c"), w.running("d")), (1, 1), "seed {seed}");
        w.slow = None;
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn a_coordinator_is_fenced_by_the_others_and_only_once() {
    let mut w = world(3, 6, true);
    let coordinator = w.coordinator_id();
    w.ask_fencing(coordinator);
    w.rest();
    assert!(w.fenced.contains(&coordinator));
    assert_eq!(w.fencings, 1);
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn a_coordinator_is_fenced_only_once_where_plans_are_faster_than_the_network() {
    for seed in 1..=10 {
        let mut w = World::whole(3, seed);
        (1..=3).for_each(|n| w.boot(NodeId(n)));
        w.rest();
        w.configure(&format!("{PRIMITIVES}{DEVICE}"), true);
        w.rest();
        w.disturb(0, 0, 30_000);
        w.ask_fencing(w.coordinator_id());
        w.rest();
        assert_eq!(w.fencings, 1, "seed {seed}");
    }
}

#[test]
fn a_version_never_goes_back_over_a_restart() {
    let mut w = world(3, 10, true);
    let before = w.coordinator().replica().version();
    (1..4).for_each(|n| w.crash(NodeId(n)));
    (1..4).for_each(|n| w.boot(NodeId(n)));
    w.merge_all();
    w.rest();
    assert!(w.coordinator().replica().version() > before);
}

#[test]
fn while_fencing_fails_the_service_stays_down_and_the_reason_is_told() {
    let mut w = world(3, 7, true);
    let victim = w.location("a");
    w.fencing_works = false;
    w.crash(victim);
    w.run_for(30_000);
    assert_eq!(w.running("a"), 0);
    assert!(w.troubles().iter().any(|t| t.contains("cannot be fenced")), "{:?}", w.troubles());
    w.fencing_works = true;
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
    assert!(w.troubles().is_empty(), "{:?}", w.troubles());
}

#[test]
fn a_node_that_is_cut_off_is_fenced_although_it_lives() {
    let mut w = world(3, 8, true);
    let victim = w.location("a");
    w.split(&[victim]);
    w.rest();
    assert!(w.fenced.contains(&victim));
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn who_is_back_before_its_device_has_answered_is_fenced_once_and_stays() {
    for (nodes, seed) in [(2, 31), (3, 32), (3, 33), (5, 34)] {
        let mut w = world(nodes, seed, true);
        w.reboots_at_once = true;
        w.ask_fencing(NodeId(nodes));
        w.rest();
        assert_eq!((w.fencings, w.called_dead), (1, 0), "{nodes} nodes");
        assert!(w.is_up(NodeId(nodes)));
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

/// The device answers while the members come into step with the one that is back: its word and the
/// question, which is asked again after every change of members, meet.
#[test]
fn who_is_fenced_for_a_client_is_fenced_once_whenever_the_device_answers() {
    for answers_after in (0..30).step_by(3) {
        let mut w = world(3, 35, true);
        (w.reboots_at_once, w.answers_after) = (true, answers_after);
        w.ask_fencing(NodeId(3));
        w.rest();
        assert_eq!(w.fencings, 1, "answered after {answers_after} ms");
    }
    for seed in 1..20 {
        let mut w = world(3, seed, true);
        w.stands_still = true;
        // One of these coordinates.
        w.ask_fencing(NodeId(u32::try_from(1 + seed % 3).unwrap()));
        w.run_for(5_000);
        assert_eq!(w.fencings, 1, "answered before it was missed, seed {seed}");
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn who_is_lost_again_before_its_device_has_answered_is_fenced_again() {
    for seed in 41..47 {
        let mut w = world(3, seed, true);
        let victim = NodeId(3);
        w.reboots_at_once = true;
        w.ask_fencing(victim);
        while w.fencings == 0 {
            w.run_for(5);
        }
        // It is back, the device's answer is on its way.
        w.reboots_at_once = false;
        w.run_for(100);
        assert!(w.is_up(victim));
        w.crash(victim);
        w.rest();
        assert_eq!(w.fencings, 2, "seed {seed}");
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

/// Three nodes, of which the third has two power supplies.
fn two_supplies(seed: u64) -> World {
    let mut w = world(3, seed, true);
    let second = DEVICE.replace("'fence'", "'fence2'");
    w.configure(&format!("{PRIMITIVES}{DEVICE}{second}"), true);
    w.set_levels("<fencing-level id='l' target='n3' index='1' devices='fence,fence2'/>");
    w.rest();
    w
}

/// What the devices were asked to do. Those that power a node on run at the same time, and are listed by name.
fn calls(w: &World) -> Vec<String> {
    let mut calls: Vec<String> =
        w.fence_calls.iter().map(|(device, action, _)| format!("{device} {action}")).collect();
    for together in calls.split_mut(|call| !call.ends_with(" on")) {
        together.sort();
    }
    calls
}

#[test]
fn a_reboot_by_two_devices_is_all_off_then_all_on() {
    for seed in 51..54 {
        let mut w = two_supplies(seed);
        w.crash(NodeId(3));
        w.rest();
        w.run_for(1_000);
        let all = ["fence off", "fence2 off", "fence on", "fence2 on"];
        assert_eq!(calls(&w), all, "seed {seed}");
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn what_cannot_be_switched_on_again_is_fenced_all_the_same() {
    let mut w = two_supplies(55);
    w.broken_calls.insert(("fence", "on"));
    w.crash(NodeId(3));
    w.run_to("the power-on", |w| w.fence_calls.len() == 4);
    assert_eq!(calls(&w), ["fence off", "fence2 off", "fence on", "fence2 on"]);
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
    assert!(w.troubles().is_empty(), "{:?}", w.troubles());
}

#[test]
fn nothing_is_switched_on_and_nothing_recovered_while_one_supply_still_feeds() {
    let mut w = two_supplies(56);
    w.broken_calls.insert(("fence2", "off"));
    w.crash(NodeId(3));
    w.run_for(20_000);
    assert!(calls(&w).iter().all(|call| call.ends_with(" off")), "{:?}", calls(&w));
    assert!(w.troubles().iter().any(|t| t.contains("cannot be fenced")), "{:?}", w.troubles());
    w.broken_calls.clear();
    w.fence_calls.clear();
    w.rest();
    w.run_for(1_000);

    // Each member that has switched an outlet off switches it on.
    let mut calls = calls(&w);
    calls.dedup();
    assert_eq!(calls, ["fence off", "fence2 off", "fence on", "fence2 on"]);
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn who_loses_the_member_that_switches_it_on_was_fenced_nevertheless() {
    for seed in 57..63 {
        let mut w = World::new(5, seed);
        (1..=5).for_each(|n| w.boot(NodeId(n)));
        w.merge_all();
        w.rest();
        let second = DEVICE.replace("'fence'", "'fence2'");
        w.configure(&format!("{PRIMITIVES}{DEVICE}{second}"), true);
        w.set_levels("<fencing-level id='l' target-pattern='n' index='1' devices='fence,fence2'/>");
        w.rest();
        w.deadly_call = Some(("fence", "on"));
        w.crash(NodeId(5));
        w.rest();
        let victim: Vec<_> = w.fence_calls.iter().filter(|c| c.2 == NodeId(5)).collect();
        let off = victim.iter().filter(|c| c.1 == "off").count();
        assert_eq!(off, 2, "seed {seed}: {victim:?}");
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn who_comes_back_a_moment_later_is_not_fenced() {
    let mut w = world(3, 9, true);
    w.scatter();
    w.run_for(300);
    assert!(w.fenced.is_empty(), "nobody has quorum");
    w.meet(&[NodeId(1), NodeId(2)]);
    w.run_for(1_500);
    assert!(w.fenced.is_empty());
    w.merge_all();
    w.rest();
    assert!(w.fenced.is_empty());
    w.all_run_once(&["a", "b", "c", "d"]);
    // One that does not come back is fenced after all.
    w.scatter();
    w.run_for(300);
    w.meet(&[NodeId(1), NodeId(2)]);
    w.rest();
    assert!(w.fenced.contains(&NodeId(3)));
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn without_fencing_the_lease_keeps_a_service_from_running_twice() {
    for seed in 1..6 {
        let mut w = world(3, seed, false);
        let victim = w.location("a");
        w.split(&[victim]);
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_ne!(w.location("a"), victim);
        w.merge_all();
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn a_clean_stop_hands_over_and_is_never_fenced() {
    for seed in 1..4 {
        let mut w = world(3, seed, true);
        let leaver = w.location("a");
        w.stop(leaver);
        w.rest();
        assert!(!w.is_up(leaver), "it has left");
        assert!(w.fenced.is_empty());
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn the_whole_cluster_stops_cleanly() {
    let mut w = world(3, 3, true);
    (1..4).for_each(|n| w.stop(NodeId(n)));
    w.run_for(60_000);
    assert!((1..4).all(|n| !w.is_up(NodeId(n))));
    assert!(w.fenced.is_empty());
    assert_eq!(w.running("a"), 0);
}

#[test]
fn who_never_had_a_quorum_stops_all_the_same() {
    let mut w = World::new(3, 1);
    w.boot(NodeId(1));
    w.merge_all();
    w.run_for(1_000);
    w.stop(NodeId(1));
    w.run_for(5_000);
    assert!(!w.is_up(NodeId(1)));
}

#[test]
fn a_daemon_that_is_killed_and_restarted_at_once_adopts_what_runs() {
    for seed in 1..4 {
        let mut w = world(3, seed, true);
        let node = w.location("a");
        let starts = w.starts("a");
        w.restart_daemon(node);
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_eq!(w.starts("a"), starts, "a healthy service is not restarted");
        assert!(w.fenced.is_empty());
    }
}

/// A service that is found only by the address that it was started with.
fn address(ip: &str) -> String {
    format!(
        "<primitive id='v' class='ocf' provider='heartbeat' type='IPaddr2'>\
         <instance_attributes id='vi'><nvpair id='vn' name='ip' value='{ip}'/>\
         </instance_attributes></primitive>"
    )
}

#[test]
fn what_a_daemon_left_running_is_stopped_with_the_parameters_it_runs_with() {
    for seed in 71..77 {
        let mut w = World::new(3, seed);
        (1..=3).for_each(|n| w.boot(NodeId(n)));
        w.merge_all();
        w.rest();
        w.configure(&address("10.0.0.1"), false);
        w.rest();
        let node = w.location("v");
        // While the daemon is away its announced restart keeps everything as it is.
        w.announce_restart(node);
        w.run_for(200);
        w.configure(&address("10.0.0.2"), false);
        w.boot(node);
        w.merge_all();
        w.rest();
        assert!(w.left_over.is_empty(), "seed {seed}: the old address is still there");
        assert_eq!(w.running("v"), 1, "seed {seed}");
        assert_eq!(w.works_with("v", "ip"), Some("10.0.0.2"), "seed {seed}");
        // Nothing is looked for twice: another change is an ordinary restart.
        w.configure(&address("10.0.0.3"), false);
        w.rest();
        assert_eq!((w.running("v"), w.works_with("v", "ip")), (1, Some("10.0.0.3")));
    }
}

#[test]
fn a_service_is_found_whose_parameters_change_while_its_history_is_cleaned_up() {
    for is_there in [true, false] {
        let mut w = World::new(3, 71);
        (1..=3).for_each(|n| w.boot(NodeId(n)));
        w.merge_all();
        w.rest();
        w.configure(&address("10.0.0.1"), false);
        w.rest();
        let node = w.location("v");
        if !is_there {
            w.break_resource("v");
        }
        let unmanaged = "<meta_attributes id='vm'><nvpair id='vu' name='is-managed' value='false'/>\
                         </meta_attributes></primitive>";
        w.configure(&address("10.0.0.2").replace("</primitive>", unmanaged), false);
        w.rest();
        w.clean_up(node, "v", false);
        w.rest();
        w.configure(&address("10.0.0.2"), false);
        w.rest();
        assert!(w.left_over.is_empty(), "the old address is still there");
        assert_eq!((w.running("v"), w.works_with("v", "ip")), (1, Some("10.0.0.2")));
    }
}

#[test]
fn every_node_gets_every_secret_also_one_that_was_down() {
    let mut w = world(3, 12, true);
    let all = [NodeId(1), NodeId(2), NodeId(3)];
    w.set_secret(all[0], "a", Some("first"));
    w.set_secret(all[1], "b", Some("gone"));
    w.rest();
    assert!(all.iter().all(|n| w.secret(*n, "a") == Some("first")));
    w.stop(all[2]);
    w.rest();
    w.set_secret(all[0], "a", Some("second"));
    w.set_secret(all[0], "b", None);
    w.rest();
    assert_eq!(w.secret(all[2], "a"), Some("first"), "it was not there");
    // Even if nobody who was there comes up first.
    w.stop(all[0]);
    w.stop(all[1]);
    w.run_for(60_000);
    w.boot(all[2]);
    w.boot(all[0]);
    w.merge_all();
    w.rest();
    assert!([all[0], all[2]].iter().all(|n| w.secret(*n, "a") == Some("second")));
    assert!([all[0], all[2]].iter().all(|n| w.secret(*n, "b").is_none()));
}

#[test]
fn a_restart_that_was_announced_moves_and_fences_nothing() {
    for seed in 1..6 {
        let mut w = world(3, seed, true);
        // The coordinator, too.
        let nodes = [w.location("a"), w.coordinator_id()];
        w.break_resource("a");
        w.rest();
        let starts = ["a", "b", "c", "d"].map(|r| w.starts(r));
        for node in nodes {
            let failures = w.attribute(node, "fail-count-a#monitor_1000");
            w.announce_restart(node);
            w.run_for(20_000);
            assert!(!w.is_up(node), "seed {seed}: it has left");
            assert!(w.troubles().iter().any(|t| t.contains("unmonitored")), "{:?}", w.troubles());
            w.boot(node);
            w.merge_all();
            w.rest();
            assert_eq!(w.attribute(node, "fail-count-a#monitor_1000"), failures);
        }
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_eq!(["a", "b", "c", "d"].map(|r| w.starts(r)), starts, "seed {seed}");
        assert!(w.fenced.is_empty());
    }
}

#[test]
fn who_does_not_come_back_from_a_restart_is_fenced() {
    for seed in 1..4 {
        let mut w = world(3, seed, true);
        let victim = w.location("a");
        w.announce_restart(victim);
        w.run_for(50_000);
        assert!(w.fenced.is_empty(), "seed {seed}");
        w.run_for(20_000);
        assert!(w.fenced.contains(&victim), "seed {seed}");
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        // One that has lost its power meanwhile comes back clean.
        w.boot(victim);
        w.merge_all();
        w.rest();
        let other = w.location("a");
        w.announce_restart(other);
        w.run_for(5_000);
        w.crash(other);
        w.boot(other);
        w.merge_all();
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        assert!(!w.fenced.contains(&other), "seed {seed}");
    }
}

#[test]
fn a_node_is_unfenced_before_it_runs_anything_and_again_if_a_device_changes() {
    let device = |id: &str, key: &str| {
        format!(
            "<primitive id='{id}' class='stonith' type='fence_fabric'>\
             <instance_attributes id='{id}-i'><nvpair id='{id}-k' name='key' value='{key}'/>\
             </instance_attributes><meta_attributes id='{id}-m'>\
             <nvpair id='{id}-p' name='provides' value='unfencing'/></meta_attributes></primitive>"
        )
    };
    let all = [NodeId(1), NodeId(2), NodeId(3)];
    let mut w = World::new(3, 21);
    all.iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    w.configure(&format!("{PRIMITIVES}{}{}", device("f1", "x"), device("f2", "x")), true);
    w.rest();
    w.all_run_once(&["a", "b", "c", "d", "f1", "f2"]);
    assert!(w.fenced.is_empty());
    // Both devices, on each node, from that node.
    let mut unfenced = std::mem::take(&mut w.unfenced);
    unfenced.sort();
    let wanted = ["f1", "f2"].map(|f| all.map(|n| (f.to_string(), n, n))).concat();
    assert_eq!(unfenced, wanted);
    let known = |w: &World, name: &str| all.map(|n| w.attribute(n, name).unwrap_or_default());
    let digests = known(&w, "#digests-all");
    assert!(
        digests.iter().all(|d| d.contains("f1:fence_fabric:") && d.contains("f2:fence_fabric:"))
    );
    assert!(known(&w, "#digests-secure").iter().all(|d| d.contains("f1:fence_fabric:")));
    assert!(known(&w, "#node-unfenced").iter().all(|at| !at.is_empty() && at != "0"));
    // It does not come again by itself.
    w.run_for(60_000);
    w.rest();
    assert!(w.unfenced.is_empty(), "{:?}", w.unfenced);
    // A changed device unfences everybody anew.
    w.configure(&format!("{PRIMITIVES}{}{}", device("f1", "x"), device("f2", "y")), true);
    w.rest();
    assert!(all.iter().all(|n| w.unfenced.iter().any(|(f, _, to)| f == "f2" && to == n)));
    assert!(all.iter().all(|n| w.attribute(*n, "#digests-all") != Some(digests[0].clone())));
    // A node that was fenced is unfenced when it is back, before it runs anything.
    w.unfenced.clear();
    let victim = w.location("a");
    w.crash(victim);
    w.rest();
    assert!(w.fenced.contains(&victim) && w.unfenced.is_empty());
    w.boot(victim);
    w.merge_all();
    w.rest();
    assert!(w.unfenced.iter().all(|(_, from, to)| (*from, *to) == (victim, victim)));
    assert_eq!(w.unfenced.len(), 2, "{:?}", w.unfenced);
}

#[test]
fn a_failed_service_is_recovered_and_counted() {
    let mut w = world(3, 4, true);
    let node = w.location("a");
    w.break_resource("a");
    w.run_for(3_000);
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
    let counts = w.attribute(node, "fail-count-a#monitor_1000");
    assert_eq!(counts.as_deref(), Some("1"));
}

/// All that the history says of time is the second.
#[test]
fn a_failure_in_the_second_of_the_last_good_monitor_is_acted_on_at_once() {
    for seed in 1..9 {
        let mut w = world(3, seed, false);
        let stays = "</operations><meta_attributes id='m'>\
            <nvpair id='t' name='migration-threshold' value='0'/></meta_attributes>";
        let resources = PRIMITIVES.replace("interval='1s'", "interval='100ms'");
        w.configure(&resources.replace("</operations>", stays), false);
        w.rest();
        let node = w.location("a");
        for failures in 1..7 {
            let pause = 150 + w.random(300);
            w.run_for(pause);
            let starts = w.starts("a");
            w.break_resource("a");
            // The next monitor, a stop and a start of at most 40 ms each, and the way there.
            w.run_for(210);
            assert_eq!(w.starts("a"), starts + 1, "seed {seed}, failure {failures}");
            let count = w.attribute(node, "fail-count-a#monitor_100");
            assert_eq!(count, Some(failures.to_string()), "seed {seed}");
        }
    }
}

#[test]
fn who_does_not_answer_a_question_is_named_and_the_others_are_heard() {
    let mut w = world(3, 51, true);
    let said = |all: [&str; 3]| -> Vec<(String, String)> {
        let named = ["n1", "n2", "n3"].into_iter().zip(all);
        named.map(|(node, what)| (node.to_string(), what.to_string())).collect()
    };
    assert_eq!(w.read_file(NodeId(2), 200), said(["n1", "n2", "n3"]));
    w.mute = Some(NodeId(3));
    assert_eq!(w.read_file(NodeId(1), 14_000), []);
    w.run_for(5_000);
    assert_eq!(w.read_file(NodeId(1), 20_000), said(["n1", "n2", "it has not answered in time"]));
    w.stop(NodeId(3));
    w.rest();
    assert_eq!(w.read_file(NodeId(2), 200), said(["n1", "n2", "it is not in the cluster now"]));
}

#[test]
fn a_clean_up_at_any_moment_does_not_keep_the_cluster_from_acting() {
    for seed in 1..9 {
        let mut w = world(3, seed, true);
        for round in 0..40 {
            // Something is under way: a recovery, or probes and monitors after a clean-up.
            if w.random(2) == 0 {
                w.break_resource("a");
            }
            let asked = NodeId(1 + u32::try_from(w.random(3)).unwrap());
            let resource = ["", "a", "b", "c"][usize::try_from(w.random(4)).unwrap()];
            let failed_only = w.random(3) == 0;
            w.clean_up(asked, resource, failed_only);
            let pause = w.random(60);
            w.run_for(pause);
            w.clean_up(asked, resource, false);
            // The monitor of `a` is due within a second; an agent takes at most 40 ms.
            w.run_for(3_000);
            let state = w.coordinator().state_reply();
            assert!(state.idle, "seed {seed}, round {round}: {}", state.controller);
            w.all_run_once(&["a", "b", "c", "d"]);
        }
    }
}

#[test]
fn the_configuration_survives_the_loss_of_all_nodes_at_once() {
    let mut w = world(3, 5, true);
    let before = w.configuration();
    (1..4).for_each(|n| w.crash(NodeId(n)));
    (1..4).for_each(|n| w.boot(NodeId(n)));
    w.merge_all();
    w.rest();
    assert_eq!(w.configuration(), before);
    w.all_run_once(&["a", "b", "c", "d"]);
}
