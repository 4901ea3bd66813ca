//! Carries out what a commit means for running resources: removals, renames, and the end of the failures that a
//! reverted commit has caused. Every member does this when it applies the commit, so it needs neither the client nor a
//! particular coordinator. docs/design/changes.md has the design.
//!
//! An *orderly* commit records its removals and renames in the status section. A *removal* stays there until its
//! resources have stopped. The *former IDs* are those that resources had before a rename.

use std::collections::BTreeSet;

use crm_core::cib::{Element, changed_objects};
use crm_core::model::change::{self, Renames};
use crm_core::model::status::changes::Recorded;
use crm_core::model::status::history::{self, ResourceHistory, base};
use crm_core::model::status::{self, NodeState, changes, failures};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Commit, Forget};
use crm_rules::related::Related;

use super::cib::calls::Host;
use super::context::{Context, StatusWriter};
use super::events::Change;
use super::outbox::Outbox;
use super::{lineage, operations};

/// How far the clock of a node may be behind the clock of the node that made a commit.
const CLOCK_TOLERANCE_MS: u64 = 500;
/// The sender of a cleanup that no node has requested.
const NO_SENDER: NodeId = NodeId(0);

/// Carries out a commit that has been applied to the document `before`. Returns what it has renamed.
pub fn on_commit(
    cx: &mut StatusWriter<'_>,
    before: &Element,
    commit: &Commit,
    out: &mut Outbox,
) -> Renames {
    let mut renames = Renames::default();
    if let Some(old) = before.child("configuration") {
        renames = record_changes(cx, old, commit);

        let is_revert = commit.reverts_since_ms > 0;
        if is_revert {
            clear_failures(cx, old, commit, out);
        }
    }

    for event in lineage::events(before, cx.document(), &renames) {
        out.record(event);
    }
    renames
}

/// Records the removals and renames of a commit in the status. `old` is the configuration before it.
fn record_changes(cx: &mut StatusWriter<'_>, old: &Element, commit: &Commit) -> Renames {
    let mut renames = Renames::default();
    cx.update(|status| {
        status.note_reused_ids();
        status.forget_outdated_changes();

        if commit.orderly {
            renames = change::carry_out(status, old, &commit.renames.iter().collect());
        }
    });
    renames
}

/// Cleans up the failures since the commit that `revert` reverts. `old` is the configuration before the revert.
///
/// The revert of an older commit spares the resources that it does not concern: they may have failed for any reason
/// since.
fn clear_failures(cx: &mut StatusWriter<'_>, old: &Element, revert: &Commit, out: &mut Outbox) {
    // A copy, because the cleanups change the status while it is being read.
    let cib = &cx.document().clone();
    let Some(new) = cib.child("configuration") else { return };

    let related = Related::new(cib, &affected_ids(old, new));
    let concerns_all =
        revert.settles.is_some() || old.child("op_defaults") != new.child("op_defaults");
    let configured = change::resources(new);
    let since_s = revert.reverts_since_ms.saturating_sub(CLOCK_TOLERANCE_MS) / 1000;

    for state in status::node_states(cib) {
        let Some(node) = state.name() else { continue };

        for resource in failures::since(state, since_s) {
            let id = base(resource);
            let is_concerned = configured.contains_key(id) && (concerns_all || related.has(id));
            if !is_concerned || state.resource(resource).is_some_and(ResourceHistory::is_busy) {
                continue;
            }

            let forget =
                Forget { resource: resource.into(), node: node.into(), ..Forget::default() };
            operations::on_cleanup(cx, NO_SENDER, &forget, Vec::new(), out);
        }
    }
}

/// The IDs of the objects that differ between two configurations, and those that a changed constraint names.
fn affected_ids(old: &Element, new: &Element) -> BTreeSet<String> {
    // Each name has a prefix of one character: `+`, `~` or `-`.
    let changed: BTreeSet<String> = changed_objects(old, new)
        .iter()
        .filter_map(|name| name.get(1..))
        .map(String::from)
        .collect();

    let changed_constraints = [old, new]
        .into_iter()
        .filter_map(|configuration| configuration.child("constraints"))
        .flat_map(Element::children)
        .filter(|constraint| constraint.id().is_some_and(|id| changed.contains(id)));

    let mut affected = changed.clone();
    for element in changed_constraints.flat_map(Element::descendants) {
        let named_ids = ["id", "rsc", "then"].into_iter().filter_map(|name| element.attr(name));
        affected.extend(named_ids.map(String::from));
    }
    affected
}

/// Ends the removals that are complete, after an ordered message or a view. Returns the IDs that renames have left
/// unused.
pub fn follow(cx: &mut StatusWriter<'_>, out: &mut Outbox) -> Vec<String> {
    let removals = || changes::removals(cx.document());
    let complete = Vec::from_iter(removals().filter(|removal| removal.is_complete()));
    if complete.is_empty() && !removals().any(Recorded::has_advanced) {
        return Vec::new();
    }

    let is_awaited = complete.iter().any(|removal| removal.has_successors());
    if is_awaited || removals().any(Recorded::has_released_successor) {
        out.replan("the removed resources have stopped");
    } else if !complete.is_empty() {
        out.changed(Change::RemovalEnded);
    }

    let former_ids = complete.into_iter().flat_map(Recorded::former_ids);
    let former_ids = Vec::from_iter(former_ids.map(String::from));

    cx.change(|status| status.end_removals());
    unused(cx, former_ids.iter().map(String::as_str))
}

/// The former IDs that are unused: no configured resource has them, and no removal still has to stop a resource under
/// them.
pub fn unused<'a>(cx: &Context, former_ids: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut ids = Vec::from_iter(former_ids);
    // Without orderly removals, resources stop as orphans, and nothing shows which still have to.
    if ids.is_empty() || !cx.properties().stops_removed_resources() {
        return Vec::new();
    }

    // A document without a configuration has no resources.
    let configured =
        cx.document().child("configuration").map(change::resources).unwrap_or_default();
    let stopping =
        BTreeSet::from_iter(changes::removals(cx.document()).flat_map(Recorded::resources));

    ids.retain(|id| !configured.contains_key(id) && !stopping.contains(id));
    ids.into_iter().map(String::from).collect()
}

/// Whether a cleanup has ended the removal of an instance on this node, so that it is left running.
pub fn is_released(cx: &Context, instance: &str) -> bool {
    let is_this_instance = |(state, name): (NodeState<'_>, &str)| {
        name == instance && state.number() == Some(cx.local().0)
    };

    changes::removals(cx.document())
        .filter(|removal| removal.resources().contains(base(instance)))
        .any(|removal| !removal.remainder().any(is_this_instance))
}

/// Whether an order was planned before its resource was renamed.
pub fn is_for_old_name(cx: &Context, node: &Host, resource: &str) -> bool {
    changes::renames(cx.document()).any(|renamed| renamed.old == base(resource))
        && history::resource(cx.document(), node, resource).is_none()
}
