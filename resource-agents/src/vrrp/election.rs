//! The state of one router on one node, and the score with which the node bids for its addresses.
//!
//! Among the nodes of the cluster the scheduler decides, by these scores. Against routers outside the cluster VRRP
//! decides: while one of them rightfully is master, this node does not bid.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::mismatch::Reason;
use super::packet::Advertisement;
use super::track::OWNER;

/// Score for each point of priority. The rank breaks ties, and stickiness between the two keeps the master in place.
const POINT: u32 = 1000;
/// How often a node that defers to a better one looks again.
const RETRY: Duration = Duration::from_millis(250);

/// The states of RFC 5798, and keepalived's FAULT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The addresses are not here.
    Backup,
    /// They are here.
    Master,
    /// They must not be here.
    Fault,
}

impl State {
    /// The state of this [name](Self::name).
    pub fn named(name: &str) -> Option<Self> {
        [Self::Backup, Self::Master, Self::Fault].into_iter().find(|state| state.name() == name)
    }

    /// As notification scripts get it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Backup => "BACKUP",
            Self::Master => "MASTER",
            Self::Fault => "FAULT",
        }
    }
}

/// What does not change while a router runs.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// Time between advertisements.
    pub interval: Duration,
    /// Whether the skew is a part of the interval (version 3) instead of one second.
    pub skew_scales: bool,
    /// For how long a master of lower priority is tolerated; `None` is for ever.
    pub preempt_after: Option<Duration>,
}

/// What this node knows about itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct Local {
    /// The effective priority.
    pub priority: u8,
    /// A check or link rules this node out.
    pub is_faulty: bool,
    /// The addresses are on this node.
    pub holds: bool,
    /// Its own address, of which the higher wins a tie.
    pub source: Option<IpAddr>,
}

/// What another node of the cluster has published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// It is master.
    pub is_master: bool,
    /// It has just started or recovered, and does not bid yet.
    pub is_listening: bool,
    /// Its effective priority.
    pub priority: u8,
    /// The source of its advertisements.
    pub source: Option<IpAddr>,
}

/// Why a node without a fault does not bid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// After a start or a fault it listens for a master until `until`, and defers to a better node that is still
    /// listening until `limit`.
    Listening { until: Instant, limit: Instant },
    /// A router outside the cluster is master, unless it stays silent until then.
    Outsider { source: IpAddr, until: Instant },
}

/// The state machine.
#[derive(Debug)]
pub struct Election {
    policy: Policy,
    local: Local,
    hold: Option<Hold>,
    /// Since when the master has had a lower priority than this node.
    outranked_since: Option<Instant>,
    /// This node's addresses were removed: when it resigns unless another router has advertised by then.
    resigns_at: Option<Instant>,
}

impl Election {
    /// Begins by listening, or without that for a router that continues the work of a predecessor as master.
    pub fn new(policy: Policy, local: Local, continues: bool, now: Instant) -> Self {
        let mut election =
            Self { policy, local, hold: None, outranked_since: None, resigns_at: None };
        if !(continues && local.holds) {
            election.listen(now);
        }
        election
    }

    fn skew(&self, interval: Duration) -> Duration {
        let whole = if self.policy.skew_scales { interval } else { Duration::from_secs(1) };
        whole * (256 - u32::from(self.local.priority)) / 256
    }

    fn listen(&mut self, now: Instant) {
        let interval = self.policy.interval;
        let wait = interval * 2 + self.skew(interval);
        let listening = Hold::Listening { until: now + wait, limit: now + wait * 2 };
        self.hold = (self.local.priority != OWNER).then_some(listening);
        self.outranked_since = None;
    }

    /// Takes the current local facts, and lets time pass.
    pub fn update(&mut self, local: Local, now: Instant) {
        let has_recovered = self.local.is_faulty && !local.is_faulty;
        let was_master = self.state() == State::Master;
        self.local = local;
        self.resigns_at = match self.state() {
            State::Master => None,
            State::Fault if was_master => Some(now),
            // The cluster may be moving the addresses to another member, which an outside backup must not forestall.
            State::Backup if was_master => Some(now + self.policy.interval / 2),
            _ => self.resigns_at,
        };
        if has_recovered {
            self.listen(now);
        }
        self.hold.take_if(|hold| match *hold {
            Hold::Listening { limit: end, .. } | Hold::Outsider { until: end, .. } => now >= end,
        });
        if self.state() != State::Backup {
            self.outranked_since = None;
        }
    }

    /// Whether to advertise priority 0 now, so that a backup takes over without waiting for three intervals.
    pub fn take_resignation(&mut self, now: Instant) -> bool {
        self.resigns_at.take_if(|at| now >= *at).is_some()
    }

    /// Whether other routers still take this node for the master.
    pub fn is_last_master(&self) -> bool {
        self.state() == State::Master || self.resigns_at.is_some()
    }

    /// Whether it has listened long enough, and only needs to know what the other nodes are doing.
    pub fn needs_members(&self, now: Instant) -> bool {
        matches!(self.hold, Some(Hold::Listening { until, .. }) if now >= until)
    }

    /// Takes what the other nodes have published.
    pub fn members(&mut self, members: &[Member], now: Instant) {
        let own = self.local.priority;
        let is_better = |member: &Member| member.is_listening && member.priority > own;
        match (members.iter().find(|member| member.is_master), self.hold) {
            (Some(master), _) => self.member_is_master(master.priority, master.source, now),
            (None, Some(Hold::Listening { until, limit })) if now >= until => {
                let deferring = Hold::Listening { until: now + RETRY, limit };
                self.hold = members.iter().any(is_better).then_some(deferring);
            }
            _ => {}
        }
    }

    fn member_is_master(&mut self, priority: u8, source: Option<IpAddr>, now: Instant) {
        self.note_master(priority, now);
        // A node that has resigned stays out until the cluster has removed its addresses.
        let holds = self.local.holds;
        self.hold.take_if(|hold| match *hold {
            Hold::Listening { .. } => !holds,
            Hold::Outsider { source: outsider, .. } => !holds && source == Some(outsider),
        });
    }

    fn note_master(&mut self, priority: u8, now: Instant) {
        let is_outranked = priority < self.local.priority && self.state() == State::Backup;
        self.outranked_since = is_outranked.then(|| self.outranked_since.unwrap_or(now));
    }

    /// Takes an advertisement. Returns whether this node remains master against the sender, and should say so at once.
    pub fn heard(&mut self, heard: Advertisement, is_member: bool, now: Instant) -> bool {
        let Advertisement { source, priority, interval } = heard;
        let is_master = self.state() == State::Master;
        let wins = (priority, Some(source)) > (self.local.priority, self.local.source);
        if is_master && !wins {
            return true;
        }
        self.resigns_at.take_if(|_| priority > 0);
        if priority == 0 {
            if !is_member && self.hold.is_some() {
                self.hold = Some(Hold::Outsider { source, until: now + self.skew(interval) });
            }
        } else if is_member {
            self.member_is_master(priority, Some(source), now);
        } else {
            self.note_master(priority, now);
            let until = now + interval * 3 + self.skew(interval);
            if priority >= self.local.priority || !self.may_preempt(now) {
                self.hold = Some(Hold::Outsider { source, until });
            }
        }
        false
    }

    /// Takes an advertisement that differs from this router's own. Its sender probably drops ours, and would remain
    /// master beside this node, so it is never preempted. A master yields only to one that it could accept.
    pub fn heard_differing(
        &mut self,
        heard: Advertisement,
        reason: Reason,
        is_member: bool,
        now: Instant,
    ) {
        let is_master = self.state() == State::Master;
        if !reason.is_rival() || (is_master && reason != Reason::Addresses) {
            return;
        }
        let Advertisement { source, priority, interval } = heard;
        if !self.heard(heard, is_member, now) && !is_member && priority > 0 {
            let until = now + interval * 3 + self.skew(interval);
            self.hold = Some(Hold::Outsider { source, until });
        }
    }

    fn may_preempt(&self, now: Instant) -> bool {
        let is_over = |delay: Duration| {
            delay.is_zero() || self.outranked_since.is_some_and(|since| now >= since + delay)
        };
        self.local.priority == OWNER || self.policy.preempt_after.is_some_and(is_over)
    }

    /// The current state.
    pub fn state(&self) -> State {
        match self.local {
            Local { is_faulty: true, .. } => State::Fault,
            Local { holds: true, .. } if self.hold.is_none() => State::Master,
            _ => State::Backup,
        }
    }

    /// Why it does not bid, apart from a fault.
    pub fn hold(&self) -> Option<Hold> {
        self.hold.filter(|_| !self.local.is_faulty)
    }

    /// Whether it bids too little to displace a master.
    pub fn is_deferring(&self, now: Instant) -> bool {
        self.state() == State::Backup && !self.may_preempt(now)
    }

    /// The location score; `None` if the addresses must not be here.
    pub fn score(&self, now: Instant) -> Option<u32> {
        let priority = u32::from(self.local.priority);
        let rank = self.local.source.map_or(0, |source| match source {
            IpAddr::V4(ip) => ip.octets()[3],
            IpAddr::V6(ip) => ip.octets()[15],
        });
        let score =
            if self.is_deferring(now) { priority } else { priority * POINT + u32::from(rank) };
        (!self.local.is_faulty && self.hold.is_none()).then_some(score)
    }

    /// When time alone next changes something.
    pub fn deadline(&self, now: Instant) -> Option<Instant> {
        let hold = self.hold.map(|hold| match hold {
            Hold::Listening { until, limit } if now >= until => limit,
            Hold::Listening { until, .. } | Hold::Outsider { until, .. } => until,
        });
        let delay =
            self.outranked_since.zip(self.policy.preempt_after).map(|(since, delay)| since + delay);
        hold.into_iter().chain(delay.filter(|end| *end > now)).chain(self.resigns_at).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn local(holds: bool) -> Local {
        Local { priority: 128, is_faulty: false, holds, source: Some([10, 0, 0, 5].into()) }
    }

    fn router(preempt_after: Option<Duration>, is_master: bool) -> (Election, Instant) {
        let (policy, now) =
            (Policy { interval: SECOND, skew_scales: false, preempt_after }, Instant::now());
        (Election::new(policy, local(is_master), is_master, now), now)
    }

    fn from(host: u8, priority: u8) -> Advertisement {
        Advertisement { source: [10, 0, 0, host].into(), priority, interval: SECOND }
    }

    #[test]
    fn an_outsider_is_followed_until_it_is_silent_or_resigns() {
        let (mut election, now) = router(Some(Duration::ZERO), false);
        election.heard(from(1, 200), false, now);
        assert_eq!(
            (election.score(now), election.deadline(now)),
            (None, Some(now + SECOND * 7 / 2))
        );
        election.heard(from(1, 0), false, now);
        election.update(local(false), now + SECOND / 2);
        assert_eq!(election.score(now), Some(128_005));
    }

    #[test]
    fn a_master_resigns_after_a_fault_or_when_no_member_takes_its_addresses() {
        let (mut faulty, now) = router(None, true);
        faulty.update(Local { is_faulty: true, ..local(true) }, now);
        assert!(faulty.take_resignation(now) && !faulty.take_resignation(now));

        for is_moved in [false, true] {
            let (mut election, now) = router(None, true);
            election.update(local(false), now);
            assert!(!election.take_resignation(now));
            assert_eq!(election.deadline(now), Some(now + SECOND / 2));
            if is_moved {
                election.heard(from(6, 100), true, now);
            }
            assert_eq!(election.take_resignation(now + SECOND / 2), !is_moved);
        }
    }

    #[test]
    fn a_master_yields_to_a_higher_priority_or_address() {
        for (heard, state) in [
            (from(9, 127), State::Master),
            (from(4, 128), State::Master),
            (from(6, 128), State::Backup),
            (from(1, 129), State::Backup),
        ] {
            let (mut election, now) = router(None, true);
            assert_eq!(election.heard(heard, false, now), state == State::Master);
            assert_eq!(election.state(), state);
        }
    }

    #[test]
    fn a_backup_stays_behind_any_router_that_serves_its_addresses() {
        use Reason::*;
        for reason in [Addresses, Password, Version, Interval, Delivery, RouterId, Damaged, Ttl] {
            for priority in [1, 255] {
                let (mut election, now) = router(Some(Duration::ZERO), false);
                election.heard_differing(from(1, priority), reason, false, now + SECOND * 4);
                election.update(local(false), now + SECOND * 6);
                let is_ignored = matches!(reason, RouterId | Damaged | Ttl);
                assert_eq!(election.score(now).is_some(), is_ignored, "{reason:?}");
                election.update(local(false), now + SECOND * 8);
                assert_eq!(election.score(now), Some(128_005));
            }
        }
    }

    #[test]
    fn a_master_yields_to_other_addresses_but_not_to_another_password() {
        for (reason, priority, state) in [
            (Reason::Addresses, 200, State::Backup),
            (Reason::Addresses, 100, State::Master),
            (Reason::Password, 200, State::Master),
        ] {
            let (mut election, now) = router(None, true);
            election.heard_differing(from(1, priority), reason, false, now);
            assert_eq!(election.state(), state);
        }
    }

    #[test]
    fn a_backup_keeps_bidding_behind_a_member() {
        for (preempt_after, early, late) in [
            (None, 128, 128),
            (Some(SECOND * 5), 128, 128_005),
            (Some(Duration::ZERO), 128_005, 128_005),
        ] {
            let (mut election, now) = router(preempt_after, false);
            election.heard(from(1, 100), true, now);
            assert_eq!(election.score(now + SECOND * 4), Some(early));
            assert_eq!(election.score(now + SECOND * 5), Some(late));
        }
    }

    #[test]
    fn a_better_node_that_starts_at_the_same_time_is_awaited_but_not_for_ever() {
        let (mut election, now) = router(None, false);
        let better = Member { is_master: false, is_listening: true, priority: 200, source: None };
        assert!(
            !election.needs_members(now + SECOND * 2) && election.needs_members(now + SECOND * 3)
        );
        election.members(&[better], now + SECOND * 3);
        assert_eq!(election.score(now + SECOND * 3), None);
        election.update(local(false), now + SECOND * 5);
        assert_eq!(election.score(now + SECOND * 5), Some(128));
    }

    #[test]
    fn a_fault_heals_through_backup() {
        let (mut election, now) = router(Some(Duration::ZERO), true);
        election.update(Local { is_faulty: true, ..local(true) }, now);
        assert_eq!((election.state(), election.score(now)), (State::Fault, None));
        election.update(local(true), now);
        assert_eq!((election.state(), election.score(now)), (State::Backup, None));
    }
}
