//! The actions of a plan that concern remote and guest nodes.
//!
//! The scheduler has only pseudo actions for the fencing of a guest (the stop of its virtual machine) and for a remote
//! node that enters or leaves maintenance. Those leave no trace, so the [plan rule](super::plan_rules) `announcements`
//! adds an [`ANNOUNCE`] action after each. It is broadcast from here, and every member records it in the status.

use crm_core::transition::Action;
use crm_messaging::proto::peer::RemoteChange;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::remote_change::Kind;
use crm_rules::actions::remote_node_of;

use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The operation of the actions that record the fencing of a guest, or the maintenance of remote nodes.
pub(super) const ANNOUNCE: &str = "announce";

/// The remote or guest node on which an action takes place.
pub(super) fn node_of<'a>(cx: &Context, action: &'a Action) -> Option<&'a str> {
    remote_node_of(cx.nodes(), action)
}

/// Executes an [`ANNOUNCE`] action: broadcasts that its guest is fenced, and which nodes enter or leave maintenance.
pub(super) fn announce(cx: &Context, action: &Action, out: &mut Outbox) {
    // Only the announcement of a fencing has a node.
    if let Some(guest) = node_of(cx, action) {
        send_change(cx, guest, Kind::GuestFenced, out);
    }
    for (node, is_in_maintenance) in &action.maintenance {
        let kind = if *is_in_maintenance { Kind::MaintenanceOn } else { Kind::MaintenanceOff };
        send_change(cx, node, kind, out);
    }
}

fn send_change(cx: &Context, node: &str, kind: Kind, out: &mut Outbox) {
    out.send(Body::Remote(RemoteChange {
        node: node.into(),
        kind: kind.into(),
        ring: cx.wire_ring(),
        time_s: cx.now.wall_ms / 1000,
        ..RemoteChange::default()
    }));
}
