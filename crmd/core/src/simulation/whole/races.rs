//! Races that random runs have found, as scripts. Each asserts that it reaches its situation.

use crm_core::cib::parse;

use super::*;
use crate::controller::hooks::inspect;
use crate::simulation::edits;
use crate::simulation::world::some_variant;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);
const N4: NodeId = NodeId(4);

fn three(fencing: Fencing) -> Scenario {
    Scenario::new(3, Quorum::Majority, fencing)
}

/// Adds location preferences, and waits for their effect.
fn prefer(w: &mut World, preferences: &[(&str, NodeId, u32)]) {
    w.change(N1, |configuration| {
        for (id, node, score) in preferences {
            let text = format!(
                "<rsc_location id='{id}-on-{node}' rsc='{id}' node='n{node}' score='{score}'/>"
            );
            configuration.child_or_insert("constraints").push(parse(&text).unwrap());
        }
    });
    w.rest();
}

fn set_maintenance(w: &mut World, node: NodeId, value: Option<&str>) -> u64 {
    w.change(node, |configuration| set_property(configuration, "maintenance-mode", value))
}

/// The node retries a stop that failed while it had no quorum, until the coordinator takes the resource over.
#[test]
fn a_late_stop_is_not_retried_after_the_node_has_rejoined() {
    let mut w = three(Fencing::Off).build(1);
    prefer(&mut w, &[("g", N3, 100)]);
    w.broken_stop = Some("c");
    w.split(&[N3]);
    w.run_to("a stop without quorum", |w| w.is_pending(N3, "stop", "c"));
    w.run_to("the end of the lease", |w| {
        w.troubles_of(N3).iter().any(|text| text.contains("should have been stopped here"))
    });
    w.merge_all();
    w.run_to("quorum", |w| w.is_quorate(N3));
    w.rest();
    w.clean_up(N1, "", false);
    w.run_to("d runs on top of c again", |w| w.runs_where("d") == [N3]);
    w.broken_stop = None;
    w.operations.clear();
    w.run_for(30_000);
    assert!(!w.operations.iter().any(|(_, _, what)| what == "stop c"), "{:?}", w.operations);
    w.all_run_once(&SERVICES);
}

/// N3 is down when N1 restarts, and joins N2 meanwhile. N1 returns alone and ignores quorum.
#[test]
fn a_restarted_node_that_ignores_quorum_fences_a_node_that_it_last_saw_down() {
    for has_entry in [true, false] {
        let mut w = Scenario { policy: "ignore", ..three(Fencing::Power) }.build(1);
        prefer(&mut w, &[("b", N3, 100), ("b", N2, 50)]);
        w.stop(N3);
        w.run_to("n3 has left", |w| !w.is_up(N3));
        w.rest();
        if !has_entry {
            let id = w.delete_entry(N1, N3);
            w.run_to("the entry is deleted", |w| w.acknowledged(id));
        }
        w.announce_restart(N1);
        w.run_to("n1 has left", |w| !w.is_up(N1));
        w.split(&[N1]);
        w.boot(N3);
        w.run_to("b runs on n3", |w| w.runs_where("b") == [N3]);
        w.boot(N1);
        w.run_to("b runs on n1", |w| w.runs_where("b").contains(&N1));
        assert!(w.fenced.contains(&N3) && w.running("b") == 1, "entry: {has_entry}");
    }
}

/// The order to leave was planned in maintenance mode, and arrives after the commit that ends it.
#[test]
fn a_clean_stop_as_maintenance_mode_ends_hands_the_resources_over() {
    some_variant(0..120, |seed| {
        let mut w = three(Fencing::Power).build(seed);
        prefer(&mut w, &[("b", N3, 100)]);
        set_maintenance(&mut w, N1, Some("true"));
        w.rest();
        w.disturb(0, 0, 20_000);
        let plans = w.plans;
        w.stop(N3);
        w.run_to("a plan for the stop", |w| w.plans > plans);
        let requested = w.attribute(N3, "shutdown");
        set_maintenance(&mut w, N2, None);
        let is_repeated = w.gets_to(1_000, |w| {
            w.attribute(N3, "shutdown").is_some_and(|now| Some(now) != requested)
        });
        if is_repeated {
            w.run_to("n3 has left", |w| !w.is_up(N3));
            w.rest();
            assert!(w.runs_on(N3).is_empty() && w.fencings == 0);
            w.all_run_once(&SERVICES);
        }
        is_repeated
    });
}

/// The ring of N1 has met the last node, and wins the tie, but its main loop has never got the configuration.
#[test]
fn a_last_man_that_has_never_synchronized_does_not_promote() {
    some_variant([500, 1_000, 2_000, 3_500], |together| {
        let scenario = Scenario::new(3, Quorum::LastManStanding, Fencing::Power);
        let mut run = Run::new(Scenario { promotable: true, ..scenario }, 1);
        run.w.crash(N1);
        run.w.run_for(12_000);
        let id = run.commit(N2);
        let w = &mut run.w;
        w.run_to("a commit without n1", |w| w.acknowledged(id));
        w.crash(N3);
        w.run_for(12_000);
        w.boot(N1);
        w.hang(N1);
        w.run_for(together);
        w.crash(N2);
        w.frozen.remove(&N1);
        w.restart_daemon(N1);
        w.run_for(60_000);
        let is_stale = w.is_quorate(N1) && w.who_has("k0").is_empty();
        assert!(!is_stale || (w.runs_where("a") == [N1] && w.safety.promoted.is_empty()));
        is_stale
    });
}

/// N1 is one of two nodes, and its disk fails before N2 commits. Its next daemon must not act without N2.
pub(super) fn restart_alone_with_a_failed_disk(mut run: Run) {
    run.w.full_disk.insert(N1);
    run.w.start_all();
    run.w.run_to("both are in sync", |w| {
        let members = inspect(w.controller_of(N2)).view().map_or(0, |view| view.members.len());
        members == 2 && w.controller_of(N2).is_in_sync()
    });
    run.w.run_for(2_000);
    run.commit(N2);
    run.w.run_to("the disk has failed", |w| inspect(w.controller_of(N1)).knows_failed_disk());
    run.w.run_for(2_000);
    run.commit(N2);
    let w = &mut run.w;
    w.run_for(2_000);
    assert!(!w.whose_disk_has("k1").contains(&N1));
    w.crash(N2);
    w.full_disk.clear();
    w.restart_daemon(N1);
    w.operations.clear();
    w.run_for(45_000);
    let starts = w.operations.iter().any(|(_, _, what)| what == "start b");
    assert!(w.fence_calls.is_empty() && !starts, "{:?}, {:?}", w.fence_calls, w.operations);
}

#[test]
fn a_node_whose_disk_missed_the_return_of_its_peer_does_not_resume_alone() {
    let mut run = Run::new(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1);
    prefer(&mut run.w, &[("b", N2, 100)]);
    run.w.stop(N2);
    run.w.run_to("n1 is the last node", |w| w.controller_of(N1).replica().mark().alone);
    run.w.run_to("n2 has left", |w| !w.is_up(N2));
    run.w.rest();
    restart_alone_with_a_failed_disk(run);
}

/// The target returns during a fencing whose coordinator then restarts. Later it is really lost.
#[test]
fn the_order_of_an_earlier_coordinator_does_not_repeat_a_later_fencing() {
    for seed in 0..4 {
        let mut w = Scenario { fence_delay: true, ..three(Fencing::Power) }.build(seed);
        let coordinator = w.coordinator_id();
        let (other, target) = (NodeId(1 + coordinator.0 % 3), NodeId(1 + (coordinator.0 + 1) % 3));
        w.split(&[target]);
        w.run_to("the first order", |w| w.fencer_of(target).is_some());
        w.merge_all();
        w.run_for(20 * seed);
        w.restart_daemon(coordinator);
        w.heal_and_rest();
        w.run_for(5_000);
        let fencings = w.fencings;
        w.crash(target);
        w.run_to("the second order", |w| w.fencer_of(target).is_some());
        let plans = w.plans;
        w.change(other, |configuration| set_property(configuration, "k", Some("1")));
        w.run_to("another plan", |w| w.plans > plans);
        w.run_for(10_000);
        assert_eq!(w.fencings, fencings + 1, "seed {seed}");
    }
}

/// The power fails when the ring has stored the new list, and the new machine has no cluster.conf yet.
#[test]
fn confirming_a_node_as_off_ends_the_wait_for_an_interrupted_join() {
    let variants = (0..30).flat_map(|after| [(1, 3 * after), (2, 3 * after)]);
    some_variant(variants, |(nodes, after)| {
        let scenario = Scenario::new(nodes, Quorum::WaitForAll, Fencing::Power);
        let mut w = Scenario { spares: 1, ..scenario }.build(after);
        w.add_node(N1);
        w.run_for(after);
        (1..=nodes).for_each(|node| w.crash(NodeId(node)));
        w.heal_and_rest();
        w.all_run_once(&SERVICES);
        w.seen.count("documented repair of an interrupted join") == 1
    });
}

/// Each survivor first has a view of itself alone.
#[test]
fn survivors_that_ignore_quorum_do_not_fence_each_other() {
    let scenario = Scenario::new(4, Quorum::Majority, Fencing::Power);
    let timing = crm_messaging::totem::Timing::default();
    for seed in 0..4 {
        let mut w =
            Scenario { policy: "ignore", ..scenario }.build_with(seed, |w| w.set_timing(timing));
        [N1, N4].into_iter().for_each(|node| w.crash(node));
        w.run_to("a view of n2 alone", |w| {
            inspect(w.controller_of(N2)).view().is_some_and(|view| view.members.len() == 1)
        });
        w.run_for(10_000);
        assert!(!w.fenced.contains(&N2) && !w.fenced.contains(&N3), "{:?}", w.fenced);
        w.all_run_once(&SERVICES);
    }
}

/// After a split brain, the group and its promoted disk are on both nodes. The copy on N2 cannot be stopped for now.
#[test]
fn nothing_is_stopped_under_a_resource_that_also_runs_on_a_restarting_node() {
    let scenario = Scenario::new(2, Quorum::TwoNode, Fencing::Off);
    let mut w = Scenario { policy: "ignore", promotable: true, ..scenario }.build(1);
    w.split(&[N2]);
    w.run_to("the group runs twice", |w| w.running("d") == 2);
    w.rest();
    w.slow_plan = 2_000;
    w.merge_all();
    w.run_to("the merge", |w| {
        let members = inspect(w.controller_of(N2)).view().map_or(0, |view| view.members.len());
        members == 2 && w.controller_of(N2).is_in_sync()
    });
    w.announce_restart(N2);
    w.run_to("n2 has left", |w| !w.is_up(N2));
    w.slow_plan = 0;
    w.stop(N1);
    w.run_for(5_000);
    assert!(w.is_up(N1) && w.running("d") == 2 && w.safety.promoted.contains(&N1));
    w.boot(N2);
    w.run_to("n1 has left", |w| !w.is_up(N1));
    w.heal_and_rest();
    w.all_run_once(&SERVICES);
}

/// N3 commits as one of two nodes, and fails. N2 has been off, and meets only the node that was removed before.
#[test]
fn a_removed_node_does_not_vouch_for_the_configuration() {
    let mut run = Run::new(Scenario::new(3, Quorum::TwoNode, Fencing::Power), 1);
    let w = &mut run.w;
    prefer(w, &[("b", N1, 100)]);
    w.crash(N2);
    w.run_for(3_000);
    // Its hanging stop keeps the daemon of the removed node running.
    (w.hanging_stop, w.fencing_works) = (Some("b"), false);
    let id = w.remove_node(N3, N1);
    w.run_to("the removal", |w| w.acknowledged(id));
    w.run_for(500);
    w.split(&[N1]);
    w.run_for(1_500);
    let id = run.commit(N3);
    let w = &mut run.w;
    w.run_to("a commit by n3 alone", |w| w.acknowledged(id));
    w.crash(N3);
    w.merge_all();
    w.boot(N2);
    w.run_to("n2 has quorum", |w| w.is_quorate(N2));
    let calls = w.fence_calls.len();
    w.run_for(25_000);
    assert!(w.runs_on(N2).is_empty() && w.fence_calls.len() == calls, "{:?}", w.fence_calls);
}

/// Three of four disks would be needed, and the new node has none yet.
#[test]
fn a_join_that_would_stall_all_commits_is_refused() {
    let mut run = Run::new(Scenario { spares: 1, ..three(Fencing::Power) }, 1);
    run.w.full_disk.insert(N2);
    run.commit(N1);
    run.w.run_to("the disk has failed", |w| inspect(w.controller_of(N1)).knows_failed_disk());
    run.w.add_node(N1);
    run.w.run_for(1_000);
    let id = run.commit(N1);
    run.w.run_to("a commit", |w| w.acknowledged(id));
    assert!(!run.w.listed().contains(&N4));
}

/// The cleanup erases the history of a node that then restarts, so the plan has probes that cannot run.
#[test]
fn a_minority_stops_its_clone_instances_while_another_node_restarts() {
    let scenario = Scenario::new(5, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { promotable: true, cloned_groups: true, ..scenario }.build(1);
    let home = w.location("c");
    let others: Vec<NodeId> = w.listed().into_iter().filter(|node| *node != home).collect();
    let (peer, restarting) = (others[0], others[3]);
    w.clean_up(restarting, "", false);
    w.announce_restart(restarting);
    w.run_to("it has left", |w| !w.is_up(restarting));
    w.run_for(1_000);
    w.fencing_works = false;
    w.split(&[home, peer]);
    w.run_for(5_000);
    assert!(w.runs_on(home).is_empty() && w.runs_on(peer).is_empty(), "{:?}", w.runs_where("disk"));
}

#[test]
fn the_resources_of_a_node_in_maintenance_start_elsewhere_as_soon_as_it_is_fenced() {
    let mut w = three(Fencing::Power).build(1);
    prefer(&mut w, &[("b", N3, 100)]);
    w.change(N1, |configuration| {
        edits::set_node_attribute(configuration, "n3", "maintenance", Some("true"))
    });
    w.rest();
    w.crash(N3);
    w.run_to("the fencing", |w| w.fencings == 1);
    w.run_for(1_000);
    assert!(matches!(w.runs_where("b")[..], [N1 | N2]), "{:?}", w.runs_where("b"));
}

/// The node would leave with its resources running, and the next cold start would forget them.
#[test]
fn a_node_in_maintenance_is_not_removed_while_it_runs_resources() {
    let mut w = three(Fencing::Power).build(1);
    prefer(&mut w, &[("b", N3, 100)]);
    w.change(N1, |configuration| {
        edits::set_node_attribute(configuration, "n3", "maintenance", Some("true"))
    });
    w.rest();
    let refused = w.remove_node(N1, N3);
    w.rest();
    assert!(!w.acknowledged(refused));
    assert_eq!((w.listed().len(), w.runs_where("b")), (3, vec![N3]));

    w.change(N1, edits::end_node_maintenance);
    w.rest();
    w.remove_node(N1, N3);
    w.run_to("b has moved", |w| matches!(w.runs_where("b")[..], [N1 | N2]));
}

/// The other nodes cannot store that they have to hold the resource back, and forget it when they lose power.
#[test]
fn maintenance_exempts_a_resource_from_its_lease_only_once_the_hold_is_on_disk() {
    for (has_full_disks, expected) in [(false, vec![N3]), (true, Vec::new())] {
        let mut w = three(Fencing::Off).build(1);
        prefer(&mut w, &[("b", N3, 100)]);
        if has_full_disks {
            w.full_disk.extend([N1, N2]);
        }
        w.set_own_transient(N3, "maintenance", "true");
        w.run_for(1_000);
        [N1, N2].into_iter().for_each(|node| w.crash(node));
        w.run_for(5_000);
        assert_eq!(w.runs_where("b"), expected);
    }
}

/// The witness votes for N2 once N1 has failed, but N1 has committed without it.
#[test]
fn a_node_that_has_restarted_without_quorum_commits_nothing_without_its_peer() {
    let mut w = Scenario::new(2, Quorum::Ffsplit, Fencing::Off).build(1);
    w.run_for(10_000);
    w.split(&[N2]);
    w.run_to("n1 alone has quorum", |w| w.is_quorate(N1) && !w.is_quorate(N2));
    w.run_for(5_000);
    w.announce_restart(N2);
    w.run_to("the daemon has exited", |w| !w.is_up(N2));
    w.confirm_truthfully(N1);
    let id = w.commit_at(N1, "without-n2");
    w.run_to("the commit", |w| w.acknowledged(id));
    w.boot(N2);
    w.crash(N1);
    w.run_for(60_000);
    let id = w.commit_at(N2, "without-n1");
    w.run_for(20_000);
    assert!(w.is_quorate(N2) && !w.acknowledged(id));
}
