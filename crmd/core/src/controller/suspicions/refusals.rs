//! The record that a fence device watches another machine than the node that it names.
//!
//! It is a private attribute of the member that has found that out, so it outlasts a restart of the daemon, after which the
//! node may no longer be there to be asked about.

use crm_core::agents::{Facts, Fencing};
use crm_core::model::status;
use crm_lrm::FenceDevice;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::AttributeChange;
use crm_messaging::proto::peer::envelope::Body;
use sha2::{Digest as _, Sha256};

use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The cluster's own parameters that select a machine.
const SELECTORS: [&str; 2] = ["pcmk_host_map", "pcmk_host_argument"];
/// Parts of the names of parameters that do not.
const UNRELATED: [&str; 6] = ["pcmk_", "timeout", "delay", "wait", "passw", "verbose"];

/// Whether the device, with the parameters that now select its machine, is known to be wrong about the node.
pub(super) fn applies(cx: &Context, node: NodeId, device: &FenceDevice) -> bool {
    recorded(cx, node, device).is_some_and(|digest| digest == selection(device))
}

/// The device has called the node off while that was running.
pub(super) fn add(cx: &Context, node: NodeId, device: &FenceDevice, out: &mut Outbox) {
    // A stand-in for tests watches no machine, and is reported as such.
    let is_simulated = Facts::of(&device.agent.kind).fencing() == Some(Fencing::Simulated);

    if !is_simulated && !applies(cx, node, device) {
        store(cx, node, device, Some(selection(device)), out);
    }
}

/// The device has reported the node as on.
pub(super) fn remove(cx: &Context, node: NodeId, device: &FenceDevice, out: &mut Outbox) {
    if recorded(cx, node, device).is_some() {
        store(cx, node, device, None, out);
    }
}

fn name(node: NodeId, device: &FenceDevice) -> String {
    format!("fence-refused-{}-{}", node.0, device.id)
}

fn recorded<'a>(cx: &'a Context, node: NodeId, device: &FenceDevice) -> Option<&'a str> {
    let state = status::node_state(cx.document(), cx.local())?;
    state.known_attribute(&name(node, device)).filter(|digest| !digest.is_empty())
}

fn store(
    cx: &Context,
    node: NodeId,
    device: &FenceDevice,
    value: Option<String>,
    out: &mut Outbox,
) {
    out.send(Body::Attribute(AttributeChange {
        node: cx.local_name(),
        name: name(node, device),
        value,
        private: true,
        ..AttributeChange::default()
    }));
}

/// A short digest of the agent and of the parameters that may select a machine.
fn selection(device: &FenceDevice) -> String {
    let may_select =
        |name: &str| SELECTORS.contains(&name) || !UNRELATED.iter().any(|part| name.contains(part));

    let mut sum = Sha256::new().chain_update(&device.agent.kind);
    for (name, value) in device.params.iter().filter(|(name, _)| may_select(name)) {
        sum.update(format!("\0{name}={value}"));
    }

    let bytes = sum.finalize();
    format!("{:08x}", u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
}
