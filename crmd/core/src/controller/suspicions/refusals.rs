//! Refusals: this member's reasons not to fence a node with a device, until that device reports the node as on.
//!
//! An agent confirms the fencing of a machine that is already off. If that is the wrong machine, the node keeps running.
//!
//! Refusals are kept on the disk, because the node may be cut off after a reboot of this member, so that the check cannot
//! be repeated. Each belongs to the device's [target](selection::target), so a corrected outlet ends it.

use crm_core::agents::{Facts, Fencing};
use crm_lrm::FenceDevice;
use crm_messaging::group::NodeId;

use crate::controller::context::Context;
use crate::controller::fencing::selection;
use crate::controller::fencing::stored::{Reason, Refusals};

impl Reason {
    /// What is wrong with the device, and what to do.
    pub fn explain(self, node: &str) -> String {
        let fault = match self {
            Reason::CalledOff => format!("it reports {node} as off although that node is running"),
            Reason::NewMachine => {
                format!("it has not reported {node} as on since that node moved to another machine")
            }
        };
        format!("{fault}; check the outlet or machine name that it has for {node}")
    }
}

impl Refusals {
    /// Why the device, with its current parameters, is not used for the node.
    pub(super) fn reason(
        &self,
        cx: &Context,
        node: NodeId,
        device: &FenceDevice,
    ) -> Option<Reason> {
        if self.0.is_empty() {
            return None;
        }
        self.0.get(&key(cx, node, device)).copied()
    }

    pub(super) fn add(&mut self, cx: &Context, node: NodeId, device: &FenceDevice, reason: Reason) {
        // Such a device controls no machine at all, and is reported as simulated.
        let fencing = Facts::of_fence_agent(&device.agent.kind).fencing();
        if fencing != Some(Fencing::Simulated) {
            self.0.insert(key(cx, node, device), reason);
        }
    }

    pub(super) fn remove(&mut self, cx: &Context, node: NodeId, device: &FenceDevice) {
        self.0.remove(&key(cx, node, device));
    }
}

fn key(cx: &Context, node: NodeId, device: &FenceDevice) -> String {
    selection::target(&device.agent.kind, &device.params, &cx.name_of(node))
}
