//! One word of a list of addresses: `IP[/PREFIX][,OPTION]...`.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use crate::declare::{Code, Context, Failure};
use crate::ipaddr2::netlink::is_usable;

/// The longest name of an interface or label, in bytes.
const NAME_MAX: usize = 15;

/// An address as it is to be.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The address.
    pub ip: IpAddr,
    /// Its prefix length.
    pub prefix: u8,
    /// Its interface; empty if none is named.
    pub nic: String,
    /// IPv4: what follows the interface's name and a colon in its label.
    pub label: Option<String>,
    /// IPv4: the broadcast address, instead of the last one of the network.
    pub broadcast: Option<Ipv4Addr>,
    /// IPv6: the preferred lifetime in seconds.
    pub preferred: Option<u32>,
    /// The kernel adds no route to its network.
    pub noprefixroute: bool,
}

impl Entry {
    /// One without options.
    pub fn plain(ip: IpAddr, prefix: u8, nic: &str) -> Self {
        let nic = nic.to_owned();
        Self {
            ip,
            prefix,
            nic,
            label: None,
            broadcast: None,
            preferred: None,
            noprefixroute: false,
        }
    }

    /// Reads a word. The error says what is wrong with it.
    pub fn parse(word: &str, nic: &str) -> Result<Self, String> {
        let mut parts = word.split(',');
        let head = parts.next().unwrap_or_default();
        let (ip, prefix) = head.split_once('/').map_or((head, None), |(ip, n)| (ip, Some(n)));
        let ip: IpAddr = ip.parse().map_err(|_| "it is neither an IPv4 nor an IPv6 address")?;
        if !is_usable(ip) {
            return Err("no host can have that address".into());
        }
        let longest = if ip.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.map_or(Some(longest), |n| n.parse().ok().filter(|n| *n <= longest));
        let prefix = prefix.ok_or(format!("the prefix length must be from 0 to {longest}"))?;
        let mut entry = Self::plain(ip, prefix, nic);
        for option in parts {
            let wrong = || format!("\"{option}\" is not a valid option for this address");
            match (option.split_once('='), ip.is_ipv4()) {
                (None, _) if option == "noprefixroute" => entry.noprefixroute = true,
                (Some((_, "")), _) => return Err(wrong()),
                (Some(("nic", name)), _) => name.clone_into(&mut entry.nic),
                (Some(("label", suffix)), true) => entry.label = Some(suffix.to_owned()),
                (Some(("broadcast", ip)), true) => {
                    entry.broadcast = Some(ip.parse().map_err(|_| wrong())?);
                }
                (Some(("preferred_lft", "forever")), false) => entry.preferred = None,
                (Some(("preferred_lft", seconds)), false) => {
                    entry.preferred = Some(seconds.parse().map_err(|_| wrong())?);
                }
                _ => return Err(wrong()),
            }
        }
        if entry.nic.len() > NAME_MAX || entry.nic.contains(['/', ' ', ',', ':']) {
            return Err(format!("\"{}\" is not a valid interface name", entry.nic));
        }
        match entry.full_label().filter(|label| label.len() > NAME_MAX) {
            Some(label) => Err(format!("the label \"{label}\" has more than {NAME_MAX} bytes")),
            None => Ok(entry),
        }
    }

    /// The label as the kernel has it.
    pub fn full_label(&self) -> Option<String> {
        self.label.as_ref().map(|suffix| format!("{}:{suffix}", self.nic))
    }

    /// The address and its interface, for messages.
    pub fn place(&self) -> String {
        format!("{}/{} on {}", self.ip, self.prefix, self.nic)
    }
}

/// The word that [`Entry::parse`] reads back.
impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{},nic={}", self.ip, self.prefix, self.nic)?;
        self.label.iter().try_for_each(|suffix| write!(f, ",label={suffix}"))?;
        self.broadcast.iter().try_for_each(|ip| write!(f, ",broadcast={ip}"))?;
        self.preferred.iter().try_for_each(|seconds| write!(f, ",preferred_lft={seconds}"))?;
        f.write_str(if self.noprefixroute { ",noprefixroute" } else { "" })
    }
}

/// The words of a parameter, with `nic` as their default interface.
pub fn list<'a>(
    context: &'a Context,
    name: &'a str,
    nic: Option<&'a str>,
) -> impl Iterator<Item = Result<Entry, Failure>> {
    context.text(name).unwrap_or_default().split_whitespace().map(move |word| {
        Entry::parse(word, nic.unwrap_or_default()).map_err(|why| {
            Failure::new(
                Code::NotConfigured,
                format!("\"{word}\" is not valid in \"{name}\": {why}"),
            )
        })
    })
}

/// Without the repetitions of an address that the kernel can have only once. IPv4 allows several prefix lengths.
pub fn distinct(mut entries: Vec<Entry>) -> Vec<Entry> {
    let mut seen = BTreeSet::new();
    entries.retain(|it| seen.insert((it.ip, it.nic.clone(), it.ip.is_ipv4().then_some(it.prefix))));
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_read_back_as_it_is_written() {
        for (word, full) in [
            ("192.0.2.1", "192.0.2.1/32,nic=eth0"),
            ("fe80::1/64,preferred_lft=0,nic=eth1", "fe80::1/64,nic=eth1,preferred_lft=0"),
            (
                "192.0.2.1/24,noprefixroute,broadcast=192.0.2.7,label=a",
                "192.0.2.1/24,nic=eth0,label=a,broadcast=192.0.2.7,noprefixroute",
            ),
        ] {
            let entry = Entry::parse(word, "eth0").unwrap();
            assert_eq!(entry.to_string(), full);
            assert_eq!(Entry::parse(full, ""), Ok(entry));
        }
    }

    #[test]
    fn mistakes_are_told_apart() {
        for (word, reason) in [
            ("192.0.2.300", "neither"),
            ("224.0.0.1", "no host"),
            ("192.0.2.1/33", "0 to 32"),
            ("192.0.2.1,dev=eth1", "valid option"),
            ("192.0.2.1,nic=", "valid option"),
            ("2001:db8::1,label=a", "valid option"),
            ("192.0.2.1,nic=much-too-long-a-name", "interface name"),
            ("192.0.2.1,label=a-long-label", "15 bytes"),
        ] {
            assert!(Entry::parse(word, "eth0").unwrap_err().contains(reason), "{word}");
        }
    }
}
