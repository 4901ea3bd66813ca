//! The commit token of a large ring exceeds a packet. It then travels in parts, so that no path has to carry IP fragments.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::types::Incarnation;
use super::wire::{CommitEntry, CommitToken, Packet, Part};
use crate::group::{NodeId, RingId};

/// Whether a commit token will be larger than `limit` bytes once all members have entered their states.
pub(super) fn will_exceed(token: &CommitToken, limit: usize) -> bool {
    let sample_state = token.entries.iter().find_map(|entry| entry.state);

    let mut completed = token.clone();
    for entry in &mut completed.entries {
        entry.state = sample_state;
    }
    Packet::Commit(completed).encode().len() > limit
}

/// The packets that carry a commit token. None is larger than `limit` bytes, unless a single entry is.
pub(super) fn split(token: &CommitToken, limit: usize) -> Vec<Bytes> {
    for entries_per_part in (2..=token.entries.len()).rev() {
        let parts = encode_parts(token, entries_per_part);
        if parts.iter().all(|part| part.len() <= limit) {
            return parts;
        }
    }
    encode_parts(token, 1)
}

fn encode_parts(token: &CommitToken, entries_per_part: usize) -> Vec<Bytes> {
    let chunks = token.entries.chunks(entries_per_part);
    let count = chunks.len() as u8;
    let mut parts = Vec::new();

    for (index, entries) in (0..count).zip(chunks) {
        let token = CommitToken { entries: entries.to_vec(), ..*token };
        parts.push(Packet::Part(Part { index, count, token }).encode());
    }
    parts
}

/// Reassembles commit tokens, separately for each sender.
///
/// Ring sequence numbers increase only within one incarnation of one node. A node that has just started uses a number
/// far above those of the others, and if its ring is not formed, their commit tokens must still be accepted.
#[derive(Debug, Default)]
pub(super) struct Assemblies(BTreeMap<NodeId, (Incarnation, Assembly)>);

impl Assemblies {
    /// Adds a part, and returns the commit token if that completes it.
    pub(super) fn add(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        part: Part,
    ) -> Option<CommitToken> {
        let (known_incarnation, assembly) = self.0.entry(from).or_default();
        if *known_incarnation != incarnation {
            *known_incarnation = incarnation;
            *assembly = Assembly::default();
        }

        assembly.add(part)
    }
}

/// The parts of one sender's latest commit token.
#[derive(Debug, Default)]
struct Assembly {
    /// Its ring and `token_seq`.
    latest: Option<(RingId, u32)>,
    parts: Vec<Option<Vec<CommitEntry>>>,
}

impl Assembly {
    fn add(&mut self, part: Part) -> Option<CommitToken> {
        let CommitToken { ring, token_seq, entries } = part.token;
        let id = (ring, token_seq);
        let count = usize::from(part.count);

        if self.latest.is_some_and(|latest| latest > id) {
            return None;
        }
        if self.latest != Some(id) || self.parts.len() != count {
            self.latest = Some(id);
            self.parts = vec![None; count];
        }

        let slot = self.parts.get_mut(usize::from(part.index))?;
        *slot = Some(entries);
        if self.parts.iter().any(Option::is_none) {
            return None;
        }

        // A retransmitted token is reassembled again, because this node may not have been ready for the first copy.
        let parts = std::mem::take(&mut self.parts);
        let entries = parts.into_iter().flatten().flatten().collect();
        Some(CommitToken { ring, token_seq, entries })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit(token_seq: u32, nodes: u32) -> CommitToken {
        let ring = RingId { seq: 7, representative: NodeId(1) };
        let entries = (1..=nodes).map(|id| CommitEntry { node: NodeId(id), state: None });
        CommitToken { ring, token_seq, entries: entries.collect() }
    }

    fn parts(commit: &CommitToken) -> Vec<Part> {
        let read = |body: Bytes| match Packet::decode(body) {
            Ok(Packet::Part(part)) => part,
            other => panic!("{other:?}"),
        };
        split(commit, 100).into_iter().map(read).collect()
    }

    #[test]
    fn parts_fit_and_come_together_in_any_order() {
        let whole = commit(3, 128);
        assert!(split(&whole, 100).iter().all(|part| part.len() <= 100));
        let mut assembly = Assembly::default();
        let mut received = parts(&whole);
        received.reverse();
        let last = received.pop().unwrap();
        for part in received {
            assert_eq!(assembly.add(part.clone()), None);
            assert_eq!(assembly.add(part), None);
        }
        assert_eq!(assembly.add(last), Some(whole));
    }

    #[test]
    fn a_high_number_of_another_sender_or_start_hides_no_commit_token() {
        let low = commit(3, 40);
        let high = CommitToken { ring: RingId { seq: 1002, ..low.ring }, ..low.clone() };
        for (from, start) in [(2, 1), (1, 2)] {
            let mut all = Assemblies::default();
            let mut take = |from, start, commit: &CommitToken| {
                let add = |part| all.add(NodeId(from), Incarnation(start), part);
                parts(commit).into_iter().filter_map(add).last()
            };
            assert_eq!(take(1, 1, &high).as_ref(), Some(&high));
            assert_eq!(take(from, start, &low).as_ref(), Some(&low));
        }
    }

    #[test]
    fn parts_of_different_rounds_are_not_mixed() {
        let mut assembly = Assembly::default();
        for part in parts(&commit(3, 40)).into_iter().skip(1) {
            assert_eq!(assembly.add(part), None);
        }
        let newer = commit(4, 40);
        let found: Vec<CommitToken> =
            parts(&newer).into_iter().filter_map(|part| assembly.add(part)).collect();
        assert_eq!(found, [newer]);
        assert_eq!(assembly.add(parts(&commit(3, 40)).remove(0)), None);
    }
}
