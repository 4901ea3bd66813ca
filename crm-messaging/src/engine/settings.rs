//! What the engine needs to know, from cluster.conf and this machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::path::PathBuf;

use crate::config::{AuthKey, ClusterConf, IpVersion, Multicast};
use crate::group::NodeId;
use crate::quorum::NodeList;
use crate::totem::Timing;

/// The minimum MTU of IPv6, which tunnels and cloud networks also carry.
const DEFAULT_MTU: u16 = 1280;

/// A node of the list, as the ring sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its number.
    pub id: NodeId,
    /// Its name, for messages.
    pub name: String,
    /// Its weight in the quorum.
    pub votes: u32,
    /// Its address on each link.
    pub addresses: Vec<SocketAddr>,
}

/// A node list for a ring that runs; see [`Handle::set_nodes`](super::Handle::set_nodes).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nodes {
    /// Who counts, and how.
    pub list: NodeList,
    /// How everybody is reached.
    pub peers: Vec<Peer>,
}

/// Everything [`super::start`] needs.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// This node; one of `nodes`.
    pub local: NodeId,
    /// The whole node list.
    pub nodes: Vec<Peer>,
    /// Goes into the keys, with `key`.
    pub cluster_name: String,
    /// The secret that members share.
    pub key: AuthKey,
    /// Who counts, and how.
    pub list: NodeList,
    /// The protocol's times.
    pub timing: Timing,
    /// Every packet goes over all links, not only over the first that works.
    pub every_link: bool,
    /// Silent peers are given up early while no link has a carrier.
    pub isolates_without_carrier: bool,
    /// The links that carry messages by multicast or broadcast.
    pub multicast: BTreeMap<usize, Multicast>,
    /// The number of a ring that this node has been in, as far as the layer above knows, or 0. It shows whether
    /// the ring's own file was lost.
    pub last_ring: u64,
    /// Largest IP packet to send.
    pub mtu: u16,
    /// Where the ring's number is kept.
    pub state_dir: PathBuf,
    /// Ask for real-time priority and locked memory; refusal is no error.
    pub realtime: bool,
}

/// The node list cannot be used on this machine.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// A name has no address.
    #[error(
        "cannot find the address of `{address}` (node {node}): {reason}\ncorrect the ring address in cluster.conf, or make the name known on this node"
    )]
    Unresolved {
        /// The node.
        node: String,
        /// Its ring address.
        address: String,
        /// Why.
        reason: String,
    },
    /// Nodes have different numbers of links.
    #[error(
        "node {node} has {found} ring addresses where node {other} has {expected}: every node needs an address on every link"
    )]
    Links {
        /// The node.
        node: String,
        /// How many it has.
        found: usize,
        /// The first node of the list.
        other: String,
        /// How many that has.
        expected: usize,
    },
    /// Local node is not in the list.
    #[error("node number {0} is not in the node list")]
    NotListed(NodeId),
}

impl Nodes {
    /// The node list of a file. Resolves host names, so this may wait for DNS.
    ///
    /// # Errors
    /// A name without address, or links that do not match.
    pub fn new(conf: &ClusterConf) -> Result<Nodes, SettingsError> {
        Ok(Nodes { list: conf.node_list(), peers: peers(conf)? })
    }
}

/// Every node with its addresses.
fn peers(conf: &ClusterConf) -> Result<Vec<Peer>, SettingsError> {
    let mut nodes: Vec<Peer> = Vec::new();
    for node in &conf.nodes {
        let mut addresses = Vec::new();
        for (link, address) in node.links() {
            let found = resolve(address, conf.totem.ports[link], conf.totem.ip_version);
            addresses.push(found.map_err(|reason| SettingsError::Unresolved {
                node: node.name.clone(),
                address: address.clone(),
                reason,
            })?);
        }
        if let Some(first) = nodes.first().filter(|n| n.addresses.len() != addresses.len()) {
            return Err(SettingsError::Links {
                node: node.name.clone(),
                found: addresses.len(),
                other: first.name.clone(),
                expected: first.addresses.len(),
            });
        }
        nodes.push(Peer { id: node.id, name: node.name.clone(), votes: node.votes, addresses });
    }
    Ok(nodes)
}

impl EngineConfig {
    /// Settings as the file has them. Resolves host names, so this may wait for DNS.
    ///
    /// # Errors
    /// A name without address, or links that do not match.
    pub fn new(
        conf: &ClusterConf,
        local: NodeId,
        key: AuthKey,
        state_dir: PathBuf,
    ) -> Result<EngineConfig, SettingsError> {
        let nodes = peers(conf)?;
        if !nodes.iter().any(|node| node.id == local) {
            return Err(SettingsError::NotListed(local));
        }
        // The engine numbers the links in use from 0.
        let in_use = conf.link_numbers().into_iter().enumerate();
        let multicast = in_use
            .filter_map(|(index, link)| Some((index, *conf.totem.multicast.get(&link)?)))
            .collect();
        Ok(EngineConfig {
            local,
            cluster_name: conf.totem.first_name().to_owned(),
            key,
            list: conf.node_list(),
            timing: Timing::from_conf(&conf.totem, nodes.len()),
            nodes,
            every_link: conf.totem.every_link,
            isolates_without_carrier: conf.totem.isolates_without_carrier,
            multicast,
            last_ring: 0,
            mtu: conf.totem.netmtu.unwrap_or(DEFAULT_MTU),
            state_dir,
            realtime: conf.realtime,
        })
    }

    /// The numbers of all listed nodes.
    pub fn node_ids(&self) -> BTreeSet<NodeId> {
        self.nodes.iter().map(|node| node.id).collect()
    }
}

/// The address that the ring uses for a host name or an IP address.
///
/// # Errors
/// Why there is none.
pub fn resolve(address: &str, port: u16, version: IpVersion) -> Result<SocketAddr, String> {
    if let Ok(ip) = address.parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, port));
    }
    let found: Vec<SocketAddr> =
        (address, port).to_socket_addrs().map_err(|error| error.to_string())?.collect();
    choose(found, version)
}

/// Installers map a machine's own name to 127.0.1.1 in /etc/hosts, so loopback addresses come last.
fn choose(mut found: Vec<SocketAddr>, version: IpVersion) -> Result<SocketAddr, String> {
    let is_wanted = |address: &SocketAddr| match version {
        IpVersion::V4 => address.is_ipv4(),
        IpVersion::V6 => address.is_ipv6(),
        IpVersion::V6ThenV4 | IpVersion::V4ThenV6 => true,
    };
    if found.iter().any(|address| is_wanted(address) && !address.ip().is_loopback()) {
        found.retain(|address| !address.ip().is_loopback());
    }
    let v4 = || found.iter().find(|a| a.is_ipv4()).copied();
    let v6 = || found.iter().find(|a| a.is_ipv6()).copied();
    match version {
        IpVersion::V4 => v4(),
        IpVersion::V6 => v6(),
        IpVersion::V6ThenV4 => v6().or_else(v4),
        IpVersion::V4ThenV6 => v4().or_else(v6),
    }
    .ok_or_else(|| "it has none of the wanted IP version".to_owned())
}

/// Loopback addresses on links where other nodes have real ones: such a node can never be reached.
pub(super) fn loopback_problems(nodes: &[Peer]) -> Vec<String> {
    let is_routed = |link: usize| {
        nodes.iter().filter_map(|node| node.addresses.get(link)).any(|a| !a.ip().is_loopback())
    };
    let problem = |node: &Peer| {
        let mut addresses = node.addresses.iter().map(SocketAddr::ip).enumerate();
        let (_, address) = addresses.find(|(link, ip)| ip.is_loopback() && is_routed(*link))?;
        Some(format!(
            "the ring address of {} resolves to {address} here, a loopback address that other nodes \
             cannot reach: remove that line from /etc/hosts or put the IP address into cluster.conf, \
             then run 'crm cluster restart'",
            node.name
        ))
    };
    nodes.iter().filter_map(problem).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(nodes: &str) -> Result<EngineConfig, SettingsError> {
        let text = format!("totem {{\ntoken: 2000\n}}\nnodelist {{\n{nodes}\n}}\n");
        let conf = ClusterConf::parse("f", &text).unwrap();
        let key = AuthKey::new(vec![1; 32]).unwrap();
        EngineConfig::new(&conf, NodeId(1), key, PathBuf::from("/none"))
    }

    fn node(id: u32, addresses: &str) -> String {
        format!("node {{\nnodeid: {id}\nname: n{id}\n{addresses}\n}}\n")
    }

    #[test]
    fn addresses_get_the_port_of_their_link_and_times_scale() {
        let config = settings(&node(1, "ring0_addr: ::1\nring1_addr: 10.0.0.1")).unwrap();
        let shown: Vec<String> = config.nodes[0].addresses.iter().map(|a| a.to_string()).collect();
        assert_eq!(shown, ["[::1]:5405", "10.0.0.1:5406"]);
        assert_eq!(config.timing.dead_after.as_millis(), 2000);
    }

    #[test]
    fn every_node_needs_an_address_on_every_link() {
        let nodes = node(1, "ring0_addr: 10.0.0.1\nring1_addr: 10.1.0.1")
            + &node(2, "ring0_addr: 10.0.0.2");
        assert!(matches!(
            settings(&nodes),
            Err(SettingsError::Links { found: 1, expected: 2, .. })
        ));
    }

    #[test]
    fn link_numbers_may_have_gaps() {
        for (links, wanted) in [
            ("ring1_addr: 10.1.0.1", &["10.1.0.1:5406"][..]),
            ("ring0_addr: 10.0.0.1\nring2_addr: 10.2.0.1", &["10.0.0.1:5405", "10.2.0.1:5407"]),
        ] {
            let config = settings(&(node(1, links) + &node(2, &links.replace(".0.1", ".0.2"))));
            let own = config.unwrap().nodes.remove(0).addresses;
            assert_eq!(own.iter().map(ToString::to_string).collect::<Vec<_>>(), wanted);
        }
        let unlike = node(1, "ring0_addr: 10.0.0.1") + &node(2, "ring1_addr: 10.0.0.2");
        let refused = ClusterConf::parse("f", &format!("nodelist {{\n{unlike}}}\n")).unwrap_err();
        assert!(refused.to_string().contains("same link numbers"), "{refused}");
    }

    #[test]
    fn a_loopback_address_is_the_last_choice_and_is_reported() {
        let found = ["127.0.1.1:1", "[::1]:1", "192.0.2.1:1"].map(|a| a.parse().unwrap());
        assert_eq!(choose(found.into(), IpVersion::V6ThenV4), Ok(found[2]));
        assert_eq!(choose(found.into(), IpVersion::V6), Ok(found[1]));
        let problems = |other: &str| {
            let nodes = node(1, "ring0_addr: 127.0.1.1") + &node(2, other);
            loopback_problems(&settings(&nodes).unwrap().nodes)
        };
        assert!(problems("ring0_addr: 192.0.2.2")[0].contains("n1 resolves to 127.0.1.1"));
        assert!(problems("ring0_addr: 127.0.0.2").is_empty(), "a cluster on one machine");
    }

    #[test]
    fn a_node_that_is_not_listed_is_refused() {
        let refused = settings(&node(2, "ring0_addr: 10.0.0.2"));
        assert!(matches!(refused, Err(SettingsError::NotListed(NodeId(1)))));
    }
}
