//! Arithmetic on IP networks: prefix lengths, netmasks and broadcast addresses.

use std::net::{IpAddr, Ipv4Addr};

use super::netlink::host_prefix;

/// The broadcast address of a network. A /31 or /32 network has none.
pub fn broadcast_address(ip: Ipv4Addr, prefix: u8) -> Option<Ipv4Addr> {
    if prefix >= 31 {
        return None;
    }

    let host_bits = u32::MAX >> prefix;
    Some(Ipv4Addr::from(u32::from(ip) | host_bits))
}

/// Parses the prefix length for `ip`: a number like `24` or, for IPv4, a netmask like `255.255.255.0`.
pub(super) fn parse_prefix(text: &str, ip: IpAddr) -> Option<u8> {
    if let Ok(length) = text.parse::<u8>() {
        return (length <= host_prefix(ip)).then_some(length);
    }
    if !ip.is_ipv4() {
        return None;
    }

    // A valid mask consists of ones followed by zeros.
    let mask = u32::from(text.parse::<Ipv4Addr>().ok()?);
    let ones = mask.leading_ones();
    if ones + mask.trailing_zeros() != u32::BITS {
        return None;
    }
    u8::try_from(ones).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_and_masks() {
        let v4 = "10.0.0.1".parse().unwrap();
        for (text, expected) in [
            ("24", Some(24)),
            ("0", Some(0)),
            ("33", None),
            ("255.255.255.0", Some(24)),
            ("255.255.255.255", Some(32)),
            ("0.0.0.0", Some(0)),
            ("255.0.255.0", None),
            ("x", None),
        ] {
            assert_eq!(parse_prefix(text, v4), expected, "{text}");
        }
        let v6 = "fe80::1".parse().unwrap();
        assert_eq!((parse_prefix("64", v6), parse_prefix("255.0.0.0", v6)), (Some(64), None));
    }
}
