//! Ends the connections to nodes that the cluster has fenced.
//!
//! DRBD notices a dead peer only after its own timeouts. Until then a primary completes no write, and a secondary cannot be promoted.

use crm_drbd::{FENCED_NODES, Status, definition};

use super::Device;

impl Device<'_> {
    /// Returns whether it has tried anything. After a failure, DRBD's timeouts still apply.
    pub(super) fn drop_fenced_peers(&self, status: &Status) -> bool {
        let fenced =
            Vec::from_iter(self.context.meta(FENCED_NODES).unwrap_or_default().split_whitespace());
        let is_fenced = |name: &str| fenced.iter().any(|node| node.eq_ignore_ascii_case(name));
        let mut has_tried = false;
        for peer in status.peers.iter().filter(|peer| peer.is_connected() && !fenced.is_empty()) {
            let target = match &peer.name {
                Some(name) if is_fenced(name) => format!("{}:{name}", self.resource),
                None if self.only_peer().is_some_and(|name| is_fenced(&name)) => {
                    self.resource.into()
                }
                _ => continue,
            };
            // The second command lets the node connect when it returns.
            for command in [&["disconnect", "--force"][..], &["connect"]] {
                if !self.adm_on(&target, false, command).is_ok_and(|said| said.code == 0) {
                    crate::warn(&format!("drbdadm {} {target} has failed", command.join(" ")));
                }
            }
            has_tried = true;
        }
        has_tried
    }

    pub(super) fn only_peer(&self) -> Option<String> {
        let mut hosts = definition::read(&self.adm_as(false, &["dump"]).ok()?.out).pop()?.hosts;
        hosts.retain(|host| !host.name.eq_ignore_ascii_case(&self.context.node()));
        <[_; 1]>::try_from(hosts).ok().map(|[host]| host.name)
    }
}
