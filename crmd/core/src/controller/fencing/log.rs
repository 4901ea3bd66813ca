//! The events and alerts of fencing. Unfencing (the action `on`) gets only minor log entries, because it takes no node
//! down.
//!
//! A plan or a client needs a fencing, the coordinator *orders* a device to run, and a *record* has the result; see
//! [`fencing`](super). Every member receives orders and records, and logs them for itself with [`Outbox::record`]. What
//! only the coordinator knows is broadcast with [`Outbox::share`].

use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_core::transition::Action;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{FenceOrder, Fenced};

use super::records::OPERATOR;
use crate::controller::alerts;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// Broadcasts why a plan fences a node. The target may be the coordinator, whose log cannot be read afterwards.
pub fn log_need(action: &Action, causes: Vec<u64>, out: &mut Outbox) {
    let Some(target) = action.node.as_ref().map(|node| node.name.as_str()) else { return };
    let fence_action = action.meta("stonith_action").unwrap_or("reboot");
    let reason = action.reason.as_ref().map_or_else(String::new, ToString::to_string);

    let mut text = format!("{target} must be fenced ({fence_action})");
    if !reason.is_empty() {
        text += &format!(": {reason}");
    }

    if fence_action == "on" {
        out.log("fencing", target, "", text);
    } else {
        out.share(Event { reason, causes, ..Event::new(Code::FencingNeeded, target, text) });
    }
}

/// Broadcasts which client has asked for a fencing.
pub(super) fn log_request(target: &str, action: &str, client: &str, out: &mut Outbox) {
    if action != "on" {
        let text = format!("{client} has asked to fence {target} ({action})");
        out.share(Event {
            author: client.into(),
            ..Event::new(Code::FencingRequested, target, text)
        });
    }
}

pub(super) fn log_order(cx: &Context, order: &FenceOrder, out: &mut Outbox) {
    let executor = cx.name_of(NodeId(order.executor));
    let mut text = format!("{executor} asks {} to {} {}", order.device, order.action, order.target);
    if order.delay_ms > 0 {
        text += &format!(" after a delay of {:?}", Duration::from_millis(order.delay_ms));
    }

    if order.action == "on" {
        return out.log("fencing", &order.target, &order.device, text);
    }
    let event = Event::new(Code::FencingOrdered, &order.target, text);
    out.record(Event { resource: order.device.clone(), duration_ms: order.delay_ms, ..event });
}

/// Logs a record, and raises the alert.
pub fn log_record(cx: &Context, name: &str, fenced: &Fenced, out: &mut Outbox) {
    let text = if fenced.success {
        format!("{} of {name} confirmed by {}", fenced.action, fenced.device)
    } else {
        format!("{} of {name} failed: {}", fenced.action, fenced.message)
    };

    if fenced.action == "on" {
        out.log_action("fencing", &fenced.action, name, text, !fenced.success);
    } else {
        let reason = if fenced.success { String::new() } else { fenced.message.clone() };
        out.record(Event {
            action: fenced.action.clone(),
            author: fenced.client.clone(),
            reason,
            ..Event::new(code_of(fenced), name, text)
        });
    }

    alerts::fencing(cx, fenced, out);
}

fn code_of(fenced: &Fenced) -> Code {
    if !fenced.success {
        Code::FencingFailed
    } else if fenced.device == OPERATOR {
        Code::ConfirmedOff
    } else {
        Code::Fenced
    }
}

/// Broadcasts that the coordinator has given up a fencing without a record, as after a loss of quorum.
pub(super) fn log_abandoned(target: &str, reason: &str, out: &mut Outbox) {
    out.share(Event {
        reason: reason.into(),
        ..Event::new(Code::FencingFailed, target, reason.into())
    });
}
