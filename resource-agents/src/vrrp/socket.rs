//! The raw sockets that carry VRRP on one interface.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd};

use nix::sys::socket::{
    ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt,
};
use socket2::{Domain, InterfaceIndexOrAddress, Protocol, Socket, Type};

use super::mismatch::Reason;
use super::packet::{Group, Heard, PROTOCOL};

/// Only a packet that no router has forwarded arrives with this TTL.
const TTL: u8 = 255;
/// The DSCP class of network control traffic.
const TOS: u32 = 0xc0;

/// The interface's number, and this node's address on it.
pub type Endpoint = (u32, IpAddr);

/// A receiving and a sending socket. One that is bound to the source address would receive no multicast.
pub struct Sockets {
    /// What they were opened for.
    pub endpoint: Endpoint,
    destinations: Vec<IpAddr>,
    receiver: Socket,
    sender: Socket,
}

/// A raw VRRP socket of the family of `like`.
pub fn raw(like: IpAddr) -> io::Result<Socket> {
    let domain = if like.is_ipv4() { Domain::IPV4 } else { Domain::IPV6 };
    let socket = Socket::new(domain, Type::RAW, Some(Protocol::from(i32::from(PROTOCOL))))?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

fn address(ip: IpAddr, index: u32) -> socket2::SockAddr {
    match ip {
        IpAddr::V4(_) => SocketAddr::new(ip, 0).into(),
        IpAddr::V6(ip) => SocketAddrV6::new(ip, 0, 0, index).into(),
    }
}

impl Sockets {
    /// Opens them. `destinations` is a multicast group, or the unicast peers.
    pub fn open(interface: &str, endpoint: Endpoint, destinations: &[IpAddr]) -> io::Result<Self> {
        let (index, source) = endpoint;
        let (receiver, sender) = (raw(source)?, raw(source)?);
        for socket in [&receiver, &sender] {
            socket.bind_device(Some(interface.as_bytes()))?;
        }
        sender.bind(&address(source, index))?;
        // It is never read.
        sender.set_recv_buffer_size(0)?;
        if source.is_ipv4() {
            sender.set_ttl_v4(TTL.into())?;
            sender.set_multicast_ttl_v4(TTL.into())?;
            sender.set_multicast_loop_v4(false)?;
            sender.set_tos_v4(TOS)?;
        } else {
            sender.set_unicast_hops_v6(TTL.into())?;
            sender.set_multicast_hops_v6(TTL.into())?;
            sender.set_multicast_loop_v6(false)?;
            sender.set_tclass_v6(TOS)?;
            setsockopt(&receiver, sockopt::Ipv6RecvHopLimit, &true)?;
        }
        for group in destinations.iter().filter(|ip| ip.is_multicast()) {
            match group {
                IpAddr::V4(ip) => {
                    receiver.join_multicast_v4_n(ip, &InterfaceIndexOrAddress::Index(index))?
                }
                IpAddr::V6(ip) => receiver.join_multicast_v6(ip, index)?,
            }
        }
        Ok(Self { endpoint, destinations: destinations.to_vec(), receiver, sender })
    }

    /// Sends an advertisement to every destination. A failure is like a lost packet.
    pub fn send(&self, group: &Group, priority: u8) {
        let (index, source) = self.endpoint;
        for to in self.destinations.iter().filter(|to| **to != source) {
            let _ =
                self.sender.send_to(&group.encode(priority, (source, *to)), &address(*to, index));
        }
    }

    /// The next packet, if one is queued, as [`Group::decode`] reads it.
    pub fn receive(&self, group: &Group) -> Option<Option<Heard>> {
        let (mut buffer, mut control) = ([0; 4200], nix::cmsg_space!(i32));
        let mut slices = [IoSliceMut::new(&mut buffer)];
        let (socket, flags) = (self.receiver.as_raw_fd(), MsgFlags::empty());
        let received =
            recvmsg::<SockaddrStorage>(socket, &mut slices, Some(&mut control), flags).ok()?;
        let hop_limit = received.cmsgs().ok()?.find_map(|message| match message {
            ControlMessageOwned::Ipv6HopLimit(limit) => u8::try_from(limit).ok(),
            _ => None,
        });
        let (from, length) = (received.address?, received.bytes);
        let packet = buffer.get(..length)?;
        let multicast = self.destinations.iter().copied().find(IpAddr::is_multicast);
        let expected = multicast.unwrap_or(self.endpoint.1);
        // Only IPv4 delivers its header.
        let (path, ttl, message) = match from.as_sockaddr_in6() {
            Some(from) => ((from.ip().into(), expected), hop_limit?, packet),
            None => {
                let ip =
                    |at: usize| packet.get(at..)?.first_chunk::<4>().map(|ip| IpAddr::from(*ip));
                let header = usize::from(packet.first()? & 0x0f) * 4;
                ((ip(12)?, ip(16)?), *packet.get(8)?, packet.get(header..)?)
            }
        };
        let heard = group.decode(message, path).filter(|_| path.0 != self.endpoint.1);
        Some(heard.map(|heard| {
            let difference = match heard.difference {
                Some(reason) if !reason.is_rival() => Some(reason),
                _ if path.1.is_multicast() && ttl != TTL => Some(Reason::Ttl),
                _ if path.1.is_multicast() != expected.is_multicast() => Some(Reason::Delivery),
                difference => difference,
            };
            Heard { difference, ..heard }
        }))
    }
}

impl AsFd for Sockets {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.receiver.as_fd()
    }
}
