//! Other routers that use this router's ID, but do not form a working group with it.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::packet::Advertisement;

/// How many routers are remembered.
const MOST: usize = 16;
/// The shortest time for which a mismatch is reported, so that a lost packet does not end it.
const SHORTEST: Duration = Duration::from_secs(5);

/// What is wrong with another router's advertisements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// They have some of this router's addresses, but not the same list.
    Addresses,
    /// The password or the kind of authentication differs.
    Password,
    /// The version differs.
    Version,
    /// The interval differs, in version 2.
    Interval,
    /// One router uses unicast and the other multicast.
    Delivery,
    /// They are valid and lose the election, but keep coming.
    Unheard,
    /// They have none of this router's addresses.
    RouterId,
    /// They come from another network.
    Ttl,
    /// Their checksum, length or type is wrong.
    Damaged,
}

impl Reason {
    fn row(self) -> (&'static str, &'static str) {
        match self {
            Self::Addresses => ("addresses", "has a different list of addresses"),
            Self::Password => ("password", "has a different password"),
            Self::Version => ("version", "speaks a different version of VRRP"),
            Self::Interval => ("interval", "has a different interval"),
            Self::Delivery => ("delivery", "differs in the use of unicast and multicast"),
            Self::Unheard => ("unheard", "does not yield to this node's advertisements"),
            Self::RouterId => ("router-id", "uses the same router ID for other addresses"),
            Self::Ttl => ("ttl", "sends advertisements that arrive with a TTL below 255"),
            Self::Damaged => ("damaged", "sends advertisements with a wrong checksum or length"),
        }
    }

    /// Its name in the node attribute, from which `crm status` reads it.
    pub fn word(self) -> &'static str {
        self.row().0
    }

    /// What the other router does, for the log.
    pub fn text(self) -> &'static str {
        self.row().1
    }

    /// Whether the sender is known to be a master of this router's addresses on this network.
    pub fn is_rival(self) -> bool {
        !matches!(self, Self::RouterId | Self::Ttl | Self::Damaged)
    }
}

struct Mismatch {
    source: IpAddr,
    reason: Reason,
    since: Instant,
    until: Instant,
    is_certain: bool,
}

/// The routers that were heard recently, the earliest first.
#[derive(Default)]
pub struct Mismatches(Vec<Mismatch>);

impl Mismatches {
    /// Takes an advertisement that has a fault.
    pub fn note(&mut self, heard: Advertisement, reason: Reason, now: Instant) {
        self.0.retain(|it| now < it.until);
        let patience = heard.interval * 3;
        let until = now + patience.max(SHORTEST);
        let (source, has_room) = (heard.source, self.0.len() < MOST);
        match self.0.iter_mut().find(|it| (it.source, it.reason) == (source, reason)) {
            // Preemption takes up to a round of advertisements, and a single packet may be damaged on its way.
            Some(it) => {
                it.until = until;
                it.is_certain |= now >= it.since + patience.max(SHORTEST);
            }
            None if has_room => {
                let is_certain = !matches!(reason, Reason::Unheard | Reason::Damaged);
                self.0.push(Mismatch { source, reason, since: now, until, is_certain });
            }
            None => {}
        }
    }

    /// The one to report, of the routers that count: a rival if there is one.
    pub fn current(
        &self,
        now: Instant,
        counts: impl Fn(IpAddr) -> bool,
    ) -> Option<(IpAddr, Reason)> {
        let all = self.0.iter().filter(|it| it.is_certain && now < it.until && counts(it.source));
        all.min_by_key(|it| !it.reason.is_rival()).map(|it| (it.source, it.reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn from(host: u8) -> Advertisement {
        Advertisement { source: [10, 0, 0, host].into(), priority: 100, interval: SECOND }
    }

    #[test]
    fn a_rival_comes_first_and_is_forgotten_when_it_is_silent() {
        let (mut all, now) = (Mismatches::default(), Instant::now());
        all.note(from(1), Reason::RouterId, now);
        all.note(from(2), Reason::Password, now);
        all.note(from(1), Reason::RouterId, now + SECOND * 4);
        let reason = |seconds| all.current(now + SECOND * seconds, |_| true).map(|it| it.1);
        assert_eq!([4, 5, 9].map(reason), [Some(Reason::Password), Some(Reason::RouterId), None]);
        assert_eq!(all.current(now, |_| false), None);
    }

    #[test]
    fn a_lower_master_is_a_problem_only_if_it_persists() {
        let (mut all, now) = (Mismatches::default(), Instant::now());
        for seconds in 0..7 {
            let now = now + SECOND * seconds;
            all.note(from(1), Reason::Unheard, now);
            assert_eq!(all.current(now, |_| true).is_some(), seconds >= 5);
        }
    }
}
