//! Decides and records a resource's *implementation*: its installed agent, or the built-in substitute.
//!
//! The instances of a replicated clone find each other through state that only one implementation understands, so they
//! must all use the same. When a start is delivered, every member chooses the implementation from the histories, and
//! records it before the next start is delivered.
//!
//! A clone is *replicated* if it is promotable or gets notifications. For its start *order* (the coordinator's request
//! to run the operation), all members call [`choose`], and the member that runs the agent reads the choice back with
//! [`chosen`]. The result then reports what has really run ([`record`]).

use crm_core::model::status::history;
use crm_core::scalar::Implementation;
use crm_lrm::operation::ExecutionStatus;
use crm_messaging::proto::peer::{Order, Result as OpResult};

use crate::controller::cib::calls::{self, Host};
use crate::controller::context::{Context, StatusWriter};

/// The implementation that an order has to use; none if the executing node is free to choose. Call this before the
/// order is recorded.
pub(super) fn choose(cx: &Context, order: &Order) -> Option<Implementation> {
    if !is_chosen_by_cluster(order) {
        return None;
    }
    let agent = calls::agent(order.agent.as_ref()?);
    history::implementation_of_clone(cx.document(), &order.resource, agent)
}

/// What [`choose`] has chosen for an order of this node, once that is recorded.
pub fn chosen(cx: &Context, order: &Order) -> Option<Implementation> {
    if !is_chosen_by_cluster(order) {
        return None;
    }
    history::resource(cx.document(), cx.local(), &order.resource)?.implementation()
}

/// Whether an order starts an instance of a replicated clone on a cluster node.
fn is_chosen_by_cluster(order: &Order) -> bool {
    order.operation == "start" && order.remote.is_empty() && calls::is_replicated(&order.params)
}

/// Records which implementation has run a start or a monitor. Other operations do not count, because a substitute may
/// take down the service of an agent that has been uninstalled.
pub(super) fn record(cx: &mut StatusWriter<'_>, node: &Host, result: &OpResult) {
    let has_run = result.status == ExecutionStatus::Done as i32
        && matches!(&*result.operation, "monitor" | "start");
    if !has_run {
        return;
    }

    let reported = match result.built_in {
        Some(true) => Some(Implementation::BuiltIn),
        Some(false) => Some(Implementation::Installed),
        None => None,
    };
    let history = history::resource(cx.document(), node, &result.resource);
    if history.is_some_and(|history| history.implementation() != reported) {
        cx.change(|status| status.record_implementation(node, &result.resource, reported));
    }
}
