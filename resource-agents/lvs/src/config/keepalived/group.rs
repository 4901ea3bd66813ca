//! The addresses, address ranges and firewall marks of a `virtual_server_group`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::config::names::Names;
use crate::table::Family;

/// The limit for the addresses of a range.
const MAX_RANGE: u128 = 4096;

/// What clients connect to, before the protocol is known.
pub enum Listener {
    Address(SocketAddr),
    Mark(u32, Option<Family>),
}

/// `inet` or `inet6`.
pub fn family(word: &str) -> Option<Family> {
    match word {
        "inet" => Some(Family::V4),
        "inet6" => Some(Family::V6),
        _ => None,
    }
}

/// `ADDRESS [PORT]`, `RANGE [PORT]`, or `fwmark MARK [FAMILY]`.
pub fn listeners(words: &[String], names: &Names) -> Result<Vec<Listener>, String> {
    let word = |at: usize| words.get(at).map(String::as_str);
    let address = word(0).ok_or("expected an address, fwmark or group")?;
    if address == "fwmark" {
        let mark = word(1).and_then(|mark| mark.parse().ok()).filter(|mark| *mark > 0);
        let mark = mark.ok_or("a firewall mark is a number greater than 0")?;
        return Ok(vec![Listener::Mark(mark, word(2).and_then(family))]);
    }
    let port = word(1).map_or(Ok(0), |port| names.port(port))?;
    let first = address.split(['-', '/']).next().and_then(|first| first.parse::<IpAddr>().ok());
    let ips = match first.filter(|_| address.contains(['-', '/'])) {
        Some(first) => range(first, address).ok_or_else(|| {
            format!("\"{address}\" is not a range of up to {MAX_RANGE} addresses")
        })?,
        None => vec![names.strict_host(address)?],
    };
    Ok(ips.into_iter().map(|ip| Listener::Address(SocketAddr::new(ip, port))).collect())
}

/// `FIRST-LAST`, `FIRST-LAST_PART` or `NETWORK/LENGTH`.
fn range(first: IpAddr, text: &str) -> Option<Vec<IpAddr>> {
    let number = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => u128::from(ip.to_bits()),
        IpAddr::V6(ip) => ip.to_bits(),
    };
    let start = number(first);
    let end = if let Some((_, length)) = text.split_once('/') {
        let host_bits = Family::of(first).bits().checked_sub(length.parse().ok()?)?;
        let hosts = 1_u128.checked_shl(host_bits.into())? - 1;
        (start & hosts == 0).then_some(start | hosts)?
    } else {
        let (_, last) = text.split_once('-')?;
        match last.parse::<IpAddr>() {
            Ok(last) => (last.is_ipv4() == first.is_ipv4()).then(|| number(last))?,
            Err(_) if first.is_ipv4() => start & !0xff | u128::from(last.parse::<u8>().ok()?),
            Err(_) => start & !0xffff | u128::from(u16::from_str_radix(last, 16).ok()?),
        }
    };
    let address = |number: u128| match first {
        IpAddr::V4(_) => u32::try_from(number).ok().map(|bits| Ipv4Addr::from_bits(bits).into()),
        IpAddr::V6(_) => Some(Ipv6Addr::from_bits(number).into()),
    };
    (end.checked_sub(start)? < MAX_RANGE).then(|| (start..=end).map(address).collect())?
}
