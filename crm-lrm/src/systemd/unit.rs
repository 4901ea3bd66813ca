//! One operation on one unit.

use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{SIGKILL, SIGTERM};
use tokio::sync::broadcast;
use tokio::time::{Instant, sleep, timeout};

use super::bus::{Bus, Reply, Signal, SystemdError};
use super::drop_in::DropIn;
use super::files::unit_type;
use super::jobs::{DAEMON_UNITS, TARGET};
use super::state::{Activity, Finding, Service, Status};
use super::{Record, Systemd};
use crate::operation::ExitCode;

/// A state that is waited for is read this often, in case its signal was lost.
const POLL: Duration = Duration::from_millis(200);

/// How long a service that does not report readiness must stay active to count as started, as in Pacemaker.
const SETTLE: Duration = Duration::from_secs(2);

/// How long processes may take to vanish after systemd has killed them.
const REAP: Duration = Duration::from_secs(1);

/// How long the processes that a crash has left may take to exit after each signal.
const ORPHAN_GRACE: Duration = Duration::from_secs(5);

/// Another client's start cancels a stop job, a frozen unit refuses it, and a mount can be busy for a moment.
const STOP_ATTEMPTS: usize = 3;

/// A reload blocks systemd, so one that is not urgent lets the following operations go first.
const RELOAD_DELAY: Duration = Duration::from_secs(3);

/// An exit code and its reason.
pub(super) type Verdict = (ExitCode, String);

const SUCCESS: Verdict = (ExitCode::OK, String::new());

pub(super) struct Unit<'a> {
    systemd: &'a Systemd,
    bus: Arc<Bus>,
    name: &'a str,
    signals: broadcast::Receiver<Signal>,
    /// The job that was queued last, and its result once that was signaled.
    job: Option<(u32, Option<String>)>,
}

impl<'a> Unit<'a> {
    pub(super) fn new(systemd: &'a Systemd, bus: Arc<Bus>, name: &'a str) -> Self {
        Self { systemd, bus, name, signals: systemd.signals.subscribe(), job: None }
    }

    /// Succeeds when the unit is active.
    pub(super) async fn start(&mut self, deadline: Instant) -> Reply<Verdict> {
        let status = self.bus.status(self.name).await?;
        if !status.has_file && status.activity != Activity::Active {
            return Err(self.not_installed());
        }
        // The cluster decides how often a start is tried, not StartLimitBurst=.
        self.bus.reset_failed(self.name).await?;
        self.claim(&status, true).await?;
        let was_active = status.activity == Activity::Active;
        let mut status = self.run_job("StartUnit").await?;
        let became_active = status.activity == Activity::Active;
        let unstable = self.record(|record| std::mem::take(&mut record.unstable));
        let service = self.service(&status).await?;
        if !was_active && (unstable || service.is_some_and(|s| !s.reports_readiness())) {
            let now = Instant::now();
            let until = now + SETTLE.min(deadline.saturating_duration_since(now) / 2);
            while status.activity == Activity::Active && Instant::now() < until {
                status = self.next_status(&status).await?;
            }
        }
        if status.activity == Activity::Active {
            self.record(|record| record.started = Some(Instant::now()));
            return Ok(SUCCESS);
        }
        let ending = match self.job_result().await.as_deref() {
            Some("dependency") => "was not started, because a unit that it requires failed".into(),
            Some("assert") => "was not started, because one of its assertions failed".into(),
            Some("canceled") => "was not started, because another job replaced the start".into(),
            _ if !became_active && self.was_skipped(&status).await? => {
                "was skipped, because one of its conditions is not met".into()
            }
            // It has done its work, as with Pacemaker. Only a monitor would miss it.
            _ if status.activity == Activity::Inactive
                && self.service(&status).await?.is_some_and(|it| it.has_finished()) =>
            {
                return Ok(SUCCESS);
            }
            _ => self.ending(&status).await?,
        };
        Ok((ExitCode::ERROR, reason(&status, &ending)))
    }

    /// Succeeds when the unit and the services that are part of it are inactive, and their processes are gone.
    pub(super) async fn stop(&mut self, is_cloned: bool, deadline: Instant) -> Reply<Verdict> {
        // `systemctl disable` removes an alias, and its unit keeps running under the primary name.
        let claimed = self.systemd.records().get(self.name).and_then(|record| record.id.clone());
        if let Some(id) = claimed.filter(|id| id != self.name)
            && !self.bus.status(self.name).await?.has_file
        {
            let verdict = Unit::new(self.systemd, Arc::clone(&self.bus), &id).stop_named().await?;
            if verdict.0 != ExitCode::OK {
                return Ok(verdict);
            }
        }

        let before = self.bus.status(self.name).await?;
        let verdict = self.stop_named().await?;
        let has_failed = verdict.0 != ExitCode::OK;
        // No other node takes over from the instance of a clone, whose children may be meant to survive it.
        if !has_failed && (is_cloned || !before.has_ended_by_itself()) {
            return Ok(verdict);
        }

        // This must not fail the stop, which would fence the node.
        let limit = deadline.saturating_duration_since(Instant::now()) / 2;
        let outcome = timeout(limit, self.end_orphans(ORPHAN_GRACE.min(limit / 2))).await;

        // They may have been the only reason for the failure.
        if has_failed && matches!(outcome, Ok(Ok(true))) {
            return self.stop_named().await;
        }
        Ok(verdict)
    }

    /// Ends the processes that systemd spares after a crash or after its own timeout. They would keep their ports and
    /// files, and run beside the next start, which may be on another node. Returns whether the unit is such a case.
    async fn end_orphans(&self, grace: Duration) -> Reply<bool> {
        let status = self.bus.status(self.name).await?;
        if status.activity != Activity::Failed
            || !self.service(&status).await?.is_some_and(|service| service.spares_children())
        {
            return Ok(false);
        }

        let may_kill: bool = self.bus.property(&status.path, "Service", "SendSIGKILL").await?;
        for signal in [SIGTERM].into_iter().chain(may_kill.then_some(SIGKILL)) {
            let pids = self.bus.processes(self.name).await?;
            if pids.is_empty() {
                break;
            }
            tracing::warn!(
                "{} has failed and left the processes {pids:?}; sending {signal}",
                status.id
            );
            self.bus.kill(self.name, signal).await;

            let until = Instant::now() + grace;
            while Instant::now() < until && !self.bus.processes(self.name).await?.is_empty() {
                sleep(REAP / 20).await;
            }
        }
        Ok(true)
    }

    /// Stops the unit that has the name now.
    async fn stop_named(&mut self) -> Reply<Verdict> {
        let mut status = self.bus.status(self.name).await?;
        // systemd stops these along with it, but its job waits for them only if they are ordered after it.
        let mut parts = self.bus.related(&[self.name], &["ConsistsOf", "BoundBy"]).await?;
        parts.retain(|part| unit_type(part) == "service" && !DAEMON_UNITS.contains(&part.as_str()));
        // A unit that has died is stopped too, for the sake of its parts.
        for attempt in 0..STOP_ATTEMPTS {
            if status.is_stopped() && (attempt > 0 || !status.has_file) {
                break;
            }
            if attempt > 0 {
                self.bus.thaw(self.name).await;
            }
            status = match self.run_job("StopUnit").await {
                // As with RefuseManualStop=yes.
                Err(SystemdError::Refused(_)) if status.is_stopped() => break,
                after => after?,
            };
        }
        if let Some(failure) = self.remains(&status).await? {
            return Ok(failure);
        }
        for name in &parts {
            let mut part = Unit::new(self.systemd, Arc::clone(&self.bus), name);
            // One that is not being stopped was not started as a part of this unit.
            let status = match self.bus.status(name).await? {
                Status { job: Some(job), .. } if job.is_stop => {
                    part.await_job("StopUnit", job.id).await?
                }
                status if status.activity.is_down() => status,
                _ => continue,
            };
            if let Some(failure) = part.remains(&status).await? {
                return Ok(failure);
            }
        }
        self.release(&status);
        Ok(SUCCESS)
    }

    /// Removes the drop-in, and leaves the unit running.
    pub(super) async fn give_back(&self) -> Reply<Verdict> {
        let status = self.bus.status(self.name).await?;
        self.release(&status);
        Ok(SUCCESS)
    }

    /// The failure to report if a stop job has not stopped the unit.
    async fn remains(&self, status: &Status) -> Reply<Option<Verdict>> {
        if status.is_stopped() {
            return self.survivors(status, true).await;
        }
        Ok(Some((ExitCode::ERROR, reason(status, "is still active after its stop job"))))
    }

    pub(super) async fn monitor(&mut self, is_probe: bool, is_managed: bool) -> Reply<Verdict> {
        let mut status = self.bus.status(self.name).await?;
        // A unit that the previous daemon has run may be restarting at the same time as the daemon.
        let is_unknown =
            is_probe && !DropIn::of(&self.systemd.places.units, self.name).path().exists();
        while status.finding(is_unknown) == Finding::Undecided {
            status = self.next_status(&status).await?;
        }
        let finding = status.finding(is_unknown);
        if matches!(finding, Finding::Running | Finding::Restarting) {
            let claimed = self.record(|record| {
                record.path.clone_from(&status.path);
                record.is_restarting = finding == Finding::Restarting;
                record.claimed
            });
            if is_managed && !claimed {
                self.claim(&status, false).await?;
            }
            return Ok(SUCCESS);
        }
        if let Some(record) = self.systemd.records().get_mut(self.name) {
            record.unstable |= record.started.take().is_some_and(|at| at.elapsed() < SETTLE);
        }
        if finding == Finding::Dying {
            return Ok((ExitCode::ERROR, reason(&status, &self.ending(&status).await?)));
        }
        if let Some(failure) = self.survivors(&status, false).await? {
            return Ok(failure);
        }
        if is_probe {
            self.release(&status);
        }
        match (status.has_file, status.activity) {
            (false, _) => Err(self.not_installed()),
            (true, Activity::Failed) if !is_probe => {
                Ok((ExitCode::NOT_RUNNING, reason(&status, &self.ending(&status).await?)))
            }
            (true, _) => Ok((ExitCode::NOT_RUNNING, String::new())),
        }
    }

    /// Queues a job, and returns the unit's state after it.
    async fn run_job(&mut self, method: &str) -> Reply<Status> {
        let id = self.bus.enqueue(method, self.name, "replace").await?;
        self.await_job(method, id).await
    }

    async fn await_job(&mut self, method: &str, id: u32) -> Reply<Status> {
        self.job = Some((id, None));
        let mut status = self.bus.status(self.name).await?;
        while status.job.is_some_and(|job| job.id == id) {
            if self.bus.queue(id).await?.is_deadlocked(id) {
                // Merges with the waiting job and lifts its ordering. Removing the drop-in would do that too, but needs
                // a reload, which systemd may refuse.
                self.bus.enqueue(method, self.name, "ignore-dependencies").await?;
            }
            status = self.next_status(&status).await?;
        }
        Ok(status)
    }

    /// Waits until the unit may have changed, and reads its state.
    async fn next_status(&mut self, last: &Status) -> Reply<Status> {
        let _ = timeout(POLL, async { while !self.receive(&last.path).await {} }).await;
        self.bus.status(self.name).await
    }

    /// Receives one signal, and returns whether it concerns the unit at `path`.
    async fn receive(&mut self, path: &str) -> bool {
        match (self.signals.recv().await, &mut self.job) {
            (Ok(Signal::Changed { path: changed, .. }), _) => changed == path,
            (Ok(Signal::JobEnded { id, result }), Some((ours, known))) if id == *ours => {
                *known = Some(result);
                true
            }
            (Ok(Signal::JobEnded { .. }), _) => false,
            (Ok(Signal::Lost) | Err(_), _) => true,
        }
    }

    /// Only for explanations: the signal may be lost.
    async fn job_result(&mut self) -> Option<String> {
        let signaled = async {
            while matches!(self.job, Some((_, None))) {
                self.receive("").await;
            }
        };
        let _ = timeout(POLL, signaled).await;
        self.job.take()?.1
    }

    /// The failure to report if a stopped unit has left processes, as with `SendSIGKILL=no`.
    async fn survivors(&self, status: &Status, is_stop: bool) -> Reply<Option<Verdict>> {
        let until = Instant::now() + REAP;
        while unit_type(self.name) == "service" {
            let pids = self.bus.processes(self.name).await?;
            if pids.is_empty() {
                break;
            }
            let service = self.bus.service(&status.path).await?;
            let Some(pid) = service.survivor(&pids) else { break };
            // Then the process has until the operation's timeout.
            let may_exit = is_stop && service.stops_asynchronously();
            if Instant::now() >= until && !may_exit {
                let ending = format!("is not active, but its process {pid} is still running");
                return Ok(Some((ExitCode::ERROR, reason(status, &ending))));
            }
            sleep(REAP / 20).await;
        }
        Ok(None)
    }

    /// Installs the drop-in, and before a start also loads a changed unit file. The unit can run without either, so only
    /// an unavailable systemd is an error.
    async fn claim(&self, status: &Status, is_start: bool) -> Reply<()> {
        let later: &[&str] = if self.bus.follows_daemon(status).await? {
            // Both orders together would be a cycle, which systemd breaks at shutdown by never stopping the daemon.
            &[]
        } else if self.bus.status(TARGET).await?.activity == Activity::Active {
            &[TARGET]
        } else {
            // The daemon has a unit file of the administrator's.
            &DAEMON_UNITS
        };
        let drop_in = DropIn::of(&self.systemd.places.units, self.name);
        let problem = match drop_in.write(later) {
            Err(error) => Some(format!("cannot write {}: {error}", drop_in.path().display())),
            Ok(changed) => match self.load_drop_in(&status.path, changed || is_start).await {
                Err(error @ SystemdError::Unavailable(_)) => return Err(error),
                loaded => loaded.err().map(|error| error.to_string()),
            },
        };
        if let Some(problem) = problem {
            tracing::warn!(
                "systemd may restart {} by itself, and stop it at shutdown before the cluster does: {problem}. \
                 Fix that, then refresh the resource",
                self.name
            );
        }
        self.record(|record| {
            record.path.clone_from(&status.path);
            record.id = Some(status.id.clone());
            // A start may load more units that order this one, so the first monitor looks again.
            record.claimed = !is_start;
        });
        Ok(())
    }

    /// systemd unloads a stopped unit that nothing refers to, and then reads its files on demand without a reload.
    async fn load_drop_in(&self, path: &str, refresh: bool) -> Reply<()> {
        let _reloading = self.systemd.reloading.lock().await;
        let loaded: Vec<String> = self.bus.property(path, "Unit", "DropInPaths").await?;
        if !DropIn::is_among(&loaded)
            || refresh && self.bus.property(path, "Unit", "NeedDaemonReload").await?
        {
            self.bus.reload().await?;
        }
        Ok(())
    }

    /// Removes the drop-in. That cannot fail a stop.
    fn release(&self, status: &Status) {
        {
            let mut records = self.systemd.records();
            if records.remove(self.name).is_some_and(|record| record.unstable) {
                records.entry(self.name.to_owned()).or_default().unstable = true;
            }
        }
        let drop_in = DropIn::of(&self.systemd.places.units, self.name);
        match drop_in.remove() {
            Ok(false) => return,
            Ok(true) => {}
            Err(error) => {
                return tracing::warn!("cannot remove {}: {error}", drop_in.path().display());
            }
        }
        let (bus, reloading) = (Arc::clone(&self.bus), Arc::clone(&self.systemd.reloading));
        let (name, path) = (self.name.to_owned(), status.path.clone());
        tokio::spawn(async move {
            sleep(RELOAD_DELAY).await;
            let _reloading = reloading.lock().await;
            if bus.property(&path, "Unit", "NeedDaemonReload").await.unwrap_or(false)
                && let Err(error) = bus.reload().await
            {
                tracing::warn!(
                    "{name} keeps the cluster's settings until 'systemctl daemon-reload': {error}"
                );
            }
        });
    }

    async fn service(&self, status: &Status) -> Reply<Option<Service>> {
        match unit_type(self.name) {
            "service" => self.bus.service(&status.path).await.map(Some),
            _ => Ok(None),
        }
    }

    /// Whether a condition may have prevented the start. systemd forgets that when it unloads the unit.
    async fn was_skipped(&self, status: &Status) -> Reply<bool> {
        let conditions: Vec<(String, bool, bool, String, i32)> =
            self.bus.property(&status.path, "Unit", "Conditions").await?;
        let met: bool = self.bus.property(&status.path, "Unit", "ConditionResult").await?;
        Ok(status.activity == Activity::Inactive && !conditions.is_empty() && !met)
    }

    /// Why the unit is not running, as a predicate of its name.
    async fn ending(&self, status: &Status) -> Reply<String> {
        Ok(match self.service(status).await? {
            Some(service) => service.ending(),
            None if status.activity == Activity::Failed => "has failed".to_owned(),
            None => "is inactive".to_owned(),
        })
    }

    fn not_installed(&self) -> SystemdError {
        SystemdError::NotFound(format!("there is no unit {}", self.name))
    }

    fn record<T>(&self, access: impl FnOnce(&mut Record) -> T) -> T {
        access(self.systemd.records().entry(self.name.to_owned()).or_default())
    }
}

/// Names the unit as the journal does, not by an alias.
fn reason(status: &Status, ending: &str) -> String {
    format!("{0} {ending}; see: journalctl -u {0}", status.id)
}
