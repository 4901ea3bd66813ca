//! The actions of a plan that concern remote and guest nodes.

use std::collections::BTreeMap;

use crm_core::cib::remote::is_connection_agent;
use crm_core::transition::Action;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::RemoteChange;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::remote_change::Kind;

use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::roster;

/// The operation of the actions that record the fencing of a guest, or the maintenance of remote nodes.
pub(super) const ANNOUNCE: &str = "announce";

/// The remote or guest node on which an action takes place.
pub(super) fn node_of<'a>(cx: &Context, action: &'a Action) -> Option<&'a str> {
    node_among(cx.nodes(), action)
}

/// The same in a cluster with these members.
pub(super) fn node_among<'a>(
    members: &BTreeMap<NodeId, String>,
    action: &'a Action,
) -> Option<&'a str> {
    let node = action.node.as_ref()?;
    (node.id == node.name && roster::find(members, &node.name).is_none()).then_some(&node.name)
}

/// The name of the member that executes an action.
pub(super) fn executor_of(action: &Action) -> Option<&str> {
    action.router.as_deref().or(action.node.as_ref().map(|node| node.name.as_str()))
}

pub(super) fn is_on_connection(action: &Action) -> bool {
    action.resource.as_ref().is_some_and(|resource| {
        let (agent, provider) = (&resource.agent, resource.agent.provider.as_deref());
        is_connection_agent(&agent.class, provider.unwrap_or_default(), &agent.kind)
    })
}

/// Executes an [`ANNOUNCE`] action.
pub(super) fn announce(cx: &Context, action: &Action, out: &mut Outbox) {
    let fenced = node_of(cx, action).map(|guest| (guest, Kind::GuestFenced));
    let maintenance = action.maintenance.iter().map(|(node, is_on)| {
        (node.as_str(), if *is_on { Kind::MaintenanceOn } else { Kind::MaintenanceOff })
    });
    for (node, kind) in fenced.into_iter().chain(maintenance).filter(|_| cx.supports_remote_nodes())
    {
        out.send(Body::Remote(RemoteChange {
            node: node.into(),
            kind: kind.into(),
            ring: cx.wire_ring(),
            time_s: cx.now.wall_ms / 1000,
            ..RemoteChange::default()
        }));
    }
}
