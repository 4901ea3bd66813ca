//! Asking the members for what only their machines know.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::legacy::topic::is_misunderstood;
use crm_api::proto::StateReply;
use crm_api::topic::{MAX_NAMES, Topic};
use crm_core::scheduler::model::{Discovery, Node, RscIx};
use serde::de::DeserializeOwned;

use super::{Assessment, Code, Problem, Scope};
use crate::access::{Access, AccessError};
use crate::describe::node_list;

/// The first release whose members check their readiness.
const FIRST_WITH_READINESS: (u32, u32) = (0, 4);
const PREDATES: &str = "its release predates this check";

/// What the nodes have reported.
#[derive(Debug, Default)]
pub struct Survey {
    pub(super) problems: Vec<Problem>,
    /// See [`advice`](super::advice).
    pub(super) advice: Vec<Problem>,
    /// What is worth knowing, and is no problem.
    pub notes: Vec<String>,
    pub(super) silent: Silent,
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
pub(super) fn online(it: &Assessment) -> impl Iterator<Item = &Node> {
    let hangs = |name: &str| {
        let mut own = it.problems.iter().filter(|problem| problem.is_about(Scope::Node, name));
        own.any(|problem| problem.code == Code::NodeUnresponsive)
    };
    it.cluster.nodes.iter().filter(move |n| n.online && !n.unclean && !n.pending && !hangs(&n.name))
}

/// Asks every online member about these names. Returns the replies by node and name.
pub(super) fn ask<T: DeserializeOwned>(
    it: &Assessment,
    access: &mut dyn Access,
    topic: fn(Vec<String>) -> Topic,
    names: &BTreeSet<&str>,
) -> (BTreeMap<String, BTreeMap<String, T>>, Silent) {
    let members = online(it).filter(|node| !node.is_remote());
    let nodes: Vec<String> = members.map(|node| node.name.to_string()).collect();
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    let (mut found, mut silent) = (BTreeMap::<String, BTreeMap<String, T>>::new(), Silent::new());
    // A query without nodes would go to all of them.
    for chunk in names.chunks(MAX_NAMES).filter(|_| !nodes.is_empty()) {
        let replies = access.query_nodes(&topic(chunk.to_vec()), &nodes).unwrap_or_else(|error| {
            silent.entry(error.into()).or_default().extend(nodes.iter().cloned());
            Vec::new()
        });
        for reply in replies {
            let why = match serde_json::from_slice::<BTreeMap<String, T>>(&reply.content) {
                Ok(answers) => {
                    found.entry(reply.node).or_default().extend(answers);
                    continue;
                }
                Err(_) if is_misunderstood(&reply) => Silence::Unsupported(PREDATES),
                Err(error) if reply.trouble.is_empty() => {
                    Silence::Failed(format!("invalid reply: {error}"))
                }
                Err(_) => Silence::Failed(reply.trouble),
            };
            silent.entry(why).or_default().insert(reply.node);
        }
    }
    (found, silent)
}

/// Where the cluster never probes a resource, a unit or agent of that name is independent of it.
pub(super) fn is_probed_on(it: &Assessment, rsc: RscIx, node: &str) -> bool {
    let plan = &it.schedule.plan;
    let Some((rsc, node)) = plan.resource(&it.cluster[rsc].id).zip(plan.node_named(node)) else {
        return true;
    };
    let allowed = &plan[rsc].allowed;
    let discovery = |node| allowed.get(node).map(|entry| entry.discovery);
    let is_exclusive = plan.node_order.iter().any(|&n| discovery(n) == Some(Discovery::Exclusive));
    match discovery(node) {
        Some(Discovery::Exclusive) => true,
        Some(Discovery::Never) => false,
        Some(Discovery::Always) | None => !is_exclusive,
    }
}

/// Has every online member repeat its readiness checks. The next assessment has their results. The notes name the members
/// that have not.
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
    let members = online(assessment).filter(|node| !node.is_remote());
    let nodes: Vec<String> = members.map(|node| node.name.to_string()).collect();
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

/// Older releases refuse an unknown query only in words, so their version has to tell that from a failure. A query also
/// needs the support of the local daemon.
pub(super) fn excuse_older_releases(silent: Silent, state: &StateReply) -> Silent {
    let is_older = |node: &str| {
        let member = state.members.iter().find(|member| member.name == node);
        member.is_some_and(|member| member.online && predates_readiness(&member.daemon_version))
    };

    let mut result = Silent::new();
    for (silence, nodes) in silent {
        for node in nodes {
            let silence = match silence {
                Silence::Failed(_) if is_older(&node) => Silence::Unsupported(PREDATES),
                Silence::Failed(_) if is_older(&state.local_node) => {
                    Silence::Unsupported("the release of this node's daemon predates this check")
                }
                _ => silence.clone(),
            };
            result.entry(silence).or_default().insert(node);
        }
    }
    result
}

/// The first release reports no version.
fn predates_readiness(version: &str) -> bool {
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().ok());
    let release = numbers.next().flatten().zip(numbers.next().flatten());
    version.is_empty() || release.is_some_and(|release| release < FIRST_WITH_READINESS)
}
