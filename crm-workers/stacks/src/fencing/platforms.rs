//! What is known about each platform. The distribution's agents do all switching.

use std::time::Duration;

/// The interface through which the wizard lists a platform's machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Proxmox,
    Libvirt,
    Vsphere,
    Redfish,
    Ipmi,
}

/// How the agent logs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// With a password, over HTTPS.
    Https,
    /// With a password, over IPMI.
    Ipmi,
    /// With a private key.
    Ssh,
}

/// What a device depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One address may control all nodes. Its guests pause for snapshots and migrations.
    Hypervisor,
    /// Each node has its own.
    Bmc,
}

/// A row of [`PLATFORMS`].
#[derive(Debug)]
pub struct Platform {
    /// The value of the wizard's parameter `platform`.
    pub name: &'static str,
    pub(super) kind: Kind,
    pub(super) agent: &'static str,
    pub(super) login: Login,
    pub(super) port: u16,
    /// The program that the lookup runs, and its package.
    pub(super) tool: (&'static str, &'static str),
    pub(super) api: Api,
    /// The agent's parameters that are the same for every device.
    pub(super) parameters: &'static [(&'static str, &'static str)],
    /// The agent's parameter that selects the machine. An IPMI address has only one.
    pub(super) outlet_parameter: Option<&'static str>,
    /// For one action of the agent.
    pub(super) timeout: Duration,
    /// The likely causes if a device answers queries, but does not switch.
    pub switching_needs: &'static str,
}

const HYPERVISOR_FAILURE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) const PLATFORMS: [Platform; 5] = [
    Platform {
        name: "proxmox",
        kind: Kind::Hypervisor,
        agent: "fence_pve",
        login: Login::Https,
        port: 8006,
        tool: ("curl", "curl"),
        api: Api::Proxmox,
        parameters: &[("pve_node_auto", "1")],
        outlet_parameter: Some("plug"),
        // The stop of a guest under Proxmox's HA manager waits for two loops of 10 s.
        timeout: Duration::from_secs(120),
        switching_needs: "the user needs VM.PowerMgmt on the VM, and a backup or a migration must not lock it",
    },
    Platform {
        name: "libvirt",
        kind: Kind::Hypervisor,
        agent: "fence_virsh",
        login: Login::Ssh,
        port: 22,
        tool: ("ssh", "openssh-client"),
        api: Api::Libvirt,
        parameters: &[],
        outlet_parameter: Some("plug"),
        timeout: Duration::from_secs(60),
        switching_needs: "the user must be allowed to run 'virsh destroy' and 'virsh start'",
    },
    Platform {
        name: "vsphere",
        kind: Kind::Hypervisor,
        agent: "fence_vmware_rest",
        login: Login::Https,
        port: 443,
        tool: ("curl", "curl"),
        api: Api::Vsphere,
        // Without it, the agent sends the password over plain HTTP.
        parameters: &[("ssl", "1")],
        outlet_parameter: Some("plug"),
        timeout: Duration::from_secs(120),
        switching_needs: "the user needs VirtualMachine.Interact.PowerOff and PowerOn, and no other task may be running on the VM",
    },
    Platform {
        name: "redfish",
        kind: Kind::Bmc,
        agent: "fence_redfish",
        login: Login::Https,
        port: 443,
        tool: ("curl", "curl"),
        api: Api::Redfish,
        parameters: &[],
        outlet_parameter: Some("systems_uri"),
        timeout: Duration::from_secs(120),
        switching_needs: "the user needs the role Operator",
    },
    Platform {
        name: "ipmi",
        kind: Kind::Bmc,
        agent: "fence_ipmilan",
        login: Login::Ipmi,
        port: 623,
        tool: ("ipmitool", "ipmitool"),
        api: Api::Ipmi,
        parameters: &[("lanplus", "1"), ("privlvl", "operator")],
        outlet_parameter: None,
        timeout: Duration::from_secs(60),
        switching_needs: "the user needs the privilege level Operator",
    },
];

impl Platform {
    /// The programs that every node needs, each with its package.
    pub(super) fn programs(&self) -> [(&'static str, &'static str); 2] {
        [(self.agent, "fence-agents"), self.tool]
    }

    /// The failure timeout that its machines need, if the default is too short.
    pub fn failure_timeout(&self) -> Option<Duration> {
        (self.kind == Kind::Hypervisor).then_some(HYPERVISOR_FAILURE_TIMEOUT)
    }

    /// The failure that its devices cannot fence.
    pub fn gap(&self) -> &'static str {
        match self.kind {
            Kind::Hypervisor => "the loss of a hypervisor, or of the address that a device uses",
            Kind::Bmc => "a server that loses its power or its network together with its BMC",
        }
    }
}
