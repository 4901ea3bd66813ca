//! The actions of a plan that concern remote and guest nodes.

use crm_core::transition::Action;
use crm_messaging::proto::peer::RemoteChange;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::remote_change::Kind;
use crm_rules::actions::node_among;

use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The operation of the actions that record the fencing of a guest, or the maintenance of remote nodes.
pub(super) const ANNOUNCE: &str = "announce";

/// The remote or guest node on which an action takes place.
pub(super) fn node_of<'a>(cx: &Context, action: &'a Action) -> Option<&'a str> {
    node_among(cx.nodes(), action)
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
