//! The conditions that agents report about resources that run.

use crm_api::proto::StateReply;
use crm_api::trouble::Trouble;
use crm_core::model::marks::{self, Kind};
use crm_core::model::status::history::base;
use crm_core::scalar::condition::{NO_ANSWER, PEER_UNREACHABLE, Severity, VOLUME_STALLED};
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::Cluster;
use schemars::JsonSchema;
use serde::Serialize;

use super::{Assessment, Code, Problem, steps};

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

fn code_of(severity: Severity) -> Code {
    match severity {
        Severity::Notice => Code::ConditionNotice,
        Severity::Warning => Code::ConditionWarning,
        Severity::Critical => Code::ConditionCritical,
    }
}

/// The problem for a trouble that is a condition. The cluster can know better than the agent what to do about it.
pub(super) fn problem(
    assessment: &Assessment,
    state: &StateReply,
    trouble: &Trouble,
) -> Option<Problem> {
    let Trouble::Condition { resource, node, severity, code, progress, text, advice, .. } = trouble
    else {
        return None;
    };

    let misses_peer = code == PEER_UNREACHABLE;
    let is_excused = misses_peer
        && *severity == Severity::Warning
        && are_peers_stopped(&assessment.cluster, resource, node);

    let steps = if misses_peer && let Some(peer) = stalled_node(state, resource) {
        vec![Step::manual(format!("the disk of {peer} has stalled; repair that first"))]
    } else if is_excused {
        vec![Step::inspect(format!("crm why {resource}"), "shows why no other instance runs")]
    } else if code == NO_ANSWER
        && let Some(steps) = after_useless_move(assessment, resource, node)
    {
        steps
    } else {
        steps::of_agent(advice)
    };

    let done = progress.map_or(String::new(), |percent| format!(", {percent}% done"));
    let line = format!("{resource} on {node}: {text} ({code}{done})");
    let severity = if is_excused { Severity::Notice } else { *severity };
    let problem = Problem::new(code_of(severity), resource, line, steps).with_nodes([node]);

    let condition = Condition {
        code: code.clone(),
        node: node.clone(),
        text: text.clone(),
        progress: *progress,
    };
    Some(Problem { condition: Some(condition), ..problem })
}

/// A primary drops a peer whose disk has stalled, and cannot tell that from a broken link. The peer can.
fn stalled_node(state: &StateReply, subject: &str) -> Option<String> {
    state.typed_troubles().into_iter().find_map(|trouble| match trouble {
        Trouble::Condition { resource, node, code, .. }
            if code == VOLUME_STALLED && base(&resource) == base(subject) =>
        {
            Some(node)
        }
        _ => None,
    })
}

/// An agent cannot tell a broken link from a peer that the cluster has stopped. The latter is either planned work, which must
/// not fail a health check, or a failure that has a problem of its own.
fn are_peers_stopped(cluster: &Cluster, resource: &str, reporter: &str) -> bool {
    let instances =
        || cluster.resources.iter().filter(|instance| *instance.xml_id == *base(resource));
    let mut hosts = instances().flat_map(|instance| &instance.active_on);

    // The peer of a single instance is outside the cluster.
    instances().count() > 1 && hosts.all(|&node| *cluster[node].name == *reporter)
}

/// The steps for a failed check, if the service has already been moved away from another node for that.
fn after_useless_move(assessment: &Assessment, resource: &str, host: &str) -> Option<Vec<Step>> {
    let mut moves = marks::all(&assessment.cib).into_iter().filter(|mark| mark.kind == Kind::Moved);
    let node = moves.find(|mark| mark.resource == resource && mark.node != host)?.node;

    let search = format!(
        "it has failed on {node} too, so it stays: look for a common cause, such as a backend or a new release"
    );
    let release = steps::cleanup(resource).which("lets it move again");
    Some(vec![Step::manual(search), release.provided(format!("{node} is repaired"))])
}
