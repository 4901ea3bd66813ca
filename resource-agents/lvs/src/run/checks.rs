//! Runs the health checks that are due, passes their results to the director, and reports the resulting events.
//!
//! [`Running`] is the state of the event loop, and its `director` decides which checks are due and what their results
//! mean. A check consists of *questions*, each a probe with the route over which it is sent. Its result ([`Weighed`])
//! is an adjustment of the server's weight, or the reason for a failure. The *fallback server* ("sorry server" in
//! keepalived) gets a service's connections while too few real servers are available.

use std::time::{Duration, Instant};

use tokio::task::{Id, JoinError};

use super::Running;
use super::keeper::Balancer;
use crate::director::{Change, Event, Job};
use crate::probe::program::Program;
use crate::probe::{Probe, Weighed, ask};
use crate::table::ServiceId;

/// How many checks may run at once. Further ones wait, and their timeouts begin only when they start.
const MAX_CONCURRENT_CHECKS: usize = 512;
/// The timeout of a service's fallback command.
const FALLBACK_COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

impl<B: Balancer> Running<B> {
    pub(super) fn has_room_for_check(&self) -> bool {
        self.checks.len() < MAX_CONCURRENT_CHECKS
    }

    /// Spawns a task for each check that is due, up to the limit.
    pub(super) fn start_due_checks(&mut self) {
        let now = Instant::now();
        while self.has_room_for_check()
            && let Some(job) = self.director.due(now)
        {
            let target = job.target;
            let task = self.checks.spawn(perform(job));
            self.check_targets.insert(task.id(), target);
        }
    }

    /// Passes the result of a finished task to the director. A task that has panicked counts as a failed check.
    pub(super) fn record_check(&mut self, finished: Result<(Id, Weighed), JoinError>) {
        let (task, outcome) = match finished {
            Ok(result) => result,
            Err(error) => (error.id(), Err("the check itself failed".to_owned())),
        };
        let Some(target) = self.check_targets.remove(&task) else { return };

        let events = self.director.record_result(target, &outcome, Instant::now());
        self.report_events(&events);
    }

    /// Logs the events, and runs the fallback command of a service that switches to its fallback server because no real
    /// server is left, or that switches back.
    pub(super) fn report_events(&mut self, events: &[Event]) {
        for event in events {
            self.log.write(&event.to_string());

            match event.what {
                Change::Sorry => self.spawn_fallback_command(event.service, "start"),
                Change::NotSorry => self.spawn_fallback_command(event.service, "stop"),
                _ => {}
            }
        }
    }

    /// Runs `COMMAND ACTION ADDRESS PROTOCOL` in the background, if the service has a fallback command.
    fn spawn_fallback_command(&self, id: ServiceId, action: &str) {
        let services = &self.director.config().services;
        let Some(service) = services.iter().find(|service| service.id == id) else { return };
        let Some(command) = &service.fallback_command else { return };

        // A service is displayed as, for example, "tcp 10.0.0.1:80".
        let service_name = id.to_string();
        let (protocol, address) = service_name.split_once(' ').unwrap_or(("", &service_name));

        let script = format!("{command} \"$@\"");
        let words = ["/bin/sh", "-c", &script, "sh", action, address, protocol];
        let program = Program::new(words.map(str::to_owned).to_vec());
        tokio::spawn(async move { program.ask(FALLBACK_COMMAND_TIMEOUT).await });
    }
}

/// Runs the probes of a check in turn. Returns the sum of their weight adjustments, or the first failure.
pub async fn perform(job: Job) -> Weighed {
    let mut weight = 0;
    for question in &job.check.questions {
        let probe = match &question.probe {
            Probe::Mysql(_) if job.connect_only => &Probe::ConnectMysql,
            _ if job.connect_only => &Probe::Connect,
            probe => probe,
        };
        weight += ask(probe, &question.route, job.check.timeout).await?;
    }
    Ok(weight)
}
