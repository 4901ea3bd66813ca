//! Whole clusters: complete nodes with the real ring, controller, scheduler, storage code and quorum devices go through
//! random faults, while clients and administrators keep working.
//!
//! The world checks its invariants after every step. A majority makes progress while a fault lasts. After everything is
//! repaired the cluster comes to rest, with every resource running once and every acknowledged change kept. It must then
//! get through a daemon restart and commands without needless changes, and through the loss of a node within a bounded time.

mod commands;
mod corosync;
mod progress;
mod races;

use crm_core::cib::restart;

use super::chaos::{DAMPENED, FAULTS, Run, WORK, revert, set_property};
use super::coverage::Coverage;
use super::planted::Bug;
use super::scenario::{FENCINGS, Fencing, POLICIES, QUORUMS, Quorum, Scenario};
use super::*;

const SERVICES: [&str; 4] = ["a", "b", "c", "d"];
/// The fixed seeds. Together they draw every configuration and every fault.
const SEEDS: std::ops::Range<u64> = 9_000_000..9_000_160;

/// Watchdogs alone do not count as fencing with `two_node`, and nothing is started.
fn has_usable_fencing(scenario: Scenario, w: &World) -> bool {
    scenario.fencing != Fencing::Watchdog || !w.conf().quorum.two_node
}

impl Run {
    /// Repairs everything, and reverts what administrators did to placement.
    fn recover(&mut self) {
        let w = &mut self.w;
        w.heal_and_rest();
        let set_aside = w.set_aside();
        let node = w.coordinator_id();
        let id = w.change(node, revert);
        w.heal_and_rest();
        assert!(w.acknowledged(id), "no commit after the repair: {:?}", w.troubles());
        // Only failures, because probing everything again would repair a wrong history.
        w.clean_up(w.coordinator_id(), "", true);
        w.heal_and_rest();
        // If a disk has failed, the commit that completes a restart is repeated only after some seconds.
        let restarts = |w: &World| !restart::pending_in(w.coordinator().replica().cib()).is_empty();
        if restarts(w) {
            w.run_while(6_000, restarts);
            w.rest();
        }
        match has_usable_fencing(self.scenario, w) {
            true => w.all_run_once(&SERVICES),
            false => assert_eq!(w.running("a"), 0),
        }
        if self.scenario.migration.is_some() && has_usable_fencing(self.scenario, w) {
            w.all_run_once(&["vm"]);
        }
        w.history_is_true();
        w.versions_have_caught_up();
        w.fencing_is_recorded_once();
        assert!(w.coordinator().state_reply().idle, "D7");
        let is_lost = |(id, name): &&(u64, String)| {
            // C7 needs a disk that has returned. The cluster cannot merge what only a removed node has.
            let disks = w.safety.provisional.get(id);
            let is_promised =
                disks.is_none_or(|disks| disks.iter().any(|node| w.listed().contains(node)));
            let quoted = format!("name=\"{name}\"");
            let is_reported =
                set_aside.iter().any(|document| document.to_string().contains(&quoted));
            w.acknowledged(*id)
                && is_promised
                && !is_reported
                && w.who_has(name).len() < w.count_up()
        };
        let lost: Vec<_> =
            self.commits.iter().chain(&w.safety.promotion_records).filter(is_lost).collect();
        assert!(
            lost.is_empty(),
            "C1: acknowledged and lost: {lost:?}; provisional (C7): {:?}",
            w.safety.provisional
        );
        // A node accepts a revocation without quorum, and may have been removed without knowing it.
        let may_be_lost = self.ticket_alone_at.is_some_and(|node| !w.listed().contains(&node));
        if let Some((id, false)) = self.ticket.filter(|_| !self.tickets_overlap && !may_be_lost) {
            assert!(!w.acknowledged(id) || w.running("t") == 0, "C1: the ticket was revoked");
        }
    }

    /// No fault has left a wait behind that would swallow or delay later values of a dampened attribute.
    fn check_dampening(&mut self) {
        let w = &mut self.w;
        let (nodes, value) = (w.listed(), w.random(3).to_string());
        nodes.iter().for_each(|node| w.set_dampened(*node, DAMPENED, &value, 100));
        // A wait that began before the repair may still be running.
        let is_missing =
            |w: &World, node: &NodeId| w.attribute(*node, DAMPENED).as_ref() != Some(&value);
        w.run_for(200);
        w.run_while(5_000, |w| nodes.iter().any(|node| is_missing(w, node)));
        let missing: Vec<_> = nodes.iter().filter(|node| is_missing(w, node)).collect();
        assert!(missing.is_empty(), "the dampened value has not taken effect on {missing:?}");
        w.rest();
    }

    /// A witness votes for the whole cluster only when the claims of earlier partitions and daemons have expired.
    fn await_witness(&mut self) {
        if self.w.conf().quorum_options.device.is_some() {
            self.w.run_for(10_000);
        }
    }

    /// An announced restart keeps transient attributes, and starts and stops nothing.
    fn check_restart(&mut self) {
        self.await_witness();
        let node = self.w.location("a");
        let w = &mut self.w;
        w.set_own_transient(node, "pingd", "100");
        w.rest();
        let placement = |w: &World| SERVICES.map(|name| (w.runs_where(name), w.starts(name)));
        let before = placement(w);
        w.announce_restart(node);
        w.run_while(5_000, |w| w.is_up(node));
        w.heal_and_rest();
        // Without fencing, nodes that lose quorum by the restart must stop their resources.
        if w.survives_without(node) || w.listed().len() == 1 {
            assert_eq!(
                w.attribute(node, "pingd").as_deref(),
                Some("100"),
                "the restart of {node} lost an attribute"
            );
            assert_eq!(placement(w), before, "the restart of {node} changed the placement");
            w.seen.note("checked: restart");
        }
    }

    /// R6: nothing is started or stopped in maintenance mode, whatever happens to daemons and the network.
    fn check_maintenance(&mut self) {
        let node = self.any_node();
        self.w.change(node, |configuration| {
            set_property(configuration, "maintenance-mode", Some("true"))
        });
        self.w.rest();
        self.w.maintenance = true;
        for _ in 0..4 {
            let node = self.any_node();
            match self.w.random(6) {
                0 => self.w.split(&[node]),
                1 => self.w.scatter(),
                2 => self.w.restart_daemon(node),
                3 => self.w.announce_restart(node),
                4 => self.w.stop(node),
                _ => self.w.start_all(),
            }
            self.w.run_for(2_000);
        }
        self.w.heal_and_rest();
        self.w.seen.note("checked: maintenance");
    }

    /// The resources of a crashed node run elsewhere in time, the survivors can commit, and the node is reset only once.
    fn check_failover(&mut self) {
        self.await_witness();
        let (victim, scenario) = (self.w.location("a"), self.scenario);
        let w = &mut self.w;
        let is_pair = w.conf().quorum.two_node;
        if !w.survives_without(victim) {
            return;
        }
        let earlier_resets = w.fencings;
        w.crash(victim);
        let bound = scenario.failover_bound() + w.engine_delay();
        if is_pair && scenario.fencing == Fencing::Off && scenario.policy != "ignore" {
            w.run_for(bound);
            assert_eq!(w.running("a"), 0, "R2: nothing shows that {victim} is off");
            w.confirm_off(victim);
        }
        w.run_while(bound, |w| w.running("a") == 0);
        assert_eq!(
            w.running("a"),
            1,
            "no failover from {victim} within {bound} ms: {:?}",
            w.troubles()
        );
        w.seen.note("checked: failover time");
        w.run_for(500);
        let survivors = w.listed().len() - 1;
        if scenario.fencing != Fencing::Off || survivors > 1 {
            let id = self.commit(self.w.location("a"));
            self.w.run_for(500);
            assert!(
                self.w.acknowledged(id),
                "no commit after the failover: {:?}",
                self.w.troubles()
            );
        }

        if scenario.fencing == Fencing::Power {
            // The slowest device can power the node on, and reset it again after its boot.
            self.w.run_for(35_000);
            assert!(self.w.fencings <= earlier_resets + 1, "a second reset after one crash");
            self.w.seen.note("checked: one reset");
        }
    }
}

/// One cluster from its start through faults to the final checks.
pub fn life(seed: u64, bug: Option<Bug>) -> Coverage {
    let scenario = Scenario::draw(seed);
    let mut run = Run::new(scenario, seed);
    run.w.trace(NodeId(1), format_args!("{scenario:?}"));
    run.w.bug = bug;
    run.w.clocks_jump = run.w.draw("jumping clocks", 4) == 0;
    for round in 0..10 {
        run.w.begin_step(&format!("work {round}"));
        run.work();
        run.w.begin_step(&format!("fault {round}"));
        run.fault();
        let pause = run.w.draw("pauses", 2_500);
        run.w.run_for(pause);
        if round == 6 {
            run.check_progress();
        }
    }
    run.w.begin_step("final checks");
    run.recover();
    run.check_dampening();
    if has_usable_fencing(scenario, &run.w) {
        run.check_restart();
        run.check_commands();
        match run.w.random(5) {
            0 => run.check_maintenance(),
            _ => run.check_failover(),
        }
    }
    run.w.seen
}

/// The others still count the daemon before it as a member, and must not take its leave for a clean stop of the node.
#[test]
fn a_daemon_that_has_just_started_may_restart_again() {
    for seed in 0..8 {
        let fencing = if seed % 4 == 0 { Fencing::Off } else { Fencing::Power };
        let mut w =
            Scenario::new(if seed < 4 { 3 } else { 5 }, Quorum::Majority, fencing).build(seed);
        let node = w.location("b");
        w.restart_alone(node);
        w.run_for(seed);
        w.announce_restart(node);
        w.heal_and_rest();
        w.all_run_once(&SERVICES);
    }
}

/// Everything that a run of the usual seeds has to count at least once.
fn expected() -> Vec<String> {
    let all = Scenario {
        promotable: true,
        clone: true,
        cloned_groups: true,
        ticket: true,
        slow_stop: true,
        fence_delay: true,
        gated: true,
        migration: Some(scenario::Arrival::Early),
        fencing: Fencing::Power,
        ..Scenario::draw(0)
    };
    let scenarios = (1..=9).map(|nodes| Scenario { nodes, ..all });
    let scenarios = scenarios
        .chain(QUORUMS.map(|quorum| Scenario { quorum, ..all }))
        .chain(FENCINGS.map(|fencing| Scenario { fencing, ..all }))
        .chain(POLICIES.map(|policy| Scenario { policy, ..all }));
    let outcomes = [
        "checked: progress during a fault",
        "checked: restart",
        "checked: maintenance",
        "checked: failover time",
        "self-fencing",
        "fencing canceled",
        "live migration",
        "checked: one reset",
        "BMC confirms",
        "BMC with a slow login",
        "boot after a reset",
        "promotion recorded",
    ];
    scenarios
        .flat_map(|scenario| scenario.facts())
        .chain(FAULTS.iter().map(|(name, ..)| format!("fault: {name}")))
        .chain(WORK.iter().map(|(name, ..)| format!("work: {name}")))
        .chain(commands::expected())
        .chain(outcomes.map(String::from))
        .chain(["node list: grown", "node list: shrunk"].map(String::from))
        .collect()
}

#[test]
fn whole_clusters_survive_whatever_happens() {
    let runs = seeds::run(SEEDS, 40, |seed| life(seed, None));
    let (total, count) = (Coverage::sum(&runs.results), runs.results.len() as u64);
    println!("{total}");
    // A few seeds that are chosen otherwise need not draw everything.
    if runs.is_complete || count >= 2_000 {
        let missing: Vec<String> =
            expected().into_iter().filter(|what| total.count(what) == 0).collect();
        assert!(missing.is_empty(), "never drawn: {missing:?}");
        assert!(3 * total.count("nodes: 2") >= count, "too few clusters of two nodes");
    }
}

/// Each of these has found a fault that depends on the exact order of several others.
#[test]
fn seeds_that_have_found_faults() {
    // A node restarts while the others wait for the witness, and later has to readmit one of them.
    life(81_258, None);
    // The view changes twice while the write of a provisional commit is stalled.
    life(81_677, None);
    // A side that has set changes aside loses a later reunion.
    life(81_862, None);
}
