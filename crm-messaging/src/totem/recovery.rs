//! From the agreement to the installed ring: it goes round twice, then those who come from the
//! same old ring give each other what they miss of it, and then the view changes, at the same
//! place of the order for all of them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::circle::{Circle, Resend, next};
use super::ring::{Proof, Ring, State};
use super::types::{Effect, Incarnation, Seq, Time};
use super::wire::{Commit, CommitEntry, Filled, Packet};
use super::{parts, token};
use crate::group::{Departure, NodeId, RingId, View};
use crate::{invariant, quorum};

/// The agreement is on its way.
#[derive(Debug)]
pub(super) struct Forming {
    commit: Option<Commit>,
    pub(super) since: Time,
    pub(super) deadline: Time,
    pub(super) resend: Option<Resend>,
}

impl Forming {
    pub(super) fn new(now: Time) -> Forming {
        Forming { commit: None, since: now, deadline: now, resend: None }
    }

    /// The ring to be.
    pub(super) fn ring(&self) -> Option<RingId> {
        self.commit.as_ref().map(|commit| commit.ring)
    }

    /// Whether `commit` is the second round of this agreement: all have filled in their entries, and neither the members
    /// nor the origin of this node have changed on the way.
    fn is_completed_by(&self, commit: &Commit, me: NodeId) -> bool {
        let Some(known) = &self.commit else { return false };
        let origin = |filled: Filled| (filled.incarnation, filled.old_ring);
        let completes = |(old, new): (&CommitEntry, &CommitEntry)| {
            old.node == new.node
                && new.filled.is_some()
                && (new.node != me || old.filled.map(origin) == new.filled.map(origin))
        };
        known.ring == commit.ring
            && commit.hop > known.hop
            && known.entries.len() == commit.entries.len()
            && known.entries.iter().zip(&commit.entries).all(completes)
    }

    /// Who will be in the ring.
    pub(super) fn members(&self) -> BTreeSet<NodeId> {
        self.commit.iter().flat_map(|commit| commit.entries.iter().map(|e| e.node)).collect()
    }
}

/// Members bring each other up to date.
#[derive(Debug)]
pub(super) struct Recovery {
    /// The new ring, not installed yet.
    pub(super) circle: Circle,
    members: BTreeMap<NodeId, Filled>,
    hop: u32,
    /// Places of the old ring that this node has to send.
    pub(super) pending: VecDeque<Seq>,
    /// This node has said in the token that it has sent everything.
    pub(super) reported: bool,
    /// At the token's last visit everybody seemed to have everything.
    pub(super) complete: bool,
    pub(super) since: Time,
    /// The agreement, until it is seen to have arrived.
    pub(super) resend: Option<Resend>,
}

impl Recovery {
    /// The starts of the members.
    pub(super) fn incarnations(&self) -> BTreeMap<NodeId, Incarnation> {
        self.members.iter().map(|(node, filled)| (*node, filled.incarnation)).collect()
    }

    /// The members that come from the same ring.
    fn coming_from(&self, ring: RingId) -> BTreeSet<NodeId> {
        let here = self.members.iter().filter(|(_, filled)| filled.old_ring == ring);
        here.map(|(node, _)| *node).collect()
    }
}

impl Ring {
    /// Sends the agreement to the next member and notes that it did.
    pub(super) fn pass_commit(&mut self, mut commit: Commit, now: Time) {
        commit.hop += 1;
        let members: BTreeSet<NodeId> = commit.entries.iter().map(|entry| entry.node).collect();
        let to = next(&members, self.config.me);
        let bodies = if self.in_parts {
            parts::split(&commit, self.config.max_packet)
        } else {
            vec![Packet::Commit(commit.clone()).encode()]
        };
        let resend = Resend::new(to, bodies, now, self.config.timing.retransmit);
        self.resend(&resend);
        let resend = Some(resend);
        match &mut self.state {
            State::Commit(forming) => {
                forming.commit = Some(commit);
                forming.resend = resend;
                forming.deadline = now + self.config.timing.token;
            }
            State::Recovery(recovery) => {
                recovery.hop = commit.hop;
                recovery.resend = resend;
            }
            State::Operational | State::Gather(_) => {}
        }
    }

    pub(super) fn on_commit(&mut self, commit: Commit, now: Time) {
        if self.is_given_up_for(&commit) {
            self.abandon(now);
        }
        match &mut self.state {
            State::Gather(_) | State::Operational => self.accept_commit(commit, now),
            State::Commit(forming) => {
                if forming.is_completed_by(&commit, self.config.me) {
                    self.recover(commit.clone(), now);
                    self.pass_commit(commit, now);
                }
            }
            State::Recovery(recovery) => {
                let me = self.config.me;
                let mine = recovery.circle.id == commit.ring && commit.ring.representative == me;
                if mine && commit.hop > recovery.hop {
                    // Everybody knows everything: the token may start.
                    recovery.hop = commit.hop;
                    recovery.resend = None;
                    self.visit_recovery(token::first(commit.ring), now);
                }
            }
        }
    }

    /// Whether a member of the ring that is being formed has already entered a later agreement: what it
    /// said when it gave up the first one did not arrive here.
    fn is_given_up_for(&self, commit: &Commit) -> bool {
        let Some((ring, members)) = self.forming() else { return false };
        let entered = commit.entries.iter().filter(|entry| entry.filled.is_some());
        let mut entered = entered.filter_map(|entry| self.roster.place(entry.node));
        commit.ring.seq > ring.seq && entered.any(|place| members.contains(place))
    }

    /// Everybody's state is known: this node finds out what it has to send.
    pub(super) fn recover(&mut self, commit: Commit, now: Time) {
        let members: BTreeMap<NodeId, Filled> =
            commit.entries.iter().filter_map(|entry| Some((entry.node, entry.filled?))).collect();
        let size = members.values().map(|filled| filled.window).min().unwrap_or(1).max(1);
        let mut recovery = Recovery {
            circle: Circle::new(
                commit.ring,
                self.config.me,
                members.keys().copied().collect(),
                size,
                now,
            ),
            members,
            hop: commit.hop,
            pending: VecDeque::new(),
            reported: false,
            complete: false,
            since: now,
            resend: None,
        };
        if recovery.members.len() == 1 {
            self.install(recovery, now);
            return;
        }
        recovery.pending = self.to_recover(&recovery);
        self.state = State::Recovery(Box::new(recovery));
    }

    /// Places of the old ring that some of its members here miss and that fall to this node.
    fn to_recover(&self, recovery: &Recovery) -> VecDeque<Seq> {
        let together = recovery.coming_from(self.circle.id);
        let states: Vec<(&NodeId, &Filled)> =
            recovery.members.iter().filter(|(node, _)| together.contains(node)).collect();
        let bounds = |pick: fn(&Filled) -> Seq| states.iter().map(move |(_, filled)| pick(filled));
        let low = bounds(|filled| filled.aru).min().unwrap_or_default();
        let complete = bounds(|filled| filled.aru).max().unwrap_or_default();
        let high = bounds(|filled| filled.high).max().unwrap_or_default();
        if states.len() < 2 {
            return VecDeque::new();
        }
        // What one member has without gaps, that one sends; of the rest everyone what it has.
        let source = states.iter().find(|(_, filled)| filled.aru == complete);
        let mine = source.is_some_and(|(node, _)| **node == self.config.me);
        let from = if mine { low } else { complete };
        (from.0 + 1..=high.0.min(self.circle.window.high().0))
            .map(Seq)
            .filter(|seq| self.circle.window.get(*seq).is_some())
            .collect()
    }

    pub(super) fn tick_forming(&mut self, now: Time) {
        let first = self.config.timing.retransmit;
        let (late, resends) = match &mut self.state {
            State::Commit(forming) => (now >= forming.deadline, [forming.resend.as_mut(), None]),
            State::Recovery(recovery) => {
                let silence = now.since(recovery.circle.token_at);
                let resends = [recovery.resend.as_mut(), recovery.circle.resend.as_mut()];
                (silence >= self.config.timing.token, resends)
            }
            State::Operational | State::Gather(_) => return,
        };
        if late {
            self.abandon(now);
            return;
        }
        let mut due = Vec::new();
        for resend in resends.into_iter().flatten() {
            if now >= resend.at {
                resend.again(now, first);
                due.push(resend.clone());
            }
        }
        for resend in due {
            self.resend(&resend);
        }
    }

    /// Delivers the rest of the old ring, then the view, and goes to work in the new ring.
    pub(super) fn install(&mut self, recovery: Recovery, now: Time) {
        let together = recovery.coming_from(self.circle.id);
        if !self.may_install(recovery.circle.id, &together) {
            return self.fail();
        }
        self.proof = Proof::Given;
        self.deliver_rest(&together);
        // A member that has followed another one's proof must also know that the timeout has not expired.
        self.review_suspicions(now);
        self.suspects.clear();
        let members: BTreeSet<NodeId> = recovery.circle.members.clone();
        self.report_restarts(&members, now);
        let departed: Vec<(NodeId, Departure)> = self
            .circle
            .members
            .difference(&together)
            .map(|node| {
                let left = self.left.contains(node);
                (*node, if left { Departure::Left } else { Departure::Lost })
            })
            .collect();
        let ballots = recovery.members.iter().map(|(node, filled)| (*node, filled.ballot));
        let verdict = quorum::count(&ballots.collect());
        self.quorate = verdict.quorate;
        self.undecided = None;
        if verdict.quorate {
            for (node, _) in departed.iter().filter(|(_, why)| *why == Departure::Lost) {
                self.detector.lost(*node, now);
            }
        }
        let places = self.roster.set(&members);
        self.detector.installed(recovery.circle.id, places);
        self.settle_opinions(places);
        self.incarnations = recovery.incarnations();
        self.since = now;
        self.left.clear();
        self.replaced.clear();
        self.leave_at = None;
        self.reassembly.clear();
        self.outbox.rewind();
        self.wake_at = None;
        self.delivered = Seq(0);
        self.circle = recovery.circle;
        self.state = State::Operational;
        self.counters.views += 1;
        let view = View {
            ring: self.circle.id,
            joined: members.difference(&together).copied().collect(),
            members,
            departed,
            quorate: verdict.quorate,
            votes: verdict.votes,
            expected_votes: verdict.expected_votes,
        };
        self.register.installed(&view, verdict.seen_all, now);
        self.effects.push(Effect::View(view));
        self.deliver();
        self.flush(now);
    }

    /// The preconditions of a view. The layer above orders its commits and coordinators by ring numbers.
    fn may_install(&self, ring: RingId, together: &BTreeSet<NodeId>) -> bool {
        let old = self.circle.id;
        invariant!(together.contains(&self.config.me), "this node departs in {ring:?}")
            && invariant!(ring.seq > old.seq, "{ring:?} follows {old:?}")
            && invariant!(ring.seq < self.reserved, "{ring:?} has an unstored number")
    }

    /// The end of the old ring, the same for all who come from it: after the first packet that
    /// none of them has, only what they sent themselves, since the rest may build on what is lost.
    fn deliver_rest(&mut self, together: &BTreeSet<NodeId>) {
        self.deliver();
        let rest: Vec<_> = (self.delivered.0 + 1..=self.circle.window.high().0)
            .filter_map(|seq| self.circle.window.get(Seq(seq)).cloned())
            .filter(|slot| together.contains(&slot.sender) && slot.recovered.is_none())
            .collect();
        if !rest.is_empty() {
            self.effects.push(Effect::Gap);
        }
        for slot in rest {
            self.deliver_payload(slot.sender, slot.payload);
        }
    }
}
