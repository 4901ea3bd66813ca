//! The events and alerts of fencing. Those of unfencing are minor, because no node is lost through it.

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

/// Tells all members why a plan fences a node. The target may be the coordinator, which cannot be asked afterwards.
pub fn log_need(action: &Action, causes: Vec<u64>, out: &mut Outbox) {
    let Some(target) = action.node.as_ref().map(|node| node.name.as_str()) else { return };
    let what = action.meta("stonith_action").unwrap_or("reboot");
    let reason = action.reason.as_ref().map(ToString::to_string).unwrap_or_default();
    let text = match reason.is_empty() {
        true => format!("{target} must be fenced ({what})"),
        false => format!("{target} must be fenced ({what}): {reason}"),
    };
    match what {
        "on" => out.log("fencing", target, "", text),
        _ => out.share(Event { reason, causes, ..Event::new(Code::FencingNeeded, target, text) }),
    }
}

/// Tells all members who has asked for a fencing.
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
    let text = match fenced.success {
        true => format!("{} of {name} confirmed by {}", fenced.action, fenced.device),
        false => format!("{} of {name} failed: {}", fenced.action, fenced.message),
    };
    if fenced.action == "on" {
        out.log_action("fencing", &fenced.action, name, text, !fenced.success);
    } else {
        let (code, reason) = match fenced.success {
            true if fenced.device == OPERATOR => (Code::ConfirmedOff, String::new()),
            true => (Code::Fenced, String::new()),
            false => (Code::FencingFailed, fenced.message.clone()),
        };
        let (action, author) = (fenced.action.clone(), fenced.client.clone());
        out.record(Event { action, author, reason, ..Event::new(code, name, text) });
    }
    alerts::fencing(cx, fenced, out);
}

/// Tells all members that a job was dropped.
pub(super) fn log_abandoned(target: &str, reason: &str, out: &mut Outbox) {
    out.share(Event {
        reason: reason.into(),
        ..Event::new(Code::FencingFailed, target, reason.into())
    });
}
