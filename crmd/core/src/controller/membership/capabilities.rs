//! What all members of the view support.
//!
//! Every member must write the same status for the same messages, so a change in how messages are applied takes
//! effect only once no member runs an older release. To add such a change, raise [`LEVEL`], add a [`Capability`] for
//! the new level, and ask `Context::all_support` where the behavior differs.
//!
//! Each member announces its *feature level* in the `Hello` that it sends when the members [synchronize](super::sync).
//! [`Capabilities`] keeps these announcements until the next synchronization.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

/// The feature level that this release announces in its `Hello`.
pub(super) const LEVEL: u32 = RELEASE_05;

// The feature levels, each named after the `Capability` that it introduces.
const RELEASE_02: u32 = 1;
const REMOTE_NODES: u32 = 2;
const RELEASE_03: u32 = 3;
const RELEASE_04: u32 = 4;
const RELEASE_05: u32 = 5;

/// Replicated behavior that some release lacks.
///
/// The first three are older than feature levels, and are recognized by other fields of `Hello`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// Commits follow the protocol of [`crate::replication`], whose eras correspond to Raft's terms.
    Eras,
    /// A change of a permanent attribute is merged into whatever configuration is current on delivery.
    MergedCommits,
    /// All members run a release after 0.1, and therefore write identical status sections. The status's update count
    /// continues across a synchronization.
    UniformStatus,
    /// Feature level 1: everything else that release 0.2 added.
    Release02,
    /// Feature level 2: orders, results and states of remote and guest nodes.
    RemoteNodes,
    /// Feature level 3: what release 0.3 added.
    Release03,
    /// Feature level 4: what release 0.4 added.
    Release04,
    /// Feature level 5: what release 0.5 added.
    Release05,
}

/// Whether the sender of a `Hello` supports [`Capability::Release03`]. This and the next two serve the comparison of
/// the `Hello`s, during which [`Capabilities`] still describes the previous synchronization.
pub(super) fn is_release_03(hello: &Hello) -> bool {
    hello.feature_level >= RELEASE_03
}

/// Whether the sender of a `Hello` supports [`Capability::Release04`].
pub(super) fn is_release_04(hello: &Hello) -> bool {
    hello.feature_level >= RELEASE_04
}

/// Whether the sender of a `Hello` supports [`Capability::Release05`].
pub(super) fn is_release_05(hello: &Hello) -> bool {
    hello.feature_level >= RELEASE_05
}

/// What one member has announced.
#[derive(Clone, Debug)]
struct Peer {
    version: String,
    level: u32,
    has_eras: bool,
    merges_commits: bool,
    /// What gives the member quorum in one half of the cluster; empty from older releases.
    tie_breaker: String,
    /// The node has been in every view since its `Hello`.
    is_present: bool,
}

impl Peer {
    fn from_hello(hello: &Hello) -> Peer {
        Peer {
            version: hello.daemon_version.clone(),
            level: hello.feature_level,
            // `copy` is the mark of the replica, which names its era.
            has_eras: hello.copy.is_some(),
            merges_commits: hello.merges,
            tie_breaker: hello.tie_breaker.clone(),
            is_present: true,
        }
    }
}

/// What the members announced when they last synchronized, and what follows for the view.
///
/// Each capability is updated at one fixed step of a view change. That step is the same in all releases, so that all
/// members change their behavior at the same point:
///
/// 1. [`Self::mark_departed`] and [`Self::record_hellos`] update those that follow from the feature level.
/// 2. [`Self::finish_exchange`] updates `UniformStatus`.
/// 3. [`Self::enter_sync`] updates `Eras` and `MergedCommits`.
#[derive(Clone, Debug, Default)]
pub struct Capabilities {
    peers: BTreeMap<NodeId, Peer>,
    eras: bool,
    merged_commits: bool,
    uniform_status: bool,
}

impl Capabilities {
    pub fn all_support(&self, capability: Capability) -> bool {
        match capability {
            Capability::Eras => self.eras,
            Capability::MergedCommits => self.merged_commits,
            Capability::UniformStatus => self.uniform_status,
            Capability::Release02 => self.all_have_level(RELEASE_02),
            Capability::RemoteNodes => self.all_have_level(REMOTE_NODES),
            Capability::Release03 => self.all_have_level(RELEASE_03),
            Capability::Release04 => self.all_have_level(RELEASE_04),
            Capability::Release05 => self.all_have_level(RELEASE_05),
        }
    }

    /// Whether a node, even one that has departed, ran release 0.3 or older when the members last synchronized.
    pub fn predates_release_04(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.level < RELEASE_04)
    }

    /// Whether every member has at least this feature level. False before the first synchronization.
    fn all_have_level(&self, level: u32) -> bool {
        let lowest = self.present().map(|(_, peer)| peer.level).min();
        lowest.is_some_and(|lowest| lowest >= level)
    }

    /// The release that a member runs; empty if it has not synchronized.
    pub fn version_of(&self, node: NodeId) -> &str {
        self.peers.get(&node).filter(|peer| peer.is_present).map_or("", |peer| &peer.version)
    }

    /// Whether a node stores the restarts that other nodes announce. Every release with eras does.
    pub fn stores_restarts(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_eras)
    }

    /// The tie-breaker that each node has announced, including nodes that have departed since.
    pub fn tie_breakers(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.peers
            .iter()
            .filter(|(_, peer)| !peer.tie_breaker.is_empty())
            .map(|(node, peer)| (*node, peer.tie_breaker.as_str()))
    }

    /// The members that cannot receive a state in parts.
    pub(super) fn without_parts(&self) -> BTreeSet<NodeId> {
        self.present().filter(|(_, peer)| peer.level < RELEASE_02).map(|(node, _)| *node).collect()
    }

    fn present(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.peers.iter().filter(|(_, peer)| peer.is_present)
    }

    /// Marks the nodes that are not among the `members` of a new view as absent.
    pub(super) fn mark_departed(&mut self, members: &BTreeSet<NodeId>) {
        for (node, peer) in &mut self.peers {
            peer.is_present &= members.contains(node);
        }
    }

    /// Records what the members have announced, once all `Hello`s have arrived.
    pub(super) fn record_hellos(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        self.peers = hellos.iter().map(|(&node, hello)| (node, Peer::from_hello(hello))).collect();
    }

    /// Updates [`Capability::UniformStatus`], once the state transfer is complete.
    pub(super) fn finish_exchange(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        // A member that reports both of these runs a release after 0.1.
        self.uniform_status =
            hellos.values().all(|hello| !hello.links.is_empty() && hello.num_updates.is_some());
    }

    /// Updates [`Capability::Eras`] and [`Capability::MergedCommits`], once these members are in sync.
    pub(super) fn enter_sync<'a>(&mut self, members: impl Iterator<Item = &'a NodeId>) {
        let peers: Vec<Option<&Peer>> = members.map(|node| self.peers.get(node)).collect();
        self.eras = peers.iter().all(|peer| peer.is_some_and(|peer| peer.has_eras));
        self.merged_commits = self.eras && peers.iter().flatten().all(|peer| peer.merges_commits);
    }
}
