//! Proves a device with the real fence test, on a node that runs no services.

use crm_client::failure::{Failure, Outcome};
use crm_client::fence_test::{FenceTest, Purpose};
use crm_client::{Action, fencing};
use crm_core::rules::Moment;
use crm_core::scheduler::model::View as _;
use crm_core::scheduler::{self, Input};
use crm_language::message::Message;
use crm_stacks::fencing::{Device, Platform};

use super::{apply, stop};
use crate::daemon;
use crate::levels::cluster::fence_test;
use crate::session::Session;

/// Resets the device's node. A device that fails is stopped, because the cluster would believe its confirmations.
pub(super) fn prove(
    session: &mut Session,
    platform: &Platform,
    device: &Device,
    local_node: &str,
) -> Outcome {
    let Device { id, node, .. } = device;
    daemon::wait_idle(session)?;
    let needs_standby = !services_on(session, node)?.is_empty();

    let outcome = query(session, device)
        .and_then(|()| if needs_standby { evacuate(session, node) } else { Ok(()) })
        .and_then(|()| reset(session, device, local_node));
    let Err(failure) = outcome else { return Ok(()) };

    // After a reported error, the session would change nothing more.
    let withdrawal = withdraw(session, device, local_node, needs_standby);
    session.report(failure, None);
    withdrawal?;

    let help = format!(
        "remove the cause, and repeat the command. To switch the power, {}",
        platform.switching_needs
    );
    let text = format!("{id} is not proved, so it was stopped, and does not fence {node}");
    Err(Message::error(text).help(help).into())
}

/// Stops the device, and ends the standby of its node.
fn withdraw(
    session: &mut Session,
    device: &Device,
    local_node: &str,
    is_in_standby: bool,
) -> Outcome {
    // A node that is confirmed as fenced, but still runs, restarts its daemon.
    daemon::wait_for_members(session, &[local_node.to_owned()])?;
    stop(session, device)?;
    if is_in_standby {
        apply(session, &Action::Online(vec![device.node.clone()]))?;
    }
    Ok(())
}

/// Checks that another node can use the device. Nothing is switched.
pub(super) fn query(session: &mut Session, device: &Device) -> Outcome {
    daemon::wait_idle(session)?;
    let nodes = std::slice::from_ref(&device.node);
    let test = FenceTest::run(session.access.as_mut(), nodes, Purpose::Drill)?;

    let failed = test.verdicts.into_iter().find(|verdict| verdict.ways.is_empty());
    let Some(verdict) = failed else { return Ok(()) };
    let silent = test.silent.into_iter().map(|(node, reason)| format!("{node}: {reason}"));
    let reasons = Vec::from_iter(verdict.troubles.into_iter().chain(silent));
    Err(format!("no other node can use {}: {}", device.id, reasons.join("; ")).into())
}

/// Moves the services away: after a false confirmation, they would run twice. The standby ends with the reset.
fn evacuate(session: &mut Session, node: &str) -> Outcome {
    apply(session, &Action::Standby { nodes: vec![node.to_owned()], until_reboot: true })?;
    daemon::wait_idle(session)?;

    let remaining = services_on(session, node)?;
    if remaining.is_empty() {
        return Ok(());
    }
    let text = format!("{node} was not reset, because it still runs {}", remaining.join(", "));
    Err(Message::error(text).help("'crm status' shows why").into())
}

fn reset(session: &mut Session, device: &Device, local_node: &str) -> Outcome {
    let Device { id, node, .. } = device;
    if node == local_node {
        session.access.fence(&fencing::test_request(node))?;
        return Err(
            format!("{id} has confirmed the reset of {node}, which is still running").into()
        );
    }

    // The plan has been confirmed.
    let answer = session.options.answer.replace(true);
    let outcome = fence_test::for_real(session, std::slice::from_ref(node), local_node);
    session.options.answer = answer;
    outcome?;

    daemon::wait_idle(session)?;
    if device.was_last_to_fence(&session.access.cib()?) {
        return Ok(());
    }
    Err(format!("{node} was reset, but not by {id}; 'crm history events' shows why").into())
}

/// The resources that are active on a node, without fence devices.
fn services_on(session: &mut Session, node: &str) -> Result<Vec<String>, Failure> {
    let cib = session.access.cib()?;
    let cluster = scheduler::status(&Input::new(&cib, Moment::now()));
    let Some(node) = cluster.node_named(node) else { return Ok(Vec::new()) };

    let resources =
        cluster.all_resources().filter(|index| cluster.leaves(*index).into_iter().eq([*index]));
    let services = resources
        .map(|index| &cluster[index])
        .filter(|resource| !resource.is_fence_device && resource.active_on.contains(&node));
    Ok(services.map(|resource| resource.id.to_string()).collect())
}
