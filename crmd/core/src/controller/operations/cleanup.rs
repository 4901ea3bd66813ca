//! Cleanups: erases operation history and fail counts, for an administrator or as an action of a transition.
//!
//! The message is `Forget`. An empty `resource` or `node` selects all, and only a transition's cleanup has a `key`.
//!
//! Every member erases the same entries ([`erase`]), updates the affected remote nodes ([`remote`]), and notifies the
//! other components of each erased history. The member that has sent the message answers its client.
//!
//! A *hold* is a resource that an offline member is recorded as still running, which keeps it from starting elsewhere.
//! For an administrator's cleanup, the router releases the holds of failed stops before it calls [`on_cleanup`].

use std::collections::BTreeMap;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_core::model::status::Standing;
use crm_core::model::status::history::Cleanup;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Forget;

use super::remote;
use crate::controller::cib::calls::Host;
use crate::controller::context::{Context, StatusWriter};
use crate::controller::events::{Change, Event};
use crate::controller::outbox::Outbox;
use crate::controller::roster::removed;

/// Why a cleanup aborts a transition.
const CLEANED_UP: &str = "the history has been cleaned up";

/// Erases history or fail counts. `released` has the resources whose holds the same cleanup has released.
pub fn on_cleanup(
    cx: &mut StatusWriter<'_>,
    from: NodeId,
    forget: &Forget,
    released: Vec<(NodeId, String)>,
    out: &mut Outbox,
) {
    let mut cleaned: Vec<(Host, String)> =
        released.into_iter().map(|(node, resource)| (Host::Member(node), resource)).collect();
    let is_changed = erase(cx, forget, &mut cleaned);

    // `cleaned` is the answer for the client. The other components need only the histories that are gone, including
    // those that `after_cleanup` erases in consequence.
    let mut erased_histories = if forget.counts_only { Vec::new() } else { cleaned.clone() };
    remote::after_cleanup(cx, forget, &mut erased_histories);
    for (node, resource) in erased_histories {
        out.raise(Event::HistoryErased { node, resource });
    }

    if from == cx.local() {
        let cleaned =
            cleaned.iter().map(|(node, id)| format!("{id} on {}", cx.name_of_host(node))).collect();
        out.raise(Event::CleanedUp { request: forget.request, cleaned });
    }

    if forget.key.is_empty() {
        // No transition has ordered this cleanup. It comes from an administrator, or for example from `abandon`.
        log_cleanup(forget, out);
        out.replan(CLEANED_UP);
    } else {
        out.changed(Change::StatusActionDone { key: forget.key.clone() });
        // The plan that has cleared these fail counts was computed with them, so its placement may be outdated.
        if forget.counts_only && is_changed {
            out.replan(CLEANED_UP);
        }
    }
}

/// Erases what `forget` selects, and adds each affected node and resource to `cleaned`. Returns whether the status has
/// changed.
fn erase(cx: &mut StatusWriter<'_>, forget: &Forget, cleaned: &mut Vec<(Host, String)>) -> bool {
    let members = cleanable_members(cx).into_iter().map(|(node, name)| (Host::Member(node), name));
    let mut nodes: BTreeMap<Host, String> = members.chain(remote::cleanable(cx, forget)).collect();
    nodes.retain(|_, name| forget.node.is_empty() || forget.node == *name);

    let cleanup = Cleanup {
        // Set for each resource below.
        resource: "",
        operation: &forget.operation,
        interval_ms: forget.interval_ms,
        failed_only: forget.failed_only,
        keeps_counts: forget.history_only,
        keeps_history: forget.counts_only,
    };

    cx.update(|status| {
        for resource in std::iter::once(&forget.resource).chain(&forget.others) {
            for node in nodes.keys() {
                let ids = status.clean_up(node, &Cleanup { resource, ..cleanup });
                cleaned.extend(ids.into_iter().map(|id| (node.clone(), id)));
            }
        }
    })
}

/// The cluster nodes whose history a cleanup may erase. The history of an unreachable node is the only record of what
/// it may still run, and no probe can replace it.
fn cleanable_members(cx: &Context) -> BTreeMap<NodeId, String> {
    // Every node that has a state in the status, whether or not it is still listed.
    removed::in_status(cx.document())
        .filter(|(node, _)| is_cleanable(cx, *node))
        .map(|(node, name)| (node, name.into()))
        .collect()
}

fn is_cleanable(cx: &Context, node: NodeId) -> bool {
    match cx.standing(node) {
        // It is unreachable, and its time to stop its resources has not expired.
        Some(Standing::Leased) => false,
        // Its daemon is restarting, while its resources keep running.
        Some(Standing::Away) => false,
        // It is unreachable. With fencing, its history stays until it has been fenced.
        Some(Standing::Lost) => !cx.is_fencing_enabled(),
        _ => true,
    }
}

fn log_cleanup(forget: &Forget, out: &mut Outbox) {
    let resources = match (forget.resource.as_str(), forget.others.len()) {
        ("", _) => "all resources".to_string(),
        (resource, 0) => resource.to_string(),
        (resource, others) => format!("{resource} and {others} more"),
    };
    let nodes = if forget.node.is_empty() { "all nodes" } else { &forget.node };

    let entry =
        Entry::new(Code::Cleanup, &forget.node, format!("cleanup of {resources} on {nodes}"));
    out.record(Entry { resource: forget.resource.clone(), ..entry });
}

/// The history of a resource has been erased. That ends its recurring operations, and makes plans that have read the
/// history stale.
pub fn on_erased(node: Host, resource: String, out: &mut Outbox) {
    let reason = CLEANED_UP.to_string();
    out.changed(Change::RecurringEnded { node, resource: resource.clone(), reason });
    out.changed(Change::History { resource });
}
