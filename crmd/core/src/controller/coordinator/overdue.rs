//! Operations whose result never arrives, because their daemon or their message was lost.
//!
//! The resource's state is then unknown, and it is probed again. A stop on a member counts as failed instead, because
//! that node cannot be relied on to probe either. That keeps invariant R8: after a stop with an unknown result, the
//! resource is blocked or its node is fenced.
//!
//! A transition times out the operations that it has ordered, and calls [`give_up`]. [`Overdue`] does the same for
//! *inherited* operations, which the status shows as pending although no transition here waits for them, typically
//! because an earlier coordinator ordered them. Each is identified by its transition key, which is unique to one order.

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
use crate::controller::operations;
use crate::controller::outbox::Outbox;

/// How often the coordinator looks for operations that it has not ordered itself.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A delay that moves the check to the next tick.
const NEXT_TICK: Duration = Duration::from_millis(1);

/// A pending operation that no transition of this coordinator waits for.
struct Inherited<'a> {
    node: Host,
    resource: &'a str,
    transition_key: &'a str,
}

/// The deadlines of [`Inherited`] operations. Those of the other operations are kept by their transitions.
#[derive(Clone, Debug, Default)]
pub(super) struct Overdue {
    /// By transition key.
    deadlines: BTreeMap<String, Duration>,
    check_at: Duration,
}

impl Overdue {
    /// Postpones the check to the next tick. The check reads every operation history, which should not delay an order
    /// to fence.
    pub(super) fn postpone(&mut self, now: Duration) {
        self.check_at = now + NEXT_TICK;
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

        let inherited = inherited_operations(cx, is_awaited);
        self.deadlines
            .retain(|key, _| inherited.iter().any(|operation| operation.transition_key == key));
        if inherited.is_empty() {
            return;
        }

        // The timeout of an order from another coordinator is not recorded, so the longest one is assumed.
        let timeout = longest_timeout(cx.document()) + cx.properties().cluster_delay();
        for operation in inherited {
            let key = operation.transition_key.to_string();
            let deadline = *self.deadlines.entry(key).or_insert(now + timeout);
            if now >= deadline {
                give_up(cx, &operation.node, operation.resource, out);
            }
        }
    }
}

fn inherited_operations(cx: &Context, is_awaited: impl Fn(&str) -> bool) -> Vec<Inherited<'_>> {
    let mut inherited = Vec::new();
    for (node, resource, operation) in pending(cx) {
        if let Some(transition_key) = operation.transition_key()
            && !is_awaited(transition_key)
        {
            inherited.push(Inherited { node, resource, transition_key });
        }
    }
    inherited
}

/// Abandons the pending operation of a resource, whose result has not arrived. Of several, a stop takes precedence.
pub(super) fn give_up(cx: &Context, node: &Host, resource: &str, out: &mut Outbox) {
    let pending = || {
        let on_node = history::pending(cx.document(), node);
        on_node.filter(|(id, _)| *id == resource).map(|(_, operation)| operation)
    };
    let pending_stop = pending().find(|operation| operation.name() == "stop");
    let Some(operation) = pending_stop.or_else(|| pending().next()) else { return };

    let node_name = cx.name_of_host(node);
    let operation_name = operation.name();
    let reason = format!(
        "{node_name} did not report the result of the {operation_name} of {resource} in time"
    );

    let is_stop_on_member = operation_name == "stop" && matches!(node, Host::Member(_));

    if is_stop_on_member && let Some(key) = operation.transition_key() {
        // `stop_key` records the pending stop as timed out.
        out.send(Body::Failure(Failure {
            resource: resource.into(),
            node: node_name,
            reason,
            time_s: cx.now.wall_ms / 1000,
            stop_key: key.into(),
            ..Failure::default()
        }));
    } else {
        // This erases the history of the resource on that node, so that it is probed, or else records a failure.
        operations::abandon(cx, node, resource, reason, out);
    }
}

/// The longest timeout of any configured operation, and at least the default timeout.
fn longest_timeout(cib: &Element) -> Duration {
    let elements = cib.child("configuration").into_iter().flat_map(Element::descendants);
    let longest_ms = elements.filter_map(configured_timeout_ms).fold(DEFAULT_TIMEOUT_MS, u64::max);
    Duration::from_millis(longest_ms)
}

/// The timeout that an element of the configuration sets, if it does.
fn configured_timeout_ms(element: &Element) -> Option<u64> {
    match (element.name(), element.attr("name")) {
        ("op", _) => milliseconds(element.attr("timeout")?),
        ("nvpair", Some("timeout")) => milliseconds(element.attr("value")?),
        _ => None,
    }
}
