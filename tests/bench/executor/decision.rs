//! From a monitor's exit to the decision of the coordinator, on clusters of real daemons.
//!
//! The agent notes the time as the last thing of a failed monitor and as the first thing of a
//! stop. Between the two are the end of the agent, the report to the coordinator, its decision, the
//! order to the node and the start of the agent. What ending one agent and starting the next takes
//! without any of us is measured first, and printed beside it.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crm_bench::cluster::{Cluster, Stack};
use crm_bench::peers::Lab;

const AGENTS: &str = "/usr/lib/ocf/resource.d";
const FAILURES: usize = 30;

/// The service is a file of the node's name. bash knows the time without calling a program.
const AGENT: &str = r#"#!/bin/bash
up=@DIR@/$OCF_RESKEY_CRM_meta_on_node
case $1 in
start) : > $up ;;
stop) echo "stop $EPOCHREALTIME" >> @DIR@/log; rm -f $up ;;
monitor) [ -e $up ] || { echo "monitor $EPOCHREALTIME" >> @DIR@/log; exit 7; } ;;
meta-data) echo '<resource-agent name="Timed"><version>1.1</version><parameters/><actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// Measures and prints, or says why not.
pub fn measure() {
    if !Path::new(AGENTS).exists() || !nix::unistd::geteuid().is_root() {
        return println!("decisions not measured: that needs root and the directory {AGENTS}");
    }
    let directory = tempfile::tempdir_in("/var/tmp").unwrap();
    let scratch = directory.path();
    let agent = scratch.join("agents/bench/Timed");
    std::fs::create_dir_all(agent.parent().unwrap()).unwrap();
    std::fs::write(&agent, AGENT.replace("@DIR@", &scratch.display().to_string())).unwrap();
    std::fs::set_permissions(&agent, std::fs::Permissions::from_mode(0o755)).unwrap();
    tell("an agent's end and the next one's start, without us", &agents_alone(&agent, scratch));
    for nodes in [1, 3] {
        let lab = Lab::up(nodes);
        for host in &lab.hosts {
            host.run(&format!("mount --bind {}/agents {AGENTS}", scratch.display()));
        }
        let cluster = Cluster::start(Stack::Ours, lab);
        for node in cluster.lab.hosts.iter().map(|host| &host.name) {
            let times = failures(&cluster, scratch, node);
            let dc = if cluster.coordinator() == *node { " (coordinator)" } else { "" };
            tell(&format!("{nodes} nodes, monitor's exit on {node}{dc} to its stop"), &times);
        }
    }
}

fn tell(what: &str, times: &[f64]) {
    let (median, worst) = (times[times.len() / 2], times[times.len() - 1]);
    println!("{what}: median {median:.1} ms, worst {worst:.1} ms of {}", times.len());
}

/// What a program needs that runs a failed monitor and then a stop, with the agents of a daemon's
/// environment: nearly none.
fn agents_alone(agent: &Path, scratch: &Path) -> Vec<f64> {
    for _ in 0..FAILURES {
        for action in ["monitor", "stop"] {
            let mut command = Command::new(agent);
            command.arg(action).env_clear().env("OCF_RESKEY_CRM_meta_on_node", "nowhere");
            // A monitor of what does not run fails.
            command.status().unwrap();
        }
    }
    let log = std::fs::read_to_string(scratch.join("log")).unwrap();
    intervals(&log)
}

/// Takes the service of a node away again and again; milliseconds from exits to stops, sorted.
fn failures(cluster: &Cluster, scratch: &Path, node: &str) -> Vec<f64> {
    cluster.configure(&format!(
        "rsc_defaults migration-threshold=0\n\
         primitive t ocf:bench:Timed op monitor interval=100ms timeout=10s\n\
         location only t resource-discovery=exclusive 100: {node}"
    ));
    let up = scratch.join(node);
    cluster.until(Instant::now(), || up.exists());
    let _ = std::fs::remove_file(scratch.join("log"));
    for _ in 0..FAILURES {
        // The recovery's own monitor has begun its grid before the next failure, and nothing
        // of the last one is under way.
        std::thread::sleep(Duration::from_millis(300));
        std::fs::remove_file(&up).unwrap();
        cluster.until(Instant::now(), || up.exists());
    }
    let log = std::fs::read_to_string(scratch.join("log")).unwrap();
    cluster.first().run("crm -F --wait resource stop t && crm -F --wait configure delete only t");
    intervals(&log)
}

/// Milliseconds from the first failed monitor to the stop after it.
fn intervals(log: &str) -> Vec<f64> {
    let mut exit = None;
    let mut found = Vec::new();
    for line in log.lines() {
        let Some((what, at)) = line.split_once(' ') else { continue };
        let Ok(at) = at.parse::<f64>() else { continue };
        if what == "monitor" {
            exit.get_or_insert(at);
        } else if let Some(exit) = exit.take() {
            found.push((at - exit) * 1000.0);
        }
    }
    found.sort_by(f64::total_cmp);
    found
}
