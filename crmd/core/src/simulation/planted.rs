//! Bugs that are planted, one for each invariant, to see that random runs find them.
//!
//! A bug is a lie at the border of the controller: what it is told, or what becomes of its plans, is what a daemon
//! with that bug would make of it. So the code under test has no switches. Every run has to pass without the bug.

use crm_core::cib::Element;
use crm_core::model::status::{self, Standing, StatusMut};
use crm_lrm::operation::{ExecutionStatus, ExitCode};
use crm_messaging::proto::peer::envelope::Body;

use super::recovery::{size, survives_trouble};
use super::scenario::{Fencing, Quorum, Scenario};
use super::whole::life;
use super::*;
use crate::controller::{FenceVerdict, Input, wire};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// R1: without fencing, what a lost node ran starts before that node has had the time to stop it.
    NoLease,
    /// R2: a lost node counts as off.
    LostIsOff,
    /// R3: fencing that has failed counts.
    FailedFencingCounts,
    /// R4: a side without quorum goes on.
    MinorityActs,
    /// R5: a start counts as done when it begins.
    StartsCountEarly,
    /// R6: the scheduler does not hear of the maintenance mode.
    MaintenanceForgotten,
    /// R7: a daemon that was away does not ask whether it may go on.
    NobodyAsked,
    /// R8: a stop that has failed counts.
    FailedStopsCount,
    /// C1: the disk says "written" one write too early.
    DiskIsBehind,
    /// C2: the version begins anew with the cluster.
    VersionsBeginAnew,
    /// C3: one member misses a message now and then.
    LostMessages,
    /// C4: a change is made whatever it was made from.
    AnyBaseWillDo,
    /// C5: a node that is alone commits.
    MinorityCommits,
    /// C6: a file gets its name before its content is on the disk.
    HalfWrittenFiles,
    /// D1: one member takes another one for the coordinator.
    TwoCoordinators,
    /// D2: a result counts twice.
    ResultsCountTwice,
    /// D3: an operation that was killed has succeeded.
    InventedSuccess,
    /// D4: what was under way is forgotten with every new view.
    PendingForgotten,
    /// D5: a new daemon does not see what runs.
    BlindProbes,
    /// D6: a clean stop hands nothing over.
    LeavesAtOnce,
    /// D7: there is always something to do.
    NeverContent,
    /// D8: a resource that is taken out of management is stopped.
    UnmanagedIsStopped,
    /// One of two nodes keeps feeding its watchdog by its quorum, without the sbd disk.
    QuorumReplacesSbdDisk,
    /// `two_node` stays as it was when the daemon started.
    TwoNodeReadOnce,
    /// A lost node that has been removed counts as off.
    RemovedIsOff,
    /// A daemon that has left cleanly resumes as if it had crashed.
    CleanStopForgotten,
    /// A request to fence is answered by an unfencing.
    UnfencingCounts,
    /// The vote of a witness counts as a disk that is missing.
    WitnessIsMissingDisk,
    /// Without quorum resources are stopped in any order.
    UnorderedStops,
    /// A daemon restart counts as a reboot, which clears transient attributes.
    RestartIsReboot,
    /// The ring drops a state transfer for its size.
    StateTooLarge,
}

impl Bug {
    /// A part of the message of the check that must find it. Any other failure does not count.
    fn symptom(self) -> &'static str {
        match self {
            Bug::NoLease
            | Bug::LostIsOff
            | Bug::MinorityActs
            | Bug::NobodyAsked
            | Bug::FailedStopsCount
            | Bug::BlindProbes
            | Bug::QuorumReplacesSbdDisk
            | Bug::RemovedIsOff => "R1/R2: ",
            Bug::StartsCountEarly | Bug::InventedSuccess | Bug::UnorderedStops => "R5: ",
            Bug::MaintenanceForgotten => "R6: ",
            Bug::FailedFencingCounts | Bug::UnfencingCounts => "R3: ",
            Bug::DiskIsBehind | Bug::CleanStopForgotten => "C1: ",
            Bug::VersionsBeginAnew => "C2: ",
            Bug::LostMessages => "C3: ",
            Bug::AnyBaseWillDo => "C4: ",
            Bug::MinorityCommits => "C5: ",
            Bug::HalfWrittenFiles => "C6: ",
            Bug::TwoCoordinators => "D1: ",
            Bug::ResultsCountTwice => "D2",
            Bug::PendingForgotten => "D4: ",
            Bug::LeavesAtOnce => " leaves with ",
            Bug::NeverContent => "D7: ",
            Bug::UnmanagedIsStopped => "D8: ",
            Bug::TwoNodeReadOnce => "no failover",
            Bug::WitnessIsMissingDisk => "no commit after the failover",
            Bug::RestartIsReboot => "lost an attribute",
            Bug::StateTooLarge => "the nodes do not all come back",
        }
    }

    /// What a member hears instead of the truth; nothing, if it hears nothing.
    pub fn hear(self, node: NodeId, chance: u64, input: Input) -> Option<Input> {
        match (self, input) {
            (Bug::FailedFencingCounts, Input::FenceDone { job, device, .. }) => {
                Some(Input::FenceDone {
                    job,
                    device,
                    verdict: FenceVerdict::Done(crm_lrm::fencing::Switching::Unknown),
                })
            }
            (Bug::MinorityActs | Bug::MinorityCommits, Input::View(mut view)) => {
                view.quorate = true;
                Some(Input::View(view))
            }
            (Bug::WitnessIsMissingDisk, Input::View(mut view)) => {
                view.expected_votes +=
                    u32::from(view.expected_votes == 3 && view.members.len() == 1);
                Some(Input::View(view))
            }
            (bug, Input::Operation(mut result)) => {
                let probe =
                    result.operation.action == "monitor" && result.operation.interval.is_zero();
                match bug {
                    Bug::BlindProbes if probe => result.exit = ExitCode::NOT_RUNNING,
                    Bug::FailedStopsCount if result.operation.action == "stop" => {
                        result.exit = ExitCode::OK;
                    }
                    Bug::InventedSuccess if result.status == ExecutionStatus::Timeout => {
                        (result.status, result.exit) = (ExecutionStatus::Done, ExitCode::OK);
                    }
                    _ => {}
                }
                Some(Input::Operation(result))
            }
            (bug, Input::Message { from, data }) => {
                let body = wire::decode(data.clone());
                let is_own = matches!(&body, Some(Body::Commit(c)) if c.author == "hacluster");
                let joins =
                    matches!(&body, Some(Body::Hello(_) | Body::State(_) | Body::Rejoin(_)));
                let data = match (bug, body) {
                    (Bug::VersionsBeginAnew, _) if is_own => return None,
                    (Bug::StateTooLarge, Some(Body::State(_))) => return None,
                    (Bug::UnfencingCounts, Some(Body::Fenced(mut fenced)))
                        if fenced.action == "on" =>
                    {
                        fenced.action = "off".into();
                        wire::encode(Body::Fenced(fenced))
                    }
                    (Bug::LostMessages, _) if node == N2 && !joins && chance == 0 => return None,
                    (Bug::TwoCoordinators, Some(Body::Hello(mut hello))) if node == N2 => {
                        (hello.coordinator, hello.storage_ok) = (0, from != N1);
                        wire::encode(Body::Hello(hello))
                    }
                    _ => data,
                };
                Some(Input::Message { from, data })
            }
            (_, input) => Some(input),
        }
    }

    /// The document that the scheduler gets.
    pub fn show(self, cib: &mut Element, listed: &[NodeId]) {
        let nodes = [N1, N2, N3, NodeId(4), NodeId(5)];
        for node in nodes {
            if status::node_state(cib, node).is_none() {
                continue;
            }
            let spared = status::transient(cib, node, "maintenance").is_some();
            let lost = status::standing(cib, node) == Some(Standing::Lost);
            let name = format!("n{node}");
            if self == Bug::NoLease && spared {
                StatusMut::new(cib).set_standing(node, &name, Standing::Left);
            }
            let is_removed = self == Bug::RemovedIsOff && !listed.contains(&node);
            if (self == Bug::LostIsOff || is_removed) && lost {
                StatusMut::new(cib).set_standing(node, &name, Standing::Fenced);
            }
        }
        match self {
            Bug::MaintenanceForgotten => {
                remove(cib, &|e| e.attr("name") == Some("maintenance-mode"))
            }
            Bug::UnorderedStops if cib.attr("have-quorum") == Some("0") => {
                remove(cib, &|e| e.name() == "rsc_order")
            }
            Bug::UnmanagedIsStopped => {
                if let Some(pair) = cib.find_id_mut("g-is-managed-v") {
                    pair.set_attr("name", "target-role");
                    pair.set_attr("value", "Stopped");
                }
            }
            Bug::NeverContent => {
                remove(cib, &|e| e.name() == "lrm_resource" && e.id() == Some("b"))
            }
            _ => {}
        }
    }
}

fn remove(element: &mut Element, unwanted: &dyn Fn(&Element) -> bool) {
    element.retain(|child| !unwanted(child));
    element.children_mut().for_each(|child| remove(child, unwanted));
}

/// Every operation under way looks as if nobody had ordered it.
pub fn forget_pending(element: &mut Element) {
    if element.attr("op-status") == Some("-1") {
        let probed =
            [("operation", "monitor"), ("op-status", "0"), ("rc-code", "7"), ("interval", "0")];
        probed.into_iter().for_each(|(name, value)| element.set_attr(name, value));
    }
    element.children_mut().for_each(forget_pending);
}

type Run = fn(u64, Option<Bug>);

/// One of these seeds fails with the bug's symptom, and passes without the bug.
fn finds_among(bug: Bug, mut candidates: impl Iterator<Item = u64>, run: Run) {
    let mut others = Vec::new();
    let found = candidates.find(|&seed| match seeds::failure(|| run(seed, Some(bug))) {
        Some(text) if text.contains(bug.symptom()) => true,
        other => {
            others.extend(other);
            false
        }
    });
    let Some(seed) = found else {
        panic!("{bug:?} never shows {:?}; other failures: {others:?}", bug.symptom())
    };
    println!("{bug:?} is found by seed {seed}");
    run(seed, None);
}

/// The bug is found by one of so many runs.
fn finds(bug: Bug, within: u64, run: Run) {
    finds_among(bug, 0..within, run);
}

fn begin(seed: u64, fencing: bool, bug: Option<Bug>) -> World {
    let mut w = world(size(seed), seed, fencing);
    (w.bug, w.is_strict) = (bug, true);
    w
}

fn trouble(seed: u64, bug: Option<Bug>) {
    survives_trouble(begin(seed, true, bug));
}

fn trouble_without_fencing(seed: u64, bug: Option<Bug>) {
    let mut w = begin(seed, false, bug);
    w.kills_agents = true;
    survives_trouble(w);
}

#[test]
fn r1_services_that_start_before_a_lease_is_over() {
    finds(Bug::NoLease, 40, trouble_without_fencing);
}

#[test]
fn r2_lost_nodes_that_count_as_off() {
    // What stops at once when its quorum is lost hides this bug.
    finds(Bug::LostIsOff, 60, |seed, bug| {
        let mut w = begin(seed, true, bug);
        w.slow_stop = Some(("a", 5_000));
        survives_trouble(w);
    });
}

#[test]
fn r3_fencing_that_has_failed_and_counts() {
    finds(Bug::FailedFencingCounts, 60, trouble);
}

#[test]
fn r4_a_side_without_quorum_that_goes_on() {
    finds(Bug::MinorityActs, 40, trouble_without_fencing);
}

#[test]
fn r5_starts_that_do_not_wait_for_each_other() {
    finds(Bug::StartsCountEarly, 40, trouble);
}

#[test]
fn r6_a_maintenance_mode_that_nobody_heeds() {
    finds(Bug::MaintenanceForgotten, 40, |seed, bug| {
        let mut w = begin(seed, true, bug);
        w.set_property("maintenance-mode", "true");
        w.rest();
        w.maintenance = true;
        for _ in 0..5 {
            let node = w.any_up().unwrap();
            match w.random(3) {
                0 => w.break_resource("a"),
                1 => w.restart_daemon(node),
                _ => w.clean_up(node, "", false),
            }
            w.run_for(2_000);
        }
    });
}

#[test]
fn r7_a_daemon_that_goes_on_without_asking() {
    finds(Bug::NobodyAsked, 40, |seed, bug| {
        let mut w = begin(seed, false, bug);
        let node = w.any_up().unwrap();
        w.restart_alone(node);
        w.run_for(5_000);
        w.merge_all();
        w.rest();
    });
}

#[test]
fn r8_stops_that_have_failed_and_count() {
    finds(Bug::FailedStopsCount, 40, |seed, bug| {
        let mut w = begin(seed, true, bug);
        w.broken_stop = Some("a");
        let node = w.location("a");
        w.stop(node);
        w.run_for(30_000);
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    });
}

/// The power fails everywhere, a moment after somebody has changed something.
fn power_cuts(seed: u64, bug: Option<Bug>) {
    let mut w = begin(seed, true, bug);
    for i in 0..3 {
        let before = w.coordinator().replica().version();
        let name = format!("k{i}");
        let node = w.any_up().unwrap();
        let id = w.set_permanent(node, &name);
        let pause = w.random(80);
        w.run_for(pause);
        let all: Vec<NodeId> = (1..=size(seed)).map(NodeId).collect();
        all.iter().for_each(|node| w.crash(*node));
        all.iter().for_each(|node| w.boot(*node));
        w.merge_all();
        w.rest();
        assert!(!w.acknowledged(id) || !w.who_has(&name).is_empty(), "C1: {name} was acknowledged");
        let after = w.coordinator().replica().version();
        assert!(after > before, "C2: {after} after {before}");
    }
}

/// The power fails everywhere, and nobody has changed anything.
fn idle_power_cuts(seed: u64, bug: Option<Bug>) {
    let mut w = begin(seed, true, bug);
    for _ in 0..2 {
        let before = w.coordinator().replica().version();
        let all: Vec<NodeId> = (1..=size(seed)).map(NodeId).collect();
        all.iter().for_each(|node| w.crash(*node));
        all.iter().for_each(|node| w.boot(*node));
        w.merge_all();
        w.run_for(20);
        let after = w.coordinator().replica().version();
        assert!(after > before, "C2: {after} after {before}");
        w.rest();
    }
}

#[test]
fn c1_a_disk_that_says_written_too_early() {
    finds(Bug::DiskIsBehind, 40, power_cuts);
}

#[test]
fn c2_versions_that_begin_anew() {
    finds(Bug::VersionsBeginAnew, 40, idle_power_cuts);
}

#[test]
fn c3_a_member_that_misses_messages() {
    finds(Bug::LostMessages, 40, trouble);
}

#[test]
fn c4_changes_that_overwrite_others() {
    finds(Bug::AnyBaseWillDo, 40, |seed, bug| {
        let mut w = begin(seed, true, bug);
        for i in 0..3 {
            let ids = [N1, N2].map(|node| w.commit_at(node, &format!("k{i}x{node}")));
            let pause = 100 + w.random(100);
            w.run_for(pause);
            let done = ids.iter().filter(|id| w.acknowledged(**id)).count();
            assert_eq!(done, 1, "C4: two changes were made from the same configuration");
            w.rest();
        }
    });
}

#[test]
fn c5_a_node_that_commits_alone() {
    finds(Bug::MinorityCommits, 40, |seed, bug| {
        let mut w = begin(seed, true, bug);
        w.fencing_works = false;
        let node = w.any_up().unwrap();
        w.split(&[node]);
        w.run_for(50);
        let id = w.set_permanent(node, "k");
        w.run_for(1_000);
        assert!(!w.acknowledged(id), "C5: {node} has committed alone");
    });
}

#[test]
fn c6_files_that_are_half_written() {
    finds(Bug::HalfWrittenFiles, 120, trouble);
}

#[test]
fn d1_members_that_name_different_coordinators() {
    finds(Bug::TwoCoordinators, 40, trouble);
}

#[test]
fn d2_results_that_count_twice() {
    finds(Bug::ResultsCountTwice, 40, |seed, bug| {
        let mut w = begin(seed, true, bug);
        let node = w.location("a");
        // After its second failure, the resource leaves the node.
        for failures in 1..=2 {
            w.break_resource("a");
            w.run_for(3_000);
            let count = w.attribute(node, "fail-count-a#monitor_1000");
            assert_eq!(count, Some(failures.to_string()), "D2");
        }
    });
}

#[test]
fn d3_successes_that_are_invented() {
    finds(Bug::InventedSuccess, 60, trouble_without_fencing);
}

#[test]
fn d4_operations_under_way_that_are_forgotten() {
    finds(Bug::PendingForgotten, 120, trouble);
}

#[test]
fn d5_services_that_a_new_daemon_does_not_see() {
    finds(Bug::BlindProbes, 180, trouble);
}

#[test]
fn d6_a_clean_stop_that_hands_nothing_over() {
    finds(Bug::LeavesAtOnce, 40, trouble);
}

#[test]
fn d7_plans_without_an_end() {
    finds(Bug::NeverContent, 40, |seed, bug| {
        let mut w = begin(seed, true, bug);
        w.clean_up(N1, "a", false);
        w.run_for(10_000);
        assert!(w.coordinator().state_reply().idle, "D7: one plan follows the other");
    });
}

/// The bug is found by one of so many seeds of the random whole-cluster simulation, among those that can show it.
fn finds_in_whole_clusters(bug: Bug, within: usize, can_show: fn(&Scenario) -> bool) {
    let candidates = (0..).filter(|seed| can_show(&Scenario::draw(*seed))).take(within);
    finds_among(bug, candidates, |seed, bug| drop(life(seed, bug)));
}

#[test]
fn d8_a_command_that_restarts_too_much() {
    finds_in_whole_clusters(Bug::UnmanagedIsStopped, 60, |s| s.nodes == 1);
}

fn is_pair(scenario: &Scenario) -> bool {
    (scenario.nodes, scenario.quorum, scenario.policy) == (2, Quorum::TwoNode, "stop")
}

#[test]
fn a_quorum_of_one_that_replaces_the_sbd_disk() {
    finds_in_whole_clusters(Bug::QuorumReplacesSbdDisk, 60, |s| {
        is_pair(s) && s.fencing == Fencing::Sbd
    });
}

#[test]
fn two_node_that_is_read_only_at_startup() {
    finds_in_whole_clusters(Bug::TwoNodeReadOnce, 60, |s| {
        is_pair(s) && s.spares > 0 && s.fencing == Fencing::Off
    });
}

#[test]
fn removed_nodes_that_count_as_off() {
    finds_in_whole_clusters(Bug::RemovedIsOff, 100, |s| {
        s.nodes == 3 && s.spares > 0 && s.slow_stop
    });
}

#[test]
fn a_clean_stop_that_the_next_daemon_does_not_know_of() {
    finds_in_whole_clusters(Bug::CleanStopForgotten, 100, |s| {
        is_pair(s) && s.fencing == Fencing::Power
    });
}

#[test]
fn an_unfencing_that_answers_a_request_to_fence() {
    finds_in_whole_clusters(Bug::UnfencingCounts, 100, |s| {
        s.nodes <= 3 && s.fencing == Fencing::Power
    });
}

#[test]
fn a_witness_that_counts_as_a_missing_disk() {
    finds_in_whole_clusters(Bug::WitnessIsMissingDisk, 10, |s| {
        (s.nodes, s.quorum) == (2, Quorum::Ffsplit)
    });
}

#[test]
fn stops_in_any_order_without_quorum() {
    finds_in_whole_clusters(Bug::UnorderedStops, 40, |s| {
        s.nodes == 3 && s.promotable && s.fencing == Fencing::Off
    });
}

#[test]
fn a_daemon_restart_that_forgets_attributes() {
    finds_in_whole_clusters(Bug::RestartIsReboot, 10, |s| s.nodes == 3);
}

#[test]
fn a_state_that_is_too_large_to_be_transferred() {
    finds_in_whole_clusters(Bug::StateTooLarge, 10, |s| s.nodes == 3);
}
