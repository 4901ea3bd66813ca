//! The tasks that concern a replicated database server.

use serde::{Deserialize, Serialize};

/// See the module's description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicaTask {}

impl ReplicaTask {
    pub(super) fn change(&self) -> Option<String> {
        match *self {}
    }
}
