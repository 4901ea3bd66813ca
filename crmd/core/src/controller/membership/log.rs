//! The events and alerts for a change of the membership.

use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_core::model::status::history;
use crm_messaging::group::{Departure, View};
use crm_messaging::totem::Timing;

use crate::controller::alerts;
use crate::controller::cib::calls::Host;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// Bytes of the resource names in one event.
const MAX_NAMES: usize = 24 << 10;

/// The event for a node that is lost, with what was active on it.
pub fn loss(cx: &Context, code: Code, node: &Host, text: String) -> Event {
    let mut event = Event::new(code, &cx.name_of_host(node), text);
    let mut bytes = 0;
    for resource in history::resources(cx.document(), node) {
        let Some(activity) = resource.activity() else { continue };
        bytes += resource.id().len() + 3;
        if bytes > MAX_NAMES {
            break;
        }
        event.active.push(resource.id().into());
        event.promoted.extend(activity.is_promoted.then(|| resource.id().into()));
    }
    event
}

/// Logs how `view` differs from the current one, and raises the alerts.
pub fn log_view(cx: &Context, view: &View, external_timeout: Option<Duration>, out: &mut Outbox) {
    for (node, how) in &view.departed {
        let (name, conf) = (cx.name_of(*node), &cx.settings().conf);
        let id = out.record(match how {
            Departure::Left => Event::new(Code::Left, &name, format!("{name} has left")),
            Departure::Lost => {
                let timeout = external_timeout
                    .unwrap_or_else(|| Timing::from_conf(&conf.totem, conf.nodes.len()).dead_after);
                Event {
                    interval_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
                    ..loss(
                        cx,
                        Code::Lost,
                        &Host::Member(*node),
                        format!("contact with {name} is lost"),
                    )
                }
            }
        });
        out.recorder.note_view_event(id);
        alerts::node(cx, *node, "lost", out);
    }
    for node in &view.joined {
        let name = cx.name_of(*node);
        let event = Event::new(Code::Joined, &name, format!("{name} is in the ring"));
        let id = out.record(Event { action: Event::JOINED.into(), ..event });
        out.recorder.note_view_event(id);
        alerts::node(cx, *node, "member", out);
    }
    if cx.view().map(|before| before.quorate) != Some(view.quorate) {
        let (code, state) = match view.quorate {
            true => (Code::QuorumGained, "this partition has quorum"),
            false => (Code::QuorumLost, "no quorum"),
        };
        let text = format!("{state} ({} of {} votes)", view.votes, view.expected_votes);
        // A node that is starting had no quorum to lose.
        let failed = !view.quorate && cx.view().is_some();
        let is_only_change = view.departed.is_empty() && view.joined.is_empty();
        let id = out.record(Event { failed, ..Event::new(code, "", text) });
        if is_only_change {
            out.recorder.note_view_event(id);
        }
    }
}
