//! The wait after a change has been taken back, until the services are as they were before it.

use std::collections::BTreeSet;
use std::time::Instant;

use crm_api::proto::CleanupRequest;
use crm_core::model::status::history::base;
use crm_core::scheduler::model::{Cluster, Task};

use super::{Before, Deadline, Goal, POLL, PROMOTION_WAIT, is_outage, reason, resource_of};
use crate::client::{Client, WAIT};
use crate::describe::{failed_operations, failure_text};
use crate::error::{Reason, Result};
use crate::predict::{Load, as_it_is};
use crate::problems::Code;

/// A failed operation.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Failure {
    pub resource: String,
    pub node: String,
    /// It includes the time, which distinguishes a repeated failure from the earlier one.
    pub text: String,
    operation: String,
    interval_ms: u32,
    call: i64,
}

impl Failure {
    /// Those that the state `current` records and `earlier` does not.
    pub(crate) fn since(earlier: &Cluster, current: &Cluster) -> Vec<Failure> {
        let known = Failure::all(earlier);
        Failure::all(current).into_iter().filter(|failure| !known.contains(failure)).collect()
    }

    fn all(cluster: &Cluster) -> BTreeSet<Failure> {
        let mut all = BTreeSet::new();
        for (history, op) in failed_operations(cluster) {
            let Some(task) = &op.task else { continue };
            let node = cluster[history.node].name.to_string();
            all.insert(Failure {
                resource: base(&history.id).into(),
                text: failure_text(cluster, op, &node),
                node,
                operation: task.as_str().into(),
                interval_ms: op.interval,
                call: op.call,
            });
        }
        all
    }
}

impl Client<'_> {
    /// Waits until everything serves that did before a change which has been taken back. Returns why something does not.
    ///
    /// If a service stays down, the failures since the change are cleared once: some of them ban every node.
    pub(crate) fn await_recovery(&mut self, before: &Before) -> Result<Option<Reason>> {
        let earlier = as_it_is(before)?;
        let served = Load::of(&earlier);
        let mut deadline = Deadline::flexible(WAIT);
        let mut cleared_at: Option<Instant> = None;

        loop {
            self.await_idle(before, &mut deadline)?;
            let current = self.cluster()?;
            if served.is_kept_in(&Load::of(&current)) {
                return self.await_answers(before, &Goal::default());
            }

            let Some(cleared_at) = cleared_at else {
                self.clear_failures(&Failure::since(&earlier, &current))?;
                cleared_at = Some(Instant::now());
                continue;
            };

            let problems = self.current_problems()?;
            let mut outages = problems.iter().filter(|problem| is_outage(problem));
            let may_be_promoted = cleared_at.elapsed() < PROMOTION_WAIT
                && outages.clone().any(|problem| problem.code == Code::ResourceNotPromoted);

            match outages.find(|problem| served.serves(resource_of(problem))) {
                Some(outage) if !may_be_promoted => return Ok(Some(reason(outage))),
                _ if deadline.has_expired() => {
                    let reason = Reason::new("not everything runs that did before");
                    return Ok(Some(reason.help("'crm status' shows what is missing")));
                }
                _ => std::thread::sleep(POLL),
            }
        }
    }

    /// Clears these operations only, so that the marks stay which keep a service off a node. A failed stop stays too,
    /// because its resource may still be running.
    fn clear_failures(&mut self, failures: &[Failure]) -> Result<()> {
        for failure in failures.iter().filter(|failure| failure.operation != Task::Stop.as_str()) {
            self.access.cleanup(&CleanupRequest {
                resource: failure.resource.clone(),
                node: failure.node.clone(),
                operation: failure.operation.clone(),
                interval_ms: Some(failure.interval_ms.into()),
                failed_only: true,
                ..CleanupRequest::default()
            })?;
        }
        Ok(())
    }
}
