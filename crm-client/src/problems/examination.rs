//! The health check: an assessment, completed with what the members have to be asked for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::survey::{Silence, Silent, excuse_older_releases, online, renew_readiness};
use super::{Assessment, Cause, Code, Problem, agents, assess_within, order, units};
use crate::access::{Access, AccessError};
use crate::describe::node_list;

/// The result of a health check.
pub struct Examination {
    /// Its problems include those that the members have reported, and the checks that could not be made.
    pub assessment: Assessment,
    /// The [advice](super::advice) that follows from the members' replies.
    pub advice: Vec<Problem>,
    /// What is worth knowing, and is no problem.
    pub notes: Vec<String>,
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
        let mut gaps = [
            ("the requirements for a takeover", without_readiness),
            ("the systemd units", units.silent),
            ("the resource agents", agents.silent),
        ];
        if gaps.iter().any(|(_, silent)| !silent.is_empty())
            && let Ok(state) = access.state(None)
        {
            gaps = gaps.map(|(what, silent)| (what, excuse_older_releases(silent, &state)));
        }
        let mut notes = units.notes;
        let unchecked = report_gaps(&assessment, &gaps, &mut notes);

        // The replies are newer than the members' regular reports.
        if has_all_units {
            assessment.problems.retain(|problem| problem.code != Code::UnitEnabled);
        }
        assessment.problems.extend([units.problems, agents.problems, unchecked].concat());
        order::worst_first(&mut assessment.problems);

        Ok(Examination { assessment, advice: units.advice, notes })
    }
}

/// The problems with units and agents that an assessment lacks, because the members have to be asked for them. None if
/// one has failed to answer.
pub fn survey_members(assessment: &Assessment, access: &mut dyn Access) -> Option<Vec<Problem>> {
    let units = units::survey(assessment, access);
    let agents = agents::survey(assessment, access);

    let state = access.state(None).ok()?;
    let silent = [units.silent, agents.silent].map(|silent| excuse_older_releases(silent, &state));
    let mut silences = silent.iter().flat_map(Silent::keys);
    if silences.any(|silence| !matches!(silence, Silence::Unsupported(_))) {
        return None;
    }

    let mut problems = [units.problems, agents.problems].concat();
    problems.retain(|new| !assessment.problems.iter().any(|known| Cause::of(known).names(new)));
    Some(problems)
}

/// One problem for each node that has failed to answer, and one for all that the user may not ask. A node that does not
/// have a check gets a note.
fn report_gaps(
    assessment: &Assessment,
    gaps: &[(&str, Silent)],
    notes: &mut Vec<String>,
) -> Vec<Problem> {
    let mut failed: BTreeMap<&str, (Vec<&str>, &str)> = BTreeMap::new();
    let mut denied: Option<(Vec<&str>, &str)> = None;
    for (what, silent) in gaps {
        for (silence, nodes) in silent {
            match silence {
                Silence::Denied(why) => denied.get_or_insert((Vec::new(), why)).0.push(what),
                Silence::Failed(why) => {
                    for node in nodes {
                        failed.entry(node).or_insert((Vec::new(), why)).0.push(what);
                    }
                }
                Silence::Unsupported(why) => {
                    let nodes = node_list(nodes.iter().map(String::as_str), ", ");
                    notes.push(format!("{what} on {nodes} were not checked: {why}"));
                }
            }
        }
    }

    // A node that has left or stalled meanwhile has a problem of its own.
    let online: BTreeSet<&str> = online(assessment).map(|node| &*node.name).collect();
    failed.retain(|node, _| online.contains(node));

    let mut problems = Vec::new();
    for (node, (checks, why)) in failed {
        let text = format!("{} on {node} were not checked: {why}", checks.join(" and "));
        let help = format!(
            "look for a hanging mount or an overload on {node}; 'crm corosync log' there shows the daemon's log"
        );
        problems.push(Problem::new(Code::NodeNotChecked, node, text, help));
    }
    if let Some((checks, why)) = denied {
        let text = format!("{} were not checked: {why}", checks.join(" and "));
        let help =
            "run the check on a member, as a user in the group haclient who may read the whole CIB";
        problems.push(Problem::new(Code::ChecksNotPermitted, "", text, help));
    }
    problems
}
