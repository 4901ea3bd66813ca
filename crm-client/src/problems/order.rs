//! The two orders of a list of problems: worst first for programs, and cause first for people.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::code::MEMBERSHIP;
use super::{Cause, Code, Problem, Severity};
use crate::describe::node_list;

/// Removes repetitions, and puts the worst first.
pub(super) fn worst_first(problems: &mut Vec<Problem>) {
    let mut seen = BTreeSet::new();
    problems.retain(|problem| seen.insert((Cause::of(problem), problem.text.clone())));
    problems.sort_by_key(|problem| Reverse(problem.severity));
}

/// One cause, as people are shown it.
#[derive(Debug)]
pub struct Entry<'a> {
    /// The cause.
    pub problem: &'a Problem,
    /// Further reports of the same fault, as from other nodes.
    pub repetitions: Vec<&'a Problem>,
    /// What follows from these.
    pub consequences: Vec<&'a Problem>,
}

impl<'a> Entry<'a> {
    fn new(problem: &'a Problem) -> Entry<'a> {
        Entry { problem, repetitions: Vec::new(), consequences: Vec::new() }
    }

    fn problems(&self) -> impl Iterator<Item = &'a Problem> {
        [self.problem].into_iter().chain(self.repetitions.iter().chain(&self.consequences).copied())
    }

    /// That of the worst of its problems.
    pub fn severity(&self) -> Severity {
        self.problems().map(|problem| problem.severity).fold(self.problem.severity, Severity::max)
    }

    /// What is wrong, and on which nodes.
    pub fn text(&self) -> String {
        let Some(first) = self.problem.occurrence.as_ref().filter(|_| !self.repetitions.is_empty())
        else {
            return self.problem.text.clone();
        };

        let others = self.repetitions.iter().filter_map(|problem| problem.occurrence.as_ref());
        let nodes: BTreeSet<&str> =
            others.chain([first]).map(|other| other.node.as_str()).collect();
        format!("{}: {}", node_list(nodes, ", "), first.statement)
    }
}

/// One entry for each cause, the worst first. Among equals, the loss of a node comes first.
pub fn entries(problems: &[Problem]) -> Vec<Entry<'_>> {
    let mut all: Vec<Entry<'_>> = Vec::new();
    let mut by_cause = BTreeMap::new();
    let mut by_statement = BTreeMap::new();
    let mut by_absent_node = BTreeMap::new();

    for root in problems.iter().filter(|problem| problem.cause.is_none()) {
        let position = match &root.occurrence {
            Some(occurrence) => *by_statement.entry(&occurrence.statement).or_insert(all.len()),
            // That a node is being fenced adds nothing to another report of its loss.
            None if root.code == Code::NodeUnclean => {
                by_absent_node.get(&root.subject).copied().unwrap_or(all.len())
            }
            None => all.len(),
        };
        if MEMBERSHIP.contains(&root.code) {
            by_absent_node.entry(&root.subject).or_insert(position);
        }
        by_cause.entry(Cause::of(root)).or_insert(position);

        match all.get_mut(position) {
            Some(entry) => entry.repetitions.push(root),
            None => all.push(Entry::new(root)),
        }
    }

    for problem in problems {
        let Some(cause) = &problem.cause else { continue };
        match by_cause.get(cause) {
            Some(&position) => all[position].consequences.push(problem),
            None => all.push(Entry::new(problem)),
        }
    }

    all.sort_by_key(|entry| Reverse((entry.severity(), MEMBERSHIP.contains(&entry.problem.code))));
    all
}

/// The problems in the order of their [`entries`]: each cause, followed by its consequences.
pub fn cause_first(problems: &[Problem]) -> Vec<&Problem> {
    entries(problems).iter().flat_map(Entry::problems).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_of_a_node_is_one_entry() {
        let all = [
            Problem::new(Code::FencingFailed, "n2", "n2 cannot be fenced", []),
            Problem::new(Code::NodeUnclean, "n2", "n2 is being fenced", []),
            Problem::new(Code::NodeUnclean, "n3", "n3 is being fenced", []),
        ];

        let texts: Vec<String> = entries(&all).iter().map(Entry::text).collect();
        assert_eq!(texts, ["n2 cannot be fenced", "n3 is being fenced"]);
        assert_eq!(cause_first(&all).len(), 3);
    }

    #[test]
    fn a_cause_precedes_its_consequences_and_nothing_is_listed_twice() {
        let problem = |code, subject| Problem::new(code, subject, subject, []);
        let offline = problem(Code::NodeOffline, "n2");
        let stopped =
            Problem { cause: Some(Cause::of(&offline)), ..problem(Code::ResourceStopped, "db") };
        let link = problem(Code::LinkDown, "n3");
        let mut all = vec![link.clone(), offline.clone(), stopped.clone(), link.clone()];

        worst_first(&mut all);

        assert_eq!(Vec::from_iter(&all), [&stopped, &link, &offline]);
        assert_eq!(cause_first(&all), [&offline, &stopped, &link]);
    }
}
