//! `crm repair split-brain`: reconnects copies that DRBD has separated.
//!
//! If the copies have diverged, DRBD refuses the connection until one of them, the *victim*, discards its changes.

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

/// Reconnects the copies. If DRBD refuses, discards the changes of the victim (`node`, if given) after a confirmation.
pub fn split_brain(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    node: Option<&str>,
) -> Outcome {
    let mut data = subject::find(dialog, resource_name)?;

    // Reject an unknown or offline node before anything is changed.
    if let Some(node) = node {
        subject::choose(&data, Some(node), |_| true)?;
    }

    match reconnect(dialog, &mut data)? {
        Reconnection::Connected => {
            dialog.note(format!("{} is connected, so nothing has to be discarded", data.name()));
        }
        Reconnection::Refused => discard(dialog, resource_name, &data, victim(&data, node)?)?,
    }

    subject::delete_constraints(dialog, |id| {
        data.copies.iter().any(|copy| id == repair_ban_id(&data, copy))
    })?;
    subject::clean_up(dialog, &data)?;

    for copy in running_copies(&data).filter(|copy| !copy.is_promoted) {
        subject::wait_until_synchronized(dialog, &data, &copy.node)?;
    }
    Ok(())
}

/// The copies on whose nodes DRBD is up.
fn running_copies(data: &Replicated) -> impl Iterator<Item = &Replica> {
    data.copies.iter().filter(|copy| copy.drbd.is_some())
}

/// The nodes on which DRBD no longer tries to connect to some peer.
fn standalone_nodes(data: &Replicated) -> Vec<String> {
    running_copies(data)
        .filter(|copy| has(copy, |status| status.abandoned_peer().is_some()))
        .map(|copy| copy.node.clone())
        .collect()
}

/// The result of an attempt to connect the copies.
enum Reconnection {
    Connected,
    /// DRBD has dropped the connection again, as it does after a split brain.
    Refused,
}

/// Makes DRBD try to connect, and waits for the result. Updates `data` with the state after the attempt.
fn reconnect(dialog: &mut dyn Dialog, data: &mut Replicated) -> Result<Reconnection, Failure> {
    dispatch::run_on_all::<()>(
        dialog,
        &standalone_nodes(data),
        subject::task(data, DrbdTask::Adjust),
    )?;

    let running_count = running_copies(data).count();
    if running_count < 2 {
        return Err(format!("DRBD must run on both nodes, but {}", subject::states(data)).into());
    }
    let peer_count = running_count - 1;

    dialog.note(format!(
        "waiting up to {} s for DRBD to connect; only then does a split brain show",
        CONNECT_WITHIN.as_secs()
    ));
    let outcome = wait_for(dialog, "DRBD to connect", CONNECT_WITHIN, |dialog| {
        subject::refresh(dialog, data)?;
        Ok(reconnection_result(data, peer_count))
    });
    outcome.map_err(|failure| {
        advise(failure, "repair the replication link first; nothing was discarded")
    })
}

/// Returns `None` while DRBD is still trying to connect each copy to `peer_count` peers.
fn reconnection_result(data: &Replicated, peer_count: usize) -> Option<Reconnection> {
    if !standalone_nodes(data).is_empty() {
        return Some(Reconnection::Refused);
    }

    let is_connected = |status: &Status| {
        status.peers.iter().filter(|peer| peer.is_connected()).count() >= peer_count
    };
    let are_all_connected = running_copies(data).all(|copy| has(copy, is_connected));
    are_all_connected.then_some(Reconnection::Connected)
}

/// Chooses the copy whose changes are discarded. Fails unless another copy is usable.
fn victim<'a>(data: &'a Replicated, node: Option<&str>) -> Result<&'a Replica, String> {
    // If there is a ban, only a banned copy is a candidate. That protects the copy that was accepted or has served
    // last, even while the service is down.
    let has_ban = data.copies.iter().any(|copy| copy.is_banned);
    let victim = subject::choose(data, node, |copy| {
        (copy.is_banned || !has_ban)
            && has(copy, |status| !status.primary && !status.has_primary_peer())
    })?;

    let has_survivor =
        running_copies(data).any(|copy| copy.node != victim.node && has(copy, Status::is_complete));
    if !has_survivor {
        return Err(format!(
            "{} has the only usable copy, so nothing is discarded: {}",
            victim.node,
            subject::states(data)
        ));
    }
    Ok(victim)
}

/// The ID of the constraint with which this repair demotes the victim. `crm resource clear` removes it too.
fn repair_ban_id(data: &Replicated, victim: &Replica) -> String {
    format!("{}-for-repair", ban_id(&data.clone, &victim.node))
}

fn is_primary(copy: &Replica) -> bool {
    has(copy, |status| status.primary)
}

/// Discards the victim's changes after a confirmation, and reconnects it.
fn discard(
    dialog: &mut dyn Dialog,
    resource_name: &ResourceName<'_>,
    data: &Replicated,
    victim: &Replica,
) -> Outcome {
    let name = data.name();
    let node = &victim.node;

    let plan = discard_plan(data, victim);
    subject::confirm(dialog, resource_name, &plan, data, |state| {
        self::victim(state, Some(node)).map(is_primary)
    })?;

    if is_primary(victim) {
        demote(dialog, data, victim)?;
    }
    plan.run(dialog).map_err(|failure| match failure {
        Failure::Message(message) => {
            let help = format!("repeat the command to continue. If 'dmesg' reports unrelated data, run 'crm repair rebuild {name} {node}'");
            message.help(help).into()
        }
        other => other,
    })?;

    // If the victim is not banned, the ban allows only the node whose changes are gone.
    subject::delete_constraints(dialog, |id| !victim.is_banned && subject::is_ban(data, id))
}

fn discard_plan(data: &Replicated, victim: &Replica) -> Plan {
    let name = data.name();
    let node = &victim.node;
    let survivors: Vec<&str> = running_copies(data)
        .filter(|copy| copy.node != *node)
        .map(|copy| copy.node.as_str())
        .collect();

    let mut plan = Plan::default();
    plan.add(node, subject::task(data, DrbdTask::DiscardChanges));
    for survivor in &survivors {
        plan.add(survivor, subject::task(data, DrbdTask::Adjust));
    }
    plan.add(node, subject::task(data, DrbdTask::AwaitPeers));

    let amount = amount_lost(victim);
    let kept = survivors.join(", ");
    plan.remarks.push(format!("What {node} has written to {name} since the split brain is LOST: {amount}. The data of {kept} is kept."));
    if is_primary(victim) {
        plan.remarks.push(format!("{node} SERVES THE CLIENTS, so their latest writes are among that. The service is stopped there first."));
    } else {
        plan.remarks.push(format!(
            "To keep the data of {node} instead, name the other node in the command."
        ));
    }
    plan
}

/// How much of a copy DRBD has marked as different, summed over all peers and volumes, for a message.
fn amount_lost(copy: &Replica) -> String {
    let volumes = copy.drbd.iter().flat_map(Status::storage_peers).flat_map(|peer| &peer.volumes);
    let amounts: Option<Vec<u64>> = volumes.map(|volume| volume.out_of_sync_kib).collect();

    match amounts.and_then(|amounts| amounts.into_iter().reduce(u64::saturating_add)) {
        Some(kib) => format!("at most {}", size(kib.saturating_mul(1024))),
        None => "DRBD does not report how much".into(),
    }
}

/// Bans the victim from the promoted role, and waits until the cluster has demoted it.
fn demote(dialog: &mut dyn Dialog, data: &Replicated, victim: &Replica) -> Outcome {
    let id = repair_ban_id(data, victim);
    dialog.commit(&mut |cib| {
        let ban = constraint(&data.clone, &victim.node, true, "Master", None).with("id", &id);
        let constraints = subject::constraints(cib);
        constraints.retain(|existing| existing.id() != Some(&id));
        constraints.push(ban);
    })?;

    subject::wait_for(dialog, data, &victim.node, |copy| !copy.is_promoted)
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
    fn an_unknown_loss_is_not_reported_as_none() {
        let amount = |kib| {
            let mut data =
                Replicated::example(&["Secondary StandAlone Unknown UpToDate Outdated"; 2]);
            data.copies[0].drbd.as_mut().unwrap().peers[0].volumes[0].out_of_sync_kib = kib;
            amount_lost(&data.copies[0])
        };

        assert_eq!(amount(Some(8)), "at most 8.00 KiB");
        assert_eq!(amount(None), "DRBD does not report how much");
    }

    #[test]
    fn the_accepted_copy_is_kept_while_the_service_is_down() {
        let mut data = Replicated::example(&["Secondary StandAlone Unknown UpToDate Outdated"; 2]);
        data.copies[0].is_banned = true;
        assert_eq!(victim(&data, None).unwrap().node, "n1");
    }
}
