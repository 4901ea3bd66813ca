//! Ordered, encrypted messages between three hosts of the peers lab: ours beside Corosync's.
//!
//! `cargo xtask bench beside_corosync [ROUNDS]`, as root. Without Corosync, only ours is measured. Both run with the
//! times and the cipher that they have by default (Corosync: aes256 and sha256, as pcs sets it up), one after the
//! other, and the median of the rounds counts.
// A program for people; what fails here ends it.
#![allow(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)]

mod corosync;
mod node;
mod ours;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_bench::peers::Lab;
use node::{NODES, Node};

const SIZES: [usize; 4] = [64, 1024, 8192, 65_536];
const SECONDS: f64 = 1.5;
/// Nodes that have just met are not idle yet.
const SETTLE: Duration = Duration::from_secs(2);
const IDLE: Duration = Duration::from_secs(10);
/// Another node sends so much while the time to the own delivery is taken.
const LOAD: &str = "steady 1024 5000 3";

/// Everything measured, by its name.
type Figures = BTreeMap<String, Vec<f64>>;

fn main() {
    let words = crm_bench::words();
    match words.first().map(String::as_str) {
        Some("node") => ours::run(&words[1..]),
        Some(rounds) => compare(rounds.parse().expect("the argument is a number of rounds")),
        None => compare(3),
    }
}

fn compare(rounds: usize) {
    println!("{rounds} rounds, load of the machine at the start: {}", crm_bench::load());
    // The hosts have their own /tmp.
    let dir = tempfile::tempdir_in("/var/tmp").unwrap();
    let peer = corosync::prepare(dir.path());
    if let Err(why) = &peer {
        println!("without corosync: {why}");
    }
    let (mut crm, mut theirs) = (Figures::new(), Figures::new());
    for _ in 0..rounds {
        if peer.is_ok() {
            measure(|lab| corosync::start(lab, dir.path()), &mut theirs);
        }
        measure(ours::start, &mut crm);
    }
    print(&crm, &theirs);
}

fn measure(start: impl Fn(&Lab) -> Vec<Node>, figures: &mut Figures) {
    let lab = Lab::up(NODES);
    let mut nodes = start(&lab);
    nodes.iter_mut().for_each(Node::until_ready);
    let mut note = |name: String, value: f64| figures.entry(name).or_default().push(value);
    std::thread::sleep(SETTLE);
    let before: Vec<Duration> = nodes.iter().map(Node::processor_time).collect();
    std::thread::sleep(IDLE);
    let used = nodes.iter().zip(before).map(|(node, before)| node.processor_time() - before);
    let used = used.max().unwrap().as_secs_f64() / IDLE.as_secs_f64();
    note("g idle, % of a core".into(), used * 100.0);
    for loaded in [false, true] {
        let [first, second, ..] = &mut nodes[..] else { return };
        if loaded {
            second.tell(LOAD);
            std::thread::sleep(Duration::from_millis(300));
        }
        let times = first.ask("latency 64 1500");
        let (state, mark) = if loaded { ("loaded", "f") } else { ("idle", "e") };
        note(format!("{mark} own delivery, {state}, p50, µs"), times[0]);
        note(format!("{mark} own delivery, {state}, p99, µs"), times[1]);
        if loaded {
            second.answer();
        }
    }
    for (place, size) in SIZES.into_iter().enumerate() {
        for senders in [1, NODES] {
            let senders = &mut nodes[..senders];
            senders.iter_mut().for_each(|node| node.tell(&format!("flood {size} {SECONDS}")));
            let rate = senders.iter_mut().map(|node| node.answer()[0]).sum();
            note(format!("{place} messages/s of {size} B, {} sending", senders.len()), rate);
            // Everybody has caught up when it answers.
            nodes.iter_mut().for_each(|node| _ = node.ask("count"));
        }
    }
}

fn print(crm: &Figures, theirs: &Figures) {
    println!("\n| what | crm | corosync | |\n| --- | --- | --- | --- |");
    let median = |figures: &Figures, name: &str| {
        let mut values = figures.get(name)?.clone();
        values.sort_by(f64::total_cmp);
        Some(values[values.len() / 2])
    };
    for name in crm.keys() {
        let (ours, other) = (median(crm, name).unwrap(), median(theirs, name));
        let digits = if ours < 10.0 { 2 } else { 0 };
        let beside = other.map_or("-".into(), |other| format!("{other:.digits$}"));
        let more = name.contains("messages/s");
        let factor = other.map(|other| if more { ours / other } else { other / ours });
        let better = factor.map_or(String::new(), |factor| {
            format!("{factor:.1} times {}", if more { "as many" } else { "less" })
        });
        // The first letters only sort.
        println!("| {} | {ours:.digits$} | {beside} | {better} |", &name[2..]);
    }
}
