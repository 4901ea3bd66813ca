//! VRRP advertisements: version 2 (RFC 2338, RFC 3768) and version 3 (RFC 5798, RFC 9568).

use std::net::IpAddr;
use std::time::Duration;

use crate::ping::checksum;

/// The IP protocol number.
pub const PROTOCOL: u8 = 112;
const HEADER: usize = 8;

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
            message
                .extend(self.password.as_deref().unwrap_or_default().bytes().chain([0; 8]).take(8));
        }
        let covers_path = self.version == 3 && (self.pseudo_header || path.0.is_ipv6());
        let sum = sum(&message, covers_path.then_some(path));
        message[6..HEADER].copy_from_slice(&sum.to_be_bytes());
        message
    }

    /// Reads a message. `Ok(None)` is one for another virtual router; the error says why one for ours is dropped.
    pub fn decode(
        &self,
        message: &[u8],
        path: Path,
    ) -> Result<Option<Advertisement>, &'static str> {
        let Some((header, body)) = message.split_first_chunk::<HEADER>() else { return Ok(None) };
        if header[1] != self.id {
            return Ok(None);
        }
        let own = self.encode(0, path);
        let require = |holds: bool, reason| if holds { Ok(()) } else { Err(reason) };
        require(header[0] == own[0], "its VRRP version differs")?;
        let is_plain = path.0.is_ipv4() && sum(message, None) == 0;
        require(
            is_plain || (self.version == 3 && sum(message, Some(path)) == 0),
            "its checksum is wrong",
        )?;
        require(
            header[3] == own[3] && message.len() == own.len(),
            "its number of addresses differs",
        )?;
        let width = octets(path.0).len();
        let (addresses, password) = body.split_at((self.addresses.len() * width).min(body.len()));
        let is_listed = |ip: &IpAddr| addresses.chunks(width).any(|theirs| theirs == octets(*ip));
        require(self.addresses.iter().all(is_listed), "its addresses differ")?;
        let interval = if self.version == 2 {
            let is_same = self.password.is_none() || own.ends_with(password);
            require(header[4] == own[4] && is_same, "its authentication differs")?;
            require(header[5] == own[5], "its interval differs")?;
            self.interval
        } else {
            let centiseconds = u16::from_be_bytes([header[4], header[5]]) & 0xfff;
            Duration::from_millis(u64::from(centiseconds.max(1)) * 10)
        };
        Ok(Some(Advertisement { source: path.0, priority: header[2], interval }))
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
        assert_eq!(decode(own.clone()).unwrap().unwrap().priority, 7);
        assert_eq!(decode(Group { id: 52, ..own.clone() }), Ok(None));
        for (other, word) in [
            (group(3, 1000), "version"),
            (group(2, 2000), "interval"),
            (Group { password: Some("other".into()), ..own.clone() }, "authentication"),
            (Group { password: None, ..own.clone() }, "authentication"),
            (Group { addresses: vec![[10, 77, 0, 101].into()], ..own.clone() }, "addresses"),
        ] {
            assert!(decode(other).unwrap_err().contains(word), "{word}");
        }
    }

    #[test]
    fn version_3_accepts_either_checksum_and_any_interval() {
        let theirs = Group { pseudo_header: false, ..group(3, 250) }.encode(7, path());
        let heard = group(3, 100).decode(&theirs, path()).unwrap().unwrap();
        assert_eq!(heard.interval, Duration::from_millis(250));
    }

    #[test]
    fn damaged_messages_are_never_accepted() {
        for own in [group(2, 1000), group(3, 100)] {
            let whole = own.encode(7, path());
            for at in 0..whole.len() {
                let mut flipped = whole.clone();
                flipped[at] ^= 4;
                for message in [&flipped[..], &whole[..at]] {
                    assert!(!matches!(own.decode(message, path()), Ok(Some(_))));
                }
            }
        }
    }
}
