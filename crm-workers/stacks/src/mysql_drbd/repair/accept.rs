//! `crm repair accept`: starts a service from a copy that may lack the newest data.
//!
//! Two things can prevent the promotion of such a copy: a constraint of DRBD's fence handler or of the daemon (the
//! *ban*), and DRBD itself. The repair bans all other copies instead, and forces the promotion if DRBD would refuse it.

use crm_api::task::drbd::DrbdTask;
use crm_client::describe::ctime;
use crm_client::dialog::Dialog;
use crm_client::failure::Outcome;
use crm_client::problems::Assessment;
use crm_client::replicas::{Presence, Replica, Replicated};
use crm_client::sys::{Hangups, Interrupts};
use crm_core::cib::Element;
use crm_core::model::ownership::drbd_bans;
use crm_drbd::{Currency, Status};
use crm_language::message::Message;

use super::subject::{self, ResourceName, has};
use crate::plan::Plan;
use crate::wait;

/// Starts the service from the copy on `node`, after a confirmation.
pub fn accept(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    node: Option<&str>,
) -> Outcome {
    // An earlier run may have been killed while it had the clone in maintenance.
    let clone = subject::named(dialog, resource_name)?.clone;
    dialog.commit(&mut |cib| set_maintenance(cib, &clone, false))?;

    let data = &subject::find(dialog, resource_name)?;
    let copy = choose(data, node)?;
    let name = data.name();
    let node = &copy.node;

    let plan = plan(dialog, data, copy);
    subject::confirm(dialog, resource_name, &plan, data, |state| {
        choose(state, Some(node)).map(|copy| (copy.is_banned, needs_force(copy)))
    })?;

    if needs_force(copy) {
        force(dialog, data, node, plan)?;
    } else {
        dialog.commit(&mut |cib| ban_other_copies(cib, data, node))?;
    }

    subject::clean_up(dialog, data)?;
    wait::until(dialog, &data.id, |assessment| stopped_service_error(assessment, data))?;
    dialog.note(format!("the copy on {node} is accepted, and is the only one; 'crm repair rebuild {name} NODE' creates another"));
    Ok(())
}

/// The forced promotion if one is needed, and remarks on what is lost.
fn plan(dialog: &mut dyn Dialog, data: &Replicated, copy: &Replica) -> Plan {
    let name = data.name();
    let node = &copy.node;

    let mut plan = Plan::default();
    if needs_force(copy) {
        plan.add(node, subject::task(data, DrbdTask::Accept));
    }

    let since = match behind_since(dialog, data, copy) {
        Some(time) => ctime(time),
        None => format!("{node} was last connected"),
    };
    plan.remarks.push(format!("The cluster starts the service from the copy of {name} on {node}."));
    let loss = format!("Everything that another node has written to {name} since {since} is LOST.");
    plan.remarks.push(loss);
    if has(copy, |status| status.currency(copy.is_banned) == Currency::Unconfirmed) {
        let remark =
            "No such write is known. If the nodes have lost their power together, there is none.";
        plan.remarks.push(remark.into());
    }
    plan.remarks.push(format!(
        "If that node returns with its disk, it is not promoted until it has the accepted data; 'crm repair split-brain {name}' does that."
    ));
    plan
}

/// An error about the first service on this resource that should run but does not, if there is one.
fn stopped_service_error(assessment: &Assessment, data: &Replicated) -> Option<Message> {
    let stopped = assessment.services.iter().find(|service| {
        data.users.contains(&service.name) && service.wanted && !service.is_running()
    })?;

    let reason = stopped.reason.as_deref().unwrap_or("");
    let text = format!("{} is not up: {reason}", stopped.name);
    Some(Message::error(text).help(format!("'crm why {}' shows the reason", stopped.name)))
}

/// Whether DRBD itself refuses the promotion, and not only a constraint.
fn needs_force(copy: &Replica) -> bool {
    has(copy, |status| !status.currency(false).has_all_data())
}

/// Runs the plan in maintenance, because a monitor would take the forced promotion for a failure.
fn force(dialog: &mut dyn Dialog, data: &Replicated, node: &str, plan: Plan) -> Outcome {
    let _hangups = Hangups::ignored();
    let _interrupts = Interrupts::noted(false);

    let prepared = dialog.commit(&mut |cib| {
        ban_other_copies(cib, data, node);
        set_maintenance(cib, &data.clone, true);
    });
    let outcome = prepared.and_then(|()| dialog.wait_idle()).and_then(|()| plan.run(dialog));

    // The maintenance ends even after a failure, and the first error is reported.
    let maintenance_ended = dialog.commit(&mut |cib| set_maintenance(cib, &data.clone, false));
    outcome.and(maintenance_ended)
}

/// Allows only `node` to be promoted, in place of any earlier ban.
///
/// DRBD calls no fence handler after a forced promotion, and the abandoned copy still regards itself as the newest.
fn ban_other_copies(cib: &mut Element, data: &Replicated, node: &str) {
    let ban = drbd_bans::by_handler(node, data.name(), &data.clone);
    let constraints = subject::constraints(cib);
    constraints.retain(|constraint| !constraint.id().is_some_and(|id| subject::is_ban(data, id)));
    constraints.push(ban);
}

/// Chooses the copy to accept. Fails if it is unusable, or if another copy has or may have newer data.
fn choose<'a>(data: &'a Replicated, node: Option<&str>) -> Result<&'a Replica, String> {
    if let Some(good) = data.copies.iter().find(|copy| has_newest_data(copy)) {
        return Err(format!(
            "no loss has to be accepted, because {}; 'crm why {}' explains its role",
            data.describe(good),
            data.clone
        ));
    }

    let chosen = subject::choose(data, node, |copy| has(copy, |status| !status.disk().is_lost()))?;

    let mut others = data.copies.iter().filter(|copy| copy.node != chosen.node);
    if let Some(other) = others.find(|other| may_be_newer(other, chosen)) {
        return Err(format!(
            "{} is online, and may have the newer data; let DRBD run and connect there, or power it off",
            other.node
        ));
    }
    if !is_usable(chosen) {
        return Err(format!(
            "{}, and cannot be used; bring the node with the data back, or restore a backup",
            data.describe(chosen)
        ));
    }
    Ok(chosen)
}

fn has_newest_data(copy: &Replica) -> bool {
    copy.is_up_to_date() || has(copy, |status| status.primary && status.has_good_data())
}

fn is_usable(copy: &Replica) -> bool {
    has(copy, Status::is_complete)
}

/// Whether `other` is on an online node, and may have newer data than `chosen`.
fn may_be_newer(other: &Replica, chosen: &Replica) -> bool {
    if other.is_banned {
        return false;
    }

    // An instance that is not assigned although its node is available has failed to start, so it does not count.
    let is_about_to_start = other.is_assigned && other.drbd.is_none();
    other.presence == Presence::Resting
        || is_about_to_start
        || (chosen.is_banned && is_usable(other))
}

/// The time from which the copy may have missed writes, in seconds of the epoch.
///
/// A node forgets the time of its disconnection when it reboots, so the time of the ban is considered too: the fence
/// handler's constraint was committed before the first write that the copy has missed.
fn behind_since(dialog: &mut dyn Dialog, data: &Replicated, copy: &Replica) -> Option<i64> {
    let banned_at = banned_at(dialog, data, copy);
    let isolated_since = copy.drbd.as_ref()?.isolated_since;
    [banned_at, isolated_since].into_iter().flatten().min()
}

/// When the copy was last banned. `None` if it is not banned, or if the configuration history is unreadable or lacks
/// the ban.
fn banned_at(dialog: &mut dyn Dialog, data: &Replicated, copy: &Replica) -> Option<i64> {
    let revisions = dialog.access().revisions(None).ok()?.revisions;
    if !copy.is_banned {
        return None;
    }

    // A revision lists an object that it has added as `+ID`.
    let is_added_ban =
        |object: &String| object.strip_prefix('+').is_some_and(|id| subject::is_ban(data, id));
    revisions
        .iter()
        .filter(|revision| revision.objects.iter().any(is_added_ban))
        .map(|revision| (revision.time_ms / 1000).cast_signed())
        .max()
}

/// Starts or ends this repair's maintenance of the clone.
///
/// The attribute is in a set of its own, so that it is never confused with an administrator's.
fn set_maintenance(cib: &mut Element, clone: &str, is_on: bool) {
    let resources = cib.at_mut(&["configuration", "resources"]);
    let Some(element) = resources.and_then(|resources| resources.find_id_mut(clone)) else {
        return;
    };

    let id = format!("{clone}-repair-accept");
    element.retain(|child| child.id() != Some(&id));
    if is_on {
        let pair = Element::new("nvpair")
            .with("id", format!("{id}-maintenance"))
            .with("name", "maintenance")
            .with("value", "true");
        element.push(
            Element::new("meta_attributes")
                .with("id", id)
                .with("score", "INFINITY")
                .with_child(pair),
        );
    }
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

    #[test]
    fn the_ban_turns_against_the_abandoned_copy() {
        let data = Replicated::example(&["", ""]);
        let mut cib = Element::new("cib");
        subject::constraints(&mut cib).push(drbd_bans::by_daemon("n1", &data.clone));
        ban_other_copies(&mut cib, &data, "n1");
        ban_other_copies(&mut cib, &data, "n2");

        let allowed = Vec::from_iter(cib.descendants().filter_map(|element| element.attr("value")));
        assert_eq!(allowed, ["n2"]);
    }

    #[test]
    fn only_its_own_maintenance_is_ended() {
        let text = "<cib><configuration><resources><clone id='c'><meta_attributes id='m'>\
            <nvpair id='p' name='maintenance' value='true'/></meta_attributes></clone></resources></configuration></cib>";
        let before = crm_core::cib::parse(text).unwrap();

        let mut cib = before.clone();
        set_maintenance(&mut cib, "c", true);
        assert_ne!(cib, before);
        set_maintenance(&mut cib, "c", false);
        assert_eq!(cib, before);
    }
}
