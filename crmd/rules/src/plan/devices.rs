//! A fence device whose start or monitor has failed recovers without a cleanup.
//!
//! Those operations only test whether the device answers, and leave nothing behind that an administrator would have to
//! inspect. An outage of the management network fails them on every node, and the fail counts would keep the device
//! stopped long after it answers again.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status::{self, history};

use super::Situation;

/// How long after its last failure on a node a device is tried there again.
const FAILURE_TIMEOUT: &str = "60s";

/// The rule `expiring-device-failures`: gives the devices that have failed a `failure-timeout`, unless they have their
/// own.
pub(super) fn expire_failures(situation: &Situation<'_>, input: &mut Element) {
    let Some(resources) = input.at_mut(&["configuration", "resources"]) else { return };

    for id in failed_devices(situation.cib) {
        if let Some(device) = resources.find_id_mut(id) {
            device.push(default_timeout(id));
        }
    }
}

/// A set of meta attributes whose score lets every configured set of the device override it.
fn default_timeout(device: &str) -> Element {
    let id = format!("{device}-default-failure-timeout");
    let pair = Element::new("nvpair")
        .with("id", format!("{id}-value"))
        .with("name", "failure-timeout")
        .with("value", FAILURE_TIMEOUT);

    Element::new("meta_attributes").with("id", id).with("score", "-INFINITY").with_child(pair)
}

/// The devices that have a fail count on some node. The history has their class even if it comes from a template.
fn failed_devices(cib: &Element) -> BTreeSet<&str> {
    let mut failed = BTreeSet::new();
    for state in status::node_states(cib) {
        for (count, _) in state.fail_counts() {
            let device = state.resources().find(|resource| {
                resource.agent().class == "stonith" && count.concerns(resource.id())
            });
            failed.extend(device.map(|device| history::base(device.id())));
        }
    }
    failed
}
