//! `repair split-brain`: connects copies again that DRBD has separated.

use std::time::Duration;

use crm_api::task::drbd::DrbdTask;
use crm_client::dialog::Dialog;
use crm_client::dialog::wait_for;
use crm_client::failure::advise;
use crm_client::failure::{Failure, Outcome};
use crm_client::replicas::{Replica, Replicated};
use crm_client::resources::moves::{ban_id, constraint};
use crm_drbd::Status;

use super::subject::{self, ResourceName, has};
use crate::dispatch;
use crate::plan::{Plan, size};

const CONNECT_WITHIN: Duration = Duration::from_secs(45);

/// Reconnects the copies. If DRBD refuses, it discards the changes of `node` after a question.
pub fn split_brain(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    node: Option<&str>,
) -> Outcome {
    let mut data = subject::find(dialog, resource_name)?;
    if let Some(node) = node {
        subject::choose(&data, Some(node), |_| true)?;
    }
    if reconnect(dialog, &mut data)? {
        dialog.note(format!("{} is connected, so nothing has to be discarded", data.name()));
    } else {
        discard(dialog, resource_name, &data, victim(&data, node)?)?;
    }
    subject::delete_constraints(dialog, |id| {
        data.copies.iter().any(|copy| id == own_ban(&data, copy))
    })?;
    subject::clean_up(dialog, &data)?;
    up(&data)
        .filter(|copy| !copy.is_promoted)
        .try_for_each(|copy| subject::wait_until_synchronized(dialog, &data, &copy.node))
}

fn up(data: &Replicated) -> impl Iterator<Item = &Replica> {
    data.copies.iter().filter(|it| it.drbd.is_some())
}

fn given_up(data: &Replicated) -> Vec<String> {
    up(data)
        .filter(|it| has(it, |it| it.abandoned_peer().is_some()))
        .map(|it| it.node.clone())
        .collect()
}

/// Returns false if DRBD refuses the connection.
fn reconnect(dialog: &mut dyn Dialog, data: &mut Replicated) -> Result<bool, Failure> {
    dispatch::on_all::<()>(dialog, &given_up(data), subject::task(data, DrbdTask::Adjust))?;
    let Some(peers @ 1..) = up(data).count().checked_sub(1) else {
        return Err(format!("DRBD must run on both nodes, but {}", subject::states(data)).into());
    };
    let is_connected =
        |it: &Status| it.peers.iter().filter(|it| it.is_connected()).count() >= peers;
    dialog.note(format!(
        "waiting up to {} s for DRBD to connect; only then does a split brain show",
        CONNECT_WITHIN.as_secs()
    ));
    let outcome = wait_for(dialog, "DRBD to connect", CONNECT_WITHIN, |dialog| {
        subject::refresh(dialog, data)?;
        let is_accepted = given_up(data).is_empty();
        Ok((!is_accepted || up(data).all(|it| has(it, is_connected))).then_some(is_accepted))
    });
    outcome.map_err(|failure| {
        advise(failure, "repair the replication link first; nothing was discarded")
    })
}

fn victim<'a>(data: &'a Replicated, node: Option<&str>) -> Result<&'a Replica, String> {
    // A ban spares the copy that was accepted or has served last, even while the service is down.
    let has_ban = data.copies.iter().any(|copy| copy.is_banned);
    let victim = subject::choose(data, node, |copy| {
        (copy.is_banned || !has_ban)
            && has(copy, |status| !status.primary && !status.has_primary_peer())
    })?;

    match up(data).any(|copy| copy.node != victim.node && has(copy, Status::is_complete)) {
        true => Ok(victim),
        false => Err(format!(
            "{} has the only usable copy, so nothing is discarded: {}",
            victim.node,
            subject::states(data)
        )),
    }
}

/// `crm resource clear` removes it too.
fn own_ban(data: &Replicated, victim: &Replica) -> String {
    format!("{}-for-repair", ban_id(&data.clone, &victim.node))
}

fn discard(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    data: &Replicated,
    victim: &Replica,
) -> Outcome {
    let (name, node, mut plan) = (data.name(), &victim.node, Plan::default());
    let others = Vec::from_iter(up(data).filter(|it| it.node != *node));
    plan.add(node, subject::task(data, DrbdTask::DiscardChanges));
    others.iter().for_each(|it| plan.add(&it.node, subject::task(data, DrbdTask::Adjust)));
    plan.add(node, subject::task(data, DrbdTask::AwaitPeers));
    let differences = victim.drbd.iter().flat_map(Status::storage_peers).flat_map(|it| &it.volumes);
    let amount =
        size(differences.filter_map(|it| it.out_of_sync_kib).sum::<u64>().saturating_mul(1024));
    let kept = Vec::from_iter(others.iter().map(|it| &*it.node)).join(", ");
    plan.remarks.push(format!("What {node} has written to {name} since the split brain is LOST: at most {amount}. The data of {kept} is kept."));
    let serves = has(victim, |it| it.primary);
    plan.remarks.push(match serves {
        true => format!("{node} SERVES THE CLIENTS, so their latest writes are among that. The service is stopped there first."),
        false => format!("To keep the data of {node} instead, name the other node in the command."),
    });
    subject::confirm(dialog, resource_name, (&plan, data), |now| {
        self::victim(now, Some(node)).map(|it| has(it, |it| it.primary))
    })?;
    if serves {
        let id = own_ban(data, victim);
        dialog.commit(&mut |cib| {
            subject::constraints(cib).retain(|it| it.id() != Some(&id));
            subject::constraints(cib)
                .push(constraint(&data.clone, node, true, "Master", None).with("id", &id));
        })?;
        subject::wait_for(dialog, data, node, |it| !it.is_promoted)?;
    }
    plan.run(dialog).map_err(|failure| match failure {
        Failure::Message(it) => it.help(format!("repeat the command to continue. If 'dmesg' reports unrelated data, run 'crm repair rebuild {name} {node}'")).into(),
        other => other,
    })?;
    // The handler's constraint would allow only the node whose changes are gone.
    subject::delete_constraints(dialog, |id| !victim.is_banned && subject::is_handler_ban(data, id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_that_serves_loses_only_if_it_is_named_and_the_other_copy_is_usable() {
        let chosen = |role: &str, disk: &str, node| {
            let states = [
                format!("{role} StandAlone Unknown UpToDate DUnknown"),
                format!("Secondary StandAlone Unknown {disk} DUnknown"),
            ];
            victim(&Replicated::example(&[&states[0], &states[1]]), node).map(|it| it.node.clone())
        };
        assert_eq!(chosen("Primary", "UpToDate", None).unwrap(), "n2");
        assert_eq!(chosen("Primary", "UpToDate", Some("n1")).unwrap(), "n1");
        assert!(
            chosen("Primary", "Inconsistent", Some("n1")).unwrap_err().contains("only usable copy")
        );
        assert!(chosen("Secondary", "UpToDate", None).unwrap_err().starts_with("add the node"));
    }

    #[test]
    fn the_accepted_copy_is_kept_while_the_service_is_down() {
        let mut data = Replicated::example(&["Secondary StandAlone Unknown UpToDate Outdated"; 2]);
        data.copies[0].is_banned = true;
        assert_eq!(victim(&data, None).unwrap().node, "n1");
    }
}
