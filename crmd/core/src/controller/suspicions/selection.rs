//! Identifies the machine and the account that a fence device is configured for.
//!
//! A defect of a device is recorded with this digest, so correcting one of those parameters ends the record.

use crm_core::agents::{Facts, Fencing};
use crm_lrm::FenceDevice;
use sha2::{Digest as _, Sha256};

/// The cluster's own parameters that select a machine.
const SELECTORS: [&str; 2] = ["pcmk_host_map", "pcmk_host_argument"];
/// Any other parameter may select a machine, unless its name contains one of these.
const UNRELATED: [&str; 6] = ["pcmk_", "timeout", "delay", "wait", "passw", "verbose"];

/// A short digest of the agent and of the parameters that may select a machine.
pub(super) fn digest(device: &FenceDevice) -> String {
    let mut sum = Sha256::new().chain_update(&device.agent.kind);
    for (name, value) in device.params.iter().filter(|(name, _)| may_select_machine(name)) {
        sum.update(format!("\0{name}={value}"));
    }

    let bytes = sum.finalize();
    format!("{:08x}", u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
}

/// Whether the device controls no machine at all. It is reported as simulated, and no defect is recorded for it.
pub(super) fn is_simulated(device: &FenceDevice) -> bool {
    Facts::of_fence_agent(&device.agent.kind).fencing() == Some(Fencing::Simulated)
}

fn may_select_machine(parameter: &str) -> bool {
    SELECTORS.contains(&parameter) || !UNRELATED.iter().any(|part| parameter.contains(part))
}
