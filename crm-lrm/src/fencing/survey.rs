//! What a device says without switching anything: whether it can be used, and which nodes it knows.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{FenceDevice, Purpose};
use crate::Lrm;
use crate::stonith::{HostCheck, host_check};

/// The answers of one device to one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The resource that configures it.
    pub device: String,
    /// Its agent.
    pub agent: String,
    /// Why it cannot be used; empty if it can.
    pub trouble: String,
    /// The nodes that it could fence.
    pub hosts: Vec<String>,
    /// What it could not say of a node. If that is among the hosts, only its outlet was not checked.
    pub doubts: Vec<Doubt>,
    /// The nodes for which it is disproved, so that only a real test uses it. They may be among the hosts.
    #[serde(default)]
    pub disproved: Vec<String>,
    /// Its parameters do not name its nodes, so that it is asked for them whenever one has to be fenced.
    pub is_asked: bool,
}

/// What a device has failed to tell about a node. Between nodes it has the form `NODE: REASON`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Doubt {
    /// The node to be fenced.
    pub node: String,
    /// What has gone wrong.
    pub reason: String,
}

impl From<String> for Doubt {
    fn from(text: String) -> Doubt {
        let (node, reason) = text.split_once(": ").unwrap_or_default();
        Doubt { node: node.into(), reason: reason.into() }
    }
}

impl From<Doubt> for String {
    fn from(Doubt { node, reason }: Doubt) -> String {
        format!("{node}: {reason}")
    }
}

impl Survey {
    /// What the device has failed to tell about a node.
    pub fn doubt_about(&self, node: &str) -> Option<&str> {
        self.doubts.iter().find(|doubt| doubt.node == node).map(|doubt| &*doubt.reason)
    }
}

/// What a node has heard from all devices that it may run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Surveys {
    /// Device by device.
    pub devices: Vec<Survey>,
    /// The fencing levels of every node, best first, each with its devices; none: any device will do.
    pub levels: BTreeMap<String, Vec<Vec<String>>>,
    /// Every node ends by its own watchdog if nothing else ends it.
    #[serde(default)]
    pub watchdog: bool,
}

impl Lrm {
    /// Asks a device from here whether it can be used, and which of these nodes it could fence.
    pub async fn survey(&self, device: &FenceDevice, nodes: &[String], limit: Duration) -> Survey {
        let checked = self.check_device(device, limit).await;
        let mut survey = Survey {
            device: device.id.clone(),
            agent: device.agent.kind.clone(),
            trouble: checked.reason,
            is_asked: host_check(&device.params, None) != HostCheck::StaticList,
            ..Survey::default()
        };
        if !survey.trouble.is_empty() {
            return survey;
        }
        for node in nodes {
            match self.covers(Purpose::Check, device, node, limit).await {
                Ok(true) => survey.hosts.push(node.clone()),
                Ok(false) => {}
                Err(reason) => survey.doubts.push(Doubt { node: node.clone(), reason }),
            }
        }
        survey
    }
}
