//! The steps that all DRBD repairs share: finding the resource, choosing a copy, confirming a plan, and waiting.
//!
//! Throughout the repairs, `data` is the replicated resource, and a *copy* is its replica on one node. The *ban* is the
//! constraint with which DRBD's fence handler or the daemon keeps outdated copies from being promoted.

use crm_api::task::Task;
use crm_api::task::drbd::DrbdTask;
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::replicas::{Presence, Replica, Replicated};
use crm_client::{Action, Client, Scope, Terms};
use crm_core::cib::Element;
use crm_core::model::ownership::drbd_bans;
use crm_drbd::Status;
use crm_language::message::{Message, Place};

use crate::dispatch;
use crate::plan::Plan;
use crate::wait;

/// How the administrator has named the resource: as in DRBD or in the cluster, or by something that runs on it.
pub struct ResourceName<'a> {
    /// The name.
    pub text: &'a str,
    /// Where it was typed, for messages.
    pub place: Option<Place>,
}

/// The resource as the CIB describes it. The cluster must have quorum.
pub fn named(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
) -> Result<Replicated, Failure> {
    dialog.quorate_state()?;
    let mut resources = wait::assess(dialog)?.replicated;
    reject_replicated_database(&resources, resource_name)?;

    resources.retain(|data| data.drbd.is_some());
    let known_names = Vec::from_iter(resources.iter().map(Replicated::name)).join(", ");

    // A resource's own name takes precedence over the name of something that runs on it.
    let name = resource_name.text;
    let has_name = |data: &Replicated| data.name() == name || data.id == name;
    if resources.iter().any(has_name) {
        resources.retain(has_name);
    } else {
        resources.retain(|data| data.users.contains(name));
    }

    let Ok([data]) = <[Replicated; 1]>::try_from(resources) else {
        let help = if known_names.is_empty() {
            "the cluster manages none".into()
        } else {
            format!("the cluster manages {known_names}")
        };
        let text = format!("{name} does not name one DRBD resource");
        return Err(Message::error(text).help(help).at(resource_name.place.clone()).into());
    };
    Ok(data)
}

/// Fails if the name is that of a database with its own replication, which has other repairs.
fn reject_replicated_database(
    resources: &[Replicated],
    resource_name: &ResourceName<'_>,
) -> Outcome {
    let name = resource_name.text;
    let database = resources
        .iter()
        .find(|data| data.drbd.is_none() && (data.id == name || data.clone == name));
    let Some(Replicated { id, .. }) = database else { return Ok(()) };

    let help = format!(
        "'crm repair reseed {id} NODE' replaces the data of a replica. If the primary is lost permanently, \
         'crm_attribute -n {id}-primary -v NODE' accepts the older data of a replica"
    );
    let text = format!("{name} is a replicated database, and this repair is for DRBD");
    Err(Message::error(text).help(help).at(resource_name.place.clone()).into())
}

/// The [`named`] resource with its current state. Fails if it is unmanaged, or if one of its nodes awaits fencing.
pub fn find(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
) -> Result<Replicated, Failure> {
    let mut data = named(dialog, resource_name)?;

    if !data.is_managed {
        let clone = &data.clone;
        let text = format!("{clone} is unmanaged or in maintenance");
        let help =
            format!("end that first, for example with 'crm resource maintenance {clone} off'");
        return Err(Message::error(text).help(help).into());
    }
    if let Some(copy) = data.copies.iter().find(|copy| copy.presence == Presence::Unclean) {
        let text = format!("{} is not fenced yet, and may still write", copy.node);
        return Err(Message::error(text).help("'crm status' shows what to do").into());
    }

    refresh(dialog, &mut data)?;
    Ok(data)
}

/// Asks the administrator to confirm a plan that was made for the state `data`.
///
/// The prompt can stay open for a long time. The state is therefore read again afterwards, and `decide` must return the
/// same result for both states.
pub fn confirm<T: PartialEq>(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    plan: &Plan,
    data: &Replicated,
    decide: impl Fn(&Replicated) -> Result<T, String>,
) -> Outcome {
    plan.confirm(dialog)?;

    let current = find(dialog, resource_name)?;
    let decision = decide(&current);
    if decision == decide(data) {
        return Ok(());
    }

    let reason = match decision {
        Err(error) => error,
        Ok(_) => states(&current),
    };
    Err(Message::error(format!("the state has changed since the plan was made: {reason}"))
        .help("nothing was done; repeat the command if the repair is still needed")
        .into())
}

/// Updates `data` with the DRBD status that the online nodes report.
pub fn refresh(dialog: &mut dyn Dialog, data: &mut Replicated) -> Outcome {
    let query = task(data, DrbdTask::Status);
    let online =
        Vec::from_iter(data.copies.iter_mut().filter(|copy| copy.presence != Presence::Offline));
    let nodes = Vec::from_iter(online.iter().map(|copy| copy.node.clone()));
    let statuses: Vec<Status> = dispatch::run_on_all(dialog, &nodes, query)?;

    for (copy, status) in online.into_iter().zip(statuses) {
        let isolated_since = copy.drbd.as_ref().and_then(|previous| previous.isolated_since);
        copy.resync = status.progress().map(Some);
        copy.drbd = Some(Status { isolated_since, ..status }).filter(Status::is_up);
    }
    Ok(())
}

/// A host task for this DRBD resource.
pub fn task(data: &Replicated, task: DrbdTask) -> Task {
    Task::Drbd(data.name().into(), task)
}

/// Whether DRBD is up on the copy's node, and its status meets the condition.
pub fn has(copy: &Replica, condition: impl Fn(&Status) -> bool) -> bool {
    copy.drbd.as_ref().is_some_and(condition)
}

/// The copy on the named node, or without a name the only candidate. Fails if its node is offline.
pub fn choose<'a>(
    data: &'a Replicated,
    node: Option<&str>,
    is_candidate: impl Fn(&Replica) -> bool,
) -> Result<&'a Replica, String> {
    let matching = Vec::from_iter(data.copies.iter().filter(|copy| match node {
        Some(node) => copy.node.eq_ignore_ascii_case(node),
        None => {
            copy.presence != Presence::Offline
                && !has(copy, Status::is_client)
                && is_candidate(copy)
        }
    }));

    let [copy] = matching[..] else {
        return Err(match node {
            Some(node) => format!("{node} is no node of {}: {}", data.name(), states(data)),
            None => format!("add the node to the command: {}", states(data)),
        });
    };
    if copy.presence == Presence::Offline {
        return Err(format!("{} is offline; start the cluster there", copy.node));
    }
    Ok(copy)
}

/// Describes all copies, for a message.
pub fn states(data: &Replicated) -> String {
    Vec::from_iter(data.copies.iter().map(|copy| data.describe(copy))).join("; ")
}

/// Whether `id` is the ID of a ban for this resource.
pub fn is_ban(data: &Replicated, id: &str) -> bool {
    id == drbd_bans::handler_id(data.name(), &data.clone) || id == drbd_bans::daemon_id(&data.clone)
}

/// Deletes the constraints for whose ID `should_delete` returns true.
pub fn delete_constraints(
    dialog: &mut dyn Dialog,
    should_delete: impl Fn(&str) -> bool,
) -> Outcome {
    dialog.commit(&mut |cib| {
        constraints(cib).retain(|constraint| !constraint.id().is_some_and(&should_delete))
    })
}

/// The section of the CIB with the constraints. It is created if it is missing.
pub fn constraints(cib: &mut Element) -> &mut Element {
    cib.child_or_insert("configuration").child_or_insert("constraints")
}

/// Clears the failures of the clone, so that the cluster retries what failed before the repair.
pub fn clean_up(dialog: &mut dyn Dialog, data: &Replicated) -> Outcome {
    // Without an observer, the client does not print that there was nothing to clean up.
    Client::new(dialog.access()).apply(
        &Action::Cleanup(Scope { resource: Some(data.clone.clone()), node: None }),
        Terms::default(),
    )?;
    Ok(())
}

/// Waits until the copy on `node` meets the condition `is_done`.
pub fn wait_for(
    dialog: &mut dyn Dialog,
    data: &Replicated,
    node: &str,
    is_done: impl Fn(&Replica) -> bool,
) -> Outcome {
    wait::until(dialog, &data.id, |assessment| {
        let copy = assessment
            .replicated
            .iter()
            .filter(|resource| resource.id == data.id)
            .flat_map(|resource| &resource.copies)
            .find(|copy| copy.node == node);

        if copy.is_some_and(&is_done) {
            return None;
        }
        Some(not_ready_error(data, node, copy))
    })
}

/// Describes what [`wait_for`] is still waiting for. `copy` is `None` if the resource no longer has one on `node`.
fn not_ready_error(data: &Replicated, node: &str, copy: Option<&Replica>) -> Message {
    let text = match copy {
        Some(copy) => data.describe(copy),
        None => format!("{} may no longer run on {node}", data.id),
    };
    let help = if copy.is_some_and(Replica::is_paused) {
        format!("run 'drbdadm resume-sync {}' on both nodes", data.name())
    } else {
        format!("see 'crm status', and 'dmesg' on {node}")
    };
    Message::error(text).help(help)
}

/// Deletes the ban if the data is fully replicated. A resource may lack the unfence handler that does this.
fn lift_obsolete_ban(dialog: &mut dyn Dialog, data: &Replicated) -> Outcome {
    let mut current = data.clone();
    refresh(dialog, &mut current)?;

    let is_obsolete = current.copies.iter().any(|copy| has(copy, Status::is_fully_replicated));
    delete_constraints(dialog, |id| is_obsolete && is_ban(data, id))
}

/// Waits until the copy on `node` is up to date and no longer banned.
pub fn wait_until_synchronized(dialog: &mut dyn Dialog, data: &Replicated, node: &str) -> Outcome {
    let is_synchronized = |status: &Status| {
        status.has_good_peer() && (status.is_client() || status.currency(false).has_all_data())
    };
    wait_for(dialog, data, node, |copy| copy.is_active && has(copy, is_synchronized))?;

    lift_obsolete_ban(dialog, data)?;
    wait_for(dialog, data, node, |copy| !copy.is_banned && has(copy, is_synchronized))?;

    dialog.note(format!("the copy of {} on {node} is up to date", data.name()));
    Ok(())
}
