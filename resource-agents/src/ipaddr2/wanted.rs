//! Parses the parameters into the [`Wanted`] address, and completes it to a [`Plan`] from this host's routes.

use std::net::{IpAddr, Ipv4Addr};

use super::announce::Packets;
use super::kernel::{entries_of, link_by_index, link_by_name, with_step};
use super::netlink::{Address, Link, Netlink, Plan, host_prefix, is_usable};
use super::network::broadcast_address;
use crate::declare::{Code, Context, Failure};

/// The longest name of an interface or label, in bytes.
const NAME_MAX: usize = 15;

/// The address that the parameters ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The address.
    pub ip: IpAddr,
    /// The interface, if one is named.
    pub nic: Option<String>,
    /// The prefix length, if it is given.
    pub prefix: Option<u8>,
    broadcast: Broadcast,
    /// The part of the label after `NIC:`.
    label: Option<String>,
    /// The preferred lifetime in seconds; `None` is forever.
    preferred: Option<u32>,
    /// The address belongs on the loopback interface while the resource does not run on this node.
    pub lvs_support: bool,
    /// The ARP packets with which the address is announced.
    pub packets: Packets,
}

/// The parameter `broadcast`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broadcast {
    /// Not given: the last address of the network, provided that the interface is already in that network.
    Automatic,
    /// `+`: the last address of the network.
    OfNetwork,
    /// `-`: no broadcast address.
    None,
    Explicit(Ipv4Addr),
}

impl Wanted {
    /// Parses and checks the parameters.
    pub fn read(context: &Context) -> Result<Self, Failure> {
        let ip = address_of_instance(context, read_ip(context)?)?;

        let lvs_support = context.is_true("lvs_support");
        if lvs_support && ip.is_ipv6() {
            return Err(invalid("\"lvs_support\" is for IPv4 only"));
        }
        if context.is_true("lvs_ipv6_addrlabel") && ip.is_ipv4() {
            return Err(invalid("\"lvs_ipv6_addrlabel\" is for IPv6 only"));
        }

        let packets = read_packets(context)?;
        let nic = read_nic(context)?;
        let prefix = read_prefix(context, ip)?;
        let broadcast = read_broadcast(context)?;
        let preferred = read_preferred_lifetime(context)?;
        let label = read_label(context);
        Ok(Self { ip, nic, prefix, broadcast, label, preferred, lvs_support, packets })
    }

    /// Returns the kernel's entries that match the address, and the interface and the prefix where those are given.
    pub fn present(&self, netlink: &mut Netlink) -> Result<Vec<Address>, Failure> {
        let mut nic_index = None;
        if let Some(name) = &self.nic {
            // An interface that does not exist has no addresses.
            let Some(link) = link_by_name(netlink, name)? else { return Ok(Vec::new()) };
            nic_index = Some(link.index);
        }

        let mut entries = entries_of(netlink, self.ip)?;
        entries.retain(|address| {
            let matches_nic = nic_index.is_none_or(|index| index == address.index);
            let matches_prefix = self.prefix.is_none_or(|prefix| prefix == address.prefix);
            // With `lvs_support`, the address on the loopback interface is the stopped state of the resource.
            let is_parked = self.lvs_support && address.is_on_loopback();
            matches_nic && matches_prefix && !is_parked
        });
        Ok(entries)
    }

    /// Determines the interface and the prefix on this host. What the parameters leave open comes from the most
    /// specific connected network that contains the address.
    pub fn plan(&self, netlink: &mut Netlink) -> Result<Plan, Failure> {
        let named_link = self.named_link(netlink)?;
        let networks = with_step(netlink.connected(self.ip), || "listing routes".to_owned())?;
        let network = networks
            .iter()
            .filter(|network| named_link.as_ref().is_none_or(|link| link.index == network.index))
            .max_by_key(|network| network.prefix);

        let link = match (named_link, network) {
            (Some(link), _) => link,
            (None, Some(network)) => link_by_index(netlink, network.index)?.ok_or_else(|| {
                Failure::new(Code::Error, "the interface vanished while it was looked up")
            })?,
            (None, None) => {
                let reason = format!(
                    "no interface of this node is in a network that holds {}; name one with \"nic\"",
                    self.ip
                );
                return Err(Failure::new(Code::Args, reason));
            }
        };
        self.plan_on(link, network.map(|network| network.prefix))
    }

    /// The interface that `nic` names. Fails if that does not exist.
    fn named_link(&self, netlink: &mut Netlink) -> Result<Option<Link>, Failure> {
        let Some(name) = &self.nic else { return Ok(None) };
        let Some(link) = link_by_name(netlink, name)? else {
            let reason = format!("this node has no network interface \"{name}\"");
            return Err(Failure::new(Code::Args, reason));
        };
        Ok(Some(link))
    }

    /// The plan for one interface. `network_prefix` is that of its network which contains the address, if it has one.
    fn plan_on(&self, link: Link, network_prefix: Option<u8>) -> Result<Plan, Failure> {
        let prefix = self.prefix.or(network_prefix).unwrap_or(host_prefix(self.ip));
        let mut plan = Plan {
            ip: self.ip,
            prefix,
            nic: link.name,
            index: link.index,
            hardware: link.hardware,
            broadcast: None,
            label: None,
            preferred: None,
        };

        match self.ip {
            IpAddr::V4(ip) => {
                plan.label = self.label_on(&plan.nic)?;
                plan.broadcast = match self.broadcast {
                    Broadcast::Automatic if network_prefix.is_none() => None,
                    Broadcast::Automatic | Broadcast::OfNetwork => broadcast_address(ip, prefix),
                    Broadcast::None => None,
                    Broadcast::Explicit(address) => Some(address),
                };
            }
            IpAddr::V6(_) => plan.preferred = self.preferred,
        }
        Ok(plan)
    }

    /// The full label `NIC:LABEL`, if the address has a label.
    fn label_on(&self, nic: &str) -> Result<Option<String>, Failure> {
        let Some(suffix) = &self.label else { return Ok(None) };

        let label = format!("{nic}:{suffix}");
        if label.len() > NAME_MAX {
            return Err(invalid(format!("the label \"{label}\" has more than {NAME_MAX} bytes")));
        }
        Ok(Some(label))
    }
}

/// The failure for an invalid parameter.
fn invalid(reason: impl std::fmt::Display) -> Failure {
    Failure::new(Code::NotConfigured, reason)
}

fn read_ip(context: &Context) -> Result<IpAddr, Failure> {
    // The parameter is required, so it is never absent.
    let text = context.text("ip").unwrap_or_default();
    let Ok(ip) = text.parse() else {
        let reason = format!("\"ip\" is \"{text}\", which is neither an IPv4 nor an IPv6 address");
        return Err(invalid(reason));
    };

    if !is_usable(ip) {
        return Err(invalid(format!("\"ip\" is \"{text}\", an address that no host can have")));
    }
    Ok(ip)
}

/// The name of the interface, from `nic`. That parameter may also have the older form `NIC:LABEL`.
fn read_nic(context: &Context) -> Result<Option<String>, Failure> {
    let Some(text) = context.text("nic") else { return Ok(None) };
    let nic = text.split_once(':').map_or(text, |(nic, _label)| nic);

    if nic.is_empty() || nic.len() > NAME_MAX || nic.contains(['/', ' ']) {
        return Err(invalid(format!("\"nic\" is \"{nic}\", which is not a valid interface name")));
    }
    Ok(Some(nic.to_owned()))
}

/// The label, from `iflabel` or else from a `nic` of the form `NIC:LABEL`.
fn read_label(context: &Context) -> Option<String> {
    if let Some(label) = context.text("iflabel") {
        return Some(label.to_owned());
    }

    let (_nic, label) = context.text("nic")?.split_once(':')?;
    Some(label.to_owned())
}

fn read_prefix(context: &Context, ip: IpAddr) -> Result<Option<u8>, Failure> {
    // An earlier release of heartbeat's IPaddr2 called the parameter `netmask`.
    let text = context.text("cidr_netmask").or(context.variable("OCF_RESKEY_netmask"));
    let Some(text) = text else { return Ok(None) };
    if let Some(prefix) = crm_scalar::prefix_length(text, ip) {
        return Ok(Some(prefix));
    }

    let longest = host_prefix(ip);
    let or_mask = if ip.is_ipv4() { " or a netmask like 255.255.255.0" } else { "" };
    Err(invalid(format!(
        "\"cidr_netmask\" is \"{text}\", but must be a number from 0 to {longest}{or_mask}"
    )))
}

fn read_broadcast(context: &Context) -> Result<Broadcast, Failure> {
    match context.text("broadcast") {
        None => Ok(Broadcast::Automatic),
        Some("+") => Ok(Broadcast::OfNetwork),
        Some("-") => Ok(Broadcast::None),
        Some(text) => text.parse().map(Broadcast::Explicit).map_err(|_| {
            invalid(format!("\"broadcast\" is \"{text}\", which is not an IPv4 address"))
        }),
    }
}

fn read_preferred_lifetime(context: &Context) -> Result<Option<u32>, Failure> {
    match context.text("preferred_lft") {
        None | Some("forever") => Ok(None),
        Some(text) => text.parse().map(Some).map_err(|_| {
            invalid(format!("\"preferred_lft\" is \"{text}\", but must be seconds or \"forever\""))
        }),
    }
}

/// Chooses the kind of ARP packets. In heartbeat's IPaddr2, `arp_sender` and `send_arp_opts` select a program and its
/// options. This agent sends the same packets as that program would.
fn read_packets(context: &Context) -> Result<Packets, Failure> {
    let mut packets = match context.text("arp_sender") {
        Some("ipoibarping") => {
            let why = "hardware addresses of InfiniBand are not announced here";
            return Err(invalid(format!("\"arp_sender\" is \"ipoibarping\": {why}")));
        }
        // Heartbeat's agent calls both programs with -U, which sends requests.
        Some("iputils_arping" | "libnet_arping") => Packets::Requests,
        _ => Packets::Both,
    };

    for option in context.text("send_arp_opts").unwrap_or("").split_whitespace() {
        packets = match option {
            "-A" => Packets::Replies,
            "-U" => Packets::Requests,
            _ => {
                let why = "this agent sends ARP itself and does not have that option";
                return Err(invalid(format!("\"send_arp_opts\" has \"{option}\": {why}")));
            }
        };
    }
    Ok(packets)
}

/// Returns the address of this instance: `ip`, plus the instance's number with `unique_clone_address`. A clone that
/// would have one address on several nodes is refused.
fn address_of_instance(context: &Context, ip: IpAddr) -> Result<IpAddr, Failure> {
    if !context.is_true("unique_clone_address") {
        let instances = context.meta("clone_max").and_then(|text| text.parse::<u32>().ok());
        if instances.is_some_and(|instances| instances > 1) {
            return Err(invalid(
                "a clone would need cluster IP (the CLUSTERIP target of iptables), which kernels \
                 have no more; set \"unique_clone_address\", or do not clone it",
            ));
        }
        return Ok(ip);
    }

    if context.meta("globally_unique") != Some("true") {
        return Err(invalid(
            "\"unique_clone_address\" needs a clone with the meta attribute globally-unique=true",
        ));
    }
    let IpAddr::V4(first_address) = ip else {
        return Err(invalid("\"unique_clone_address\" is for IPv4 only"));
    };

    let mut octets = first_address.octets();
    let instance = context.meta("clone").and_then(|text| text.parse::<u8>().ok());
    let Some(last_octet) = instance.and_then(|instance| octets[3].checked_add(instance)) else {
        return Err(invalid("there are more instances than addresses behind \"ip\""));
    };
    octets[3] = last_octet;
    Ok(IpAddr::from(octets))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn wanted(pairs: &[(&str, &str)]) -> Result<Wanted, Failure> {
        let environment: BTreeMap<String, String> =
            pairs.iter().map(|(k, v)| (format!("OCF_RESKEY_{k}"), (*v).to_owned())).collect();
        Wanted::read(&Context::new(&super::super::AGENT, environment)?)
    }

    #[test]
    fn mistakes_are_told_apart() {
        for (pairs, words) in [
            (vec![("ip", "10.0.0.300")], "neither an IPv4 nor an IPv6"),
            (vec![("ip", "10.0.0.3/24")], "neither an IPv4 nor an IPv6"),
            (vec![("ip", "10.0.0.3"), ("cidr_netmask", "40")], "from 0 to 32"),
            (vec![("ip", "::1"), ("cidr_netmask", "140")], "from 0 to 128"),
            (vec![("ip", "10.0.0.3"), ("nic", "much-too-long-a-name")], "not a valid interface"),
            (vec![("ip", "10.0.0.3"), ("broadcast", "x")], "not an IPv4 address"),
            (vec![("ip", "10.0.0.3"), ("preferred_lft", "long")], "seconds or"),
        ] {
            let failure = wanted(&pairs).expect_err(words);
            assert_eq!(failure.code, Code::NotConfigured);
            assert!(failure.reason.contains(words), "{}", failure.reason);
        }
    }

    #[test]
    fn labels_and_broadcast_are_worked_out() {
        let link = || Link {
            index: 3,
            name: "eth0".to_owned(),
            hardware: Vec::new(),
            mtu: 1500,
            lower: None,
        };
        let plan = wanted(&[("ip", "10.1.2.3"), ("nic", "eth0:web")])
            .unwrap()
            .plan_on(link(), Some(24))
            .unwrap();
        assert_eq!(plan.label.as_deref(), Some("eth0:web"));
        assert_eq!(plan.broadcast, Some(Ipv4Addr::new(10, 1, 2, 255)));
        let none = wanted(&[("ip", "10.1.2.3"), ("broadcast", "-")]).unwrap();
        assert_eq!(none.plan_on(link(), Some(24)).unwrap().broadcast, None);
        let host = wanted(&[("ip", "10.1.2.3")]).unwrap().plan_on(link(), Some(32)).unwrap();
        assert_eq!(host.broadcast, None);
        let long = wanted(&[("ip", "10.1.2.3"), ("iflabel", "a-long-label")]).unwrap();
        assert!(long.plan_on(link(), Some(24)).unwrap_err().reason.contains("15 bytes"));
    }
}
