//! What a plan has to omit while it is not known where a migrating resource is.

use std::collections::BTreeSet;

use crm_core::cib::remote;
use crm_core::model::status::{Host, Standing, history};
use crm_core::transition::{Action, ActionKind, Graph};
use crm_rules::actions::is_on_connection;
use crm_rules::plan::{Selection, Verdict};

use crate::controller::context::Context;
use crate::controller::coordinator::input::pending;
use crate::controller::coordinator::remote::ANNOUNCE;
use crate::controller::facts::{self, Migration};

/// Omits the departure of the target, where the resource would run unnoticed. While a guest's virtual machine is being
/// probed, the scheduler takes the guest for stopped, so nothing is started or promoted either.
pub(super) fn omit_until_located(cx: &Context, selection: &mut Selection) -> Verdict {
    let mut verdict = Verdict::Complete;
    for migration in facts::migrations::all(cx.document()) {
        let operations = operations(cx, &selection.graph, &migration);
        let is_guest_unknown =
            operations.iter().any(|name| name == "monitor") && runs_guest(cx, &migration.resource);
        let target = cx.name_of_host(&migration.target);
        // The scheduler compares the clocks of both nodes, and may take an old probe of the target for a newer one.
        let awaits_source = cx.has_quorum() && may_continue_unseen(cx, &migration);
        let must_wait = |action: &Action| match action.operation.as_str() {
            "do_shutdown" => {
                (awaits_source || !operations.is_empty())
                    && action.node.as_ref().is_some_and(|n| n.name == target)
            }
            "start" | "promote" => {
                is_guest_unknown && action.kind == ActionKind::RscOp && !is_on_connection(action)
            }
            ANNOUNCE => is_guest_unknown && action.maintenance.is_empty(),
            _ => false,
        };
        verdict = verdict.max(selection.omit(must_wait));
    }
    verdict.until_probed()
}

/// Whether the source is absent, and may still be sending the resource or have sent it.
fn may_continue_unseen(cx: &Context, migration: &Migration) -> bool {
    let Host::Member(source) = migration.source else { return false };
    match cx.standing(source) {
        Some(Standing::Away) => true,
        Some(Standing::Leased | Standing::Lost) => !migration.has_left_source,
        _ => false,
    }
}

/// A partition that cannot fence a lost target does not restart the resource, which may have arrived there.
pub(super) fn omit_restarts(cx: &Context, selection: &mut Selection) -> Verdict {
    if cx.may_run_services() {
        return Verdict::Complete;
    }
    let cib = cx.document();
    let mut arrived: BTreeSet<String> = facts::migrations::all(cib)
        .filter(|it| matches!(it.target, Host::Member(node) if !cx.is_member(node)))
        .map(|it| it.resource)
        .collect();
    // The order for `migrate_from` ends the fact.
    for node in cx.nodes().keys().filter(|node| !cx.is_member(**node)) {
        let arrivals = history::pending(cib, *node).filter(|(_, op)| op.name() == "migrate_from");
        arrived.extend(arrivals.map(|(resource, _)| resource.to_string()));
    }
    let is_restart = |action: &Action| {
        action.operation == "start"
            && action.resource.as_ref().is_some_and(|it| arrived.contains(&it.id))
    };
    selection.omit(is_restart).until_probed()
}

/// The operations that will show where the resource is: those that are pending, and planned probes and stops.
fn operations(cx: &Context, graph: &Graph, migration: &Migration) -> Vec<String> {
    let ends = [&migration.source, &migration.target];
    let pending = pending(cx)
        .filter(|(node, resource, _)| ends.contains(&node) && *resource == migration.resource)
        .map(|(_, _, op)| op.name());
    let is_planned = |action: &&Action| {
        let node = || action.node.as_ref().and_then(|node| cx.host_named(&node.name));
        action.kind == ActionKind::RscOp
            && matches!((action.operation.as_str(), action.interval_ms()), ("monitor" | "stop", 0))
            && action.resource.as_ref().is_some_and(|resource| resource.id == migration.resource)
            && node().is_some_and(|node| ends.contains(&&node))
    };
    let planned = graph.included().map(|(_, action)| action).filter(is_planned);
    let planned = planned.map(|action| action.operation.clone());
    pending.map(str::to_string).chain(planned).collect()
}

fn runs_guest(cx: &Context, resource: &str) -> bool {
    let nodes = cx.document().child("configuration").map(remote::nodes).unwrap_or_default();
    nodes
        .iter()
        .any(|node| node.kind == remote::Kind::Guest && node.resource.id() == Some(resource))
}
