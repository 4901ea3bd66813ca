//! The failures that are simulated.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

use crate::words::list;

/// One failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[schemars(rename = "SimulatedFault")]
pub enum Fault {
    /// A node crashes.
    Node {
        /// Its name.
        node: String,
    },
    /// A fence device stops working, for all nodes.
    FenceDevice {
        /// Its resource.
        resource: String,
    },
    /// The quorum device becomes unreachable.
    Witness,
    /// The cluster network splits. Both sides still reach the fence devices and the quorum device.
    Partition {
        /// The smaller side.
        nodes: Vec<String>,
    },
    /// All nodes keep running without quorum.
    Quorum,
    /// An instance of a primitive fails once.
    Resource {
        /// The primitive.
        resource: String,
        /// Where it runs.
        node: String,
    },
    /// A primitive that has failed cannot be started on its node again.
    Restart {
        /// The primitive.
        resource: String,
        /// Where it ran.
        node: String,
    },
}

impl Fault {
    /// The nodes and resources that it names.
    pub fn objects(&self) -> Vec<&String> {
        match self {
            Fault::Node { node } => vec![node],
            Fault::FenceDevice { resource } => vec![resource],
            Fault::Partition { nodes } => nodes.iter().collect(),
            Fault::Resource { resource, node } | Fault::Restart { resource, node } => {
                vec![resource, node]
            }
            Fault::Witness | Fault::Quorum => Vec::new(),
        }
    }

    /// Whether both together are more than one of them alone.
    pub(crate) fn combines_with(&self, other: &Fault) -> bool {
        match (self, other) {
            (Fault::Quorum, _) | (_, Fault::Quorum) => false,
            (Fault::Node { node }, Fault::Resource { node: host, .. }) => node != host,
            (Fault::Node { node }, Fault::Partition { nodes }) => nodes[..] != [node.as_str()],
            _ => true,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Node { node } => write!(f, "{node} fails"),
            Fault::FenceDevice { resource } => write!(f, "fence device {resource} fails"),
            Fault::Witness => write!(f, "the witness fails"),
            Fault::Partition { nodes } if nodes.len() == 1 => write!(f, "{} is cut off", nodes[0]),
            Fault::Partition { nodes } => {
                write!(f, "{} are cut off", list(nodes).replace(", ", "+"))
            }
            Fault::Quorum => write!(f, "quorum is lost"),
            Fault::Resource { resource, node } => write!(f, "{resource} fails on {node}"),
            Fault::Restart { .. } => write!(f, "its restart fails"),
        }
    }
}
