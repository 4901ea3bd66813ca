//! Classifies the actions of a plan: where they take place, and which member executes them.
//!
//! The actions of a remote or guest node are executed by the member that has its connection, the action's *router*.

use std::collections::BTreeMap;

use crm_core::cib::remote::is_connection_agent;
use crm_core::model::status::history::Agent;
use crm_core::transition::{Action, ActionKind};
use crm_messaging::group::NodeId;

use crate::nodes;

/// The name of the remote or guest node on which an action takes place. `None` if it takes place on a cluster node,
/// which `members` lists, or on no node.
pub fn remote_node_of<'a>(
    members: &BTreeMap<NodeId, String>,
    action: &'a Action,
) -> Option<&'a str> {
    let node = action.node.as_ref()?;

    // The ID of a remote or guest node is its name.
    let is_remote = node.id == node.name && nodes::find(members, &node.name).is_none();
    is_remote.then_some(&node.name)
}

/// The name of the member that executes an action.
pub fn executor_of(action: &Action) -> Option<&str> {
    action.router.as_deref().or(action.node.as_ref().map(|node| node.name.as_str()))
}

/// Whether an action operates on the connection to a remote or guest node.
pub fn is_on_connection(action: &Action) -> bool {
    let Some(resource) = &action.resource else { return false };
    let agent = Agent::from(&resource.agent);
    is_connection_agent(agent.class, agent.provider, agent.kind)
}

/// Whether an action runs a fence device. The fencing of a guest does not: it is a pseudo action.
pub fn is_fencing(action: &Action) -> bool {
    action.operation == "stonith" && action.kind != ActionKind::Pseudo
}
