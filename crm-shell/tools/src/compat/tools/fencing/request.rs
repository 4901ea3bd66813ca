//! Asking the cluster to fence a node, or telling it that this has been done.

use std::time::Duration;

use crm_api::legacy::{FenceRefusal, fence_refusal};
use crm_api::proto;
use crm_client::access::AccessError;
use crm_core::model::status::fencing::State;
use crm_core::scalar::milliseconds;

use super::super::{Done, Failure, Run, now, usage};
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
    let client = run.options.last("tag").map(|tag| format!("{NAME}.{tag}"));
    let wait = Duration::from_secs(u64::try_from(delay).unwrap_or(0));
    let request = proto::FenceRequest {
        node: node.into(),
        action: action.into(),
        confirm: false,
        timeout_ms: u64::try_from((limit + wait).as_millis()).unwrap_or(u64::MAX),
        client: client.unwrap_or_default(),
        delay_s: i32::try_from(delay).unwrap_or(i32::MAX),
        ..proto::FenceRequest::default()
    };
    let message = run.access.fence(&request).map_err(|error| refused(node, action, &error))?;
    if !message.is_empty() && !run.quiet() {
        run.say(&message);
    }
    Ok(Exit::OK)
}

/// `--confirm`.
pub(super) fn confirm(run: &mut Run<'_>, node: &str) -> Done {
    let request = proto::FenceRequest {
        timeout_ms: u64::try_from(timeout(run)?.as_millis()).unwrap_or(u64::MAX),
        ..proto::FenceRequest::confirmation(node)
    };
    let message = run.access.fence(&request).map_err(|error| match error {
        AccessError::Refused(text) => Failure::new(reason_code(&text), text),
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
    if action != "on" && matches!(error, AccessError::Refused(_)) {
        text += &format!("\nWhen you have switched it off yourself: crm node clearstate {node}");
    }
    let exit = match error {
        AccessError::Refused(reason) => reason_code(reason),
        AccessError::TimedOut(_) | AccessError::Undecided(_) => Exit(124),
        AccessError::NoDaemon { .. } | AccessError::Lost(_) => Exit::DISCONNECTED,
        AccessError::NeedsCluster(_) => Exit(113),
        _ => Exit::ERROR,
    };
    Failure::new(exit, text)
}

/// The code for what the cluster says: there is nobody to fence, nothing to fence with, or it may not.
fn reason_code(reason: &str) -> Exit {
    match fence_refusal(reason) {
        Some(FenceRefusal::UnknownNode | FenceRefusal::NoDevice) => Exit::NO_SUCH,
        Some(FenceRefusal::NoQuorum) => Exit(106),
        None => Exit::ERROR,
    }
}
