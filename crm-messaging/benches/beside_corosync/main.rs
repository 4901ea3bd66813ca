//! Ordered, encrypted messages between three nodes in network namespaces: ours beside corosync's.
//!
//! `cargo bench -p crm-messaging --bench beside_corosync [-- ROUNDS]`, as root. Needs `ip`, `unshare`,
//! a C compiler and corosync; without the latter two, only ours is measured. Both run with the times and
//! the cipher that they have by default (corosync: aes256 and sha256, as pcs sets it up), one after the
//! other, and the median of the rounds counts. Nothing outside of the namespaces is touched.
// A program for people; what fails here ends it.
#![allow(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)]

mod corosync;
mod node;
mod ours;

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use node::{NODES, Node};

const SIZES: [usize; 4] = [64, 1024, 8192, 65_536];
const SECONDS: f64 = 1.5;
/// Nodes that have just met are not idle yet.
const SETTLE: Duration = Duration::from_secs(2);
const IDLE: Duration = Duration::from_secs(10);
/// Another node sends so much while the time to the own delivery is taken.
const LOAD: &str = "steady 1024 5000 3";

/// A switch and a cable to each node.
const NETWORK: &str =
    "mount -t tmpfs none /run && ip link add br0 type bridge && ip link set br0 up
for node in 1 2 3; do
    ip netns add n$node && ip link add v$node type veth peer name eth0 netns n$node &&
    ip link set v$node master br0 up && ip -n n$node link set lo up &&
    ip -n n$node address add 10.77.0.$node/24 dev eth0 && ip -n n$node link set eth0 up || exit 1
done";

/// Everything measured, by its name.
type Figures = BTreeMap<String, Vec<f64>>;

fn main() {
    let words: Vec<String> = std::env::args().skip(1).filter(|w| !w.starts_with("--")).collect();
    match words.first().map(String::as_str) {
        Some("node") => ours::run(&words[1..]),
        Some("room") => compare(words.get(1).and_then(|rounds| rounds.parse().ok()).unwrap_or(3)),
        _ => {
            let room = ["-m", "-n", "-p", "-f", "--kill-child", "--mount-proc"];
            let program = std::env::current_exe().unwrap();
            let error =
                Command::new("unshare").args(room).arg(program).arg("room").args(words).exec();
            panic!("cannot run unshare: {error}");
        }
    }
}

fn compare(rounds: usize) {
    let made = Command::new("sh").args(["-c", NETWORK]).status().unwrap();
    assert!(made.success(), "no network namespaces: run this as root, with iproute2 installed");
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("{rounds} rounds, load of the machine at the start: {}", load.trim());
    let dir = tempfile::tempdir().unwrap();
    let peer = corosync::prepare(dir.path());
    if let Err(why) = &peer {
        println!("without corosync: {why}");
    }
    let (mut crm, mut theirs) = (Figures::new(), Figures::new());
    for _ in 0..rounds {
        if peer.is_ok() {
            measure(corosync::start(dir.path()), &mut theirs);
        }
        measure(ours::start(dir.path()), &mut crm);
    }
    print(&crm, &theirs);
}

fn measure(mut nodes: Vec<Node>, figures: &mut Figures) {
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
