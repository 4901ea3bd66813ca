//! Keeps a slow device from resetting a node that boots quickly again and again.
//!
//! A lost node can reboot by itself and rejoin while its fence agent has yet to cut the power. The cut then ends the
//! new boot, but the agent's success does not prove that ([`orders`](super::orders)), so the node counts as lost. If it
//! were fenced at once, it would again rejoin before the cut, and so on without end.
//!
//! A node that is lost around such a success therefore gets time to return: as long as the order took. That only delays
//! a fencing, and proves nothing. If the node needs longer, the next order follows, and its own success leads to no
//! second wait. A node that boots that slowly cannot rejoin before the cut of an order that is given at once.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_messaging::group::{NodeId, View};
use crm_messaging::totem::Timing;

use super::orders::{Order, Orders};
use crate::controller::context::Context;

/// The number of failure timeouts within which the ring misses a node that is off. Corosync needs more than two.
const DETECTION_TIMEOUTS: u32 = 3;

#[derive(Clone, Copy, Debug)]
enum State {
    /// The node is still a member. If it is lost by `missed_by`, the device has probably reset it.
    Suspected { missed_by: Duration, time_to_return: Duration },
    /// The node is lost, and is probably booting. This state lasts until it has returned or another order has succeeded.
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

        let has_been_awaited = matches!(self.0.remove(&node), Some(State::Awaited { .. }));
        if has_been_awaited || !order.is_superseded() {
            return;
        }

        let now = cx.now.mono;
        let time_to_return = now.saturating_sub(order.delivered);
        let state = if cx.is_member(node) {
            State::Suspected { missed_by: now + detection_time(cx), time_to_return }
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

fn detection_time(cx: &Context) -> Duration {
    let conf = &cx.settings().conf;
    Timing::from_conf(&conf.totem, conf.nodes.len()).dead_after * DETECTION_TIMEOUTS
}
