//! Which node of the list this machine is.

use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::Path;

use super::{ClusterConf, NodeConf};

/// This machine is in the node list not exactly once.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocalError {
    /// Neither an address nor the host name matches.
    #[error(
        "this machine is not in the node list: none of its addresses and not its host name \
         `{hostname}` is there\nadd a node for it, or correct ring0_addr or name"
    )]
    Unlisted {
        /// The machine's name.
        hostname: String,
    },
    /// Two nodes have addresses of this machine.
    #[error("the node list has two nodes with addresses of this machine: `{0}` and `{1}`")]
    Ambiguous(String, String),
}

/// The node whose `name` or address names this machine; the host name decides between several.
///
/// # Errors
/// No node, or more than one.
pub fn find_local<'a>(
    conf: &'a ClusterConf,
    hostname: &str,
    addresses: &BTreeSet<IpAddr>,
) -> Result<&'a NodeConf, LocalError> {
    let short = hostname.split('.').next().unwrap_or(hostname);
    let named = |node: &&NodeConf| {
        [hostname, short]
            .iter()
            .any(|name| node.name == *name || node.addresses.iter().any(|a| a == name))
    };
    let here = |node: &&NodeConf| {
        let parsed = node.addresses.iter().filter_map(|address| address.parse::<IpAddr>().ok());
        parsed.into_iter().any(|address| addresses.contains(&address))
    };
    let mut at_address = conf.nodes.iter().filter(here);
    match (at_address.next(), at_address.next()) {
        (Some(node), None) => Ok(node),
        (None, _) => conf
            .nodes
            .iter()
            .find(named)
            .or_else(|| resolving_to(conf, addresses))
            .ok_or_else(|| LocalError::Unlisted { hostname: hostname.to_owned() }),
        (Some(first), Some(second)) => conf
            .nodes
            .iter()
            .filter(here)
            .find(named)
            .ok_or_else(|| LocalError::Ambiguous(first.name.clone(), second.name.clone())),
    }
}

/// The file in the state directory with the node ID and the host name of the last start.
const LAST_START: &str = "local-node";

/// Like [`find_local`], but a machine that has neither its addresses yet nor its node's name is the node that it was
/// at its last start. A copy of the machine under another host name is not.
///
/// # Errors
/// No node, or more than one.
pub fn recall_local<'a>(
    conf: &'a ClusterConf,
    hostname: &str,
    addresses: &BTreeSet<IpAddr>,
    state_dir: &Path,
) -> Result<&'a NodeConf, LocalError> {
    find_local(conf, hostname, addresses).or_else(|error| {
        let last = std::fs::read_to_string(state_dir.join(LAST_START)).unwrap_or_default();
        let is_unlisted = matches!(error, LocalError::Unlisted { .. });
        conf.nodes.iter().find(|node| is_unlisted && last == record(node, hostname)).ok_or(error)
    })
}

/// Leaves the record that [`recall_local`] reads.
///
/// # Errors
/// The file cannot be written.
pub fn remember_local(node: &NodeConf, hostname: &str, state_dir: &Path) -> std::io::Result<()> {
    let (path, record) = (state_dir.join(LAST_START), record(node, hostname));
    match std::fs::read_to_string(&path) {
        Ok(old) if old == record => Ok(()),
        _ => std::fs::write(path, record),
    }
}

fn record(node: &NodeConf, hostname: &str) -> String {
    format!("{} {hostname}\n", node.id)
}

/// The only node whose ring address is a name of this machine: a renamed node no longer has its host name.
fn resolving_to<'a>(conf: &'a ClusterConf, addresses: &BTreeSet<IpAddr>) -> Option<&'a NodeConf> {
    let is_here = |name: &str| {
        let mut found = (name, 0).to_socket_addrs().into_iter().flatten();
        found.any(|address| addresses.contains(&address.ip()))
    };
    let mut nodes = conf.nodes.iter().filter(|node| node.links().any(|(_, name)| is_here(name)));
    nodes.next().filter(|_| nodes.next().is_none())
}

/// The addresses of this machine's interfaces.
///
/// # Errors
/// The kernel does not tell.
pub fn local_addresses() -> std::io::Result<BTreeSet<IpAddr>> {
    let interfaces = nix::ifaddrs::getifaddrs()?;
    let addresses = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))
    });
    Ok(addresses.collect())
}
