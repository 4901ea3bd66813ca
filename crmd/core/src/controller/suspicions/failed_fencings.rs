//! The devices that have failed to fence a node, although no query has found them unreachable.
//!
//! Such a device is still tried, but it is reported until it has fenced that node. No query can find the defect again,
//! so the member keeps the record on its disk.

use std::collections::BTreeMap;

use crm_lrm::FenceDevice;
use crm_messaging::group::NodeId;
use serde::{Deserialize, Serialize};

use super::selection;

/// The fence devices that have failed to fence a node from this member.
// By node ID and device ID, the digest of the parameters with which the device has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedFencings(BTreeMap<u32, BTreeMap<String, String>>);

impl FailedFencings {
    /// Whether the device has failed with its current parameters.
    pub(super) fn contains(&self, node: NodeId, device: &FenceDevice) -> bool {
        let recorded = self.0.get(&node.0).and_then(|devices| devices.get(&device.id));
        recorded.is_some_and(|digest| *digest == selection::digest(device))
    }

    /// Returns whether the record has changed.
    #[must_use]
    pub(super) fn add(&mut self, node: NodeId, device: &FenceDevice) -> bool {
        if selection::is_simulated(device) || self.contains(node, device) {
            return false;
        }

        self.0.entry(node.0).or_default().insert(device.id.clone(), selection::digest(device));
        true
    }

    /// Returns whether the record has changed.
    #[must_use]
    pub(super) fn remove(&mut self, node: NodeId, device: &str) -> bool {
        let removed = self.0.get_mut(&node.0).and_then(|devices| devices.remove(device));
        self.0.retain(|_, devices| !devices.is_empty());
        removed.is_some()
    }
}
