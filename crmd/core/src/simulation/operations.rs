//! Operations between plans: monitors that are delayed or keep failing, and the names of instances.

use crm_core::cib::parse;

use super::*;

const DELAY: u64 = 60_000;

/// A cluster in which the first member of the group is checked only after [`DELAY`].
fn with_delayed_monitor() -> World {
    let mut w = world(2, 1, true);
    w.change(NodeId(1), |configuration| {
        for (id, delay) in [("c", DELAY), ("d", 0)] {
            let text = format!(
                "<operations><op id='{id}m' name='monitor' interval='1s' start-delay='{delay}ms'/></operations>"
            );
            configuration.find_id_mut(id).unwrap().push(parse(&text).unwrap());
        }
    });
    w.run_for(2_000);
    w
}

#[test]
fn a_delayed_monitor_does_not_hold_up_the_recovery_of_its_group() {
    let mut w = with_delayed_monitor();
    w.break_resource("d");
    w.run_for(3_000);
    w.all_run_once(&["c", "d"]);
}

#[test]
fn the_first_result_of_a_delayed_monitor_needs_no_plan() {
    let mut w = with_delayed_monitor();
    let plans = w.plans;
    w.run_for(2 * DELAY);
    assert_eq!(w.plans, plans);
    w.break_resource("c");
    w.run_for(3_000);
    w.all_run_once(&["c", "d"]);
}

#[test]
fn a_monitor_whose_first_run_ends_during_a_plan_is_not_ordered_again() {
    for slow_monitor in [300, 600, 900] {
        let mut w = world(2, 1, true);
        (w.slow_plan, w.slow_monitor) = (500, slow_monitor);
        w.operations.clear();
        w.change(NodeId(1), |configuration| {
            configuration.find_id_mut("am").unwrap().set_attr("interval", "2s");
        });
        let orders = |w: &World| w.operations.iter().filter(|it| it.2 == "monitor a").count();
        w.run_while(5_000, |w| orders(w) == 0);
        w.set_own_transient(NodeId(1), "unrelated", "1");
        w.run_for(20_000);
        assert_eq!(orders(&w), 1, "with monitors of {slow_monitor} ms");
    }
}

#[test]
fn a_new_agent_probes_its_resource_before_the_start() {
    let mut w = world(2, 1, true);
    let node = w.location("b");
    w.operations.clear();
    w.change(node, |configuration| configuration.find_id_mut("b").unwrap().set_attr("type", "New"));
    w.rest();
    let calls = w.operations.iter().filter_map(|(_, _, call)| call.strip_suffix(" b"));
    assert_eq!(Vec::from_iter(calls), ["stop", "monitor", "monitor", "start"]);
}

#[test]
fn new_plans_do_not_extend_the_delay_of_a_monitor() {
    let mut w = with_delayed_monitor();
    let node = w.location("c");
    w.break_resource("c");
    for round in 0..6 {
        w.set_own_transient(node, "round", &round.to_string());
        w.run_for(DELAY / 6);
    }
    assert_eq!(w.attribute(node, "fail-count-c#monitor_1000").as_deref(), Some("1"));
    w.all_run_once(&["c", "d"]);
}

#[test]
fn a_lasting_failure_is_found_again_when_it_has_expired() {
    let mut w = world(2, 1, true);
    let node = w.location("a");
    w.change(node, |configuration| {
        edits::set_meta(configuration, "a", "is-managed", "false");
        edits::set_meta(configuration, "a", "failure-timeout", "20s");
    });
    w.rest();
    w.break_resource("a");
    w.run_for(10_000);
    assert_eq!(w.attribute(node, "fail-count-a#monitor_1000").as_deref(), Some("1"));
    w.run_for(25_000);
    w.change(node, |configuration| edits::set_meta(configuration, "a", "is-managed", "true"));
    w.run_for(5_000);
    w.all_run_once(&["a"]);
}

#[test]
fn a_clone_that_was_unique_is_stopped_under_its_old_names() {
    let mut w = world(2, 1, true);
    let clone =
        "<clone id='all'><primitive id='p' class='ocf' provider='heartbeat' type='Dummy'/></clone>";
    let instances = |w: &World| ["p", "p:0", "p:1"].map(|name| w.runs_where(name).len());
    w.change(NodeId(1), |configuration| {
        configuration.child_or_insert("resources").push(parse(clone).unwrap());
        edits::set_meta(configuration, "all", "globally-unique", "true");
    });
    w.rest();
    assert_eq!(instances(&w), [0, 1, 1]);
    for (name, value) in [("globally-unique", "false"), ("target-role", "Stopped")] {
        w.change(NodeId(1), |configuration| edits::set_meta(configuration, "all", name, value));
        w.rest();
    }
    assert_eq!(instances(&w), [0, 0, 0]);
}

#[test]
fn a_notification_follows_its_operation_although_a_node_joins_or_fails() {
    let clone =
        "<clone id='all'><primitive id='p' class='ocf' provider='heartbeat' type='Dummy'/></clone>";
    let ban = "<rsc_location id='ban' rsc='all' node='n2' score='-INFINITY'/>";
    for joins in [true, false] {
        let mut w = world(3, 1, true);
        assert_eq!(w.coordinator_id(), NodeId(1));
        if joins {
            w.crash(NodeId(3));
            w.rest();
        }
        w.change(NodeId(1), |configuration| {
            configuration.child_or_insert("resources").push(parse(clone).unwrap());
            edits::set_meta(configuration, "all", "notify", "true");
        });
        w.rest();
        w.slow_stop = Some(("p", 10_000));
        w.change(NodeId(1), |configuration| {
            configuration.child_or_insert("constraints").push(parse(ban).unwrap());
        });
        w.run_for(1_000);
        if joins {
            w.boot(NodeId(3));
            w.merge_all();
        } else {
            w.crash(NodeId(3));
            w.run_for(5_000);
            assert!(w.fenced.contains(&NodeId(3)), "fencing does not wait for the stop");
        }
        assert!(w.runs_where("p").contains(&NodeId(2)), "the stop is still running");
        w.rest();
        assert!(w.stops_notified.contains(&(NodeId(1), "n2".into())), "joins: {joins}");
        assert_eq!(w.running("p"), if joins { 2 } else { 1 });
    }
}
