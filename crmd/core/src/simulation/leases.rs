//! Leases without fencing: the order of stops, their time, and the resources that are not stopped (R1, R5, R6, R8).

use crm_api::proto;
use crm_core::cib::{Element, parse};

use super::*;
use crate::controller::Request;

pub(super) const N1: NodeId = NodeId(1);
pub(super) const N2: NodeId = NodeId(2);
pub(super) const N3: NodeId = NodeId(3);

pub(super) fn primitive(id: &str) -> String {
    format!("<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'/>")
}

pub(super) fn prefers(resource: &str, node: NodeId) -> String {
    format!("<rsc_location id='{resource}-home' rsc='{resource}' node='n{node}' score='100'/>")
}

/// A cluster at rest with this configuration. Two nodes use `two_node`.
pub(super) fn cluster(nodes: u32, fencing: bool, resources: &str, constraints: &str) -> World {
    let mut w = World::new(nodes, 2);
    w.two_node = nodes == 2;
    (1..=nodes).for_each(|n| w.boot(NodeId(n)));
    w.merge_all();
    w.rest();
    w.configure(if fencing { DEVICE } else { "" }, fencing);
    w.rest();
    let resources =
        format!("<resources>{resources}{}</resources>", if fencing { DEVICE } else { "" });
    edit(&mut w, N1, |configuration| {
        *configuration.child_or_insert("resources") = parse(&resources).unwrap();
        *configuration.child_or_insert("constraints") =
            parse(&format!("<constraints>{constraints}</constraints>")).unwrap();
    });
    w.rest();
    w
}

fn edit(w: &mut World, node: NodeId, change: impl FnOnce(&mut Element)) {
    let id = w.change(node, change);
    w.run_for(100);
    assert!(w.acknowledged(id));
}

/// Sets a name and value in the set `tag` of the element `owner`.
fn set(w: &mut World, node: NodeId, (owner, tag): (&str, &str), name: &str, value: &str) {
    edit(w, node, |configuration| {
        let element = configuration.find_id_mut(owner).unwrap();
        let set = if element.name() == tag { element } else { element.child_or_insert(tag) };
        if set.id().is_none() {
            set.set_attr("id", format!("set-{owner}"));
        }
        set.retain(|pair| pair.attr("name") != Some(name));
        let pair = Element::new("nvpair").with("id", format!("set-{owner}-{name}"));
        set.push(pair.with("name", name).with("value", value));
    });
}

fn set_property(w: &mut World, node: NodeId, name: &str, value: &str) {
    set(w, node, ("cib-bootstrap-options", "cluster_property_set"), name, value);
}

/// Three nodes. On `home`, `db` runs on `fs`, which needs `drbd` promoted; `vip` is independent.
fn stack(home: NodeId) -> World {
    let resources = format!(
        "<clone id='drbd-clone'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>\
         {}</clone><group id='stack'>{}{}</group>\
         <primitive id='vip' class='ocf' provider='heartbeat' type='Dummy'>\
         <operations><op id='vip-monitor' name='monitor' interval='10s'/></operations></primitive>",
        primitive("drbd"),
        primitive("fs"),
        primitive("db")
    );
    let constraints = format!(
        "<rsc_location id='anywhere' rsc='drbd-clone'><rule id='r' role='Promoted' score='10'>\
         <expression id='e' attribute='#uname' operation='defined'/></rule></rsc_location>\
         <rsc_location id='home' rsc='drbd-clone'><rule id='r2' role='Promoted' score='100'>\
         <expression id='e2' attribute='#uname' operation='eq' value='n{home}'/></rule></rsc_location>\
         <rsc_colocation id='with' rsc='stack' with-rsc='drbd-clone' with-rsc-role='Promoted' score='INFINITY'/>\
         <rsc_order id='after' first='drbd-clone' first-action='promote' then='stack' then-action='start'/>{}",
        prefers("vip", home)
    );
    let mut w = cluster(3, false, &resources, &constraints);
    assert_eq!((w.runs_where("db"), w.runs_where("vip")), (vec![home], vec![home]));
    w.operations.clear();
    w
}

/// When an operation was first begun on one of the nodes.
fn began(w: &World, nodes: &[NodeId], operation: &str) -> Option<u64> {
    let is = |(_, node, name): &&(u64, NodeId, String)| nodes.contains(node) && name == operation;
    w.operations.iter().find(is).map(|(at, ..)| *at)
}

/// The operations that have changed a resource, in the order in which they first began.
pub(super) fn changes(w: &World, nodes: &[NodeId]) -> Vec<String> {
    let mut all = Vec::new();
    for (_, node, name) in &w.operations {
        if nodes.contains(node)
            && !name.starts_with("monitor")
            && !name.ends_with(" fence")
            && !all.contains(name)
        {
            all.push(name.clone());
        }
    }
    all
}

fn others(node: NodeId) -> Vec<NodeId> {
    [N1, N2, N3].into_iter().filter(|other| *other != node).collect()
}

fn assert_stopped_in_order(w: &World, node: NodeId) {
    let mut steps = changes(w, &[node]);
    steps.retain(|step| step != "stop vip");
    assert_eq!(steps, ["stop db", "stop fs", "demote drbd", "stop drbd"]);
    assert_eq!(w.runs_on(node), [""; 0]);
}

#[test]
fn stops_follow_the_constraints_when_they_outlast_the_lease() {
    for (home, policy) in
        [(N1, "stop"), (N3, "stop"), (N2, "freeze"), (N1, "demote"), (N3, "suicide")]
    {
        let mut w = stack(home);
        set_property(&mut w, home, "no-quorum-policy", policy);
        (w.slow_stop, w.twice) = (Some(("db", 4_000)), Some(Vec::new()));
        let cut = w.time();
        w.split(&[home]);
        w.run_for(20_000);
        assert_stopped_in_order(&w, home);
        assert!(began(&w, &[home], "stop fs") >= Some(cut + 4_000), "{policy}");
        assert!(began(&w, &[home], "stop vip") < Some(cut + 100), "{policy}");
        w.merge_all();
        w.rest();
        w.all_run_once(&["db", "fs", "vip"]);
    }
}

#[test]
fn a_node_without_a_plan_stops_in_order_and_early_in_its_lease() {
    let mut w = stack(N1);
    set_property(&mut w, N1, "quorum-lease", "10s");
    (w.slow_stop, w.slow_plan) = (Some(("db", 8_000)), 60_000);
    w.split(&[N1]);
    w.run_for(9_000);
    assert_stopped_in_order(&w, N1);
}

#[test]
fn the_supervisor_and_a_new_daemon_stop_in_order() {
    let faults: [fn(&mut World); 3] = [
        |w| w.kill_only_the_daemon(N1),
        |w| w.restart_alone(N1),
        |w| {
            w.hang(N1);
            w.split(&[N1]);
        },
    ];
    for fault in faults {
        let mut w = stack(N1);
        set_property(&mut w, N1, "quorum-lease", "2s");
        // The new daemon goes by what its predecessor has saved, not by probes.
        w.slow_plan = 1_000;
        fault(&mut w);
        w.run_for(10_000);
        assert_stopped_in_order(&w, N1);
        w.all_run_once(&["db", "fs", "vip"]);
    }
}

#[test]
fn recovery_starts_when_the_lease_ends() {
    for (home, lease, ms) in [(N1, "500ms", 500), (N2, "500ms", 500), (N2, "30s", 30_000)] {
        let mut w = stack(home);
        set_property(&mut w, home, "quorum-lease", lease);
        let crash = w.time();
        w.crash(home);
        w.rest();
        let delay = began(&w, &others(home), "start vip").unwrap() - crash;
        assert!((ms + 500..ms + 600).contains(&delay), "{delay} ms with a lease of {lease}");
    }
}

#[test]
fn no_lease_is_awaited_when_quorum_is_ignored() {
    let mut w = stack(N1);
    set_property(&mut w, N1, "no-quorum-policy", "ignore");
    let crash = w.time();
    w.crash(N1);
    w.rest();
    let delay = began(&w, &others(N1), "start vip").unwrap() - crash;
    assert!(delay < 500, "{delay} ms");
}

#[test]
fn a_lower_lease_does_not_apply_to_a_node_that_is_cut_off() {
    for others_restart in [false, true] {
        let mut w = stack(N1);
        set_property(&mut w, N1, "quorum-lease", "30s");
        w.slow_stop = Some(("db", 25_000));
        w.split(&[N1]);
        w.run_for(100);
        set_property(&mut w, N2, "quorum-lease", "1s");
        if others_restart {
            reboot(&mut w, &[N2, N3]);
        }
        w.run_for(60_000);
        assert_ne!(w.location("db"), N1);
    }
}

fn reboot(w: &mut World, nodes: &[NodeId]) {
    nodes.iter().for_each(|node| w.crash(*node));
    nodes.iter().for_each(|node| w.boot(*node));
    w.meet(nodes);
}

type Switch = fn(&mut World, NodeId, bool);

/// The ways to make the whole stack on the first node unmanaged, through a client of any node.
const UNMANAGE: [Switch; 4] = [
    |w, at, on| set_property(w, at, "maintenance-mode", &on.to_string()),
    |w, at, on| set(w, at, ("1", "instance_attributes"), "maintenance", &on.to_string()),
    |w, at, on| {
        for id in ["stack", "drbd-clone", "vip"] {
            set(w, at, (id, "meta_attributes"), "maintenance", &on.to_string());
        }
    },
    |w, at, on| {
        for id in ["fs", "db", "drbd", "vip"] {
            set(w, at, (id, "meta_attributes"), "is-managed", &(!on).to_string());
        }
    },
];

fn assert_untouched(w: &World) {
    assert_eq!(changes(w, &[N1]), [""; 0]);
    let moved = ["start db", "start fs", "start vip", "promote drbd"];
    assert!(
        !changes(w, &[N2, N3]).iter().any(|step| moved.contains(&&**step)),
        "{:?}",
        w.operations
    );
}

#[test]
fn unmanaged_resources_are_neither_stopped_without_quorum_nor_started_elsewhere() {
    for (unmanage, others_reboot) in UNMANAGE.into_iter().zip([true, false, false, true]) {
        let mut w = stack(N1);
        unmanage(&mut w, N2, true);
        w.split(&[N1]);
        w.run_for(10_000);
        if others_reboot {
            reboot(&mut w, &[N2, N3]);
            w.run_for(5_000);
        }
        w.clean_up(N2, "", false);
        unmanage(&mut w, N2, false);
        w.run_for(60_000);
        assert_untouched(&w);
        let warns =
            |trouble: &String| trouble.starts_with("db, drbd, fs, vip may still be running");
        assert!(w.troubles().iter().any(warns), "{:?}", w.troubles());
        w.merge_all();
        w.rest();
        assert_untouched(&w);
        assert!(!w.troubles().iter().any(warns));
    }
}

#[test]
fn managed_resources_fail_over_beside_a_held_one_which_follows_after_a_confirmation() {
    let mut w = stack(N1);
    set(&mut w, N1, ("vip", "meta_attributes"), "is-managed", "false");
    w.split(&[N1]);
    w.rest();
    assert_ne!(w.location("db"), N1);
    set(&mut w, N2, ("vip", "meta_attributes"), "is-managed", "true");
    edit(&mut w, N2, |c| c.child_or_insert("resources").push(parse(&primitive("new")).unwrap()));
    w.rest();
    assert_eq!((w.runs_where("vip"), w.running("new")), (vec![N1], 1));
    w.crash(N1);
    w.confirm_off(N1);
    w.rest();
    w.all_run_once(&["db", "vip"]);
}

#[test]
fn transient_maintenance_of_a_node_counts() {
    let mut w = stack(N1);
    w.set_transient(N2, "maintenance", "true");
    w.run_for(100);
    w.split(&[N1]);
    w.run_for(10_000);
    assert_untouched(&w);
}

#[test]
fn daemons_stop_start_and_fail_under_unmanaged_resources() {
    let stop = |w: &mut World, nodes: &[NodeId]| {
        for node in nodes {
            w.maintenance = true;
            w.stop(*node);
            w.run_for(3_000);
            assert!(!w.is_up(*node));
        }
    };
    for fault in 0..5 {
        let mut w = stack(N1);
        UNMANAGE[0](&mut w, N1, true);
        match fault {
            0 => stop(&mut w, &[N3, N2]),
            1 => {
                stop(&mut w, &[N1, N2, N3]);
                w.boot(N1);
            }
            2 => w.kill_only_the_daemon(N1),
            3 => w.restart_alone(N1),
            _ => {
                w.hang(N1);
                w.split(&[N1]);
            }
        }
        w.run_for(30_000);
        assert_untouched(&w);
    }
}

/// Whichever side has the commit, the other side must not act on a different assumption.
#[test]
fn maintenance_that_changes_during_a_partition_leads_to_nothing_twice() {
    for (was_on, steps) in [false, true].into_iter().flat_map(|on| (0..6).map(move |n| (on, n))) {
        let mut w = cluster(3, false, &primitive("db"), &prefers("db", N1));
        UNMANAGE[0](&mut w, N1, was_on);
        let node = if was_on { N2 } else { N1 };
        w.change(node, |configuration| {
            let pair = configuration.find_id_mut("set-cib-bootstrap-options-maintenance-mode");
            pair.unwrap().set_attr("value", (!was_on).to_string());
        });
        (0..steps).for_each(|_| w.pass_one_message());
        w.cut_off_unheard(N1);
        w.run_for(5_000);
        UNMANAGE[0](&mut w, N2, false);
        w.run_for(5_000);
        assert!(w.running("db") <= 1);
        w.merge_all();
        w.rest();
        w.all_run_once(&["db"]);
    }
}

#[test]
fn a_failed_stop_blocks_the_stack_until_a_confirmation_or_a_cleanup() {
    for confirms in [true, false] {
        let mut w = stack(N1);
        w.broken_stop = Some("db");
        set(&mut w, N2, ("1", "instance_attributes"), "standby", "on");
        w.rest();
        w.stop(N1);
        w.run_for(2_000);
        w.split(&[N1]);
        w.run_for(60_000);
        assert_eq!(w.runs_on(N1), ["db", "drbd", "fs"]);
        assert_eq!(changes(&w, &[N2, N3]), ["start vip"]);
        assert!(w.troubles().iter().any(|t| t.contains("a stop failed")), "{:?}", w.troubles());
        w.crash(N1);
        if confirms {
            w.confirm_off(N1);
        } else {
            let cleanup = proto::CleanupRequest {
                resource: "db".into(),
                failed_only: true,
                ..Default::default()
            };
            w.request(N2, Request::Cleanup(cleanup));
        }
        w.rest();
        w.all_run_once(&["db", "fs", "vip"]);
    }
}

#[test]
fn two_nodes_plan_nothing_for_a_node_that_awaits_confirmation() {
    let mut w = cluster(2, false, PRIMITIVES, &prefers("a", N2));
    w.crash(N2);
    w.run_for(2_000);
    let plans = w.plans;
    w.run_for(60_000);
    assert_eq!(w.plans, plans);
}
