//! GTID positions of MariaDB and MySQL, and their comparison.

use std::collections::BTreeMap;
use std::fmt;

/// The published position of a server without transactions; an empty attribute would count as unset.
pub const EMPTY: &str = "none";

/// The transactions that a server has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// MariaDB: by domain, the last sequence number of each server ID.
    domains: BTreeMap<u32, BTreeMap<u32, u64>>,
    /// MySQL: sorted, disjoint intervals by `UUID` or `UUID:TAG`.
    servers: BTreeMap<String, Vec<(u64, u64)>>,
}

/// Transactions of one server that one position has, and another lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Surplus {
    /// MariaDB: those with a higher sequence number than `after`.
    Sequence {
        /// The replication domain.
        domain: u32,
        /// The ID of the server.
        server: u32,
        /// The last sequence number that both have.
        after: u64,
    },
    /// MySQL: `first`, and others up to `last`.
    Interval {
        /// The UUID of the server.
        server: String,
        /// The lowest number.
        first: u64,
        /// The highest number.
        last: u64,
    },
}

/// The server ID and the sequence number of a domain's last transaction.
fn last(domain: &BTreeMap<u32, u64>) -> Option<(u32, u64)> {
    domain.iter().map(|(server, number)| (*server, *number)).max_by_key(|(_, number)| *number)
}

impl Position {
    /// Parses `0-1-42,1-1-7` (MariaDB) or `uuid:1-42:50,uuid:1-7` (MySQL).
    pub fn read(text: &str) -> Option<Self> {
        let mut position = Self::default();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let Some((server, intervals)) = part.split_once(':') else {
                let mut numbers = part.split('-');
                let (domain, server, number) = (numbers.next()?, numbers.next()?, numbers.next()?);
                position.add_gtid(domain.parse().ok()?, server.parse().ok()?, number.parse().ok()?);
                continue;
            };
            // Since MySQL 8.3 a tag may precede intervals; each tag is numbered separately.
            let mut name = server.to_ascii_lowercase();
            for interval in intervals.split(':').map(str::trim) {
                let (first, last) = interval.split_once('-').unwrap_or((interval, interval));
                match (first.parse(), last.parse()) {
                    (Ok(first), Ok(last)) if first <= last => {
                        position.add_interval(&name, (first, last));
                    }
                    _ if interval.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') => {
                        name = format!("{}:{interval}", server.to_ascii_lowercase());
                    }
                    _ => return None,
                }
            }
        }
        Some(position)
    }

    /// Parses the value of a node attribute.
    pub fn published(text: &str) -> Option<Self> {
        Self::read(if text == EMPTY { "" } else { text })
    }

    fn add_gtid(&mut self, domain: u32, server: u32, number: u64) {
        let known = self.domains.entry(domain).or_default().entry(server).or_default();
        *known = number.max(*known);
    }

    fn add_interval(&mut self, server: &str, interval: (u64, u64)) {
        let all = self.servers.entry(server.to_owned()).or_default();
        all.insert(all.partition_point(|known| *known < interval), interval);
        all.dedup_by(|next, kept| {
            let touches = next.0 <= kept.1.saturating_add(1);
            if touches {
                kept.1 = kept.1.max(next.1);
            }
            touches
        });
    }

    /// The transactions of both positions.
    pub fn union(&self, other: &Self) -> Self {
        let mut both = self.clone();
        for (domain, servers) in &other.domains {
            servers.iter().for_each(|(server, number)| both.add_gtid(*domain, *server, *number));
        }
        for (server, intervals) in &other.servers {
            intervals.iter().for_each(|interval| both.add_interval(server, *interval));
        }
        both
    }

    /// The transactions that originate from a server (its ID or UUID).
    pub fn originating_from(&self, origin: &str) -> Self {
        let mut own = self.clone();
        for servers in own.domains.values_mut() {
            servers.retain(|server, _| origin.parse() == Ok(*server));
        }
        own.servers.retain(|server, _| server.split(':').next() == Some(origin));
        own
    }

    /// How many transactions of the other position are missing from this one.
    pub fn count_missing(&self, other: &Self) -> u64 {
        self.union(other).count().saturating_sub(self.count())
    }

    fn count(&self) -> u64 {
        let domains = self.domains.values().filter_map(last).map(|(_, number)| number);
        let intervals = self.servers.values().flatten();
        let lengths = intervals.map(|&(start, end)| (end - start).saturating_add(1));
        domains.chain(lengths).fold(0, u64::saturating_add)
    }

    /// The transactions that `other` is known to lack, except for those of the server `origin`.
    ///
    /// A MariaDB position that has gone further and does not mention a server at all proves nothing about it, because a
    /// restored backup forgets the servers before it. It counts only if the two histories are known to have forked.
    pub fn surplus(&self, other: &Self, origin: &str, has_forked: bool) -> Vec<Surplus> {
        let mut found = Vec::new();

        for (&domain, servers) in &self.domains {
            let theirs = other.domains.get(&domain);
            let their_end = theirs.and_then(last).map_or(0, |(_, number)| number);

            for (&server, &number) in servers {
                let is_fork = has_forked && last(servers) == Some((server, number));
                let after = match theirs.and_then(|theirs| theirs.get(&server)) {
                    Some(&known) => known,
                    None if is_fork || number >= their_end => 0,
                    None => continue,
                };
                if number > after && origin.parse() != Ok(server) {
                    found.push(Surplus::Sequence { domain, server, after });
                }
            }
        }

        for (server, intervals) in &self.servers {
            let theirs = other.servers.get(server).map_or(&[][..], Vec::as_slice);
            let first_missing = |&(first, last): &(u64, u64)| match theirs
                .iter()
                .find(|(start, end)| (*start..=*end).contains(&first))
            {
                Some(&(_, end)) => (end < last).then(|| end + 1),
                None => Some(first),
            };

            if server.split(':').next() != Some(origin)
                && let Some(first) = intervals.iter().find_map(first_missing)
                && let Some(&(_, last)) = intervals.last()
            {
                found.push(Surplus::Interval { server: server.clone(), first, last });
            }
        }

        found
    }

    /// Whether this position has got as far as the other. For MariaDB that compares the last transaction of each domain,
    /// and does not rule out a [surplus](Self::surplus) before it.
    pub fn holds(&self, other: &Self) -> bool {
        self.holds_except(other, "")
    }

    /// The same, disregarding transactions that originate from a server (its ID or UUID).
    pub fn holds_except(&self, other: &Self, origin: &str) -> bool {
        let holds_domain = |(domain, wanted): (&u32, &BTreeMap<u32, u64>)| {
            let Some((server, number)) = last(wanted) else { return true };
            let own = self.domains.get(domain);
            origin.parse() == Ok(server)
                || match own.and_then(|own| own.get(&server)) {
                    Some(known) => *known >= number,
                    // A server that was restored from a backup knows only the last GTID before it.
                    None => own.and_then(last).is_some_and(|(_, known)| known > number),
                }
        };
        let holds_server = |(server, wanted): (&String, &Vec<(u64, u64)>)| {
            let own = self.servers.get(server).map_or(&[][..], Vec::as_slice);
            let covered = |(first, last): &(u64, u64)| {
                own.iter().any(|(start, end)| start <= first && last <= end)
            };
            server.split(':').next() == Some(origin) || wanted.iter().all(covered)
        };
        other.domains.iter().all(holds_domain) && other.servers.iter().all(holds_server)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        for (domain, servers) in &self.domains {
            // In ascending order: older releases take a domain's last entry as its position.
            let mut all: Vec<_> = servers.iter().collect();
            all.sort_by_key(|(_, number)| **number);
            parts.extend(all.iter().map(|(server, number)| format!("{domain}-{server}-{number}")));
        }
        for (server, intervals) in &self.servers {
            let intervals = intervals.iter().map(|(first, last)| format!(":{first}-{last}"));
            parts.push(format!("{server}{}", intervals.collect::<String>()));
        }
        f.write_str(&parts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Position {
        Position::read(text).unwrap()
    }

    #[test]
    fn the_position_with_more_holds_the_other() {
        let holds = |a: &str, b: &str| read(a).holds(&read(b));
        assert!(holds("0-1-42", "0-2-41") && !holds("0-2-41", "0-1-42"));
        assert!(holds("0-1-5,1-1-9", "0-1-5") && !holds("0-1-9", "0-1-5,1-1-1"));
        assert!(holds("0-1-8,0-2-15", "0-1-8") && !holds("0-1-8,0-2-15", "0-1-10"));
        assert!(holds("a:1-42", "A:1-7") && holds("a:1-5:6-9", "a:2-8"));
        assert!(!holds("a:1-5:7-9", "a:1-9"));
        assert!(holds("a:1-9, b:1-3", "b:2") && !holds("a:1-9", "b:1"));
        assert!(holds("a:1-9:tag:1-3", "a:tag:2") && !holds("a:1-9", "a:tag:2"));
        assert!(holds("", "") && holds("0-1-1", "") && !holds("", "0-1-1"));
        for wrong in ["x", "0-1", "a:9-1", "a:"] {
            assert_eq!(Position::read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_surplus_is_found_behind_later_transactions_of_the_primary() {
        let surplus = |replica, primary| read(replica).surplus(&read(primary), "2", false);
        let own = Surplus::Sequence { domain: 0, server: 1, after: 1516 };

        assert_eq!(surplus("0-1-1743,0-2-1765", "0-1-1516,0-2-1757"), [own]);
        assert_eq!(surplus("0-1-1516,0-2-1765", "0-1-1516,0-2-1757"), []);
        assert_eq!(surplus("0-1-1516", "0-2-1757"), [], "the primary may be a restored backup");
    }

    #[test]
    fn a_surplus_begins_at_the_first_missing_transaction() {
        let surplus = |replica| read(replica).surplus(&read("a:1-5,b:1-3"), "a", false);
        let interval =
            |server: &str, first, last| Surplus::Interval { server: server.into(), first, last };

        assert_eq!(surplus("a:1-9,b:1-3"), []);
        assert_eq!(surplus("b:1-7,c:1"), [interval("b", 4, 7), interval("c", 1, 1)]);
    }

    #[test]
    fn a_union_is_printed_so_that_it_can_be_read() {
        for (a, b, both) in [
            ("0-1-15,0-2-8", "0-1-12,1-1-1", "0-2-8,0-1-15,1-1-1"),
            ("a:1-5:9", "a:4-7:_t:2,b:1", "a:1-7:9-9,a:_t:2-2,b:1-1"),
        ] {
            assert_eq!(read(a).union(&read(b)).to_string(), both);
            assert_eq!(read(both), read(b).union(&read(a)));
        }
    }
}
