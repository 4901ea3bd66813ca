//! Rules that omit actions while it is not known where a migrating resource is.
//!
//! A live migration is `migrate_to` on the *source*, then `migrate_from` on the *target*. If it is interrupted, the
//! resource may be on either node, and the operation histories do not show which. The cluster therefore keeps a record
//! of each [`Migration`]. The resource is *located* once probes or stops on the two nodes have shown where it is.
//!
//! An omitted action is planned again later. `until_probed` asks the coordinator for that plan, because a probe with
//! the expected result triggers none.

use std::collections::BTreeSet;

use crm_core::cib::remote;
use crm_core::model::status::{Host, Standing, history};
use crm_core::transition::{Action, ActionKind, Graph};
use crm_rules::actions::is_on_connection;
use crm_rules::plan::{Selection, Verdict};

use crate::controller::cib::calls;
use crate::controller::context::Context;
use crate::controller::coordinator::input::pending;
use crate::controller::coordinator::remote::ANNOUNCE;
use crate::controller::facts::{self, Migration};

/// The rule `unlocated-migration`: omits the actions that are unsafe until a migrating resource is located.
pub(super) fn omit_until_located(cx: &Context, selection: &mut Selection) -> Verdict {
    let mut verdict = Verdict::Complete;
    for migration in facts::migrations::all(cx.document()) {
        let doubts = Doubts::about(cx, &selection.graph, &migration);
        verdict = verdict.max(selection.omit(|action| doubts.forbid(action)));
    }
    verdict.until_probed()
}

/// What is not known yet about one migration.
struct Doubts {
    /// The name of the target.
    target: String,
    /// The resource may be running on the target.
    may_be_on_target: bool,
    /// The resource is the virtual machine of a guest node, and is being probed. The scheduler assumes that the guest
    /// is stopped, but it may still run its resources.
    may_guest_be_running: bool,
}

impl Doubts {
    fn about(cx: &Context, graph: &Graph, migration: &Migration) -> Doubts {
        let operations = locating_operations(cx, graph, migration);
        let is_being_located = !operations.is_empty();
        let is_being_probed = operations.iter().any(|name| name == "monitor");

        // While the source is absent, a plan without a probe of the target proves nothing. The scheduler compares the
        // clocks of both nodes, and may mistake an old probe of the target for one made after the migration.
        let awaits_source = cx.has_quorum() && is_source_unaccounted_for(cx, migration);

        Doubts {
            target: cx.name_of_host(&migration.target),
            may_be_on_target: awaits_source || is_being_located,
            may_guest_be_running: is_being_probed && runs_guest(cx, &migration.resource),
        }
    }

    /// Whether an action has to wait until the resource is located.
    fn forbid(&self, action: &Action) -> bool {
        match action.operation.as_str() {
            // After the shutdown of the target's daemon, the resource would keep running there unnoticed.
            "do_shutdown" => {
                self.may_be_on_target
                    && action.node.as_ref().is_some_and(|node| node.name == self.target)
            }
            // Any resource may be active in the guest already. The connections to remote and guest nodes are exempt.
            "start" | "promote" => {
                self.may_guest_be_running
                    && action.kind == ActionKind::RscOp
                    && !is_on_connection(action)
            }
            // An announcement records in the status that a guest was fenced, or else a change of maintenance.
            ANNOUNCE => {
                let records_fencing = action.maintenance.is_empty();
                self.may_guest_be_running && records_fencing
            }
            _ => false,
        }
    }
}

/// Whether the source is absent, and may still be sending the resource or have sent it.
fn is_source_unaccounted_for(cx: &Context, migration: &Migration) -> bool {
    let Host::Member(source) = migration.source else { return false };
    match cx.standing(source) {
        // Only the source's daemon is restarting, and its resources keep running.
        Some(Standing::Away) => true,
        // The source is unreachable and not confirmed as off. That matters until the resource is known to have left it.
        Some(Standing::Leased | Standing::Lost) => !migration.has_left_source,
        _ => false,
    }
}

/// The rule `lost-migration-target`: a partition that cannot fence the lost target of a migration does not restart the
/// resource, which may have arrived there.
pub(super) fn omit_restarts(cx: &Context, selection: &mut Selection) -> Verdict {
    // A partition that may recover resources deals with the lost target as with any lost node.
    if cx.may_run_services() {
        return Verdict::Complete;
    }

    let migrated = migrated_to_lost_nodes(cx);
    let verdict = selection.omit(|action| {
        action.operation == "start"
            && action.resource.as_ref().is_some_and(|resource| migrated.contains(&resource.id))
    });
    verdict.until_probed()
}

/// The resources that were migrating to a node that is no longer a member.
fn migrated_to_lost_nodes(cx: &Context) -> BTreeSet<String> {
    let cib = cx.document();
    let mut resources = BTreeSet::new();
    for migration in facts::migrations::all(cib) {
        if matches!(migration.target, Host::Member(node) if !cx.is_member(node)) {
            resources.insert(migration.resource);
        }
    }

    // The record of a migration ends when `migrate_from` is ordered. The pending operation then takes its place.
    for &node in cx.nodes().keys().filter(|node| !cx.is_member(**node)) {
        for (resource, operation) in history::pending(cib, node) {
            if operation.name() == "migrate_from" {
                resources.insert(resource.to_string());
            }
        }
    }
    resources
}

/// The names of the operations on the source and the target that will show where the resource is: those that are
/// pending, and the planned probes and stops.
fn locating_operations(cx: &Context, graph: &Graph, migration: &Migration) -> Vec<String> {
    let mut names = Vec::new();
    for (host, resource, operation) in pending(cx) {
        if is_source_or_target(migration, &host) && resource == migration.resource {
            names.push(operation.name().to_string());
        }
    }

    for (_, action) in graph.included() {
        if is_locating_action(cx, action, migration) {
            names.push(action.operation.clone());
        }
    }
    names
}

/// Whether an action probes or stops the migrating resource on the source or the target.
fn is_locating_action(cx: &Context, action: &Action, migration: &Migration) -> bool {
    let Some(resource) = &action.resource else { return false };
    let Some(node) = &action.node else { return false };

    action.kind == ActionKind::RscOp
        && matches!(action.operation.as_str(), "monitor" | "stop")
        && action.interval_ms() == 0
        && resource.id == migration.resource
        && cx.host_named(&node.name).is_some_and(|host| is_source_or_target(migration, &host))
}

fn is_source_or_target(migration: &Migration, host: &calls::Host) -> bool {
    *host == migration.source || *host == migration.target
}

/// Whether a resource is the virtual machine of a guest node.
fn runs_guest(cx: &Context, resource: &str) -> bool {
    let Some(configuration) = cx.document().child("configuration") else { return false };
    remote::nodes(configuration)
        .iter()
        .any(|node| node.kind == remote::Kind::Guest && node.resource.id() == Some(resource))
}
