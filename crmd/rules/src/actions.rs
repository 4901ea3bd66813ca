//! Where the actions of a plan take place. The actions of a remote node are executed by the member that has its connection.

use std::collections::BTreeMap;

use crm_core::cib::remote::is_connection_agent;
use crm_core::transition::{Action, ActionKind};
use crm_messaging::group::NodeId;

use crate::nodes;

/// The remote or guest node on which an action takes place, in a cluster with these members.
pub fn node_among<'a>(members: &BTreeMap<NodeId, String>, action: &'a Action) -> Option<&'a str> {
    let node = action.node.as_ref()?;
    (node.id == node.name && nodes::find(members, &node.name).is_none()).then_some(&node.name)
}

/// The name of the member that executes an action.
pub fn executor_of(action: &Action) -> Option<&str> {
    action.router.as_deref().or(action.node.as_ref().map(|node| node.name.as_str()))
}

/// Whether an action operates on the connection to a remote or guest node.
pub fn is_on_connection(action: &Action) -> bool {
    action.resource.as_ref().is_some_and(|resource| {
        let (agent, provider) = (&resource.agent, resource.agent.provider.as_deref());
        is_connection_agent(&agent.class, provider.unwrap_or_default(), &agent.kind)
    })
}

/// Whether an action runs a fence device. The fencing of a guest does not: it is a pseudo action.
pub fn is_fencing(action: &Action) -> bool {
    action.operation == "stonith" && action.kind != ActionKind::Pseudo
}
