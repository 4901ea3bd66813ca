//! What each member has announced about its daemon.
//!
//! Every member must write the same status for the same messages. A release that changes how messages are applied
//! therefore raises [`LEVEL`], and keeps the behavior of the release before it while a member has a lower level. A
//! member below [`OLDEST_LEVEL`] is [refused](super::refusal).

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

/// The feature level that this release announces in its `Hello`.
pub const LEVEL: u32 = 6;
/// The feature level of release 0.5, the oldest one with which this release forms a cluster.
pub const OLDEST_LEVEL: u32 = 5;

/// What one member has announced.
#[derive(Clone, Debug)]
struct Peer {
    version: String,
    level: u32,
    /// What gives the member quorum in one half of the cluster.
    tie_breaker: String,
    /// The node has been in every view since its `Hello`.
    is_present: bool,
}

impl Peer {
    fn from_hello(hello: &Hello) -> Peer {
        Peer {
            version: hello.daemon_version.clone(),
            level: hello.feature_level,
            tie_breaker: hello.tie_breaker.clone(),
            is_present: true,
        }
    }
}

/// What the members announced when they last [synchronized](super::sync).
#[derive(Clone, Debug, Default)]
pub struct Peers(BTreeMap<NodeId, Peer>);

impl Peers {
    /// Whether a node sent a `Hello` when the members last synchronized.
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.contains_key(&node)
    }

    /// The release that a member runs; empty if it has not synchronized.
    pub fn version_of(&self, node: NodeId) -> &str {
        self.0.get(&node).filter(|peer| peer.is_present).map_or("", |peer| &peer.version)
    }

    /// The tie-breaker that each node has announced, including nodes that have departed since.
    pub fn tie_breakers(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let supported = self.0.iter().filter(|(_, peer)| peer.level >= OLDEST_LEVEL);
        supported.map(|(node, peer)| (*node, peer.tie_breaker.as_str()))
    }

    /// The members whose release is too old to form a cluster with this one.
    pub fn too_old(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.present().filter(|(_, peer)| peer.level < OLDEST_LEVEL).map(|(node, _)| *node)
    }

    /// Whether a member runs release 0.5.
    pub fn has_previous_release(&self) -> bool {
        self.present().any(|(_, peer)| peer.level == OLDEST_LEVEL)
    }

    fn present(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.0.iter().filter(|(_, peer)| peer.is_present)
    }

    /// Marks the nodes that are not among the `members` of a new view as absent.
    pub(super) fn mark_departed(&mut self, members: &BTreeSet<NodeId>) {
        for (node, peer) in &mut self.0 {
            peer.is_present &= members.contains(node);
        }
    }

    /// Records what the members have announced, once all `Hello`s have arrived.
    pub(super) fn record_hellos(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        self.0 = hellos.iter().map(|(&node, hello)| (node, Peer::from_hello(hello))).collect();
    }
}
