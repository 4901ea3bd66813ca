//! The health check: an assessment, completed with the replies to queries that are sent to every member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::scalar::step::Step;

use super::survey::{Silence, Silent, online, renew_readiness};
use super::{Assessment, Cause, Code, Problem, agents, assess_within, order, steps, units};
use crate::access::{Access, AccessError};
use crate::describe::node_list;

/// The result of a health check.
pub struct Examination {
    /// Its problems include those that the members have reported, and the checks that could not be made.
    pub assessment: Assessment,
    /// The [advice](super::advice) that follows from the members' replies.
    pub advice: Vec<Problem>,
    /// Information for the user that is not a problem.
    pub notes: Vec<String>,
}

/// One check, and the nodes on which it could not be made.
struct Gap {
    /// What should have been checked, in words.
    check: &'static str,
    silent: Silent,
}

/// The checks that could not be made, and the reason for the first of them.
struct Unchecked<'a> {
    checks: Vec<&'static str>,
    reason: &'a str,
}

impl<'a> Unchecked<'a> {
    fn because(reason: &'a str) -> Self {
        Unchecked { checks: Vec::new(), reason }
    }
}

impl Examination {
    /// Asks the members that are online in `earlier`. `budget` is the time for simulating a large cluster.
    ///
    /// # Errors
    /// The CIB cannot be read.
    pub fn new(
        earlier: &Assessment,
        access: &mut dyn Access,
        budget: Duration,
    ) -> Result<Examination, AccessError> {
        let without_readiness = renew_readiness(earlier, access).silent;
        let mut assessment = assess_within(&access.cib()?, access, budget)?;
        let units = units::survey(&assessment, access);
        let agents = agents::survey(&assessment, access);

        let has_all_units = units.silent.is_empty();
        let gaps = [
            Gap { check: "the requirements for a takeover", silent: without_readiness },
            Gap { check: "the systemd units", silent: units.silent },
            Gap { check: "the resource agents", silent: agents.silent },
        ];

        let mut notes = units.notes;
        let unchecked = report_gaps(&assessment, &gaps, &mut notes);

        // A member that has not answered would delay this query too.
        if unchecked.is_empty() {
            notes.extend(units::boot_note(&assessment, access));
        }

        // The replies are newer than the members' regular reports, and replace them if all members have replied.
        if has_all_units {
            assessment.problems.retain(|problem| problem.code != Code::UnitEnabled);
        }
        assessment.problems.extend([units.problems, agents.problems, unchecked].concat());
        order::worst_first(&mut assessment.problems);

        Ok(Examination { assessment, advice: units.advice, notes })
    }
}

/// Queries the members about their units and agents, and returns the problems that the assessment does not have yet.
/// Returns `None` if a member that supports the queries has not answered, or if the assessment is out of date.
pub fn survey_members(assessment: &Assessment, access: &mut dyn Access) -> Option<Vec<Problem>> {
    let units = units::survey(assessment, access);
    if units.is_overtaken {
        return None;
    }
    let agents = agents::survey(assessment, access);

    let mut silences = units.silent.keys().chain(agents.silent.keys());
    if silences.any(|silence| !matches!(silence, Silence::Unsupported(_))) {
        return None;
    }

    let mut problems = [units.problems, agents.problems].concat();
    problems.retain(|new| !assessment.problems.iter().any(|known| Cause::of(known).names(new)));
    Some(problems)
}

/// Returns one problem for each node that has failed to answer, and one for all checks that the user may not make. A
/// node that does not have a check, as a remote one, only gets an entry in `notes`.
fn report_gaps(assessment: &Assessment, gaps: &[Gap], notes: &mut Vec<String>) -> Vec<Problem> {
    let mut failed: BTreeMap<&str, Unchecked<'_>> = BTreeMap::new();
    let mut denied: Option<Unchecked<'_>> = None;

    for Gap { check, silent } in gaps {
        for (silence, nodes) in silent {
            match silence {
                Silence::Denied(reason) => {
                    let unchecked = denied.get_or_insert(Unchecked::because(reason));
                    unchecked.checks.push(check);
                }
                Silence::Failed(reason) => {
                    for node in nodes {
                        let unchecked = failed.entry(node).or_insert(Unchecked::because(reason));
                        unchecked.checks.push(check);
                    }
                }
                Silence::Unsupported(reason) => {
                    let nodes = node_list(nodes.iter().map(String::as_str), ", ");
                    notes.push(format!("{check} on {nodes} were not checked: {reason}"));
                }
            }
        }
    }

    // A node that has left or stalled meanwhile has a problem of its own.
    let online: BTreeSet<&str> = online(assessment).map(|node| &*node.name).collect();
    failed.retain(|node, _| online.contains(node));

    let mut problems = Vec::new();
    for (node, Unchecked { checks, reason }) in failed {
        let text = format!("{} on {node} were not checked: {reason}", checks.join(" and "));
        let search = Step::manual(format!("look for a hanging mount or an overload on {node}"));
        problems.push(Problem::new(
            Code::NodeNotChecked,
            node,
            text,
            [search, steps::log().on(node)],
        ));
    }

    if let Some(Unchecked { checks, reason }) = denied {
        let text = format!("{} were not checked: {reason}", checks.join(" and "));
        let work =
            "run the check on a member, as a user in the group haclient who may read the whole CIB";
        problems.push(Problem::new(Code::ChecksNotPermitted, "", text, [Step::manual(work)]));
    }
    problems
}
