//! Two hosts of the namespace lab with daemons.

use std::process::Command;
use std::time::Duration;

use crm_lab::Lab;
use crm_tests::agents::Machines;
use crm_tests::agents::cluster::NODES;

use crate::stage::{self, Stage};

/// The machine's agents, where a host sees them.
const SETUP: &str = include_str!("setup.sh");
const ADDRESSES: &str = "127.0.0.1 localhost\n10.94.0.11 node1\n10.94.0.12 node2\n";

/// The hosts, switched on.
pub struct Hosts(Lab);

impl Hosts {
    /// Boots both.
    pub fn boot() -> Result<Hosts, String> {
        // Scenes wait this long after each power loss. A busy machine must still not make a node look lost.
        let conf = stage::conf(&NODES, 11)
            .replace("token: 8000", "token: 5000")
            .replace("quorum {", "quorum {\n two_node: 1\n wait_for_all: 0");
        let files = [
            ("/etc/crm/cluster.conf", 0o644, conf.as_str()),
            ("/etc/hosts", 0o644, ADDRESSES),
            ("/srv/boot", 0o755, SETUP),
        ];
        let stage = Stage::new(&[&NODES], &files).map_err(|e| e.to_string())?;

        let hosts = Hosts(stage.lab);
        for node in NODES {
            hosts.power(node, true)?;
        }
        Ok(hosts)
    }

    /// Powers a host on or off.
    pub fn power(&self, host: &str, on: bool) -> Result<(), String> {
        if on { self.0.power_on(host) } else { self.0.power_off(host) }.map_err(|e| e.to_string())
    }
}

impl Machines for Hosts {
    const LIMIT: Duration = Duration::from_secs(600);
    const LOOK: Duration = Duration::from_millis(300);

    fn command(&self, host: &str, words: &[&str]) -> Result<Command, String> {
        self.0.command(host, words).map_err(|e| e.to_string())
    }

    fn file(&self, host: &str, path: &str) -> Option<Vec<u8>> {
        self.0.disk(host, path)
    }
}
