//! Whether a device has been shown to control the machine of a node: it is *untested*, *proved* or *disproved*.
//!
//! A device that confirms a fencing *claims* that the node's boot has ended. The node's next `Hello` settles the claim:
//! another boot ID proves the device, and the same boot disproves it. A disproved device is not used for that node,
//! except by a real test.
//!
//! Every member keeps the entries on its disk, and sends them in its `Hello`. An entry belongs to the device's
//! [target](selection::target), and not to its ID: it survives a rename, and ends with a corrected outlet.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::devices::{Device, Devices};
use crm_core::model::status;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;
use crm_rules::fencing::is_for_other_nodes;

use super::devices::can_be_proved;
use super::selection;
use super::stored::{Claim, Entry, Proofs, State};
use crate::controller::context::Context;

/// Beyond this many entries for each node, those of devices that are no longer configured are dropped.
const ENTRIES_PER_NODE: usize = 16;

impl Entry {
    fn settle(&mut self, state: State) {
        self.version = self.version.saturating_add(1);
        self.state = state;
        self.claim = None;
    }

    /// A proof holds only for the settings that it has tested.
    fn state_with(&self, settings: &str) -> State {
        if self.state == State::Proved && self.settings != settings {
            return State::Untested;
        }
        self.state
    }
}

fn key_of(device: Device<'_>, node: &str) -> String {
    selection::target(device.kind(), &device.params(None), node)
}

impl Proofs {
    /// The devices with these IDs have together confirmed a fencing.
    pub(super) fn claim(&mut self, cx: &Context, ids: &[String], claim: &Claim) {
        let node = NodeId(claim.node);
        let name = cx.name_of(node);
        let devices = Devices::new(cx.document(), cx.moment());

        // A device that cycles the power can confirm after the node is back.
        let present_boot = status::boot(cx.document(), node).filter(|_| cx.is_member(node));
        let has_rebooted = present_boot.is_some_and(|boot| !boot.is_empty() && boot != claim.boot);

        for device in ids.iter().filter_map(|id| devices.find(id)).filter(can_be_proved) {
            let entry = self.0.entry(key_of(device, &name)).or_default();
            let settings = selection::settings(&device.params(None));
            entry.settle(entry.state_with(&settings));
            entry.settings = settings;
            entry.claim = Some(claim.clone());
            if has_rebooted {
                entry.settle(State::Proved);
            }
        }
    }

    /// This node has learned of its own fencing. It may reboot for that reason, which must not prove the device.
    pub(super) fn on_own_fencing(&mut self, cx: &Context) {
        let is_refuted = |claim: &Claim| {
            claim.is_binding && claim.node == cx.local().0 && claim.boot == cx.settings().boot
        };
        for entry in self.0.values_mut() {
            if entry.claim.as_ref().is_some_and(is_refuted) {
                entry.settle(State::Disproved);
            }
        }
    }

    /// Ends the proofs for a node, because they were made with another machine.
    pub(super) fn end_for(&mut self, cx: &Context, node: NodeId) {
        let name = cx.name_of(node);
        for device in Devices::new(cx.document(), cx.moment()).iter() {
            let entry = self.0.get_mut(&key_of(device, &name));
            if let Some(entry) = entry.filter(|entry| entry.state == State::Proved) {
                entry.settle(State::Untested);
            }
        }
    }

    /// The entries, for a `Hello`.
    pub(super) fn to_wire(&self) -> String {
        serde_json::to_string(self).expect("the keys are strings")
    }

    /// Adopts the newest entries of all members, and settles the claims about those members.
    pub(super) fn on_hellos(&mut self, cx: &Context, hellos: &BTreeMap<NodeId, Hello>) {
        let reported =
            hellos.values().filter_map(|hello| serde_json::from_str(&hello.fence_proofs).ok());
        for (key, entry) in reported.flat_map(|proofs: Proofs| proofs.0) {
            let known = self.0.entry(key).or_default();
            if entry > *known {
                *known = entry;
            }
        }

        for entry in self.0.values_mut() {
            let Some(claim) = &entry.claim else { continue };
            let Some(hello) = hellos.get(&NodeId(claim.node)) else { continue };

            let state = if hello.boot != claim.boot && !hello.boot.is_empty() {
                State::Proved
            } else if claim.is_binding && hello.boot == claim.boot && !hello.is_newcomer {
                State::Disproved
            } else {
                // A restarted container can keep its boot ID, so that of a newcomer shows nothing.
                entry.state
            };
            entry.settle(state);
        }

        self.forget_surplus(cx);
    }

    fn forget_surplus(&mut self, cx: &Context) {
        if self.0.len() <= ENTRIES_PER_NODE * cx.nodes().len() {
            return;
        }

        let devices = Devices::new(cx.document(), cx.moment());
        let mut configured = BTreeSet::new();
        for name in cx.nodes().values() {
            configured.extend(devices.iter().map(|device| key_of(device, name)));
        }
        self.0.retain(|key, _| configured.contains(key));
    }

    fn state(&self, device: Device<'_>, node: &str) -> State {
        let Some(entry) = self.0.get(&key_of(device, node)) else { return State::Untested };
        entry.state_with(&selection::settings(&device.params(None)))
    }

    /// The disproved devices, as pairs of device ID and node name.
    pub(super) fn disproved(&self, cx: &Context) -> Vec<(String, String)> {
        if self.0.values().all(|entry| entry.state != State::Disproved) {
            return Vec::new();
        }

        let mut disproved = Vec::new();
        for device in Devices::new(cx.document(), cx.moment()).iter() {
            for name in cx.nodes().values() {
                if self.state(device, name) == State::Disproved {
                    disproved.push((device.id().to_string(), name.clone()));
                }
            }
        }
        disproved
    }

    /// The nodes that have devices, none of which has been proved for them.
    pub(super) fn untested_nodes(&self, cx: &Context) -> Vec<String> {
        if cx.nodes().len() < 2 {
            return Vec::new();
        }

        let configured = Devices::new(cx.document(), cx.moment());
        let devices: Vec<_> = configured
            .iter()
            .filter(can_be_proved)
            .map(|device| (device, device.params(None)))
            .collect();

        let is_untested = |name: &&String| {
            let covering = devices.iter().filter(|(_, params)| !is_for_other_nodes(params, name));
            let states: Vec<State> =
                covering.map(|(device, _)| self.state(*device, name)).collect();
            !states.is_empty() && !states.contains(&State::Proved)
        };
        cx.nodes().values().filter(is_untested).cloned().collect()
    }
}
