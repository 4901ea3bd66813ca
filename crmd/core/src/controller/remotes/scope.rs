//! Which nodes a comparison of the links and probes with the status covers.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status::remote_state::{self, RemoteState};

/// Each connection causes a dozen messages, so comparing all nodes after each would take quadratic time.
#[derive(Debug)]
pub(super) enum Scope {
    All,
    Only(BTreeSet<String>),
}

impl Scope {
    pub(super) fn has(&self, node: &str) -> bool {
        match self {
            Scope::All => true,
            Scope::Only(nodes) => nodes.contains(node),
        }
    }

    pub(super) fn states<'a>(&self, cib: &'a Element) -> Vec<RemoteState<'a>> {
        match self {
            Scope::All => remote_state::all(cib).collect(),
            Scope::Only(nodes) => {
                nodes.iter().filter_map(|it| remote_state::find(cib, it)).collect()
            }
        }
    }
}
