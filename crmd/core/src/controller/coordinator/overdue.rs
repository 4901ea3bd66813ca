//! Results that never arrive, because their daemon or their message was lost. The resource's state is then unknown, and
//! it is probed again. A stop on a member has failed instead, because that node cannot be relied on to probe either (R8).

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::status::history;
use crm_core::scalar::milliseconds;
use crm_messaging::proto::peer::Failure;
use crm_messaging::proto::peer::envelope::Body;

use super::input::pending;
use crate::controller::cib::calls::Host;
use crate::controller::cib::configuration::DEFAULT_TIMEOUT_MS;
use crate::controller::context::Context;
use crate::controller::membership::Capability;
use crate::controller::operations;
use crate::controller::outbox::Outbox;

/// How often the coordinator looks for operations that it has not ordered itself.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Pending operations that no transition waits for. Those of a transition have their deadlines there.
#[derive(Clone, Debug, Default)]
pub(super) struct Overdue {
    /// By transition key.
    deadlines: BTreeMap<String, Duration>,
    check_at: Duration,
}

impl Overdue {
    /// Postpones the check to the next tick. It reads every history, and an order to fence should not wait for that.
    pub(super) fn postpone(&mut self, now: Duration) {
        self.check_at = now + Duration::from_millis(1);
    }

    pub(super) fn wake_at(&self) -> Duration {
        self.check_at
    }

    /// Gives up on late operations, except those whose key `is_awaited` by a transition.
    pub(super) fn check(
        &mut self,
        cx: &Context,
        is_awaited: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        let now = cx.now.mono;
        if now < self.check_at {
            return;
        }
        self.check_at = now + CHECK_INTERVAL;
        let inherited: Vec<(Host, &str, &str)> = pending(cx)
            .filter_map(|(node, resource, op)| Some((node, resource, op.transition_key()?)))
            .filter(|(_, _, key)| !is_awaited(key))
            .collect();
        self.deadlines.retain(|known, _| inherited.iter().any(|(_, _, key)| key == known));
        if inherited.is_empty() {
            return;
        }
        let timeout = longest_timeout(cx.document()) + cx.properties().cluster_delay();
        for (node, resource, key) in inherited {
            if now >= *self.deadlines.entry(key.to_string()).or_insert(now + timeout) {
                give_up(cx, &node, resource, out);
            }
        }
    }
}

/// Abandons the pending operation of a resource, whose result has not arrived.
pub(super) fn give_up(cx: &Context, node: &Host, resource: &str, out: &mut Outbox) {
    let pending = history::pending(cx.document(), node).filter(|(id, _)| *id == resource);
    let Some((_, op)) = pending.min_by_key(|(_, op)| op.name() != "stop") else {
        return;
    };
    let (name, operation) = (cx.name_of_host(node), op.name());
    let reason =
        format!("{name} did not report the result of the {operation} of {resource} in time");
    let has_failed = operation == "stop"
        && matches!(node, Host::Member(_))
        && cx.all_support(Capability::Release04);
    match op.transition_key().filter(|_| has_failed) {
        Some(key) => out.send(Body::Failure(Failure {
            resource: resource.into(),
            node: name,
            reason,
            time_s: cx.now.wall_ms / 1000,
            stop_key: key.into(),
            ..Failure::default()
        })),
        None => operations::abandon(cx, node, resource, reason, out),
    }
}

/// The longest timeout of any configured operation. That of an order from another coordinator is not recorded.
fn longest_timeout(cib: &Element) -> Duration {
    let configuration = cib.child("configuration").into_iter().flat_map(Element::descendants);
    let timeouts = configuration.filter_map(|e| match (e.name(), e.attr("name")) {
        ("op", _) => milliseconds(e.attr("timeout")?),
        ("nvpair", Some("timeout")) => milliseconds(e.attr("value")?),
        _ => None,
    });
    Duration::from_millis(timeouts.max().unwrap_or(0).max(DEFAULT_TIMEOUT_MS))
}
