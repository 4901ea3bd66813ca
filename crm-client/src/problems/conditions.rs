//! The conditions that agents report about resources that run.

use std::collections::BTreeMap;

use crm_api::trouble::Trouble;
use crm_core::model::status::history::base;
use crm_core::scalar::condition::{PEER_UNREACHABLE, Severity, VOLUME_STALLED};
use crm_core::scheduler::model::Cluster;
use schemars::JsonSchema;
use serde::Serialize;

use super::{Code, Problem};

/// What a condition has beyond other problems.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ProblemCondition")]
pub struct Condition {
    /// The agent's name for it.
    pub code: String,
    /// The node whose monitor reports it.
    pub node: String,
    /// The agent's own words.
    pub text: String,
    /// How much of a repair is done, in percent.
    pub progress: Option<u8>,
}

pub(super) fn code_of(severity: Severity) -> Code {
    match severity {
        Severity::Notice => Code::ConditionNotice,
        Severity::Warning => Code::ConditionWarning,
        Severity::Critical => Code::ConditionCritical,
    }
}

/// Adds the details to the problem of a condition. Others stay as they are.
pub(super) fn with_details(problem: Problem, trouble: Trouble) -> Problem {
    let Trouble::Condition { resource, node, code, progress, text, .. } = trouble else {
        return problem;
    };
    let done = progress.map_or(String::new(), |percent| format!(", {percent}% done"));
    let line = format!("{resource} on {node}: {text} ({code}{done})");
    Problem { text: line, condition: Some(Condition { code, node, text, progress }), ..problem }
}

/// A primary drops a peer whose disk has stalled, and cannot tell that from a broken link. The peer can.
pub(super) fn blame_stalled_disks(all: &mut [Problem]) {
    let reporter = |problem: &Problem, code: &str| {
        let condition = problem.condition.as_ref().filter(|condition| condition.code == code)?;
        Some((base(problem.subject.as_deref()?).to_owned(), condition.node.clone()))
    };
    let stalled: BTreeMap<String, String> =
        all.iter().filter_map(|problem| reporter(problem, VOLUME_STALLED)).collect();

    for problem in all {
        if let Some((resource, _)) = reporter(problem, PEER_UNREACHABLE)
            && let Some(node) = stalled.get(&resource)
        {
            problem.help = format!("the disk of {node} has stalled; repair that first");
        }
    }
}

/// An agent cannot tell a broken link from a peer that the cluster has stopped. The latter is either planned work, which must
/// not fail a health check, or a failure that has a problem of its own.
pub(super) fn excuse_stopped_peers(cluster: &Cluster, all: &mut [Problem]) {
    for problem in all.iter_mut().filter(|problem| problem.code == Code::ConditionWarning) {
        let condition = problem.condition.as_ref().filter(|it| it.code == PEER_UNREACHABLE);
        let Some((condition, name)) = condition.zip(problem.subject.as_deref()) else { continue };
        let instances = || cluster.resources.iter().filter(|it| *it.xml_id == *base(name));
        let mut places = instances().flat_map(|it| &it.active_on);
        // The peer of a single instance is outside the cluster.
        if instances().count() > 1 && places.all(|&node| *cluster[node].name == *condition.node) {
            problem.code = Code::ConditionNotice;
            problem.severity = problem.code.severity();
            problem.help = format!("no other instance runs; 'crm why {name}' shows the reason");
        }
    }
}
