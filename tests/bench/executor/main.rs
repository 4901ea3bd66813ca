//! What running agents costs: `cargo xtask bench executor`.
//!
//! Prints our own processor time for an operation beyond that of the agent and for 500 monitors a
//! second, beside what starting and reaping as many programs takes in the same run and beside
//! Pacemaker's executor where it is installed (as root). Then it measures
//! a monitor of our IPaddr2 beside the shell agent of resource-agents where that is installed, and
//! the time from a monitor's exit to what the coordinator decides (as root).
//!
//! The arguments choose: `operations`, `monitors` (of these, with a number, one rate), `agents`,
//! `decisions`, `no-peer`.

// A program for people to read; what fails here ends it.
#![allow(clippy::print_stdout, clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crm_lrm::operation::{AgentName, Operation, OperationResult};
use crm_lrm::{AgentPaths, Lrm, LrmConfig};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use tokio::sync::mpsc;

mod decision;
mod peer_executor;

use peer_executor::{PeerExecutor, Span};

const SPAWNS: u32 = 2000;
/// Monitors a second. Pacemaker's executor does not come as far as the last of them everywhere.
const RATES: [u32; 3] = [50, 100, 500];
const SECONDS: u32 = 10;
/// Threads that start programs, for comparison: one comes not as far as the last of these rates.
const SPAWNERS: u32 = 5;
/// The phases of the first interval pass.
const SETTLE: Duration = Duration::from_secs(2);

/// Processor time of us, or of our children that have ended.
fn used(who: UsageWho) -> Duration {
    let usage = getrusage(who).unwrap();
    let microseconds =
        usage.user_time().num_microseconds() + usage.system_time().num_microseconds();
    Duration::from_micros(microseconds.try_into().unwrap())
}

/// Runs something and says what it cost us, what it cost the children, and how long it took.
fn cost<T>(work: impl FnOnce() -> T) -> (Duration, Duration, Duration, T) {
    let before = (used(UsageWho::RUSAGE_SELF), used(UsageWho::RUSAGE_CHILDREN), Instant::now());
    let outcome = work();
    let own = used(UsageWho::RUSAGE_SELF) - before.0;
    let children = used(UsageWho::RUSAGE_CHILDREN) - before.1;
    (own, children, before.2.elapsed(), outcome)
}

fn main() {
    let words = crm_bench::words();
    let parts = ["operations", "monitors", "agents", "decisions"];
    let all = !words.iter().any(|word| parts.contains(&word.as_str()));
    let wanted = |part: &str| all || words.iter().any(|word| word == part);
    println!("load of the machine: {}", crm_bench::load());
    if wanted("operations") || wanted("monitors") {
        let rates: Vec<u32> = words.iter().filter_map(|word| word.parse().ok()).collect();
        let rates = if rates.is_empty() { &RATES[..] } else { &rates };
        executors(&wanted, rates, words.iter().any(|word| word == "no-peer"));
    }
    if wanted("agents") {
        agent("IPaddr2 of ours", &[&crm_bench::executable(), "agent", "crm", "IPaddr2", "monitor"]);
        let shell = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2";
        if Path::new(shell).exists() {
            agent("IPaddr2 of the shell", &[shell, "monitor"]);
        }
    }
    if wanted("decisions") {
        decision::measure();
    }
}

/// Our executor, and Pacemaker's beside it.
fn executors(wanted: &dyn Fn(&str) -> bool, rates: &[u32], alone: bool) {
    let root = tempfile::tempdir().unwrap();
    let agents = root.path().join("ocf/resource.d");
    std::fs::create_dir_all(agents.join("bench")).unwrap();
    std::os::unix::fs::symlink("/bin/true", agents.join("bench/True")).unwrap();
    let peer = if alone { Err("not asked for".into()) } else { PeerExecutor::start() };
    let mut peer = match peer {
        Ok(peer) => Some(peer),
        Err(reason) => {
            println!("not beside Pacemaker's executor: {reason}");
            None
        }
    };
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    if wanted("operations") {
        spawn_alone();
        let own = runtime.block_on(async {
            let (lrm, results) = executor(root.path());
            operations(&lrm, results).await
        });
        if let Some(peer) = &mut peer {
            let before = peer.used().unwrap();
            peer.ask(&format!("operations {SPAWNS}")).unwrap();
            let span = peer.since(before).unwrap();
            report("  the same with Pacemaker's", SPAWNS, span.own, span.agents, span.wall);
            ratio(own, span.own);
        }
    }
    for &rate in rates {
        if !wanted("monitors") {
            break;
        }
        let alone = spawns(rate);
        let own = runtime.block_on(async {
            let (lrm, results) = executor(root.path());
            monitors(&lrm, results, rate).await
        });
        println!("  {:.1} times what spawning takes", own.as_secs_f64() / alone.as_secs_f64());
        let Some(there) = &mut peer else { continue };
        match peer_monitors(there, rate) {
            Ok(span) => {
                shares("  the same with Pacemaker's", span.own, span.agents, span.wall);
                ratio(own, span.own);
            }
            Err(reason) => {
                println!("  Pacemaker's executor does not keep up: {reason}");
                peer = None;
            }
        }
    }
}

/// The floor: as many programs a second are started and reaped, nothing else.
fn spawns(rate: u32) -> Duration {
    let every = Duration::from_secs(1) * SPAWNERS / rate;
    let (own, children, wall, ()) = cost(|| {
        let begin = Instant::now();
        std::thread::scope(|scope| {
            for number in 0..SPAWNERS {
                scope.spawn(move || {
                    for turn in 0..rate * SECONDS / SPAWNERS {
                        let due = begin + every * turn + every * number / SPAWNERS;
                        std::thread::sleep(due.saturating_duration_since(Instant::now()));
                        spawn_one();
                    }
                });
            }
        });
    });
    shares(&format!("{rate} programs a second"), own, children, wall);
    own
}

fn spawn_one() {
    let status = Command::new("/bin/true").env_clear().stdin(Stdio::null()).status();
    assert!(status.unwrap().success());
}

fn executor(root: &Path) -> (Lrm, mpsc::Receiver<OperationResult>) {
    let (sender, results) = mpsc::channel(1024);
    let paths = AgentPaths { ocf: vec![root.join("ocf/resource.d")], ..AgentPaths::default() };
    (Lrm::new(LrmConfig { paths, ..LrmConfig::default() }, sender).unwrap(), results)
}

fn operation(resource: u32, action: &str, interval: Duration) -> Operation {
    Operation {
        resource: format!("r{resource}"),
        agent: AgentName::parse("ocf:bench:True").unwrap(),
        action: action.to_owned(),
        interval,
        timeout: Duration::from_secs(20),
        start_delay: Duration::ZERO,
        params: (0..10).map(|n| (format!("param{n}"), "some value".to_owned())).collect(),
        key: String::new(),
        implementation: None,
    }
}

/// The floor: starting and reaping a program, nothing else.
fn spawn_alone() {
    let (own, children, wall, ()) = cost(|| {
        for _ in 0..SPAWNS {
            spawn_one();
        }
    });
    report("spawn and wait alone", SPAWNS, own, children, wall);
}

async fn operations(lrm: &Lrm, mut results: mpsc::Receiver<OperationResult>) -> Duration {
    let before = (used(UsageWho::RUSAGE_SELF), used(UsageWho::RUSAGE_CHILDREN), Instant::now());
    for _ in 0..SPAWNS {
        lrm.execute(operation(0, "monitor", Duration::ZERO));
        assert_eq!(results.recv().await.unwrap().exit.0, 0);
    }
    let own = used(UsageWho::RUSAGE_SELF) - before.0;
    let children = used(UsageWho::RUSAGE_CHILDREN) - before.1;
    report("an operation of the executor", SPAWNS, own, children, before.2.elapsed());
    own
}

async fn monitors(lrm: &Lrm, mut results: mpsc::Receiver<OperationResult>, rate: u32) -> Duration {
    for resource in 0..rate {
        lrm.execute(operation(resource, "monitor", Duration::from_secs(1)));
    }
    for _ in 0..rate {
        results.recv().await.unwrap();
    }
    tokio::time::sleep(SETTLE).await;
    let before = (used(UsageWho::RUSAGE_SELF), used(UsageWho::RUSAGE_CHILDREN), Instant::now());
    tokio::time::sleep(Duration::from_secs(SECONDS.into())).await;
    let own = used(UsageWho::RUSAGE_SELF) - before.0;
    let agents = used(UsageWho::RUSAGE_CHILDREN) - before.1;
    shares(&format!("{rate} monitors a second"), own, agents, before.2.elapsed());
    lrm.kill_all();
    lrm.idle().await;
    own
}

/// The same with Pacemaker's executor; those that are there already go on.
fn peer_monitors(peer: &mut PeerExecutor, rate: u32) -> Result<Span, String> {
    peer.ask(&format!("monitors {rate}"))?;
    std::thread::sleep(SETTLE);
    let before = peer.used()?;
    std::thread::sleep(Duration::from_secs(SECONDS.into()));
    peer.since(before)
}

/// Shares of a processor.
fn shares(what: &str, own: Duration, agents: Duration, wall: Duration) {
    let share = |used: Duration| 100.0 * used.as_secs_f64() / wall.as_secs_f64();
    let (own, agents) = (share(own), share(agents));
    println!("{what}: {own:.1} % of a core, {agents:.1} % of the agents");
}

/// How many times ours Pacemaker's is.
fn ratio(ours: Duration, theirs: Duration) {
    println!("  {:.1} times ours", theirs.as_secs_f64() / ours.as_secs_f64());
}

fn agent(name: &str, words: &[&str]) {
    let environment = BTreeMap::from([
        ("OCF_ROOT", "/usr/lib/ocf"),
        ("OCF_RESKEY_ip", "127.0.0.1"),
        ("OCF_RESKEY_nic", "lo"),
        ("OCF_RESKEY_CRM_meta_interval", "1000"),
        ("PATH", "/usr/sbin:/usr/bin:/sbin:/bin"),
    ]);
    let times = 100;
    let (own, children, wall, ()) = cost(|| {
        for _ in 0..times {
            let mut command = Command::new(words[0]);
            command.args(&words[1..]).env_clear().envs(&environment).stdin(Stdio::null());
            let output = command.output().unwrap();
            assert!(output.status.code().is_some());
        }
    });
    report(name, times, own, children, wall);
}

fn report(name: &str, times: u32, own: Duration, children: Duration, wall: Duration) {
    let (own, children, wall) = (own / times, children / times, wall / times);
    println!("{name}: {own:?} of ours, {children:?} of the agent, {wall:?} in all");
}
