//! Marks: what has been done about a service that could not serve on a node.
//!
//! A mark is a transient attribute of that node, named after the primitive that had the fault. It therefore survives a
//! change of the coordinator, and ends when the node leaves the cluster.

use super::status::{self, NodeState};
use crate::cib::Element;

/// The fault in the marks that a client sets when it takes a standby, a move or a ban back.
pub const FAILED_MOVE: &str = "failed-move";

/// What a mark records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The service is kept off the node, as long as that stops nothing. The value is the code of the fault.
    Avoid,
    /// The service has been moved away from the node, and has not served for long since.
    Moved,
    /// It has been restarted on the node, and has not served for long since.
    Restarted,
    /// Its start or probe has failed on the node, and it has never run anywhere.
    Untried,
}

impl Kind {
    /// The kind and the primitive in the name of a mark's attribute.
    pub fn of_attribute(name: &str) -> Option<(Kind, &str)> {
        let split = |kind: Kind| Some((kind, name.strip_prefix(kind.prefix())?));
        [Kind::Avoid, Kind::Moved, Kind::Restarted, Kind::Untried].into_iter().find_map(split)
    }

    fn prefix(self) -> &'static str {
        match self {
            Kind::Avoid => "#avoid-",
            Kind::Moved => "#moved-",
            Kind::Restarted => "#restarted-",
            Kind::Untried => "#untried-",
        }
    }
}

/// One mark.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// What it records.
    pub kind: Kind,
    /// The ID of the primitive, without an instance number.
    pub resource: String,
    /// The name of the node.
    pub node: String,
    /// The code of the fault that has caused it.
    pub fault: String,
}

impl Mark {
    /// The name of its attribute, whose value is the fault.
    pub fn attribute(&self) -> String {
        format!("{}{}", self.kind.prefix(), self.resource)
    }
}

/// All marks in a CIB.
pub fn all(cib: &Element) -> Vec<Mark> {
    status::node_states(cib).flat_map(of_node).collect()
}

/// Whether a primitive has the mark [`Kind::Untried`] on a node.
pub fn is_untried(state: NodeState<'_>, primitive: &str) -> bool {
    state.attributes().any(|(name, _)| Kind::of_attribute(name) == Some((Kind::Untried, primitive)))
}

fn of_node(state: NodeState<'_>) -> impl Iterator<Item = Mark> {
    state.attributes().filter_map(move |(name, fault)| {
        let (kind, resource) = Kind::of_attribute(name)?;
        let node = state.name()?.into();
        Some(Mark { kind, resource: resource.into(), node, fault: fault.into() })
    })
}
