//! Stops what a daemon has left running, because nobody watches over it and others may start it.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use crm_lrm::Lrm;
use crm_lrm::operation::{AgentName, ExecutionStatus, Operation};
use crmd_core::controller::Service;
use tokio::sync::mpsc;

use crate::running::Running;

/// How long a service may take to stop, and how long after a failure it is tried again.
const PATIENCE: Duration = Duration::from_secs(120);
const AGAIN: Duration = Duration::from_secs(5);
/// So often a stop is tried.
const TRIES: u32 = 60;

/// Stops everything, each until it is stopped.
pub(crate) async fn release(
    lrm: &Lrm,
    mut results: mpsc::Receiver<crm_lrm::operation::OperationResult>,
    running: &Running,
) -> ExitCode {
    let mut left: BTreeMap<String, (Service, u32)> =
        running.all().into_iter().map(|(id, service)| (id, (service, 0))).collect();
    left.retain(|_, (service, _)| service.agent.is_some());
    left.iter().for_each(|(id, (service, _))| stop(lrm, id, service, Duration::ZERO));
    while !left.is_empty() {
        let Some(result) = results.recv().await else { break };
        let id = result.operation.resource.clone();
        if result.status == ExecutionStatus::Done && result.exit.0 == 0 {
            running.keep(&id, None);
            left.remove(&id);
            continue;
        }
        crate::logging::say(&format!("crmd: {id} cannot be stopped: {}", result.exit_reason));
        match left.get_mut(&id) {
            Some((service, tries)) if *tries < TRIES => {
                *tries += 1;
                stop(lrm, &id, service, AGAIN);
            }
            _ => drop(left.remove(&id)),
        }
    }
    if running.all().is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn stop(lrm: &Lrm, resource: &str, service: &Service, start_delay: Duration) {
    let agent = service.agent.clone().unwrap_or_default();
    lrm.execute(Operation {
        resource: resource.to_string(),
        agent: AgentName {
            class: agent.class,
            provider: Some(agent.provider).filter(|p| !p.is_empty()),
            kind: agent.kind,
        },
        action: "stop".into(),
        interval: Duration::ZERO,
        timeout: PATIENCE,
        start_delay,
        params: service.parameters.clone(),
        key: String::new(),
    });
}
