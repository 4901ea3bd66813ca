//! Reads values out of the file's sections, each with its line if it is wrong.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use super::syntax::{Section, Setting};
use super::{
    DEFAULT_PORT, Diagnostic, EngineKind, IpVersion, LoggingConf, MAX_LINKS, NodeConf, Profile,
    SecurityConf, TotemConf,
};
use crate::group::{ListId, NodeId};
use crate::totem::wire::MAX_NODES;

/// Collects what is wrong while the sections are read.
#[derive(Default)]
pub(super) struct Reader {
    /// The file cannot be used.
    pub(super) errors: Vec<Diagnostic>,
    /// It can.
    pub(super) remarks: Vec<Diagnostic>,
}

impl Reader {
    pub(super) fn error(&mut self, setting: &Setting, message: impl Into<String>) {
        self.errors.push(Diagnostic::error(setting.value_span.clone(), message));
    }

    pub(super) fn number(
        &mut self,
        section: &Section,
        key: &str,
        range: std::ops::RangeInclusive<u32>,
    ) -> Option<u32> {
        let setting = section.setting(key)?;
        match setting.value.parse::<u32>() {
            Ok(number) if range.contains(&number) => Some(number),
            _ => {
                let (low, high) = range.into_inner();
                let error = format!("`{key}` must be a number from {low} to {high}");
                self.error(setting, error);
                None
            }
        }
    }

    pub(super) fn millis(
        &mut self,
        section: &Section,
        key: &str,
        range: std::ops::RangeInclusive<u32>,
    ) -> Option<Duration> {
        self.number(section, key, range).map(|ms| Duration::from_millis(u64::from(ms)))
    }

    /// As [`Reader::number`], but a wrong value leaves the default in force.
    pub(super) fn lenient(
        &mut self,
        section: &Section,
        key: &str,
        range: std::ops::RangeInclusive<u32>,
    ) -> Option<u32> {
        let before = self.errors.len();
        let number = self.number(section, key, range);
        self.forgive(before);
        number
    }

    /// Goes on in spite of errors since then; see [`Reader::lenient`].
    pub(super) fn forgive(&mut self, before: usize) {
        let forgiven = self.errors.drain(before..);
        self.remarks.extend(
            forgiven.map(|error| error.help("the default is used until this is corrected")),
        );
    }

    /// Corosync's words for yes and no, which are fewer than the CIB's.
    pub(super) fn flag(&mut self, section: &Section, key: &str, default: bool) -> bool {
        let Some(setting) = section.setting(key) else { return default };
        match setting.value.as_str() {
            "1" | "yes" | "on" | "true" => true,
            "0" | "no" | "off" | "false" => false,
            _ => {
                self.error(setting, format!("`{key}` must be `yes` or `no` (or 1 or 0)"));
                default
            }
        }
    }

    pub(super) fn totem(&mut self, root: &Section) -> TotemConf {
        let mut totem = TotemConf { ports: [DEFAULT_PORT; MAX_LINKS], ..TotemConf::default() };
        let base = root.named("totem").find_map(|s| self.number(s, "mcastport", 1..=65535));
        let base = base.map_or(DEFAULT_PORT, |port| port as u16);
        for (link, port) in totem.ports.iter_mut().enumerate() {
            *port = base.saturating_add(link as u16);
        }
        for section in root.named("totem") {
            if let Some(name) = section.setting("cluster_name") {
                totem.cluster_name.clone_from(&name.value);
            }
            totem.founded_as =
                section.setting("founded_as").map(|name| name.value.clone()).or(totem.founded_as);
            for mode in ["rrp_mode", "link_mode"].iter().filter_map(|key| section.setting(key)) {
                totem.every_link = mode.value == "active";
            }
            totem.isolates_without_carrier =
                self.flag(section, "isolate_without_carrier", totem.isolates_without_carrier);
            totem.token = self.millis(section, "token", 100..=600_000).or(totem.token);
            totem.token_coefficient =
                self.millis(section, "token_coefficient", 0..=600_000).or(totem.token_coefficient);
            totem.consensus =
                self.millis(section, "consensus", 100..=1_200_000).or(totem.consensus);
            totem.profile = self.profile(section).or(totem.profile);
            let mtu = self.number(section, "netmtu", 576..=65_535);
            let link_mtu = self.lenient(section, "knet_mtu", 0..=65_535).filter(|mtu| *mtu >= 576);
            totem.netmtu = link_mtu.or(mtu).map(|mtu| mtu as u16).or(totem.netmtu);
            if let Some(setting) = section.setting("ip_version") {
                match setting.value.as_str() {
                    "ipv4" => totem.ip_version = IpVersion::V4,
                    "ipv6" => totem.ip_version = IpVersion::V6,
                    "ipv6-4" => totem.ip_version = IpVersion::V6ThenV4,
                    "ipv4-6" => totem.ip_version = IpVersion::V4ThenV6,
                    _ => self.error(setting, "`ip_version` is one of ipv4, ipv6, ipv4-6, ipv6-4"),
                }
            }
            for interface in section.named("interface") {
                let link = self.link_number(interface);
                if let Some(port) = self.number(interface, "mcastport", 1..=65535) {
                    totem.ports[link] = port as u16;
                }
            }
        }
        totem
    }

    /// Which link a section `interface` is about.
    pub(super) fn link_number(&mut self, interface: &Section) -> usize {
        let number = |key| self.number(interface, key, 0..=MAX_LINKS as u32 - 1);
        ["linknumber", "ringnumber"].into_iter().find_map(number).unwrap_or(0) as usize
    }

    /// A wrong value leaves the default in force.
    fn profile(&mut self, section: &Section) -> Option<Profile> {
        let setting = section.setting("profile")?;
        let before = self.errors.len();
        let others = ["token", "token_coefficient", "consensus"];
        let profile = match setting.value.as_str() {
            _ if others.iter().any(|key| section.setting(key).is_some()) => {
                let message = "`profile` is ignored: `token`, `token_coefficient` and `consensus` \
                               set the same times";
                self.error(setting, message);
                None
            }
            "fast" => Some(Profile::Fast),
            "default" => Some(Profile::Default),
            "calm" => Some(Profile::Calm),
            _ => {
                self.error(setting, "`profile` is one of fast, default, calm");
                None
            }
        };
        self.forgive(before);
        profile
    }

    /// Whether the ring may have real-time priority.
    pub(super) fn realtime(&mut self, root: &Section) -> bool {
        let before = self.errors.len();
        let realtime = root.named("system").all(|system| self.flag(system, "sched_rr", true));
        self.forgive(before);
        realtime
    }

    pub(super) fn corosync_api(&mut self, root: &Section) -> bool {
        root.named("system").fold(false, |value, system| self.flag(system, "corosync_api", value))
    }

    /// A wrong value is an error: nodes on different engines do not see each other.
    pub(super) fn engine(&mut self, root: &Section) -> EngineKind {
        let last = |key| root.named("system").filter_map(|system| system.setting(key)).last();
        let Some(setting) = last("engine") else { return EngineKind::Ring };
        match setting.value.as_str() {
            "ring" => EngineKind::Ring,
            "corosync" => {
                if let Some(api) =
                    last("corosync_api").filter(|_| Reader::default().corosync_api(root))
                {
                    let message = "`corosync_api` cannot be used with `engine: corosync`, because \
                                   Corosync serves its clients itself; remove this line";
                    self.error(api, message);
                }
                EngineKind::Corosync
            }
            _ => {
                self.error(setting, "`engine` is `ring` or `corosync`");
                EngineKind::Ring
            }
        }
    }

    pub(super) fn security(&mut self, root: &Section) -> SecurityConf {
        let mut allows =
            |key| root.named("security").fold(true, |value, s| self.flag(s, key, value));
        SecurityConf {
            allow_remote_commands: allows("allow_remote_commands"),
            allow_remote_copy: allows("allow_remote_copy"),
        }
    }

    pub(super) fn nodes(&mut self, root: &Section) -> Vec<NodeConf> {
        let mut nodes: Vec<NodeConf> = Vec::new();
        for section in root.named("nodelist").flat_map(|list| list.named("node")) {
            if nodes.len() == MAX_NODES {
                let message = format!("too many nodes: a cluster can have at most {MAX_NODES}");
                self.errors.push(Diagnostic::error(section.span.clone(), message));
                break;
            }
            let before = self.errors.len();
            let Some(node) = self.node(section) else { continue };
            if self.errors.len() > before {
                continue;
            }
            self.unlike(&nodes, &node, section);
            if let Some(first) = nodes.first() {
                self.same_links(first, &node, section);
            }
            nodes.push(node);
        }
        if nodes.is_empty() && self.errors.is_empty() {
            let span = root.named("nodelist").next().map_or(0..0, |list| list.span.clone());
            self.errors.push(Diagnostic::error(span, "no node is listed").help(
                "add a section `nodelist {` with a section `node {` for each node, each \
                         with lines for `name:`, `nodeid:` and `ring0_addr:`",
            ));
        }
        nodes.sort_by_key(|node| node.id);
        nodes
    }

    /// The number of the node list.
    pub(super) fn list_id(&mut self, root: &Section) -> ListId {
        let before = self.errors.len();
        let mut id = ListId::default();
        for setting in root.named("nodelist").filter_map(|list| list.setting("change")) {
            match setting.value.parse() {
                Ok(read) => id = read,
                Err(_) => self.error(setting, "`change` is written by the daemon, as 1042.1"),
            }
        }
        self.forgive(before);
        id
    }

    /// The engine pairs links by their position, so a gap in the numbers must be the same on all nodes.
    fn same_links(&mut self, first: &NodeConf, node: &NodeConf, section: &Section) {
        let mut pairs = first.addresses.iter().zip(&node.addresses);
        if let Some(link) = pairs.position(|(a, b)| a.is_empty() != b.is_empty()) {
            let text =
                format!("only one of `{}` and `{}` has ring{link}_addr", first.name, node.name);
            let error = Diagnostic::error(section.span.clone(), text);
            self.errors.push(error.help("all nodes need the same link numbers"));
        }
    }

    /// Two nodes must not share a number, a name or an address.
    fn unlike(&mut self, nodes: &[NodeConf], node: &NodeConf, section: &Section) {
        for other in nodes {
            if other.id == node.id {
                let at = section
                    .setting("nodeid")
                    .map_or(section.span.clone(), |s| s.value_span.clone());
                self.errors.push(Diagnostic::error(
                    at,
                    format!("node number {} is taken by `{}`", node.id, other.name),
                ));
            }
            if other.name == node.name {
                let at =
                    section.setting("name").map_or(section.span.clone(), |s| s.value_span.clone());
                self.errors
                    .push(Diagnostic::error(at, format!("the name `{}` is taken", node.name)));
            }
            let taken: BTreeSet<&String> = other.addresses.iter().collect();
            for (link, address) in node.addresses.iter().enumerate() {
                let key = format!("ring{link}_addr");
                if let (true, Some(setting)) = (taken.contains(address), section.setting(&key)) {
                    self.error(
                        setting,
                        format!("`{}` has the address {address} already", other.name),
                    );
                }
            }
        }
    }

    pub(super) fn node(&mut self, section: &Section) -> Option<NodeConf> {
        let mut addresses = Vec::new();
        for link in 0..MAX_LINKS {
            let Some(setting) = section.setting(&format!("ring{link}_addr")) else { continue };
            addresses.resize(link, String::new());
            if let Err(message) = check_address(&setting.value) {
                self.error(setting, message);
            }
            addresses.push(setting.value.clone());
        }
        let Some(first) = addresses.iter().find(|address| !address.is_empty()) else {
            self.errors.push(
                Diagnostic::error(section.span.clone(), "this node has no ring0_addr")
                    .help("add `ring0_addr:` with the address or name the others reach it by"),
            );
            return None;
        };
        let id = if section.setting("nodeid").is_some() {
            self.number(section, "nodeid", 1..=u32::MAX)?
        } else if let Ok(IpAddr::V4(address)) = first.parse() {
            number_of(address)
        } else {
            self.errors.push(
                Diagnostic::error(section.span.clone(), "this node has no nodeid")
                    .help("add `nodeid:` with a number of its own, the same on every node"),
            );
            return None;
        };
        let name = match section.setting("name") {
            Some(name) if name.value.is_empty() || name.value.contains(char::is_whitespace) => {
                self.error(name, "a node's name is one word");
                return None;
            }
            Some(name) => name.value.clone(),
            None if first.parse::<IpAddr>().is_err() => first.clone(),
            None => format!("node{id}"),
        };
        let votes = self.number(section, "quorum_votes", 0..=1024).unwrap_or(1);
        Some(NodeConf { id: NodeId(id), name, addresses, votes })
    }

    pub(super) fn logging(&mut self, root: &Section) -> LoggingConf {
        let mut logging =
            LoggingConf { to_stderr: true, to_syslog: true, ..LoggingConf::default() };
        for section in root.named("logging") {
            logging.to_stderr = self.flag(section, "to_stderr", logging.to_stderr);
            logging.to_syslog = self.flag(section, "to_syslog", logging.to_syslog);
            logging.debug = section.setting("debug").map_or(logging.debug, |debug| {
                debug.value != "off" && debug.value != "no" && debug.value != "0"
            });
            let wanted = self.flag(section, "to_logfile", section.setting("logfile").is_some());
            let file = section.setting("logfile").filter(|_| wanted);
            logging.logfile = file.map(|file| PathBuf::from(&file.value)).or(logging.logfile);
        }
        logging
    }
}

/// An address, or something that can be a host's name.
fn check_address(value: &str) -> Result<(), String> {
    if value.parse::<IpAddr>().is_ok() {
        return Ok(());
    }
    if value.is_empty() || value.len() > 253 {
        return Err("an address or a host name is needed here".to_owned());
    }
    if value.contains(':') || value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return Err(format!("`{value}` is not an address"));
    }
    let letters = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    if !value.bytes().all(letters) {
        return Err(format!("`{value}` is neither an address nor a host name"));
    }
    Ok(())
}

/// The number of a node without one, as corosync with `clear_node_high_bit`.
fn number_of(address: Ipv4Addr) -> u32 {
    (u32::from(address) & 0x7fff_ffff).max(1)
}
