//! VRRP advertisements: version 2 (RFC 2338, RFC 3768) and version 3 (RFC 5798, RFC 9568).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use super::mismatch::Reason;
use crate::ping::checksum;

/// The IP protocol number.
pub const PROTOCOL: u8 = 112;
const HEADER: usize = 8;
const PASSWORD: usize = 8;

/// What all routers of a group must agree on.
#[derive(Clone, Debug)]
pub struct Group {
    /// 2 or 3.
    pub version: u8,
    /// The virtual router ID.
    pub id: u8,
    /// Time between advertisements.
    pub interval: Duration,
    /// The virtual addresses, all of one family.
    pub addresses: Vec<IpAddr>,
    /// Version 2: the clear-text password.
    pub password: Option<String>,
    /// Version 3: whether the checksum covers a pseudo-header. It always does for IPv6.
    pub pseudo_header: bool,
}

/// The source and destination of a packet.
pub type Path = (IpAddr, IpAddr);

/// A valid advertisement of another router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Advertisement {
    /// The sender.
    pub source: IpAddr,
    /// Its priority; 0 if it resigns.
    pub priority: u8,
    /// Its interval.
    pub interval: Duration,
}

/// A packet with this router's ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heard {
    /// What it says.
    pub advertisement: Advertisement,
    /// How it differs from this router's own.
    pub difference: Option<Reason>,
}

fn octets(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

fn sum(message: &[u8], path: Option<Path>) -> u16 {
    let Some((source, destination)) = path else { return checksum(message) };
    // The two families order these fields differently, which does not change their sum.
    let [high, low] = u16::try_from(message.len()).unwrap_or(u16::MAX).to_be_bytes();
    checksum(
        &[&octets(source), &octets(destination), &[0, PROTOCOL, high, low][..], message].concat(),
    )
}

impl Group {
    /// The advertisement with this priority.
    pub fn encode(&self, priority: u8, path: Path) -> Vec<u8> {
        let count = u8::try_from(self.addresses.len()).unwrap_or(u8::MAX);
        let mut message = vec![self.version << 4 | 1, self.id, priority, count];
        if self.version == 2 {
            let seconds = u8::try_from(self.interval.as_secs()).unwrap_or(u8::MAX);
            message.extend([u8::from(self.password.is_some()), seconds]);
        } else {
            let centiseconds = u16::try_from(self.interval.as_millis() / 10).unwrap_or(u16::MAX);
            message.extend(centiseconds.min(0xfff).to_be_bytes());
        }
        message.extend([0, 0]);
        message.extend(self.addresses.iter().flat_map(|ip| octets(*ip)));
        if self.version == 2 {
            message.extend(self.padded_password());
        }
        let covers_path = self.version == 3 && (self.pseudo_header || path.0.is_ipv6());
        let sum = sum(&message, covers_path.then_some(path));
        message[6..HEADER].copy_from_slice(&sum.to_be_bytes());
        message
    }

    /// Leaves out the addresses that do not fit into one packet on a link, as keepalived does.
    pub fn fit(&mut self, mtu: u32) {
        let is_ipv4 = self.addresses.first().is_some_and(IpAddr::is_ipv4);
        let (ip_header, width) = if is_ipv4 { (20, 4) } else { (40, 16) };
        let headers = ip_header + HEADER + if self.version == 2 { PASSWORD } else { 0 };
        let room = (mtu as usize).saturating_sub(headers) / width;
        self.addresses.truncate(room.clamp(1, u8::MAX.into()));
    }

    /// Reads a message by its own version; `None` is one for another virtual router.
    pub fn decode(&self, message: &[u8], path: Path) -> Option<Heard> {
        let (header, body) = message.split_first_chunk::<HEADER>()?;
        if header[1] != self.id {
            return None;
        }
        let (version, width) = (header[0] >> 4, octets(path.0).len());
        let interval = match version {
            2 => Duration::from_secs(header[5].max(1).into()),
            _ => {
                let centiseconds = u16::from_be_bytes([header[4], header[5]]) & 0xfff;
                Duration::from_millis(u64::from(centiseconds.max(1)) * 10)
            }
        };
        let is_plain = path.0.is_ipv4() && sum(message, None) == 0;
        let is_intact = matches!(header[0], 0x21 | 0x31)
            && (is_plain || (version == 3 && sum(message, Some(path)) == 0));
        let parts = body
            .split_at_checked(usize::from(header[3]) * width)
            .filter(|(_, rest)| is_intact && rest.len() == if version == 2 { PASSWORD } else { 0 });
        let (difference, interval) = match parts {
            Some((addresses, password)) => {
                (self.difference(*header, addresses.chunks(width).collect(), password), interval)
            }
            None => (Some(Reason::Damaged), self.interval),
        };
        let advertisement = Advertisement { source: path.0, priority: header[2], interval };
        Some(Heard { advertisement, difference })
    }

    fn difference(
        &self,
        header: [u8; HEADER],
        addresses: BTreeSet<&[u8]>,
        password: &[u8],
    ) -> Option<Reason> {
        let own: Vec<Vec<u8>> = self.addresses.iter().map(|ip| octets(*ip)).collect();
        let own: BTreeSet<&[u8]> = own.iter().map(Vec::as_slice).collect();
        let is_authentic = header[4] == u8::from(self.password.is_some())
            && (self.password.is_none() || password == self.padded_password());
        [
            (own != addresses && own.is_disjoint(&addresses), Reason::RouterId),
            (header[0] >> 4 != self.version, Reason::Version),
            (self.version == 2 && !is_authentic, Reason::Password),
            (
                self.version == 2 && u64::from(header[5]) != self.interval.as_secs(),
                Reason::Interval,
            ),
            (own != addresses, Reason::Addresses),
        ]
        .into_iter()
        .find_map(|(differs, reason)| differs.then_some(reason))
    }

    fn padded_password(&self) -> Vec<u8> {
        let bytes = self.password.as_deref().unwrap_or_default().bytes();
        bytes.chain([0; PASSWORD]).take(PASSWORD).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path() -> Path {
        ([10, 77, 0, 11].into(), [224, 0, 0, 18].into())
    }

    fn group(version: u8, milliseconds: u64) -> Group {
        Group {
            version,
            id: 51,
            interval: Duration::from_millis(milliseconds),
            addresses: vec![[10, 77, 0, 100].into()],
            password: Some("example".into()),
            pseudo_header: true,
        }
    }

    #[test]
    fn advertisements_equal_those_captured_from_keepalived() {
        let hex = |group: Group| -> String {
            group.encode(100, path()).iter().map(|byte| format!("{byte:02x}")).collect()
        };
        assert_eq!(hex(group(2, 1000)), "213364010101d2c60a4d00646578616d706c6500");
        assert_eq!(hex(group(3, 100)), "31336401000a75290a4d0064");
    }

    #[test]
    fn every_difference_is_named() {
        let own = group(2, 1000);
        let decode = |other: Group| own.decode(&other.encode(7, path()), path());
        let same = decode(own.clone()).unwrap();
        assert_eq!((same.advertisement.priority, same.difference), (7, None));
        assert_eq!(decode(Group { id: 52, ..own.clone() }), None);
        let (first, second) = (own.addresses[0], [10, 77, 0, 101].into());
        for (other, reason) in [
            (group(3, 1000), Reason::Version),
            (group(2, 2000), Reason::Interval),
            (Group { password: Some("other".into()), ..own.clone() }, Reason::Password),
            (Group { password: None, ..own.clone() }, Reason::Password),
            (Group { addresses: vec![second, first], ..own.clone() }, Reason::Addresses),
            (Group { addresses: vec![second], password: None, ..own.clone() }, Reason::RouterId),
        ] {
            let (interval, heard) = (other.interval, decode(other).unwrap());
            assert_eq!((heard.difference, heard.advertisement.interval), (Some(reason), interval));
        }
    }

    #[test]
    fn addresses_beyond_one_packet_are_not_advertised() {
        for (ip, mtu, count) in
            [("10.0.0.1", 1500, 255), ("fd00::1", 1500, 90), ("fd00::1", 9000, 255)]
        {
            let mut own = Group { addresses: vec![ip.parse().unwrap(); 500], ..group(3, 100) };
            own.fit(mtu);
            assert_eq!(own.addresses.len(), count);
        }
    }

    #[test]
    fn version_3_accepts_either_checksum_and_any_interval() {
        let theirs = Group { pseudo_header: false, ..group(3, 250) }.encode(7, path());
        let heard = group(3, 100).decode(&theirs, path()).unwrap();
        assert_eq!((heard.advertisement.interval.as_millis(), heard.difference), (250, None));
    }

    #[test]
    fn damaged_messages_are_never_accepted() {
        for own in [group(2, 1000), group(3, 100)] {
            let whole = own.encode(7, path());
            for at in 0..whole.len() {
                let mut flipped = whole.clone();
                flipped[at] ^= 4;
                for message in [&flipped[..], &whole[..at]] {
                    let heard = own.decode(message, path());
                    assert!(heard.is_none_or(|it| it.difference == Some(Reason::Damaged)));
                }
            }
        }
    }
}
