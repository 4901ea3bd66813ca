//! The vocabulary of the scheduler, and the [`Cluster`]: everything that is read from a CIB before
//! constraints, in tables linked by indices.
//!
//! Nothing here knows a step. What a step makes of the cluster is a type of that step; what several
//! steps see in the same way, each in its own copy, is in [`View`].

mod action;
mod blocks;
mod by_id;
mod constraint;
mod demand;
mod digests;
mod given;
mod hash_order;
mod history;
mod ids;
mod index;
mod journal;
mod message;
mod node;
mod node_index;
mod node_runs;
mod options;
mod pairs;
mod params;
mod release;
mod resource;
mod run;
mod scores;
mod view;
mod words;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::Score;
use crate::rules::Moment;
use crate::scalar::is_true;

pub use action::{Action, Extra, Key, Link, Marks, NotifyKind};
pub(crate) use blocks::combine;
pub(crate) use by_id::ById;
pub use constraint::{
    Colocation, Location, LossPolicy, OrderFlags, OrderOrigin, OrderSide, Ordering, Ticket,
    TicketDependency,
};
pub use demand::{Demand, Devices, Operation, Reach};
pub(crate) use digests::{Configured, ConfiguredKey, Shared};
pub use digests::{Digests, Verdict};
pub use given::Given;
pub use history::{CheckKind, DeferredCheck, FailedOp, History, HistoryOp, Origin, Rare, Record};
pub use ids::{
    ActionIx, ColocationIx, HistoryIx, LinkIx, LocationIx, NodeIx, OrderingIx, RscIx, TicketIx,
};
pub(crate) use index::{earlier_tables, own_tables};
pub use journal::{Fact, Journal, NodeFact, OrderRule, Reason, Relation, Remark};
pub(crate) use journal::{NEVER_SEEN, NO_QUORUM};
pub use message::{Message, Note, Severity, Subject};
pub use node::{Attributes, Node, NodeKind};
pub(crate) use node_index::NodeIndex;
pub use options::{HealthStrategy, Options, PlacementStrategy, QuorumPolicy};
pub use pairs::{Block, Blocks, Table};
pub(crate) use params::ruled;
pub use release::{DAEMON_FEATURE_SET, FEATURE_SET, Release};
pub use resource::{
    Agent, BundleData, CloneData, GroupData, OpDef, PartialMigration, Replica, Resource, Variant,
};
pub use run::Run;
pub use scores::{Cause, Contribution, Discovery, Promotion, ScoreEntry, ScoreTable};
pub use view::{Scoring, View};
pub use words::{MultipleActive, Needs, OnFail, Requires, Role, Task};

/// What is configured and what is, before constraints: the result of the first step.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The one "now" of the run (I-12).
    pub now: Moment,
    /// Whose decisions are taken.
    pub release: Release,
    /// Options.
    pub options: Options,
    /// All nodes, by order of creation.
    pub nodes: Vec<Node>,
    /// All nodes, by name in natural order (I-11, P-8).
    pub node_order: Vec<NodeIx>,
    /// All resources, parents before their children.
    pub resources: Vec<Resource>,
    /// Top-level resources by priority (P-10), orphans last.
    pub top: Vec<RscIx>,
    /// All histories, by node in document order.
    pub histories: Vec<History>,
    /// Failed operations to list, in the order found.
    pub failed_ops: Vec<FailedOp>,
    /// Entries of recurring operations whose result expired and that must look changed (I-142).
    pub expired_recurring: BTreeSet<(HistoryIx, usize)>,
    /// Comparisons that wait for placement, in order.
    pub deferred_checks: Vec<DeferredCheck>,
    /// Tickets, in the order first mentioned.
    pub tickets: Vec<Ticket>,
    /// Tags: id → ids, in document order (I-87).
    pub tags: Vec<(Arc<str>, Vec<Arc<str>>)>,
    /// Templates: id → users, in the order unpacked (I-86).
    pub templates: Vec<(Arc<str>, Vec<RscIx>)>,
    /// `op_defaults` meta-attribute blocks.
    pub op_defaults: Blocks,
    /// `rsc_defaults` meta-attribute blocks.
    pub rsc_defaults: Blocks,
    /// `rsc_defaults` instance-attribute blocks.
    pub rsc_default_params: Blocks,
    /// The document was sanitized: secure digests count (I-188).
    pub sanitized: bool,
    /// Keep contributions of scores.
    pub record: bool,
    /// Note every score that is printed with `-s`.
    pub show_scores: bool,
    /// Note capacities and demands, as printed with `-U`.
    pub show_utilization: bool,
    /// The graph holds what need not be done, too.
    pub all_actions: bool,
    /// What reading had to say, and what has to be done because of it.
    pub run: Run,
    /// Resource by internal id; only to look one up.
    pub(crate) by_id: ById<RscIx>,
    /// Nodes by name.
    pub(crate) node_names: NodeIndex,
    /// Nodes by ID.
    pub(crate) node_ids: NodeIndex,
}

impl Cluster {
    /// The resource with this internal id.
    pub fn resource(&self, id: &str) -> Option<RscIx> {
        self.by_id.get(id).copied()
    }

    /// The first resource in the tree with this id, or with this name in its history (instances of
    /// anonymous clones have the one without a number, once they have a history).
    pub fn named(&self, name: &str) -> Option<RscIx> {
        self.top.iter().flat_map(|&top| self.descendants(top)).find(|&rsc| {
            let resource = &self[rsc];
            *resource.id == *name || resource.history_name.as_deref() == Some(name)
        })
    }

    /// The node with this name, ignoring case.
    pub fn node_named(&self, name: &str) -> Option<NodeIx> {
        self.node_names.get(name)
    }

    /// The nodes of a table in the order of Pacemaker's hash buckets.
    pub fn walk(&self, table: &ScoreTable) -> Vec<(NodeIx, Score)> {
        self.in_buckets(|node| Some((node, table.score(node)?)))
    }

    /// What there is for nodes, in the order of Pacemaker's hash buckets.
    pub fn in_buckets<T: Copy>(&self, item: impl Fn(NodeIx) -> Option<T>) -> Vec<T> {
        let in_table = |&node: &NodeIx| Some((&*self[node].id, item(node)?));
        hash_order::walk(self.node_order.iter().filter_map(in_table))
    }

    /// Every resource index, by order of creation.
    pub fn all_resources(&self) -> impl Iterator<Item = RscIx> + use<> {
        (0..self.resources.len()).map(RscIx::next)
    }

    /// True if the node is reached through a connection that has a container. One that stands
    /// among the configured nodes as a member is none.
    pub fn is_guest(&self, node: NodeIx) -> bool {
        self.guest_container(node).is_some()
    }

    /// The container of the connection of a guest.
    pub fn guest_container(&self, node: NodeIx) -> Option<RscIx> {
        let connection = self[node].connection.filter(|_| self[node].is_remote())?;
        self[connection].container
    }

    /// The container of the connection to a node, whether or not the node is known as remote.
    pub fn container_behind(&self, node: NodeIx) -> Option<RscIx> {
        self[self[node].connection?].container
    }

    /// True if any node is remote: where the nodes of all connections are configured as members,
    /// none is.
    pub fn has_remote_nodes(&self) -> bool {
        self.nodes.iter().any(Node::is_remote)
    }

    /// True if the node is remote but not a guest.
    pub fn is_plain_remote(&self, node: NodeIx) -> bool {
        self[node].is_remote() && !self.is_guest(node)
    }

    /// True for the connection of a remote node. One whose name a member has is none, as where an
    /// orphan's node was fenced and came to be known by its state only.
    pub fn connects_remote(&self, rsc: RscIx) -> bool {
        self[rsc].is_remote_connection
            && self.node_named(&self[rsc].id).is_some_and(|node| self.is_plain_remote(node))
    }

    /// The outermost ancestor, stopping below a bundle (I-107).
    pub fn top_of(&self, rsc: RscIx) -> RscIx {
        let mut top = rsc;
        while let Some(parent) = self[top].parent {
            if matches!(self[parent].variant, Variant::Bundle(_)) {
                break;
            }
            top = parent;
        }
        top
    }

    /// The outermost ancestor, bundles included.
    pub fn outermost(&self, rsc: RscIx) -> RscIx {
        let mut top = rsc;
        while let Some(parent) = self[top].parent {
            top = parent;
        }
        top
    }

    /// The bundle a resource is in.
    pub fn bundle_of(&self, rsc: RscIx) -> Option<RscIx> {
        let top = self.outermost(rsc);
        (top != rsc && matches!(self[top].variant, Variant::Bundle(_))).then_some(top)
    }

    /// True if `ancestor` is above `rsc`.
    pub fn is_ancestor(&self, ancestor: RscIx, rsc: RscIx) -> bool {
        let mut next = self[rsc].parent;
        while let Some(parent) = next {
            if parent == ancestor {
                return true;
            }
            next = self[parent].parent;
        }
        false
    }

    /// True for a clone or bundle with `interleave`: its instances wait for and follow those on
    /// their node only. A bundle has it by default, if at all (`rsc_defaults`).
    pub fn interleaves(&self, rsc: RscIx) -> bool {
        self[rsc].variant.is_many() && is_true(self[rsc].meta.get("interleave"))
    }

    /// The discovery mode that an entry for the node starts with (P-129).
    pub fn initial_discovery(&self, node: NodeIx) -> Discovery {
        if self[node].discover_never { Discovery::Never } else { Discovery::Always }
    }
}

/// The node whose attributes count for a resource on `node`: with `container-attribute-target`
/// `host` that of the guest node's container, if it is active (P-51).
pub fn attribute_source(cluster: &Cluster, rsc: RscIx, node: NodeIx) -> Option<NodeIx> {
    match cluster.container_behind(node).filter(|_| takes_from_host(cluster, rsc)) {
        Some(container) => cluster[container].active_on.first().copied(),
        None => Some(node),
    }
}

/// Whether the resource asks for the attributes of the host, if it runs on a guest node.
pub fn takes_from_host(cluster: &Cluster, rsc: RscIx) -> bool {
    let target = cluster[rsc].meta.get("container-attribute-target");
    target.is_some_and(|target| target.eq_ignore_ascii_case("host"))
}

own_tables!(
    Cluster,
    NodeIx => nodes: Node,
    RscIx => resources: Resource,
    HistoryIx => histories: History,
    TicketIx => tickets: Ticket,
);
