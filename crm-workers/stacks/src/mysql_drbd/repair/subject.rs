//! The DRBD resource that a repair is about.

use crm_api::task::Task;
use crm_api::task::drbd::DrbdTask;
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::replicas::{Presence, Replica, Replicated};
use crm_client::{Action, Client, Scope, Terms};
use crm_core::cib::Element;
use crm_core::model::ownership::DRBD_CONSTRAINT;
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

/// The resource as the CIB describes it.
pub fn named(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
) -> Result<Replicated, Failure> {
    dialog.quorate_state()?;
    let (word, mut all) = (resource_name.text, wait::assess(dialog)?.replicated);
    let database =
        all.iter().find(|data| data.drbd.is_none() && (data.id == word || data.clone == word));
    if let Some(Replicated { id, .. }) = database {
        let help = format!(
            "'crm repair reseed {id} NODE' replaces the data of a replica. If the primary is lost permanently, \
             'crm_attribute -n {id}-primary -v NODE' accepts the older data of a replica"
        );
        let text = format!("{word} is a replicated database, and this repair is for DRBD");
        return Err(Message::error(text).help(help).at(resource_name.place.clone()).into());
    }

    all.retain(|it| it.drbd.is_some());
    let names = Vec::from_iter(all.iter().map(Replicated::name)).join(", ");
    let is_named = |it: &Replicated| it.name() == word || it.id == word;
    let is_exact = all.iter().any(is_named);
    all.retain(|it| if is_exact { is_named(it) } else { it.users.contains(word) });
    let Ok([data]) = <[Replicated; 1]>::try_from(all) else {
        let help = if names.is_empty() {
            "the cluster manages none".into()
        } else {
            format!("the cluster manages {names}")
        };
        return Err(Message::error(format!("{word} does not name one DRBD resource"))
            .help(help)
            .at(resource_name.place.clone())
            .into());
    };
    Ok(data)
}

/// The [`named`] resource with its current state, if it can be repaired now.
pub fn find(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
) -> Result<Replicated, Failure> {
    let mut data = named(dialog, resource_name)?;
    if !data.is_managed {
        let help = format!(
            "end that first, for example with 'crm resource maintenance {} off'",
            data.clone
        );
        return Err(Message::error(format!("{} is unmanaged or in maintenance", data.clone))
            .help(help)
            .into());
    }
    if let Some(copy) = data.copies.iter().find(|it| it.presence == Presence::Unclean) {
        return Err(Message::error(format!(
            "{} is not fenced yet, and may still write",
            copy.node
        ))
        .help("'crm status' shows what to do")
        .into());
    }
    refresh(dialog, &mut data).map(|()| data)
}

/// Asks the user. A question can stay open for long, so `decide` must give the same result for the state after it.
pub fn confirm<T: PartialEq>(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    (plan, data): (&Plan, &Replicated),
    decide: impl Fn(&Replicated) -> Result<T, String>,
) -> Outcome {
    plan.confirm(dialog)?;
    let now = find(dialog, resource_name)?;
    let reason = match decide(&now) {
        again if again == decide(data) => return Ok(()),
        again => again.err().unwrap_or_else(|| states(&now)),
    };
    Err(Message::error(format!("the state has changed since the plan was made: {reason}"))
        .help("nothing was done; repeat the command if the repair is still needed")
        .into())
}

/// Asks the nodes for their current state.
pub fn refresh(dialog: &mut dyn Dialog, data: &mut Replicated) -> Outcome {
    let query = task(data, DrbdTask::Status);
    let online =
        Vec::from_iter(data.copies.iter_mut().filter(|it| it.presence != Presence::Offline));
    let states: Vec<Status> =
        dispatch::on_all(dialog, &Vec::from_iter(online.iter().map(|it| it.node.clone())), query)?;
    for (copy, status) in online.into_iter().zip(states) {
        let isolated_since = copy.drbd.as_ref().and_then(|it| it.isolated_since);
        copy.resync = status.progress().map(Some);
        copy.drbd = Some(Status { isolated_since, ..status }).filter(Status::is_up);
    }
    Ok(())
}

pub fn task(data: &Replicated, task: DrbdTask) -> Task {
    Task::Drbd(data.name().into(), task)
}

/// Whether DRBD is up on a node, and in such a state.
pub fn has(copy: &Replica, state: impl Fn(&Status) -> bool) -> bool {
    copy.drbd.as_ref().is_some_and(state)
}

/// The copy on the named node, or else the only one that is a candidate. Its node is online.
pub fn choose<'a>(
    data: &'a Replicated,
    node: Option<&str>,
    is_candidate: impl Fn(&Replica) -> bool,
) -> Result<&'a Replica, String> {
    let is_meant = |copy: &&Replica| match node {
        Some(node) => copy.node.eq_ignore_ascii_case(node),
        None => {
            copy.presence != Presence::Offline
                && !has(copy, Status::is_client)
                && is_candidate(copy)
        }
    };
    match (&Vec::from_iter(data.copies.iter().filter(is_meant))[..], node) {
        ([copy], _) if copy.presence == Presence::Offline => {
            Err(format!("{} is offline; start the cluster there", copy.node))
        }
        ([copy], _) => Ok(copy),
        (_, Some(node)) => Err(format!("{node} is no node of {}: {}", data.name(), states(data))),
        (_, None) => Err(format!("add the node to the command: {}", states(data))),
    }
}

pub fn states(data: &Replicated) -> String {
    Vec::from_iter(data.copies.iter().map(|copy| data.describe(copy))).join("; ")
}

/// Whether an ID is that of the constraint of DRBD's fence handler.
pub fn is_handler_ban(data: &Replicated, id: &str) -> bool {
    id == format!("{DRBD_CONSTRAINT}-{}-{}", data.name(), data.clone)
}

pub fn delete_constraints(dialog: &mut dyn Dialog, is_meant: impl Fn(&str) -> bool) -> Outcome {
    dialog.commit(&mut |cib| constraints(cib).retain(|it| !it.id().is_some_and(&is_meant)))
}

pub fn constraints(cib: &mut Element) -> &mut Element {
    cib.child_or_insert("configuration").child_or_insert("constraints")
}

/// Lets the cluster try again what has failed before the repair.
pub fn clean_up(dialog: &mut dyn Dialog, data: &Replicated) -> Outcome {
    // Without an observer, it does not print that there was nothing to clean up.
    Client::new(dialog.access()).apply(
        &Action::Cleanup(Scope { resource: Some(data.clone.clone()), node: None }),
        Terms::default(),
    )?;
    Ok(())
}

/// Waits until a node's copy is in a state.
pub fn wait_for(
    dialog: &mut dyn Dialog,
    data: &Replicated,
    node: &str,
    is_done: impl Fn(&Replica) -> bool,
) -> Outcome {
    wait::until(dialog, &data.id, |it| {
        let now = it
            .replicated
            .iter()
            .filter(|it| it.id == data.id)
            .flat_map(|it| &it.copies)
            .find(|it| it.node == node);
        let text = match now {
            Some(copy) if is_done(copy) => return None,
            Some(copy) => data.describe(copy),
            None => format!("{} may no longer run on {node}", data.id),
        };
        let help = if now.is_some_and(Replica::is_paused) {
            format!("run 'drbdadm resume-sync {}' on both nodes", data.name())
        } else {
            format!("see 'crm status', and 'dmesg' on {node}")
        };
        Some(Message::error(text).help(help))
    })
}

/// Does the work of DRBD's unfence handler, which a resource may lack.
fn lift_obsolete_ban(dialog: &mut dyn Dialog, data: &Replicated) -> Outcome {
    let mut now = data.clone();
    refresh(dialog, &mut now)?;

    let is_obsolete = now.copies.iter().any(|copy| has(copy, Status::is_fully_replicated));
    delete_constraints(dialog, |id| is_obsolete && is_handler_ban(data, id))
}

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
