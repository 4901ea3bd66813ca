//! Which instances have been promoted while some node was absent. A [reunion](crate::controller::cib::reunion) needs that even
//! after a power failure.

use crm_core::cib::Element;
use crm_core::model::change::primitives;
use crm_core::model::ownership::replicated;
use crm_core::model::status::history::{self, ResourceHistory};
use crm_messaging::group::NodeId;

use super::{Fact, all, edit};
use crate::controller::cib::configuration;
use crate::controller::context::StatusWriter;
use crate::controller::outbox::Outbox;

/// Whether a node has a promoted instance of a clone.
pub fn is_promoted(cib: &Element, node: NodeId, clone: &Element) -> bool {
    promoted_primitives(cib, node, clone).next().is_some()
}

fn promoted_primitives<'a>(
    cib: &'a Element,
    node: NodeId,
    clone: &'a Element,
) -> impl Iterator<Item = &'a str> {
    let is_promoted = |recorded: &ResourceHistory<'_>| {
        recorded.activity().is_some_and(|activity| activity.is_promoted)
    };
    let promoted = history::resources(cib, node).filter(is_promoted);
    promoted
        .map(|recorded| history::base(recorded.id()))
        .filter(|id| primitives(clone).any(|own| own == *id))
}

/// Brings these facts up to date after a view or a promotion.
pub fn follow(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    // Members learn of a new node at different times, but get its entry at the same position.
    let has_entry = |node: NodeId| configuration::has_entry(cx.document(), node);
    if !cx.cib.absent_nodes().into_iter().any(has_entry) {
        if all(cx.document()).any(|fact| matches!(fact, Fact::Promoted { .. })) {
            edit(cx, out, |facts| facts.retain(|fact| !matches!(fact, Fact::Promoted { .. })));
        }
        return;
    }
    // A partition without quorum demotes its instances before another one promotes any.
    if !cx.has_quorum() && !cx.ignores_quorum() {
        return;
    }

    let cib = cx.document();
    let mut current = Vec::new();
    for clone in cib.child("configuration").map(replicated::clones).unwrap_or_default() {
        for &node in cx.members() {
            let promoted = promoted_primitives(cib, node, clone);
            current.extend(promoted.map(|id| Fact::Promoted { resource: id.into(), node }));
        }
    }
    edit(cx, out, |facts| {
        current.retain(|fact| !facts.contains(fact));
        facts.extend(current);
    });
}
