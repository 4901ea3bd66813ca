//! The record of a fencing (`Fenced`), and what every member writes into the status for it.
//!
//! A record is the result of one fencing, or an operator's confirmation; see [`fencing`](super). It goes into the
//! fencing history. For a node, it also sets or clears the *fence error* (why the last attempt has failed), and may set
//! the node's *standing* (its membership state) to `Fenced`. The action `on` unfences a node; all others take it down.
//!
//! Three things qualify a success:
//!
//! - It is *unnoticed* if the device was faster than failure detection, so that the target is off but still a member of
//!   the *ring*, the current membership. The record names that ring in `unnoticed_in`, and proves nothing about a
//!   member of a later one.
//! - The target has *returned* if it has rejoined with a boot that the device may not have ended
//!   ([`orders`](super::orders)). The node then does not count as down.
//! - It may be *ineffective* if the device relies on the target to reset itself; see [`as_ineffective`].

use crm_core::cib::Element;
use crm_core::devices::{Devices, is_self_fencing};
pub(super) use crm_core::model::status::fencing::OPERATOR;
use crm_core::model::status::fencing::{Attempt, State, attempts};
use crm_core::model::status::{self, Standing};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Fenced, Forget};
use crm_rules::fencing::WATCHDOG;

use super::SCHEDULER;
use super::orders::Orders;
use crate::controller::Effect;
use crate::controller::cib::calls::Host;
use crate::controller::context::{Context, StatusWriter};
use crate::controller::events::{Event, FencedNode};
use crate::controller::outbox::Outbox;
use crate::controller::roster::removed::find_node;
use crate::controller::wire::ring_from_wire;
use crate::replication::DownEvidence;

/// What became of a delivered record.
#[derive(Debug)]
pub enum Recorded {
    /// Another member has reported the same order before.
    Duplicate,
    /// There is no node state to write, but the job has ended.
    UnknownNode,
    /// The state of a member or a remote node has been updated.
    Node(FencedNode),
}

/// A record without job, device or message.
pub(super) fn new_record(
    cx: &Context,
    orders: &Orders,
    target: &str,
    action: &str,
    success: bool,
) -> Fenced {
    let is_unnoticed = success
        && action != "on"
        && cx.is_member_named(target)
        && orders.is_same_incarnation(target);

    Fenced {
        target: target.to_string(),
        action: action.to_string(),
        client: "human".to_string(),
        success,
        time_ms: cx.now.wall_ms,
        unnoticed_in: cx.wire_ring().filter(|_| is_unnoticed),
        ..Fenced::default()
    }
}

/// Writes a delivered record into the state of its target, and into the fencing history.
pub(super) fn write(cx: &mut StatusWriter<'_>, orders: &Orders, fenced: &Fenced) -> Recorded {
    if cx.is_remote_node(&fenced.target) {
        return write_remote(cx, fenced);
    }
    match find_node(cx, &fenced.target) {
        Some((node, name)) => write_member(cx, orders, fenced, node, name),
        None => write_other_host(cx, fenced),
    }
}

/// Writes the record of a host that is not a node of the cluster.
fn write_other_host(cx: &mut StatusWriter<'_>, fenced: &Fenced) -> Recorded {
    // A failure is only reported to the client: most are mistyped names.
    if !fenced.success {
        return Recorded::UnknownNode;
    }

    if !is_recorded(cx.document(), &fenced.order) {
        cx.update(|status| status.record_fencing(attempt(fenced)));
    }
    Recorded::UnknownNode
}

/// What a record proves about a cluster node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Proof {
    /// The record is of a failure, or of an unfencing.
    Nothing,
    /// The node is off, and the ring has excluded it.
    OffAndAbsent,
    /// The node is off, but the ring has not noticed that yet. It must not be fenced again when the ring excludes it.
    OffButUnnoticed,
    /// The node was off, but may be running again: it has returned, or is a member of a ring that the record does not
    /// name.
    WasOff,
}

impl Proof {
    fn of(cx: &Context, fenced: &Fenced, node: NodeId) -> Proof {
        let names_this_ring = fenced.unnoticed_in.is_some()
            && ring_from_wire(fenced.unnoticed_in.as_ref()) == cx.ring();

        if !fenced.success || fenced.action == "on" {
            Proof::Nothing
        } else if !is_member_or_returned(cx, fenced, node) {
            Proof::OffAndAbsent
        } else if names_this_ring {
            Proof::OffButUnnoticed
        } else {
            Proof::WasOff
        }
    }
}

fn is_member_or_returned(cx: &Context, fenced: &Fenced, node: NodeId) -> bool {
    fenced.returned || cx.is_member(node)
}

/// Whether a record leaves the node's fence error as it is. Any other record sets the error on failure, and clears it
/// on success.
fn keeps_fence_error(cx: &Context, fenced: &Fenced, node: NodeId) -> bool {
    // Unfencing an absent node does not show that it can be fenced.
    let is_unfenced = fenced.success && fenced.action == "on";
    is_unfenced && !is_member_or_returned(cx, fenced, node)
}

/// Writes the record of a cluster node, which need not be in the view.
fn write_member(
    cx: &mut StatusWriter<'_>,
    orders: &Orders,
    fenced: &Fenced,
    node: NodeId,
    name: String,
) -> Recorded {
    if is_recorded(cx.document(), &fenced.order) {
        return Recorded::Duplicate;
    }

    let proof = Proof::of(cx, fenced, node);
    let keeps_error = keeps_fence_error(cx, fenced, node);
    let may_keep_running = may_outlive_fencing(cx, node, &fenced.device);

    cx.update(|status| {
        if matches!(proof, Proof::OffAndAbsent | Proof::OffButUnnoticed) {
            status.set_standing(node, &name, Standing::Fenced);
        }
        let mut state = status.node(node, &name);
        if !keeps_error {
            state.set_fence_error(error_of(fenced));
        }
        status.record_fencing(attempt(fenced));
    });

    let evidence =
        if fenced.device == OPERATOR { DownEvidence::Operator } else { DownEvidence::LeftOrFenced };
    // A node is declared dead so that the ring does not wait for its failure timeout.
    let is_dead = match proof {
        Proof::Nothing => false,
        // A target that has joined since the order does not know of it, but must still react to its own fencing.
        Proof::OffAndAbsent | Proof::OffButUnnoticed => true,
        // The ring's member may be a later boot, which is alive. Only the boot that was fenced is dead.
        Proof::WasOff => !fenced.returned && orders.is_same_incarnation(&name),
    };
    Recorded::Node(FencedNode {
        host: Host::Member(node),
        name,
        is_off: proof != Proof::Nothing,
        confirmed_down: (proof == Proof::OffAndAbsent).then_some(evidence),
        is_off_in_view: proof == Proof::OffButUnnoticed,
        may_keep_running,
        is_dead,
    })
}

/// Writes the record of a remote node. Such a node is never in the ring, so the fields about the ring do not apply.
fn write_remote(cx: &mut StatusWriter<'_>, fenced: &Fenced) -> Recorded {
    if is_recorded(cx.document(), &fenced.order) {
        return Recorded::Duplicate;
    }

    cx.update(|status| {
        status.remote(&fenced.target).node().set_fence_error(error_of(fenced));
        status.record_fencing(attempt(fenced));
    });

    Recorded::Node(FencedNode {
        host: Host::Remote(fenced.target.clone()),
        name: fenced.target.clone(),
        is_off: attempt(fenced).has_fenced() && !fenced.returned,
        confirmed_down: None,
        is_off_in_view: false,
        may_keep_running: false,
        is_dead: false,
    })
}

fn error_of(fenced: &Fenced) -> Option<&str> {
    (!fenced.success).then_some(&fenced.message)
}

/// Notifies the ring that it need not wait for a member that is dead.
pub fn declare_dead(target: &FencedNode, out: &mut Outbox) {
    if target.is_dead
        && let Some(node) = target.member()
    {
        out.push(Effect::DeclareDead(node));
    }
}

/// Whether a node may still be running after this device has reported it fenced. SBD and watchdogs rely on the node to
/// reset itself, and a daemon that stops cleanly disarms the watchdog.
fn may_outlive_fencing(cx: &Context, node: NodeId, device: &str) -> bool {
    // A node is *expected* if it is a member, or was lost while it was one. A clean stop clears that.
    let may_be_disarmed = !status::is_expected(cx.document(), node);
    may_be_disarmed && relies_on_self_reset(cx, device)
}

fn relies_on_self_reset(cx: &Context, device_id: &str) -> bool {
    if device_id == WATCHDOG {
        return true;
    }
    let devices = Devices::new(cx.document(), cx.moment());
    devices.find(device_id).is_some_and(|device| is_self_fencing(device.kind()))
}

/// The failure that replaces the success of a client's fencing, if the device cannot have reset its target. This is
/// the SBD exception of invariant R3 (only a confirmed fencing counts). Both of these must hold:
///
/// - The target is absent. The device relies on its watchdog, which the target has disarmed by stopping cleanly.
/// - The target has *holds*: resources that it has left running while it is offline ([`status::holds`]).
///
/// A plan's fencing keeps its success, because plans respect the holds and do not start those resources elsewhere.
pub fn as_ineffective(cx: &Context, fenced: &Fenced) -> Option<Fenced> {
    let (node, name) = find_node(cx, &fenced.target)?;
    let is_ineffective = attempt(fenced).has_fenced()
        && fenced.client != SCHEDULER
        && !cx.is_member(node)
        && may_outlive_fencing(cx, node, &fenced.device)
        && status::holds::on_member(cx.document(), node).next().is_some();
    if !is_ineffective {
        return None;
    }

    let message = format!(
        "{name} was not reset: its cluster is stopped, so it has no armed watchdog, and unmanaged resources \
         may still run there. Power it off, and run 'crm node clearstate {name}'"
    );
    Some(Fenced { success: false, unnoticed_in: None, message, ..fenced.clone() })
}

/// Erases the fencing history of one node, or of all nodes if the request names none. No plan depends on it.
pub fn clean_up_history(
    cx: &mut StatusWriter<'_>,
    from: NodeId,
    forget: &Forget,
    out: &mut Outbox,
) {
    let node = Some(forget.node.as_str()).filter(|node| !node.is_empty());
    let mut cleaned = Vec::new();
    cx.update(|status| cleaned = status.forget_fencing(node));

    if from == cx.local() {
        out.raise(Event::CleanedUp { request: forget.request, cleaned });
    }
}

/// Whether the fencing history has the outcome of this order. A record without an order ID is never a duplicate.
fn is_recorded(cib: &Element, order: &str) -> bool {
    !order.is_empty() && attempts(cib).any(|attempt| attempt.order == order)
}

/// A record as an entry of the fencing history.
fn attempt(fenced: &Fenced) -> Attempt<'_> {
    Attempt {
        target: &fenced.target,
        action: &fenced.action,
        device: &fenced.device,
        delegate: &fenced.executor,
        client: &fenced.client,
        origin: "",
        state: if fenced.success { State::Successful } else { State::Failed },
        reason: &fenced.message,
        completed: fenced.time_ms / 1000,
        order: &fenced.order,
    }
}
