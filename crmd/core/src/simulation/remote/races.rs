//! Races that random runs have found, as scripts. Each asserts that it reaches its situation, and the world checks R1,
//! R2 and R4.

use crm_core::model::status::history::{Operation, ResourceHistory};
use crm_core::model::status::remote_state::{Phase, RemoteState};
use crm_core::model::status::{self, NodeState};

use super::*;
use crate::controller::hooks::inspect;

const N1: NodeId = NodeId(1);
const MEMBERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// The state of a host, as the coordinator of the quorate partition has it.
fn state<'a>(w: &'a World, host: &str) -> Option<NodeState<'a>> {
    let is_current = |node: &NodeId| w.is_quorate(*node) && w.controller_of(*node).is_in_sync();
    let cib = w.controller_of(MEMBERS.into_iter().find(is_current)?).replica().cib();
    status::node_state(cib, host)
}

fn phase(w: &World, host: &str) -> Phase {
    state(w, host).and_then(NodeState::remote).map_or(Phase::Unseen, RemoteState::phase)
}

fn operations<'a>(
    w: &'a World,
    host: &str,
    id: &'a str,
) -> impl Iterator<Item = Operation<'a>> + use<'a> {
    state(w, host).and_then(|it| it.resource(id)).into_iter().flat_map(ResourceHistory::operations)
}

/// Whether a service runs on a host of which the cluster has no result for it.
fn is_unprobed(w: &World, host: &str, id: &str) -> bool {
    w.places(id) == [host] && operations(w, host, id).all(Operation::is_pending_once)
}

fn isolate(w: &mut World, host: &str) {
    cut_off(w, host, MEMBERS.to_vec());
}

fn other_than(node: NodeId) -> NodeId {
    NodeId(1 + node.0 % 3)
}

fn set_maintenance(w: &mut World, value: Option<&str>) {
    w.change(w.coordinator_id(), |c| set_property(c, "maintenance-mode", value));
}

#[test]
fn a_node_that_is_lost_after_a_cleanup_and_before_its_probe_is_fenced() {
    let mut w = healthy_cluster();
    isolate(&mut w, "r1");
    w.clean_up(N1, "", false);
    w.run_to("the history is erased", |w| is_unprobed(w, "r1", "s1"));
    w.run_to("s1 runs elsewhere", |w| w.places("s1").iter().any(|place| place != "r1"));
    assert_eq!(w.remotes.fencings, 1);
}

#[test]
fn a_node_that_is_lost_after_a_new_connection_and_before_its_probe_is_fenced() {
    let mut w = healthy_cluster();
    w.crash(holder(&w, "r1", N1));
    w.run_to("a new connection", |w| phase(w, "r1") == Phase::Up && is_unprobed(w, "r1", "s1"));
    isolate(&mut w, "r1");
    w.run_to("s1 runs elsewhere", |w| w.places("s1").iter().any(|place| place != "r1"));
    assert_eq!(w.remotes.fencings, 1);
}

#[test]
fn a_guest_that_is_lost_after_its_release_is_restarted() {
    let mut w = healthy_cluster();
    let starts = w.starts("vm");
    w.on_host("g1", "it freezes", |host, _| host.frozen_until = u64::MAX);
    w.restart_daemon(holder(&w, "g1", N1));
    w.run_to("the history is erased", |w| is_unprobed(w, "g1", "s3"));
    w.run_to("the guest is restarted", |w| w.starts("vm") > starts);
    recover(&mut w);
}

#[test]
fn a_demotion_whose_holder_restarts_counts_as_not_done() {
    let mut w = healthy_cluster();
    let prefer = |w: &mut World, host: &str, score: u32| {
        let text = format!(
            "<rsc_location id='db-{host}' rsc='dbs' role='Promoted' node='{host}' score='{score}'/>"
        );
        w.change(N1, |configuration| add(configuration, "constraints", &text));
    };
    let is_promoted =
        |w: &World, host: &str| w.remotes.hosts[host].services.get("db") == Some(&true);
    prefer(&mut w, "r1", 1_000);
    w.run_to("db is promoted on r1", |w| is_promoted(w, "r1"));
    w.rest();
    isolate(&mut w, "r1");
    prefer(&mut w, "r2", 10_000);
    w.run_to("the demotion is pending", |w| {
        operations(w, "r1", "db").any(|op| op.name() == "demote" && op.is_pending_once())
    });
    let holder = holder(&w, "r1", N1);
    w.fencing_works = false;
    w.announce_restart(holder);
    w.run_to("the holder has left", |w| !w.is_up(holder));
    w.run_for(10_000);
    assert!(is_promoted(&w, "r1") && !is_promoted(&w, "r2"));
}

/// Its holder restarts for long, so the guest can be neither probed nor stopped.
#[test]
fn nothing_is_activated_while_a_guest_that_was_left_running_is_unprobed() {
    let mut w = healthy_cluster();
    set_maintenance(&mut w, Some("true"));
    w.rest();
    let holder = holder(&w, "g1", N1);
    w.announce_restart(holder);
    w.run_to("the holder has left", |w| !w.is_up(holder));
    w.run_for(1_000);
    w.clean_up(other_than(holder), "", false);
    w.run_for(1_000);
    set_maintenance(&mut w, None);
    w.run_for(10_000);
    assert_eq!(w.places("s3"), ["g1"]);
    recover(&mut w);
}

/// The plan does not connect the guest, because its resource is disabled and is not known to run.
#[test]
fn nothing_is_activated_before_a_disabled_guest_has_been_probed() {
    for seed in 0..6 {
        let mut w = build(&Scenario::new(3, Quorum::Majority, Fencing::Power), seed, |_| PLAIN);
        let holder = holder(&w, "g1", N1);
        w.announce_restart(holder);
        w.run_to("the holder has left", |w| !w.is_up(holder));
        w.run_for(1_000);
        w.change(other_than(holder), |it| set_meta(it, "vm", "target-role", "Stopped"));
        w.run_for(1_000);
        assert_eq!(w.places("s3"), ["g1"]);
        w.boot(holder);
        w.run_to("s3 runs elsewhere", |w| w.places("s3").iter().any(|place| place != "g1"));
    }
}

#[test]
fn a_guest_whose_daemon_stops_is_probed_before_its_connection_stops() {
    let mut w = healthy_cluster();
    w.clean_up(N1, "", false);
    w.run_to("the history is erased", |w| is_unprobed(w, "g1", "s3"));
    w.on_host("g1", "its daemon stops", |host, _| host.is_leaving = true);
    w.run_to("s3 runs elsewhere", |w| w.places("s3").iter().any(|place| place != "g1"));
    recover(&mut w);
}

#[test]
fn an_idle_node_that_could_not_be_fenced_is_connected_again() {
    let mut w = healthy_cluster();
    w.change(N1, |configuration| set_standby(configuration, "r1", Some("on")));
    w.run_to("r1 is idle", |w| w.remotes.hosts["r1"].services.is_empty());
    w.rest();
    w.fencing_works = false;
    isolate(&mut w, "r1");
    w.run_to("r1 is lost", |w| phase(w, "r1") == Phase::Lost);
    w.run_for(20_000);
    w.on_host("r1", "it is repaired", |host, now| host.repair(now));
    w.run_to("r1 is connected", |w| phase(w, "r1") == Phase::Up);
    assert_eq!(w.remotes.fencings, 0);
}

#[test]
fn a_partition_without_quorum_fences_no_remote_node() {
    let mut w = healthy_cluster();
    w.fencing_works = false;
    isolate(&mut w, "r1");
    w.run_to("r1 is lost", |w| phase(w, "r1") == Phase::Lost);
    w.scatter();
    w.run_to("no quorum", |w| MEMBERS.iter().all(|n| !inspect(w.controller_of(*n)).has_quorum()));
    // A device that has begun may still finish.
    w.run_for(1_000);
    w.fencing_works = true;
    w.run_for(30_000);
    assert_eq!(w.remotes.fencings, 0);
}

/// The guest's holder is in a minority, and cannot be fenced, until it has stopped `resource`.
fn return_from_a_minority(resource: &str) -> World {
    let mut w = healthy_cluster();
    w.fencing_works = false;
    w.split(&[holder(&w, "g1", N1)]);
    w.run_to("the minority has stopped it", |w| w.places(resource).is_empty());
    w.merge_all();
    w.run_to("one partition", |w| MEMBERS.iter().all(|node| w.is_quorate(*node)));
    w
}

#[test]
fn a_guest_that_only_another_partition_has_stopped_is_connected_again() {
    await_complete(&mut return_from_a_minority("vm"), "after the partition");
}

#[test]
fn a_cleanup_erases_a_failed_move_of_a_connection() {
    let mut w = healthy_cluster();
    w.run_for(15_000);
    let target = other_than(holder(&w, "r1", N1));
    let has_failed_move = |w: &World| {
        let all =
            status::node_states(w.coordinator().replica().cib()).flat_map(NodeState::resources);
        all.flat_map(ResourceHistory::operations).any(|op| {
            op.name().starts_with("migrate_") && op.exit_code() != Some(0) && !op.is_pending_once()
        })
    };
    w.fencing_works = false;
    cut_off(&mut w, "r1", vec![target]);
    toggle_move(&mut w, N1, "r1", &format!("n{target}"));
    w.run_to("the move has failed", has_failed_move);
    recover(&mut w);
    assert!(!has_failed_move(&w));
}

/// The migration delays the stop of the connection, so the daemon exits first.
#[test]
fn a_guest_that_is_lost_during_its_shutdown_is_connected_again() {
    let scenario = Scenario::new(3, Quorum::Majority, Fencing::Power);
    let mut w = build(&scenario, 1, |_| Layout { guest_migrates: true, ..PLAIN });
    let source = w.location("vm");
    toggle_move(&mut w, N1, "vm", &format!("n{}", other_than(source)));
    w.run_to("the migration", |w| w.is_pending(source, "migrate_to", "vm"));
    w.on_host("g1", "its daemon stops", |host, _| host.is_leaving = true);
    w.run_to("the guest is idle", |w| w.remotes.hosts["g1"].services.is_empty());
    w.run_for(100);
    w.on_host("g1", "its daemon dies", |host, _| host.kill_daemon());
    w.run_to("the guest is lost", |w| phase(w, "g1") == Phase::Lost);
    recover(&mut w);
}
