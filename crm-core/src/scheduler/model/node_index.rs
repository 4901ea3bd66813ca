//! Finding a node by its name or ID.

use super::{ById, NodeIx};

/// Nodes by a key whose ASCII case is ignored. Of several nodes with one key, the first is found.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeIndex(ById<NodeIx>);

impl NodeIndex {
    pub(crate) fn insert(&mut self, key: &str, node: NodeIx) {
        self.0.entry(key.to_ascii_lowercase().into()).or_insert(node);
    }

    pub(crate) fn get(&self, key: &str) -> Option<NodeIx> {
        if key.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return self.0.get(key.to_ascii_lowercase().as_str()).copied();
        }
        self.0.get(key).copied()
    }
}
