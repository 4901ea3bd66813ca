//! Arithmetic on IP networks.

use std::net::Ipv4Addr;

/// The broadcast address of a network. A /31 or /32 network has none.
pub fn broadcast_address(ip: Ipv4Addr, prefix: u8) -> Option<Ipv4Addr> {
    if prefix >= 31 {
        return None;
    }

    let host_bits = u32::MAX >> prefix;
    Some(Ipv4Addr::from(u32::from(ip) | host_bits))
}
