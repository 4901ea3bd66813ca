//! A live migration in progress.
//!
//! `migrate_to` starts a resource on the target, but is recorded only in the history of the source, which a new daemon,
//! fencing or a cleanup erases. And until the source has let go of the resource, a probe or a stop on the target may come
//! before its arrival. So unless `migrate_from` takes over, the target is probed once the resource has left the source.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::model::status::history::{self, Operation, ResourceHistory};
use crm_core::model::status::remote_state::{self, Phase};
use crm_core::model::status::saved::Memory;
use crm_core::model::status::{self, Standing};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, Order, Receipt};

use super::{Fact, Migration, edit, edit_in_memory};
use crate::controller::cib::calls::{self, Host};
use crate::controller::context::{Context, StatusWriter};
use crate::controller::events::Event;
use crate::controller::membership::{Occupancy, has_outlived_lease, occupancy};
use crate::controller::outbox::Outbox;

/// The migrations in progress.
pub fn all(cib: &Element) -> impl Iterator<Item = Migration> + '_ {
    super::all(cib).filter_map(as_migration)
}

fn as_migration(fact: Fact) -> Option<Migration> {
    match fact {
        Fact::Migration(migration) => Some(migration),
        _ => None,
    }
}

/// The node to which an order migrates its resource.
pub fn target_of(cx: &Context, order: &Order) -> Option<Host> {
    let name = order.params.get("CRM_meta_migrate_target")?;
    cx.host_named(name).filter(|_| order.operation == "migrate_to")
}

/// The member whose receipt an order needs: the target of a migration, or the holder of that remote node.
pub fn confirming_member(cx: &Context, order: &Order) -> Option<NodeId> {
    let member = match target_of(cx, order)? {
        Host::Member(node) => node,
        Host::Remote(name) => cx.holder_of_node(&name)?,
    };
    let is_needed = member.0 != order.node && !calls::is_connection(order.agent.as_ref());
    (is_needed && cx.membership.is_active(member)).then_some(member)
}

/// An order for `source` has been recorded.
pub fn on_order(cx: &mut StatusWriter<'_>, source: &Host, order: &Order, out: &mut Outbox) {
    let Some(target) = target_of(cx, order) else { return };
    // The scheduler would take that of an earlier migration for the end of this one.
    cx.update(|status| status.forget_operations(&target, &order.resource, is_arrival));
    // Only its `migrate_from` moves a connection.
    if calls::is_connection(order.agent.as_ref()) {
        return;
    }
    let (resource, source) = (order.resource.clone(), source.clone());
    let begun = Migration { resource, source, target, has_left_source: false };
    let earlier = Fact::Migration(Migration { has_left_source: true, ..begun.clone() });
    let begun = Fact::Migration(begun);
    edit(cx, out, |facts| {
        facts.retain(|fact| *fact != earlier && *fact != begun);
        facts.push(begun);
    });
    if confirming_member(cx, order) == Some(cx.local()) {
        let (ring, to, order) = (cx.wire_ring(), order.node, order.key.clone());
        out.send(Body::Receipt(Receipt { ring, to, order, ..Receipt::default() }));
    }
}

/// A resource has been stopped, or a probe has not found it, which ends its migrations from and to that node. The scheduler
/// would take a remaining `migrate_to` for an unfinished migration as soon as the history of the target is erased.
pub fn on_stopped(cx: &mut StatusWriter<'_>, node: &Host, resource: &str) {
    let is_paired = |op: Operation<'_>| {
        let source = op.migration_source().and_then(|name| cx.host_named(name));
        let on_source = source.and_then(|it| history::resource(cx.document(), &it, resource));
        on_source.is_some_and(|history| history.operations().any(is_departure))
    };
    // Without the `migrate_to`, the scheduler would compare that failure with the stop by their clocks, and could take the
    // resource for still active here.
    let has_failed_arrival = || {
        let name = cx.name_of_host(node);
        let histories = status::node_states(cx.document()).filter_map(|it| it.resource(resource));
        histories.flat_map(ResourceHistory::operations).any(|op| {
            let has_failed = !op.is_pending() && !op.has_succeeded();
            is_arrival(op) && has_failed && op.migration_source() == Some(&name)
        })
    };
    let is_over = |&op: &Operation<'_>| {
        ((is_departure(op) && !has_failed_arrival()) || (is_arrival(op) && !is_paired(op)))
            && op.has_succeeded()
    };
    let recorded = history::resource(cx.document(), node, resource);
    let over = recorded.into_iter().flat_map(ResourceHistory::operations).filter(is_over);
    let over: Vec<String> = over.map(|op| op.id().to_string()).collect();
    if !over.is_empty() {
        let is_selected = |op: Operation<'_>| over.iter().any(|id| id == op.id());
        cx.change(|status| status.forget_operations(node, resource, is_selected));
    }
}

/// Members that rejoin bring back their own histories. That of a target may have been erased in its absence, and a frozen
/// minority may have begun a migration of which the winning replica knows nothing.
pub(super) fn on_exchange(cx: &mut StatusWriter<'_>, hellos: &BTreeMap<NodeId, Hello>) {
    let mut migrations: Vec<Migration> = all(cx.document()).collect();
    // A new daemon has no history, and what it has read from its disk may be long past.
    for (node, hello) in hellos.iter().filter(|(_, hello)| hello.position.is_some()) {
        let Some(memory) = Memory::parse(&hello.memory) else { continue };
        let takes_part = |it: &Migration| [&it.source, &it.target].contains(&&Host::Member(*node));
        migrations.extend(memory.facts().filter_map(as_migration).filter(takes_part));
    }
    edit_in_memory(cx, |facts| {
        facts.retain(|fact| !matches!(fact, Fact::Migration(_)));
        for migration in migrations {
            let fact = Fact::Migration(Migration { has_left_source: false, ..migration });
            if !facts.contains(&fact) {
                facts.push(fact);
            }
        }
    });
}

/// A view has begun. The target is probed ahead of time where the resource may never be seen to leave the source:
///
/// - The source has no record of the migration any more. It may have started the resource again in another partition.
/// - The source is unreachable, and this partition has to stop what has arrived (R4).
pub fn on_view(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    for migration in all(cx.document()).collect::<Vec<_>>() {
        let (Host::Member(source), Host::Member(target)) = (&migration.source, &migration.target)
        else {
            continue;
        };
        let [on_source, on_target] = [source, target]
            .map(|node| history::resource(cx.document(), *node, &migration.resource));
        let is_untraceable = match cx.is_member(*source) {
            true => !on_source.is_some_and(|history| history.operations().any(is_departure)),
            false => !cx.has_quorum(),
        };
        let is_taken_for_stopped = on_target.is_some_and(|history| !history.is_active());
        if is_untraceable && is_taken_for_stopped && cx.is_member(*target) {
            probe_target(cx, &migration, out);
        }
    }
}

fn probe_target(cx: &mut StatusWriter<'_>, migration: &Migration, out: &mut Outbox) {
    let Migration { resource, target, .. } = migration;
    cx.update(|status| status.forget_resource(target, resource));
    out.replan(format!("{resource} may have arrived on {}", cx.name_of_host(target)));
    out.raise(Event::HistoryErased { node: target.clone(), resource: resource.clone() });
}

/// What follows from the histories for a migration.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Wait,
    ProbeTarget,
    End,
}

pub(super) fn follow(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    for migration in all(cx.document()).collect::<Vec<_>>() {
        let on_source = history::resource(cx.document(), &migration.source, &migration.resource);
        if on_source.is_some_and(|history| !history.is_active()) {
            // No stop follows a probe that has found nothing.
            on_stopped(cx, &migration.source, &migration.resource);
        }
        let step = next_step(cx, &migration);
        if step == Step::Wait {
            continue;
        }
        let Migration { resource, has_left_source, .. } = &migration;
        let mut next = None;
        if step == Step::ProbeTarget {
            probe_target(cx, &migration, out);
            next = Some(Fact::Migration(Migration { has_left_source: true, ..migration.clone() }));
        } else if *has_left_source {
            out.replan(format!("the migration of {resource} has ended"));
        }
        let previous = Fact::Migration(migration);
        edit(cx, out, |facts| {
            facts.retain(|fact| *fact != previous);
            facts.extend(next);
        });
    }
}

fn next_step(cx: &Context, migration: &Migration) -> Step {
    let Migration { resource, source, target, has_left_source } = migration;
    let [on_source, on_target] =
        [source, target].map(|node| history::resource(cx.document(), node, resource));
    let is_deleted = || {
        let resources = cx.document().at(&["configuration", "resources"]);
        on_source.is_none() && resources.and_then(|r| r.find_id(history::base(resource))).is_none()
    };
    // A source that has left with the resource unmanaged still has the history from before.
    let is_gone = || on_source.is_some_and(|history| !history.is_active()) || is_down(cx, source);
    // A target in maintenance keeps its resources when it goes offline, and returns with the history from before.
    let may_keep_it =
        matches!(target, Host::Member(node) if occupancy(cx, *node) == Occupancy::MayRun);
    if on_target.is_some_and(|history| history.operations().any(is_arrival)) || is_deleted() {
        Step::End
    } else if on_target.is_some_and(ResourceHistory::is_busy) || !(*has_left_source || is_gone()) {
        // An operation that is pending on the target may have run before the arrival.
        Step::Wait
    } else if (is_down(cx, target) && !may_keep_it)
        || on_target.is_some_and(ResourceHistory::is_active)
    {
        Step::End
    } else if !has_left_source {
        Step::ProbeTarget
    } else if on_target.is_some() {
        Step::End
    } else {
        Step::Wait
    }
}

fn is_departure(op: Operation<'_>) -> bool {
    op.name() == "migrate_to"
}

fn is_arrival(op: Operation<'_>) -> bool {
    op.name() == "migrate_from"
}

/// Whether a node runs nothing: it has stopped or was fenced, or without fencing, it has been given up.
fn is_down(cx: &Context, node: &Host) -> bool {
    match node {
        Host::Member(node) => match cx.standing(*node) {
            Some(Standing::Left | Standing::Fenced) => true,
            Some(Standing::Lost) => !cx.is_fencing_enabled() && has_outlived_lease(cx, *node),
            Some(_) => false,
            None => !cx.is_fencing_enabled(),
        },
        Host::Remote(name) => {
            matches!(remote_state::phase(cx.document(), name), Phase::Stopped | Phase::Fenced)
        }
    }
}
