//! Keeps a slow device from resetting a node that boots quickly again and again.
//!
//! A lost node can reboot by itself and rejoin while its fence agent has yet to cut the power. The cut then ends the
//! new boot, but the agent's success does not prove that ([`orders`](super::orders)), so the node counts as lost. If it
//! were fenced at once, it would again rejoin before the cut, and so on without end.
//!
//! The first loss around such a success is fenced at once, because it may be a real failure: a wait would delay the
//! failover, and could lose a fence race. If that fencing ends in the same way, the node gets time to return. It has
//! just booted in less time than the order took, so that long is enough. The wait proves nothing about the node.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_messaging::group::{NodeId, View};

use super::orders::{Order, Orders};
use crate::controller::context::Context;

/// The number of failure timeouts within which the ring misses a node that is off. Corosync needs more than two.
const DETECTION_TIMEOUTS: u32 = 3;

#[derive(Clone, Copy, Debug)]
enum State {
    /// The node is still a member. If it is lost by `missed_by`, the device may have reset it.
    Suspected { missed_by: Duration, time_to_return: Duration },
    /// The node is lost, and may be booting. This state lasts until it returns unfenced, or another order has succeeded.
    Awaited { until: Duration },
}

/// The nodes whose present boot a device may have reset without proof. Every member tracks them.
#[derive(Clone, Debug, Default)]
pub(super) struct LateResets(BTreeMap<NodeId, State>);

impl LateResets {
    /// The device of `order` has succeeded.
    pub(super) fn note_success(&mut self, cx: &Context, order: &Order) {
        let Some(node) = cx.node_named(&order.target) else { return };
        if !order.completes_reboot() {
            return;
        }

        let is_repetition = matches!(self.0.remove(&node), Some(State::Awaited { .. }));
        if !order.is_superseded() {
            return;
        }

        let now = cx.now.mono;
        let time_to_return =
            if is_repetition { now.saturating_sub(order.delivered) } else { Duration::ZERO };
        let state = if cx.is_member(node) {
            let missed_by = now + cx.configured_failure_timeout() * DETECTION_TIMEOUTS;
            State::Suspected { missed_by, time_to_return }
        } else {
            State::Awaited { until: now + time_to_return }
        };
        self.0.insert(node, state);
    }

    /// `view` is about to be installed.
    pub(super) fn begin_view(&mut self, cx: &Context, orders: &Orders, view: &View) {
        let now = cx.now.mono;
        self.0.retain(|node, state| {
            let is_absent = !view.members.contains(node);
            match *state {
                State::Suspected { missed_by, time_to_return } if is_absent => {
                    *state = State::Awaited { until: now + time_to_return };
                    now <= missed_by
                }
                State::Suspected { .. } => !view.joined.contains(node),
                State::Awaited { .. } => {
                    let stays_absent = is_absent && !cx.is_member(*node);
                    let name = cx.name_of(*node);
                    stays_absent || orders.targets().any(|target| target == name)
                }
            }
        });
    }

    /// Until when an absent node may return without being fenced; none if it has no such time left.
    pub(super) fn awaited_until(&self, cx: &Context, target: &str) -> Option<Duration> {
        let node = cx.node_named(target).filter(|node| !cx.is_member(*node))?;
        match *self.0.get(&node)? {
            State::Awaited { until } if cx.now.mono < until => Some(until),
            State::Awaited { .. } | State::Suspected { .. } => None,
        }
    }
}
