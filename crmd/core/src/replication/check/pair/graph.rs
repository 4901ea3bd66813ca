//! The properties that are checked on the graph of all states.

use std::collections::BTreeSet;

use super::super::{Counterexample, Edge, Model, Space, explore};
use super::{Bounds, Pair, Step};

pub const RESET_CYCLE: &str = "a cycle of resets";
pub const NO_SERVICE: &str = "no way to serve";

/// Checks all properties in all states within the bounds. Returns the number of states.
pub fn check(first: Pair, bounds: Bounds) -> Result<usize, Counterexample<Step>> {
    let mut edges = Vec::new();
    let mut served = BTreeSet::from_iter(first.is_served().then_some(0));
    let mut attended = BTreeSet::from_iter(first.may_wait_for_operator().then_some(0));
    let space = explore(first.clone(), bounds, |edge, after| {
        edges.push(edge);
        served.extend(after.is_served().then_some(edge.to));
        attended.extend(after.may_wait_for_operator().then_some(edge.to));
    })?;

    find_reset_cycle(&first, bounds, &space, &edges)?;
    edges.retain(|edge| !matches!(edge.step, Step::Clearstate(_)) || attended.contains(&edge.from));
    find_dead_end(&space, &edges, served)?;
    Ok(space.states())
}

/// Whether the cluster takes this step by itself.
fn is_progress(step: Step) -> bool {
    use Step::{AgentConfirms, AgentOff, AgentOn, Meet, Miss, Vote, Wait};
    matches!(step, Miss(_) | Meet | Vote(_) | AgentOff(..) | AgentOn(..) | AgentConfirms(..) | Wait)
}

/// For each state, the edges that lead to it, as far as their steps are `allowed`.
fn incoming(
    space: &Space<Step>,
    edges: &[Edge<Step>],
    allowed: fn(Step) -> bool,
) -> Vec<Vec<Edge<Step>>> {
    let mut incoming = vec![Vec::new(); space.states()];
    edges.iter().filter(|edge| allowed(edge.step)).for_each(|edge| incoming[edge.to].push(*edge));
    incoming
}

/// For each state from which a goal can be reached, the first step of a shortest path there. The goals have none.
fn paths_to(
    incoming: &[Vec<Edge<Step>>],
    goals: BTreeSet<usize>,
) -> Vec<Option<Option<Edge<Step>>>> {
    let mut next = vec![None; incoming.len()];
    goals.iter().for_each(|goal| next[*goal] = Some(None));
    let mut queue = std::collections::VecDeque::from_iter(goals);
    while let Some(state) = queue.pop_front() {
        for edge in &incoming[state] {
            if next[edge.from].is_none() {
                next[edge.from] = Some(Some(*edge));
                queue.push_back(edge.from);
            }
        }
    }
    next
}

/// Looks for a reset that can repeat for ever, without a fault or a person.
fn find_reset_cycle(
    first: &Pair,
    bounds: Bounds,
    space: &Space<Step>,
    edges: &[Edge<Step>],
) -> Result<(), Counterexample<Step>> {
    let is_unattended = |step| is_progress(step) || matches!(step, Step::Start(_));
    let incoming = incoming(space, edges, is_unattended);
    for reset in edges.iter().filter(|edge| matches!(edge.step, Step::AgentOff(..))) {
        let next = paths_to(&incoming, [reset.from].into());
        if next[reset.to].is_none() {
            continue;
        }

        let cycle = std::iter::successors(Some(*reset), |edge| next[edge.to].flatten());
        let cycle: Vec<Step> = cycle.map(|edge| edge.step).collect();
        let path = space.path_to(reset.from);

        // The edges of a cycle may come from different states with the same summary. It is real if its reset recurs.
        let until_next_reset = [&path[..], &cycle, &[reset.step]].concat();
        if is_possible(first, bounds, &until_next_reset) {
            return Err(Counterexample { violation: format!("{RESET_CYCLE}: {cycle:?}"), path });
        }
        println!("merged states form a cycle that does not replay: {cycle:?} after {path:?}");
    }
    Ok(())
}

/// Whether the controllers can take these steps in one run, in which no states are merged.
fn is_possible(first: &Pair, bounds: Bounds, steps: &[Step]) -> bool {
    let mut pair = first.clone();
    for step in steps {
        if !pair.steps(bounds).contains(step) {
            return false;
        }
        pair.take(*step);
    }
    true
}

/// Looks for a state in which a daemon runs, and the service cannot be started without a repair of a node or
/// of the link. The operator does only what the status advises, and only where `edges` has that step.
fn find_dead_end(
    space: &Space<Step>,
    edges: &[Edge<Step>],
    served: BTreeSet<usize>,
) -> Result<(), Counterexample<Step>> {
    let needs_no_repair =
        |step| is_progress(step) || matches!(step, Step::Clearstate(_) | Step::WitnessReturns);
    match paths_to(&incoming(space, edges, needs_no_repair), served)
        .iter()
        .position(Option::is_none)
    {
        Some(state) => {
            Err(Counterexample { violation: NO_SERVICE.into(), path: space.path_to(state) })
        }
        None => Ok(()),
    }
}
