//! One reset for each fault, without needless waits, with devices that take time and hosts that boot again.

use crm_messaging::group::NodeId;
use crm_messaging::totem::Timing;

use super::interruptions::use_agent_with_status;
use super::scenario::{Fencing, Quorum, Scenario};
use super::world::{LOGIN_TIMEOUT, Model, Surroundings, World};
use super::{DEVICE, PRIMITIVES, calls, world};

const MODELS: [Model; 4] = [Model::HYPERVISOR, Model::IPMI, Model::SLOW_IPMI, Model::CYCLING];

pub(super) fn cluster(nodes: u32, bmc: Model, fence_delay: bool) -> World {
    let surroundings =
        Surroundings { bmc: Some(bmc), boot_time: Some(6_000), ..Default::default() };
    cluster_in(surroundings, nodes, fence_delay)
}

fn cluster_in(surroundings: Surroundings, nodes: u32, fence_delay: bool) -> World {
    let quorum = if nodes == 2 { Quorum::TwoNode } else { Quorum::Majority };
    let scenario =
        Scenario { surroundings, fence_delay, ..Scenario::new(nodes, quorum, Fencing::Power) };
    scenario.build_with(1, |w| w.set_timing(Timing::default()))
}

fn other_than(node: NodeId) -> NodeId {
    NodeId(if node.0 == 1 { 2 } else { 1 })
}

#[test]
fn a_coordinator_is_reset_once_even_if_a_client_asks_its_successor_too() {
    for (nodes, bmc) in [2, 3].into_iter().flat_map(|nodes| MODELS.map(|bmc| (nodes, bmc))) {
        let mut w = cluster(nodes, bmc, true);
        let target = w.coordinator_id();
        w.request_fencing(target, target, "reboot");
        w.run_to("the power cut", |w| !w.is_up(target));
        // As DRBD's handler does when it misses its peer.
        let request = w.request_fencing(other_than(target), target, "reboot");
        w.run_for(40_000);
        assert!(w.is_up(target) && w.acknowledged(request), "{nodes} nodes, {bmc:?}");
        assert_eq!(w.fencings, 1, "{nodes} nodes, {bmc:?}");
    }
}

#[test]
fn the_fencing_of_a_member_does_not_wait_for_the_failure_timeout() {
    for (nodes, asker) in [(2, 1), (2, 2), (3, 1), (3, 2)] {
        let mut w = cluster(nodes, Model::HYPERVISOR, false);
        w.set_timing(Timing::tolerating(std::time::Duration::from_secs(30)));
        w.run_for(30_000);

        let target = other_than(NodeId(asker));
        let request = w.request_fencing(NodeId(asker), target, "off");
        w.run_to("the power cut", |w| !w.is_up(target));
        w.run_for(10_000);
        assert!(w.acknowledged(request), "{nodes} nodes, fencing of {target}");
    }
}

#[test]
fn a_node_that_rejoins_just_before_the_power_cut_is_reset_once() {
    for (restarts, bmc) in [false, true].into_iter().flat_map(|it| MODELS.map(|bmc| (it, bmc))) {
        let mut w = cluster(3, Model { login: 3_000, ..bmc }, false);
        let target = other_than(w.coordinator_id());
        w.split(&[target]);
        w.run_to("the order", |w| w.fencer_of(target).is_some());
        w.merge_all();
        if restarts {
            w.restart_daemon(target);
        }
        w.run_for(40_000);
        assert_eq!((w.fencings, w.is_up(target)), (1, true), "{bmc:?}, restart: {restarts}");
    }
}

/// As after a kernel panic: the machine reboots by itself, and its daemon starts during the login of the fence agent.
#[test]
fn a_new_boot_that_joins_just_before_the_power_cut_is_reset_once() {
    for (nodes, bmc) in [2, 3].into_iter().flat_map(|nodes| MODELS.map(|bmc| (nodes, bmc))) {
        let mut w = cluster(nodes, Model { login: 4_500, ..bmc }, false);
        let target = other_than(w.coordinator_id());
        w.crash(target);
        w.switch_on(target);
        w.run_to("the new boot joins", |w| w.is_up(target) && w.is_quorate(target));
        assert_eq!((w.fence_calls.len(), w.fencings), (1, 0), "{nodes} nodes, {bmc:?}");
        w.run_for(60_000);
        assert_eq!((w.fencings, w.is_up(target)), (1, true), "{nodes} nodes, {bmc:?}");
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn a_slow_agent_does_not_reset_a_node_that_was_confirmed_as_off_and_has_returned() {
    let mut w = cluster(2, Model { login: 18_000, ..Model::IPMI }, false);
    w.crash(NodeId(2));
    w.run_to("the login", |w| !w.fence_calls.is_empty());
    w.confirm_off(NodeId(2));
    w.run_for(1_000);
    w.switch_on(NodeId(2));
    w.run_for(60_000);
    assert_eq!((w.fencings, w.count_up(), w.troubles()), (0, 2, vec![]));
}

#[test]
fn the_successor_of_a_fenced_coordinator_powers_it_on_again() {
    let mut w = world(3, 74, true);
    let (target, second) = (w.coordinator_id(), DEVICE.replace("'fence'", "'fence2'"));
    w.configure(&format!("{PRIMITIVES}{DEVICE}{second}"), true);
    let level = "<fencing-level id='l' target-pattern='.*' index='1' devices='fence,fence2'/>";
    w.set_levels(level);
    w.rest();
    w.request_fencing(other_than(target), target, "reboot");
    w.rest();
    w.run_for(1_000);
    assert!(calls(&w).ends_with(&["fence2 off", "fence on", "fence2 on"].map(String::from)));
}

/// The time from a fault of the node that wins a fence race until its peer's device logs in.
fn time_to_fence_the_favored_node(bmc: Model, fault: fn(&mut World, NodeId)) -> u64 {
    let mut w = cluster(2, bmc, true);
    use_agent_with_status(&mut w);
    w.change(NodeId(1), |configuration| {
        configuration.find_id_mut("fence-delay-base").unwrap().set_attr("value", "10s");
    });
    w.run_for(10_000);
    let begin = w.time();
    fault(&mut w, NodeId(1));
    w.run_while(30_000, |w| w.fence_calls.is_empty());
    w.time() - begin
}

#[test]
fn only_a_node_that_is_off_is_fenced_without_the_delay() {
    let time = time_to_fence_the_favored_node(Model::HYPERVISOR, World::crash);
    assert!(time < 1_000, "{time} ms");
    // This device is too slow to shorten the failure timeout, so it is asked during the delay.
    let time = time_to_fence_the_favored_node(Model { login: 3_500, ..Model::IPMI }, World::crash);
    assert!(time < 7_500, "{time} ms");
    let time = time_to_fence_the_favored_node(Model::HYPERVISOR, World::freeze_machine);
    assert!(time > 13_000, "{time} ms");
}

#[test]
fn a_device_that_is_replaced_during_its_delay_is_not_run_and_the_delay_continues() {
    let mut w = cluster(3, Model::HYPERVISOR, true);
    w.crash(NodeId(3));
    w.run_to("the order", |w| w.fencer_of(NodeId(3)).is_some());
    let ends = w.time() + u64::try_from(w.fence_delays[0].as_millis()).unwrap();
    w.run_for(1_000);
    w.change(NodeId(1), |configuration| {
        configuration.find_id_mut("fence").unwrap().set_attr("id", "corrected");
    });
    w.run_to("the device", |w| !w.fence_calls.is_empty());
    assert!((ends - 100..ends + 600).contains(&w.time()), "{} ms, not {ends}", w.time());
    w.run_for(10_000);
    assert_eq!(calls(&w), ["corrected reboot", "corrected on"]);
}

#[test]
fn a_stuttering_node_does_not_use_up_the_sessions_of_its_device() {
    let mut w = cluster(2, Model { login: 3_500, ..Model::IPMI }, false);
    use_agent_with_status(&mut w);
    let target = w.location("a");
    for _ in 0..6 {
        w.pause_machine(target, 1_200);
        w.run_for(3_000);
    }
    w.freeze_machine(target);
    w.run_for(3_300 + 3_500 + 4_000 + 1_000);
    assert_eq!((w.power.queries, w.runs_where("a")), (0, vec![other_than(target)]));
}

#[test]
fn a_dead_device_costs_one_timeout_before_the_next_level() {
    let mut w = world(3, 75, true);
    let second = DEVICE.replace("'fence'", "'fence2'");
    w.configure(&format!("{PRIMITIVES}{DEVICE}{second}"), true);
    w.set_levels(
        "<fencing-level id='l1' target='n3' index='1' devices='fence'/>\
         <fencing-level id='l2' target='n3' index='2' devices='fence2'/>",
    );
    w.rest();
    w.dead_devices.insert("fence");
    w.crash(NodeId(3));
    w.run_for(LOGIN_TIMEOUT + 2_000);
    assert_eq!(
        (calls(&w), w.fencings),
        (["fence reboot", "fence2 reboot"].map(String::from).into(), 1)
    );
}

#[test]
fn a_dead_device_without_a_fallback_is_reported_while_it_is_tried_again() {
    let mut w = world(2, 76, true);
    w.dead_devices.insert("fence");
    let request = w.request_fencing(NodeId(1), NodeId(2), "reboot");
    w.run_for(LOGIN_TIMEOUT - 1_000);
    w.dead_devices.clear();
    w.power.switching_time = 5_000;
    w.run_for(3_000);
    let expected = "n2 is still being fenced, after this failure: fence on n1: unable to connect";
    assert!(w.troubles().iter().any(|text| text == expected), "{:?}", w.troubles());
    w.rest();
    assert!(w.acknowledged(request));
}

/// The target reboots by itself, and rejoins long before its device cuts the power. The device confirms before or after
/// the ring has missed the target again. After a cut, the firmware may take longer than the device.
#[test]
fn a_slow_device_resets_a_quickly_booting_node_once() {
    for (nodes, confirmation) in [(2, 1_000), (2, 5_000), (3, 1_000), (3, 5_000)] {
        for firmware_seconds in [6, 30, 37, 55, 100] {
            let bmc = Model { login: 38_000, confirmation, ..Model::IPMI };
            let mut w =
                cluster_in(Surroundings { bmc: Some(bmc), ..Default::default() }, nodes, false);
            let target = other_than(w.coordinator_id());
            w.crash(target);

            let mut kernel_starts = 10;
            for second in 1..400 {
                let earlier_cuts = w.fencings;
                w.run_for(1_000);
                if w.fencings > earlier_cuts {
                    kernel_starts = second + firmware_seconds;
                } else if second == kernel_starts {
                    w.boot(target);
                }
            }

            let case = format!("{nodes} nodes, {bmc:?}, firmware {firmware_seconds} s");
            assert_eq!((w.fencings, w.is_up(target)), (1, true), "{case}");
        }
    }
}

/// The device cuts the power at once, and confirms after the target has rejoined.
#[test]
fn a_real_loss_just_after_a_late_confirmation_is_fenced_at_once() {
    let mut w = cluster(3, Model { confirmation: 38_000, ..Model::CYCLING }, false);
    let target = other_than(w.coordinator_id());
    w.crash(target);
    w.run_to("the order", |w| w.fencer_of(target).is_some());
    w.run_for(41_500);
    assert_eq!((w.fencings, w.is_up(target)), (1, true));

    w.split(&[target]);
    w.run_for(8_000);
    assert_eq!(w.fencings, 2);
}

#[test]
fn the_service_starts_before_the_node_is_powered_on_again() {
    let mut w = cluster(2, Model::SLOW_LOGIN, false);
    let target = w.location("a");
    w.freeze_machine(target);

    w.run_to("the failover", |w| w.runs_where("a") == [other_than(target)]);
    assert!(!w.is_resetting(target) && !w.is_up(target));

    w.run_for(30_000);
    assert_eq!((w.fencings, w.is_up(target)), (1, true));
}

#[test]
fn a_survivor_that_restarts_or_reboots_still_powers_its_peer_on() {
    for reboots in [false, true] {
        for wait in [0, 1_000, 2_500, 5_000] {
            let mut w = cluster(2, Model::SLOW_LOGIN, false);
            w.freeze_machine(NodeId(2));
            w.run_to("the power cut", |w| w.fencings == 1);
            w.run_for(wait);

            if reboots {
                w.crash(NodeId(1));
                w.boot(NodeId(1));
            } else {
                w.restart_daemon(NodeId(1));
            }
            w.run_for(120_000);

            assert_eq!(w.count_up(), 2, "reboots: {reboots}, after {wait} ms");
            w.all_run_once(&["a", "b", "c", "d"]);
        }
    }
}

#[test]
fn a_failed_power_on_is_repeated_twice() {
    for (outage, is_back) in [(30_000, true), (90_000, false)] {
        let mut w = cluster(2, Model::IPMI, false);
        w.broken_calls.insert(("fence", "on"));
        w.freeze_machine(NodeId(2));
        w.run_for(outage);
        w.all_run_once(&["a", "b", "c", "d"]);

        w.broken_calls.clear();
        w.run_for(600_000);
        assert_eq!(calls(&w), ["fence reboot", "fence on", "fence on", "fence on"]);
        assert_eq!(w.is_up(NodeId(2)), is_back, "after {outage} ms");
    }
}

#[test]
fn a_node_that_is_asked_to_stay_off_is_not_powered_on_by_an_earlier_reboot() {
    let mut w = cluster(2, Model::IPMI, false);
    w.broken_calls.insert(("fence", "on"));
    w.freeze_machine(NodeId(2));
    w.run_for(20_000);

    w.broken_calls.clear();
    w.request_fencing(NodeId(1), NodeId(2), "off");
    w.run_for(600_000);
    assert!(!w.is_up(NodeId(2)));
}

#[test]
fn the_final_off_of_a_bmc_is_its_confirmation() {
    for target in [NodeId(1), NodeId(2)] {
        let mut w = cluster(2, Model { login: 2_000, ..Model::IPMI }, true);
        use_agent_with_status(&mut w);
        w.crash(target);

        // The silence, one request, and the starts.
        w.run_for(500 + 2_000 + 1_500);
        w.all_run_once(&["a", "b", "c", "d"]);

        w.run_for(30_000);
        assert_eq!((calls(&w), w.is_up(target)), (vec!["fence on".to_string()], true));
    }
}
