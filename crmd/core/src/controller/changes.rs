//! Carries out what a commit means for running resources: removals, renames, and the end of the failures that a reverted
//! commit has caused. Every member does this when it applies the commit, so it needs neither the client nor a particular
//! coordinator. docs/design/changes.md has the design.

use std::collections::BTreeSet;

use crm_core::cib::{Element, changed_objects};
use crm_core::model::change::{self, Renames, release_04};
use crm_core::model::properties::Properties;
use crm_core::model::status::changes::Recorded;
use crm_core::model::status::history::{self, ResourceHistory, base};
use crm_core::model::status::{self, NodeState, changes, failures};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Commit, Forget};
use crm_rules::related::Related;

use super::cib::calls::Host;
use super::context::{Context, StatusWriter};
use super::membership::Capability;
use super::outbox::Outbox;
use super::{lineage, operations};

/// How far the clock of a node may be behind that of the one that has made a commit.
const CLOCK_TOLERANCE_MS: u64 = 500;

/// A commit has been applied to the document `before`. Returns what it has renamed.
pub fn on_commit(
    cx: &mut StatusWriter<'_>,
    before: &Element,
    commit: &Commit,
    out: &mut Outbox,
) -> Renames {
    let mut renames = Renames::default();
    if let Some(old) =
        before.child("configuration").filter(|_| cx.all_support(Capability::Release04))
    {
        let are_stated = cx.all_support(Capability::Release05);
        cx.update(|status| {
            if are_stated {
                status.note_reused_ids();
            }
            status.forget_outdated_changes();
            renames = match (commit.orderly, are_stated) {
                (true, true) => change::carry_out(status, old, &commit.renames.iter().collect()),
                (true, false) => release_04::carry_out(status, old),
                (false, _) => Renames::default(),
            };
        });
        if commit.reverts_since_ms > 0 {
            clear_failures(cx, old, commit, out);
        }
    }

    let recorded = match cx.all_support(Capability::Release05) {
        true => renames.clone(),
        false => lineage::with_services(before, cx.document(), &renames),
    };
    for event in lineage::events(before, cx.document(), &recorded) {
        out.record(event);
    }
    renames
}

/// The revert of an older commit spares the resources that it does not concern: they may have failed for any reason since.
fn clear_failures(cx: &mut StatusWriter<'_>, old: &Element, commit: &Commit, out: &mut Outbox) {
    let cib = &cx.document().clone();
    let Some(new) = cib.child("configuration") else { return };
    let changed: BTreeSet<String> =
        changed_objects(old, new).iter().filter_map(|it| it.get(1..)).map(String::from).collect();
    let constraints =
        [old, new].into_iter().filter_map(|it| it.child("constraints")).flat_map(Element::children);
    let parts = constraints
        .filter(|it| it.id().is_some_and(|id| changed.contains(id)))
        .flat_map(Element::descendants);
    let constrained = parts
        .flat_map(|it| ["id", "rsc", "then"].map(|name| it.attr(name)))
        .flatten()
        .map(String::from);
    let related = Related::new(cib, &constrained.chain(changed.iter().cloned()).collect());
    let concerns_all =
        commit.settles.is_some() || old.child("op_defaults") != new.child("op_defaults");
    let configured = change::resources(new);
    for state in status::node_states(cib) {
        for resource in failures::since(
            state,
            commit.reverts_since_ms.saturating_sub(CLOCK_TOLERANCE_MS) / 1000,
        ) {
            let is_concerned = configured.contains_key(base(resource))
                && (concerns_all || related.has(base(resource)));
            if let Some(node) = state.name().filter(|_| {
                is_concerned && !state.resource(resource).is_some_and(ResourceHistory::is_busy)
            }) {
                let forget =
                    Forget { resource: resource.into(), node: node.into(), ..Forget::default() };
                operations::on_cleanup(cx, NodeId(0), &forget, Vec::new(), out);
            }
        }
    }
}

/// Ends the removals that are complete, after an ordered message or a view. Returns the IDs that renames have left unused.
pub fn follow(cx: &mut StatusWriter<'_>, out: &mut Outbox) -> Vec<String> {
    let removals = || changes::removals(cx.document());
    let complete = Vec::from_iter(removals().filter(|removal| removal.is_complete()));
    if complete.is_empty() && !removals().any(Recorded::has_advanced) {
        return Vec::new();
    }

    if !complete.is_empty() || removals().any(Recorded::has_released_successor) {
        out.replan("the removed resources have stopped");
    }
    let former_ids = complete.into_iter().flat_map(Recorded::former_ids);
    let former_ids = Vec::from_iter(former_ids.map(String::from));

    cx.change(|status| status.end_removals());
    unused(cx, former_ids.iter().map(String::as_str))
}

/// Those of the former IDs of renamed resources that nothing is configured with, and nothing has to be stopped under.
pub fn unused<'a>(cx: &Context, former_ids: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut ids = Vec::from_iter(former_ids);
    // The resources on a member of release 0.4, and without orderly removals, stop as orphans.
    let is_tracked = || {
        cx.all_support(Capability::Release05)
            && Properties::in_force(cx.document()).stops_removed_resources()
    };
    if ids.is_empty() || !is_tracked() {
        return Vec::new();
    }

    let configured =
        cx.document().child("configuration").map(change::resources).unwrap_or_default();
    let stopping =
        BTreeSet::from_iter(changes::removals(cx.document()).flat_map(Recorded::resources));
    ids.retain(|id| !configured.contains_key(id) && !stopping.contains(id));
    ids.into_iter().map(String::from).collect()
}

/// The members have announced their releases. An older one would let the section go stale, and show it to its clients.
pub fn on_releases_known(cx: &mut StatusWriter<'_>) {
    if changes::are_recorded(cx.document()) && !cx.all_support(Capability::Release04) {
        cx.change(|status| status.forget_changes());
    }
}

/// Whether a cleanup has ended the removal of an instance on this node, so that it is left running.
pub fn is_released(cx: &Context, name: &str) -> bool {
    let mut own =
        changes::removals(cx.document()).filter(|removal| removal.resources().contains(base(name)));
    let is_here = |(state, other): (NodeState<'_>, &str)| {
        other == name && state.number() == Some(cx.local().0)
    };
    own.any(|removal| !removal.remainder().any(is_here))
}

/// Whether an order was planned before its resource was renamed.
pub fn is_for_old_name(cx: &Context, node: &Host, resource: &str) -> bool {
    changes::renames(cx.document()).any(|renamed| renamed.old == base(resource))
        && history::resource(cx.document(), node, resource).is_none()
}
