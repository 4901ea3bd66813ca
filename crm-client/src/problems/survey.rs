//! Queries the members for facts that are not in the CIB, such as the state of their systemd units and agents.
//!
//! A node that gives no usable reply is *silent*. The reason, a [`Silence`], decides whether that is a problem.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::topic::{MAX_NAMES, Topic};
use crm_core::scheduler::model::{Discovery, Node, RscIx};
use serde::de::DeserializeOwned;

use super::{Assessment, Code, Problem, Scope};
use crate::access::{Access, AccessError};
use crate::describe::node_list;

/// What the nodes have reported.
#[derive(Debug, Default)]
pub struct Survey {
    pub(super) problems: Vec<Problem>,
    /// See [`advice`](super::advice).
    pub(super) advice: Vec<Problem>,
    /// Information for the user that is not a problem.
    pub notes: Vec<String>,
    /// The nodes that could not be checked.
    pub(super) silent: Silent,
    /// The cluster has changed meanwhile, so the problems omit the units that run where they should not.
    pub(super) is_overtaken: bool,
}

/// Why a node has not been checked.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Silence {
    /// The user may not ask.
    Denied(String),
    /// The node does not have this check.
    Unsupported(&'static str),
    /// The node should have answered.
    Failed(String),
}

impl Silence {
    fn reason(&self) -> &str {
        match self {
            Silence::Denied(reason) | Silence::Failed(reason) => reason,
            Silence::Unsupported(reason) => reason,
        }
    }
}

impl From<AccessError> for Silence {
    fn from(error: AccessError) -> Silence {
        match error {
            AccessError::Denied(_) => Silence::Denied(error.to_string()),
            _ => Silence::Failed(error.to_string()),
        }
    }
}

/// Nodes by the reason for which they have not been checked.
pub(super) type Silent = BTreeMap<Silence, BTreeSet<String>>;

/// The nodes that can be expected to reply.
pub(super) fn online(assessment: &Assessment) -> impl Iterator<Item = &Node> {
    assessment.cluster.nodes.iter().filter(move |node| {
        node.online && !node.unclean && !node.pending && !is_unresponsive(assessment, &node.name)
    })
}

fn is_unresponsive(assessment: &Assessment, node: &str) -> bool {
    let mut problems = assessment.problems.iter();
    problems.any(|problem| {
        problem.code == Code::NodeUnresponsive && problem.is_about(Scope::Node, node)
    })
}

/// The names of the [`online`] nodes, without the remote ones.
fn online_members(assessment: &Assessment) -> Vec<String> {
    let members = online(assessment).filter(|node| !node.is_remote());
    members.map(|node| node.name.to_string()).collect()
}

/// Sends a query about `names` to every online member. Returns the answers by node and name, and the silent nodes.
pub(super) fn ask<T: DeserializeOwned>(
    assessment: &Assessment,
    access: &mut dyn Access,
    topic: fn(Vec<String>) -> Topic,
    names: &BTreeSet<&str>,
) -> (BTreeMap<String, BTreeMap<String, T>>, Silent) {
    let mut answers: BTreeMap<String, BTreeMap<String, T>> = BTreeMap::new();
    let mut silent = Silent::new();

    // A query without nodes would go to all of them.
    let nodes = online_members(assessment);
    if nodes.is_empty() {
        return (answers, silent);
    }

    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    for chunk in names.chunks(MAX_NAMES) {
        let replies = match access.query_nodes(&topic(chunk.to_vec()), &nodes) {
            Ok(replies) => replies,
            Err(error) => {
                silent.entry(error.into()).or_default().extend(nodes.iter().cloned());
                continue;
            }
        };

        for reply in replies {
            match serde_json::from_slice::<BTreeMap<String, T>>(&reply.content) {
                Ok(by_name) => answers.entry(reply.node).or_default().extend(by_name),
                Err(error) => {
                    let silence = if reply.trouble.is_empty() {
                        Silence::Failed(format!("invalid reply: {error}"))
                    } else {
                        Silence::Failed(reply.trouble)
                    };
                    silent.entry(silence).or_default().insert(reply.node);
                }
            }
        }
    }

    (answers, silent)
}

/// Whether `resource-discovery` lets the cluster probe a resource on a node. If not, a unit or agent of that name on
/// the node has nothing to do with the resource.
pub(super) fn is_probed_on(assessment: &Assessment, rsc: RscIx, node: &str) -> bool {
    let plan = &assessment.schedule.plan;
    let Some(rsc) = plan.resource(&assessment.cluster[rsc].id) else { return true };
    let Some(node) = plan.node_named(node) else { return true };

    let allowed = &plan[rsc].allowed;
    let discovery_on = |node| allowed.get(node).map(|entry| entry.discovery);
    let has_exclusive_node =
        plan.node_order.iter().any(|&other| discovery_on(other) == Some(Discovery::Exclusive));

    match discovery_on(node) {
        Some(Discovery::Exclusive) => true,
        Some(Discovery::Never) => false,
        Some(Discovery::Always) | None => !has_exclusive_node,
    }
}

/// Makes every online member repeat its readiness checks, so that the next assessment has fresh results. The notes of
/// the survey name the members that did not repeat them.
pub fn renew_readiness(assessment: &Assessment, access: &mut dyn Access) -> Survey {
    let silent = ask_for_readiness(assessment, access);

    let mut notes = Vec::new();
    for (silence, nodes) in &silent {
        let nodes = node_list(nodes.iter().map(String::as_str), ", ");
        notes.push(format!(
            "the readiness checks on {nodes} were not repeated: {}",
            silence.reason()
        ));
    }
    Survey { notes, silent, ..Survey::default() }
}

fn ask_for_readiness(assessment: &Assessment, access: &mut dyn Access) -> Silent {
    let nodes = online_members(assessment);
    let mut silent = Silent::new();
    if !access.is_live() || nodes.is_empty() {
        return silent;
    }

    match access.query_nodes(&Topic::Readiness, &nodes) {
        Ok(replies) => {
            for reply in replies.into_iter().filter(|reply| !reply.trouble.is_empty()) {
                silent.entry(Silence::Failed(reply.trouble)).or_default().insert(reply.node);
            }
        }
        Err(error) => silent.entry(error.into()).or_default().extend(nodes),
    }
    silent
}
