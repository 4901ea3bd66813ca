//! Ties a write to its preview. The revision covers only the configuration; what a change does also depends on
//! the state of the nodes and resources.

use crm_client::predict::{Effect, Outlook};
use crm_core::cib::Element;
use crm_core::model::status;
use serde_json::{Value, json};

use crate::auth::digest;
use crate::error::{Error, Result};

/// A digest of the membership, the quorum and the predicted outcome. Reasons are left out, since they may quote
/// the time.
pub fn of(cib: &Element, outlook: &Outlook) -> String {
    let nodes: Value = status::node_states(cib)
        .map(|state| json!([state.name(), format!("{:?}", state.standing())]))
        .collect();
    let actions = |effects: &[Effect]| -> Value {
        effects.iter().map(|e| json!([e.action, e.subject, e.place, e.blocked])).collect()
    };
    let Outlook { effects, pending, placement, .. } = outlook;
    let quorum = status::has_quorum(cib);
    digest(json!([quorum, nodes, actions(effects), actions(pending), placement]).to_string())
}

/// Refuses a request that names a forecast other than the current one.
pub fn check(shown: Option<&str>, current: impl FnOnce() -> Result<String>) -> Result<()> {
    match shown {
        Some(shown) if shown != current()? => Err(Error::conflict(
            "the state of the cluster has changed since the preview, so nothing was applied; review the new preview",
        )),
        _ => Ok(()),
    }
}
