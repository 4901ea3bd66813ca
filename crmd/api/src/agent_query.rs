//! The reply to a query for [`Topic::Agents`](crate::topic::Topic::Agents).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a node has for an agent's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Installation {
    /// Nothing.
    Missing,
    /// Only the built-in agent.
    BuiltIn,
    /// A file, with the digest of its content.
    File(String),
}

/// By name. Agents that are no files, such as systemd units, are left out.
pub type Agents = BTreeMap<String, Installation>;
