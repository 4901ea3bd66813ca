//! Adds the output of a failed agent, or the last journal lines of a failed unit, to the history of every member.
//!
//! Masking secrets reads files, and `journalctl` can be slow, so all of it runs in the background.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_lrm::operation::{Operation, OperationResult};
use crm_lrm::systemd;
use crm_service::agent_output;
use crmd_core::controller::Input;
use serde::Deserialize as _;
use serde_json::Value;
use tokio::sync::Semaphore;

use super::background::{Background, Completion};

/// How long the journal may take, including the wait for other readers.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(5);
const JOURNAL_LATE: &str = "(the journal was not read in time; see journalctl on that node)";
/// How many `journalctl` processes run at a time, so that many failures leave the processor to their recovery.
const JOURNAL_READERS: usize = 1;

/// How many lines of a journal are kept.
const JOURNAL_LINES: usize = 10;

/// See the module's description.
#[derive(Clone)]
pub struct AgentOutput {
    node: String,
    secrets: PathBuf,
    background: Background,
    readers: Arc<Semaphore>,
}

impl AgentOutput {
    /// `secrets` is the directory with the values that must be masked.
    pub fn new(node: &str, secrets: PathBuf, background: Background) -> AgentOutput {
        AgentOutput {
            node: node.into(),
            secrets,
            background,
            readers: Arc::new(Semaphore::new(JOURNAL_READERS)),
        }
    }

    /// `cause` is the ID of the failure's event.
    pub(super) fn collect(&self, result: OperationResult, cause: u64) {
        let this = self.clone();
        tokio::spawn(async move {
            let journal =
                tokio::time::timeout(JOURNAL_TIMEOUT, this.journal_of(&result.operation)).await;
            let journal = journal.unwrap_or_else(|_| Some(JOURNAL_LATE.into())).unwrap_or_default();
            this.background.clone().spawn_blocking(move || this.event(&result, &journal, cause));
        });
    }

    /// The last lines of the unit that an operation concerns, if it does.
    async fn journal_of(&self, operation: &Operation) -> Option<Vec<u8>> {
        let agent = &operation.agent;
        if !matches!(agent.class.as_str(), "systemd" | "service")
            || !systemd::is_native(&agent.kind)
        {
            return None;
        }
        let _turn = self.readers.acquire().await.ok()?;
        let output = tokio::process::Command::new("journalctl")
            .args(["--no-pager", "--quiet", "--boot", "--lines=40", "--output=json"])
            .arg(format!("--unit={}", systemd::unit_name(&agent.kind)))
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        Some(telling_lines(&output.await.ok()?.stdout).into_bytes())
    }

    fn event(&self, result: &OperationResult, journal: &[u8], cause: u64) -> Option<Completion> {
        let Operation { action, resource, .. } = &result.operation;
        let printed = agent_output::log(result, &self.node, &self.secrets);
        let (source, detail) =
            match agent_output::excerpt(journal, &result.operation, &self.secrets) {
                lines if lines.is_empty() => ("output", printed),
                lines => ("journal", lines),
            };
        let last = detail.lines().next_back()?;
        let text = format!("{source} of {action} {resource} on {}: {last}", self.node);
        let event = Event::new(Code::Output, &self.node, text);
        let event = Event {
            resource: resource.clone(),
            action: action.clone(),
            causes: vec![cause],
            detail,
            ..event
        };
        Some(Completion::Input(Input::Share(Box::new(event))))
    }
}

/// Identifies one run of a unit. A process that has exited quickly may have logged without it.
fn invocation(entry: &Value) -> Option<&str> {
    entry["INVOCATION_ID"].as_str().or(entry["_SYSTEMD_INVOCATION_ID"].as_str())
}

/// The last messages of a unit's latest run, from its journal in JSON.
/// Of systemd's own, only the exits of processes count, unless there is nothing else.
fn telling_lines(journal: &[u8]) -> String {
    let lines = journal.split(|byte| *byte == b'\n');
    let mut all: Vec<Value> = lines.filter_map(|line| serde_json::from_slice(line).ok()).collect();
    let latest = all.iter().rev().find_map(invocation);
    let earlier =
        all.iter().rposition(|entry| invocation(entry).is_some_and(|id| Some(id) != latest));
    all.drain(..earlier.map_or(0, |at| at + 1));
    let is_telling = |entry: &&Value| entry["_PID"] != "1" || entry.get("EXIT_CODE").is_some();
    let has_any = all.iter().any(|entry| is_telling(&entry));
    let message = |entry: &Value| match &entry["MESSAGE"] {
        Value::String(text) => Some(text.clone()),
        // A message with control characters is a list of bytes.
        other => Some(String::from_utf8_lossy(&Vec::<u8>::deserialize(other).ok()?).into_owned()),
    };
    let messages: Vec<String> =
        all.iter().filter(|it| !has_any || is_telling(it)).filter_map(message).collect();
    messages[messages.len().saturating_sub(JOURNAL_LINES)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::telling_lines;

    #[test]
    fn the_lines_of_the_service_displace_those_of_systemd() {
        let routine = r#"{"_PID":"1","MESSAGE":"Failed to start web."}"#;
        let exit = r#"{"_PID":"1","EXIT_CODE":"exited","MESSAGE":"status=1"}"#;
        let journal = [r#"{"_PID":"77","MESSAGE":[98,97,100]}"#, exit, routine, ""].join("\n");
        assert_eq!(telling_lines(journal.as_bytes()), "bad\nstatus=1");
        assert_eq!(telling_lines(routine.as_bytes()), "Failed to start web.");
    }

    #[test]
    fn the_lines_of_an_earlier_run_are_left_out() {
        let exit = |id| {
            format!(
                r#"{{"_PID":"1","EXIT_CODE":"x","INVOCATION_ID":"{id}","MESSAGE":"end of {id}"}}"#
            )
        };
        let journal =
            [&exit("a"), r#"{"_PID":"77","MESSAGE":"unknown directive"}"#, &exit("b")].join("\n");
        assert_eq!(telling_lines(journal.as_bytes()), "unknown directive\nend of b");
    }
}
