//! A lab whose hosts are the nodes of one cluster.

use std::io::Read;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::{Doing, HostSpec, Lab, Network, Result};

const SERVICE_PREFIX: [u8; 3] = [10, 91, 0];
const MANAGEMENT_PREFIX: [u8; 3] = [10, 92, 0];
/// The last octet of a node's address is this plus its ID.
const FIRST_OCTET: u8 = 10;

/// The path, mode and content of a file.
pub type File = (PathBuf, u32, Vec<u8>);

/// The cluster's name, nodes and timing.
pub struct Layout<'a> {
    /// The name of the cluster.
    pub name: &'a str,
    /// The nodes, whose IDs count from 1 and whose addresses from 10.91.0.11.
    pub nodes: &'a [&'a str],
    /// The failure detection timeout in milliseconds, instead of the default.
    pub token: Option<u32>,
}

impl Layout<'_> {
    /// Creates the lab, with all nodes powered off. They run `service` at boot. `files` returns what a node needs
    /// besides cluster.conf and the key, given its name and the address of the power switch.
    ///
    /// # Errors
    /// As [`Lab::new`].
    pub fn build(
        &self,
        service: &[&str],
        files: impl Fn(&str, SocketAddr) -> Vec<File>,
    ) -> Result<Lab> {
        let network = |interface: &str, prefix| Network { interface: interface.into(), prefix };
        let lab = Lab::new(network("eth0", SERVICE_PREFIX), network("mgmt0", MANAGEMENT_PREFIX))?;
        let mut key = vec![0; 256];
        let random = std::fs::File::open("/dev/urandom");
        random.and_then(|mut random| random.read_exact(&mut key)).doing("generating a key")?;
        let common: [File; 4] = [
            ("/etc/crm/cluster.conf".into(), 0o644, self.cluster_conf().into_bytes()),
            ("/etc/crm/authkey".into(), 0o400, key),
            ("/etc/hosts".into(), 0o644, b"127.0.0.1 localhost\n".to_vec()),
            ("/var/lib/crm/.keep".into(), 0o644, Vec::new()),
        ];
        for (id, name) in (1..).zip(self.nodes) {
            lab.add(HostSpec {
                name: (*name).into(),
                octet: FIRST_OCTET + id,
                files: [common.to_vec(), files(name, lab.power_switch())].concat(),
                service: service.iter().map(|word| (*word).into()).collect(),
            })?;
        }
        Ok(lab)
    }

    fn cluster_conf(&self) -> String {
        let [a, b, c] = SERVICE_PREFIX;
        let token = self.token.map(|ms| format!("    token: {ms}\n    token_coefficient: 0\n"));
        let two_node = if self.nodes.len() == 2 { "    two_node: 1\n" } else { "" };
        let mut text = format!(
            "totem {{\n    version: 2\n    cluster_name: {}\n{}}}\n\
             quorum {{\n    provider: corosync_votequorum\n{two_node}}}\n\
             logging {{\n    to_logfile: yes\n    logfile: /var/log/crm.log\n    to_syslog: no\n}}\nnodelist {{\n",
            self.name,
            token.unwrap_or_default()
        );
        for (id, name) in (1..).zip(self.nodes) {
            text += &format!(
                "    node {{\n        name: {name}\n        nodeid: {id}\n        ring0_addr: {a}.{b}.{c}.{}\n    }}\n",
                FIRST_OCTET + id
            );
        }
        text + "}\n"
    }
}
