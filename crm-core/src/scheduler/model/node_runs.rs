//! A run-length encoded map from nodes to values.
//!
//! In a large cluster, a resource has the same score on nearly all nodes. Storing and changing a range of
//! nodes as one item keeps its cost proportional to the nodes that differ.

use std::ops::Range;

/// Consecutive nodes with one value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Run<T> {
    start: u32,
    end: u32,
    value: T,
}

/// Values by node index. Runs are sorted and not empty, and adjacent runs have different values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct NodeRuns<T>(Vec<Run<T>>);

impl<T> Default for NodeRuns<T> {
    fn default() -> NodeRuns<T> {
        NodeRuns(Vec::new())
    }
}

impl<T: Copy + PartialEq> NodeRuns<T> {
    pub(super) fn get(&self, node: u32) -> Option<&T> {
        let run = self.0.get(self.position(node))?;
        (run.start <= node).then_some(&run.value)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (Range<u32>, &T)> {
        self.0.iter().map(|run| (run.start..run.end, &run.value))
    }

    /// The first nodes of the range that have no value.
    pub(super) fn first_gap(&self, nodes: Range<u32>) -> Option<Range<u32>> {
        let mut gap = nodes;
        for run in &self.0[self.position(gap.start)..] {
            if run.start > gap.start {
                gap.end = gap.end.min(run.start);
                break;
            }
            gap.start = run.end;
        }
        (!gap.is_empty()).then_some(gap)
    }

    /// Sets the value of a range of nodes, which must not be empty.
    pub(super) fn put(&mut self, nodes: Range<u32>, value: T) {
        if self.0.last().is_none_or(|last| last.end <= nodes.start) {
            return self.push(nodes, value);
        }
        let (first, behind) = (self.split(nodes.start), self.split(nodes.end));
        let run = Run { start: nodes.start, end: nodes.end, value };
        if first == behind {
            self.0.insert(first, run);
        } else {
            self.0[first] = run;
            self.0.drain(first + 1..behind);
        }
        self.join(first + 1);
        self.join(first);
    }

    /// [`put`](Self::put) for nodes that come after all others.
    pub(super) fn push(&mut self, nodes: Range<u32>, value: T) {
        match self.0.last_mut() {
            Some(last) if last.end == nodes.start && last.value == value => last.end = nodes.end,
            _ => self.0.push(Run { start: nodes.start, end: nodes.end, value }),
        }
    }

    /// Changes the values that exist in a range of nodes, once per run.
    pub(super) fn change(&mut self, nodes: Range<u32>, mut how: impl FnMut(Range<u32>, &mut T)) {
        let (first, behind) = (self.split(nodes.start), self.split(nodes.end));
        for run in &mut self.0[first..behind] {
            how(run.start..run.end, &mut run.value);
        }
        self.0.dedup_by(|run, previous| {
            let same = previous.end == run.start && previous.value == run.value;
            if same {
                previous.end = run.end;
            }
            same
        });
    }

    /// The index of the run that contains the node, or else of the first one after it.
    fn position(&self, node: u32) -> usize {
        self.0.partition_point(|run| run.end <= node)
    }

    /// Splits the run that contains both this node and its predecessor. Returns the index of the first
    /// run that starts at or after the node.
    fn split(&mut self, node: u32) -> usize {
        let at = self.position(node);
        let Some(run) = self.0.get_mut(at).filter(|run| run.start < node) else { return at };
        let tail = Run { start: node, ..*run };
        run.end = node;
        self.0.insert(at + 1, tail);
        at + 1
    }

    /// Merges the run at this index into its predecessor, if it continues that run.
    fn join(&mut self, at: usize) {
        if at > 0
            && let Some([previous, run]) = self.0.get_mut(at - 1..=at)
            && previous.end == run.start
            && previous.value == run.value
        {
            previous.end = run.end;
            self.0.remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn runs_behave_like_an_array(
            steps in vec((any::<bool>(), 0..16_u32, 1..6_u32, 0..3_u8), 0..30)
        ) {
            let (mut runs, mut array) = (NodeRuns::default(), [None; 24]);
            for (put, start, length, value) in steps {
                let nodes = start..start + length;
                let is_free = |node: &u32| array[*node as usize].is_none();
                let free = nodes.clone().skip_while(|node| !is_free(node)).take_while(is_free);
                prop_assert!(runs.first_gap(nodes.clone()).into_iter().flatten().eq(free));
                let slots = &mut array[start as usize..nodes.end as usize];
                if put {
                    runs.put(nodes, value);
                    slots.fill(Some(value));
                } else {
                    runs.change(nodes, |_, old| *old = value.min(*old));
                    slots.iter_mut().flatten().for_each(|old| *old = value.min(*old));
                }
                for (node, slot) in (0..).zip(&array) {
                    prop_assert_eq!(runs.get(node), slot.as_ref());
                }
                let fewest = array.chunk_by(|a, b| a == b).filter(|run| run[0].is_some()).count();
                prop_assert_eq!(runs.iter().len(), fewest);
            }
        }
    }
}
