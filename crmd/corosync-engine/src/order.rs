//! The messages of one view: reassembly, and the echo that exposes gaps.
//!
//! When a ring ends, Corosync skips the messages that no survivor has, delivers later ones, and only then reports the
//! change. Every frame therefore carries the count and digest of what its sender had received. A message is released once
//! such an echo covers it. Messages behind a gap arrive only while the next ring is installed, so no matching echo can
//! precede the change.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::BytesMut;
use crm_messaging::engine::MAX_MESSAGE;
use crm_messaging::group::{Event, NodeId};

use crate::Process;
use crate::wire::{Data, mix};

#[derive(Default)]
struct Member {
    /// The sequence number of its last frame with content.
    sequence: u64,
    /// The fragments of its unfinished message.
    partial: BytesMut,
    /// The highest count that it has echoed.
    echoed: u64,
}

/// What a frame was to the view.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Received {
    /// It belongs to another view, or its sender is no member.
    Foreign,
    /// It has no content, or not the sender's next.
    Echo,
    /// Its content was accepted.
    Content,
    /// It makes a message larger than any daemon sends.
    Oversized,
}

pub struct Order {
    id: u64,
    members: BTreeMap<Process, Member>,
    digest: u64,
    /// The number of frames that an echo has covered.
    confirmed: u64,
    /// The digest after each later frame.
    unconfirmed: VecDeque<u64>,
    /// Complete messages that no echo covers yet, with the count at which each ended.
    held: VecDeque<(u64, Event)>,
    /// Members that have announced a clean leave.
    left: BTreeSet<NodeId>,
}

impl Order {
    pub fn new(id: u64, members: impl Iterator<Item = Process>) -> Order {
        Order {
            id,
            members: members.map(|process| (process, Member::default())).collect(),
            digest: id,
            confirmed: 0,
            unconfirmed: VecDeque::new(),
            held: VecDeque::new(),
            left: BTreeSet::new(),
        }
    }

    pub fn contains(&self, process: Process) -> bool {
        self.members.contains_key(&process)
    }

    /// The number of frames received.
    pub fn count(&self) -> u64 {
        self.confirmed + self.unconfirmed.len() as u64
    }

    /// The count that an echo needs in order to release every message, if any is held.
    pub fn awaited_echo(&self) -> Option<u64> {
        self.held.back().map(|(count, _)| *count)
    }

    /// Whether a message of this node is held.
    pub fn holds_message_of(&self, node: NodeId) -> bool {
        self.held
            .iter()
            .any(|(_, event)| matches!(event, Event::Message { from, .. } if *from == node))
    }

    /// The number of frames that all other members are known to have received.
    pub fn received_by_all(&self, local: Process) -> u64 {
        let others = self.members.iter().filter(|(process, _)| **process != local);
        others.map(|(_, member)| member.echoed).min().unwrap_or(self.count())
    }

    /// A frame without content.
    pub fn echo(&self) -> Data {
        Data { view: self.id, count: self.count(), digest: self.digest, ..Data::default() }
    }

    /// Takes a frame with the hash `frame`, and passes the messages that it confirms to `release`.
    pub fn receive(
        &mut self,
        from: Process,
        data: Data,
        frame: u64,
        mut release: impl FnMut(Event),
    ) -> Received {
        let Some(member) = self.members.get_mut(&from).filter(|_| data.view == self.id) else {
            return Received::Foreign;
        };
        member.echoed = member.echoed.max(data.count);
        let covered = usize::try_from(data.count.saturating_sub(self.confirmed)).unwrap_or(0);
        if covered > 0 && self.unconfirmed.get(covered - 1) == Some(&data.digest) {
            self.unconfirmed.drain(..covered);
            self.confirmed = data.count;
            while let Some((_, event)) = self.held.pop_front_if(|(count, _)| *count <= data.count) {
                release(event);
            }
        }
        self.digest = mix(self.digest, frame);
        self.unconfirmed.push_back(self.digest);
        if data.sequence != member.sequence + 1 {
            return Received::Echo;
        }
        member.sequence = data.sequence;
        let count = self.confirmed + self.unconfirmed.len() as u64;
        for piece in data.pieces {
            if member.partial.len() + piece.data.len() > MAX_MESSAGE {
                return Received::Oversized;
            }
            let data = if member.partial.is_empty() && !piece.continues {
                piece.data
            } else {
                member.partial.extend_from_slice(&piece.data);
                if piece.continues {
                    continue;
                }
                std::mem::take(&mut member.partial).freeze()
            };
            self.held.push_back((count, Event::Message { from: from.node, data }));
        }
        self.left.extend(data.leaves.then_some(from.node));
        Received::Content
    }

    /// Ends the view. Unconfirmed messages may lie behind a gap, so they follow [`Event::Gap`]. Returns a digest that is
    /// equal for members that have released the same, and the members that have left.
    pub fn close(self, release: impl FnMut(Event)) -> (u64, BTreeSet<NodeId>) {
        let gap = (!self.held.is_empty()).then_some(Event::Gap);
        gap.into_iter().chain(self.held.into_iter().map(|(_, event)| event)).for_each(release);
        (mix(self.digest, self.confirmed) | 1, self.left)
    }
}
