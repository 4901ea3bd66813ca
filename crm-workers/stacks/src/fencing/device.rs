//! The fence device of one node: its definition, and how it compares with the configuration.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::devices::Devices;
use crm_core::model::status;
use crm_language::quote_word;
use crm_lrm::secrets::{Hidden, REFERENCE};

use super::identity::Machine;
use super::platforms::{Login, Platform};
use super::values::{Endpoint, Values};

/// The parameters that delay a fencing.
pub(super) const DELAYS: [&str; 2] = ["pcmk_delay_base", "pcmk_delay_max"];
const INSECURE: &str = "ssl_insecure";

/// A device as the wizard defines it.
#[derive(Debug)]
pub struct Device {
    /// The resource's ID.
    pub id: String,
    /// The node that it fences.
    pub node: String,
    /// The machine and its address, for messages.
    pub machine: String,
    /// The machine has the node's UUID.
    pub is_identified: bool,
    /// The password, unless it is stored already or the platform has none.
    pub new_password: Option<Hidden>,
    /// The configuration has it with these parameters, and it is not stopped.
    pub is_configured: bool,
    /// It is configured, and has reset its node.
    pub is_proved: bool,
    platform: &'static Platform,
    /// Those that select the machine or log in. The administrator may tune all others.
    parameters: BTreeMap<&'static str, String>,
}

/// The ID of a node's device.
pub(super) fn id_for(node: &str) -> String {
    format!("fence-{node}")
}

impl Device {
    pub(super) fn new(
        values: &Values,
        node: &str,
        endpoint: &Endpoint,
        machine: &Machine,
    ) -> Device {
        let platform = values.platform;
        let mut parameters = BTreeMap::from([
            ("ip", endpoint.host.clone()),
            ("ipport", endpoint.port.to_string()),
            ("username", values.user.clone()),
            ("pcmk_host_list", node.to_owned()),
        ]);
        match &values.key {
            Some(key) => parameters.insert("identity_file", key.clone()),
            None => parameters.insert("password", REFERENCE.to_owned()),
        };
        if values.is_insecure && platform.login == Login::Https {
            parameters.insert(INSECURE, "1".to_owned());
        }
        parameters
            .extend(platform.parameters.iter().map(|(name, value)| (*name, (*value).to_owned())));
        parameters.extend(platform.outlet_parameter.map(|name| (name, machine.outlet.clone())));
        parameters.extend(machine.parameters.iter().cloned());

        Device {
            id: id_for(node),
            node: node.to_owned(),
            machine: format!("{} at {endpoint}", machine.label()),
            is_identified: false,
            new_password: None,
            is_configured: false,
            is_proved: false,
            platform,
            parameters,
        }
    }

    /// Notes whether the cluster has this device, and has proved it.
    pub(super) fn compare(&mut self, devices: &Devices, is_node_proved: bool) {
        self.is_configured = devices.find(&self.id).is_some_and(|existing| {
            let actual = existing.params(None);
            existing.kind() == self.platform.agent
                && self.parameters.iter().all(|(name, value)| actual.get(*name) == Some(value))
                && actual.contains_key(INSECURE) == self.parameters.contains_key(INSECURE)
        });
        self.is_proved = self.is_configured && is_node_proved;
    }

    /// Whether the last fencing of its node was done by this device.
    pub fn was_last_to_fence(&self, cib: &Element) -> bool {
        let last = status::fencing::attempts(cib)
            .rfind(|attempt| attempt.has_fenced() && attempt.target == self.node);
        last.is_some_and(|attempt| attempt.device == self.id)
    }

    /// Its definition, in the configuration language.
    pub fn statement(&self) -> String {
        let mut statement = format!("primitive {} stonith:{} params", self.id, self.platform.agent);
        for (name, value) in &self.parameters {
            statement += &format!(" {name}={}", quote_word(value));
        }

        let timeout = format!("timeout={}s", self.platform.timeout.as_secs());
        statement += &format!(" pcmk_off_{timeout} pcmk_on_{timeout} pcmk_reboot_{timeout}");
        statement + &format!(" op start interval=0 {timeout} op monitor interval=1h {timeout}\n")
    }
}
