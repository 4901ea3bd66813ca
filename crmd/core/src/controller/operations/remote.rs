//! The effects of a cleanup on remote and guest nodes. The *holder* of such a node is the member connected to it.
//!
//! A *cleanup* erases operation history and fail counts ([`cleanup`](super::cleanup)). A remote node has a *connection*
//! resource of the same name, and a guest node also a *container* resource, the machine in which it runs. The node's
//! [`Phase`] is what is known of the connection: `Up`, failed (`Lost`), stopped by a plan (`Stopped`), or ended by
//! fencing (`Fenced`).

use crm_core::cib::Element;
use crm_core::model::status::Standing;
use crm_core::model::status::history::{self, ResourceHistory};
use crm_core::model::status::remote_state::{self, Phase, RemoteState};
use crm_messaging::proto::peer::Forget;

use crate::controller::cib::calls::Host;
use crate::controller::context::{Context, StatusWriter};

/// The nodes whose history a cleanup may erase, with their names.
///
/// The history of an unreachable node is the only record of what it may still run, so it is kept. Cleanups that the
/// scheduler orders already take that into account.
pub(super) fn cleanable(cx: &Context, forget: &Forget) -> Vec<(Host, String)> {
    let is_from_scheduler = !forget.key.is_empty();
    remote_state::all(cx.document())
        .filter(|state| is_reachable_or_down(cx, *state) || is_from_scheduler)
        .map(|state| (Host::Remote(state.name().to_string()), state.name().to_string()))
        .collect()
}

fn is_reachable_or_down(cx: &Context, state: RemoteState<'_>) -> bool {
    let is_reachable =
        cx.holder_of(state).is_some_and(|holder| cx.standing(holder) == Some(Standing::Member));
    is_reachable || matches!(state.phase(), Phase::Stopped | Phase::Fenced)
}

/// Updates each node whose connection or container has had its history erased. `erased` has the node and the resource
/// of each erased history, and is extended by those that this function erases.
pub(super) fn after_cleanup(
    cx: &mut StatusWriter<'_>,
    forget: &Forget,
    erased: &mut Vec<(Host, String)>,
) {
    let before = cx.document().clone();
    for state in remote_state::all(&before) {
        let name = state.name();
        let is_erased = |id: &str| erased.iter().any(|(_, resource)| resource == id);
        let is_affected = is_erased(name) || state.container().is_some_and(is_erased);
        if !is_affected {
            continue;
        }

        match state.phase() {
            // Until its container and connection are probed, the guest would count as failed with active resources. Its
            // own history is therefore erased too, and its resources are probed again.
            Phase::Up if state.container().is_some() => {
                let resources = history::resources(&before, name).map(ResourceHistory::id);
                erased.extend(resources.map(|id| (Host::Remote(name.into()), id.to_string())));
                cx.update(|status| status.remote(name).node().erase_history());
            }
            // Erasing only the history merely asks for a probe.
            Phase::Lost if forget.history_only => {}
            // The administrator wants the connection tried again, in place of fencing. No plan starts the connection
            // while the node is marked as *awaited* (known to be unreachable), so that mark is cleared.
            Phase::Lost => {
                cx.update(|status| status.remote(name).set_awaited(false));
            }
            // Nothing runs on the node, and nothing refers to it any more.
            Phase::Stopped | Phase::Fenced if is_deleted(&before, name) => {
                cx.update(|status| status.forget_node(name));
            }
            _ => {}
        }
    }
}

/// Whether a node's connection is neither in the configuration nor in any member's history.
fn is_deleted(cib: &Element, name: &str) -> bool {
    let is_configured = cib.child("configuration").is_some_and(|configuration| {
        crm_core::cib::remote::nodes(configuration).iter().any(|node| node.name == name)
    });
    let has_history = remote_state::histories(cib, name).next().is_some();
    !is_configured && !has_history
}
