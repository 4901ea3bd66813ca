//! The nodes and quorum rules of the new cluster: its cluster.conf.

use std::fmt::Write as _;

use crate::Options;

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its name.
    pub name: String,
    /// Its address or host name on each link, as far as the files tell.
    pub addresses: Vec<String>,
    /// Its votes.
    pub votes: u32,
}

impl Node {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), addresses: Vec::new(), votes: 1 }
    }
}

/// What cluster.conf says.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The name of the cluster.
    pub name: String,
    /// The nodes that are known.
    pub nodes: Vec<Node>,
    /// The interfaces that the old system used to reach its peers, one for each link.
    pub interfaces: Vec<String>,
    /// Further settings of the section `totem`.
    pub totem: Vec<(String, String)>,
    /// A node may start without having seen the others.
    pub starts_alone: bool,
    /// The lines of the section `quorum.device`.
    pub quorum_device: Vec<String>,
    /// The log file.
    pub logfile: Option<String>,
    /// The daemon serves Corosync's client API, which DLM needs.
    pub has_corosync_api: bool,
}

/// The values that cluster.conf accepts for `token`, in milliseconds.
pub(crate) const TOKENS: std::ops::RangeInclusive<u64> = 100..=600_000;

/// Whether two names mean the same host: they are equal, or one is the other without its domain.
pub fn is_same_host(one: &str, other: &str) -> bool {
    let is_short_for = |short: &str, long: &str| {
        long.split('.').next().is_some_and(|it| it.eq_ignore_ascii_case(short))
    };
    one.eq_ignore_ascii_case(other) || is_short_for(one, other) || is_short_for(other, one)
}

/// Whether a name can be that of a node.
pub fn is_host_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

impl Cluster {
    pub(crate) fn node(&mut self, name: &str) -> &mut Node {
        let known = self.nodes.iter().position(|node| is_same_host(&node.name, name));
        let at = known.unwrap_or_else(|| {
            self.nodes.push(Node::new(name));
            self.nodes.len() - 1
        });
        &mut self.nodes[at]
    }

    /// Declares a node failed after the same silence as the old system did. Returns the advice on faster detection.
    pub(crate) fn keep_failure_timeout(&mut self, milliseconds: u64) -> String {
        let token = milliseconds.clamp(*TOKENS.start(), *TOKENS.end());
        self.totem.push(("token".into(), token.to_string()));
        format!(
            "Without --profile, a node is declared failed after {} s of silence, as before ('token' in cluster.conf). \
             --profile default takes 3.3 s, and --profile calm 5 s; a network or a paused machine that is silent for \
             longer then causes a failover.",
            token as f64 / 1000.0
        )
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Adds what the user has said, and gives every node the same number of links.
    pub(crate) fn complete(&mut self, options: &Options) {
        for (name, address) in &options.nodes {
            let address = address.to_string();
            let node = self.node(name);
            node.addresses.splice(..node.addresses.len().min(1), [address.clone()]);
            // A peer that the files know only by this address.
            self.nodes.retain(|node| node.name != address);
        }
        if self.nodes.is_empty() {
            self.nodes.push(Node::new(&options.local));
        }
        for node in self.nodes.iter_mut().filter(|node| node.addresses.is_empty()) {
            node.addresses.push(node.name.clone());
        }
        let links = self.nodes.iter().map(|node| node.addresses.len()).min().unwrap_or(1);
        self.nodes.iter_mut().for_each(|node| node.addresses.truncate(links));
        if self.name.is_empty() {
            self.name = "cluster".into();
        }
    }

    /// The text of cluster.conf.
    pub fn render(&self) -> String {
        let mut out = format!("totem {{\n    version: 2\n    cluster_name: {}\n", self.name);
        for (key, value) in &self.totem {
            let _ = writeln!(out, "    {key}: {value}");
        }
        out += "}\n\nnodelist {\n";
        for (id, node) in (1..).zip(&self.nodes) {
            let _ = writeln!(out, "    node {{\n        name: {}\n        nodeid: {id}", node.name);
            for (link, address) in node.addresses.iter().enumerate() {
                let _ = writeln!(out, "        ring{link}_addr: {address}");
            }
            if node.votes != 1 {
                let _ = writeln!(out, "        quorum_votes: {}", node.votes);
            }
            out += "    }\n";
        }
        out += "}\n\nquorum {\n    provider: corosync_votequorum\n";
        if self.quorum_device.is_empty() && self.nodes.iter().all(|node| node.votes == 1) {
            out += "    # Of two nodes one is enough; ignored with more.\n    two_node: 1\n";
        }
        if self.starts_alone {
            out += "    wait_for_all: 0\n";
        }
        if !self.quorum_device.is_empty() {
            let lines: String =
                self.quorum_device.iter().map(|line| format!("        {line}\n")).collect();
            let _ = writeln!(out, "    device {{\n{lines}    }}");
        }
        out += "}\n";
        if self.has_corosync_api {
            out += "\nsystem {\n    corosync_api: yes\n}\n";
        }
        if let Some(path) = &self.logfile {
            let _ = writeln!(out, "\nlogging {{\n    to_logfile: yes\n    logfile: {path}\n}}");
        }
        out
    }
}
