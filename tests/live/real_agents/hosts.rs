//! Two hosts of the namespace lab with daemons.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crm_lab::{HostSpec, Lab, Network};
use crm_tests::agents::Machines;
use crm_tests::agents::cluster::{NODES, conf};

use crate::CRM;

const PREFIX: [u8; 3] = [10, 94, 0];
/// The machine's agents, where a host sees them.
const SETUP: &str = include_str!("setup.sh");
/// A STONITH plug-in for the lab's power switch.
const SWITCH: &str = include_str!("switch.sh");

/// The hosts, switched on.
pub struct Hosts(Lab);

impl Hosts {
    /// Boots both.
    pub fn boot() -> Result<Hosts, String> {
        let network = |name: &str, third| Network {
            interface: name.into(),
            prefix: [PREFIX[0], PREFIX[1], third],
        };
        let lab = Lab::carrying(Path::new(CRM), network("eth0", 0), network("mgmt0", 1))
            .map_err(|e| e.to_string())?;
        for (number, name) in (1..).zip(NODES) {
            let host = HostSpec {
                name: name.into(),
                octet: 10 + number,
                files: files(&lab),
                service: ["sh", "/etc/crm/setup.sh"].map(str::to_owned).to_vec(),
            };
            lab.add(host).and_then(|()| lab.power_on(name)).map_err(|e| e.to_string())?;
        }
        Ok(Hosts(lab))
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

fn files(lab: &Lab) -> Vec<(PathBuf, u32, Vec<u8>)> {
    let [a, b, c] = PREFIX;
    let addresses = [11, 12].map(|octet| format!("{a}.{b}.{c}.{octet}"));
    let mut hosts = String::from("127.0.0.1 localhost\n");
    for (name, address) in NODES.iter().zip(&addresses) {
        hosts += &format!("{address} {name}\n");
    }
    // A busy machine must not make a node look lost.
    let conf = conf(&addresses).replacen("version: 2", "version: 2\n token: 5000", 1);
    let file = |path: &str, mode, text: &str| (path.into(), mode, text.as_bytes().to_vec());
    vec![
        file("/etc/crm/cluster.conf", 0o644, &conf),
        file("/etc/crm/authkey", 0o400, &"two hosts in a lab".repeat(16)),
        file("/etc/crm/setup.sh", 0o755, SETUP),
        file(
            "/usr/lib/stonith/plugins/external/switch",
            0o755,
            &SWITCH.replace("@SWITCH@", &lab.power_switch().to_string()),
        ),
        file("/etc/hosts", 0o644, &hosts),
        file("/var/lib/crm/.keep", 0o644, ""),
    ]
}
