//! Clusters of two nodes. The table in the guide is the specification: each of its cells is played.

use super::chaos::{Run, set_property};
use super::scenario::{Fencing, Quorum, Scenario};
use super::*;

const GUIDE: &str = include_str!("../../../../docs/guide/two-nodes.md");
const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
/// Longer than any failover, and than a cold start waits for missing nodes.
const LONG: u64 = 45_000;

/// A pair in which `a` runs on this node.
pub(super) fn pair(quorum: Quorum, fencing: Fencing, active: NodeId) -> Run {
    let mut run = Run::new(Scenario::new(2, quorum, fencing), u64::from(active.0));
    run.w.change(N1, |configuration| {
        let text = format!("<rsc_location id='home' rsc='a' node='n{active}' score='100'/>");
        configuration.child_or_insert("constraints").push(crm_core::cib::parse(&text).unwrap());
        let is_device = |resource: &crm_core::cib::Element| resource.id() == Some("fence");
        if let Some(device) = configuration.child_or_insert("resources").find_child_mut(is_device) {
            let delay = "<instance_attributes id='i'><nvpair id='n' name='pcmk_delay_max' value='10s'/></instance_attributes>";
            device.push(crm_core::cib::parse(delay).unwrap());
        }
    });
    run.w.rest();
    assert!(run.w.runs_where("a").iter().all(|node| *node == active));
    run
}

/// Plays one of the table's events, and names the outcome in the table's words.
fn outcome(quorum: Quorum, fencing: Fencing, event: usize, victim: NodeId) -> &'static str {
    let other = NodeId(3 - victim.0);
    let mut w = pair(quorum, fencing, victim).w;
    let before = [N1, N2].map(|node| w.runs_on(node));
    w.twice = Some(Vec::new());
    w.safety.checks_stack = false;
    match event {
        0 => w.crash(victim),
        1 => w.split(&[victim]),
        2 => w.freeze_machine(victim),
        _ => {
            [N1, N2].into_iter().for_each(|node| w.crash(node));
            w.boot(other);
        }
    }
    w.run_for(LONG);
    let runs_all =
        |w: &World, node| ["a", "b", "c", "d"].iter().all(|name| w.runs_where(name) == [node]);
    if w.twice.as_ref().is_some_and(|twice| !twice.is_empty()) {
        "**runs twice**"
    } else if w.starts("a") == 0 {
        "nothing runs"
    } else if event == 1 && [N1, N2].map(|node| w.runs_on(node)) == before && w.count_up() == 2 {
        "no change"
    } else if event == 1 && (runs_all(&w, N1) || runs_all(&w, N2)) {
        "one survivor"
    } else if runs_all(&w, other) {
        "failover"
    } else if event != 1 && w.is_up(other) && !w.runs_where("a").contains(&other) {
        let troubles = w.troubles_of(other);
        assert!(
            troubles.iter().any(|text| text.contains("clearstate")),
            "no advice in {troubles:?}"
        );
        w.crash(victim);
        w.confirm_off(victim);
        w.run_for(LONG);
        if runs_all(&w, other) { "waits" } else { "waits in spite of the confirmation" }
    } else {
        "something else"
    }
}

#[test]
fn every_cell_of_the_table_in_the_guide_is_true() {
    let rows = GUIDE.lines().map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
    let rows: Vec<_> =
        rows.filter(|cells| cells.len() == 8 && matches!(cells[2], "yes" | "no")).collect();
    assert_eq!(rows.len(), 8);
    for cells in rows {
        let fencing = match cells[1] {
            "power switch" => Fencing::Power,
            "sbd disk" => Fencing::Sbd,
            "watchdog only" => Fencing::Watchdog,
            _ => Fencing::Off,
        };
        let quorum = if cells[2] == "yes" { Quorum::Ffsplit } else { Quorum::TwoNode };
        for victim in [N1, N2] {
            let played = [0, 1, 2, 3].map(|event| outcome(quorum, fencing, event, victim));
            assert_eq!(played, cells[3..7], "{fencing:?}, {quorum:?}, {victim} fails");
        }
    }
}

#[test]
fn a_node_that_loses_the_sbd_disk_and_the_network_resets_itself() {
    let mut w = pair(Quorum::TwoNode, Fencing::Sbd, N2).w;
    w.self_fencing.no_disk.insert(N2);
    w.split(&[N2]);
    w.run_for(LONG);
    assert_eq!((w.runs_where("a"), w.is_up(N2)), (vec![N1], false));
}

#[test]
fn the_node_with_the_priority_survives_although_both_delays_are_equal() {
    for active in [N1, N2] {
        let mut w = pair(Quorum::TwoNode, Fencing::Power, active).w;
        w.change(N1, |configuration| {
            set_property(configuration, "priority-fencing-delay", Some("10s"));
            let resources = configuration.child_or_insert("resources");
            let priority = "<meta_attributes id='m'><nvpair id='p' name='priority' value='5'/></meta_attributes>";
            let a = resources.find_child_mut(|resource| resource.id() == Some("a")).unwrap();
            a.push(crm_core::cib::parse(priority).unwrap());
        });
        w.rest();
        w.split(&[active]);
        w.run_for(LONG);
        assert_eq!((w.runs_where("a"), w.count_up()), (vec![active], 1));
        assert_eq!(w.fence_calls.len(), 1, "the other node never reaches its device");
    }
}

/// A pair whose second node has crashed, while the first waits out its delay.
fn pair_in_delay() -> World {
    let scenario = Scenario::new(2, Quorum::TwoNode, Fencing::Power);
    let mut w = Scenario { fence_delay: true, ..scenario }.build(1);
    w.crash(N2);
    w.run_for(1_500);
    assert_eq!((w.fence_delays.len(), w.fence_calls.len()), (1, 0));
    w
}

#[test]
fn a_node_that_rejoins_during_the_delay_is_not_fenced() {
    let mut w = pair_in_delay();
    w.boot(N2);
    w.run_for(LONG);
    assert_eq!((w.fence_calls.len(), w.count_up(), w.troubles()), (0, 2, vec![]));
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn a_client_gets_its_fencing_although_the_node_rejoins_during_the_delay() {
    let mut w = pair_in_delay();
    let request = w.request_fencing(N1, N2, "reboot");
    w.boot(N2);
    w.run_for(LONG);
    assert_eq!((w.fence_calls.len(), w.acknowledged(request)), (1, true));
}

/// SBD confirms only after `msgwait`, by when a fast machine is back.
#[test]
fn a_node_that_has_rejoined_gets_resources_only_when_its_fencing_has_ended() {
    let mut w = pair(Quorum::TwoNode, Fencing::Sbd, N2).w;
    w.crash(N2);
    w.run_for(1_500);
    w.boot(N2);
    w.run_for(1_500);
    assert_eq!((w.runs_where("a"), w.count_up()), (vec![N1], 2));
    w.run_for(LONG);
    assert_eq!((w.runs_where("a"), w.fence_calls.len()), (vec![N2], 1));
}

#[test]
fn a_confirmation_does_not_cover_a_stop_that_fails_after_the_reboot() {
    let mut w = pair(Quorum::TwoNode, Fencing::Sbd, N2).w;
    w.crash(N2);
    w.run_for(1_500);
    w.boot(N2);
    w.start_outside_cluster(N2, "a");
    w.broken_stop = Some("a");
    w.run_for(LONG);
    assert_eq!((w.runs_where("a"), w.fence_calls.len()), (vec![N1], 2));
}

/// No process reads the slot or checks quorum between two supervisors.
#[test]
fn a_node_that_must_fence_itself_during_its_restart_is_reset() {
    let layouts = [(Quorum::TwoNode, Fencing::Sbd), (Quorum::Ffsplit, Fencing::Watchdog)];
    for ((quorum, fencing), returns) in layouts.into_iter().flat_map(|l| [(l, false), (l, true)]) {
        let mut w = pair(quorum, fencing, N1).w;
        w.run_for(10_000);
        w.announce_restart(N1);
        w.run_while(5_000, |w| w.is_up(N1));
        w.run_for(1_000);
        let id = w.request_fencing(N2, N1, "reboot");
        w.run_for(1_000);
        if returns {
            w.split(&[N1]);
            w.no_witness.insert(N1);
            w.boot(N1);
        }
        w.run_for(LONG);
        assert!(w.acknowledged(id));
        assert_eq!(w.runs_where("a"), [N2]);
    }
}

/// A daemon that stops cleanly disarms the watchdog, so a message on the SBD disk no longer resets the node.
#[test]
fn sbd_does_not_release_what_a_stopped_node_still_runs() {
    let mut w = Scenario::new(3, Quorum::Majority, Fencing::Sbd).build(1);
    let active = w.location("a");
    let others: Vec<NodeId> = w.listed().into_iter().filter(|node| *node != active).collect();
    let maintenance = |w: &mut World, value| {
        w.change(others[0], |configuration| set_property(configuration, "maintenance-mode", value));
    };
    maintenance(&mut w, Some("true"));
    w.rest();
    w.stop(active);
    w.run_for(3_000);
    others.iter().for_each(|node| w.crash(*node));
    others.iter().for_each(|node| w.boot(*node));
    w.run_for(3_000);
    maintenance(&mut w, None);
    w.run_for(LONG);
    assert!(!w.fence_calls.is_empty(), "startup fencing was expected");
    assert_eq!(w.runs_where("a"), [active]);
}

#[test]
fn sbd_does_not_release_what_the_last_node_to_stop_still_runs() {
    let mut w = Scenario::new(3, Quorum::Majority, Fencing::Sbd).build(1);
    let active = w.location("a");
    let others: Vec<NodeId> = w.listed().into_iter().filter(|node| *node != active).collect();
    w.change(active, |it| set_property(it, "maintenance-mode", Some("true")));
    w.rest();
    for &node in others.iter().chain([&active]) {
        w.stop(node);
        w.run_to("the node has left", |w| !w.is_up(node));
        w.run_for(1_000);
    }
    others.iter().for_each(|node| w.crash(*node));
    others.iter().for_each(|node| w.boot(*node));
    w.run_for(3_000);
    w.change(others[0], |it| set_property(it, "maintenance-mode", None));
    w.run_for(LONG);
    assert!(!w.fence_calls.is_empty(), "startup fencing was expected");
    assert_eq!(w.runs_where("a"), [active]);
}

/// A pair with SBD, in which `a` runs on n2 and that node is in maintenance.
fn pair_with_unmanaged_service(quorum: Quorum) -> World {
    let mut w = pair(quorum, Fencing::Sbd, N2).w;
    w.change(N1, |it| edits::set_node_attribute(it, "n2", "maintenance", Some("true")));
    w.rest();
    w
}

#[test]
fn a_node_that_is_cut_off_keeps_its_watchdog_while_it_leaves_services_running() {
    let mut w = pair_with_unmanaged_service(Quorum::TieBreaker);
    w.split(&[N2]);
    w.stop(N2);
    w.run_for(LONG);
    w.change(N1, edits::end_node_maintenance);
    w.run_to("the failover", |w| w.runs_where("a") == [N1]);
    assert_eq!(w.power_losses(N2), 1);
}

#[test]
fn such_a_stop_ends_once_no_other_node_can_count_on_the_watchdog() {
    for is_confirmed in [false, true] {
        let mut w = pair_with_unmanaged_service(Quorum::TieBreaker);
        w.crash(N1);
        w.stop(N2);
        w.run_for(LONG);
        assert!(w.is_up(N2));
        match is_confirmed {
            true => w.confirm_off(N1),
            false => w.boot(N1),
        }
        w.run_to("n2 has left", |w| !w.is_up(N2));
        w.run_for(LONG);
        assert_eq!((w.runs_where("a"), w.power_losses(N2)), (vec![N2], 0));
    }
}

#[test]
fn a_client_is_not_told_that_sbd_has_reset_a_stopped_node_that_runs_services() {
    let mut w = pair_with_unmanaged_service(Quorum::TwoNode);
    w.stop(N2);
    w.run_to("n2 has left", |w| !w.is_up(N2));
    w.run_for(3_000);
    let id = w.request_fencing(N1, N2, "reboot");
    w.run_to("the answer", |w| w.answers.contains_key(&id));
    assert!(!w.acknowledged(id) && !w.fence_calls.is_empty());
    w.crash(N2);
    w.confirm_off(N2);
    w.run_to("the failover", |w| w.runs_where("a") == [N1]);
}

#[test]
fn both_nodes_stop_in_maintenance_mode_with_sbd() {
    for quorum in [Quorum::TwoNode, Quorum::TieBreaker] {
        let mut w = pair(quorum, Fencing::Sbd, N2).w;
        w.change(N1, |it| set_property(it, "maintenance-mode", Some("true")));
        w.rest();
        for node in [N1, N2] {
            w.stop(node);
            w.run_to("the node has left", |w| !w.is_up(node));
        }
        assert_eq!(w.runs_where("a"), [N2]);
    }
}

#[test]
fn a_node_that_has_left_does_not_act_when_it_starts_alone() {
    for restarts in [false, true] {
        let mut run = pair(Quorum::TwoNode, Fencing::Power, N1);
        if restarts {
            run.w.announce_restart(N2)
        } else {
            run.w.stop(N2)
        }
        run.w.run_for(5_000);
        let id = run.commit(N1);
        let w = &mut run.w;
        w.run_for(500);
        assert!(w.acknowledged(id), "{:?}", w.troubles());
        w.crash(N1);
        w.boot(N2);
        w.run_for(LONG);
        assert_eq!((w.fencings, w.running("a")), (0, 0));
        w.heal_and_rest();
        assert_eq!(w.runs_where("a"), [N1]);
    }
}

#[test]
fn without_fencing_a_daemon_that_crashes_in_a_partition_starts_nothing_of_the_other_node() {
    let mut w = pair(Quorum::TwoNode, Fencing::Off, N1).w;
    let own = w.runs_on(N2);
    w.split(&[N2]);
    w.run_for(5_000);
    w.restart_alone(N2);
    w.run_for(LONG);
    assert_eq!((w.runs_where("a"), w.runs_on(N2)), (vec![N1], own));
}

#[test]
fn without_fencing_a_resource_that_is_stopped_in_a_partition_starts_on_neither_node() {
    let mut w =
        Scenario { gated: true, ..Scenario::new(2, Quorum::TwoNode, Fencing::Off) }.build(1);
    w.split(&[N2]);
    w.run_for(5_000);
    [N1, N2].into_iter().for_each(|node| w.set_own_transient(node, "reachable", "1"));
    let starts = w.starts("a");
    w.break_resource("a");
    w.run_for(LONG);
    assert_eq!((w.running("e"), w.running("a"), w.starts("a")), (0, 1, starts + 1));
    w.crash(N2);
    w.confirm_off(N2);
    w.run_for(5_000);
    assert_eq!(w.runs_where("e"), [N1]);
}

#[test]
fn a_witness_that_only_one_node_uses_does_not_make_leases_count() {
    let mut w = pair(Quorum::Ffsplit, Fencing::Off, N2).w;
    w.edit_conf(N2, world::cluster_conf(&[1, 1], "two_node: 1"));
    w.announce_restart(N2);
    w.run_for(3_000);
    w.boot(N2);
    w.run_for(15_000);
    let is_mixed = |trouble: &String| trouble.contains("other quorum settings");
    assert!([N1, N2].iter().all(|node| w.troubles_of(*node).iter().any(is_mixed)));
    w.split(&[N2]);
    w.run_for(LONG);
    assert_eq!(w.runs_where("a"), [N2]);
}

#[test]
fn sbd_does_not_confirm_a_node_that_does_not_watch_its_slot() {
    let scenario = Scenario::new(3, Quorum::Majority, Fencing::Sbd);
    let mut w = scenario.build_with(1, |w| _ = w.self_fencing.unconfigured.insert(N2));
    let is_reported = |trouble: &String| trouble.starts_with("n2 does not watch its SBD slot");
    assert!(w.troubles_of(N1).iter().any(is_reported), "{:?}", w.troubles_of(N1));
    let resource = w.runs_on(N2).into_iter().find(|id| id != "fence").unwrap();
    w.stop_process(N2, LONG);
    // Longer than `msgwait`, and before the supervisor replaces the daemon.
    w.run_for(15_000);
    assert!(w.troubles_of(N1).iter().any(|trouble| trouble.starts_with("n2 is being fenced")));
    assert_eq!(w.fence_calls.len(), 2);
    assert_eq!(w.runs_where(&resource), [N2]);
}

#[test]
fn a_node_that_loses_quorum_during_the_delay_does_not_fence() {
    let scenario = Scenario::new(3, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { fence_delay: true, ..scenario }.build(1);
    w.split(&[N2]);
    w.run_for(1_200);
    assert_eq!(w.fence_delays.len(), 1);
    w.scatter();
    w.run_for(LONG);
    assert_eq!((w.fence_calls.len(), w.count_up()), (0, 3));
}

#[test]
fn the_survivor_with_a_witness_still_acts_after_a_restart() {
    let mut w = pair(Quorum::Ffsplit, Fencing::Off, N2).w;
    w.run_for(10_000);
    w.crash(N2);
    w.run_for(10_000);
    w.announce_restart(N1);
    w.run_while(5_000, |w| w.is_up(N1));
    w.boot(N1);
    w.run_for(LONG);
    assert_eq!(w.runs_where("a"), [N1], "{:?}", w.troubles_of(N1));
}

#[test]
fn a_cleanup_does_not_erase_what_an_unreachable_node_may_run() {
    let mut w = pair(Quorum::TwoNode, Fencing::Off, N1).w;
    w.split(&[N2]);
    w.run_for(5_000);
    w.clean_up(N2, "", false);
    w.run_for(5_000);
    assert_eq!(w.runs_where("a"), [N1]);
}

/// N1 was the last node of an unfenced pair. It is confirmed as off, and N2 has taken over and committed.
fn continued_without_the_last_node() -> Run {
    let mut run = pair(Quorum::TwoNode, Fencing::Off, N1);
    for node in [N2, N1] {
        run.w.stop(node);
        run.w.run_for(5_000);
    }
    run.w.boot(N2);
    run.w.run_for(5_000);
    run.w.safety.give_up_commits();
    run.w.confirm_off(N1);
    run.w.run_for(5_000);
    run.commit(N2);
    run.w.run_for(500);
    assert_eq!(run.w.runs_where("a"), [N2]);
    run
}

#[test]
fn the_last_node_starts_nothing_behind_a_broken_link() {
    let w = &mut continued_without_the_last_node().w;
    let starts = w.starts("a");
    w.boot(N1);
    w.split(&[N1]);
    w.run_for(LONG);
    assert_eq!(w.starts("a"), starts);
    w.merge_all();
    w.run_for(LONG);
    assert!(!w.troubles().iter().any(|text| text.contains("excluded")), "{:?}", w.troubles());
    assert_eq!(w.running("a"), 1);
}
