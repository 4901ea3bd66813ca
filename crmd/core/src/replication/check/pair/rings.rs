//! The ring and the witness. A ring that lacks a member orders nothing, until it has missed that member or met it again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use bytes::Bytes;
use crm_messaging::group::{Departure, NodeId, RingId, Silence, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::quorum::{self, Ballot, QuorumConfig};

use super::{Bug, DISGUISED_RESTART, N1, N2, NODES, Pair, SERVICE, Step};
use crate::controller::{Input, wire};

/// One daemon's part in the ring.
#[derive(Clone)]
pub struct Ring {
    pub view: View,
    ballot: Ballot,
    pub unsent: VecDeque<Bytes>,
}

impl Ring {
    pub fn new(node: NodeId, config: QuorumConfig) -> Ring {
        let view = View {
            ring: RingId { seq: 0, representative: node },
            members: BTreeSet::new(),
            joined: BTreeSet::new(),
            departed: Vec::new(),
            quorate: false,
            votes: 0,
            expected_votes: 0,
        };
        Ring { view, ballot: Ballot { votes: 1, config, seen_all: false }, unsent: VecDeque::new() }
    }
}

impl Hash for Ring {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let waits = self.ballot.config.wait_for_all && !self.ballot.seen_all;
        (&self.view.members, self.view.quorate, waits).hash(state);
        let unsent = self.unsent.iter().filter_map(|data| wire::decode(data.clone()));
        unsent
            .filter(|body| !matches!(body, Body::Note(_)))
            .for_each(|body| std::mem::discriminant(&body).hash(state));
    }
}

impl Pair {
    fn view(&self, node: NodeId) -> Option<&View> {
        Some(&self.host(node).process.as_ref()?.ring.view)
    }

    /// Whether both daemons are in one ring, even if its link is cut.
    pub(super) fn share_ring(&self) -> bool {
        self.view(N1).zip(self.view(N2)).is_some_and(|(one, other)| one.ring == other.ring)
    }

    pub(super) fn are_together(&self) -> bool {
        self.share_ring() && !self.is_cut
    }

    fn is_stalled(&self, node: NodeId) -> bool {
        self.view(node).is_some_and(|view| view.members.len() == 2) && !self.are_together()
    }

    pub(super) fn ring_steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for node in NODES {
            let lacks_vote = self.view(node).is_some_and(|view| !view.quorate);
            if self.is_stalled(node) {
                steps.push(Step::Miss(node));
            } else if lacks_vote && self.may_get_vote(node) {
                steps.push(Step::Vote(node));
            }
        }
        if NODES.iter().all(|node| self.view(*node).is_some()) && !self.is_cut && !self.share_ring()
        {
            steps.push(Step::Meet);
        }
        steps
    }

    /// Forms a ring of these members. `how` is the way in which any other member of their old rings has departed.
    pub(super) fn form(&mut self, members: &[NodeId], how: Departure) {
        let seq = members.iter().map(|node| self.host(*node).last_ring).max().unwrap() + 1;
        let ballots: BTreeMap<NodeId, Ballot> =
            members.iter().map(|node| (*node, self.process(*node).ring.ballot)).collect();
        let mut verdict = quorum::count(&ballots);
        if self.setup.has_witness {
            // The vote stays with its holder. A new daemon forms its first ring before it has reached the witness.
            self.vote = match members {
                [node]
                    if self.has_witness() && !self.process(*node).ring.view.members.is_empty() =>
                {
                    self.vote.or(Some(*node))
                }
                [_] => self.vote,
                _ => None,
            };
            let has_vote =
                self.has_witness() && (members.len() == 2 || self.vote == Some(members[0]));
            verdict.votes = u32::try_from(members.len()).unwrap() + u32::from(has_vote);
            verdict.quorate = verdict.votes >= 2;
            verdict.expected_votes = 3;
        }
        for &node in members {
            let before = &self.process(node).ring.view.members;
            let departed: Vec<_> =
                before.iter().filter(|it| **it != node).map(|it| (*it, how)).collect();
            let view = View {
                ring: RingId { seq, representative: members[0] },
                members: members.iter().copied().collect(),
                joined: members
                    .iter()
                    .copied()
                    .filter(|it| *it != node || before.is_empty())
                    .collect(),
                departed,
                quorate: verdict.quorate,
                votes: verdict.votes,
                expected_votes: verdict.expected_votes,
            };
            for &(lost, _) in
                view.departed.iter().filter(|it| it.1 == Departure::Lost && members.len() == 1)
            {
                let (length, timeout) = (Duration::ZERO, Duration::ZERO);
                let began = Silence::Began { node: lost, length, timeout };
                self.post(node, Input::Silence(began));
            }
            self.host_mut(node).last_ring = seq;
            let ring = &mut self.process_mut(node).ring;
            (ring.view, ring.ballot.seen_all) = (view.clone(), verdict.seen_all);
            self.post(node, Input::View(view));
        }
        if members.len() == 2 {
            self.note_meeting();
        }
    }

    pub(super) fn stop_waiting(&mut self, node: NodeId) {
        let ballot = &mut self.process_mut(node).ring.ballot;
        if !std::mem::replace(&mut ballot.seen_all, true) && ballot.config.wait_for_all {
            self.form(&[node], Departure::Lost);
        }
    }

    pub(super) fn send(&mut self, node: NodeId, mut message: Bytes) {
        if self.setup.bug == Some(Bug::ServiceIsNotReported)
            && let Some(Body::Hello(mut hello)) = wire::decode(message.clone())
        {
            hello.activity = None;
            hello.copy.iter_mut().for_each(|copy| copy.served_at_ms = 0);
            message = wire::encode(Body::Hello(hello));
        }

        if self.setup.bug == Some(Bug::BranchIsLost)
            && let Some(Body::Rejoin(rejoin)) = wire::decode(message.clone())
            && rejoin.branch.is_some()
        {
            return;
        }

        if self.setup.bug == Some(Bug::RestartIsNotRecognized)
            && let Some(Body::Commit(mut commit)) = wire::decode(message.clone())
        {
            let id = format!("cli-restart-{SERVICE}");
            commit.patch = commit.patch.replace(DISGUISED_RESTART, &id);
            message = wire::encode(Body::Commit(commit));
        }

        self.process_mut(node).ring.unsent.push_back(message);
    }

    /// Delivers one message to all members of its sender's ring, if there is one to deliver.
    pub(super) fn order_message(&mut self) -> bool {
        for from in NODES {
            if self.view(from).is_none() || self.is_stalled(from) {
                continue;
            }
            let ring = &mut self.process_mut(from).ring;
            let Some(data) = ring.unsent.pop_front() else { continue };
            for node in ring.view.members.clone() {
                self.post(node, Input::Message { from, data: data.clone() });
            }
            return true;
        }
        false
    }
}
