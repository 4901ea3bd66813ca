//! Stops the resources that a daemon has left running, because other nodes are about to start them.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use crm_lrm::Lrm;
use crm_lrm::operation::{ExecutionStatus, ExitCode as AgentExit, OperationResult};
use crmd_core::stops::{self, Sequence, StopRules};
use tokio::sync::mpsc;

use crate::logging::say;
use crate::running::Running;

/// The least time that an operation gets. No node can be fenced for a timeout here, so a slow stop may as well finish.
const MIN_TIMEOUT: Duration = Duration::from_secs(120);
/// How often a stop is tried.
const TRIES: u32 = 60;

/// Demotes and stops the managed resources in the order that the daemon has saved.
pub(crate) async fn release(
    lrm: &Lrm,
    mut results: mpsc::Receiver<OperationResult>,
    running: &Running,
) -> ExitCode {
    let saved = running.saved(stops::FILE);
    let rules = saved.and_then(|saved| StopRules::parse(&saved.text)).unwrap_or_default();
    let mut services = running.all();
    services.retain(|id, service| rules.covers(id, service));
    let mut sequence = Sequence::default();
    sequence.extend(services.keys().cloned());
    let (clock, quorum) = (Instant::now(), running.last_quorum());
    let mut busy = BTreeSet::new();
    let mut failures: BTreeMap<String, u32> = BTreeMap::new();
    loop {
        if running.last_quorum() != quorum {
            // A new daemon has joined the cluster, whose coordinator may start these resources again.
            sequence.retain(|_| false);
        }
        // A resource that is given up counts as busy, so that the resources it depends on keep running.
        let is_busy = |id: &str| busy.contains(id) || failures.get(id).is_some_and(|n| *n >= TRIES);
        for mut operation in sequence.ready(&rules.order, &services, is_busy, clock.elapsed()) {
            busy.insert(operation.resource.clone());
            operation.timeout = operation.timeout.max(MIN_TIMEOUT);
            lrm.execute(operation);
        }
        let retry = sequence.wake_at();
        if busy.is_empty() && retry.is_none() {
            break;
        }
        let wait = retry.map_or(stops::RETRY, |at| at.saturating_sub(clock.elapsed()));
        let Ok(result) = tokio::time::timeout(wait, results.recv()).await else { continue };
        let Some(result) = result else { break };
        let (id, action) = (&result.operation.resource, result.operation.action.as_str());
        busy.remove(id);
        if result.status != ExecutionStatus::Done || result.exit != AgentExit::OK {
            say(&format!(
                "crmd: {action} of {id} failed with {}: {}",
                result.exit.0, result.exit_reason
            ));
            *failures.entry(id.clone()).or_default() += 1;
            sequence.failed(id, action, clock.elapsed());
            continue;
        }
        match services.get_mut(id).filter(|_| action == "demote") {
            Some(service) => service.promoted = false,
            None => _ = services.remove(id),
        }
        running.keep(id, services.get(id));
    }
    if sequence.remaining().next().is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
