//! An agreement of many nodes is larger than a packet: it travels in parts, so that no path has to
//! carry IP fragments.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::types::Incarnation;
use super::wire::{Commit, CommitEntry, Packet, Part};
use crate::group::{NodeId, RingId};

/// The packets that carry an agreement, none larger than `limit` if that is possible at all.
pub(super) fn split(commit: &Commit, limit: usize) -> Vec<Bytes> {
    let entries = commit.entries.len().max(1);
    for size in (1..=entries).rev() {
        let chunks = commit.entries.chunks(size);
        let count = chunks.len() as u8;
        let part = |(index, entries): (usize, &[CommitEntry])| {
            let entries = entries.to_vec();
            let commit = Commit { ring: commit.ring, hop: commit.hop, entries };
            Packet::Part(Part { index: index as u8, count, commit }).encode()
        };
        let parts: Vec<Bytes> = chunks.enumerate().map(part).collect();
        if size == 1 || parts.iter().all(|part| part.len() <= limit) {
            return parts;
        }
    }
    Vec::new()
}

/// Puts agreements together, those of each sender apart.
///
/// Only the agreements of one start of one node have rising numbers. A node that has just started offers a number far
/// above the others', and if its ring does not come about, theirs must still be heard.
#[derive(Debug, Default)]
pub(super) struct Assemblies(BTreeMap<NodeId, (Incarnation, Assembly)>);

impl Assemblies {
    /// Takes a part; the agreement, when it is complete.
    pub(super) fn add(&mut self, from: NodeId, start: Incarnation, part: Part) -> Option<Commit> {
        let (known, assembly) = self.0.entry(from).or_default();
        if std::mem::replace(known, start) != start {
            *assembly = Assembly::default();
        }
        assembly.add(part)
    }
}

/// Puts the parts of a sender's newest agreement together.
#[derive(Debug, Default)]
struct Assembly {
    newest: Option<(RingId, u32)>,
    parts: Vec<Option<Vec<CommitEntry>>>,
}

impl Assembly {
    fn add(&mut self, part: Part) -> Option<Commit> {
        let Part { index, count, commit: Commit { ring, hop, entries } } = part;
        if self.newest.is_some_and(|newest| newest > (ring, hop)) {
            return None;
        }
        if self.newest != Some((ring, hop)) || self.parts.len() != usize::from(count) {
            self.newest = Some((ring, hop));
            self.parts = vec![None; usize::from(count)];
        }
        *self.parts.get_mut(usize::from(index))? = Some(entries);
        if self.parts.iter().any(Option::is_none) {
            return None;
        }
        // A copy that comes again is put together again: its sender may not know that it arrived.
        let parts = std::mem::take(&mut self.parts);
        let entries = parts.into_iter().flatten().flatten().collect();
        Some(Commit { ring, hop, entries })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit(hop: u32, nodes: u32) -> Commit {
        let ring = RingId { seq: 7, representative: NodeId(1) };
        let entries = (1..=nodes).map(|id| CommitEntry { node: NodeId(id), filled: None });
        Commit { ring, hop, entries: entries.collect() }
    }

    fn parts(commit: &Commit) -> Vec<Part> {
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
    fn a_high_number_of_another_sender_or_start_hides_no_agreement() {
        let low = commit(3, 40);
        let high = Commit { ring: RingId { seq: 1002, ..low.ring }, ..low.clone() };
        for (from, start) in [(2, 1), (1, 2)] {
            let mut all = Assemblies::default();
            let mut take = |from, start, commit: &Commit| {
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
        let found: Vec<Commit> =
            parts(&newer).into_iter().filter_map(|part| assembly.add(part)).collect();
        assert_eq!(found, [newer]);
        assert_eq!(assembly.add(parts(&commit(3, 40)).remove(0)), None);
    }
}
