//! Live migrations that a commit, a restart or a fault interrupts. The world checks throughout that nothing runs twice.

use crm_core::cib::{Element, parse};
use crm_core::model::status::history;

use super::chaos::set_property;
use super::edits::set_node_attribute;
use super::scenario::{Arrival, Fencing, Quorum, Scenario};
use super::*;
use crate::controller::facts;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

/// Makes `vm` prefer this node.
pub fn send_to(configuration: &mut Element, node: NodeId) {
    // A daemon that has just joined for the first time has no configuration yet.
    if configuration.find_id("vm").is_none() {
        return;
    }
    let constraints = configuration.child_or_insert("constraints");
    constraints.retain(|constraint| constraint.id() != Some("vm-home"));
    let text = format!("<rsc_location id='vm-home' rsc='vm' node='n{node}' score='100'/>");
    constraints.push(parse(&text).unwrap());
}

fn migrate(w: &mut World, target: NodeId) {
    let starts = w.starts("vm");
    w.change(target, |configuration| send_to(configuration, target));
    w.rest();
    assert_eq!((w.runs_where("vm"), w.starts("vm")), (vec![target], starts));
}

/// A cluster in which `vm` runs on `home`.
fn cluster(nodes: u32, fencing: Fencing, arrival: Arrival, home: NodeId) -> World {
    let scenario = Scenario::new(nodes, Quorum::TwoNode, fencing);
    let mut w = Scenario { migration: Some(arrival), ..scenario }.build(1);
    migrate(&mut w, home);
    w
}

/// Returns while `migrate_to` runs. The machine prefers its source again, as after `crm resource clear`.
fn begin_and_revert(w: &mut World, source: NodeId, target: NodeId) {
    w.change(source, |configuration| send_to(configuration, target));
    w.run_for(400);
    let mut pending = history::pending(w.coordinator().replica().cib(), source);
    assert!(pending.any(|(_, op)| op.name() == "migrate_to"));
    drop(pending);
    w.change(source, |configuration| send_to(configuration, source));
    w.run_for(100);
}

/// Something that happens to a migration from the first node to the second.
type Interruption = (&'static str, fn(&mut World, NodeId, NodeId));

const INTERRUPTIONS: &[Interruption] = &[
    ("only the commit", |_, _, _| {}),
    ("the source restarts", |w, source, _| w.announce_restart(source)),
    ("the target restarts", |w, _, target| w.announce_restart(target)),
    ("the source's daemon crashes", |w, source, _| w.restart_daemon(source)),
    ("the target's daemon crashes", |w, _, target| w.restart_daemon(target)),
    ("all daemons crash", |w, _, _| w.listed().into_iter().for_each(|n| w.restart_daemon(n))),
    ("the source stops", |w, source, _| w.stop(source)),
    ("the target stops", |w, _, target| w.stop(target)),
    ("the source crashes", |w, source, _| w.crash(source)),
    ("the target crashes", |w, _, target| w.crash(target)),
    ("the source is cut off", |w, source, _| w.split(&[source])),
    ("the target is cut off", |w, _, target| w.split(&[target])),
    ("a cleanup", |w, source, _| w.clean_up(source, "vm", false)),
];

#[test]
fn an_interrupted_migration_ends_with_one_copy() {
    let layouts =
        [(2, Fencing::Power, N1, N2), (3, Fencing::Power, N3, N1), (3, Fencing::Off, N2, N3)];
    for (nodes, fencing, source, target) in layouts {
        for arrival in [Arrival::Early, Arrival::Late] {
            for (name, interrupt) in INTERRUPTIONS {
                println!("{nodes} nodes, {fencing:?}, {arrival:?}: {name}");
                // The machine has been on the target before.
                let mut w = cluster(nodes, fencing, arrival, source);
                [target, source].into_iter().for_each(|node| migrate(&mut w, node));
                begin_and_revert(&mut w, source, target);
                interrupt(&mut w, source, target);
                w.run_for(8_000);
                w.heal_and_rest();
                assert_eq!(w.runs_where("vm"), [source]);
            }
        }
    }
}

#[test]
fn a_restart_or_a_cleanup_after_a_migration_leaves_the_machine_running() {
    let events: [fn(&mut World, NodeId); 4] = [
        World::announce_restart,
        World::restart_daemon,
        |w, node| w.clean_up(node, "vm", false),
        |w, node| {
            w.change(node, |c| set_property(c, "maintenance-mode", Some("true")));
            w.rest();
            w.stop(node);
            w.run_for(2_000);
            w.heal_and_rest();
            w.change(node, |c| set_property(c, "maintenance-mode", None));
        },
    ];
    for (event, node) in events.into_iter().flat_map(|event| [(event, N1), (event, N2)]) {
        let mut w = cluster(2, Fencing::Power, Arrival::Late, N1);
        let starts = w.starts("vm");
        migrate(&mut w, N2);
        assert_eq!(facts::all(w.coordinator().replica().cib()).next(), None);
        event(&mut w, node);
        w.run_for(2_000);
        w.heal_and_rest();
        assert_eq!((w.runs_where("vm"), w.starts("vm")), (vec![N2], starts));
    }
}

#[test]
fn a_machine_that_has_arrived_keeps_running_when_its_source_restarts() {
    let mut w = cluster(2, Fencing::Power, Arrival::Late, N1);
    let starts = w.starts("vm");
    begin_and_revert(&mut w, N1, N2);
    w.announce_restart(N1);
    w.run_while(5_000, |w| w.is_up(N1));
    w.heal_and_rest();
    assert_eq!((w.runs_where("vm"), w.starts("vm")), (vec![N1], starts));
}

#[test]
fn a_machine_keeps_running_on_a_target_in_maintenance_when_its_source_is_lost() {
    let mut w = cluster(3, Fencing::Power, Arrival::Early, N2);
    let starts = w.starts("vm");
    w.change(N1, |configuration| send_to(configuration, N1));
    w.run_to("the migration", |w| w.is_pending(N2, "migrate_to", "vm"));
    w.change(N1, |it| set_node_attribute(it, "n1", "maintenance", Some("true")));
    w.run_for(100);
    w.crash(N2);
    w.run_for(5_000);
    w.heal_and_rest();
    assert_eq!((w.runs_where("vm"), w.starts("vm")), (vec![N1], starts));
}

#[test]
fn a_source_in_maintenance_gets_its_stop_afterwards_and_holds_nothing_up() {
    let awaits_stop = |w: &World| {
        let on_source = history::resource(w.coordinator().replica().cib(), N2, "vm");
        on_source.is_some_and(|history| history.operations().any(|op| op.name() == "migrate_to"))
    };
    let set_maintenance = |w: &mut World, value| {
        w.change(N1, |it| set_node_attribute(it, "n2", "maintenance", value));
        w.rest();
    };
    let mut w = cluster(3, Fencing::Power, Arrival::Late, N2);
    // The commit has to overtake the result of `migrate_from`, whose duration is random.
    let is_interrupted = (0..10).any(|_| {
        set_maintenance(&mut w, None);
        migrate(&mut w, N2);
        w.change(N1, |configuration| send_to(configuration, N3));
        w.gets_to(5_000, |w| w.is_pending(N3, "migrate_from", "vm"));
        set_maintenance(&mut w, Some("true"));
        awaits_stop(&w)
    });
    assert!(is_interrupted);
    w.change(N1, |configuration| send_to(configuration, N1));
    w.rest();
    assert_eq!((w.runs_where("vm"), awaits_stop(&w)), (vec![N1], true));
    set_maintenance(&mut w, None);
    assert_eq!((w.runs_where("vm"), awaits_stop(&w)), (vec![N1], false));
}

/// The source stops the machine when it loses quorum. The target is in maintenance, and returns after its lease.
#[test]
fn a_target_in_maintenance_is_probed_when_it_returns() {
    let mut w = cluster(3, Fencing::Off, Arrival::Early, N2);
    w.change(N1, |configuration| send_to(configuration, N1));
    w.run_to("the migration", |w| w.is_pending(N2, "migrate_to", "vm"));
    w.change(N1, |it| set_node_attribute(it, "n1", "maintenance", Some("true")));
    w.run_for(3_000);
    w.scatter();
    w.run_for(3_000);
    w.split(&[N1]);
    w.run_for(5_000);
    w.heal_and_rest();
    assert_eq!(w.runs_where("vm"), [N1]);
}

/// After the failure, the machine counts as active on the target too, and so as unmanaged.
#[test]
fn a_source_does_not_leave_with_a_machine_whose_target_restarts() {
    let scenario = Scenario::new(2, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { migration: Some(Arrival::Late), policy: "freeze", ..scenario }.build(1);
    migrate(&mut w, N1);
    w.stop(N1);
    w.run_to("the migration", |w| w.is_pending(N1, "migrate_to", "vm"));
    w.announce_restart(N2);
    w.run_for(5_000);
    assert!(w.is_up(N1) && !w.is_up(N2));
    w.heal_and_rest();
    w.all_run_once(&["vm"]);
}

#[test]
fn a_frozen_source_does_not_restart_a_machine_that_may_have_arrived() {
    for (node, action) in [(N2, "migrate_to"), (N1, "migrate_from")] {
        let scenario = Scenario::new(3, Quorum::Majority, Fencing::Power);
        let mut w =
            Scenario { migration: Some(Arrival::Early), policy: "freeze", ..scenario }.build(1);
        migrate(&mut w, N2);
        w.change(N1, |configuration| send_to(configuration, N1));
        w.run_to("the migration", |w| w.is_pending(node, action, "vm"));
        // The other nodes do not notice, so the machine stays on the target.
        [N1, N3].into_iter().for_each(|other| w.stop_process(other, 8_000));
        w.run_for(5_000);
        assert_eq!((w.is_quorate(N2), w.runs_where("vm")), (false, vec![N1]));
        w.heal_and_rest();
        w.all_run_once(&["vm"]);
    }
}

/// Returns when the machine has arrived, and the daemon of its source has left for a restart before `migrate_from`.
fn restart_source(w: &mut World, source: NodeId, target: NodeId) {
    w.change(source, |configuration| send_to(configuration, target));
    w.run_to("the migration", |w| w.is_pending(source, "migrate_to", "vm"));
    w.announce_restart(source);
    w.run_to("the source has left", |w| !w.is_up(source));
    assert_eq!(w.runs_where("vm"), [target]);
}

#[test]
fn a_target_without_quorum_stops_a_machine_whose_source_restarts() {
    let mut w = cluster(3, Fencing::Power, Arrival::Late, N1);
    restart_source(&mut w, N1, N2);
    w.crash(N3);
    w.run_for(5_000);
    assert_eq!((w.is_quorate(N2), w.running("vm")), (false, 0));
}

#[test]
fn a_source_without_quorum_stops_a_machine_whose_target_restarts() {
    let mut w = cluster(3, Fencing::Power, Arrival::Late, N1);
    w.change(N1, |configuration| send_to(configuration, N2));
    w.run_to("the migration", |w| w.is_pending(N1, "migrate_to", "vm"));
    w.announce_restart(N2);
    w.run_to("the migration has failed", |w| !w.is_pending(N1, "migrate_to", "vm"));
    assert_eq!(w.runs_where("vm"), [N1]);
    w.crash(N3);
    w.run_for(5_000);
    assert_eq!((w.is_quorate(N1), w.running("vm")), (false, 0));
}

/// With `wait_for_all: 0`, the source starts a second copy while it is alone.
#[test]
fn a_second_copy_on_the_target_is_found_when_the_source_returns() {
    let scenario = Scenario::new(2, Quorum::TwoNodeWithoutWaiting, Fencing::Off);
    let mut w = Scenario { migration: Some(Arrival::Early), ..scenario }.build(1);
    migrate(&mut w, N2);
    restart_source(&mut w, N2, N1);
    // Its replica is the one that is kept.
    w.change(N1, |configuration| send_to(configuration, N2));
    w.run_for(1_000);
    w.change(N1, |configuration| set_property(configuration, "batch-limit", Some("50")));
    w.run_for(1_000);
    w.split(&[N2]);
    w.boot(N2);
    w.run_to("the second copy", |w| w.running("vm") == 2);
    w.heal_and_rest();
    assert_eq!(w.running("vm"), 1);
}

/// The machine counts as active on both nodes, and so as unmanaged, when its source stops.
#[test]
fn a_target_in_maintenance_is_probed_when_the_source_has_left() {
    let mut w = cluster(3, Fencing::Off, Arrival::Late, N3);
    w.change(N1, |configuration| send_to(configuration, N2));
    w.run_to("the migration", |w| w.is_pending(N3, "migrate_to", "vm"));
    w.change(N1, |it| set_node_attribute(it, "n2", "maintenance", Some("true")));
    w.stop(N3);
    w.run_to("the source has left", |w| !w.is_up(N3));
    w.run_for(5_000);
    assert_eq!(w.runs_where("vm"), [N2]);
}

/// The cleanup has the source probed after `migrate_to`, so no stop follows there. The scheduler would restart a guest for
/// as long as that entry remains.
#[test]
fn a_probe_of_the_source_ends_a_migration() {
    let mut w = cluster(3, Fencing::Power, Arrival::Late, N1);
    w.change(N1, |configuration| send_to(configuration, N2));
    w.run_to("the migration", |w| w.is_pending(N1, "migrate_to", "vm"));
    w.clean_up(N1, "vm", false);
    w.run_for(50);
    // The coordinator starts afresh, and finds no record of the running operation.
    w.restart_daemon(N3);
    w.run_to("the probe", |w| w.is_pending(N1, "monitor", "vm"));
    assert!(w.is_pending(N1, "migrate_to", "vm"));
    w.run_for(5_000);
    w.rest();
    let on_source = history::resource(w.coordinator().replica().cib(), N1, "vm").unwrap();
    assert_eq!(Vec::from_iter(on_source.operations().map(|op| op.name())), ["monitor"]);
    assert_eq!(w.runs_where("vm"), [N2]);
}

/// In some variants, the clocks make the first probe of the target look newer than `migrate_to`.
#[test]
fn a_target_does_not_leave_with_a_machine_whose_source_restarts() {
    for variant in 0..8 {
        let mut w = cluster(3, Fencing::Power, Arrival::Late, N1);
        (0..variant).for_each(|_| _ = w.draw("clocks", 2));
        w.clocks_jump = true;
        restart_source(&mut w, N1, N2);
        w.stop(N2);
        w.run_for(5_000);
        assert!(w.is_up(N2));
        w.heal_and_rest();
        w.all_run_once(&["vm"]);
    }
}

/// The pair has no fencing, so the source may continue with the migration until it is confirmed as off.
#[test]
fn a_target_does_not_leave_with_a_machine_whose_source_is_unreachable() {
    for variant in 0..8 {
        let mut w = cluster(2, Fencing::Off, Arrival::Early, N2);
        (0..variant).for_each(|_| _ = w.draw("clocks", 2));
        w.clocks_jump = true;
        w.change(N1, |configuration| send_to(configuration, N1));
        w.run_to("the migration", |w| w.is_pending(N2, "migrate_to", "vm"));
        w.run_for(100);
        w.split(&[N1]);
        w.stop(N1);
        w.run_for(5_000);
        assert!(w.is_up(N1));
        w.crash(N2);
        w.confirm_off(N2);
        w.run_to("the target has left", |w| !w.is_up(N1));
        assert_eq!(w.running("vm"), 0);
    }
}

#[test]
fn a_machine_is_recovered_only_once_after_a_failed_arrival() {
    let mut w = cluster(2, Fencing::Power, Arrival::Early, N1);
    let starts = w.starts("vm");
    w.change(N1, |configuration| send_to(configuration, N2));
    w.run_for(400);
    w.break_resource("vm");
    w.rest();
    w.set_own_transient(N1, "unrelated", "1");
    w.rest();
    assert_eq!((w.runs_where("vm"), w.starts("vm")), (vec![N2], starts + 1));
}

/// No partition has quorum, so nothing is fenced. The replica that wins the merge has not seen the order.
#[test]
fn a_migration_in_a_frozen_minority_is_known_after_the_merge() {
    let (source, target) = (NodeId(4), NodeId(3));
    let scenario = Scenario::new(4, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { migration: Some(Arrival::Late), policy: "freeze", ..scenario }.build(1);
    migrate(&mut w, source);
    w.change(N1, |configuration| {
        let rule = "<rsc_location id='vm-away' rsc='vm'><rule id='vm-away-rule' score='1000'>\
            <expression id='vm-away-if' attribute='wanted' operation='defined'/></rule></rsc_location>";
        configuration.child_or_insert("constraints").push(parse(rule).unwrap());
    });
    w.rest();
    w.split(&[source, target]);
    w.run_to("no quorum", |w| !w.is_quorate(source) && !w.is_quorate(N1));
    w.run_for(2_000);
    w.set_own_transient(target, "wanted", "1");
    w.run_to("the migration", |w| w.is_pending(source, "migrate_to", "vm"));
    w.set_own_transient(target, "standby", "true");
    w.merge_all();
    w.run_to("quorum", |w| w.is_quorate(source) && w.is_quorate(N1));
    w.run_for(50);
    assert_eq!(facts::migrations::all(w.controller_of(N1).replica().cib()).count(), 1);
    w.heal_and_rest();
    w.all_run_once(&["vm"]);
}
