//! Whole clusters: up to nine complete nodes with the real ring, controller, scheduler and storage code live through
//! random trouble, while clients and administrators go on working.
//!
//! The world checks its invariants after every step. Whoever has a quorum makes progress while a fault lasts, and
//! after all is healed the cluster comes to rest within a bound, with everything running once and everything kept
//! that was acknowledged.

use crm_core::cib::{Element, parse};

use super::many::many;
use super::*;

/// What came of the requests of clients.
#[derive(Default)]
struct Clients {
    /// Requests that set an attribute of this name.
    asked: Vec<(u64, String)>,
}

fn any(w: &mut World, count: u32) -> NodeId {
    NodeId(1 + u32::try_from(w.random(u64::from(count))).unwrap())
}

/// A quarter of all clusters has no fencing.
fn fences(seed: u64) -> bool {
    !seed.is_multiple_of(4)
}

/// A complete cluster that has come to rest with its services.
fn cluster(seed: u64) -> (World, u32) {
    let fencing = fences(seed);
    let count = [3, 5, 3, 4, 7, 3, 5, 9, 4, 3][usize::try_from(seed / 4 % 10).unwrap()];
    let mut w = World::whole(count, seed);
    w.kills_agents = true;
    (1..=count).for_each(|n| w.boot(NodeId(n)));
    w.rest();
    let device = if fencing { DEVICE } else { "" };
    w.configure(&format!("{PRIMITIVES}{device}"), fencing);
    w.rest();
    (w, count)
}

/// What somebody does whose cluster is in trouble.
fn work(w: &mut World, count: u32, clients: &mut Clients) {
    let Some(node) = w.any_up() else { return };
    let about = format!("n{}", any(w, count));
    match w.random(10) {
        0..=2 => {
            let name = format!("k{}", clients.asked.len());
            clients.asked.push((w.set_permanent(node, &name), name));
        }
        3 => {
            let value = w.random(1000).to_string();
            w.set_transient(node, "load", &value);
        }
        // An administrator moves a service, or takes that back.
        4 => _ = w.change(node, |configuration| {
            let constraints = configuration.child_or_insert("constraints");
            let before = constraints.children().count();
            constraints.retain(|c| c.id() != Some("cli-prefer-b"));
            if before == 0 {
                let text = format!(
                    "<rsc_location id='cli-prefer-b' rsc='b' role='Started' node='{about}' score='INFINITY'/>"
                );
                constraints.push(parse(&text).unwrap());
            }
        }),
        // Puts a node to standby, or back.
        5 => _ = w.change(node, |configuration| standby(configuration, &about)),
        // Gives a service another parameter.
        6 => {
            let value = w.random(3).to_string();
            _ = w.change(node, |configuration| parameter(configuration, &value));
        }
        7 => w.clean_up(node, "", true),
        8 => w.reload(node),
        // Upgrades a node: its daemon is back in a moment.
        _ => w.announce_restart(node),
    }
}

fn standby(configuration: &mut Element, name: &str) {
    let is = |node: &Element| node.attr("uname") == Some(name);
    let Some(node) = configuration.child_mut("nodes").and_then(|all| all.find_child_mut(is)) else {
        return;
    };
    let id = node.id().unwrap_or_default().to_string();
    let was = node.position(|set| set.id().is_some_and(|set| set.starts_with("standby-")));
    node.retain(|set| set.id().is_none_or(|set| !set.starts_with("standby-")));
    if was.is_none() {
        let text = format!(
            "<instance_attributes id='standby-{id}'><nvpair id='standby-{id}-x' name='standby' value='on'/>\
             </instance_attributes>"
        );
        node.push(parse(&text).unwrap());
    }
}

fn parameter(configuration: &mut Element, value: &str) {
    let resources = configuration.child_mut("resources");
    let Some(a) = resources.and_then(|all| all.find_child_mut(|r| r.id() == Some("a"))) else {
        return;
    };
    a.retain(|child| child.name() != "instance_attributes");
    let text = format!(
        "<instance_attributes id='a-i'><nvpair id='a-i-state' name='state' value='/run/{value}'/>\
         </instance_attributes>"
    );
    let set = parse(&text).unwrap();
    a.nodes_mut().insert(0, crm_core::cib::Child::Element(std::sync::Arc::new(set)));
}

/// One more fault, or the end of one.
fn fault(w: &mut World, count: u32, seed: u64) {
    let node = any(w, count);
    match w.random(12) {
        11 => lose_and_strike(w, node),
        9 => {
            let time = w.random(8_000);
            w.stall_disk(node, time);
        }
        10 if w.random(2) == 0 => w.broken_start = w.broken_start.xor(Some("c")),
        10 => w.lying_monitor = w.lying_monitor.xor(Some("a")),
        // An agent cannot stop its service. Without fencing nobody else can.
        8 if fences(seed) => w.broken_stop = if w.broken_stop.is_some() { None } else { Some("b") },
        0 => {
            let time = 1 + w.random(8_000);
            w.stop_process(node, time);
        }
        1 => {
            let (loss, duplicates, slowest) = (w.random(20), w.random(20), 100 + w.random(20_000));
            w.disturb(loss, duplicates, slowest);
        }
        2 => w.disturb(0, 0, 150),
        3 => w.start_all(),
        _ => w.trouble(),
    }
}

/// A node is cut off, and its daemon fails at about the time when it has to stop its services. Faults that do not know
/// of each other hardly ever meet in so short a time.
fn lose_and_strike(w: &mut World, node: NodeId) {
    w.split(&[node]);
    if w.random(2) == 0 {
        w.restart_daemon(node);
    }
    let pause = w.random(1_000);
    w.run_for(pause);
    if !w.is_up(node) {
        return;
    }
    match w.random(3) {
        0 => w.hang(node),
        1 => {
            let time = 1 + w.random(3_000);
            w.stop_process(node, time);
        }
        _ => w.restart_daemon(node),
    }
}

/// Whoever has had a quorum and working machines for a while acknowledges a commit.
fn progresses(w: &mut World) {
    // A daemon that hung may have been started again a moment ago.
    let mut healthy = 0;
    for _ in 0..60 {
        w.run_for(500);
        healthy = if w.healthy_majority().is_some() { healthy + 1 } else { 0 };
        if healthy == 24 {
            break;
        }
    }
    let Some(node) = w.healthy_majority().filter(|_| healthy == 24) else { return };
    let id = w.set_permanent(node, "progress");
    w.run_for(3_000);
    if w.healthy_majority().is_some() && w.is_up(node) {
        let states = w.states();
        assert!(w.acknowledged(id), "no progress: {:?}; {states:?}", w.answers.get(&id));
    }
}

pub fn life(seed: u64) {
    let (mut w, count) = cluster(seed);
    w.is_harsh = true;
    w.clocks_jump = w.random(4) == 0;
    let mut clients = Clients::default();
    for round in 0..10 {
        work(&mut w, count, &mut clients);
        fault(&mut w, count, seed);
        let pause = w.random(2_500);
        w.run_for(pause);
        if round == 6 && w.random(4) == 0 {
            progresses(&mut w);
        }
    }
    w.heal();
    w.rest();
    if w.count_up() * 2 <= count as usize {
        // Devices that were still at work have switched so many off.
        w.heal();
        w.rest();
    }
    // What was banned, moved and put to standby is as it was.
    let node = w.coordinator().settings.local;
    w.clean_up(node, "", false);
    w.rest();
    let mut configuration = w.coordinator().replica().cib().child("configuration").unwrap().clone();
    configuration.child_or_insert("constraints").retain(|_| false);
    for node in configuration.child_mut("nodes").unwrap().children_mut() {
        node.retain(|set| set.id().is_none_or(|set| !set.starts_with("standby-")));
    }
    w.commit(configuration.to_string());
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
    w.fencing_is_recorded_once();
    assert!(w.coordinator().state_reply().idle, "D7");
    let lost: Vec<_> = clients
        .asked
        .iter()
        .filter(|(id, name)| w.acknowledged(*id) && w.who_has(name).len() < w.count_up())
        .collect();
    assert!(lost.is_empty(), "C1: acknowledged and lost: {lost:?}");
}

/// The others still count the daemon before it as a member, and must not take its leave for a clean stop of the node.
#[test]
fn a_daemon_that_has_just_started_may_restart_again() {
    for seed in 0..8 {
        let (mut w, _) = cluster(seed);
        let node = w.location("b");
        w.restart_alone(node);
        w.run_for(seed);
        w.announce_restart(node);
        w.heal();
        w.rest();
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

/// `SEED_FROM` and `SEED_TO` choose other seeds, `SIM_SECONDS` fresh ones; `SIM_TRACE` tells what happens.
#[test]
fn whole_clusters_survive_whatever_happens() {
    many(9_000_000..9_000_024, life);
}
