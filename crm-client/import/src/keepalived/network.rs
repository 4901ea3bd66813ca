//! keepalived's addresses, routes and rules, which are written as for `ip`.

use std::net::{IpAddr, Ipv4Addr};

use crm_lvs::keepalived::Node;

use super::read::Reader;
use crate::account::At;
use crate::config::Pairs;

/// A virtual or static address.
#[derive(Clone, Debug)]
pub struct Address {
    pub ip: IpAddr,
    pub device: String,
    /// Its other settings, named as the parameters of `IPaddr2`.
    pub params: Pairs,
    /// It is listed in advertisements.
    pub is_advertised: bool,
    /// The loss of its link is a fault.
    pub is_tracked: bool,
    pub at: At,
}

/// The longest label of an address, in bytes.
const LONGEST_LABEL: usize = 15;

impl Address {
    /// Its word in the list of an `addresses` resource whose default interface is `nic`.
    pub fn word(&self, nic: &str) -> String {
        let mut word = self.ip.to_string();
        let is_host = |length: &&str| *length == if self.ip.is_ipv4() { "32" } else { "128" };
        word.extend(
            self.params.get("cidr_netmask").filter(|it| !is_host(it)).map(|it| format!("/{it}")),
        );
        let options = [
            ("nic", Some(&*self.device).filter(|device| *device != nic)),
            ("label", self.params.get("iflabel")),
            ("broadcast", self.params.get("broadcast")),
            ("preferred_lft", self.params.get("preferred_lft").filter(|_| self.ip.is_ipv6())),
        ];
        word.extend(
            options.iter().filter_map(|(name, value)| Some(format!(",{name}={}", (*value)?))),
        );
        word.extend(self.params.get("noprefixroute").map(|_| ",noprefixroute"));
        word
    }
}

/// A route or a rule.
#[derive(Clone, Debug)]
pub struct Entry {
    pub agent: &'static str,
    /// The end of its resource's ID.
    pub name: String,
    pub params: Pairs,
    /// The interface whose loss is a fault.
    pub tracked: Option<String>,
    pub at: At,
}

/// keepalived counts down from here, in each address family, for the rules without a priority.
pub const FIRST_RULE_PRIORITY: u32 = 16384;

const ROUTE_TYPES: &[&str] = &[
    "unicast",
    "local",
    "broadcast",
    "multicast",
    "throw",
    "unreachable",
    "prohibit",
    "blackhole",
];

impl Reader<'_> {
    pub fn addresses(&mut self, block: &Node, interface: &str) -> Vec<Address> {
        self.account.translated(&self.at(block), "addresses");
        let is_advertised = block.keyword() == "virtual_ipaddress";
        block
            .children()
            .iter()
            .filter_map(|node| self.address(node, interface, is_advertised))
            .collect()
    }

    fn address(&mut self, node: &Node, interface: &str, is_advertised: bool) -> Option<Address> {
        let (text, length) =
            node.keyword().split_once('/').map_or((node.keyword(), None), |(a, b)| (a, Some(b)));
        let parsed = text.parse::<IpAddr>().ok().and_then(|ip| {
            let longest = if ip.is_ipv4() { 32 } else { 128 };
            Some((
                ip,
                length.map_or(Some(longest), |text| {
                    text.parse().ok().filter(|n: &u32| *n <= longest)
                })?,
            ))
        });
        let Some((ip, length)) = parsed else {
            self.ignore(
                node,
                format!("\"{}\" is not an address, so keepalived skips the line", node.keyword()),
            );
            return None;
        };
        let at = self.at(node);
        if ip.is_multicast() || ip.is_unspecified() || ip == Ipv4Addr::BROADCAST {
            self.account.changed(&at, format!("{ip} is no address of a host, and is left out"));
            return None;
        }
        let params = Pairs::of(&[("cidr_netmask", &length.to_string())]);
        let mut address = Address {
            ip,
            device: interface.to_owned(),
            params,
            is_advertised,
            is_tracked: true,
            at,
        };
        let (mut words, mut label) = (node.words.iter().skip(1).map(String::as_str), None);
        while let Some(word) = words.next() {
            match word {
                "dev" => address.device = words.next().unwrap_or(interface).to_owned(),
                "label" => label = words.next(),
                "brd" | "broadcast" => {
                    let value = words.next().unwrap_or("+");
                    let network = |ip: Ipv4Addr| ip.to_bits().checked_shr(32 - length.min(32));
                    match (ip, value.parse()) {
                        (IpAddr::V4(own), Ok(given)) if network(own) != network(given) => {
                            self.account.mistake(
                                &address.at,
                                format!("the broadcast address {given} is outside the network"),
                            );
                            address.params.set("broadcast", value);
                        }
                        (IpAddr::V4(_), Ok(_)) => address.params.set("broadcast", value),
                        _ => {}
                    }
                }
                "preferred_lft" => match words.next() {
                    Some(value) if value == "forever" || value.parse::<u32>().is_ok() => {
                        address.params.set(word, value);
                    }
                    _ => self
                        .account
                        .mistake(&address.at, "preferred_lft must be seconds or \"forever\""),
                },
                "noprefixroute" => address.params.set(word, true),
                "no_track" => {
                    address.is_tracked = false;
                    self.account.changed(&address.at, "its link is still not tracked, but the address is restored if something removes it");
                }
                "scope" | "peer" | "track_group" => match words.next() {
                    Some("global") => {}
                    value => self.account.changed(
                        &address.at,
                        format!("{word} {} is not applied", value.unwrap_or_default()),
                    ),
                },
                "home" | "-nodad" | "mngtmpaddr" | "autojoin" | "use_vmac" => {
                    self.account.changed(&address.at, format!("{word} is not applied"));
                }
                _ => self.account.mistake(
                    &address.at,
                    format!("keepalived does not know \"{word}\" here; one address fits on a line"),
                ),
            }
        }
        // An alias is a label on the interface before its colon.
        let alias = address.device.clone();
        if let Some((device, _)) = alias.split_once(':') {
            device.clone_into(&mut address.device);
            label = label.or(Some(&alias));
        }
        if let Some(label) = label.filter(|_| ip.is_ipv4()).filter(|label| *label != address.device)
        {
            let own = label.strip_prefix(&format!("{}:", address.device));
            let suffix = own.unwrap_or_else(|| label.rsplit(':').next().unwrap_or(label));
            // One label that the kernel refuses would fail the whole set.
            let fits =
                address.device.len() + suffix.len() < LONGEST_LABEL && !suffix.contains([',', ' ']);
            address.params.set_some("iflabel", fits.then_some(suffix));
            if !fits {
                let text = format!(
                    "{}:{suffix} is not a valid label, so the address gets none",
                    address.device
                );
                self.account.changed(&address.at, text);
            } else if own.is_none() {
                self.account
                    .changed(&address.at, format!("the label becomes {}:{suffix}", address.device));
            }
        }
        Some(address)
    }

    /// The lines of a block of routes or rules.
    pub fn entries(&mut self, block: &Node) -> Vec<Entry> {
        self.account.translated(&self.at(block), "routing entries");
        let mut entries = Vec::new();
        for node in block.children() {
            let mut words: Vec<&str> = node.words.iter().map(String::as_str).collect();
            if let Some(at) = words.iter().position(|word| *word == "track_group") {
                words.drain(at..(at + 2).min(words.len()));
            }
            let (is_tracked, is_ipv6) = (
                !words.contains(&"no_track"),
                words.contains(&"inet6") || words.contains(&"default6"),
            );
            words.retain(|word| {
                !["no_track", "inet", "inet6", "add", "append", "prepend"].contains(word)
            });
            let (agent, name, mut params) = if block.keyword().ends_with("rules") {
                let Some(rule) = self.rule(node, &words, is_ipv6) else { continue };
                ("ocf:crm:RouteRule", "rule".to_owned(), Pairs::of(&[("rule", &rule)]))
            } else if let Some(params) = route(&words) {
                (
                    "ocf:crm:Route",
                    format!("route-{}", params.get("destination").unwrap_or_default()),
                    params,
                )
            } else {
                self.ignore(node, "the route has no destination, so keepalived skips it");
                continue;
            };
            params.set_some("family", is_ipv6.then_some("ip6"));
            let tracked = params.get("device").filter(|_| is_tracked).map(str::to_owned);
            entries.push(Entry { agent, name, params, tracked, at: self.at(node) });
        }
        entries
    }

    /// A rule with the priority that keepalived gives it. The kernel would put it ahead of all others.
    fn rule(&mut self, node: &Node, words: &[&str], is_ipv6: bool) -> Option<String> {
        if words.contains(&"pref") {
            self.ignore(
                node,
                "keepalived does not know \"pref\", and skips the rule; it expects \"preference\"",
            );
            return None;
        }
        let rule = words.join(" ");
        if words.iter().any(|word| ["preference", "priority", "order"].contains(word)) {
            return Some(rule);
        }
        let is_ipv6 = is_ipv6 || words.iter().any(|word| word.matches(':').count() > 1);
        let next = &mut self.rule_priorities[usize::from(is_ipv6)];
        let priority = std::mem::replace(next, next.saturating_sub(1));
        Some(format!("{rule} priority {priority}"))
    }
}

fn route(words: &[&str]) -> Option<Pairs> {
    let (mut params, mut options) = (Pairs::of(&[("destination", "")]), Vec::new());
    let mut words = words.iter().copied();
    while let Some(word) = words.next() {
        let is_network = word.split('/').next().is_some_and(|ip| ip.parse::<IpAddr>().is_ok());
        match word {
            "to" => {}
            "via" | "gw" => params.set_some("gateway", words.next()),
            "dev" | "oif" => params.set_some("device", words.next()),
            "src" => params.set_some("source", words.next()),
            "table" => params.set_some("table", words.next()),
            "metric" | "priority" | "preference" => params.set_some("metric", words.next()),
            "nexthop" => options.extend([word].into_iter().chain(words.by_ref())),
            // The old form of a route with two gateways.
            "or" => options.extend([
                "nexthop",
                "via",
                "",
                "nexthop",
                "via",
                words.next().unwrap_or_default(),
            ]),
            "default" | "default6" | "any" | "all" => params.set("destination", "default"),
            _ if ROUTE_TYPES.contains(&word) => params.set("type", word),
            _ if is_network && params.get("destination").is_none() => {
                params.set("destination", word)
            }
            _ => options.push(word),
        }
    }
    let first = if options.contains(&"") {
        params.take("gateway").unwrap_or_default()
    } else {
        String::new()
    };
    let options: Vec<&str> =
        options.into_iter().map(|word| if word.is_empty() { &first } else { word }).collect();
    params.set_some("options", Some(options.join(" ")));
    params.get("destination").is_some().then_some(params)
}
