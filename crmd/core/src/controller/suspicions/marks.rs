//! Marks: what this member has learned about a fence device and a node, and cannot learn again by a query.
//!
//! A mark is a private node attribute of the member. It thus survives a restart of the daemon, after which the target
//! may be offline. Its value is a digest of the parameters that select the machine and the account, so correcting one of
//! them ends the mark.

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
/// Any other parameter may select a machine, unless its name contains one of these.
const UNRELATED: [&str; 6] = ["pcmk_", "timeout", "delay", "wait", "passw", "verbose"];

/// A defect of a device with regard to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// It has reported the node as off while the node was running, so it is not used to fence that node.
    Refused,
    /// It has failed to fence the node although no query has found it unreachable. It is still tried.
    Unswitched,
}

impl Mark {
    /// Whether the device has this mark with its current parameters.
    pub(super) fn applies(self, cx: &Context, node: NodeId, device: &FenceDevice) -> bool {
        let recorded = self.recorded_digest(cx, node, &device.id);
        recorded.is_some_and(|digest| digest == selection_digest(device))
    }

    pub(super) fn add(self, cx: &Context, node: NodeId, device: &FenceDevice, out: &mut Outbox) {
        // A simulated device controls no machine at all, and is reported as simulated instead.
        let is_simulated = Facts::of(&device.agent.kind).fencing() == Some(Fencing::Simulated);

        if !is_simulated && !self.applies(cx, node, device) {
            self.store(cx, node, &device.id, Some(selection_digest(device)), out);
        }
    }

    pub(super) fn remove(self, cx: &Context, node: NodeId, device: &str, out: &mut Outbox) {
        if self.recorded_digest(cx, node, device).is_some() {
            self.store(cx, node, device, None, out);
        }
    }

    fn attribute_name(self, node: NodeId, device: &str) -> String {
        let kind = match self {
            Mark::Refused => "refused",
            Mark::Unswitched => "unswitched",
        };
        format!("fence-{kind}-{}-{device}", node.0)
    }

    fn recorded_digest<'a>(self, cx: &'a Context, node: NodeId, device: &str) -> Option<&'a str> {
        let state = status::node_state(cx.document(), cx.local())?;
        let digest = state.known_attribute(&self.attribute_name(node, device));
        digest.filter(|digest| !digest.is_empty())
    }

    /// Sets the attribute, or deletes it if `value` is none.
    fn store(
        self,
        cx: &Context,
        node: NodeId,
        device: &str,
        value: Option<String>,
        out: &mut Outbox,
    ) {
        out.send(Body::Attribute(AttributeChange {
            node: cx.local_name(),
            name: self.attribute_name(node, device),
            value,
            private: true,
            ..AttributeChange::default()
        }));
    }
}

/// A short digest of the agent and of the parameters that may select a machine.
fn selection_digest(device: &FenceDevice) -> String {
    let mut sum = Sha256::new().chain_update(&device.agent.kind);
    for (name, value) in device.params.iter().filter(|(name, _)| may_select_machine(name)) {
        sum.update(format!("\0{name}={value}"));
    }

    let bytes = sum.finalize();
    format!("{:08x}", u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
}

fn may_select_machine(parameter: &str) -> bool {
    SELECTORS.contains(&parameter) || !UNRELATED.iter().any(|part| parameter.contains(part))
}
