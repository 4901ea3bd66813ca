//! Five members with many remote nodes, each of which has ten resources.

use super::*;
use crate::simulation::large::{Stopwatch, setting};

const PER_NODE: usize = 10;

/// Each resource may run on its own node and the next one, and is probed only there.
fn configure(configuration: &mut Element, count: usize) {
    let (mut resources, mut constraints) = (String::new(), String::new());
    for node in 0..count {
        write!(resources, "<primitive id='r{node}' {CONNECTION}/>").unwrap();
        for id in (0..PER_NODE).map(|n| format!("s{node}-{n}")) {
            write!(
                resources,
                "<primitive id='{id}' {DUMMY}><operations>{}</operations></primitive>",
                monitor(&id, 30)
            )
            .unwrap();
            for (host, score) in [(node, 100), ((node + 1) % count, 50)] {
                write!(
                    constraints,
                    "<rsc_location id='{id}-r{host}' rsc='{id}' node='r{host}' score='{score}' \
                     resource-discovery='exclusive'/>"
                )
                .unwrap();
            }
        }
    }
    add(configuration, "resources", &resources);
    add(configuration, "constraints", &constraints);
}

/// Runs until `is_done` and the cluster is idle, and prints how long that took.
fn phase(w: &mut World, name: &str, is_done: impl Fn(&World) -> bool) {
    let (watch, plans, own) = (Stopwatch::start(), w.plans, w.meter.read());
    w.run_while(3_600_000, |w| !is_done(w));
    assert!(is_done(w), "{name}: {:?}", w.troubles());
    w.rest();
    println!(
        "{name}: {} plans, {:.2?} in the daemons, {:.2?} with the simulator",
        w.plans - plans,
        w.meter.read() - own,
        watch.elapsed()
    );
}

fn fail_over(count: usize) {
    let mut w = World::new(5, 2);
    w.compares_every = setting("SIM_COMPARE_EVERY", count.div_ceil(10));
    (1..=5).for_each(|n| w.boot(NodeId(n)));
    w.merge_all();
    w.rest();
    w.configure(DEVICE, true);
    (0..count).for_each(|node| w.add_host(&format!("r{node}"), None));
    w.change(NodeId(1), |configuration| configure(configuration, count));
    let is_home = |w: &World| w.remotes.hosts.values().all(|host| host.services.len() == PER_NODE);
    phase(&mut w, "start", is_home);
    // Two probes and a start each, and at most one move while the nodes come up.
    let (operations, resources) = (w.remotes.operations, (count * PER_NODE) as u64);
    assert!(operations <= 5 * resources, "{operations} operations for {resources} resources");

    w.on_host("r0", "it crashes", |host, _| host.crash());
    phase(&mut w, "a remote host fails", |w| w.remotes.hosts["r1"].services.len() == 2 * PER_NODE);
    phase(&mut w, "it returns", is_home);

    let (victim, starts) = (w.remotes.holders("r1")[0], w.starts("s1-0"));
    let held: Vec<String> = w
        .remotes
        .hosts
        .keys()
        .filter(|name| w.remotes.holders(name) == [victim])
        .cloned()
        .collect();
    w.crash(victim);
    phase(&mut w, "a member fails", |w| {
        w.fenced.contains(&victim) && w.remotes.connections() == count
    });
    assert!(held.len() >= count / 10 && is_home(&w), "{} connections have moved", held.len());
    assert_eq!((w.starts("s1-0"), w.remotes.fencings), (starts, 1));
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status
        .lines()
        .filter(|line| line.starts_with("VmHWM"))
        .for_each(|line| println!("all five members: {line}"));
}

#[test]
fn ten_remote_nodes_fail_over() {
    fail_over(10);
}

/// `SIM_REMOTES` chooses another number, and `SIM_COMPARE_EVERY` sets [`World::compares_every`].
#[test]
#[ignore = "a benchmark"]
fn a_thousand_remote_nodes_fail_over() {
    fail_over(setting("SIM_REMOTES", 1_000));
}
