//! Maintains the [facts](crm_core::model::status::facts) that safety depends on and that no probe can rebuild.
//!
//! The section belongs to no node's state, so neither a new daemon nor a cleanup erases it. Like the holds, it is kept on
//! every member's disk. Clients do not see it.

pub mod migrations;
pub mod nodes;
pub mod promotions;

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::model::status::facts;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

use super::context::StatusWriter;
use super::outbox::Outbox;

pub type Fact = facts::Fact<NodeId>;
pub type Migration = facts::Migration<NodeId>;

/// The facts in a document.
pub fn all(cib: &Element) -> impl Iterator<Item = Fact> {
    facts::all(cib)
}

/// Changes the facts, and writes them to disk if they differ afterwards.
fn edit(cx: &mut StatusWriter<'_>, out: &mut Outbox, change: impl FnOnce(&mut Vec<Fact>)) {
    if edit_in_memory(cx, change) {
        cx.persist(out);
    }
}

/// The same during a synchronization, when the mark of an adopted replica must not reach the disk ahead of that replica.
/// Returns whether the facts have changed.
fn edit_in_memory(cx: &mut StatusWriter<'_>, change: impl FnOnce(&mut Vec<Fact>)) -> bool {
    let before: Vec<Fact> = all(cx.document()).collect();
    let mut after = before.clone();
    change(&mut after);
    if after == before {
        return false;
    }
    cx.change(|status| status.set_facts(&after));
    true
}

/// The members have exchanged their state.
pub fn on_exchange(cx: &mut StatusWriter<'_>, hellos: &BTreeMap<NodeId, Hello>) {
    nodes::recall_removed(cx, hellos);
    migrations::on_exchange(cx, hellos);
}

/// Brings the facts up to date after an ordered message or a view, before any action can start.
pub fn follow(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    if facts::has_short_lived(cx.document()) {
        migrations::follow(cx, out);
        nodes::forget_stopped(cx, out);
    }
}
