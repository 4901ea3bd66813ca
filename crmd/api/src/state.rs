//! Facts derived from a daemon's reported state.

use crate::proto::StateReply;

impl StateReply {
    /// The names of the online members other than the reporting node.
    pub fn online_peers(&self) -> Vec<&str> {
        let online = self.members.iter().filter(|member| member.online);
        online.map(|member| member.name.as_str()).filter(|name| *name != self.local_node).collect()
    }

    /// Whether a quorum device is configured and healthy.
    pub fn device_works(&self) -> bool {
        self.device.as_ref().is_some_and(|device| !device.in_trouble)
    }
}
