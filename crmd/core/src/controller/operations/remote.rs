//! What a cleanup means for remote and guest nodes.

use crm_core::model::status::Standing;
use crm_core::model::status::history::{self, ResourceHistory};
use crm_core::model::status::remote_state::{self, Phase, RemoteState};
use crm_messaging::proto::peer::Forget;

use crate::controller::cib::calls::Host;
use crate::controller::context::{Context, StatusWriter};

/// The nodes whose history a cleanup may erase, with their names. That of an unreachable node is the only record of
/// what it may still run. The scheduler's own cleanups know that.
pub(super) fn cleanable(cx: &Context, forget: &Forget) -> Vec<(Host, String)> {
    let is_cleanable = |state: &RemoteState<'_>| {
        let holder = cx.holder_of(*state);
        holder.is_some_and(|holder| cx.standing(holder) == Some(Standing::Member))
            || matches!(state.phase(), Phase::Stopped | Phase::Fenced)
            || !forget.key.is_empty()
    };
    let states = remote_state::all(cx.document()).filter(|_| cx.supports_remote_nodes());
    let names = states.filter(is_cleanable).map(|state| state.name().to_string());
    names.map(|name| (Host::Remote(name.clone()), name)).collect()
}

/// Follows up on the histories that a cleanup has `erased`, and adds those that go with them.
pub(super) fn after_cleanup(
    cx: &mut StatusWriter<'_>,
    forget: &Forget,
    erased: &mut Vec<(Host, String)>,
) {
    if !cx.supports_remote_nodes() {
        return;
    }
    let before = cx.document().clone();
    for state in remote_state::all(&before) {
        let name = state.name();
        let is_erased = |id: &str| erased.iter().any(|(_, resource)| resource == id);
        let is_affected = is_erased(name) || state.container().is_some_and(is_erased);
        match state.phase() {
            _ if !is_affected => {}
            // Until its container and connection are probed, the guest would count as failed with active resources.
            Phase::Up if state.container().is_some() => {
                let resources = history::resources(&before, name).map(ResourceHistory::id);
                erased.extend(resources.map(|id| (Host::Remote(name.into()), id.to_string())));
                cx.update(|status| status.remote(name).node().erase_history());
            }
            // The administrator wants the connection tried again, in place of fencing.
            Phase::Lost if !forget.history_only => {
                cx.update(|status| status.remote(name).set_awaited(false));
            }
            Phase::Stopped | Phase::Fenced if is_deleted(&before, name) => {
                cx.update(|status| status.forget_node(name));
            }
            _ => {}
        }
    }
}

/// Whether neither the configuration nor any member's history has a node's connection.
fn is_deleted(cib: &crm_core::cib::Element, name: &str) -> bool {
    let configured =
        cib.child("configuration").map(crm_core::cib::remote::nodes).unwrap_or_default();
    remote_state::histories(cib, name).next().is_none()
        && configured.iter().all(|node| node.name != name)
}
