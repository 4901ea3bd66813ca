//! The agents and fence devices that are built into the executable.

/// The subcommand that runs a built-in fence device.
pub const DEVICE: &str = "fence-device";

/// All built-in agents and fence devices, as the executor needs to know them.
pub fn built_in() -> Vec<crm_lrm::BuiltIn> {
    let own = |agent: &&resource_agents::declare::Agent| crm_lrm::BuiltIn {
        class: "ocf".to_owned(),
        provider: Some(resource_agents::PROVIDER.to_owned()),
        kind: agent.name.to_owned(),
        stands_in_for: agent.stands_in_for.iter().map(|p| (*p).to_owned()).collect(),
        args: ["agent", resource_agents::PROVIDER, agent.name].map(str::to_owned).to_vec(),
        stays: resource_agents::stays(agent),
    };
    let device = |device: &crm_lrm::carried::Device| crm_lrm::BuiltIn {
        class: "stonith".to_owned(),
        provider: None,
        kind: device.name.to_owned(),
        stands_in_for: Vec::new(),
        args: [DEVICE, device.name].map(str::to_owned).to_vec(),
        stays: false,
    };
    let devices = crm_lrm::carried::DEVICES.iter().map(device);
    resource_agents::AGENTS.iter().map(own).chain(devices).collect()
}
