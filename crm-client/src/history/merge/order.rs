//! Orders events by time, as far as that agrees with each recorder's order and with their causes.
//!
//! Those two can conflict. A node records a note when it sends it, and the others when it is delivered: then the asked
//! node's order counts. A member may learn of a cause after its effect: then the cause is moved.

use super::clocks::{Stamp, Time};
use super::identity::Distinct;

/// The slots in their order. The first history is the asked node's, and has the first slots in their order.
pub(super) fn sort(histories: &[Vec<Stamp>], distinct: &Distinct, times: &[Time]) -> Vec<usize> {
    let own = histories.first().map_or(0, Vec::len);
    let (mut recorded, mut causal) = (Precedence::new(times.len()), Precedence::new(times.len()));
    for (number, history) in histories.iter().enumerate() {
        let (mut previous, mut newest_own) = (None, 0);
        for &Stamp { slot, .. } in history {
            if number > 0 && slot < own && (slot < newest_own || distinct.is_repeated[slot]) {
                continue;
            }
            newest_own = if slot < own { slot } else { newest_own };
            if let Some(previous) = previous.replace(slot) {
                recorded.add(previous, slot);
            }
        }
    }
    for (slot, entry) in distinct.entries.iter().enumerate() {
        for cause in entry.event.causes.iter().filter_map(|id| distinct.slot_of(*id)) {
            causal.add(cause, slot);
            // No recorder has both, so the cause takes its own predecessors along.
            if !distinct.entries[cause].recorded_by.iter().any(|it| entry.recorded_by.contains(it))
            {
                recorded.add(cause, slot);
            }
        }
    }
    let mut by_time: Vec<usize> = (0..times.len()).collect();
    by_time.sort_by_key(|slot| times[*slot].ms);
    causal.arrange(recorded.arrange(by_time))
}

/// For each slot, a linked list of those that must precede it.
struct Precedence {
    first: Vec<Option<usize>>,
    /// A predecessor, and the next element of the list.
    elements: Vec<(usize, Option<usize>)>,
}

impl Precedence {
    fn new(slots: usize) -> Precedence {
        Precedence { first: vec![None; slots], elements: Vec::new() }
    }

    fn add(&mut self, earlier: usize, later: usize) {
        let next = self.first[later].replace(self.elements.len());
        self.elements.push((earlier, next));
    }

    /// Moves each slot's predecessors before it. A cycle is broken where it closes.
    fn arrange(mut self, preferred: Vec<usize>) -> Vec<usize> {
        let mut is_seen = vec![false; preferred.len()];
        let (mut arranged, mut path) = (Vec::with_capacity(preferred.len()), Vec::new());
        for start in preferred {
            if !std::mem::replace(&mut is_seen[start], true) {
                path.push(start);
            }
            while let Some(&slot) = path.last() {
                let Some(element) = self.first[slot] else {
                    arranged.extend(path.pop());
                    continue;
                };
                let (earlier, next) = self.elements[element];
                self.first[slot] = next;
                if !std::mem::replace(&mut is_seen[earlier], true) {
                    path.push(earlier);
                }
            }
        }
        arranged
    }
}
