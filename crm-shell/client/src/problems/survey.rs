//! Asking the members for what only their machines know.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::legacy::topic::is_misunderstood;
use crm_api::topic::{MAX_NAMES, Topic};
use crm_core::scheduler::model::{Discovery, Node, RscIx};
use serde::de::DeserializeOwned;

use super::{Assessment, Code, Problem, Scope};
use crate::access::Access;
use crate::describe::node_list;

/// What the nodes have reported.
#[derive(Debug, Default)]
pub struct Survey {
    /// The problems.
    pub problems: Vec<Problem>,
    /// What is worth knowing and no problem, such as the nodes that have not replied.
    pub notes: Vec<String>,
}

/// Nodes by the reason for which they have not answered.
pub(super) type Silent = BTreeMap<String, BTreeSet<String>>;

impl Survey {
    pub(super) fn note_unchecked(&mut self, what: &str, silent: Silent) {
        for (why, nodes) in silent {
            let nodes = node_list(nodes.iter().map(String::as_str), ", ");
            self.notes.push(format!("{what} on {nodes} were not checked: {why}"));
        }
    }
}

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
            silent.entry(error.to_string()).or_default().extend(nodes.iter().cloned());
            Vec::new()
        });
        for reply in replies {
            let why = match serde_json::from_slice::<BTreeMap<String, T>>(&reply.content) {
                Ok(answers) => {
                    found.entry(reply.node).or_default().extend(answers);
                    continue;
                }
                Err(_) if is_misunderstood(&reply) => "its release predates this check".into(),
                Err(error) if reply.trouble.is_empty() => format!("invalid reply: {error}"),
                Err(_) => reply.trouble,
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

/// Has every online member repeat its readiness checks. The next assessment has their results.
pub fn renew_readiness(it: &Assessment, access: &mut dyn Access) -> Survey {
    let nodes: Vec<String> =
        online(it).filter(|node| !node.is_remote()).map(|node| node.name.to_string()).collect();
    let (mut survey, mut silent) = (Survey::default(), Silent::new());
    if !access.is_live() || nodes.is_empty() {
        return survey;
    }
    match access.query_nodes(&Topic::Readiness, &nodes) {
        Ok(replies) => replies
            .into_iter()
            .for_each(|it| _ = silent.entry(it.trouble).or_default().insert(it.node)),
        Err(error) => _ = silent.insert(error.to_string(), nodes.into_iter().collect()),
    }
    for (why, nodes) in silent.iter().filter(|(why, _)| !why.is_empty()) {
        let nodes = node_list(nodes.iter().map(String::as_str), ", ");
        survey.notes.push(format!("the readiness checks on {nodes} were not repeated: {why}"));
    }
    survey
}
