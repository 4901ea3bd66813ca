//! Finds the TCP ports on which the systemd units of this node listen, so that the status can offer a check for them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use crm_core::scheduler::model::Cluster;

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";
/// How many descriptors of a process are read. A server opens its listeners before its connections.
const MAX_DESCRIPTORS: usize = 256;

/// The lowest port that other hosts can reach, for each unit that runs here and has one, by the ID of its resource.
pub fn of_units(cluster: &Cluster) -> BTreeMap<String, u16> {
    let mut resources = BTreeMap::new();
    for resource in &cluster.resources {
        if &*resource.agent.class == "systemd" {
            let unit = format!("{}.service", resource.agent.kind.trim_end_matches(".service"));
            resources.insert(unit, &resource.xml_id);
        }
    }
    if resources.is_empty() {
        return BTreeMap::new();
    }

    let listeners = listeners();
    let mut ports = BTreeMap::new();
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Ok(groups) = fs::read_to_string(process.path().join("cgroup")) else { continue };
        let Some(id) = groups.split(['/', '\n']).find_map(|name| resources.get(name)) else {
            continue;
        };

        if let Some(port) = lowest_port(&process.path(), &listeners) {
            let lowest = ports.entry(id.to_string()).or_insert(port);
            *lowest = port.min(*lowest);
        }
    }
    ports
}

fn lowest_port(process: &Path, listeners: &BTreeMap<String, u16>) -> Option<u16> {
    let descriptors = fs::read_dir(process.join("fd")).ok()?.flatten().take(MAX_DESCRIPTORS);
    let targets = descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
    targets.filter_map(|target| listeners.get(target.to_str()?).copied()).min()
}

/// The port of each listening socket that is not on the loopback interface, by the target of a descriptor for it.
fn listeners() -> BTreeMap<String, u16> {
    let mut listeners = BTreeMap::new();
    for file in ["/proc/net/tcp", "/proc/net/tcp6"].map(File::open).into_iter().flatten() {
        // The kernel lists the listeners first, after a line of titles.
        for line in BufReader::new(file).lines().map_while(Result::ok).skip(1) {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let [_, local, _, LISTEN, _, _, _, _, _, inode, ..] = fields[..] else { break };

            if let Some((address, port)) = endpoint(local)
                && !address.to_canonical().is_loopback()
            {
                listeners.insert(format!("socket:[{inode}]"), port);
            }
        }
    }
    listeners
}

/// Reads `ADDRESS:PORT` in hexadecimal. The address consists of 32-bit words in the byte order of this machine.
fn endpoint(text: &str) -> Option<(IpAddr, u16)> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }

    let address = match <[u8; 4]>::try_from(bytes) {
        Ok(octets) => Ipv4Addr::from(octets).into(),
        Err(bytes) => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).into(),
    };
    Some((address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn only_a_listener_that_other_hosts_can_reach_counts() {
        let [public, private] =
            ["0.0.0.0:0", "127.0.0.1:0"].map(|at| TcpListener::bind(at).unwrap());
        let port = |listener: &TcpListener| listener.local_addr().unwrap().port();

        let mut found = listeners();
        found.retain(|_, it| [port(&public), port(&private)].contains(it));
        assert_eq!(Vec::from_iter(found.into_values()), [port(&public)]);
    }
}
