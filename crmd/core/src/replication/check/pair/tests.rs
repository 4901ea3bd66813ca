use super::super::{Model, more};
use super::Fault::*;
use super::Step::*;
use super::graph::{NO_SERVICE, RESET_CYCLE, check};
use super::properties::{DISTURBANCE, EXCLUSION, EXTRA_RESET, LOST_COMMIT, TWO_OWNERS};
use super::setups::{Bug, Fencing, Setup};
use super::{Bounds, N1, N2, Pair, Step};

/// The link has failed, n1 has won the fence race, and n2 is booting.
const N1_IS_LAST: &[Step] =
    &[Fault(Cut), Miss(N1), Miss(N2), AgentOff(N1, 0), AgentOn(N1, 0), AgentConfirms(N1, 0)];
/// The operator then powers n1 off, and lets n2 continue.
const THEN_N2_IS_LAST: &[Step] = &[Start(N2), Clearstate(N2)];

/// Checks all properties on all paths that follow these steps. A counterexample is replayed with the daemons' events.
fn holds(setup: Setup, steps: &[Step], faults: u8, commits: u8) {
    let bounds = Bounds { faults: faults + more(), commits };
    let states = check(setup.after(steps), bounds).unwrap_or_else(|found| {
        println!("{found:?}");
        let mut pair = Pair { is_logged: true, ..setup.after(steps) };
        for step in &found.path {
            println!("{step:?}");
            pair.take(*step);
        }
        panic!("{found:?}")
    });
    println!("{:?}, witness: {}, {bounds:?}: {states} states", setup.fencing, setup.has_witness);
}

/// One commit, unless `CHECK_COMMITS` has another bound.
fn holds_from_the_start(setup: Setup) {
    let commits = std::env::var("CHECK_COMMITS").map_or(1, |text| text.parse().unwrap());
    holds(setup, &[], 1, commits);
}

/// Expects the violation of this property on a path that follows these steps without a further fault.
fn violates(setup: Setup, steps: &[Step], commits: u8, property: &str) {
    let found = check(setup.after(steps), Bounds { faults: 0, commits }).unwrap_err();
    assert!(found.violation.starts_with(property), "{found:?}");
    println!("{:?}: {found:?}", setup.bug);
}

fn planted(fencing: Fencing, bug: Bug) -> Setup {
    Setup { bug: Some(bug), ..Setup::two_node(fencing) }
}

#[test]
fn a_pair_with_a_fencing_delay() {
    holds_from_the_start(Setup::two_node(Fencing::Delayed));
}

#[test]
fn a_pair_with_a_fence_race() {
    holds_from_the_start(Setup::two_node(Fencing::Racing));
}

#[test]
fn a_pair_whose_device_switches_off_and_on() {
    let setup = Setup::two_node(Fencing::Delayed).switching_off();
    // The wait lets the device report both nodes as on.
    holds(setup, &[Wait], 1, 0);
}

/// R3 trusts the "off" of a device that has reported the node as on.
#[test]
fn a_false_final_status_is_found() {
    let mut pair = Setup::two_node(Fencing::Delayed).switching_off().after(&[Wait]);
    pair.setup.bug = Some(Bug::StatusIsAlwaysOff);
    pair.take(Fault(Cut));

    let found = check(pair, Bounds { faults: 0, commits: 0 }).unwrap_err();
    assert!(found.violation.starts_with(TWO_OWNERS), "{found:?}");
}

#[test]
fn a_pair_without_fencing() {
    holds_from_the_start(Setup::two_node(Fencing::Off));
}

#[test]
fn a_pair_with_a_witness_and_fencing() {
    holds_from_the_start(Setup::witness(Fencing::Racing));
}

#[test]
fn a_pair_with_a_witness_and_leases() {
    holds_from_the_start(Setup::witness(Fencing::Off));
}

#[test]
fn a_pair_that_ignores_quorum() {
    holds_from_the_start(Setup::ignoring_quorum());
}

#[test]
fn a_primary_in_a_pair_that_ignores_quorum() {
    holds_from_the_start(Setup::ignoring_quorum().promotable());
}

#[test]
fn a_primary_in_a_pair_with_a_fence_race() {
    holds_from_the_start(Setup::two_node(Fencing::Racing).promotable());
}

#[test]
fn a_primary_in_a_pair_with_a_witness() {
    holds_from_the_start(Setup::witness(Fencing::Racing).promotable());
}

#[test]
fn a_pair_whose_last_node_loses_power() {
    let steps = [N1_IS_LAST, &[Fault(PowerLoss(N1))]].concat();
    holds(Setup::two_node(Fencing::Racing), &steps, 0, 1);
}

/// The agent of the first request confirms only after its target has rejoined, and a client has asked again.
#[test]
fn a_late_confirmation_does_not_count_for_the_next_boot() {
    let first = [Fault(FenceRequest(N1)), AgentOff(N2, 0), AgentOn(N2, 0), Start(N1), Meet];
    let steps = [&first[..], &[Fault(FenceRequest(N1))]].concat();
    holds(Setup::two_node(Fencing::Racing), &steps, 0, 0);
}

/// The target was the coordinator. It rejoins before the agent has confirmed, and would take over from a failed disk.
#[test]
fn the_target_of_a_running_agent_does_not_coordinate() {
    let reset = [Fault(FenceRequest(N1)), AgentOff(N2, 0), AgentOn(N2, 0), Start(N1)];
    let steps = [&reset[..], &[Fault(DiskFails(N2))]].concat();
    holds(Setup::two_node(Fencing::Racing), &steps, 0, 0);
}

/// The same, but the agent has confirmed. The ring cannot deliver that before it has missed the target, or met it again.
#[test]
fn the_target_of_an_unreported_fencing_does_not_coordinate() {
    let handover = [Fault(DiskFails(N1)), Commit(N1)];
    let reset = [Fault(FenceRequest(N2)), AgentOff(N1, 0), AgentOn(N1, 0), AgentConfirms(N1, 0)];
    holds(Setup::two_node(Fencing::Racing), &[&handover[..], &reset].concat(), 0, 0);
}

/// The target has stopped cleanly, and starts while an agent is running. The disk of the only other node has failed.
#[test]
fn a_node_with_a_failed_disk_coordinates_rather_than_the_target_of_its_agent() {
    let unseen = [Fault(Restart(N1)), Fault(DiskFails(N1)), Fault(Stop(N2)), Wait, Wait];
    holds(Setup::two_node(Fencing::Racing), &unseen, 0, 0);
}

#[test]
fn a_target_that_returns_and_stops_cleanly_before_the_confirmation_is_not_fenced_again() {
    let reset = [Fault(FenceRequest(N1)), AgentOff(N2, 0), AgentOn(N2, 0), Start(N1), Meet];
    let steps = [&reset[..], &[Fault(Stop(N1)), AgentConfirms(N2, 0)]].concat();

    let pair = Setup::two_node(Fencing::Racing).after(&steps);

    assert_eq!(pair.agents().count(), 0);
    assert!(pair.host(N2).serves);
}

/// The restart waits for a failed disk, and so ends an agent that has started meanwhile. That costs a second reset.
#[test]
fn a_restart_that_waits_counts_as_a_fault() {
    let steps = [Fault(DiskFails(N1)), Fault(Restart(N2)), Fault(PowerLoss(N1))];
    holds(Setup::two_node(Fencing::Racing), &steps, 0, 0);
}

/// The stale node withholds the promotion with or without a restart of its replica.
#[test]
fn the_restart_of_a_replica_is_not_blamed_for_a_missing_primary() {
    let steps = [Fault(Restart(N2)), Fault(PowerLoss(N1))];
    holds(Setup::two_node(Fencing::Racing).promotable(), &steps, 0, 1);
}

#[test]
fn the_new_daemon_of_a_lone_node_keeps_its_service_until_the_witness_votes() {
    let stopped = [Fault(Stop(N1))];
    let fenced =
        [Fault(PowerLoss(N1)), Miss(N2), AgentOff(N2, 0), AgentOn(N2, 0), AgentConfirms(N2, 0)];
    let cases: [(Fencing, &[Step]); 3] =
        [(Fencing::Off, &stopped), (Fencing::Racing, &stopped), (Fencing::Racing, &fenced)];

    for (fencing, departure) in cases {
        for replacement in [&[Fault(Crash(N2))][..], &[Fault(Restart(N2)), Wait]] {
            let mut pair = Setup::witness(fencing).after(&[departure, replacement].concat());
            assert!(pair.host(N2).serves, "{departure:?}, {replacement:?}");

            for step in [Vote(N2), Wait, Wait] {
                pair.take(step);
                assert!(pair.host(N2).serves, "{departure:?}, {replacement:?}, {step:?}");
            }
        }
    }
}

#[test]
fn the_new_daemon_of_a_lone_node_stops_its_service_if_the_witness_does_not_vote() {
    for fencing in [Fencing::Off, Fencing::Racing] {
        let steps = [Fault(Stop(N1)), Fault(Crash(N2)), Fault(WitnessFails), Wait, Wait];
        assert!(!Setup::witness(fencing).after(&steps).host(N2).serves, "{fencing:?}");
    }
}

#[test]
fn a_service_is_not_restarted_while_the_daemon_of_its_node_is_away() {
    let steps = [Fault(Restart(N1)), Fault(PowerLoss(N1))];
    holds(Setup::two_node(Fencing::Off), &steps, 0, 1);
}

/// The daemon of the serving node restarts while the two sides of a split brain meet.
#[test]
fn a_restart_during_a_reunion_disturbs_nothing() {
    for node in [N1, N2] {
        let steps = [Fault(Cut), Miss(N1), Miss(N2), Reconnect, Fault(Restart(node))];
        holds(Setup::ignoring_quorum().promotable(), &steps, 0, 0);
    }
}

/// The first agent confirms only after a second one has been started for the next boot.
#[test]
fn a_late_confirmation_leaves_a_later_agent_on_record() {
    let first = [Fault(FenceRequest(N1)), Wait, AgentOff(N2, 0), AgentOn(N2, 0), Start(N1), Meet];
    let steps = [&first[..], &[Fault(PowerLoss(N1))]].concat();
    holds(Setup::two_node(Fencing::Delayed), &steps, 0, 0);
}

#[test]
fn a_last_node_that_does_not_wait_is_found_to_be_a_second_owner() {
    violates(planted(Fencing::Off, Bug::LastNodeDoesNotWait), &[Fault(Cut)], 0, TWO_OWNERS);
}

#[test]
fn two_last_nodes_that_do_not_wait_are_found_to_fence_each_other() {
    let setup =
        Setup { counts_resets: false, ..planted(Fencing::Racing, Bug::LastNodeDoesNotWait) };
    violates(setup, &[N1_IS_LAST, THEN_N2_IS_LAST].concat(), 0, RESET_CYCLE);
}

#[test]
fn a_repeated_fencing_is_found() {
    violates(planted(Fencing::Racing, Bug::ConfirmationIsLost), &[Fault(Cut)], 0, EXTRA_RESET);
}

#[test]
fn a_commit_that_is_on_no_disk_is_found() {
    violates(planted(Fencing::Racing, Bug::WritesAreLost), &[], 1, LOST_COMMIT);
}

#[test]
fn a_node_that_waits_in_spite_of_the_operator_is_found() {
    violates(planted(Fencing::Off, Bug::WaitsForever), &[Fault(Cut)], 0, NO_SERVICE);
}

/// The disk of n1 is the same as if n2 had never returned, and the power status of n2 says nothing about its commits.
#[test]
fn a_last_node_must_wait_even_if_its_peer_is_off() {
    let steps = [N1_IS_LAST, THEN_N2_IS_LAST, &[Commit(N2), Fault(PowerLoss(N2))]].concat();
    holds(Setup::two_node(Fencing::Racing), &steps, 0, 1);
    violates(
        planted(Fencing::Racing, Bug::LastNodeTrustsPowerStatus).promotable(),
        &steps,
        1,
        LOST_COMMIT,
    );
}

#[test]
fn the_exclusion_of_a_fork_is_found() {
    let steps = [N1_IS_LAST, &[Commit(N1)], THEN_N2_IS_LAST, &[Commit(N2)]].concat();
    holds(Setup::two_node(Fencing::Racing), &steps, 0, 2);
    violates(planted(Fencing::Racing, Bug::BranchIsLost), &steps, 2, EXCLUSION);
}

/// The node that was stopped last has the latest era, and an acknowledged hold that the serving node has never seen.
#[test]
fn a_returning_node_that_overrules_the_serving_one_is_found() {
    let setup = Setup::ignoring_quorum();
    let steps = [Fault(Stop(N1)), Hold(N2), Fault(PowerLoss(N2)), Start(N1)];
    holds(setup, &steps, 0, 1);
    violates(Setup { bug: Some(Bug::ServiceIsNotReported), ..setup }, &steps, 1, DISTURBANCE);
}

/// The witness returns while n1 is the last node and n2 has booted behind a broken link.
#[test]
fn a_vote_that_is_wasted_on_a_stale_node_is_found() {
    let setup = Setup::witness(Fencing::Off).promotable();
    let steps = [Fault(Stop(N2)), Fault(Cut), Fault(WitnessFails), Start(N2)];
    holds(setup, &steps, 0, 0);
    violates(Setup { bug: Some(Bug::VoteIsNotYielded), ..setup }, &steps, 0, NO_SERVICE);
}

/// Without fencing, n1 keeps the service after it has lost its peer, and starts nothing until an operator has confirmed that.
#[test]
fn a_restart_that_cannot_start_its_service_is_found() {
    let steps = [Fault(PowerLoss(N2)), Miss(N1)];
    let setup = planted(Fencing::Off, Bug::RestartIsNotRecognized);
    assert!(setup.after(&steps).host(N1).serves);

    holds(Setup::two_node(Fencing::Off), &steps, 0, 1);
    violates(setup, &steps, 1, NO_SERVICE);
}
