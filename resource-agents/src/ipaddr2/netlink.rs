//! The few questions and changes that the agent needs, over rtnetlink.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crm_netlink::{
    Connection, NETLINK_ROUTE, NLM_F_ACK, NLM_F_CREATE, NLM_F_REPLACE, Reader, Request, Writer,
    route,
};
use nix::libc;

/// The index of the loopback interface in every network namespace.
pub const LOOPBACK: u32 = 1;

/// Attributes of an address label (`linux/if_addrlabel.h`).
const IFAL_ADDRESS: u16 = 1;
const IFAL_LABEL: u16 = 2;
/// A gateway of the other IP version (`linux/rtnetlink.h`).
const RTA_VIA: u16 = 18;

/// A conversation with the kernel.
pub struct Netlink {
    connection: Connection,
}

/// An address that is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// The address.
    pub ip: IpAddr,
    /// Its prefix length.
    pub prefix: u8,
    /// Number of its interface.
    pub index: u32,
    /// Goes with the first address of its network.
    pub secondary: bool,
    /// Duplicate detection has not ended.
    pub tentative: bool,
    /// Somebody else has it.
    pub dad_failed: bool,
}

impl Address {
    /// Whether it is on the loopback interface, as on a real server of LVS.
    pub fn is_on_loopback(&self) -> bool {
        self.index == LOOPBACK
    }
}

/// An interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// Its number.
    pub index: u32,
    /// Its name.
    pub name: String,
    /// Its hardware address; empty if it has none.
    pub hardware: Vec<u8>,
    /// The size of its largest packet.
    pub mtu: u32,
    /// For a macvlan or ipvlan, the number of the interface whose link it is on.
    pub lower: Option<u32>,
}

/// An address as it is to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The address.
    pub ip: IpAddr,
    /// Its prefix length.
    pub prefix: u8,
    /// The interface.
    pub nic: String,
    /// Its number.
    pub index: u32,
    /// Its hardware address; empty if it has none.
    pub hardware: Vec<u8>,
    /// IPv4: the broadcast address.
    pub broadcast: Option<Ipv4Addr>,
    /// IPv4: the label.
    pub label: Option<String>,
    /// Preferred lifetime in seconds; `None` is for ever.
    pub preferred: Option<u32>,
}

impl Plan {
    /// An address that waits on the loopback interface.
    pub fn on_loopback(ip: IpAddr, link: Link) -> Self {
        Self {
            ip,
            prefix: if ip.is_ipv4() { 32 } else { 128 },
            nic: link.name,
            index: link.index,
            hardware: Vec::new(),
            broadcast: None,
            label: None,
            preferred: None,
        }
    }

    /// An address that is there, for announcing it.
    pub fn of(address: &Address, link: &Link) -> Self {
        Self {
            ip: address.ip,
            prefix: address.prefix,
            nic: link.name.clone(),
            index: link.index,
            hardware: link.hardware.clone(),
            broadcast: None,
            label: None,
            preferred: None,
        }
    }
}

/// A network that is reached directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connected {
    /// Number of the interface.
    pub index: u32,
    /// Prefix length of the network.
    pub prefix: u8,
}

impl Netlink {
    /// Opens one.
    pub fn open() -> io::Result<Self> {
        Ok(Self { connection: Connection::open(NETLINK_ROUTE)? })
    }

    /// All addresses of the family of `like`.
    pub fn addresses(&mut self, like: IpAddr) -> io::Result<Vec<Address>> {
        self.list(&route::addresses(like), read_address)
    }

    /// The interface of this name.
    pub fn link(&mut self, name: &str) -> io::Result<Option<Link>> {
        self.one_link(0, route::named(name))
    }

    /// Whether the interface of this name exists, is up and has a carrier.
    pub fn is_up(&mut self, name: &str) -> io::Result<bool> {
        self.has_flags(name, libc::IFF_UP | libc::IFF_RUNNING)
    }

    /// Whether the interface of this name exists and has all of these flags.
    pub fn has_flags(&mut self, name: &str, flags: i32) -> io::Result<bool> {
        let needed = flags.cast_unsigned();
        let flags = |header: &[u8], _: &Reader<'_>| {
            Some(u32::from_ne_bytes(*header.get(8..)?.first_chunk()?))
        };
        match self.list(&route::link(libc::RTM_GETLINK, 0, route::named(name)), flags) {
            Err(error) if error.raw_os_error() == Some(libc::ENODEV) => Ok(false),
            found => Ok(found?.iter().any(|flags| flags & needed == needed)),
        }
    }

    /// The interface of this number.
    pub fn link_by_index(&mut self, index: u32) -> io::Result<Option<Link>> {
        self.one_link(index, Writer::default())
    }

    fn one_link(&mut self, index: u32, attributes: Writer) -> io::Result<Option<Link>> {
        match self.list(&route::link(libc::RTM_GETLINK, index, attributes), read_link) {
            Err(error) if error.raw_os_error() == Some(libc::ENODEV) => Ok(None),
            found => Ok(found?.pop()),
        }
    }

    /// The networks that hold this address and are reached directly.
    pub fn connected(&mut self, ip: IpAddr) -> io::Result<Vec<Connected>> {
        self.list(&route::routes(ip), |header, attributes| read_connected(header, attributes, ip))
    }

    /// Switches an interface on.
    pub fn set_up(&mut self, index: u32) -> io::Result<()> {
        self.connection.change(&route::switch(index, Writer::default(), true))
    }

    /// Adds an address, or renews the one that is there.
    pub fn add_address(&mut self, plan: &Plan, flags: (bool, bool)) -> io::Result<()> {
        self.connection.change(&addition(plan, flags))
    }

    /// Sends changes in one batch, and returns those that were refused, by their position.
    pub fn change_all(&mut self, requests: &[Request]) -> io::Result<Vec<(usize, io::Error)>> {
        self.connection.change_all(requests)
    }

    /// Takes an address away.
    pub fn delete_address(&mut self, address: &Address) -> io::Result<()> {
        let Address { ip, prefix, index, .. } = *address;
        self.connection.change(&route::address(libc::RTM_DELADDR, ip, prefix, index))
    }

    /// Adds or removes the label of one IPv6 address in the kernel's table for choosing sources.
    pub fn address_label(&mut self, ip: Ipv6Addr, label: u32, add: bool) -> io::Result<()> {
        let (kind, flags) = match add {
            true => (libc::RTM_NEWADDRLABEL, NLM_F_ACK | NLM_F_CREATE),
            false => (libc::RTM_DELADDRLABEL, NLM_F_ACK),
        };
        // `struct ifaddrlblmsg`: IPv6, a whole address, any interface.
        let header = [[libc::AF_INET6 as u8, 0, 128, 0], [0; 4], [0; 4]].concat();
        let attributes =
            Writer::default().put(IFAL_ADDRESS, ip.octets()).put(IFAL_LABEL, label.to_ne_bytes());
        self.connection.change(&Request { kind, flags, header, attributes })
    }

    /// What `read` makes of the answers to a request.
    fn list<T>(
        &mut self,
        request: &Request,
        read: impl Fn(&[u8], &Reader<'_>) -> Option<T>,
    ) -> io::Result<Vec<T>> {
        let mut found = Vec::new();
        self.connection.ask(request, &mut |header, attributes| {
            found.extend(read(header, &attributes));
            Ok(())
        })?;
        Ok(found)
    }
}

/// The request that adds or renews an address, with the flags `nodad` and `noprefixroute`.
pub fn addition(plan: &Plan, flags: (bool, bool)) -> Request {
    let (nodad, noprefixroute) = flags;
    let request = route::address(libc::RTM_NEWADDR, plan.ip, plan.prefix, plan.index);
    let mut attributes = request.attributes;
    if let Some(broadcast) = plan.broadcast {
        attributes = attributes.put(libc::IFA_BROADCAST, broadcast.octets());
    }
    if let Some(label) = &plan.label {
        attributes = attributes.text(libc::IFA_LABEL, label);
    }
    let wanted = (u32::from(nodad) * libc::IFA_F_NODAD)
        | (u32::from(noprefixroute) * libc::IFA_F_NOPREFIXROUTE);
    if wanted != 0 {
        attributes = attributes.put(libc::IFA_FLAGS, wanted.to_ne_bytes());
    }
    if let Some(preferred) = plan.preferred {
        // `struct ifa_cacheinfo`: preferred for so long, valid for ever, and two stamps of the kernel.
        let life = [preferred, u32::MAX, 0, 0].map(u32::to_ne_bytes).concat();
        attributes = attributes.put(libc::IFA_CACHEINFO, life);
    }
    let flags = NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE;
    Request { flags, attributes, ..request }
}

fn read_address(header: &[u8], attributes: &Reader<'_>) -> Option<Address> {
    let &[_family, prefix, first_flags, ..] = header else { return None };
    let flags = u32::from(first_flags) | attributes.u32(libc::IFA_FLAGS);
    let ip = |kind| route::ip(attributes, kind);
    Some(Address {
        ip: ip(libc::IFA_LOCAL).or_else(|| ip(libc::IFA_ADDRESS))?,
        prefix,
        index: route::index(header)?,
        secondary: flags & libc::IFA_F_SECONDARY != 0,
        tentative: flags & libc::IFA_F_TENTATIVE != 0,
        dad_failed: flags & libc::IFA_F_DADFAILED != 0,
    })
}

fn read_link(header: &[u8], attributes: &Reader<'_>) -> Option<Link> {
    let kind =
        attributes.nested(libc::IFLA_LINKINFO).unwrap_or_default().text(libc::IFLA_INFO_KIND);
    Some(Link {
        index: route::index(header)?,
        name: attributes.text(libc::IFLA_IFNAME),
        hardware: attributes.get(libc::IFLA_ADDRESS).unwrap_or_default().to_vec(),
        mtu: attributes.u32(libc::IFLA_MTU),
        lower: matches!(&*kind, "macvlan" | "ipvlan").then(|| attributes.u32(libc::IFLA_LINK)),
    })
}

/// A route of the main table to a network without a gateway, if it holds the address.
fn read_connected(header: &[u8], attributes: &Reader<'_>, ip: IpAddr) -> Option<Connected> {
    let &[_family, prefix, _source_prefix, _tos, table, _protocol, scope, kind, ..] = header else {
        return None;
    };
    let has = |attribute| attributes.get(attribute).is_some();
    let direct = kind == libc::RTN_UNICAST
        && (ip.is_ipv6() || scope == libc::RT_SCOPE_LINK)
        // A table whose number is above 255 has RT_TABLE_COMPAT here.
        && table == libc::RT_TABLE_MAIN
        && has(libc::RTA_OIF)
        && !has(libc::RTA_GATEWAY)
        && !has(RTA_VIA);
    let network = route::ip(attributes, libc::RTA_DST)?;
    let index = attributes.u32(libc::RTA_OIF);
    (direct && holds(network, prefix, ip)).then_some(Connected { index, prefix })
}

/// Whether a network holds an address.
fn holds(network: IpAddr, prefix: u8, ip: IpAddr) -> bool {
    let bits = |ip: IpAddr| match ip {
        IpAddr::V4(v4) => u128::from(u32::from(v4)) << 96,
        IpAddr::V6(v6) => u128::from(v6),
    };
    let shift = 128_u32.saturating_sub(u32::from(prefix));
    let same = (bits(network) ^ bits(ip)).checked_shr(shift).unwrap_or(0) == 0;
    network.is_ipv4() == ip.is_ipv4() && same
}

/// Whether an address means something only together with its interface.
pub fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// Whether an address is one that no host can have.
pub fn is_usable(ip: IpAddr) -> bool {
    !ip.is_unspecified() && !ip.is_multicast() && ip != IpAddr::V4(Ipv4Addr::BROADCAST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_hold_their_addresses() {
        let check = |network: &str, prefix, ip: &str| {
            holds(network.parse().unwrap(), prefix, ip.parse().unwrap())
        };
        assert!(check("10.91.0.0", 24, "10.91.0.100"));
        assert!(!check("10.91.0.0", 24, "10.91.1.100"));
        assert!(check("0.0.0.0", 0, "10.91.1.100"));
        assert!(check("10.0.0.1", 32, "10.0.0.1") && !check("10.0.0.1", 32, "10.0.0.2"));
        assert!(check("fd00::", 64, "fd00::5") && !check("fd00::", 64, "fd01::5"));
        assert!(!check("::", 0, "10.0.0.1"));
    }
}
