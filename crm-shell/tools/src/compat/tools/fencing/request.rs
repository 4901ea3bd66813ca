//! Asking the cluster to fence a node, or telling it that this has been done.

use std::time::Duration;

use crm_api::proto;
use crm_api::proto::FenceRefusal;
use crm_client::access::AccessError;
use crm_core::devices::Devices;
use crm_core::model::status::fencing::State;
use crm_core::scalar::milliseconds;
use crm_lrm::FenceDevice;
use crm_lrm::stonith::{self, HostCheck, host_check, is_static_host};

use super::super::{Done, Failure, Run, now, usage};
use super::devices::{agent, asking};
use super::{NAME, number, timeout};
use crate::compat::mon::fencing;
use crate::exit::Exit;

/// `--fence`, `--reboot` and `--unfence`.
pub(super) fn fence(run: &mut Run<'_>, node: &str, action: &str) -> Done {
    let limit = timeout(run)?;
    let delay = number(run, "delay", 'y')?.unwrap_or(0);
    if was_just_done(run, node, action)? {
        return Ok(Exit::OK);
    }
    let wait = Duration::from_secs(u64::try_from(delay).unwrap_or(0));
    let mut request = proto::FenceRequest {
        node: node.into(),
        action: action.into(),
        timeout_ms: as_millis(limit.saturating_add(wait)),
        client: client(run),
        delay_s: i32::try_from(delay).unwrap_or(i32::MAX),
        ..proto::FenceRequest::default()
    };
    if run.options.has("timeout") && !limit.is_zero() {
        let total = total_timeout(&devices_for(run, node), action, limit);
        request.timeout_ms = as_millis(total.saturating_add(wait));
        request.device_timeout_ms = as_millis(limit);
    }
    if action == "on" {
        describe_unfencing(run, &mut request)?;
    }
    let message = run.access.fence(&request).map_err(|error| refused(node, action, &error))?;
    if !message.is_empty() && !run.quiet() {
        run.say(&message);
    }
    Ok(Exit::OK)
}

fn as_millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The requester's name for the history; empty for that of the node.
fn client(run: &Run<'_>) -> String {
    run.options.last("tag").map(|tag| format!("{NAME}.{tag}")).unwrap_or_default()
}

/// The devices that may know a host. A user may be allowed to fence but not to read them, and then there are none.
fn devices_for(run: &mut Run<'_>, node: &str) -> Vec<FenceDevice> {
    let Ok(cib) = run.cib() else { return Vec::new() };
    let configured = Devices::new(&cib, now());
    let all = configured.iter().map(|device| FenceDevice {
        id: device.id().to_string(),
        agent: agent(device.kind()),
        params: device.params(None),
    });
    let is_for_node = |device: &FenceDevice| {
        host_check(&device.params, None) != HostCheck::StaticList
            || is_static_host(&device.params, node)
    };
    all.filter(is_for_node).collect()
}

/// How long to wait if every device takes its whole timeout, with Pacemaker's margin of a fifth.
fn total_timeout(devices: &[FenceDevice], action: &str, each: Duration) -> Duration {
    let own = devices.iter().map(|it| stonith::timeout(&it.params, action).unwrap_or(each));
    let sum = own.fold(Duration::ZERO, Duration::saturating_add).max(each);
    sum.saturating_add(sum / 5)
}

/// Adds what the agents on this node declare about `on`. The coordinator has no metadata.
fn describe_unfencing(run: &mut Run<'_>, request: &mut proto::FenceRequest) -> Result<(), Failure> {
    let devices = devices_for(run, &request.node);
    asking(run, async |lrm| {
        for device in devices.into_iter().filter(|it| it.agent.kind.starts_with("fence_")) {
            // An agent that is missing here may exist on the member that runs the device.
            let Ok(metadata) = lrm.metadata(&device.agent).await else { continue };
            let declares = |flag: &str| metadata.declares("on", flag);
            request.automatic_devices.extend(declares("automatic").then(|| device.id.clone()));
            request.on_target_devices.extend(declares("on_target").then(|| device.id.clone()));
        }
    })
}

/// `--confirm`.
pub(super) fn confirm(run: &mut Run<'_>, node: &str) -> Done {
    let request = proto::FenceRequest {
        timeout_ms: as_millis(timeout(run)?),
        client: client(run),
        ..proto::FenceRequest::confirmation(node)
    };
    let message = run.access.fence(&request).map_err(|error| match error {
        AccessError::NotFenced { cause, reason } => Failure::new(exit_for(cause), reason),
        AccessError::Refused(reason) => Failure::new(Exit::ERROR, reason),
        other => other.into(),
    })?;
    if !message.is_empty() && !run.quiet() {
        run.say(&message);
    }
    Ok(Exit::OK)
}

/// Whether the same has been done within `--tolerance`.
fn was_just_done(run: &mut Run<'_>, node: &str, action: &str) -> Result<bool, Failure> {
    let Some(text) = run.options.last("tolerance") else { return Ok(false) };
    let wrong = || usage(NAME, "--tolerance takes a time, such as 5s");
    let seconds = milliseconds(text).ok_or_else(wrong)? / 1000;
    let since = now().epoch.saturating_sub(i64::try_from(seconds).unwrap_or(i64::MAX));
    let cib = run.cib()?;
    let all = fencing::attempts(&cib);
    Ok(seconds > 0
        && all.iter().any(|one| {
            let same = one.target.eq_ignore_ascii_case(node) && one.action == action;
            same && one.state == State::Successful && one.completed >= since
        }))
}

fn refused(node: &str, action: &str, error: &AccessError) -> Failure {
    let what = if action == "on" { "unfence" } else { "fence" };
    let mut text = format!("{NAME}: Couldn't {what} {node}: {error}");
    if action != "on" && matches!(error, AccessError::Refused(_) | AccessError::NotFenced { .. }) {
        text += &format!("\nWhen you have switched it off yourself: crm node clearstate {node}");
    }
    let exit = match error {
        AccessError::NotFenced { cause, .. } => exit_for(*cause),
        AccessError::TimedOut(_) | AccessError::Undecided(_) => Exit(124),
        AccessError::NoDaemon { .. } | AccessError::Lost(_) => Exit::DISCONNECTED,
        AccessError::NeedsCluster(_) => Exit(113),
        _ => Exit::ERROR,
    };
    Failure::new(exit, text)
}

/// The code for what the cluster says: there is nobody to fence, nothing to fence with, or it may not.
fn exit_for(cause: FenceRefusal) -> Exit {
    match cause {
        FenceRefusal::UnknownNode | FenceRefusal::NoDevice => Exit::NO_SUCH,
        FenceRefusal::NoQuorum => Exit(106),
        FenceRefusal::Unspecified => Exit::ERROR,
    }
}
