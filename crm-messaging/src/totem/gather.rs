//! Finding an agreement: everybody says whom it chooses as the next ring, and if all of those say
//! the same, the lowest of them forms it.
//!
//! What each one chooses follows from facts that all of them share (see [`super::choice`]), so
//! nobody takes over the opinion of another. A ring that works goes on working while its members
//! and others propose a larger one; only a ring that has lost somebody stops and gathers.

use std::collections::BTreeSet;
use std::time::Duration;

use super::nodeset::{Moves, NodeSet};
use super::recovery::Forming;
use super::ring::{Ring, State};
use super::token::same;
use super::types::{Incarnation, Target, Time};
use super::wire::{Commit, CommitEntry, Filled, Join, Packet, Stance};
use crate::group::{NodeId, RingId, Takeover};
use crate::invariant;

/// An opinion that was not repeated for so many intervals is none.
const REPEATS_MISSED: u32 = 6;

/// Between two rings, a node relies on peers that it no longer hears for at most this long, unless [`Takeover`] allows more.
const SILENCE: Duration = Duration::from_millis(400);

/// The state of a node that has left its ring.
#[derive(Debug)]
pub(super) struct Gather {
    /// With whom it does not come to an agreement.
    unwilling: NodeSet,
}

/// Whom this node has chosen as the next ring, and says so.
#[derive(Debug)]
pub(super) struct Choice {
    members: NodeSet,
    pub(super) resend_at: Time,
    /// When the wait for the others ends.
    pub(super) deadline: Time,
    awaits: Awaited,
}

/// What a choice waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// That the others choose the same.
    Agreement,
    /// That this node's disk covers the number of the ring.
    Disk,
    /// That the lowest member forms the ring.
    Commit,
}

/// What another node has said last.
#[derive(Debug, Default)]
pub(super) struct Opinion {
    incarnation: Incarnation,
    attempt: u64,
    /// When it was said last; `None`: it is settled.
    at: Option<Time>,
    stance: Stance,
    chosen: NodeSet,
    /// It has also chosen somebody who is not listed here.
    others: bool,
    ring_seq: u64,
}

impl Opinion {
    /// The node list has changed.
    pub(super) fn relist(&mut self, moves: &Moves) {
        self.chosen = moves.set(self.chosen);
    }

    /// What was said until now counts no longer.
    pub(super) fn settle(&mut self) {
        self.at = None;
    }

    fn is_fresh(&self, life: Duration, now: Time) -> bool {
        self.at.is_some_and(|at| now.since(at) <= life)
    }
}

impl Ring {
    /// The nodes that this one has chosen as its next ring, while it wants another one.
    pub fn chosen(&self) -> Option<BTreeSet<NodeId>> {
        self.choice.as_ref().map(|choice| self.roster.nodes(choice.members))
    }

    /// Leaves the installed ring and looks for the next one.
    pub(super) fn gather(&mut self, now: Time) {
        self.gather_without(NodeSet::default(), now + self.config.timing.settle * 2, now);
    }

    /// Packets of others do not reach this node well enough: it holds them back no longer.
    pub(super) fn give_up(&mut self, now: Time) {
        self.gather_without(self.roster.all().without(self.me), now, now);
    }

    fn gather_without(&mut self, unwilling: NodeSet, patient_until: Time, now: Time) {
        self.counters.gathers += 1;
        self.be_alert(now);
        self.circle.held = None;
        self.circle.resend = None;
        self.merge_since = None;
        self.choice = None;
        self.patient_until = patient_until;
        self.state = State::Gather(Gather { unwilling });
        self.choose_again(now);
    }

    /// Gathering, chooses by what is known now.
    pub(super) fn choose_again(&mut self, now: Time) {
        let next = self.outlook(now).0.choose();
        let over = self.is_over(next, now);
        if over || (self.quorate && !self.would_be_quorate(next)) {
            if !over && self.waits_for_device(next, now) {
                return;
            }
            // The layer above must know at once that it may not act; with whom, can wait.
            let me = NodeSet::one(self.me);
            // Others who would have this node need not hear of it.
            let quietly = over && self.choice.is_some();
            self.settle_on(me, quietly, now);
            if quietly && self.working().is_some() {
                self.judge(now);
            }
        } else {
            self.choose(next, now);
        }
    }

    /// Whether this node, which has left its ring for `next`, can no longer know that nobody acts
    /// without it: too few of those are heard now, or some have been in another ring meanwhile.
    pub(super) fn is_over(&self, next: NodeSet, now: Time) -> bool {
        if !self.quorate || self.register.has_device() || !self.would_be_quorate(next) {
            return false;
        }
        let fellows = self.roster.set(&self.circle.members);
        let moved = self.detector.moved(self.circle.id, fellows);
        let near = match self.takeover {
            Takeover::AfterExclusion => self.audible(now),
            // As in a ring that works, a member counts until its timeout expires, which removes it from `next`.
            Takeover::AfterTimeout | Takeover::AfterFencing => {
                self.audible(now) | ((fellows & next) - moved - self.restarted(&self.incarnations))
            }
        };
        let split = !moved.is_empty() && !self.would_be_quorate((fellows & near) - moved);
        split || !self.would_be_quorate((fellows | next) & near)
    }

    /// Whom this node hears well enough for its old view to rely on them.
    pub(super) fn audible(&self, now: Time) -> NodeSet {
        self.detector.near(SILENCE.min(self.config.timing.dead_after * 3 / 4), now)
    }

    /// Chooses these nodes as the next ring.
    pub(super) fn choose(&mut self, members: NodeSet, now: Time) {
        self.settle_on(members, false, now);
    }

    fn settle_on(&mut self, members: NodeSet, quietly: bool, now: Time) {
        if !invariant!(members.contains(self.me), "this node has chosen a ring without itself") {
            return self.fail();
        }
        let same = |choice: &Choice| choice.members == members;
        if !self.choice.as_ref().is_some_and(same) {
            let deadline = now + self.config.timing.consensus;
            let resend_at = now + self.config.timing.join;
            let awaits = Awaited::Agreement;
            self.choice = Some(Choice { members, resend_at, deadline, awaits });
            if !quietly {
                self.attempt += 1;
                self.say_choice(now);
            }
        }
        self.check_agreement(now);
    }

    /// Says that this node stays in its ring after all.
    pub(super) fn withdraw(&mut self, now: Time) {
        if self.choice.take().is_some() {
            self.attempt += 1;
            self.say_choice(now);
        }
    }

    fn say_choice(&mut self, now: Time) {
        let stays = self.roster.set(&self.circle.members);
        let chosen = self.choice.as_mut().map_or(stays, |choice| {
            choice.resend_at = now + self.config.timing.join;
            choice.members
        });
        let works = matches!(self.state, State::Operational);
        let join = Join {
            attempt: self.attempt,
            stance: if works { Stance::Proposes } else { Stance::Gathers },
            ring_seq: self.max_ring,
            leaving: false,
            procs: self.roster.nodes(self.roster.all()),
            failed: self.roster.nodes(self.roster.all() - chosen),
        };
        self.send(Target::All, &Packet::Join(join));
    }

    /// The last opinion of a node that goes: without itself.
    pub(super) fn farewell(&self) -> Packet {
        let me = self.config.me;
        Packet::Join(Join {
            attempt: self.attempt + 1,
            stance: Stance::Gathers,
            ring_seq: self.max_ring,
            leaving: true,
            procs: self.circle.members.clone(),
            failed: BTreeSet::from([me]),
        })
    }

    pub(super) fn on_join(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        join: &Join,
        now: Time,
    ) {
        let Some(place) = self.roster.place(from) else { return };
        let fellow = self.is_fellow(from, incarnation);
        let known = &self.opinions[place];
        let same_start = known.incarnation == incarnation;
        // Late packets, and what was said before the sender came into this ring.
        if (same_start && join.attempt < known.attempt)
            || (fellow && join.ring_seq < self.circle.id.seq)
        {
            return;
        }
        let news = !same_start || join.attempt > known.attempt;
        let active: BTreeSet<&NodeId> = join.procs.difference(&join.failed).collect();
        let chosen = self.roster.set(active.iter().copied());
        self.opinions[place] = Opinion {
            incarnation,
            attempt: join.attempt,
            at: Some(now),
            stance: join.stance,
            chosen,
            others: chosen.iter().count() != active.len(),
            ring_seq: join.ring_seq,
        };
        if join.leaving {
            self.on_farewell(from, fellow, now);
            return;
        }
        let left = join.stance != Stance::Proposes;
        match &self.state {
            State::Operational if fellow && left => self.gather(now),
            State::Operational | State::Gather(_) if news => self.judge(now),
            State::Operational | State::Gather(_) => self.check_agreement(now),
            State::Commit(_) | State::Recovery(_) => {
                let Some((ring, members)) = self.forming() else { return };
                // A member may be in the new ring already, and propose a larger one.
                let recovers = matches!(self.state, State::Recovery(_));
                if recovers && !left && join.ring_seq == ring.seq {
                    return;
                }
                // Who else knows of such a number has left this ring already, or can never enter it.
                let is_beyond = join.ring_seq >= ring.seq;
                if members.contains(place) && (is_beyond || (news && chosen != members)) {
                    self.abandon(now);
                }
            }
        }
    }

    fn on_farewell(&mut self, from: NodeId, is_fellow: bool, now: Time) {
        self.detector.gone(from);
        // A new daemon cannot announce the departure of its predecessor, which has crashed.
        if is_fellow {
            self.left.insert(from);
        }
        let concerned = match self.roster.place(from) {
            Some(place) => self.concerned().contains(place),
            None => false,
        };
        if matches!(self.state, State::Gather(_)) {
            self.choose_again(now);
        } else if concerned {
            self.gather(now);
        }
    }

    fn opinion_life(&self) -> Duration {
        self.config.timing.join * REPEATS_MISSED
    }

    /// Whether somebody who is to come has chosen the same already.
    pub(super) fn is_invited(&self, next: NodeSet, now: Time) -> bool {
        let newcomers = next - self.roster.set(&self.circle.members);
        newcomers.iter().any(|node| self.agrees(node, next, now))
    }

    fn agrees(&self, node: usize, members: NodeSet, now: Time) -> bool {
        let opinion = &self.opinions[node];
        // One that has started anew may have said something else before.
        let present = self.detector.incarnation(self.roster.node(node));
        present == Some(opinion.incarnation)
            && opinion.is_fresh(self.opinion_life(), now)
            && opinion.chosen == members
            && !opinion.others
    }

    /// For each node those it leaves out, having left its ring: maybe it only is the first to miss
    /// them.
    pub(super) fn doubts(&self, now: Time) -> Vec<NodeSet> {
        let life = self.opinion_life();
        let doubts = |opinion: &Opinion| {
            let gathers = opinion.stance != Stance::Proposes && opinion.is_fresh(life, now);
            if gathers { self.roster.all() - opinion.chosen } else { NodeSet::default() }
        };
        self.opinions.iter().map(doubts).collect()
    }

    /// The nodes with which this one will not be in the next ring, whatever they hear.
    pub(super) fn unwilling(&self) -> NodeSet {
        match &self.state {
            State::Gather(gather) => gather.unwilling,
            State::Operational | State::Commit(_) | State::Recovery(_) => NodeSet::default(),
        }
    }

    /// A ring is installed: what its members said before is settled.
    pub(super) fn settle_opinions(&mut self, members: NodeSet) {
        self.choice = None;
        self.merge_since = None;
        self.patient_until = Time::default();
        members.iter().for_each(|node| self.opinions[node].settle());
    }

    /// Repeats the own choice, and does not wait for ever for the others.
    pub(super) fn tick_choice(&mut self, now: Time) {
        let Some(choice) = &self.choice else { return };
        if now < choice.deadline {
            if now >= choice.resend_at {
                self.say_choice(now);
            }
            return;
        }
        let others = choice.members.without(self.me);
        let late: NodeSet = match choice.awaits {
            Awaited::Agreement => self.dissenters(choice.members, now),
            // This node is the one that cannot go along.
            Awaited::Disk => others,
            Awaited::Commit => others & choice.members.first().into_iter().collect(),
        };
        match &mut self.state {
            State::Gather(gather) => {
                gather.unwilling = gather.unwilling | late;
                self.choice = None;
                self.choose_again(now);
            }
            _ => {
                self.put_off(late, now);
                self.withdraw(now);
            }
        }
    }

    /// Those of the chosen members who keep them from an agreement.
    fn dissenters(&self, members: NodeSet, now: Time) -> NodeSet {
        let differs = |node: &usize| !self.agrees(*node, members, now);
        let differing: NodeSet = members.without(self.me).iter().filter(differs).collect();
        // Some may have stopped waiting for the others a moment earlier: they are not to blame.
        let is_ahead = |node: &usize| {
            let chosen = self.opinions[*node].chosen;
            chosen.contains(self.me) && chosen.within(members) && self.agrees(*node, chosen, now)
        };
        let blamed = differing - differing.iter().filter(is_ahead).collect();
        if blamed.is_empty() { differing } else { blamed }
    }

    /// The ring that was to be does not come about.
    pub(super) fn abandon(&mut self, now: Time) {
        self.put_off(self.concerned(), now);

        // A node that has just started may change its mind while it gets to know the others. Going on without it
        // would have it fenced, so the wait goes on; it does not begin anew.
        let is_early = matches!(self.state, State::Commit(_));
        self.gather_without(
            NodeSet::default(),
            if is_early { self.patient_until } else { now },
            now,
        );
    }

    /// Newcomers with whom no ring came about have to wait before they are let in again.
    ///
    /// Only a quorate ring counts that. A node without quorum also gets no answer from healthy nodes that are waiting for
    /// their quorum device, and would keep them out once it has joined them.
    pub(super) fn put_off(&mut self, nodes: NodeSet, now: Time) {
        if !self.quorate {
            return;
        }

        let newcomers = nodes - self.roster.set(&self.circle.members);
        for place in newcomers.iter() {
            self.detector.lost(self.roster.node(place), now);
        }
    }

    /// If all agree, forms the ring, or waits for the lowest member to do so. Who is forming one already
    /// stays with that: a second one would leave the others waiting in the first.
    pub(super) fn check_agreement(&mut self, now: Time) {
        let Some(choice) = self.choice.as_ref().filter(|_| self.forming().is_none()) else {
            return;
        };
        let members = choice.members;
        let others = members.without(self.me);
        let agreed = others.iter().all(|node| self.agrees(node, members, now));
        let known = others.iter().map(|node| self.opinions[node].ring_seq).max().unwrap_or(0);
        let seq = known.max(self.max_ring) + 1;
        let token = self.config.timing.token;
        // A node whose disk hangs must give up before the others do, who cannot know whom they wait for.
        let (awaits, limit) = match agreed {
            false => (Awaited::Agreement, None),
            true if self.may_use(seq) => (Awaited::Commit, Some(token)),
            true => (Awaited::Disk, Some(token * 3 / 4)),
        };
        if let Some(choice) = self.choice.as_mut().filter(|choice| choice.awaits != awaits) {
            choice.awaits = awaits;
            choice.deadline = limit.map_or(choice.deadline, |limit| now + limit);
        }
        if awaits != Awaited::Commit || members.first() != Some(self.me) {
            return;
        }
        self.max_ring = seq;
        let ring = RingId { seq, representative: self.config.me };
        let nodes = self.roster.nodes(members);
        let entries = nodes.iter().map(|node| CommitEntry { node: *node, filled: None });
        let mut commit = Commit { ring, hop: 0, entries: entries.collect() };
        self.fill(&mut commit);
        self.in_parts = self.is_large(&commit);
        if nodes.len() == 1 {
            self.recover(commit, now);
        } else {
            self.state = State::Commit(Forming::new(now));
            self.pass_commit(commit, now);
        }
    }

    /// Whether an agreement does not fit into a packet once everybody has written into it.
    fn is_large(&self, commit: &Commit) -> bool {
        let filled = commit.entries.iter().find_map(|entry| entry.filled);
        let entries = commit.entries.iter().map(|entry| CommitEntry { filled, ..entry.clone() });
        let full = Commit { ring: commit.ring, hop: 0, entries: entries.collect() };
        Packet::Commit(full).encode().len() > self.config.max_packet
    }

    /// The agreement has come to this node, which has chosen and waits for it.
    pub(super) fn accept_commit(&mut self, mut commit: Commit, now: Time) {
        let me = self.config.me;
        let mine = commit.entries.iter().find(|entry| entry.node == me);
        let open = mine.is_some_and(|entry| entry.filled.is_none());
        let lowest =
            commit.entries.first().is_some_and(|entry| entry.node == commit.ring.representative);
        if !open || !lowest || commit.ring.seq <= self.max_ring {
            return;
        }
        let nodes = || commit.entries.iter().map(|entry| entry.node);
        if !self.chosen().is_some_and(|chosen| same(&chosen, nodes())) {
            // The others should not wait for a ring that will not come about.
            if self.choice.is_none() {
                self.attempt += 1;
            }
            self.say_choice(now);
            return;
        }
        // The sender repeats it, should this be only a matter of the disk.
        if !self.may_use(commit.ring.seq) {
            return;
        }
        self.max_ring = commit.ring.seq;
        self.fill(&mut commit);
        self.state = State::Commit(Forming::new(now));
        self.pass_commit(commit, now);
    }

    /// Writes down what this node has, which must not change from here on.
    fn fill(&mut self, commit: &mut Commit) {
        // From here on the old ring is over for this node.
        self.circle.held = None;
        self.circle.resend = None;
        let members = commit.entries.iter().map(|entry| entry.node).collect();
        let filled = Filled {
            incarnation: self.config.incarnation,
            old_ring: self.circle.id,
            aru: self.circle.window.aru(),
            high: self.circle.window.high(),
            window: self.config.window,
            ballot: self.register.ballot(&members),
        };
        let mine = commit.entries.iter_mut().find(|entry| entry.node == self.config.me);
        if let Some(entry) = mine {
            entry.filled = Some(filled);
        }
    }
}
