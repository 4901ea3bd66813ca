//! The warning at an interactive commit: a service would no longer survive the loss of a node.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use crm_assess::{headline, regressions};
use crm_language::message::Message;

use crate::session::{Failure, Session};
use crm_client::predict::document;

/// The longest that the check may delay a commit.
pub const BUDGET: Duration = Duration::from_millis(500);
/// The most warnings for one commit.
const WARNINGS: usize = 3;

/// Compares the uncommitted configuration with the one in force, and gives up after `budget`. Returns the
/// messages for the user. The daemon is not asked, because one that hangs would exceed the budget.
///
/// # Errors
/// The schema of the CIB is unknown.
pub fn check(session: &Session, budget: Duration) -> Result<Vec<Message>, Failure> {
    let deadline = Instant::now() + budget;
    let Some(editor) = &session.editor else { return Ok(Vec::new()) };
    // Without a status there is no cluster to make less resilient, only a file that is being written.
    if crm_core::model::status::node_states(&editor.base).next().is_none() {
        return Ok(Vec::new());
    }
    let before = document(&editor.base, editor.start.root())?;
    let after = document(&editor.base, editor.now.root())?;
    let settings = crm_client::predict::environment::local_settings(&before);
    // One run of the scheduler cannot be interrupted, so the commit does not wait for the thread to end.
    let (sender, receiver) = mpsc::sync_channel(1);
    let check = move || {
        sender.send(regressions(&before, &after, &settings, &|_, _| Instant::now() < deadline))
    };
    let worker = std::thread::Builder::new().stack_size(crm_assess::STACK_BYTES).spawn(check);
    let answer = worker.ok().and_then(|_| {
        receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok()
    });
    let mut messages = Vec::new();
    match answer {
        Some(Ok(Some(findings))) => {
            for finding in findings.iter().take(WARNINGS) {
                let reasons = finding.cause.reasons.join("; ");
                let text =
                    format!("new single point of failure: {} ({reasons})", headline(finding));
                messages.push(Message::warning(text).help(finding.cause.help()));
            }
            if findings.len() > WARNINGS {
                let more = findings.len() - WARNINGS;
                messages
                    .push(Message::warning(format!("{more} more: run 'assess' after the commit")));
            }
        }
        Some(Err(error)) => {
            messages.push(Message::info(format!("failover was not checked: {error}")))
        }
        Some(Ok(None)) | None => messages.push(Message::info(
            "failover was not checked in time: run 'crm assess' after the commit",
        )),
    }
    Ok(messages)
}
