//! When a ring changes: what the detector knows is judged several times a probe.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::choice::Outlook;
use super::detect::Standing;
use super::nodeset::NodeSet;
use super::ring::{Ring, State};
use super::types::{Incarnation, Target, Time};
use super::wire::{LEVEL, Packet, Probe};
use crate::group::{NodeId, RingId};

/// Between two probes of full size.
const SMALL_PROBES: u32 = 3;
/// So many ring numbers must be left before this node enters another ring.
const NUMBERS_AHEAD: u64 = 16;
/// With more nodes than this, some probe is always late, and the cost of probes and of judging them grows with the square of
/// the number. A member is suspected only if all others miss it, so such a ring can afford the lower rate.
const LARGE: usize = 16;

impl Ring {
    /// Tells everybody whom this node hears.
    pub(super) fn probe(&mut self, now: Time) {
        let standing = self.standing(now);
        self.detector.reconsider(&standing, now);
        let mut probe = Probe {
            ring: self.circle.id,
            operational: standing.operational,
            // Whether this node would have a member that has started anew, it says as of any stranger.
            members: self.roster.nodes(standing.members - standing.restarted).into_iter().collect(),
            heard: self.detector.hearsay(standing.members, standing.restarted, now),
            padding: 0,
            statement: Bytes::new(),
            level: LEVEL,
        };
        // Whether one member has the word of a quorum device, the others must soon know.
        if self.small_probes == 0 || self.register.has_device() {
            self.small_probes = SMALL_PROBES;
            let size = Packet::Probe(probe.clone()).encode().len();
            probe.padding = self.config.max_packet.saturating_sub(size).max(1);
            probe.statement = self.register.statement().into();
        } else {
            self.small_probes -= 1;
        }
        self.send(Target::All, &Packet::Probe(probe));
    }

    /// Sets the time of the next probe: later if nothing has been amiss for a while.
    pub(super) fn plan_next_probe(&mut self, now: Time) {
        let complete = self.roster.set(&self.circle.members) == self.roster.all();
        let changes = self.leaving.is_some() || self.changing.is_some() || self.choice.is_some();
        let calm = self.working().is_some()
            && !changes
            && !self.register.has_device()
            && (self.roster.len() > LARGE
                || complete && self.detector.misses_nothing(self.config.timing.calm_probe(), now));
        if !calm {
            self.be_alert(now);
        }
        self.next_probe = now + self.probe_interval(now);
    }

    /// Probes at the full rate for as long as it takes to give up a silent node.
    pub(super) fn be_alert(&mut self, now: Time) {
        self.calm_from = now + self.config.timing.dead_after;
        self.next_probe = self.next_probe.min(now + self.config.timing.probe);
    }

    fn probe_interval(&self, now: Time) -> Duration {
        let timing = &self.config.timing;
        if now < self.calm_from { timing.probe } else { timing.calm_probe() }
    }

    pub(super) fn on_probe(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        probe: &Probe,
        now: Time,
    ) {
        let common = self.is_fellow(from, incarnation).then_some(self.circle.id);
        self.check_level(from, probe, now);
        self.detector.report(from, probe, common, now);
        if common == Some(probe.ring) && probe.members.len() < self.circle.members.len() {
            // A probe omits the members that its sender knows to have restarted.
            let is_omitted = |node: &&NodeId| !probe.members.contains(node);
            self.replaced.extend(self.circle.members.iter().filter(is_omitted));
        }
        self.register.told(from, &probe.statement, self.working());
        self.known_ring = self.known_ring.max(probe.ring.seq);
        let soon = now + self.probe_interval(now) / 2;
        if common.is_some() && self.working().is_some() && self.next_probe <= soon {
            // Who is awake says its own at once, and judges then: in a ring at rest all wake up together.
            self.next_probe = now;
        } else if now >= self.next_judgement {
            self.judge(now);
        }
    }

    /// Whether this start of a node is a member of the installed ring.
    pub(super) fn is_fellow(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.incarnations.get(&node) == Some(&incarnation)
    }

    /// Members that have started anew since they came into the installed ring.
    pub(super) fn restarted(&self, incarnations: &BTreeMap<NodeId, Incarnation>) -> NodeSet {
        let restarted = |(node, start): &(&NodeId, &Incarnation)| {
            **node != self.config.me
                && self.detector.incarnation(**node).is_some_and(|now| now != **start)
        };
        self.roster.set(incarnations.iter().filter(restarted).map(|(node, _)| node))
    }

    fn standing(&mut self, now: Time) -> Standing {
        self.may_use(self.known_ring.max(self.max_ring) + NUMBERS_AHEAD);
        let stored = self.reserved.saturating_sub(NUMBERS_AHEAD);
        let open = self.max_ring < stored && self.leaving.is_none();
        Standing {
            ring: self.circle.id,
            members: self.roster.set(&self.circle.members),
            restarted: self.restarted(&self.incarnations),
            since: self.since,
            operational: matches!(self.state, State::Operational),
            quorate: self.quorate,
            impatient: matches!(self.state, State::Gather(_)) && now >= self.patient_until,
            open_below: if open { stored } else { 0 },
            doubts: self.doubts(now),
            unwilling: self.unwilling(),
        }
    }

    /// What the choice of the next ring depends on, and whether the installed one is whole.
    pub(super) fn outlook(&mut self, now: Time) -> (Outlook, bool) {
        let standing = self.standing(now);
        self.detector.reconsider(&standing, now);
        self.detector.outlook(&standing, now)
    }

    /// Whether these nodes could act for the cluster, as far as is known before they have voted.
    pub(super) fn would_be_quorate(&self, members: NodeSet) -> bool {
        self.register.expects_quorum(&self.roster.nodes(members))
    }

    /// The ring that is being formed.
    pub(super) fn forming(&self) -> Option<(RingId, NodeSet)> {
        match &self.state {
            State::Operational | State::Gather(_) => None,
            State::Commit(forming) => {
                let ring = forming.ring()?;
                Some((ring, self.roster.set(&forming.members())))
            }
            State::Recovery(recovery) => {
                Some((recovery.circle.id, self.roster.set(&recovery.circle.members)))
            }
        }
    }

    /// The members of the ring that works or is being formed.
    pub(super) fn concerned(&self) -> NodeSet {
        let forming = self.forming().map(|(_, members)| members);
        forming.unwrap_or_else(|| self.roster.set(&self.circle.members))
    }

    /// Looks whether somebody must go or can be taken in.
    pub(super) fn judge(&mut self, now: Time) {
        let is_at_rest = self.roster.len() > LARGE && now >= self.calm_from;
        self.next_judgement = now + self.config.timing.probe / if is_at_rest { 1 } else { 5 };
        match &self.state {
            State::Operational if self.register.is_overtaken_by_device() => self.gather(now),
            State::Operational => {
                let (outlook, whole) = self.outlook(now);
                if whole {
                    self.consider(outlook.choose(), now);
                } else {
                    self.gather(now);
                }
            }
            State::Gather(_) => self.choose_again(now),
            State::Commit(_) | State::Recovery(_) => {
                if !self.can_be_formed(now) || self.is_over(self.concerned(), now) {
                    self.abandon(now);
                }
            }
        }
    }

    /// Proposes a better ring: at once if then nobody is missing or others have proposed it, else
    /// after a moment, so that nodes that start (or are heard again) together come together in
    /// one view.
    fn consider(&mut self, next: NodeSet, now: Time) {
        if next == self.roster.set(&self.circle.members) {
            self.merge_since = None;
            self.withdraw(now);
            return;
        }
        let since = *self.merge_since.get_or_insert(now);
        let waited = now.since(since) >= self.config.timing.settle * 2;
        let all = next == self.roster.all();
        if waited || all || self.choice.is_some() || self.is_invited(next, now) {
            self.choose(next, now);
        }
    }

    /// Whether all members of the ring to be are still there.
    fn can_be_formed(&self, now: Time) -> bool {
        let (begun, restarted) = match &self.state {
            State::Commit(forming) => (forming.since, NodeSet::default()),
            State::Recovery(recovery) => (recovery.since, self.restarted(&recovery.incarnations())),
            State::Operational | State::Gather(_) => return true,
        };
        let members = self.concerned();
        let fellows = self.roster.set(&self.circle.members);
        let since = |node: usize| if fellows.contains(node) { self.since } else { begun };
        let doubts = vec![NodeSet::default(); self.roster.len()];
        let sound = self.detector.sound(members, since, &doubts, now);
        let apart = |a: usize, b: usize| {
            let since = since(a).max(since(b));
            self.detector.apart(a, b, since, false, now)
        };
        restarted.is_empty()
            && sound == members
            && members.iter().all(|a| members.iter().all(|b| b <= a || !apart(a, b)))
    }
}
