//! `repair accept`: starts a service from a copy that may lack the newest data.

use crm_api::task::drbd::DrbdTask;
use crm_client::describe::ctime;
use crm_client::replicas::{Presence, Replica, Replicated};
use crm_client::service::Serving;
use crm_client::{Action as Request, ValueSet};
use crm_drbd::Disk;
use crm_language::message::Message;

use super::subject::{self, has};
use crate::command::{Action, Argument, Call, Command};
use crate::failure::Outcome;
use crate::session::Session;
use crate::stack::plan::Plan;
use crate::stack::wait;

pub const COMMAND: Command = Command::new(
    "accept",
    "accept <resource> [<node>]",
    "start from an older DRBD copy, because the newer one is lost",
    (1, Some(2)),
    &[Argument::Resource, Argument::Node],
    Action::Run(accept),
)
.help(
    "It says since when the copy is behind, and asks. It refuses while a node that is online may have newer data.\n\
     It also refuses an Inconsistent copy: an unfinished resynchronization leaves a mixture of old and new blocks,\n\
     which is no usable file system.",
);

fn accept(session: &mut Session, call: &Call<'_>) -> Outcome {
    let data = &subject::find(session, call)?;
    let copy = choose(data, call.get(1))?;
    let (name, node, mut plan) = (data.name(), &copy.node, Plan::default());
    let needs_force = has(copy, |it| it.disk() != Disk::UpToDate);
    if needs_force {
        plan.add(node, subject::task(data, DrbdTask::Accept));
    }
    let since =
        behind_since(session, data, copy).map_or(format!("{node} was last connected"), ctime);
    plan.remarks = vec![
        format!("The cluster starts the service from the copy of {name} on {node}."),
        format!("Everything that another node has written to {name} since {since} is LOST."),
        format!(
            "If that node returns with its disk, DRBD reports a split brain; 'crm repair split-brain {name}' resolves it."
        ),
    ];
    if !copy.is_banned && has(copy, |it| it.disk() == Disk::Consistent) {
        plan.remarks.insert(
            2,
            "No such write is known. If the nodes have lost their power together, there is none."
                .into(),
        );
    }
    subject::confirm(session, call, (&plan, data), |now| {
        choose(now, Some(node)).map(|it| it.is_banned)
    })?;
    if needs_force {
        // A monitor would take the forced promotion for a failure.
        let outcome = set_maintenance(session, data, Some("true"))
            .and_then(|()| crate::daemon::wait_idle(session))
            .and_then(|()| plan.run(session));
        outcome.and(set_maintenance(session, data, None))?;
    }
    if copy.is_banned {
        subject::delete_constraints(session, |id| subject::is_handler_ban(data, id))?;
    }
    subject::clean_up(session, data)?;
    wait::until(session, &data.id, |it| {
        let down = it
            .services
            .iter()
            .find(|it| data.users.contains(&it.name) && it.wanted && it.serving != Serving::Up)?;
        let text =
            format!("{} is not up: {}", down.name, down.reason.as_deref().unwrap_or_default());
        Some(Message::error(text).help(format!("'crm why {}' shows the reason", down.name)))
    })?;
    session.note(format!("the copy on {node} is accepted, and is the only one; 'crm repair rebuild {name} NODE' creates another"));
    Ok(())
}

fn choose<'a>(data: &'a Replicated, node: Option<&str>) -> Result<&'a Replica, String> {
    if let Some(good) = data
        .copies
        .iter()
        .find(|it| it.is_up_to_date() || has(it, |it| it.primary && it.has_good_data()))
    {
        return Err(format!(
            "no loss has to be accepted, because {}; 'crm why {}' explains its role",
            data.describe(good),
            data.clone
        ));
    }
    let is_usable = |copy: &Replica| has(copy, |it| it.disk() >= Disk::Outdated);
    let copy = subject::choose(data, node, |it| has(it, |it| !it.disk().is_lost()))?;
    // An instance that is not assigned although its node is available has failed to start.
    let may_be_newer = |it: &&Replica| {
        !it.is_banned
            && (it.presence == Presence::Resting
                || it.is_assigned && it.drbd.is_none()
                || copy.is_banned && is_usable(it))
    };
    match data.copies.iter().filter(|it| it.node != copy.node).find(may_be_newer) {
        Some(other) => Err(format!(
            "{} is online, and may have the newer data; let DRBD run and connect there, or power it off",
            other.node
        )),
        None if !is_usable(copy) => Err(format!(
            "{}, and cannot be used; bring the node with the data back, or restore a backup",
            data.describe(copy)
        )),
        None => Ok(copy),
    }
}

/// A node forgets that when it reboots. The handler's constraint was committed before the first write that the copy has missed.
fn behind_since(session: &mut Session, data: &Replicated, copy: &Replica) -> Option<i64> {
    let is_added = |object: &String| {
        copy.is_banned
            && object.strip_prefix('+').is_some_and(|id| subject::is_handler_ban(data, id))
    };
    let revisions = session.access.revisions(None).map(|reply| reply.revisions).unwrap_or_default();
    let banned = revisions
        .iter()
        .filter(|it| it.objects.iter().any(is_added))
        .map(|it| (it.time_ms / 1000).cast_signed())
        .max();
    banned.into_iter().chain(copy.drbd.as_ref()?.isolated_since).min()
}

fn set_maintenance(session: &mut Session, data: &Replicated, value: Option<&str>) -> Outcome {
    let request = Request::SetValue {
        resource: data.clone.clone(),
        set: ValueSet::Meta,
        name: "maintenance".into(),
        value: value.map(Into::into),
    };
    crate::request::attempt(session, &request)??;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_consistent_copy_without_a_better_one_is_accepted() {
        for (first, presence, disk, expected) in [
            ("", Presence::Offline, "UpToDate", "n2"),
            ("", Presence::Offline, "Outdated", "n2"),
            ("", Presence::Available, "Consistent", "n2"),
            ("", Presence::Offline, "Inconsistent", "the copy of r0 on n2 is Inconsistent"),
            ("", Presence::Resting, "UpToDate", "n1 is online"),
            (
                "Secondary Connecting Unknown Consistent DUnknown",
                Presence::Available,
                "UpToDate",
                "n1 is online",
            ),
            (
                "Primary Connecting Unknown UpToDate Outdated",
                Presence::Available,
                "UpToDate",
                "no loss",
            ),
        ] {
            let mut data = Replicated::example(&[
                first,
                &format!("Secondary Connecting Unknown {disk} DUnknown"),
            ]);
            (data.copies[0].presence, data.copies[0].is_assigned, data.copies[1].is_banned) =
                (presence, !first.is_empty(), true);
            let found = choose(&data, Some("n2")).map_or_else(|error| error, |it| it.node.clone());
            assert!(found.starts_with(expected), "{first}, {disk}: {found}");
        }
    }
}
