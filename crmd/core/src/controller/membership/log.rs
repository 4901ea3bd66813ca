//! The events and alerts for a change of the membership.
//!
//! A *view* is the set of members of one ring. Events go to the event history, in which each can name its causes.
//! `note_view_event` marks an event as part of the view change, so that the coordinator's next plan names it as a
//! cause.

use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_core::model::status::history;
use crm_messaging::group::{Departure, NodeId, View};

use crate::controller::alerts;
use crate::controller::cib::calls::Host;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The bytes that the resource names may take in one event.
const MAX_NAME_BYTES: usize = 24 << 10;
/// The bytes that each name counts beyond its own length.
const NAME_OVERHEAD: usize = 3;

/// The event for the loss of a node. It lists the resources that were active there, as far as they fit.
pub fn loss(cx: &Context, code: Code, node: &Host, text: String) -> Event {
    let mut event = Event::new(code, &cx.name_of_host(node), text);
    let mut bytes = 0;

    for resource in history::resources(cx.document(), node) {
        let Some(activity) = resource.activity() else { continue };
        bytes += resource.id().len() + NAME_OVERHEAD;
        if bytes > MAX_NAME_BYTES {
            break;
        }

        event.active.push(resource.id().into());
        if activity.is_promoted {
            event.promoted.push(resource.id().into());
        }
    }
    event
}

/// Logs how the new `view` differs from the current one, and raises the alerts.
///
/// `external_timeout` is the failure timeout of an engine that does not follow cluster.conf.
pub fn log_view(cx: &Context, view: &View, external_timeout: Option<Duration>, out: &mut Outbox) {
    for (node, departure) in &view.departed {
        let event = match departure {
            Departure::Left => left_event(cx, *node),
            Departure::Lost => lost_event(cx, *node, external_timeout),
        };
        let id = out.record(event);
        out.recorder.note_view_event(id);
        alerts::node(cx, *node, "lost", out);
    }

    for node in &view.joined {
        let id = out.record(joined_event(cx, *node));
        out.recorder.note_view_event(id);
        alerts::node(cx, *node, "member", out);
    }

    let was_quorate = cx.view().map(|previous| previous.quorate);
    if was_quorate != Some(view.quorate) {
        let id = out.record(quorum_event(cx, view));
        // If nodes have joined or departed, their events already stand for this view change.
        let is_only_change = view.departed.is_empty() && view.joined.is_empty();
        if is_only_change {
            out.recorder.note_view_event(id);
        }
    }
}

fn left_event(cx: &Context, node: NodeId) -> Event {
    let name = cx.name_of(node);
    Event::new(Code::Left, &name, format!("{name} has left"))
}

/// The event for an unreachable member. Its interval is the failure timeout.
fn lost_event(cx: &Context, node: NodeId, external_timeout: Option<Duration>) -> Event {
    let timeout = external_timeout.unwrap_or_else(|| cx.configured_failure_timeout());
    let interval_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);

    let name = cx.name_of(node);
    let event = loss(cx, Code::Lost, &Host::Member(node), format!("contact with {name} is lost"));
    Event { interval_ms, ..event }
}

fn joined_event(cx: &Context, node: NodeId) -> Event {
    let name = cx.name_of(node);
    let event = Event::new(Code::Joined, &name, format!("{name} is in the ring"));
    Event { action: Event::JOINED.into(), ..event }
}

fn quorum_event(cx: &Context, view: &View) -> Event {
    let (code, state) = if view.quorate {
        (Code::QuorumGained, "this partition has quorum")
    } else {
        (Code::QuorumLost, "no quorum")
    };
    let text = format!("{state} ({} of {} votes)", view.votes, view.expected_votes);

    // A node that is starting had no quorum to lose.
    let failed = !view.quorate && cx.view().is_some();
    Event { failed, ..Event::new(code, "", text) }
}
