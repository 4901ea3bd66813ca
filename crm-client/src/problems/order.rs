//! The two orders of a list of problems: worst first for programs, and cause first for people.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::code::MEMBERSHIP;
use super::{Cause, Problem};

/// Removes repetitions, and puts the worst first.
pub(super) fn worst_first(problems: &mut Vec<Problem>) {
    let mut seen = BTreeSet::new();
    problems.retain(|problem| seen.insert((Cause::of(problem), problem.text.clone())));
    problems.sort_by_key(|problem| Reverse(problem.severity));
}

/// Each cause, followed by its consequences. A cause ranks as high as the worst of them. Among equals, the loss of a node comes first.
pub fn cause_first(problems: &[Problem]) -> Vec<&Problem> {
    let mut groups: Vec<Vec<&Problem>> = Vec::new();
    let mut positions = BTreeMap::new();
    for root in problems.iter().filter(|problem| problem.cause.is_none()) {
        positions.entry(Cause::of(root)).or_insert(groups.len());
        groups.push(vec![root]);
    }

    for problem in problems {
        let Some(cause) = &problem.cause else { continue };
        match positions.get(cause) {
            Some(&position) => groups[position].push(problem),
            None => groups.push(vec![problem]),
        }
    }

    groups.sort_by_key(|group| {
        let worst = group.iter().map(|problem| problem.severity).max();
        let is_loss = group.first().is_some_and(|root| MEMBERSHIP.contains(&root.code));
        Reverse((worst, is_loss))
    });
    groups.concat()
}

#[cfg(test)]
mod tests {
    use super::super::Code;
    use super::*;

    #[test]
    fn a_cause_precedes_its_consequences_and_nothing_is_listed_twice() {
        let problem = |code, subject| Problem::new(code, subject, subject, "");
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
