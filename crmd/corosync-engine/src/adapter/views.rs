//! This node's part in rounds, and the views that result.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use crm_messaging::group::{Departure, Event, NodeId, RingId, View};
use crm_messaging::totem::RESERVE;

use super::{Adapter, Life, Output};
use crate::Process;
use crate::confirmations::Step;
use crate::lease::{self, Lease};
use crate::order::Order;
use crate::round::{Proposal, Round};
use crate::wire::{Body, Enter, Offer, from_ms, to_ms};

/// How long a new view waits for a supervisor to restart a crashed daemon. The lease has room for at most `token`.
const RESTART_TIMEOUT: Duration = Duration::from_secs(2);

/// Ring numbers. None is used twice, and none before the disk has a higher one.
pub(super) struct Numbers {
    next: u64,
    stored: u64,
    requested: u64,
}

impl Numbers {
    pub(super) fn new(reserved: Range<u64>) -> Numbers {
        Numbers { next: reserved.start, stored: reserved.end, requested: reserved.end }
    }

    pub(super) fn stored(&mut self, upto: u64) {
        self.stored = self.stored.max(upto);
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.next >= self.stored
    }

    /// The bound to store, when the reserve runs low.
    pub(super) fn request(&mut self) -> Option<u64> {
        (self.next.saturating_add(RESERVE / 2) > self.requested).then(|| {
            self.requested = self.next.saturating_add(RESERVE);
            self.requested
        })
    }
}

/// What this node has contributed to the current round.
#[derive(Default)]
pub(super) struct Candidacy {
    /// Something has changed that requires a new offer.
    pub(super) wants_round: bool,
    /// The serial number of an offer or confirmation that has not come back yet.
    outstanding: Option<u64>,
    offered_at: Duration,
    /// When the offer was made that led to the confirmed proposal. All members have granted a lease since.
    lease_from: Duration,
    /// The proposal that this node has confirmed, and the verdict that it has reported.
    entered: Option<(u64, bool)>,
    /// A ring number that is kept for a view of this node alone while the disk is behind.
    spare: Option<u64>,
    /// Until when no offer is made, and the members whose daemons are expected back by then.
    pub(super) restarts: Option<(Duration, BTreeSet<NodeId>)>,
}

impl Candidacy {
    /// Frames before this one have been lost.
    pub(super) fn note_loss(&mut self, serial: u64) {
        self.wants_round |= self.outstanding.take_if(|outstanding| *outstanding < serial).is_some();
    }
}

/// The view that was installed last.
#[derive(Default)]
pub(super) struct LastView {
    members: BTreeSet<NodeId>,
    pub(super) quorate: bool,
    /// Once it is closed: the digest of what was delivered in it, or 0 if no other node can share that.
    past: u64,
    /// Once it is closed: the members that have left cleanly.
    left: BTreeSet<NodeId>,
}

impl Adapter {
    /// The group or the ring has changed.
    pub(super) fn restart_round(&mut self) {
        self.close_view();
        self.round = Round::new();
    }

    /// The daemons of these nodes have exited. Corosync reports that at once, so a view would get a node fenced whose
    /// supervisor is about to restart it.
    pub(super) fn await_restarts(&mut self, now: Duration, ended: impl Iterator<Item = NodeId>) {
        for node in ended.filter(|n| self.view.members.contains(n) && !self.view.left.contains(n)) {
            let until = now + RESTART_TIMEOUT.min(self.timing.token);
            self.candidacy.restarts.get_or_insert((until, BTreeSet::new())).1.insert(node);
        }
    }

    pub(super) fn check_restarts(&mut self, now: Duration) {
        self.candidacy.restarts.take_if(|(until, nodes)| {
            now >= *until || nodes.iter().all(|node| self.peers.has_process_on(*node))
        });
    }

    fn close_view(&mut self) {
        if let Some(order) = self.order.take() {
            (self.view.past, self.view.left) =
                order.close(|event| self.events.push_back((Duration::ZERO, event)));
        }
    }

    /// Starts a round if a process that this node depends on has fallen silent. A round tolerates no stall, because a failover
    /// may be waiting for it.
    pub(super) fn check_silence(&mut self) {
        let is_member = |process| self.order.as_ref().is_some_and(|order| order.contains(process));
        let is_blocked =
            self.silent_processes(Duration::ZERO).any(|process| self.round.awaits(process))
                || self.silent_processes(self.tolerated_stall()).any(is_member);
        self.candidacy.wants_round |= is_blocked;
    }

    pub(super) fn on_offer(&mut self, from: Process, offer: Offer, hash: u64) {
        self.note_returned(from);
        self.close_view();
        self.round.offer(from, offer, hash, self.peers.all());
        let Round::Entering(proposal) = &self.round else { return };
        let is_twin = proposal.nodes().contains(&self.local.node);
        self.stats.is_unlisted = proposal.refused.contains(&self.local);
        if !self.stats.is_unlisted {
            // The others have taken this node for silent.
            let is_missing = !proposal.members.contains_key(&self.local);
            self.candidacy.wants_round |= is_missing && self.candidacy.outstanding.is_none();
        } else if is_twin {
            self.fail(
                "another crm daemon of this node is in Corosync's process group; stop one of them"
                    .into(),
            );
        } else {
            self.isolate();
        }
    }

    pub(super) fn on_enter(&mut self, now: Duration, from: Process, enter: Enter) {
        self.note_returned(from);
        let Some(proposal) = self.round.enter(from, enter) else { return };
        if self.candidacy.entered.is_some_and(|(round, _)| round == proposal.id) {
            self.install(now, &proposal);
        }
    }

    fn note_returned(&mut self, from: Process) {
        if from == self.local {
            self.candidacy.outstanding.take_if(|serial| *serial <= self.sending.returned);
        }
    }

    /// Votequorum's verdict, if it is about the ring that CPG is in.
    fn current_verdict(&self) -> Option<bool> {
        let ((judged, quorate), ring) = (self.verdict?, self.ring.as_ref()?);
        (judged == ring.id).then_some(quorate)
    }

    /// Does what follows from an operator's confirmation that the absent nodes are off.
    pub(super) fn follow_confirmations(&mut self) {
        while self.confirmations.is_pending()
            && let Some(ring) = &self.ring
        {
            let absent = &self.votes.listed() - &self.view.members;
            let has_verdict = self.current_verdict() == Some(true);
            match self.confirmations.next_step(absent, &ring.nodes, has_verdict) {
                Some(Step::CancelWaitForAll) => self.outputs.push(Output::CancelWaitForAll),
                Some(Step::ContinueWithout(nodes)) => self.continue_without(nodes),
                None => break,
            }
        }
    }

    /// Sends the offer or confirmation that is due, one at a time.
    pub(super) fn take_part_in_round(&mut self, now: Duration) {
        let verdict = self.current_verdict();
        if self.candidacy.outstanding.is_some() || self.candidacy.restarts.is_some() {
            return;
        }
        let entered = self.candidacy.entered;
        let has_new_verdict =
            verdict.zip(entered).is_some_and(|(verdict, (_, reported))| verdict != reported);
        match &self.round {
            _ if self.candidacy.wants_round => self.offer(now),
            Round::Offers(offers) if !offers.contains_key(&self.local) => self.offer(now),
            Round::Done if has_new_verdict && self.order.is_some() => self.offer(now),
            Round::Entering(proposal) if self.round.awaits(self.local) => {
                if proposal.number < self.numbers.next {
                    self.offer(now);
                } else if proposal.number >= self.numbers.stored {
                    self.candidacy.spare =
                        Some(self.numbers.next).filter(|next| *next < self.numbers.stored);
                    self.numbers.next = proposal.number;
                } else if let Some(verdict) = verdict {
                    self.enter(now, verdict);
                }
            }
            Round::Done | Round::Offers(_) | Round::Entering(_) => {}
        }
    }

    fn offer(&mut self, now: Duration) {
        // A removed node stays a member until it has handed over its resources.
        let accepts = &self.votes.listed() | &self.view.members;
        let offer = Offer {
            number: self.numbers.next,
            silent: self.silent_processes(Duration::ZERO).map(Process::packed).collect(),
            accepts: accepts.iter().map(|node| node.0).collect(),
            list: self.votes.newest().id.into(),
            is_quorate: self.view.quorate && self.events.iter().all(|(at, _)| *at <= now),
            is_established: !self.view.members.is_empty(),
            lease_ms: to_ms(self.timing.lease()),
        };
        self.candidacy.outstanding = Some(self.multicast(Some(Body::Offer(offer))));
        (self.candidacy.wants_round, self.candidacy.offered_at) = (false, now);
    }

    fn enter(&mut self, now: Duration, verdict: bool) {
        let (Round::Entering(proposal), Some(ring)) = (&self.round, &self.ring) else { return };
        let members = proposal.nodes();
        let may_have_daemon =
            |node: &NodeId| !ring.nodes.contains(node) || self.peers.has_process_on(*node);
        let known = self.votes.listed().into_iter().chain(self.grants.nodes());
        let absent: Vec<NodeId> =
            known.filter(|node| !members.contains(node)).filter(may_have_daemon).collect();
        // Corosync has seen all nodes, even if this daemon has not. A node in its ring may still run Pacemaker, and is awaited.
        let is_gone = |node: &NodeId| members.contains(node) || !ring.nodes.contains(node);
        if verdict && self.votes.listed().iter().all(is_gone) {
            self.votes.stop_waiting();
        }
        let vote_since = self.votes.needs_device(&members).then_some(self.verdict_since);
        let enter = Enter {
            round: proposal.id,
            past: self.view.past,
            verdict,
            ballot: self.votes.ballot(&members),
            wait: self.grants.wait(&absent, self.timing.lease(), ring.since, vote_since, now),
        };
        self.grants.grant(proposal, now);
        self.numbers.next = proposal.number + 1;
        self.candidacy.lease_from = self.candidacy.offered_at;
        (self.candidacy.entered, self.candidacy.spare) = (Some((proposal.id, verdict)), None);
        self.candidacy.outstanding = Some(self.multicast(Some(Body::Enter(enter))));
    }

    fn install(&mut self, now: Duration, proposal: &Proposal) {
        let lease = proposal.members.get(&self.local).map_or(0, |offer| offer.lease_ms);
        let lease = Lease::new(self.candidacy.lease_from, from_ms(lease));
        if lease.expires(self.tolerated_stall()) <= now {
            self.candidacy.wants_round = true;
            return self.isolate();
        }
        let shares_past = |enter: &Enter| enter.past != 0 && enter.past == self.view.past;
        let together = proposal
            .entered
            .iter()
            .filter(|(_, enter)| shares_past(enter))
            .map(|(node, _)| *node)
            .collect();
        let count = self.votes.count(&proposal.entered);
        let view = View {
            quorate: count.quorate,
            votes: count.votes,
            expected_votes: count.expected_votes,
            ..self.next_view(proposal.number, proposal.nodes(), together)
        };
        self.announce(view, now + lease::delay(proposal));
        self.events.extend(count.in_effect.map(|list| (Duration::ZERO, Event::ListInForce(list))));
        self.lease = Some(lease);
        self.order = Some(Order::new(proposal.id, proposal.members.keys().copied()));
        self.outbox.restart();
        self.sending.echoed = 0;
    }

    pub(super) fn check_lease(&mut self, now: Duration) {
        let lateness = self.call_due.take().map_or(Duration::ZERO, |due| now.saturating_sub(due));
        let was_paused = lateness > self.timing.token && !self.is_lease_binding();
        if let Some(lease) = self.lease.as_mut().filter(|_| was_paused) {
            lease.omit_pause(lateness);
        }

        if self.life != Life::Stopped && self.view_expires().is_some_and(|at| now >= at) {
            self.candidacy.wants_round = true;
            self.isolate();
        }
    }

    /// Installs a view of this node alone, without quorum and without Corosync.
    fn isolate(&mut self) {
        self.candidacy.entered = None;
        if self.lease.take().is_none() {
            return;
        }
        self.close_view();
        let number = if self.numbers.is_waiting() {
            self.candidacy.spare.take()
        } else {
            self.numbers.next += 1;
            Some(self.numbers.next - 1)
        };
        let Some(number) = number else {
            return self.fail(
                "the ring number cannot be stored; check the disk of the state directory".into(),
            );
        };
        let members = BTreeSet::from([self.local.node]);
        let ballot = self.votes.ballot(&members);
        let view = self.next_view(number, members, BTreeSet::new());
        self.announce(
            View { votes: ballot.votes, expected_votes: ballot.expected_votes, ..view },
            Duration::ZERO,
        );
    }

    /// A view without votes. The members in `together` have delivered the same as this node.
    fn next_view(
        &self,
        seq: u64,
        members: BTreeSet<NodeId>,
        mut together: BTreeSet<NodeId>,
    ) -> View {
        together.extend(self.view.members.get(&self.local.node));
        let how = |node: &NodeId| {
            if self.view.left.contains(node) { Departure::Left } else { Departure::Lost }
        };
        View {
            ring: RingId {
                seq,
                representative: members.first().copied().unwrap_or(self.local.node),
            },
            joined: &members - &together,
            departed: self
                .view
                .members
                .difference(&together)
                .map(|node| (*node, how(node)))
                .collect(),
            members,
            quorate: false,
            votes: 0,
            expected_votes: 0,
        }
    }

    /// Queues a view for the controller. A loss of quorum is never withheld. Earlier views wait no longer than this one,
    /// because the controller cannot act on them any more.
    fn announce(&mut self, view: View, not_before: Duration) {
        self.stats.views += 1;
        self.view = LastView {
            members: view.members.clone(),
            quorate: view.quorate,
            ..LastView::default()
        };
        let not_before = if view.quorate { not_before } else { Duration::ZERO };
        self.events.iter_mut().for_each(|(at, _)| *at = not_before.min(*at));
        self.events.push_back((not_before, Event::View(view)));
    }
}
