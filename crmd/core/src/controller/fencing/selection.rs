//! Identifies what a fence device is configured to do for a node. What is known of a device is recorded with these digests.
//!
//! Agents do not declare which parameters select a machine, so each digest errs on the cautious side. Evidence against
//! a device lasts until its [`target`] changes, and a proof only until any of its [`settings`] does.

use crm_lrm::stonith::port;
use crm_rules::fencing::Params;
use sha2::{Digest as _, Sha256};

/// The parameters that address a device.
const ADDRESSES: [&str; 8] = [
    "ip",
    "ipaddr",
    "ipport",
    "hypervisor_uri",
    "session_url",
    "serial_port",
    "devices",
    "sbd_device",
];
/// The parameters that select a machine there, or the scope in which its name is looked up.
const MACHINES: [&str; 17] = [
    "pcmk_host_argument",
    "plug",
    "port",
    "switch",
    "target",
    "systems_uri",
    "uuid",
    "hostname",
    "hostlist",
    "managed",
    "namespace",
    "vmware_datacenter",
    "region",
    "zone",
    "project",
    "resourceGroup",
    "subscriptionId",
];
/// A parameter whose name contains one of these is no reason to test a device again.
const TUNING: [&str; 6] = ["pcmk_", "timeout", "delay", "wait", "passw", "verbose"];

/// A digest of the agent, the node's name and outlet, and the parameters that are known to select a machine.
pub fn target(kind: &str, params: &Params, node: &str) -> String {
    let selects = |name: &str| ADDRESSES.contains(&name) || MACHINES.contains(&name);
    digest(&format!("{kind}\0{node}\0{}", port(params, node)), params, selects)
}

/// A digest of the parameters that may decide whether a device works, such as its account.
pub(super) fn settings(params: &Params) -> String {
    digest("", params, |name| !TUNING.iter().any(|part| name.contains(part)))
}

fn digest(beginning: &str, params: &Params, is_included: impl Fn(&str) -> bool) -> String {
    let mut sum = Sha256::new().chain_update(beginning);
    for (name, value) in params.iter().filter(|(name, _)| is_included(name)) {
        sum.update(format!("\0{name}={value}"));
    }

    let mut prefix = [0; 8];
    prefix.copy_from_slice(&sum.finalize()[..8]);
    format!("{:016x}", u64::from_be_bytes(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_selects_the_machine_of_this_node_changes_its_target() {
        let original = Params::from([("pcmk_host_map".into(), "n1:101;n2:102".into())]);

        for (name, value, changes_target, changes_settings) in [
            ("password", "new", false, false),
            ("pcmk_reboot_timeout", "60", false, false),
            ("pcmk_host_map", "n1:101;n2:109", false, false),
            ("ssl_insecure", "1", false, true),
            ("username", "guest", false, true),
            ("pcmk_host_map", "n1:109;n2:102", true, false),
            ("ip", "192.0.2.1", true, true),
            ("plug", "7", true, true),
        ] {
            let mut changed = original.clone();
            changed.insert(name.into(), value.into());

            let is_same_target =
                target("fence_pve", &changed, "n1") == target("fence_pve", &original, "n1");
            assert_eq!(!is_same_target, changes_target, "{name}={value}");
            assert_eq!(settings(&changed) != settings(&original), changes_settings, "{name}");
        }
    }
}
