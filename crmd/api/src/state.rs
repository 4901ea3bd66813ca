//! Facts derived from a daemon's reported state.

use crate::proto::{CorosyncApi, LinkState, StateReply, TroubleReport};
use crate::trouble::Trouble;

impl LinkState {
    /// A link that has not lost a probe yet is still coming up.
    pub fn is_down(&self) -> bool {
        !self.up && self.lost > 0
    }
}

impl StateReply {
    /// The daemon's problems, without their sentences.
    pub fn typed_troubles(&self) -> Vec<Trouble> {
        self.problems.iter().map(TroubleReport::trouble).collect()
    }

    /// Adds a problem in both of its forms, unless it is listed already.
    pub fn add_trouble(&mut self, trouble: impl Into<TroubleReport>) {
        let report = trouble.into();
        if !self.troubles.contains(&report.text) {
            self.troubles.push(report.text.clone());
            self.problems.push(report);
        }
    }

    /// The names of the online members other than the reporting node.
    pub fn online_peers(&self) -> Vec<&str> {
        let online = self.members.iter().filter(|member| member.online);
        online.map(|member| member.name.as_str()).filter(|name| *name != self.local_node).collect()
    }

    /// The state of Corosync's client API, if the reporting daemon serves it.
    pub fn corosync_api(&self) -> Option<&CorosyncApi> {
        self.ring.as_ref()?.corosync_api.as_ref()
    }

    /// The process groups, such as DLM lockspaces, that have members on a node. They do not survive its daemon.
    pub fn groups_on(&self, node: &str) -> Vec<&str> {
        let id = self.members.iter().find(|member| member.name == node).map(|member| member.id);
        let members = self.corosync_api().into_iter().flat_map(|api| &api.members);
        let mut groups: Vec<&str> =
            members.filter(|m| Some(m.node) == id).map(|m| m.group.as_str()).collect();
        groups.dedup();
        groups
    }

    /// Whether a quorum device is configured and healthy.
    pub fn device_works(&self) -> bool {
        self.device.as_ref().is_some_and(|device| !device.in_trouble)
    }
}
