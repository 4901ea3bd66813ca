//! The stored form of the [proofs](super::proofs) of devices, their refusals, and the duties to
//! [power on](super::power_on).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a member keeps on its disk about the fence devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceState {
    pub(super) proofs: Proofs,
    /// The outlets that have to be powered on again.
    pub(super) power_on: Vec<Outlet>,
    #[serde(default)]
    pub(super) machines: Machines,
    #[serde(default)]
    pub(crate) refusals: Refusals,
}

/// The SMBIOS UUID with which each node has last joined, by its node ID.
pub(super) type Machines = BTreeMap<u32, String>;

#[cfg(test)]
impl FenceState {
    /// Whether some node has yet to be powered on.
    pub(crate) fn owes_power_on(&self) -> bool {
        !self.power_on.is_empty()
    }
}

/// A device that may have switched a host off, and has to switch it on again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outlet {
    pub(super) target: String,
    pub(super) device: String,
}

/// The entries, by the [target](super::selection::target) of the device for the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Proofs(pub(super) BTreeMap<String, Entry>);

/// In the order of precedence between entries of the same version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    #[default]
    Untested,
    Proved,
    Disproved,
}

/// A device's confirmation that has not been settled yet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Claim {
    pub(super) node: u32,
    /// The boot for which the device was ordered.
    pub(super) boot: String,
    /// That boot must have ended. A device that only cuts a node off is not disproved by its return.
    pub(super) is_binding: bool,
}

/// What is known of one device for one node. Of two entries, the greater one is newer.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Counts the changes.
    pub(super) version: u64,
    pub(super) state: State,
    pub(super) claim: Option<Claim>,
    /// The [settings](super::selection::settings) with which the device has last confirmed a fencing.
    #[serde(default)]
    pub(super) settings: String,
}

/// Why a device may control another machine than a node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// The node was heard after the device had reported it as off.
    CalledOff,
    /// The node has joined from another machine, as after a restore.
    NewMachine,
}

/// This member's reasons not to use a device, by the target of that device for the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals(pub(crate) BTreeMap<String, Reason>);
