//! Services run once, and run again after whatever failed (R1, R2, R8, D5, D7).

use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

/// R1: two nodes, no fencing: the world's own check speaks.
#[test]
fn two_nodes_without_fencing_run_nothing_twice() {
    let mut w = World::new(2, 4);
    w.two_node = true;
    [N1, N2].iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    w.configure(PRIMITIVES, false);
    w.rest();
    w.split(&[N2]);
    w.run_for(5_000);
}

/// R1, D5: the daemon is killed, services run on.
#[test]
fn without_fencing_a_killed_daemon_leads_to_nothing_twice() {
    let mut w = world(3, 5, false);
    let victim = w.location("a");
    w.kill_only_the_daemon(victim);
    w.run_for(5_000);
}

/// R1: the daemon knows that it has lost its quorum, and hangs before a stop has come to its end.
#[test]
fn without_fencing_a_daemon_that_hangs_in_its_lease_leads_to_nothing_twice() {
    for hangs_after in [5, 150, 350, 450] {
        let mut w = world(3, 5, false);
        let victim = w.location("b");
        w.slow_stop = Some(("b", hangs_after + 20));
        w.split(&[victim]);
        w.run_for(hangs_after);
        assert_eq!(w.runs_where("b"), [victim]);
        w.frozen.insert(victim);
        w.slow_stop = None;
        w.run_for(5_000);
        assert_ne!(w.location("b"), victim);
    }
}

/// R1, D5: a daemon finds the services of the one before it and nobody else, and hangs.
#[test]
fn without_fencing_a_new_daemon_that_hangs_leads_to_nothing_twice() {
    for hangs_after in [5, 250, 495] {
        let mut w = world(3, 5, false);
        let victim = w.location("b");
        w.restart_alone(victim);
        w.run_for(hangs_after);
        w.frozen.insert(victim);
        w.run_for(5_000);
        assert_ne!(w.location("b"), victim);
    }
}

/// R1: a node is cut off from the majority, and finds a daemon that hangs. They never come into step.
#[test]
fn the_lease_does_not_wait_for_a_member_that_hangs() {
    let mut w = world(5, 5, false);
    let victim = w.location("b");
    let hung = if victim == N1 { N2 } else { N1 };
    w.split(&[hung]);
    w.run_for(5_000);
    w.frozen.insert(hung);
    w.meet(&[victim, hung]);
    w.run_for(5_000);
    assert_ne!(w.location("b"), victim);
}

/// R1: the others lose their quorum together with the node, and have it again at once. It still has its whole lease.
#[test]
fn a_partition_that_regains_its_quorum_waits_for_the_lease_of_the_missing() {
    let mut w = world(3, 5, false);
    let victim = w.location("b");
    let others: Vec<NodeId> = [N1, N2, N3].into_iter().filter(|n| *n != victim).collect();
    w.slow_stop = Some(("b", 900));
    w.scatter();
    w.run_for(1);
    w.meet(&others);
    w.run_for(5_000);
    assert_ne!(w.location("b"), victim);
}

/// R1, R2: all that the others know of a node is an announced restart on one disk. But it has been back since, has
/// got another service, and hangs.
#[test]
fn a_restart_that_is_remembered_too_long_leads_to_nothing_twice() {
    for fencing in [true, false] {
        let mut w = world(3, 5, fencing);
        assert_eq!(w.location("a"), N1);
        w.announce_restart(N2);
        w.run_for(3_000);
        w.crash(N1);
        w.boot(N2);
        w.merge_all();
        w.rest();
        assert_eq!(w.location("a"), N2);
        w.hang(N2);
        w.restart_daemon(N3);
        w.boot(N1);
        w.merge_all();
        w.run_for(120_000);
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

/// D6: what a node ran before everybody lost the quorum must not keep another node from stopping its own copy.
#[test]
fn what_ran_on_a_node_that_was_lost_without_quorum_is_forgotten() {
    let mut w = world(3, 5, false);
    assert_eq!(w.location("c"), N3);
    w.scatter();
    w.run_for(3_000);
    w.meet(&[N1, N2]);
    w.run_for(5_000);
    let successor = w.location("c");
    w.hang(N3);
    w.merge_all();
    w.run_for(11_000);
    w.stop(successor);
    w.run_for(2_000);
    assert_eq!(w.runs_on(successor), Vec::<String>::new());
}

/// R1: a node has got services in a quorum of which only its own daemon still knows, and that one hangs.
#[test]
fn a_quorum_that_is_forgotten_leads_to_nothing_twice() {
    let mut w = world(3, 5, false);
    w.scatter();
    w.run_for(3_000);
    w.full_disk.insert(N2);
    w.meet(&[N1, N2]);
    w.run_for(5_000);
    assert_eq!(w.location("c"), N1);
    w.hang(N1);
    w.full_disk.clear();
    w.restart_daemon(N2);
    w.merge_all();
    w.run_for(120_000);
    w.all_run_once(&["a", "b", "c", "d"]);
}

/// A member that ran `a`, was cut off with a tail of two commits of its own, and is back: its history is
/// forked, so that it is refused. Fencing did not work while it was away.
fn refused(seed: u64, policy: &str) -> (World, NodeId) {
    let mut w = world(3, seed, true);
    w.set_property("no-quorum-policy", policy);
    w.rest();
    let victim = w.location("a");
    let other = if victim == N1 { N2 } else { N1 };
    for k in ["u1", "u2"] {
        w.set_permanent(victim, k);
        w.hear(victim);
    }
    w.fencing_works = false;
    w.cut_off_unheard(victim);
    w.run_for(1_000);
    for k in ["k1", "k2"] {
        let id = w.set_permanent(other, k);
        w.run_for(200);
        assert!(w.acknowledged(id));
    }
    w.merge_all();
    w.fencing_works = true;
    (w, victim)
}

#[test]
fn what_a_refused_member_had_runs_again() {
    let (mut w, victim) = refused(6, "stop");
    w.run_for(600_000);
    assert_eq!(w.running("a"), 1, "{victim} refused for ten minutes; fenced: {:?}", w.fenced);
}

/// R8, R1: a stop that needs longer than the lease.
#[test]
fn a_stop_that_overruns_the_lease_is_not_forgotten() {
    let mut w = world(3, 8, false);
    let victim = w.location("b");
    w.slow_stop = Some(("b", 2_000));
    w.kills_agents = true;
    w.twice = Some(Vec::new());
    w.split(&[victim]);
    w.run_for(600_000);
    let during = w.runs_where("b");
    w.merge_all();
    w.run_for(600_000);
    assert!(
        w.runs_where("b").len() == 1,
        "ten minutes after the split: {during:?}; ten after the heal: {:?}",
        w.runs_where("b")
    );
}

/// A daemon that stands still in a ring that lives.
#[test]
fn one_hung_daemon_does_not_stop_all_others() {
    let mut w = world(4, 9, true);
    let hung = NodeId(4);
    w.frozen.insert(hung);
    w.restart_daemon(N3);
    w.run_for(1_000);
    w.break_resource("a");
    w.run_for(600_000);
    assert_eq!(w.running("a"), 1, "ten minutes later: {:?}", w.states());
}

/// R1, D6: a node whose lease was over is heard again, and its daemon hangs. What it ran once runs elsewhere, and is
/// still stopped and started there.
#[test]
fn what_a_hung_node_ran_before_its_lease_does_not_keep_others_from_stopping_it() {
    let mut w = world(3, 12, false);
    let hung = w.location("c");
    w.split(&[hung]);
    w.run_for(5_000);
    let now = w.location("c");
    assert_ne!(now, hung);
    w.frozen.insert(hung);
    w.merge_all();
    w.stop(now);
    w.run_for(15_000);
    assert!(!w.is_up(now), "it has left: {:?}", w.states());
    w.run_for(600_000);
    assert_eq!((w.running("c"), w.running("d")), (1, 1));
}

/// A result that never comes.
#[test]
fn a_lost_result_does_not_stop_the_cluster() {
    let mut w = world(3, 10, true);
    w.lost_result = Some("b");
    w.break_resource("b");
    let node = w.location("a");
    w.clean_up(node, "b", false);
    w.run_for(300_000);
    w.lost_result = None;
    w.break_resource("a");
    w.run_for(600_000);
    assert_eq!(w.running("a"), 1, "{}", w.coordinator().state_reply().controller);
}

/// Whoever has ordered it coordinates a new membership, and has no transition any more that waits for it.
#[test]
fn a_lost_result_is_given_up_after_a_change_of_the_membership() {
    let mut w = world(3, 15, true);
    w.lost_result = Some("b");
    w.break_resource("b");
    let node = w.location("a");
    w.clean_up(node, "b", false);
    w.run_for(5_000);
    w.lost_result = None;
    w.merge_all();
    w.run_for(120_000);
    assert_eq!(w.running("b"), 1, "{}", w.coordinator().state_reply().controller);
}

/// Whoever is slow to start keeps others that have nothing to do with it waiting.
#[test]
fn a_slow_start_does_not_delay_the_recovery_of_others() {
    let mut w = world(3, 11, true);
    w.slow = Some("c");
    w.break_resource("c");
    let node = w.location("a");
    w.clean_up(node, "c", false);
    w.run_for(1_000);
    w.break_resource("a");
    w.run_for(10_000);
    assert_eq!(w.running("a"), 1, "ten seconds later");
}

/// R1: an announced restart that does not end, without fencing.
#[test]
fn who_does_not_return_from_a_restart_has_nothing_that_runs_twice() {
    let mut w = world(3, 13, false);
    let victim = w.location("a");
    w.announce_restart(victim);
    w.run_for(100_000);
}

/// A device that has done it, and whose agent then fails (it waited for the power state).
#[test]
fn who_is_back_and_healthy_is_not_fenced_again() {
    let mut w = world(5, 14, true);
    w.reboots_at_once = true;
    w.denies = true;
    let victim = w.location("a");
    w.split(&[victim]);
    w.run_for(120_000);
    assert_eq!(w.fencings, 1, "the node was back and in step after the first");
}

/// A transient attribute that changes all the time.
#[test]
fn attributes_that_change_all_the_time_do_not_keep_the_cluster_from_acting() {
    let mut w = world(3, 15, true);
    let victim = w.location("a");
    let other = if victim == N1 { N2 } else { N1 };
    w.slow_plan = 30;
    w.crash(victim);
    for i in 0..1_000 {
        w.set_transient(other, "load", &i.to_string());
        w.run_for(20);
    }
    assert_eq!((w.fencings, w.running("a")), (1, 1), "after twenty seconds");
}

/// Clients with a time-out that poll for idleness, once a second, while a node cannot be fenced.
#[test]
fn clients_that_have_gone_away_do_not_lock_others_out() {
    let mut w = world(3, 16, true);
    w.fencing_works = false;
    let victim = w.location("a");
    let other = if victim == N1 { N2 } else { N1 };
    w.crash(victim);
    for _ in 0..4_200 {
        w.ask_for_idleness(other);
        w.run_for(1_000);
    }
    let told = w.ask_state(other);
    assert!(told.starts_with("Some(State"), "{told}");
}

/// R1: one slow start is under way on the node that loses its quorum; its other services stop at once
/// when they are asked to.
#[test]
fn a_slow_start_does_not_keep_a_minority_from_stopping_the_rest() {
    for seed in 20..60 {
        let mut w = world(3, seed, false);
        let dummy = |id: &str| {
            format!("<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'/>")
        };
        w.configure(&format!("{PRIMITIVES}{}{}", dummy("e"), dummy("f")), false);
        w.rest();
        (w.kills_agents, w.twice) = (true, Some(Vec::new()));
        w.slow = Some("b");
        w.break_resource("b");
        w.clean_up(N1, "b", false);
        w.run_for(1_000);
        let [node] = w.busy_nodes()[..] else { continue };
        let others = w.runs_on(node);
        if others.is_empty() {
            continue;
        }
        w.split(&[node]);
        w.run_for(600_000);
        let twice: Vec<_> = others.iter().map(|r| (r.clone(), w.runs_where(r))).collect();
        let noted = w.twice.take().unwrap();
        assert!(noted.is_empty(), "seed {seed}: {noted:?}; ten minutes later {twice:?}");
        return;
    }
    panic!("no seed fits");
}

/// Random trouble, then peace: in the end every service runs once. The world checks all invariants
/// after every step.
pub fn survives_trouble(mut w: World) {
    for _ in 0..12 {
        w.trouble();
        let pause = w.random(3_000);
        w.run_for(pause);
    }
    w.repair();
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
    w.fencing_is_recorded_once();
}

/// Clusters of three to five nodes.
pub fn size(seed: u64) -> u32 {
    3 + u32::try_from(seed % 3).unwrap()
}

#[test]
fn whatever_happens_services_run_once_and_the_cluster_comes_to_rest() {
    seeds::run(1_000_000..1_000_020, 10, |seed| {
        survives_trouble(world(size(seed), seed, seed % 4 != 0))
    });
}

/// Without fencing, and with agents that are killed at their time-outs.
#[test]
fn without_fencing_leases_close_what_they_can_whatever_happens() {
    seeds::run(4_000_000..4_000_012, 6, |seed| {
        let mut w = world(size(seed), seed, false);
        w.kills_agents = true;
        survives_trouble(w);
    });
}

/// B4: the coordinator's disk takes nothing any more, or does not answer.
#[test]
fn a_coordinator_with_a_broken_disk_hands_over_and_keeps_its_services() {
    for (seed, hangs) in [(121, false), (122, true), (123, false), (124, true)] {
        let mut w = world(3, seed, true);
        let old = w.coordinator_id();
        let starts = ["a", "b", "c", "d"].map(|r| w.starts(r));
        if hangs { &mut w.hung_disk } else { &mut w.full_disk }.insert(old);
        let other = if old == N1 { N2 } else { N1 };
        let id = w.set_permanent(other, "k");
        // A disk that says nothing is given five seconds.
        w.run_for(if hangs { 5_500 } else { 500 });
        assert_ne!(w.coordinator_id(), old, "seed {seed}");
        assert!(w.acknowledged(id) && w.fenced.is_empty());
        assert!(
            w.troubles()
                .iter()
                .any(|t| t.contains(&format!("the disk of n{old} cannot be written")))
        );
        assert_eq!(["a", "b", "c", "d"].map(|r| w.starts(r)), starts, "seed {seed}");
        w.break_resource("a");
        w.run_for(2_000);
        w.all_run_once(&["a", "b", "c", "d"]);
        if !hangs {
            w.full_disk.clear();
            w.run_for(30_000);
            assert!(w.troubles().is_empty(), "{:?}", w.troubles());
        }
    }
}

/// R1: a service whose daemon restarts is remembered by a cluster that starts anew meanwhile.
#[test]
fn an_announced_restart_outlives_those_of_all_the_others() {
    for seed in 131..137 {
        let mut w = world(3, seed, false);
        let away = w.location("a");
        let others: Vec<NodeId> = [N1, N2, N3].into_iter().filter(|n| *n != away).collect();
        w.announce_restart(away);
        w.run_for(1_000);
        assert!(!w.is_up(away));
        others.iter().for_each(|n| w.crash(*n));
        others.iter().for_each(|n| w.boot(*n));
        w.merge_all();
        w.run_for(20_000);
        assert_eq!(w.runs_where("a"), [away], "seed {seed}: it goes on, and nobody else starts it");
        assert!(w.troubles().iter().any(|t| t.contains("clearstate")), "{:?}", w.troubles());
        // What ran on the others is back already.
        w.boot(away);
        w.merge_all();
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_eq!(w.location("a"), away, "seed {seed}");
    }
}

/// R1: a daemon that restarts ends first what it has begun. The time in which it is to be back begins then.
#[test]
fn nobody_takes_over_from_a_daemon_that_still_ends_something() {
    for seed in 151..157 {
        let mut w = world(3, seed, false);
        let on = |w: &World, node: NodeId| {
            let all = ["a", "b", "c", "d"].into_iter();
            all.filter(|resource| w.location(resource) == node).collect::<Vec<_>>()
        };
        // One node has two of the four.
        let node = [N1, N2, N3].into_iter().find(|node| on(&w, *node).len() > 1).unwrap();
        let [stays, stops, ..] = on(&w, node)[..] else { unreachable!() };
        w.slow_stop = Some((stops, 90_000));
        w.change(node, |configuration| {
            let resources = configuration.child_mut("resources").unwrap();
            resources.retain(|resource| resource.id() != Some(stops));
            resources.children_mut().for_each(|group| group.retain(|r| r.id() != Some(stops)));
        });
        w.run_for(2_000);
        assert_eq!(w.busy_nodes(), [node], "seed {seed}: it stops {stops}");
        w.announce_restart(node);
        w.run_for(80_000);
        assert!(w.is_up(node), "seed {seed}: it waits for the stop");
        assert_eq!(w.runs_where(stays), [node], "seed {seed}");
    }
}

/// D6: a new daemon that is asked to stop before it has met the others has the services of the old one.
#[test]
fn a_stop_before_the_others_are_met_hands_over_what_was_left_running() {
    for seed in 141..145 {
        let mut w = world(5, seed, true);
        let node = w.location("a");
        w.stuck.insert(if node == N3 { N2 } else { N3 });
        w.restart_daemon(node);
        w.stop(node);
        w.run_for(30_000);
        assert!(!w.is_up(node), "seed {seed}");
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

/// R3: two coordinators ask devices at the same time, one after the other's ring has ended. What a device answers to
/// one of them says nothing of the other one's target.
#[test]
fn a_device_that_answers_one_coordinator_tells_nothing_to_the_next() {
    world::some_variant(0..60, |seed| {
        let mut w = world(5, seed, true);
        let coordinator = w.coordinator_id();
        let target = NodeId(1 + (coordinator.0 + u32::try_from(seed % 4).unwrap()) % 5);
        w.crash(target);
        w.run_to("the first device runs", |w| w.fencer_of(target).is_some());
        // It keeps its resources until it is really fenced.
        w.freeze_machine(coordinator);
        w.split(&[coordinator]);
        let overlap = w.gets_to(400, |w| {
            [target, coordinator]
                .map(|n| w.fencer_of(n))
                .iter()
                .all(|on| on.is_some_and(|on| on != coordinator))
        });
        w.run_for(10_000);
        assert!(w.fenced.contains(&target) && w.fenced.contains(&coordinator), "seed {seed}");
        w.all_run_once(&["a", "b", "c", "d"]);
        overlap
    });
}

/// Also with disks that take nothing for a while, and daemons that hang until their supervisors kill them.
#[test]
fn disks_that_fail_and_daemons_that_hang_change_nothing_either() {
    seeds::run(7_000_000..7_000_012, 6, |seed| {
        let mut w = world(size(seed), seed, seed % 4 != 0);
        w.is_harsh = true;
        survives_trouble(w);
    });
}

/// B3: only records and date rules look at the wall clock.
#[test]
fn clocks_that_jump_change_nothing() {
    seeds::run(6_000_000..6_000_004, 2, |seed| {
        let mut w = world(size(seed), seed, seed % 4 != 0);
        w.clocks_jump = true;
        survives_trouble(w);
    });
}

/// The device answers before the ring has missed the node.
#[test]
fn who_is_off_before_it_is_missed_is_fenced_once() {
    for seed in 61..66 {
        let mut w = world(3, seed, true);
        w.missed_after = 300;
        let victim = w.location("a");
        w.ask_fencing(victim);
        w.run_for(2_000);
        w.rest();
        assert_eq!(w.fencings, 1, "seed {seed}");
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn a_shutdown_lock_keeps_a_service_for_its_node() {
    let mut w = world(3, 71, true);
    w.set_property("shutdown-lock", "true");
    w.rest();
    let (node, starts) = (w.location("a"), w.starts("b"));
    w.stop(node);
    w.rest();
    assert!(!w.is_up(node));
    assert_eq!(w.running("a"), 0, "it waits for its node");
    w.boot(node);
    w.merge_all();
    w.rest();
    assert_eq!((w.location("a"), w.running("a")), (node, 1));
    assert!(w.starts("b") >= starts && w.fenced.is_empty());
}

#[test]
fn what_cannot_be_recovered_without_a_confirmation_is_recovered_with_it() {
    let mut w = World::new(2, 81);
    w.two_node = true;
    [N1, N2].iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    w.configure(PRIMITIVES, false);
    w.rest();
    let victim = w.location("a");
    w.crash(victim);
    w.run_for(60_000);
    assert_eq!(w.running("a"), 0);
    assert!(w.troubles().iter().any(|t| t.contains("clearstate")), "{:?}", w.troubles());
    w.confirm_off(victim);
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
}

/// Two nodes of which one may go on alone after both were seen together (`two_node`, `wait_for_all`).
fn pair(seed: u64) -> World {
    let mut w = World::new(2, seed);
    w.two_node = true;
    [N1, N2].iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    w.configure(&format!("{PRIMITIVES}{DEVICE}"), true);
    w.rest();
    w
}

#[test]
fn the_last_of_two_nodes_resumes_after_a_restart_and_waits_after_a_boot() {
    for seed in 151..154 {
        let mut w = pair(seed);
        w.crash(N2);
        w.rest();
        let starts = w.starts("a");
        w.restart_daemon(N1);
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_eq!(w.starts("a"), starts, "seed {seed}: it has not been stopped");
        w.crash(N1);
        w.boot(N1);
        w.run_for(60_000);
        assert_eq!(w.running("a"), 0, "seed {seed}");
        w.confirm_off(N2);
        w.run_for(5_000);
        w.all_run_once(&["a", "b", "c", "d"]);
        // The other one knows that it is not the last.
        w.crash(N1);
        w.boot(N2);
        w.run_for(60_000);
        assert_eq!(w.running("a"), 0, "seed {seed}");
    }
}

#[test]
fn a_cluster_whose_nodes_were_erased_has_them_again_at_once() {
    for seed in 161..164 {
        let mut w = world(3, seed, true);
        let starts = ["a", "b", "c", "d"].map(|r| w.starts(r));
        let mut configuration =
            w.coordinator().replica().cib().child("configuration").unwrap().clone();
        configuration.child_mut("nodes").unwrap().retain(|_| false);
        w.commit(configuration.to_string());
        w.rest();
        let nodes = w.coordinator().replica().cib().at(&["configuration", "nodes"]).unwrap();
        assert_eq!(nodes.children().count(), 3);
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_eq!(["a", "b", "c", "d"].map(|r| w.starts(r)), starts, "seed {seed}");
    }
}

/// A node that was alone has told its clients of more changes than the others have made.
#[test]
fn the_count_of_the_status_goes_on_after_a_time_alone() {
    for seed in 171..174 {
        let mut w = world(3, seed, true);
        w.fencing_works = false;
        w.split(&[N3]);
        for i in 0..50 {
            w.set_transient(N3, "x", &i.to_string());
        }
        w.run_for(1_000);
        // The world looks at every version.
        w.merge_all();
        w.fencing_works = true;
        w.rest();
    }
}
