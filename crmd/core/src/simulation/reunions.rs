//! A node returns to a peer that has continued without it.

use crm_core::cib::{Element, Version, merge, parse};
use crm_core::model::ownership::conflict;

use super::chaos::{dismiss_conflicts, set_property};
use super::edits::{set_meta, set_node_attribute};
use super::scenario::{Fencing, Quorum, Scenario};
use super::survival::{Answer, add, answer, reunite, set, unfenced_pair, value};
use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const LONG: u64 = 45_000;

/// A pair whose resources stay where they are.
fn sticky(scenario: Scenario) -> World {
    let mut w = scenario.build(1);
    let defaults = "<meta_attributes id='defaults'><nvpair id='sticky' name='resource-stickiness' value='100'/></meta_attributes>";
    assert_eq!(add(&mut w, N1, "rsc_defaults", defaults), Answer::Acknowledged);
    w.rest();
    w
}

fn fenced_pair() -> World {
    sticky(Scenario::new(2, Quorum::TwoNode, Fencing::Power))
}

/// The pair of most tutorials, whose primary is on n1.
fn tutorial_pair(provider: &str, agent: &str) -> World {
    let mut w = sticky(Scenario {
        policy: "ignore",
        promotable: true,
        ..Scenario::new(2, Quorum::TwoNode, Fencing::Off)
    });
    // The old agent is stopped like an orphan, to which no order applies.
    w.safety.checks_stack = false;
    answer(&mut w, N1, |configuration| {
        let disk = configuration.child_or_insert("resources").find_id_mut("disk").unwrap();
        disk.set_attr("provider", provider);
        disk.set_attr("type", agent);
    });
    w.rest();
    w.safety.checks_stack = true;
    assert_eq!(primaries(&w), [N1]);
    w
}

fn primaries(w: &World) -> Vec<NodeId> {
    w.safety.promoted.iter().copied().collect()
}

fn stop(w: &mut World, node: NodeId) {
    w.stop(node);
    w.run_to("the node has left", |w| !w.is_up(node));
}

fn restart(w: &mut World, node: NodeId) {
    w.announce_restart(node);
    w.run_to("the daemon has left", |w| !w.is_up(node));
    w.boot(node);
    w.run_for(5_000);
}

fn power_failure(w: &mut World) {
    [N1, N2].into_iter().for_each(|node| w.crash(node));
    w.run_for(5_000);
}

fn confirm_off(w: &mut World, node: NodeId) {
    w.safety.give_up_commits();
    w.confirm_off(node);
    w.run_for(5_000);
}

/// The services that have been stopped or demoted on a node since the list of operations was cleared.
fn interruptions(w: &World, node: NodeId) -> Vec<&str> {
    let own = w.operations.iter().filter(|(_, on, _)| *on == node).map(|(.., what)| what.as_str());
    own.filter(|what| {
        (what.starts_with("stop") || what.starts_with("demote")) && !what.ends_with("fence")
    })
    .collect()
}

fn banned(cib: &Element) -> Vec<&str> {
    conflict::bans(cib).flat_map(|ban| ban.nodes).collect()
}

/// Both nodes are shut down, n2 last. Only n1 boots, and is the primary again.
fn primary_boots_alone(provider: &str, agent: &str) -> World {
    let mut w = tutorial_pair(provider, agent);
    stop(&mut w, N1);
    w.run_to("n2 is promoted", |w| primaries(w) == [N2]);
    assert_eq!(set(&mut w, N2, "disk-primary", "n2"), Answer::Acknowledged);
    stop(&mut w, N2);

    w.boot(N1);
    w.run_for(LONG);
    assert_eq!(set(&mut w, N1, "disk-primary", "n1"), Answer::Provisional);
    assert_eq!(primaries(&w), [N1]);
    w
}

#[test]
fn an_old_record_does_not_demote_the_only_primary() {
    for (provider, agent, bans) in [("crm", "mysql", vec![]), ("heartbeat", "mysql", vec!["n2"])] {
        for is_cold in [false, true] {
            let mut w = primary_boots_alone(provider, agent);
            if is_cold {
                power_failure(&mut w);
            }
            w.operations.clear();

            let cib = reunite(&mut w);

            assert_eq!((value(&cib, "disk-primary"), banned(&cib)), (Some("n1"), bans.clone()));
            assert_eq!((interruptions(&w, N1), conflict::listed(&cib)), (vec![], vec![]));
            assert_eq!(w.safety.promoted.len(), 1);
            assert!(
                primaries(&w) == [N1] || (is_cold && bans.is_empty()),
                "the real agent follows its record"
            );
        }
    }
}

#[test]
fn the_records_of_the_only_side_that_has_promoted_stay() {
    let mut w = tutorial_pair("heartbeat", "mysql");
    let only_n2 =
        "<rsc_location id='only-n2' rsc='disks' role='Promoted' node='n1' score='-INFINITY'/>";
    add(&mut w, N1, "constraints", only_n2);
    w.rest();
    stop(&mut w, N1);
    assert_eq!(set(&mut w, N2, "disk-primary", "n2"), Answer::Acknowledged);
    stop(&mut w, N2);
    w.boot(N1);
    w.run_for(LONG);

    let cib = reunite(&mut w);

    assert_eq!(
        (value(&cib, "disk-primary"), banned(&cib), primaries(&w)),
        (Some("n2"), vec![], vec![N2])
    );
}

/// n1 makes a change while it is cut off, and is powered off. n2 continues on a confirmation.
fn given_up_after(change: fn(&mut Element)) -> World {
    let mut w = fenced_pair();
    w.fencing_works = false;
    w.split(&[N2]);
    w.run_for(5_000);
    assert_eq!(answer(&mut w, N1, change), Answer::Provisional);
    w.run_for(5_000);
    w.crash(N1);

    confirm_off(&mut w, N1);
    assert_eq!(set(&mut w, N2, "later", "1"), Answer::Acknowledged);
    assert_eq!(w.runs_where("a"), [N2]);
    w
}

#[test]
fn an_old_hold_or_device_is_kept_in_a_revision_and_disturbs_nothing() {
    type Change = fn(&mut Element);
    let changes: [(Change, &str); 5] = [
        (
            |configuration| set_meta(configuration, "a", "target-role", "Stopped"),
            "they would stop a",
        ),
        (
            |configuration| set_meta(configuration, "a", "is-managed", "false"),
            "they would leave a unmanaged",
        ),
        (
            |configuration| set_property(configuration, "maintenance-mode", Some("true")),
            "unmanaged",
        ),
        (
            |configuration| set_property(configuration, "stop-all-resources", Some("true")),
            "they would stop a",
        ),
        (
            |configuration| {
                configuration
                    .child_or_insert("resources")
                    .find_id_mut("fence")
                    .unwrap()
                    .set_attr("type", "fence_old")
            },
            "they would change how nodes are fenced",
        ),
    ];
    for ((change, reason), is_cold) in
        changes.into_iter().flat_map(|case| [(case, false), (case, true)])
    {
        let mut w = given_up_after(change);
        let mut serving = w.coordinator().replica().cib().child("configuration").unwrap().clone();
        if is_cold {
            power_failure(&mut w);
        }
        w.operations.clear();

        let cib = reunite(&mut w);

        assert_eq!((interruptions(&w, N2), w.running("a")), (vec![], 1), "{reason}");
        let [(_, what)] = conflict::listed(&cib)[..] else { panic!("{cib}") };
        assert!(
            what.starts_with("the changes that n1 has made") && what.ends_with(reason),
            "{what}"
        );
        let mut now = cib.child("configuration").unwrap().clone();
        dismiss_conflicts(&mut now);
        assert_eq!(now, serving);
        change(&mut serving);
        let mut kept = w.set_aside()[0].child("configuration").unwrap().clone();
        dismiss_conflicts(&mut kept);
        assert_eq!(crm_core::cib::changed_objects(&kept, &serving), [""; 0]);
    }
}

#[test]
fn a_standby_of_the_returning_node_is_applied_and_one_of_the_serving_node_is_not() {
    let mut w = given_up_after(|configuration| {
        set_node_attribute(configuration, "n1", "standby", Some("on"))
    });
    let cib = reunite(&mut w);
    assert_eq!((conflict::listed(&cib), w.runs_on(N1)), (vec![], vec![]));

    let mut w = given_up_after(|configuration| {
        set_node_attribute(configuration, "n2", "standby", Some("on"))
    });
    let cib = reunite(&mut w);
    assert_eq!((conflict::listed(&cib).len(), w.runs_where("a")), (1, vec![N2]));
}

/// n1 has formed more rings than n2 ever does, and has an acknowledged commit that n2 lacks.
fn continued_with_fewer_rings() -> World {
    let mut w = fenced_pair();
    stop(&mut w, N2);
    assert_eq!(set(&mut w, N1, "batch-limit", "1"), Answer::Acknowledged);
    (0..3).for_each(|_| restart(&mut w, N1));
    w.crash(N1);

    w.boot(N2);
    w.run_for(3_000);
    confirm_off(&mut w, N1);
    assert_eq!(set(&mut w, N2, "batch-limit", "2"), Answer::Acknowledged);
    w
}

#[test]
fn a_confirmation_outlasts_restarts_and_power_failures() {
    let events: [fn(&mut World); 3] = [|_| {}, |w| restart(w, N2), power_failure];
    for (before, after) in events.into_iter().flat_map(|before| events.map(|after| (before, after)))
    {
        let mut w = continued_with_fewer_rings();
        before(&mut w);
        w.operations.clear();
        reunite(&mut w);
        assert_eq!(interruptions(&w, N2), [""; 0]);
        after(&mut w);

        let cib = reunite(&mut w);

        assert_eq!((value(&cib, "batch-limit"), w.troubles(), w.fencings), (Some("2"), vec![], 0));
        assert_eq!(
            Vec::from_iter(w.set_aside().iter().map(|document| value(document, "batch-limit"))),
            [Some("1")]
        );
        assert_eq!((set(&mut w, N1, "more", "1"), w.running("a")), (Answer::Acknowledged, 1));
    }
}

#[test]
fn the_changes_of_a_node_that_was_given_up_long_ago_are_still_found() {
    let mut w = continued_with_fewer_rings();
    for number in 0..510 {
        w.change(N2, |configuration| {
            set_property(configuration, "counter", Some(&number.to_string()))
        });
        w.run_for(60);
    }

    let cib = reunite(&mut w);

    assert_eq!((value(&cib, "counter"), w.set_aside().len()), (Some("509"), 1));
}

#[test]
fn a_node_that_is_only_far_behind_is_no_conflict() {
    let mut w = fenced_pair();
    w.fencing_works = false;
    w.crash(N1);
    w.run_for(5_000);
    confirm_off(&mut w, N1);
    for number in 0..510 {
        w.change(N2, |configuration| {
            set_property(configuration, "counter", Some(&number.to_string()))
        });
        w.run_for(60);
    }

    assert_eq!(conflict::listed(&reunite(&mut w)), []);
}

#[test]
fn a_member_that_has_acted_alone_behind_a_broken_link_joins_without_a_fencing() {
    let mut w = continued_with_fewer_rings();
    w.fencing_works = false;
    w.safety.checks_stack = false;
    w.split(&[N1]);
    w.boot(N1);
    w.run_for(3_000);
    w.stop_waiting(N1);
    w.run_for(25_000);
    assert_eq!(set(&mut w, N1, "other", "1"), Answer::Acknowledged);
    w.operations.clear();

    w.merge_all();
    w.run_for(LONG);

    assert_eq!((interruptions(&w, N2), w.troubles(), w.fencings), (vec![], vec![], 0));
}

#[test]
fn changes_that_do_not_fit_together_are_set_aside_whole() {
    let mut w = tutorial_pair("heartbeat", "Stateful");
    w.split(&[N2]);
    w.run_for(5_000);
    answer(&mut w, N1, |configuration| {
        configuration.child_or_insert("resources").retain(|resource| resource.id() != Some("b"))
    });
    add(&mut w, N2, "constraints", "<rsc_location id='home' rsc='b' node='n2' score='1'/>");
    set(&mut w, N1, "left", "1");
    set(&mut w, N2, "right", "1");

    let cib = reunite(&mut w);

    let [kept] = &w.set_aside()[..] else { panic!("{cib}") };
    let (winning, losing) =
        if value(&cib, "left").is_some() { ("left", "right") } else { ("right", "left") };
    assert_eq!(
        [value(&cib, winning), value(&cib, losing), value(kept, losing)],
        [Some("1"), None, Some("1")]
    );
}

/// The configuration that `crm configure undo` makes of the present one.
fn undone(w: &World, revision: &str) -> Element {
    let replica = w.coordinator().replica();
    let version = Version { epoch: revision.parse().unwrap(), ..Version::default() };
    let (before, after) =
        replica.revisions().around(replica.cib(), replica.chain(), version).unwrap();

    let [before, after, current] =
        [&before, &after, replica.cib()].map(|cib| cib.child("configuration").unwrap());
    merge(after, current, before).unwrap()
}

#[test]
fn what_both_sides_have_set_aside_earlier_can_still_be_applied() {
    let scenario = Scenario::new(4, Quorum::Majority, Fencing::Off);
    let mut w = Scenario { policy: "ignore", ..scenario }.build(1);
    w.rest();
    w.scatter();
    w.run_for(LONG);
    let changes = [("left", "1"), ("left", "2"), ("right", "3"), ("right", "4")];
    for (name, node) in changes {
        assert_eq!(set(&mut w, NodeId(node.parse().unwrap()), name, node), Answer::Provisional);
    }
    w.split(&[N1, N2]);
    w.run_for(LONG);

    let cib = reunite(&mut w);

    let listed = conflict::listed(&cib);
    assert_eq!(listed.len(), 2, "{listed:?}");
    let mut reachable = Vec::from_iter(listed.iter().map(|(revision, _)| undone(&w, revision)));
    reachable.push(cib.clone());
    for (name, node) in changes {
        let is_reachable = reachable.iter().any(|document| value(document, name) == Some(node));
        assert!(is_reachable, "{name}={node} is lost: {listed:?}");
    }
}

#[test]
fn a_conflict_that_either_side_has_dismissed_does_not_return() {
    for node in [N1, N2] {
        let mut w = unfenced_pair();
        w.split(&[N2]);
        w.run_for(5_000);
        set(&mut w, N1, "batch-limit", "1");
        set(&mut w, N2, "batch-limit", "2");
        assert_eq!(conflict::listed(&reunite(&mut w)).len(), 1);

        w.split(&[N2]);
        w.run_for(5_000);
        set(&mut w, N1, "left", "1");
        set(&mut w, N2, "right", "1");
        let dismiss = |configuration: &mut Element| conflict::replace(configuration, &[]);
        assert_eq!(answer(&mut w, node, dismiss), Answer::Provisional);

        assert_eq!(conflict::listed(&reunite(&mut w)), []);
    }
}

/// Both nodes are promoted, and only the new primary has recorded that.
fn split_brain(provider: &str, agent: &str) -> World {
    let mut w = tutorial_pair(provider, agent);
    assert_eq!(set(&mut w, N1, "disk-primary", "n1"), Answer::Acknowledged);
    w.split(&[N2]);
    w.run_for(5_000);
    assert_eq!(
        (primaries(&w), set(&mut w, N2, "disk-primary", "n2")),
        (vec![N1, N2], Answer::Provisional)
    );
    w
}

#[test]
fn after_a_split_brain_the_record_names_the_primary_and_the_other_copy_is_not_promoted() {
    for is_cold in [false, true] {
        let mut w = split_brain("heartbeat", "Stateful");
        if is_cold {
            power_failure(&mut w);
        }

        let cib = reunite(&mut w);

        let [primary] = primaries(&w)[..] else { panic!("{cib}") };
        let other = format!("n{}", 3 - primary.0);
        assert_eq!(
            (value(&cib, "disk-primary"), banned(&cib)),
            (Some(&*format!("n{primary}")), vec![&*other])
        );
        stop(&mut w, primary);
        w.rest();
        assert_eq!(primaries(&w), []);
    }
}

#[test]
fn the_mysql_server_that_has_taken_writes_stays_the_primary_and_the_ban_ends_by_itself() {
    for (writer, idle) in [(N1, N2), (N2, N1)] {
        let mut w = split_brain("crm", "mysql");
        w.set_own_transient(writer, "disk-position", &format!("0-1-5,0-{writer}-9"));
        w.set_own_transient(idle, "disk-position", "0-1-5");
        [N1, N2].into_iter().for_each(|node| w.set_own_transient(node, "master-disk", "1000"));
        w.run_for(1_000);

        let cib = reunite(&mut w);
        assert_eq!((primaries(&w), banned(&cib)), (vec![writer], vec![&*format!("n{idle}")]));
        assert_eq!(value(&cib, "disk-primary"), Some(&*format!("n{writer}")));

        w.set_own_transient(idle, "master-disk", "100");
        w.run_for(1_000);
        assert_eq!((banned(&reunite(&mut w)), primaries(&w)), (vec![], vec![writer]));
    }
}

#[test]
fn the_ban_on_a_drbd_copy_ends_when_it_is_in_sync() {
    let mut w = tutorial_pair("linbit", "drbd");
    answer(&mut w, N1, |configuration| {
        let name = "<instance_attributes id='disk-i'><nvpair id='disk-r' name='drbd_resource' value='r0'/></instance_attributes>";
        configuration
            .child_or_insert("resources")
            .find_id_mut("disk")
            .unwrap()
            .push(parse(name).unwrap());
    });
    w.rest();
    w.split(&[N2]);
    w.run_for(5_000);
    reunite(&mut w);

    for (peer_disk, bans) in [("DUnknown", 1), ("Inconsistent", 1), ("UpToDate", 0)] {
        let volume = serde_json::json!({"number": 0, "disk": peer_disk, "is_client": false, "replication": "Established"});
        let report = serde_json::json!({"drbd": [{
            "name": "r0",
            "primary": true,
            "volumes": [{"number": 0, "disk": "UpToDate", "is_client": false, "has_quorum": true}],
            "peers": [{"connection": "Connected", "primary": false, "volumes": [volume]}],
        }]});
        w.observe(primaries(&w)[0], &report.to_string());
        w.run_for(1_000);
        assert_eq!(banned(w.coordinator().replica().cib()).len(), bans, "{peer_disk}");
    }
}

#[test]
fn an_ordinary_failover_bans_no_copy() {
    for (fencing, policy) in [(Fencing::Power, "stop"), (Fencing::Off, "ignore")] {
        let mut w = sticky(Scenario {
            policy,
            promotable: true,
            ..Scenario::new(2, Quorum::TwoNode, fencing)
        });
        match fencing {
            Fencing::Power => w.split(&[N2]),
            _ => w.crash(N1),
        }
        w.run_for(LONG);

        assert_eq!(banned(&reunite(&mut w)), [""; 0], "{fencing:?}");
    }
}
