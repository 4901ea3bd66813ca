//! Masks stored secrets in the exit reasons of agents, before they reach the CIB and the history.

use std::path::{Path, PathBuf};

use crm_lrm::operation::{ExecutionStatus, OperationResult};
use crm_lrm::secrets;
use crm_service::agent_output;
use tokio::sync::mpsc;

/// Passes results on in their order. `directory` has this node's secrets, which are read outside the main loop.
pub fn masked(
    mut results: mpsc::Receiver<OperationResult>,
    directory: PathBuf,
) -> mpsc::Receiver<OperationResult> {
    let (sender, masked) = mpsc::channel(results.max_capacity());
    tokio::spawn(async move {
        while let Some(mut result) = results.recv().await {
            if may_show_secret(&result) {
                let (copy, directory) = (result.clone(), directory.clone());
                let reason = tokio::task::spawn_blocking(move || reason(&copy, &directory)).await;
                result.exit_reason = reason.unwrap_or_default();
            }
            if sender.send(result).await.is_err() {
                return;
            }
        }
    });
    masked
}

/// Only the reason of an agent that has run to its end is its own text.
fn may_show_secret(result: &OperationResult) -> bool {
    result.status == ExecutionStatus::Done
        && !result.exit_reason.is_empty()
        && secrets::are_in(&result.operation.params)
}

fn reason(result: &OperationResult, directory: &Path) -> String {
    agent_output::excerpt(result.exit_reason.as_bytes(), &result.operation, directory)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crm_lrm::operation::{AgentName, CallId, ExitCode, Operation};

    use super::*;

    #[tokio::test]
    async fn a_stored_secret_is_masked_in_a_reason() {
        let directory = tempfile::tempdir().unwrap();
        secrets::store(directory.path(), "app", "licence", "abc42").unwrap();
        let operation = Operation {
            resource: "app".into(),
            agent: AgentName { class: "lsb".into(), provider: None, kind: "app".into() },
            action: "start".into(),
            interval: Duration::ZERO,
            timeout: Duration::ZERO,
            start_delay: Duration::ZERO,
            params: [("licence".into(), secrets::REFERENCE.into())].into(),
            key: String::new(),
            implementation: None,
        };
        let result = OperationResult {
            operation,
            call_id: CallId(1),
            status: ExecutionStatus::Done,
            exit: ExitCode::ERROR,
            exit_reason: "abc42 has expired".into(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            queue_time: Duration::ZERO,
            metadata: None,
            exec_time: Duration::ZERO,
            implementation: None,
        };
        let (sender, results) = mpsc::channel(1);
        let mut results = masked(results, directory.path().into());
        sender.send(result).await.unwrap();
        assert_eq!(results.recv().await.unwrap().exit_reason, "****** has expired");
    }
}
