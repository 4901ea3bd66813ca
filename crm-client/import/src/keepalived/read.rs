//! What one host's keepalived.conf means, including what keepalived 2.2 makes of mistakes in it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use crm_lvs::config::names::Names;
use crm_lvs::keepalived::{self, Node};

use super::keywords;
use super::network::{self, Address};
use crate::account::{Account, At, Concern, Fate, Listing};
use crate::config::Pairs;
use crate::ldirectord::place;
use crate::{Input, Machine, Refusal};

mod checks;
mod scripts;
mod shell;

use scripts::Uses;
pub use scripts::with_ordered_stops;

/// A script, file or process that can be tracked.
#[derive(Clone, Debug)]
pub struct Check {
    pub name: String,
    /// For the agent `check`.
    pub params: Pairs,
    weight: (i32, bool),
    /// What it does with keepalived.
    pub uses: Uses,
    pub lines: Vec<At>,
}

/// An entry of a `track_...` block.
#[derive(Clone, Debug)]
pub struct Track {
    /// The index of the check; none for an interface.
    pub check: Option<usize>,
    pub name: String,
    pub weight: i32,
    pub is_reversed: bool,
    pub at: At,
}

/// What instances and sync groups have in common.
#[derive(Clone, Debug, Default)]
pub struct Subject {
    pub name: String,
    pub at: At,
    pub tracks: Vec<Track>,
    /// The parameters for its notify scripts.
    pub notify: Pairs,
    pub mail: Option<At>,
    /// The lines that become parameters of its `vrrp` resource.
    pub lines: Vec<At>,
}

/// A `vrrp_instance`.
#[derive(Clone, Debug, Default)]
pub struct Instance {
    pub subject: Subject,
    /// For the agent `vrrp`, without addresses, tracks and scripts.
    pub params: Pairs,
    pub priority: u8,
    pub addresses: Vec<Address>,
    pub routes: Vec<network::Entry>,
    pub ignores_own_link: bool,
    pub arp_count: Option<String>,
}

/// A `vrrp_sync_group`.
#[derive(Clone, Debug, Default)]
pub struct SyncGroup {
    pub subject: Subject,
    /// Indexes of instances.
    pub members: Vec<usize>,
    pub allows_weights: bool,
}

/// One host's configuration.
#[derive(Clone, Debug, Default)]
pub struct Host {
    pub checks: Vec<Check>,
    pub instances: Vec<Instance>,
    pub groups: Vec<SyncGroup>,
    pub static_addresses: Vec<Address>,
    pub static_routes: Vec<network::Entry>,
    pub recipients: Vec<String>,
    pub has_virtual_servers: bool,
    /// The interfaces that `use_vmac` creates.
    pub virtual_interfaces: Vec<String>,
    /// The argument of `nftables`.
    pub firewall_table: Option<String>,
    /// The longest `advert_int` that is written, in seconds.
    pub longest_interval: f64,
    /// `no_accept` or strict mode makes keepalived add firewall rules.
    pub drops_packets: bool,
    /// The interface, instance and ID of `lvs_sync_daemon`.
    pub sync_daemon: Option<(String, String, Option<String>)>,
}

pub struct Reader<'a> {
    pub file: &'a str,
    pub machine: &'a dyn Machine,
    /// The file is this machine's, and will run here.
    pub is_local: bool,
    pub account: &'a mut Account,
    /// The priority of the next IPv4 and IPv6 rule that names none.
    pub rule_priorities: [u32; 2],
    /// How many checks are defined above the current block. keepalived finds only those.
    visible_checks: usize,
    /// The index of each check, by its kind and name.
    check_named: BTreeMap<(String, String), usize>,
    instance_named: BTreeMap<String, usize>,
    /// The instances that are in a sync group.
    grouped: BTreeSet<usize>,
    globals: Pairs,
    host: Host,
}

/// Reads the file of the host `name`.
pub fn read(
    input: &Input,
    name: &str,
    is_local: bool,
    machine: &dyn Machine,
    account: &mut Account,
) -> Result<Host, Refusal> {
    let names = Names::of_this_host().on_host(name);
    let refuse = |note: crm_lvs::config::Note| place(&note, &input.name).refuse(note.text);
    let mut tree = keepalived::parse(&input.text, Some(Path::new(&input.name)), names.own())
        .map_err(refuse)?;
    let mut reader = Reader {
        file: &input.name,
        machine,
        is_local,
        account,
        rule_priorities: [network::FIRST_RULE_PRIORITY; 2],
        visible_checks: 0,
        check_named: BTreeMap::new(),
        instance_named: BTreeMap::new(),
        grouped: BTreeSet::new(),
        globals: Pairs::default(),
        host: Host::default(),
    };
    reader.add_included(&tree.nodes);
    for note in std::mem::take(&mut tree.warnings) {
        reader.account.mistake(&place(&note, &input.name), note.text);
    }
    reader.top_level(&tree.nodes)?;
    if reader.host.has_virtual_servers {
        let (_, notes) = crm_lvs::config::read_keepalived(&tree, &names).map_err(refuse)?;
        // The director also reports the blocks that are not its own, which are translated here.
        let mut translated = BTreeSet::new();
        for node in tree.nodes.iter().filter(|it| !keywords::DIRECTOR.contains(&it.keyword())) {
            reader.collect_lines(node, &mut translated);
        }
        for note in notes {
            let at = place(&note, &input.name);
            if translated.contains(&(at.file.clone(), at.line)) {
                continue;
            }
            reader.account.record(
                &at,
                if note.is_as_in_keepalived { Fate::Ignored } else { Fate::Changed },
                note.text,
            );
        }
    }
    for node in tree.nodes.iter().filter(|node| keywords::DIRECTOR.contains(&node.keyword())) {
        reader.director_scripts(node);
        reader.rest(node, Fate::Translated, "the director reads it from this file");
    }
    reader.provide_placeholder();
    Ok(reader.host)
}

/// Accounts for the lines of a host's files that are no statements: includes, parameters and other hosts' lines.
pub fn account_for_directives(
    files: &mut [Listing],
    input: &Input,
    first_included: usize,
    host: &str,
) {
    let own = files
        .iter_mut()
        .enumerate()
        .filter(|(at, listing)| *at >= first_included || listing.file == input.name);
    for line in
        own.flat_map(|(_, listing)| &mut listing.lines).filter(|line| line.fate == Fate::Syntax)
    {
        (line.fate, line.detail) =
            match line.text.trim_start_matches(['{', '}', ' ']).chars().next() {
                None | Some('#' | '!') => continue,
                Some('@') => (Fate::NoEffect, format!("it does not apply to {host}")),
                Some(_) => (Fate::Translated, "expanded before the translation".into()),
            };
    }
}

fn named<'n>(nodes: &'n [Node], keywords: &'n [&str]) -> impl Iterator<Item = &'n Node> {
    nodes.iter().filter(|node| keywords.contains(&node.keyword()))
}

impl Reader<'_> {
    pub fn at(&self, node: &Node) -> At {
        let file =
            node.origin.file.as_ref().map_or(self.file.into(), |path| path.to_string_lossy());
        At::new(&file, node.origin.line)
    }

    fn collect_lines(&self, node: &Node, lines: &mut BTreeSet<(String, usize)>) {
        let At { file, line } = self.at(node);
        lines.insert((file, line));
        node.children().iter().for_each(|child| self.collect_lines(child, lines));
    }

    fn add_included(&mut self, nodes: &[Node]) {
        for node in nodes {
            let file = self.at(node).file;
            if !self.account.has_file(&file) {
                self.account.add_file(&file, &self.machine.read(&file).unwrap_or_default());
            }
            self.add_included(node.children());
        }
    }

    /// Gives a fate to a statement and its block, where there is none yet.
    pub fn rest(&mut self, node: &Node, fate: Fate, detail: &str) {
        self.account.record_default(&self.at(node), fate, detail);
        node.children().iter().for_each(|child| self.rest(child, fate, detail));
    }

    pub fn ignore(&mut self, node: &Node, why: impl AsRef<str>) {
        self.account.ignored(&self.at(node), &why);
        self.rest(node, Fate::Ignored, "its block is ignored");
    }

    /// Accounts for a statement that has no translation.
    fn other(&mut self, node: &Node, table: &[keywords::Entry]) {
        match keywords::find(table, node.keyword()) {
            Some((fate, detail)) => {
                self.rest(node, fate, detail);
                if let Some(concern) = keywords::concern(node.keyword()) {
                    self.account.matters(&self.at(node), concern, detail);
                }
            }
            None => self.ignore(
                node,
                format!("keepalived does not know \"{}\" here, and ignores it", node.keyword()),
            ),
        }
    }

    /// The first argument as a number within limits. Anything else is reported as ignored.
    fn number(&mut self, node: &Node, least: f64, most: f64) -> Option<f64> {
        let number = node.word(1).parse().ok().filter(|number| (least..=most).contains(number));
        if number.is_none() {
            self.ignore(
                node,
                format!(
                    "{} must be a number from {least} to {most}, so the default applies",
                    node.keyword()
                ),
            );
        }
        number
    }

    fn whole(&mut self, node: &Node, least: i32, most: i32) -> Option<i32> {
        self.number(node, least.into(), most.into()).map(|number| number as i32)
    }

    fn top_level(&mut self, nodes: &[Node]) -> Result<(), Refusal> {
        named(nodes, &["global_defs"]).for_each(|node| self.global_defs(node));
        let mut checks_above = Vec::new();
        for node in nodes {
            checks_above.push(self.host.checks.len());
            match node.keyword() {
                "vrrp_script" => self.check(node, "track_script"),
                "track_file" | "vrrp_track_file" => self.check(node, "track_file"),
                "vrrp_track_process" => self.check(node, "track_process"),
                _ => {}
            }
        }
        // In the order of the file, which numbers the rules.
        for (node, checks) in nodes.iter().zip(&checks_above) {
            self.visible_checks = *checks;
            match node.keyword() {
                "vrrp_instance" => self.instance(node)?,
                "static_routes" | "static_rules" => {
                    let entries = self.entries(node);
                    self.host.static_routes.extend(entries);
                }
                _ => {}
            }
        }
        for (node, checks) in nodes.iter().zip(&checks_above) {
            self.visible_checks = *checks;
            match node.keyword() {
                "global_defs" | "vrrp_script" | "track_file" | "vrrp_track_file"
                | "vrrp_track_process" | "vrrp_instance" | "static_routes" | "static_rules" => {}
                "vrrp_sync_group" => self.sync_group(node),
                "virtual_server" => self.host.has_virtual_servers = true,
                "virtual_server_group" | "SSL" => {}
                "static_ipaddress" => {
                    let default =
                        self.globals.get("default_interface").unwrap_or("eth0").to_owned();
                    let addresses = self.addresses(node, &default);
                    self.host.static_addresses.extend(addresses);
                }
                "net_namespace" => {
                    let reason = "a keepalived in its own network namespace cannot be imported; run the import inside that namespace, without this line";
                    return Err(self.at(node).refuse(reason));
                }
                _ => self.other(node, keywords::TOP_LEVEL),
            }
        }
        Ok(())
    }

    fn global_defs(&mut self, block: &Node) {
        self.account.translated(&self.at(block), "defaults for the resources");
        for node in block.children() {
            let (at, keyword) = (self.at(node), node.keyword());
            match keyword {
                "script_user" if !self.machine.has_user(node.word(1)) && self.is_local => {
                    self.ignore(node, format!("there is no user {}", node.word(1)));
                }
                "script_user" => {
                    self.globals.set(keyword, node.words[1..].join(":"));
                    self.account.translated(&at, "the parameter user");
                }
                "enable_script_security" => {
                    self.globals.set(keyword, true);
                    self.account
                        .changed(&at, "the scripts' permissions are checked once, by the import");
                }
                "nftables" => {
                    self.host.firewall_table = node.words.get(1).cloned();
                    self.other(node, keywords::GLOBAL);
                }
                "vrrp_strict" => {
                    self.globals.set(keyword, true);
                    let text = "no firewall rule drops packets for the addresses any more";
                    self.account.matters(&at, Concern::Behaviour, text);
                }
                "vrrp_version"
                | "vrrp_mcast_group4"
                | "vrrp_mcast_group6"
                | "default_interface"
                | "vrrp_garp_master_repeat"
                | "vrrp_garp_master_refresh"
                | "vrrp_garp_master_refresh_repeat"
                | "v3_checksum_as_v2"
                | "smtp_alert"
                | "smtp_alert_vrrp" => {
                    self.globals.set(keyword, node.words.get(1).map_or("true", String::as_str));
                    self.account.translated(&at, "a default for the instances");
                }
                "notification_email" => {
                    for line in node.children() {
                        if keywords::is_global(line.keyword()) || line.block.is_some() {
                            self.ignore(line, "keepalived takes this for a mail address; a '}' is probably missing above");
                        } else {
                            self.host.recipients.extend(line.words.iter().cloned());
                        }
                    }
                    self.rest(
                        node,
                        Fate::Translated,
                        "the recipients for instances with smtp_alert",
                    );
                }
                "lvs_sync_daemon" => {
                    let after = |word| {
                        node.words
                            .windows(2)
                            .find(|pair| pair[0] == word)
                            .map(|pair| pair[1].clone())
                    };
                    let instance = after("inst").unwrap_or_else(|| node.word(2).to_owned());
                    self.host.sync_daemon = Some((node.word(1).to_owned(), instance, after("id")));
                    self.account.translated(&at, "sync_interface of the director");
                }
                _ => self.other(node, keywords::GLOBAL),
            }
        }
    }

    fn instance(&mut self, block: &Node) -> Result<(), Refusal> {
        let (at, name) = (self.at(block), block.word(1).to_owned());
        if name.is_empty() || self.instance_named.contains_key(&name) {
            self.ignore(block, "its name is missing or already taken, so keepalived ignores it");
            return Ok(());
        }
        let global = |key| {
            self.globals.get(key).is_some_and(|value| !matches!(value, "off" | "no" | "false"))
        };
        let mail = (global("smtp_alert") || global("smtp_alert_vrrp")).then(|| at.clone());
        let is_strict_by_default = global("vrrp_strict");
        let mut it = Instance {
            subject: Subject {
                name,
                at: at.clone(),
                mail,
                lines: vec![at.clone()],
                ..Subject::default()
            },
            arp_count: self.globals.get("vrrp_garp_master_repeat").map(str::to_owned),
            ..Instance::default()
        };
        let last = |keyword| block.children().iter().rfind(|node| node.keyword() == keyword);
        let interface = last("interface").map_or("", |node| node.word(1));
        let is_strict = last("strict_mode")
            .map_or(is_strict_by_default, |node| !matches!(node.word(1), "off" | "no" | "false"));
        // In strict mode, only the owner of the addresses begins as master.
        let is_master = match last("priority").filter(|_| is_strict) {
            Some(priority) => priority.word(1) == "255",
            None => last("state").is_some_and(|node| node.word(1) == "MASTER"),
        };
        let mut version = self.globals.get("vrrp_version").and_then(|text| text.parse().ok());
        let (mut priority, mut interval, mut peers) = (None, None, Vec::new());
        let mut later = Pairs::default();
        for node in block.children() {
            if self.shared(node, &mut it.subject) {
                continue;
            }
            match node.keyword() {
                "interface" => {}
                "state" if matches!(node.word(1), "MASTER" | "BACKUP") => {
                    self.account.no_effect(
                        &self.at(node),
                        "the priority decides; the state only shortened the first wait",
                    );
                    continue;
                }
                "state" => self.ignore(
                    node,
                    "the state must be MASTER or BACKUP in capitals, so it is BACKUP",
                ),
                "virtual_router_id" => it.params.set_some("router_id", self.whole(node, 1, 255)),
                "priority" => priority = Some(self.whole(node, 1, 255).unwrap_or(100)),
                "version" => version = self.whole(node, 2, 3).or(version),
                "advert_int" => {
                    interval = self.number(node, 0.01, 255.0).map(|seconds| (seconds, node))
                }
                key @ ("nopreempt" | "preempt_delay") if is_master => {
                    self.ignore(
                        node,
                        format!(
                            "{key} has no effect with state MASTER: this host preempts at once"
                        ),
                    );
                }
                "preempt_delay" if is_strict => {
                    self.ignore(node, "preempt_delay has no effect in strict mode");
                }
                "nopreempt" => later.set("preempt", false),
                "preempt" => drop(later.take("preempt")),
                "preempt_delay" => {
                    let delay = self.number(node, 0.0, 1000.0).filter(|seconds| *seconds > 0.0);
                    later.set_some("preempt_delay", delay.map(|seconds| format!("{seconds}s")));
                }
                "authentication" => self.authentication(node, &mut it.subject.lines, &mut later),
                "unicast_src_ip" | "mcast_src_ip" => {
                    let source = self.bare_address(node, 1);
                    if source.is_some_and(|ip| ip.is_multicast()) {
                        self.ignore(node, "a multicast address cannot be a source, so the interface's own is used; mcast_dst_ip sets the group");
                    }
                    later.set_some("source", source.filter(|ip| !ip.is_multicast()));
                }
                "unicast_peer" => {
                    for peer in node.children() {
                        peers.extend(self.bare_address(peer, 0));
                        it.subject.lines.push(self.at(peer));
                    }
                }
                "mcast_dst_ip" => later.set_some("peers", self.bare_address(node, 1)),
                "virtual_ipaddress" | "virtual_ipaddress_excluded" => {
                    it.addresses.extend(self.addresses(node, interface))
                }
                "virtual_routes" | "virtual_rules" => it.routes.extend(self.entries(node)),
                "dont_track_primary" => it.ignores_own_link = true,
                "garp_master_repeat" => {
                    it.arp_count =
                        self.whole(node, 0, i32::MAX).map(|count| count.min(100).to_string())
                }
                // Read below, together with their defaults.
                "garp_master_refresh" | "garp_master_refresh_repeat" => continue,
                "v3_checksum_as_v2" => later.set("pseudo_header", false),
                "strict_mode" => {}
                "lvs_sync_daemon_interface" => {
                    self.host.sync_daemon =
                        Some((node.word(1).to_owned(), it.subject.name.clone(), None));
                }
                _ => {
                    self.other(node, keywords::INSTANCE);
                    continue;
                }
            }
            it.subject.lines.push(self.at(node));
        }
        self.refresh_announcements(block, &mut it.addresses);
        if it.params.get("router_id").is_none() {
            return Err(at.refuse(
                "the instance has no valid virtual_router_id, so keepalived does not start",
            ));
        }
        if interface.is_empty()
            && (peers.is_empty() || it.addresses.iter().any(|address| address.device.is_empty()))
        {
            return Err(at.refuse("the instance has no interface, so keepalived does not start"));
        }
        if let Some(vmac) = last("use_vmac").or(last("use_ipvlan")) {
            let default = format!("vrrp.{}", it.params.get("router_id").unwrap_or_default());
            let on_vmac = it
                .addresses
                .iter_mut()
                .filter(|it| it.device == vmac.word(1) || it.device == default);
            on_vmac.for_each(|address| address.device = interface.to_owned());
            self.host.virtual_interfaces.push(vmac.words.get(1).cloned().unwrap_or(default));
        }
        let first =
            it.addresses.iter().find(|address| address.is_advertised).map(|address| address.ip);
        let is_ipv6 = first.or(peers.first().copied()).is_some_and(|ip| ip.is_ipv6());
        for address in
            it.addresses.iter_mut().filter(|it| it.is_advertised && it.ip.is_ipv6() != is_ipv6)
        {
            address.is_advertised = false;
            self.account.mistake(&address.at, "keepalived ignores an address of the other family here; it is imported as if it were in virtual_ipaddress_excluded");
        }
        peers.retain(|peer: &IpAddr| peer.is_ipv6() == is_ipv6);
        it.priority = priority.map_or(if is_master { 255 } else { 100 }, |number| {
            u8::try_from(number).unwrap_or(100)
        });
        it.params.set("priority", it.priority);
        let device = it.addresses.first().map(|address| &*address.device);
        it.params.set_some("interface", Some(interface).filter(|name| !name.is_empty()).or(device));
        let is_version_3 = is_ipv6 || version == Some(3);
        it.params.set_some("version", (is_version_3 && !is_ipv6).then_some(3));
        if let Some((seconds, node)) = interval {
            let usable = if is_version_3 {
                (seconds.min(40.95) * 100.0).round() / 100.0
            } else {
                seconds.round().max(1.0)
            };
            if usable != seconds {
                self.account.mistake(
                    &self.at(node),
                    format!("this VRRP version cannot express it, so keepalived uses {usable} s"),
                );
            }
            it.params.set_some(
                "advert_interval",
                (usable != 1.0).then(|| format!("{}ms", (usable * 1000.0).round())),
            );
            self.host.longest_interval = self.host.longest_interval.max(usable);
            if usable < 1.0 {
                let text = format!(
                    "a crashed node is detected after 3.3 s instead of about {:.1} s; --profile fast makes that 0.17 s",
                    usable * 3.5
                );
                self.account.matters(&self.at(node), Concern::Behaviour, text);
            } else {
                self.account.translated(&self.at(node), "the token in cluster.conf tolerates three intervals of silence, unless --profile is given");
            }
        }
        self.host.drops_packets |= is_strict || last("no_accept").is_some();
        if is_version_3 || is_strict {
            later.take("password");
        }
        let group =
            self.globals.get(if is_ipv6 { "vrrp_mcast_group6" } else { "vrrp_mcast_group4" });
        let peers: Vec<_> = peers.iter().map(IpAddr::to_string).collect();
        later.set_some("peers", group.filter(|_| later.get("peers").is_none()));
        later.set_some("peers", Some(peers.join(" ")));
        later.set_some("pseudo_header", self.globals.get("v3_checksum_as_v2").map(|_| false));
        it.params.0.extend(later.0);
        if it.params.get("interface").is_none() {
            it.params.set("advertise", false);
            self.account.matters(
                &at,
                Concern::Behaviour,
                "without an interface no VRRP is spoken, so import all hosts at the same time",
            );
        }
        self.instance_named.insert(it.subject.name.clone(), self.host.instances.len());
        self.host.instances.push(it);
        Ok(())
    }

    /// `garp_master_refresh`: the addresses are announced with each of their monitors.
    fn refresh_announcements(&mut self, block: &Node, addresses: &mut [Address]) {
        let mut setting = |keyword: &str| {
            let Some(node) = block.children().iter().rfind(|it| it.keyword() == keyword) else {
                return self.globals.get(&format!("vrrp_{keyword}"))?.parse().ok();
            };
            let value = self.whole(node, 0, i32::MAX);
            self.account.translated(&self.at(node), "arp_count_refresh of the addresses");
            value
        };
        let (seconds, count) =
            (setting("garp_master_refresh"), setting("garp_master_refresh_repeat"));
        let Some(seconds) = seconds.filter(|seconds: &i32| *seconds > 0) else { return };
        for address in addresses {
            address.params.set("arp_count_refresh", count.unwrap_or(1).clamp(1, 100));
        }
        if seconds != 10 {
            let own = named(block.children(), &["garp_master_refresh"]).last().unwrap_or(block);
            let text = format!("announced with each monitor: every 10 s, not every {seconds} s");
            self.account.changed(&self.at(own), text);
        }
    }

    fn bare_address(&mut self, node: &Node, word: usize) -> Option<IpAddr> {
        let address = node.word(word).split('/').next().and_then(|text| text.parse().ok());
        if address.is_none() {
            self.ignore(node, format!("\"{}\" is not an IP address", node.word(word)));
        }
        address
    }

    fn authentication(&mut self, block: &Node, lines: &mut Vec<At>, params: &mut Pairs) {
        let (mut has_type, mut password) = (false, String::new());
        for node in block.children() {
            let at = self.at(node);
            match (node.keyword(), node.word(1)) {
                ("auth_type", "PASS") => has_type = true,
                ("auth_type", "AH") => {
                    params.set("advertise", false);
                    self.account.matters(&at, Concern::Behaviour, "AH is not supported, so no VRRP is spoken: stop keepalived on the backups, import the master, then the others");
                }
                ("auth_pass", text) => {
                    password = text[..text.floor_char_boundary(8)].to_owned();
                    if text.len() > 8 {
                        self.account
                            .mistake(&at, "only the first 8 characters of the password count");
                    }
                }
                _ => self.other(node, &[]),
            }
            lines.push(at);
        }
        if password.is_empty() {
            self.account.mistake(
                &self.at(block),
                "no password is set: auth_pass must begin a line of its own",
            );
        } else if !named(block.children(), &["auth_type"])
            .any(|it| matches!(it.word(1), "PASS" | "AH"))
        {
            self.account
                .mistake(&self.at(block), "without auth_type PASS, the password is not used");
        }
        params.set_some("password", has_type.then_some(password));
    }

    fn sync_group(&mut self, block: &Node) {
        let at = self.at(block);
        let subject = Subject {
            name: block.word(1).to_owned(),
            lines: vec![at.clone()],
            at,
            ..Subject::default()
        };
        let mut group = SyncGroup { subject, ..SyncGroup::default() };
        for node in block.children() {
            match node.keyword() {
                "group" => {
                    for (line, name) in node
                        .children()
                        .iter()
                        .flat_map(|line| line.words.iter().map(move |word| (line, word)))
                    {
                        let member = self.instance_named.get(name).copied();
                        match member.filter(|at| self.grouped.insert(*at)) {
                            Some(member) => group.members.push(member),
                            None => self.ignore(
                                line,
                                format!("{name} is not an instance, or is already in a sync group"),
                            ),
                        }
                        group.subject.lines.push(self.at(line));
                    }
                }
                "sync_group_tracking_weight" | "global_tracking" => group.allows_weights = true,
                _ if self.shared(node, &mut group.subject) => continue,
                _ => {
                    self.other(node, keywords::INSTANCE);
                    continue;
                }
            }
            group.subject.lines.push(self.at(node));
        }
        if group.members.is_empty() {
            return self.ignore(block, "the sync group has no instance, so keepalived removes it");
        }
        self.host.groups.push(group);
    }
}
