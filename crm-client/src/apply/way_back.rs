//! The command that takes an action back.

use crm_core::cib::Element;
use crm_core::model::status;

use crate::action::{Action, TicketChange};
use crate::outcome::UNDO;

/// Advice for an action that has left a service down. `before` is the CIB that it has changed.
pub(super) fn advice(action: &Action, before: &Element) -> Option<String> {
    let (inverse, effect) = match action {
        Action::Standby { nodes, .. } => (Action::Online(nodes.clone()), "ends the standby"),
        Action::Online(nodes) => {
            (Action::Standby { nodes: nodes.clone(), until_reboot: false }, "restores the standby")
        }
        Action::NodeMaintenance { nodes, on } => {
            (Action::NodeMaintenance { nodes: nodes.clone(), on: !on }, "reverts the change")
        }
        Action::Move { resource, node, .. } | Action::Ban { resource, node, .. } => (
            Action::Clear { resource: resource.clone(), node: node.clone() },
            "removes the constraint",
        ),
        Action::Start(resources) => (Action::Stop(resources.clone()), "stops it again"),
        Action::Stop(resources) => (Action::Start(resources.clone()), "starts it again"),
        Action::SetNodeAttribute { node, name, transient: true, .. } => {
            let value = status::node_named(before, node)?.attribute(name).map(String::from);
            let inverse = Action::SetNodeAttribute {
                node: node.clone(),
                name: name.clone(),
                value,
                transient: true,
            };
            (inverse, "reverts the change")
        }
        Action::Ticket(ticket, change) => {
            let inverse = match change {
                TicketChange::Grant => TicketChange::Revoke,
                TicketChange::Revoke | TicketChange::Delete => TicketChange::Grant,
                TicketChange::Standby => TicketChange::Activate,
                TicketChange::Activate => TicketChange::Standby,
            };
            (Action::Ticket(ticket.clone(), inverse), "reverts the change")
        }
        Action::Cleanup(_)
        | Action::Refresh(_)
        | Action::Restart(_)
        | Action::Fence(_)
        | Action::ConfirmFencing(_)
        | Action::Confirm => return None,
        Action::Promote(_)
        | Action::Demote(_)
        | Action::Manage(_)
        | Action::Unmanage(_)
        | Action::ResourceMaintenance { .. }
        | Action::Maintenance { .. }
        | Action::Clear { .. }
        | Action::SetValue { .. }
        | Action::Drain { .. }
        | Action::SetNodeAttribute { .. }
        | Action::Undo(_)
        | Action::Rollback(_) => return Some(UNDO.into()),
    };

    Some(format!("'crm {}' {effect}", inverse.words(before).ok()?.join(" ")))
}
