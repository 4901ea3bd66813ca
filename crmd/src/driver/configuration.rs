//! The node's own configuration while the daemon runs: reloads of cluster.conf, changes of the node list, and the key.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crm_api::proto::StateReply;
use crm_api::trouble::Trouble;
use crm_messaging::config::ClusterConf;
use crm_messaging::engine::{Peer, list_in_force_on_disk};
use crm_messaging::group::ListId;
use crm_messaging::proto::peer::Finding;
use crmd_core::controller::Listing;

use super::background::{Background, Completion};
use crate::engine::Engine;
use crate::join_service;
use crate::keys::Keys;
use crate::nodelist::{self, Prepared};
use crate::reload::{InForce, Read};

/// After this long without quorum, a node asks its peers whether it has missed a change of the node list.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// See the module's description.
pub struct Configuration {
    in_force: InForce,
    keys: Keys,
    state_directory: PathBuf,
    /// The address of each listed node's join service.
    join_services: Vec<SocketAddr>,
    /// The node list that the engine was given last, until it is written to cluster.conf.
    unwritten_list: Option<ListId>,
    /// The newest node list that is known to be in force.
    current_list: ListId,
    /// While there is no quorum: when it was lost, or when the peers were last polled.
    inquorate_since: Option<Instant>,
    engine: Arc<dyn Engine>,
    background: Background,
}

/// The first address of each node, in the order of the node IDs.
fn join_services(peers: &[Peer]) -> Vec<SocketAddr> {
    let mut peers: Vec<&Peer> = peers.iter().collect();
    peers.sort_by_key(|peer| peer.id);
    peers.iter().filter_map(|peer| peer.addresses.first().copied()).collect()
}

impl Configuration {
    /// Starts from the settings with which the engine was started.
    pub fn new(
        in_force: InForce,
        keys: Keys,
        state_directory: PathBuf,
        peers: &[Peer],
        engine: Arc<dyn Engine>,
        background: Background,
    ) -> Configuration {
        Configuration {
            in_force,
            keys,
            current_list: list_in_force_on_disk(&state_directory),
            state_directory,
            join_services: join_services(peers),
            unwritten_list: None,
            inquorate_since: Some(Instant::now()),
            engine,
            background,
        }
    }

    pub(super) fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Problems with the key, with the files, and with the identity of a node.
    pub(super) fn troubles(&self, local_name: &str) -> Vec<Trouble> {
        let twins =
            self.engine.twins().into_iter().filter_map(|node| self.in_force.conf().node(node));
        twins
            .map(|node| Trouble::Twin { node: node.name.clone() })
            .chain(self.engine.is_refused().then(|| Trouble::Copy { node: local_name.into() }))
            .chain(self.keys.problems())
            .collect()
    }

    /// Adds whether the cluster would lose quorum without this node.
    pub(super) fn add_status(&self, state: &mut StateReply) {
        let conf = self.in_force.conf();
        state.needed_for_quorum = Some(
            state.quorate
                && conf.lacks_quorum_without(
                    &state.local_node,
                    &state.online_peers(),
                    state.device_works(),
                ),
        );
    }

    /// Applies a cluster.conf that was read again, and records the outcome in `reply`.
    pub(super) fn reload(&mut self, mut reply: Finding, read: Result<Read, String>) -> Finding {
        let set_timing = |timing| self.engine.set_timing(timing);
        match read.and_then(|read| self.in_force.take(&read, set_timing)) {
            Ok(change) => {
                change.taken.iter().for_each(|text| tracing::info!("cluster.conf: {text}"));
                change.later.iter().for_each(|text| tracing::warn!("cluster.conf: {text}"));
                reply.taken = change.taken;
                reply.later = change.later;
            }
            Err(why) => reply.trouble = why,
        }
        reply
    }

    /// Step 1 of a node list change: resolves the list and stages it on disk.
    pub(super) fn prepare_node_list(&self, list: Box<Listing>) {
        let (config, state) = self.paths();
        self.background.spawn_blocking(move || {
            Some(Completion::NodeListPrepared(Box::new(nodelist::prepare(&config, &state, &list))))
        });
    }

    /// Step 2: hands the staged list to the engine.
    pub(super) fn apply_node_list(&mut self, Prepared { conf, nodes }: Prepared) {
        if let Some(timing) = self.in_force.take_nodes(&conf) {
            self.engine.set_timing(timing);
        }
        self.join_services = join_services(&nodes.peers);
        self.unwritten_list = Some(conf.list);
        self.engine.set_nodes(nodes);
        self.engine.conf_changed(self.in_force.conf());
        // A node that learns of the list late may already know that it is in force.
        self.write_node_list();
    }

    /// Step 3: the engine reports that `list` is in force, so it is written to cluster.conf.
    pub(super) fn list_in_force(&mut self, list: ListId) {
        self.current_list = list.max(self.current_list);
        self.write_node_list();
    }

    /// A peer's cluster.conf has `list`. Only lists that are in force are written there.
    pub(super) fn peer_has_list(&mut self, list: ListId) {
        self.current_list = list.max(self.current_list);
    }

    fn write_node_list(&mut self) {
        let Some(list) = self.unwritten_list.take_if(|list| *list <= self.current_list) else {
            return;
        };
        let (config, state) = self.paths();
        self.background.spawn_blocking(move || {
            Some(Completion::NodeListWritten(list, nodelist::finish(&config, &state)))
        });
    }

    /// Called for every view.
    pub(super) fn set_quorate(&mut self, quorate: bool) {
        self.inquorate_since = (!quorate).then(Instant::now);
    }

    /// Asks the peers for a newer node list, if this node has been without quorum for a while.
    pub(super) fn poll_peers(&mut self) {
        if self.inquorate_since.is_none_or(|since| since.elapsed() < POLL_INTERVAL) {
            return;
        }
        self.inquorate_since = Some(Instant::now());
        let (key, list) = (self.keys.current(), self.in_force.list());
        let peers = self.join_services.clone();
        self.background.spawn_blocking(move || {
            let text = join_service::ask_for_news(&peers, &key, list)?;
            let conf = ClusterConf::parse("cluster.conf", &text).ok()?;
            Some(Completion::NewerNodeList(Box::new(conf)))
        });
    }

    fn paths(&self) -> (PathBuf, PathBuf) {
        (self.in_force.path().to_owned(), self.state_directory.clone())
    }
}
