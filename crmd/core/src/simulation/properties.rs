//! Cluster properties that the daemon itself heeds; those of the scheduler are tested with it.

use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

fn with(seed: u64, properties: &[(&str, &str)]) -> World {
    let mut w = world(3, seed, true);
    properties.iter().for_each(|(name, value)| w.set_property(name, value));
    w.rest();
    w
}

#[test]
fn shutdown_escalation_ends_a_stop_that_does_not_end() {
    let mut w = with(91, &[("shutdown-escalation", "10s")]);
    let node = w.location("a");
    w.slow_stop = Some(("a", 60_000));
    w.stop(node);
    w.run_for(9_500);
    assert!(w.is_up(node) && w.fenced.is_empty());
    w.run_for(2_000);
    assert!(
        !w.is_up(node) && w.fenced.contains(&node),
        "what it had is recovered after it is fenced"
    );
    w.slow_stop = None;
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn stonith_max_attempts_ends_the_attempts_for_a_while() {
    let mut w = with(92, &[("stonith-max-attempts", "3")]);
    w.fencing_works = false;
    let victim = w.location("a");
    let tries = |w: &World| w.fence_calls.iter().filter(|(_, _, target)| *target == victim).count();
    w.crash(victim);
    w.run_for(200_000);
    let first = tries(&w);
    // Each of the two that are left is asked in every attempt.
    assert_eq!(first, 3 * 2);
    assert!(w.troubles().iter().any(|t| t.contains("crm node fence")), "{:?}", w.troubles());
    w.fencing_works = true;
    // A client does not wait.
    w.ask_fencing(victim);
    w.run_for(1_000);
    assert_eq!((tries(&w), w.fencings), (first + 1, 1));
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn fence_reaction_ends_a_node_that_was_fenced_and_still_runs() {
    for seed in 93..97 {
        let mut w = with(seed, &[]);
        w.lies = true;
        let victim = w.location("a");
        // The world sees to it that nothing starts elsewhere while it runs there.
        w.ask_fencing(victim);
        w.run_for(5_000);
        assert!(!w.is_up(victim), "seed {seed}");
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
        assert_ne!(w.location("a"), victim, "seed {seed}");
    }
}

#[test]
fn cluster_delay_is_how_long_a_lost_result_is_waited_for() {
    let mut w = with(98, &[("cluster-delay", "5s")]);
    w.lost_result = Some("b");
    w.break_resource("b");
    w.clean_up(N1, "b", false);
    w.run_for(1_000);
    w.lost_result = None;
    // With the 20 s that a start has by default.
    w.run_for(22_000);
    assert_eq!(w.running("b"), 0);
    w.run_for(5_000);
    assert_eq!(w.running("b"), 1);
}

#[test]
fn batch_limit_holds_for_the_whole_cluster() {
    for (limit, most) in [("1", 1..=1), ("3", 2..=3), ("0", 4..=usize::MAX)] {
        let mut w = with(99, &[("batch-limit", limit)]);
        w.at_once = 0;
        w.clean_up(N1, "", false);
        w.rest();
        assert!(most.contains(&w.at_once), "{limit}: {}", w.at_once);
    }
}

#[test]
fn load_threshold_slows_a_busy_node_down() {
    let probes = |threshold: Option<&str>| {
        let mut w = with(100, &[]);
        threshold.iter().for_each(|value| w.set_property("load-threshold", value));
        [N1, N2, N3].iter().for_each(|node| w.load(*node, 200));
        w.run_for(100);
        w.at_once = 0;
        w.clean_up(N1, "", false);
        w.rest();
        w.at_once
    };
    assert!(probes(None) > 6);
    assert!(probes(Some("300%")) > 6);
    assert_eq!(probes(Some("80%")), 6, "one on each, beside that of the fence device");
}

#[test]
fn transition_delay_waits_for_more_to_happen() {
    let mut w = with(101, &[("transition-delay", "5s")]);
    let starts = w.starts("a");
    w.break_resource("a");
    // The monitor sees it within a second.
    w.run_for(5_000);
    assert_eq!(w.starts("a"), starts);
    w.run_for(2_000);
    assert_eq!(w.starts("a"), starts + 1);
}

#[test]
fn cluster_recheck_interval_has_a_plan_made_in_an_idle_cluster() {
    for (interval, plans) in [("1min", 9..=11), ("PT5M", 1..=2), ("0", 0..=0)] {
        let mut w = with(102, &[("cluster-recheck-interval", interval)]);
        // The first plan after the change notes the new interval.
        w.clean_up(N1, "a", false);
        w.rest();
        w.plans = 0;
        w.run_for(600_000);
        assert!(plans.contains(&w.plans), "{interval}: {}", w.plans);
    }
}

#[test]
fn dc_deadtime_is_how_long_a_cold_start_waits() {
    let mut w = with(103, &[("dc-deadtime", "7s")]);
    [N1, N2, N3].iter().for_each(|node| w.crash(*node));
    [N1, N2].iter().for_each(|node| w.boot(*node));
    w.merge_all();
    w.run_for(6_500);
    assert!(w.fenced.is_empty() && w.running("a") == 0);
    w.run_for(2_500);
    assert!(w.fenced.contains(&N3));
    assert_eq!(w.running("a"), 1);
}

/// A member whose daemon does nothing while all come into step.
fn stuck(properties: &[(&str, &str)], seed: u64) -> (World, NodeId) {
    let mut w = with(seed, properties);
    let victim = w.location("a");
    let other = if victim == N1 { N2 } else { N1 };
    w.stuck.insert(victim);
    w.restart_daemon(other);
    (w, victim)
}

#[test]
fn a_member_that_does_not_come_into_step_is_fenced_in_time() {
    let cases: [(&[(&str, &str)], u64); 3] = [
        (&[], 10_000),
        (&[("join-integration-timeout", "4s")], 4_000),
        (&[("node-pending-timeout", "3s")], 3_000),
    ];
    for (seed, (properties, wait)) in (104..).zip(cases) {
        let (mut w, victim) = stuck(properties, seed);
        w.run_for(wait - 500);
        assert!(w.fenced.is_empty(), "{properties:?}");
        w.run_for(2_500);
        assert!(w.fenced.contains(&victim), "{properties:?}: {:?}", w.states());
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn a_node_that_has_left_the_ring_is_no_longer_reported_as_hanging() {
    let (mut w, victim) = stuck(&[], 104);
    let is_reported = |w: &World| w.troubles().iter().any(|text| text.contains("its daemon hangs"));

    w.fencing_works = false;
    w.run_for(15_000);
    assert!(is_reported(&w), "{:?}", w.troubles());

    w.crash(victim);
    w.run_for(2_000);
    assert!(!is_reported(&w), "{:?}", w.troubles());
}

#[test]
fn who_was_left_out_and_is_heard_again_comes_into_step() {
    for seed in 107..115 {
        let (mut w, victim) = stuck(&[], seed);
        w.fencing_works = false;
        w.run_for(15_000);
        assert!(w.troubles().iter().any(|t| t.contains("its daemon hangs")), "{:?}", w.troubles());
        w.stuck.clear();
        w.run_for(1_000);
        assert!(w.states().iter().all(|(_, in_step, _)| *in_step), "seed {seed}: {:?}", w.states());
        w.fencing_works = true;
        w.rest();
        assert!(w.is_up(victim) || w.fenced.contains(&victim));
        w.all_run_once(&["a", "b", "c", "d"]);
        // All of them count for commits again.
        let id = w.set_permanent(N3, "k");
        w.run_for(500);
        assert!(!w.is_up(N3) || w.acknowledged(id), "seed {seed}");
    }
}
