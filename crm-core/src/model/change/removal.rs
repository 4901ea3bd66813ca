//! What the cluster has to remember of a commit until the resources that it has removed are stopped.
//!
//! [`carry_out`](super::carry_out) builds a [`Removal`] and writes it into the status. The plan rules read it there:
//! they give the scheduler the removed definitions, so that those stop in order, and they delay each [`Successor`].

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::Element;

/// The resources that one commit has removed.
#[derive(Debug)]
pub struct Removal {
    /// A `resources` section with their old definitions, each with the target role `Stopped`.
    pub definitions: Element,
    /// Primitives that stay configured, but whose instances pass to other IDs. The scheduler stops them because their
    /// parameters have changed.
    ///
    /// For example, a commit gives `ip-a` another address, and adds `ip-b` with the former address of `ip-a`. Nothing
    /// is removed, but `ip-a` is replaced: its running instance has to stop before `ip-b` starts.
    pub replaced: BTreeSet<String>,
    /// The start order in the old configuration, as `(first, then)` pairs. Resources stop in the reverse order.
    /// A name that begins with `#` is not a resource, but a junction between two sets of resources (see `order.rs`).
    pub order: Vec<(String, String)>,
    /// The primitives that must not start yet.
    pub successors: Vec<Successor>,
}

/// An added or changed primitive that may collide with a removed one.
#[derive(Debug, PartialEq, Eq)]
pub struct Successor {
    /// Its ID.
    pub id: String,
    /// What has to stop first.
    pub awaited: Awaited,
    /// Its former ID, if it is renamed and has to restart for that.
    pub renamed_from: Option<String>,
}

/// The removed resources that a successor waits for. A *twin* is known to manage the same thing as the successor, such
/// as an IP address, so the successor waits for it even if it cannot be stopped.
#[derive(Debug, PartialEq, Eq)]
pub enum Awaited {
    /// All of them.
    All {
        /// One of them is a twin.
        has_twin: bool,
    },
    /// Only these. The key is the ID of a removed resource, and the value is whether it is a twin.
    Named(BTreeMap<String, bool>),
}
