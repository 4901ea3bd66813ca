//! Decides and records whether a resource runs under its installed agent or under the built-in substitute.
//!
//! The instances of a replicated clone find each other through state that only one implementation understands. All members
//! therefore choose one from the histories when a start is delivered, and record it before the next start is.

use crm_core::model::status::history;
use crm_core::scalar::Implementation;
use crm_messaging::proto::peer::{Order, Result as OpResult};

use crate::controller::cib::calls::{self, Host};
use crate::controller::context::{Context, StatusWriter};
use crate::controller::membership::Capability;

/// The implementation that an order has to use. To be asked before the order is recorded.
pub(super) fn choose(cx: &Context, order: &Order) -> Option<Implementation> {
    let agent = order.agent.as_ref().filter(|_| is_chosen_by_cluster(cx, order))?;
    history::implementation_of_clone(cx.document(), &order.resource, calls::agent(agent))
}

/// What [`choose`] has chosen for an order of this node, once that is recorded.
pub fn chosen(cx: &Context, order: &Order) -> Option<Implementation> {
    let history = history::resource(cx.document(), cx.local(), &order.resource);
    history.filter(|_| is_chosen_by_cluster(cx, order))?.implementation()
}

fn is_chosen_by_cluster(cx: &Context, order: &Order) -> bool {
    order.operation == "start"
        && order.remote.is_empty()
        && calls::is_replicated(&order.params)
        && cx.all_support(Capability::Release03)
}

/// Records what has run an operation. A substitute that takes down the service of an uninstalled agent does not count.
pub(super) fn record(cx: &mut StatusWriter<'_>, node: &Host, result: &OpResult) {
    let reported = result.built_in.map(|is_built_in| match is_built_in {
        true => Implementation::BuiltIn,
        false => Implementation::Installed,
    });
    let has_run = result.status == 0 && matches!(&*result.operation, "monitor" | "start");
    let recorded = || history::resource(cx.document(), node, &result.resource);
    if has_run
        && cx.all_support(Capability::Release03)
        && recorded().is_some_and(|history| history.implementation() != reported)
    {
        cx.change(|status| status.record_implementation(node, &result.resource, reported));
    }
}
