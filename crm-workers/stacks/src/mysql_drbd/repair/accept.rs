//! `repair accept`: starts a service from a copy that may lack the newest data.

use crm_api::task::drbd::DrbdTask;
use crm_client::describe::ctime;
use crm_client::dialog::Dialog;
use crm_client::failure::Outcome;
use crm_client::replicas::{Presence, Replica, Replicated};
use crm_client::sys::{Hangups, Interrupts};
use crm_core::cib::Element;
use crm_drbd::{Currency, Status};
use crm_language::message::Message;

use super::subject::{self, ResourceName, has};
use crate::mysql_drbd::fence_peer::promotion_only_on;
use crate::plan::Plan;
use crate::wait;

/// Starts the service from the copy on `node`, after a question.
pub fn accept(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    node: Option<&str>,
) -> Outcome {
    // An earlier run may have been killed.
    let clone = subject::named(dialog, resource_name)?.clone;
    dialog.commit(&mut |cib| set_maintenance(cib, &clone, false))?;

    let data = &subject::find(dialog, resource_name)?;
    let copy = choose(data, node)?;
    let (name, node, mut plan) = (data.name(), &copy.node, Plan::default());
    if needs_force(copy) {
        plan.add(node, subject::task(data, DrbdTask::Accept));
    }
    let since =
        behind_since(dialog, data, copy).map_or(format!("{node} was last connected"), ctime);
    plan.remarks = vec![
        format!("The cluster starts the service from the copy of {name} on {node}."),
        format!("Everything that another node has written to {name} since {since} is LOST."),
        format!(
            "If that node returns with its disk, it is not promoted until it has the accepted data; 'crm repair split-brain {name}' does that."
        ),
    ];
    if has(copy, |status| status.currency(copy.is_banned) == Currency::Unconfirmed) {
        plan.remarks.insert(
            2,
            "No such write is known. If the nodes have lost their power together, there is none."
                .into(),
        );
    }
    subject::confirm(dialog, resource_name, (&plan, data), |now| {
        choose(now, Some(node)).map(|copy| (copy.is_banned, needs_force(copy)))
    })?;

    if needs_force(copy) {
        force(dialog, data, node, plan)?;
    } else {
        dialog.commit(&mut |cib| ban_other_copies(cib, data, node))?;
    }

    subject::clean_up(dialog, data)?;
    wait::until(dialog, &data.id, |it| {
        let down = it.services.iter().find(|service| {
            data.users.contains(&service.name) && service.wanted && !service.is_running()
        })?;
        let text =
            format!("{} is not up: {}", down.name, down.reason.as_deref().unwrap_or_default());
        Some(Message::error(text).help(format!("'crm why {}' shows the reason", down.name)))
    })?;
    dialog.note(format!("the copy on {node} is accepted, and is the only one; 'crm repair rebuild {name} NODE' creates another"));
    Ok(())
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

    outcome.and(dialog.commit(&mut |cib| set_maintenance(cib, &data.clone, false)))
}

/// DRBD calls no fence handler after a forced promotion, and the abandoned copy still regards itself as the newest.
fn ban_other_copies(cib: &mut Element, data: &Replicated, node: &str) {
    let ban = promotion_only_on(node, data.name(), &data.clone);
    let constraints = subject::constraints(cib);
    constraints.retain(|constraint| constraint.id() != ban.id());
    constraints.push(ban);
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
    let is_usable = |copy: &Replica| has(copy, Status::is_complete);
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
fn behind_since(dialog: &mut dyn Dialog, data: &Replicated, copy: &Replica) -> Option<i64> {
    let is_added = |object: &String| {
        copy.is_banned
            && object.strip_prefix('+').is_some_and(|id| subject::is_handler_ban(data, id))
    };
    let revisions =
        dialog.access().revisions(None).map(|reply| reply.revisions).unwrap_or_default();
    let banned = revisions
        .iter()
        .filter(|it| it.objects.iter().any(is_added))
        .map(|it| (it.time_ms / 1000).cast_signed())
        .max();
    banned.into_iter().chain(copy.drbd.as_ref()?.isolated_since).min()
}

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
