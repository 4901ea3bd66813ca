//! `lvs out --wait`: waits until the connections to real servers have ended.

use std::time::Duration;

use crm_api::task::Task;
use crm_api::task::host::HostTask;
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};

use crate::dispatch;

const POLL: Duration = Duration::from_secs(1);

/// Waits without a limit. Each of `servers` is `ADDRESS[:PORT]`.
///
/// # Errors
/// A node has not answered, no director is active, or the wait was interrupted.
pub fn await_end(dialog: &mut dyn Dialog, servers: &[String]) -> Outcome {
    let names = servers.join(" ");

    let mut remaining = count(dialog, servers)?;
    if remaining > 0 {
        dialog.note(format!("waiting for the open connections to {names}: {remaining}"));
    }
    while remaining > 0 {
        let line = dialog.progress(format!("open connections to {names}: {remaining}"));
        std::thread::sleep(POLL);
        drop(line);
        remaining = count(dialog, servers)?;
    }

    dialog.note(format!("no connection to {names} is left"));
    Ok(())
}

/// Only the active director knows the connections, and it may move during the wait.
fn count(dialog: &mut dyn Dialog, servers: &[String]) -> Result<u64, Failure> {
    let members = dialog.access().state(None)?.members;
    let online = members.into_iter().filter(|member| member.online).map(|member| member.name);

    let task = Task::Host(HostTask::CountConnections(servers.to_vec()));
    let counts: Vec<Option<u64>> = dispatch::run_on_all(dialog, &Vec::from_iter(online), task)?;

    let total = counts.into_iter().flatten().reduce(u64::saturating_add);
    total.ok_or_else(|| {
        "the servers are out, but their connections are unknown, because no director is active; see 'crm status'".into()
    })
}
