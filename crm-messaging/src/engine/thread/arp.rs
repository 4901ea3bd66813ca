//! Announces this node's IPv4 ring addresses with gratuitous ARP requests.

use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;
use std::sync::Once;

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{AddressFamily, LinkAddr, MsgFlags, SockFlag, SockType, sendto, socket};

use super::super::net::to_std;

/// The EtherType of ARP; Ethernet and IPv4, with the lengths of their addresses; a request.
const REQUEST: [u8; 10] = [8, 6, 0, 1, 8, 0, 6, 4, 0, 1];

/// Announces those of these addresses that are on Ethernet.
///
/// Listing the interfaces and closing a packet socket can block, so another thread does it.
pub(super) fn announce(own: impl Iterator<Item = IpAddr>) {
    let addresses: Vec<Ipv4Addr> = own
        .filter_map(|address| match address {
            IpAddr::V4(address) if !address.is_loopback() => Some(address),
            IpAddr::V4(_) | IpAddr::V6(_) => None,
        })
        .collect();
    if addresses.is_empty() {
        return;
    }

    let work = move || {
        if let Err(error) = send(&addresses) {
            warn_once(&error.into());
        }
    };
    if let Err(error) =
        std::thread::Builder::new().name("arp".into()).stack_size(256 << 10).spawn(work)
    {
        warn_once(&error);
    }
}

fn warn_once(error: &std::io::Error) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(
            "cannot announce the ring addresses with ARP ({error}), so a running copy of this \
             machine could cut it off from its peers; the daemon needs CAP_NET_RAW for that"
        );
    });
}

fn send(addresses: &[Ipv4Addr]) -> nix::Result<()> {
    let interfaces: Vec<InterfaceAddress> = getifaddrs()?.collect();
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(AddressFamily::Packet, SockType::Raw, flags, None)?;

    for &address in addresses {
        let Some(link) = ethernet_link(&interfaces, address) else { continue };
        let Some(hardware) = link.addr() else { continue };

        let ip = address.octets();
        let frame = [&[0xff; 6][..], &hardware, &REQUEST, &hardware, &ip, &[0; 6], &ip].concat();
        // A link that is down or congested loses it like any other packet, and it is repeated.
        let _ = sendto(socket.as_raw_fd(), &frame, &link, MsgFlags::empty());
    }
    Ok(())
}

/// The hardware address of the interface that has this address, if it uses ARP on Ethernet.
fn ethernet_link(interfaces: &[InterfaceAddress], address: Ipv4Addr) -> Option<LinkAddr> {
    let has_address = |entry: &&InterfaceAddress| {
        let own = entry.address.as_ref().and_then(to_std);
        own.is_some_and(|own| own.ip() == address)
            && !entry.flags.contains(InterfaceFlags::IFF_NOARP)
    };
    // An address may have a label, such as `eth0:1`.
    let label = &interfaces.iter().find(has_address)?.interface_name;
    let name = label.split(':').next()?;

    let entries = interfaces.iter().filter(|entry| entry.interface_name == name);
    let mut links = entries.filter_map(|entry| entry.address.as_ref()?.as_link_addr().copied());
    links.find(|link| link.hatype() == nix::libc::ARPHRD_ETHER)
}
