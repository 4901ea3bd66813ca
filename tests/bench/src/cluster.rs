//! A cluster on the hosts of the peers lab, without fencing.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::peers::{Host, Lab};

/// Far beyond what anything takes.
const LIMIT: Duration = Duration::from_secs(1800);
const POLL: Duration = Duration::from_millis(50);

/// Whose daemons run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stack {
    /// The executable under test.
    Ours,
    /// Corosync and Pacemaker, with crmsh.
    Peer,
}

/// The daemons of one stack on all hosts of a lab.
pub struct Cluster {
    /// Whose daemons run.
    pub stack: Stack,
    /// The hosts.
    pub lab: Lab,
    /// The time from the start of the first daemon until all nodes were online.
    pub formed: Duration,
}

impl Cluster {
    /// Starts the daemons, and waits until the cluster is idle. It has no resources.
    pub fn start(stack: Stack, lab: Lab) -> Cluster {
        let name = if stack == Stack::Ours { "crm" } else { "peers" };
        if stack == Stack::Ours {
            let (crm, shared) = (crate::executable(), lab.shared().display());
            lab.hosts[0].run(&format!("mkdir {shared}/bin && '{crm}' links {shared}/bin"));
        }
        lab.call::<()>(&json!([name, "prepare"]));
        let begin = Instant::now();
        for host in &lab.hosts {
            lab.call::<()>(&json!([name, "start", host.name]));
        }
        let mut cluster = Cluster { stack, lab, formed: Duration::ZERO };
        cluster.formed = cluster.until(begin, || cluster.online() == cluster.lab.hosts.len());
        cluster.configure("property stonith-enabled=false");
        cluster.settle();
        cluster
    }

    /// The host on which commands run.
    pub fn first(&self) -> &Host {
        &self.lab.hosts[0]
    }

    fn online(&self) -> usize {
        let text = self.first().ask("crm_mon -1");
        let online = text.lines().find_map(|line| line.split_once("Online: [")?.1.split_once(']'));
        online.map_or(0, |(names, _)| names.split_whitespace().count())
    }

    /// The name of the coordinator (DC).
    pub fn coordinator(&self) -> String {
        let text = self.first().ask("crmadmin -D -q");
        text.split_whitespace().last().unwrap_or_default().to_owned()
    }

    /// Waits for a condition, and returns the time since `begin`.
    pub fn until(&self, begin: Instant, condition: impl Fn() -> bool) -> Duration {
        while !condition() {
            assert!(begin.elapsed() < LIMIT, "timeout:\n{}", self.first().ask("crm_mon -1"));
            std::thread::sleep(POLL);
        }
        begin.elapsed()
    }

    /// Waits until the coordinator is idle.
    pub fn settle(&self) {
        let state = || self.first().ask(&format!("crmadmin -S '{}'", self.coordinator()));
        self.until(Instant::now(), || state().contains("S_IDLE"));
    }

    /// Commits statements with `crm configure`.
    pub fn configure(&self, text: &str) {
        let input = self.lab.shared().join("statements");
        std::fs::write(&input, format!("{text}\ncommit\n")).unwrap();
        self.first().run(&format!("crm -F configure < {}", input.display()));
    }
}
