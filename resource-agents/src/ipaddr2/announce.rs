//! Announces an address to the neighbours, with gratuitous ARP for IPv4 and neighbour advertisements for IPv6, and
//! probes whether another host has an IPv4 address.

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::ops::Range;
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, Socket, Type};

use super::netlink::Plan;
use crate::sys;

/// The hardware address of an Ethernet interface.
type MacAddress = [u8; 6];

/// The beginning of an ARP packet: hardware type Ethernet, protocol type IPv4, and the lengths of their addresses.
const ARP_HEADER: [u8; 6] = [0, 1, 8, 0, 6, 4];
const ARP_REQUEST: u16 = 1;
const ARP_REPLY: u16 = 2;

// The layout of an ARP packet, in bytes.
const ARP_SENDER_MAC: Range<usize> = 8..14;
const ARP_SENDER_IP: Range<usize> = 14..18;
const ARP_TARGET_IP: Range<usize> = 24..28;
const ARP_LENGTH: usize = 28;

/// The ARP packets with which an IPv4 address is announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packets {
    /// Requests and replies, because some neighbours learn only from the former and some only from the latter.
    Both,
    /// As `arping -U`.
    Requests,
    /// As `arping -A`.
    Replies,
}

impl Packets {
    fn operations(self) -> &'static [u16] {
        match self {
            Self::Both => &[ARP_REQUEST, ARP_REPLY],
            Self::Requests => &[ARP_REQUEST],
            Self::Replies => &[ARP_REPLY],
        }
    }
}

/// Sends announcements through one packet socket.
#[derive(Default)]
pub struct Announcer {
    /// Opened for the first IPv4 address.
    socket: Option<Socket>,
}

impl Announcer {
    /// Announces many addresses: first all requests, then all replies. A failure is ignored like a lost packet.
    pub fn all(&mut self, plans: &[Plan]) {
        for plan in plans {
            let _ = self.announce(plan, Packets::Requests);
        }
        for plan in plans.iter().filter(|plan| plan.ip.is_ipv4()) {
            let _ = self.announce(plan, Packets::Replies);
        }
    }

    fn announce(&mut self, plan: &Plan, packets: Packets) -> io::Result<()> {
        let Some(mac) = mac_address(plan) else { return Ok(()) };

        match plan.ip {
            IpAddr::V4(ip) => {
                let socket = self.socket()?;
                for &operation in packets.operations() {
                    sys::broadcast_arp(socket, plan.index, &gratuitous_arp(operation, mac, ip))?;
                }
                Ok(())
            }
            IpAddr::V6(ip) => advertise(plan.index, mac, ip),
        }
    }

    fn socket(&mut self) -> io::Result<&Socket> {
        let socket = match self.socket.take() {
            Some(socket) => socket,
            None => sys::packet_socket()?,
        };
        Ok(self.socket.insert(socket))
    }
}

/// Announces an address once. Does nothing on an interface without a hardware address.
pub fn once(plan: &Plan, packets: Packets) -> io::Result<()> {
    Announcer::default().announce(plan, packets)
}

fn mac_address(plan: &Plan) -> Option<MacAddress> {
    plan.hardware.first_chunk().copied()
}

/// Probes for an IPv4 address before it is added (RFC 5227). Returns whether another host answers, or probes for the
/// same address, within `timeout`.
pub fn is_claimed_by_another_host(plan: &Plan, timeout: Duration) -> io::Result<bool> {
    // The first probe may be lost.
    const PROBES: u32 = 2;

    let IpAddr::V4(ip) = plan.ip else { return Ok(false) };
    let Some(mac) = mac_address(plan) else { return Ok(false) };

    let mut socket = sys::listen_arp(plan.index)?;
    let started = Instant::now();
    for round in 1..=PROBES {
        sys::broadcast_arp(&socket, plan.index, &arp_probe(mac, ip))?;

        let deadline = started + timeout * round / PROBES;
        if receives_claim(&mut socket, ip, mac, deadline)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads ARP packets until one [claims](is_claim) the address, or until the deadline.
fn receives_claim(
    socket: &mut Socket,
    ip: Ipv4Addr,
    own_mac: MacAddress,
    deadline: Instant,
) -> io::Result<bool> {
    let mut buffer = [0; 128];
    loop {
        let time_left = deadline.saturating_duration_since(Instant::now());
        if time_left.is_zero() {
            return Ok(false);
        }

        socket.set_read_timeout(Some(time_left))?;
        match socket.read(&mut buffer) {
            Ok(length) if is_claim(&buffer[..length], ip, own_mac) => return Ok(true),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}

/// Whether an ARP packet comes from another host that has the address, or is probing for it.
fn is_claim(packet: &[u8], ip: Ipv4Addr, own_mac: MacAddress) -> bool {
    if packet.len() < ARP_LENGTH || packet[ARP_SENDER_MAC] == own_mac {
        return false;
    }

    let has_address = packet[ARP_SENDER_IP] == ip.octets();
    let is_probing = packet[ARP_SENDER_IP] == Ipv4Addr::UNSPECIFIED.octets()
        && packet[ARP_TARGET_IP] == ip.octets();
    has_address || is_probing
}

/// An ARP probe: a request for an address from a sender that has no address yet.
fn arp_probe(mac: MacAddress, ip: Ipv4Addr) -> Vec<u8> {
    let unknown_mac = [0; 6];
    arp_packet(ARP_REQUEST, mac, Ipv4Addr::UNSPECIFIED, unknown_mac, ip)
}

/// A gratuitous ARP packet (RFC 826, RFC 5944): sender and target are the address itself.
fn gratuitous_arp(operation: u16, mac: MacAddress, ip: Ipv4Addr) -> Vec<u8> {
    let broadcast_mac = [0xff; 6];
    arp_packet(operation, mac, ip, broadcast_mac, ip)
}

fn arp_packet(
    operation: u16,
    sender_mac: MacAddress,
    sender_ip: Ipv4Addr,
    target_mac: MacAddress,
    target_ip: Ipv4Addr,
) -> Vec<u8> {
    let mut packet = ARP_HEADER.to_vec();
    packet.extend(operation.to_be_bytes());
    packet.extend(sender_mac);
    packet.extend(sender_ip.octets());
    packet.extend(target_mac);
    packet.extend(target_ip.octets());
    packet
}

/// Sends an unsolicited neighbour advertisement (RFC 4861, 7.2.6) to all nodes on the interface with this index.
fn advertise(index: u32, mac: MacAddress, ip: Ipv6Addr) -> io::Result<()> {
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
    socket.set_multicast_if_v6(index)?;
    // Receivers drop advertisements that could have passed a router.
    socket.set_multicast_hops_v6(255)?;
    socket.bind(&SocketAddrV6::new(ip, 0, 0, index).into())?;

    let all_nodes = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
    let packet = advertisement(mac, ip);
    socket.send_to(&packet, &SocketAddrV6::new(all_nodes, 0, 0, index).into())?;
    Ok(())
}

/// A neighbour advertisement (RFC 4861, 4.4) that overrides the entries in the neighbours' caches.
fn advertisement(mac: MacAddress, ip: Ipv6Addr) -> Vec<u8> {
    const TYPE_NEIGHBOUR_ADVERTISEMENT: u8 = 136;
    const FLAG_OVERRIDE: u8 = 0x20;
    const OPTION_TARGET_MAC: u8 = 2;
    /// In units of 8 bytes.
    const OPTION_LENGTH: u8 = 1;

    // The code is 0, and the kernel fills in the checksum.
    let mut packet = vec![TYPE_NEIGHBOUR_ADVERTISEMENT, 0, 0, 0];
    packet.extend([FLAG_OVERRIDE, 0, 0, 0]);
    packet.extend(ip.octets());

    packet.extend([OPTION_TARGET_MAC, OPTION_LENGTH]);
    packet.extend(mac);
    packet
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_have_their_shape() {
        let hardware = [2, 0, 0, 0, 0, 9];
        let packet = gratuitous_arp(ARP_REQUEST, hardware, Ipv4Addr::new(10, 0, 0, 7));
        assert_eq!(packet.len(), 28);
        assert_eq!(packet[..8], [0, 1, 8, 0, 6, 4, 0, 1]);
        assert_eq!(packet[8..18], [2, 0, 0, 0, 0, 9, 10, 0, 0, 7]);
        assert_eq!(packet[24..], [10, 0, 0, 7]);
        let packet = advertisement(hardware, Ipv6Addr::LOCALHOST);
        assert_eq!((packet.len(), packet[0], packet[4]), (32, 136, 0x20));
    }
}
