//! Exhaustive checks of small clusters, and the search that they share.
//!
//! [`log`] explores the replication protocol message by message, and [`pair`] explores whole controllers of two nodes.
//! `CHECK_MORE=1 cargo test --profile simulation -p crmd-core --lib replication::check` raises the bounds by that much.

mod log;
mod pair;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt::{self, Debug};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A state of a system. States with the same hash are explored only once.
trait Model: Clone + Hash {
    type Step: Copy + Debug;
    /// How much may happen.
    type Bounds: Copy;

    /// The steps that are possible in this state.
    fn steps(&self, bounds: Self::Bounds) -> Vec<Self::Step>;

    /// Takes a step, and panics if that violates a property.
    fn take(&mut self, step: Self::Step);
}

/// A step between two states, which are numbered in the order of their discovery. The first state is 0.
#[derive(Clone, Copy)]
struct Edge<S> {
    from: usize,
    step: S,
    to: usize,
}

/// The reachable states, each with the last step of a shortest path to it.
struct Space<S>(Vec<Option<Edge<S>>>);

impl<S: Copy> Space<S> {
    fn states(&self) -> usize {
        self.0.len()
    }

    fn path_to(&self, state: usize) -> Vec<S> {
        let backwards = std::iter::successors(self.0[state], |edge| self.0[edge.from]);
        let mut path: Vec<S> = backwards.map(|edge| edge.step).collect();
        path.reverse();
        path
    }
}

/// A violated property, and a shortest path to the violation.
struct Counterexample<S> {
    violation: String,
    path: Vec<S>,
}

impl<S: Debug> Debug for Counterexample<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} after {:?}", self.violation, self.path)
    }
}

fn fingerprint(state: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    state.hash(&mut hasher);
    hasher.finish()
}

/// Takes every step in every state within the bounds, breadth first. `visit` gets each step with the state after it.
fn explore<M: Model>(
    first: M,
    bounds: M::Bounds,
    mut visit: impl FnMut(Edge<M::Step>, &M),
) -> Result<Space<M::Step>, Counterexample<M::Step>> {
    let mut numbers = HashMap::from([(fingerprint(&first), 0)]);
    let mut space = Space(vec![None]);
    let mut frontier = vec![(first, 0)];
    while !frontier.is_empty() {
        for (state, from) in std::mem::take(&mut frontier) {
            for step in state.steps(bounds) {
                let mut after = state.clone();
                if let Err(panic) = catch_unwind(AssertUnwindSafe(|| after.take(step))) {
                    let text = panic.downcast_ref::<String>().map(String::as_str);
                    let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("a panic");
                    let path = [space.path_to(from), vec![step]].concat();
                    return Err(Counterexample { violation: text.into(), path });
                }
                match numbers.entry(fingerprint(&after)) {
                    Entry::Occupied(known) => visit(Edge { from, step, to: *known.get() }, &after),
                    Entry::Vacant(new) => {
                        let edge = Edge { from, step, to: *new.insert(space.states()) };
                        visit(edge, &after);
                        space.0.push(Some(edge));
                        frontier.push((after, edge.to));
                    }
                }
            }
        }
    }
    Ok(space)
}

/// By how much the bounds are raised.
fn more() -> u8 {
    std::env::var("CHECK_MORE").ok().and_then(|n| n.parse().ok()).unwrap_or(0)
}
