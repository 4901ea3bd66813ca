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
use tokio::sync::Semaphore;

use super::background::{Background, Completion};

/// How long the journal may take, including the wait for other readers.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How many `journalctl` processes run at a time, so that many failures leave the processor to their recovery.
const JOURNAL_READERS: usize = 1;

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
            let journal = journal.ok().flatten().unwrap_or_default();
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
            .args(["--no-pager", "--quiet", "--boot", "--lines=10", "--output=cat"])
            .arg(format!("--unit={}", systemd::unit_name(&agent.kind)))
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        Some(output.await.ok()?.stdout)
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
