//! Refusals: records that a fence device controls the wrong machine, and must not be used to fence a certain node.
//!
//! A refusal is a private node attribute of the member that has detected the error. It thus survives a restart of the
//! daemon, after which the target may be offline, so that the check cannot be repeated. Its value is a digest of the
//! parameters that select the machine, so correcting one of them ends the refusal.

use crm_core::agents::{Facts, Fencing};
use crm_core::model::status;
use crm_lrm::FenceDevice;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::AttributeChange;
use crm_messaging::proto::peer::envelope::Body;

use crate::controller::context::Context;
use crate::controller::fencing::selection;
use crate::controller::outbox::Outbox;

/// Whether the device, with its current parameters, is known to control another machine than the node.
pub(super) fn applies(cx: &Context, node: NodeId, device: &FenceDevice) -> bool {
    recorded_digest(cx, node, device).is_some_and(|recorded| recorded == digest(cx, node, device))
}

/// Records a refusal, because the device has reported the node as off while the node was running.
pub(super) fn add(cx: &Context, node: NodeId, device: &FenceDevice, out: &mut Outbox) {
    // Such a device controls no machine at all, and is reported as simulated.
    let is_simulated =
        Facts::of_fence_agent(&device.agent.kind).fencing() == Some(Fencing::Simulated);
    if !is_simulated && !applies(cx, node, device) {
        store(cx, node, device, Some(digest(cx, node, device)), out);
    }
}

/// Removes the refusal, if there is one, because the device has reported the node as on.
pub(super) fn remove(cx: &Context, node: NodeId, device: &FenceDevice, out: &mut Outbox) {
    if recorded_digest(cx, node, device).is_some() {
        store(cx, node, device, None, out);
    }
}

fn digest(cx: &Context, node: NodeId, device: &FenceDevice) -> String {
    selection::target(&device.agent.kind, &device.params, &cx.name_of(node))
}

fn attribute_name(node: NodeId, device: &FenceDevice) -> String {
    format!("fence-refused-{}-{}", node.0, device.id)
}

fn recorded_digest<'a>(cx: &'a Context, node: NodeId, device: &FenceDevice) -> Option<&'a str> {
    let state = status::node_state(cx.document(), cx.local())?;
    state.known_attribute(&attribute_name(node, device)).filter(|digest| !digest.is_empty())
}

/// Sets the attribute of a refusal, or deletes it if `value` is none.
fn store(
    cx: &Context,
    node: NodeId,
    device: &FenceDevice,
    value: Option<String>,
    out: &mut Outbox,
) {
    out.send(Body::Attribute(AttributeChange {
        node: cx.local_name(),
        name: attribute_name(node, device),
        value,
        private: true,
        ..AttributeChange::default()
    }));
}
