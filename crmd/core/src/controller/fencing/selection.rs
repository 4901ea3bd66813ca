//! Identifies the machine and the account that a fence device is configured to use for a node.
//!
//! What is known of a device is recorded with this digest, so correcting one of those parameters ends the record.

use crm_lrm::stonith::port;
use crm_rules::fencing::Params;
use sha2::{Digest as _, Sha256};

/// Any parameter may select a machine, unless its name contains one of these.
const UNRELATED: [&str; 6] = ["pcmk_", "timeout", "delay", "wait", "passw", "verbose"];

/// A short digest of the agent, the node's name and outlet, and the parameters that may select a machine.
pub fn digest(kind: &str, params: &Params, node: &str) -> String {
    let outlet = port(params, node);
    let mut sum = Sha256::new().chain_update(format!("{kind}\0{node}\0{outlet}"));
    for (name, value) in params.iter().filter(|(name, _)| may_select_machine(name)) {
        sum.update(format!("\0{name}={value}"));
    }

    let mut prefix = [0; 8];
    prefix.copy_from_slice(&sum.finalize()[..8]);
    format!("{:016x}", u64::from_be_bytes(prefix))
}

fn may_select_machine(parameter: &str) -> bool {
    parameter == "pcmk_host_argument" || !UNRELATED.iter().any(|part| parameter.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_selects_the_machine_of_this_node_counts() {
        let digest_with = |name: &str, value: &str| {
            let mut params = Params::from([("pcmk_host_map".into(), "n1:101;n2:102".into())]);
            params.insert(name.into(), value.into());
            digest("fence_pve", &params, "n1")
        };
        let original = digest_with("pcmk_reboot_timeout", "60");

        assert_eq!(digest_with("password", "new"), original);
        assert_eq!(digest_with("pcmk_host_map", "n1:101;n2:109"), original);
        assert_ne!(digest_with("pcmk_host_map", "n1:109;n2:102"), original);
        assert_ne!(digest_with("ip", "192.0.2.1"), original);
    }
}
