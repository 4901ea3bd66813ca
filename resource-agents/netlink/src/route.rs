//! Requests about interfaces, addresses and routes (rtnetlink(7)), and the fixed parts of their answers.

use std::net::IpAddr;

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL};
use nix::libc;

use crate::{Reader, Request, Writer};

/// The attribute of a veth device that describes its other end (`linux/veth.h`).
const VETH_INFO_PEER: u16 = 1;

/// `struct ifinfomsg` for the interface of this number; with 0, an attribute names it.
fn link_header(index: u32, flags: u32, changed: u32) -> Vec<u8> {
    [0, index, flags, changed].map(u32::to_ne_bytes).concat()
}

/// The attribute that names an interface.
pub fn named(name: &str) -> Writer {
    Writer::default().text(libc::IFLA_IFNAME, name)
}

/// A request of this kind (`RTM_GETLINK`, `RTM_DELLINK`) for an interface: by its number, or with 0 by `attributes`.
pub fn link(kind: u16, index: u32, attributes: Writer) -> Request {
    Request { kind, flags: NLM_F_ACK, header: link_header(index, 0, 0), attributes }
}

/// Switches an interface on or off; it is chosen as for [`link`].
pub fn switch(index: u32, attributes: Writer, on: bool) -> Request {
    let up = libc::IFF_UP.cast_unsigned();
    let header = link_header(index, if on { up } else { 0 }, up);
    Request { kind: libc::RTM_SETLINK, flags: NLM_F_ACK, header, attributes }
}

/// Creates a bridge.
pub fn new_bridge(attributes: Writer) -> Request {
    new_link(attributes, Writer::default().text(libc::IFLA_INFO_KIND, "bridge"))
}

/// Creates two interfaces that are connected to each other.
pub fn new_veth(one: Writer, other: &Writer) -> Request {
    let peer =
        Writer::default().put(VETH_INFO_PEER, [link_header(0, 0, 0), other.bytes()].concat());
    let kind = Writer::default().text(libc::IFLA_INFO_KIND, "veth");
    new_link(one, kind.nest(libc::IFLA_INFO_DATA, peer))
}

fn new_link(attributes: Writer, kind: Writer) -> Request {
    let request = link(libc::RTM_NEWLINK, 0, attributes.nest(libc::IFLA_LINKINFO, kind));
    Request { flags: NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL, ..request }
}

/// A request of this kind (`RTM_NEWADDR`, `RTM_DELADDR`) for an address on the interface of that number.
pub fn address(kind: u16, ip: IpAddr, prefix: u8, index: u32) -> Request {
    let (octets, scope) = match ip {
        IpAddr::V4(ip) => (ip.octets().to_vec(), libc::RT_SCOPE_UNIVERSE),
        IpAddr::V6(ip) if ip.is_unicast_link_local() => (ip.octets().to_vec(), libc::RT_SCOPE_LINK),
        IpAddr::V6(ip) => (ip.octets().to_vec(), libc::RT_SCOPE_UNIVERSE),
    };
    // `struct ifaddrmsg`
    let header = [[family(ip), prefix, 0, scope], index.to_ne_bytes()].concat();
    let attributes =
        Writer::default().put(libc::IFA_LOCAL, &octets).put(libc::IFA_ADDRESS, &octets);
    Request { kind, flags: NLM_F_ACK, header, attributes }
}

/// Lists the addresses of the family of `like`.
pub fn addresses(like: IpAddr) -> Request {
    list(libc::RTM_GETADDR, like, 8)
}

/// Lists the routes of the family of `like`.
pub fn routes(like: IpAddr) -> Request {
    list(libc::RTM_GETROUTE, like, 12)
}

fn list(kind: u16, like: IpAddr, header_length: usize) -> Request {
    let mut header = vec![0; header_length];
    header[0] = family(like);
    Request { kind, flags: NLM_F_DUMP, header, attributes: Writer::default() }
}

fn family(ip: IpAddr) -> u8 {
    (if ip.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 }) as u8
}

/// The number of the interface in the header of an answer about an interface or an address.
pub fn index(header: &[u8]) -> Option<u32> {
    Some(u32::from_ne_bytes(*header.get(4..)?.first_chunk()?))
}

/// The address in an attribute.
pub fn ip(attributes: &Reader<'_>, kind: u16) -> Option<IpAddr> {
    let bytes = attributes.get(kind)?;
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
