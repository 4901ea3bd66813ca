//! Drops the connections to nodes that the cluster has fenced.
//!
//! DRBD notices a dead peer only after its own timeouts. Until then a primary completes no write, and a secondary
//! cannot be promoted.
//!
//! The daemon passes the fenced nodes in the meta attribute [`FENCED_NODES`]. The agent drops their connections before
//! a promotion, and when it is notified that an instance has stopped.

use crm_drbd::{FENCED_NODES, Peer, Status, definition};

use super::Device;

impl Device<'_> {
    /// Resets each established connection to a fenced node, and returns whether there was one. If a reset fails,
    /// DRBD's timeouts still apply.
    pub(super) fn drop_fenced_peers(&self, status: &Status) -> bool {
        let Some(fenced_nodes) = self.context.meta(FENCED_NODES) else { return false };
        let fenced_nodes: Vec<&str> = fenced_nodes.split_whitespace().collect();
        if fenced_nodes.is_empty() {
            return false;
        }

        let mut has_fenced_peer = false;
        for peer in status.peers.iter().filter(|peer| peer.is_connected()) {
            if let Some(connection) = self.connection_if_fenced(peer, &fenced_nodes) {
                self.reset_connection(&connection);
                has_fenced_peer = true;
            }
        }
        has_fenced_peer
    }

    /// If `peer` is fenced, returns the name by which `drbdadm` addresses the connection to it.
    fn connection_if_fenced(&self, peer: &Peer, fenced_nodes: &[&str]) -> Option<String> {
        let is_fenced =
            |name: &str| fenced_nodes.iter().any(|node| node.eq_ignore_ascii_case(name));

        match &peer.name {
            Some(name) if is_fenced(name) => Some(format!("{}:{name}", self.resource)),
            // DRBD 8.4 has one connection, and does not name the peer.
            None if is_fenced(&self.only_peer()?) => Some(self.resource.into()),
            _ => None,
        }
    }

    /// Disconnects by force, and then lets the node connect again when it returns. Failures are only logged.
    fn reset_connection(&self, connection: &str) {
        let commands: [&[&str]; 2] = [&["disconnect", "--force"], &["connect"]];
        for command in commands {
            let result = self.drbdadm_unstacked(connection, command);
            if !result.is_ok_and(|output| output.is_success()) {
                crate::warn(&format!("drbdadm {} {connection} has failed", command.join(" ")));
            }
        }
    }

    /// The name of the other node, if the definition has exactly one other node.
    fn only_peer(&self) -> Option<String> {
        let dump = self.drbdadm_unstacked(self.resource, &["dump"]).ok()?;
        let mut peers = definition::read(&dump.stdout).pop()?.hosts;
        peers.retain(|host| !host.name.eq_ignore_ascii_case(&self.context.node()));

        match peers.as_slice() {
            [peer] => Some(peer.name.clone()),
            _ => None,
        }
    }
}
