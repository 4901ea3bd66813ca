//! One operation on one unit.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::broadcast;
use tokio::time::{Instant, sleep, timeout};

use super::bus::{Bus, Reply, Signal, SystemdError};
use super::drop_in::DropIn;
use super::files::unit_type;
use super::jobs::DAEMON_UNITS;
use super::state::{Activity, Finding, Service, Status};
use super::{Record, Systemd, UnitSettings};
use crate::operation::ExitCode;

/// A state that is waited for is read this often, in case its signal was lost.
const POLL: Duration = Duration::from_millis(200);

/// How long a service that does not report readiness must stay active to count as started, as in Pacemaker.
const SETTLE: Duration = Duration::from_secs(2);

/// How long processes may take to vanish after systemd has killed them.
const REAP: Duration = Duration::from_secs(1);

/// Another client's start cancels a stop job, and a mount can be busy for a moment.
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
            _ => self.ending(&status).await?,
        };
        Ok((ExitCode::ERROR, self.reason(&ending)))
    }

    /// Succeeds when the unit is inactive and its processes are gone.
    pub(super) async fn stop(&mut self) -> Reply<Verdict> {
        let is_stopped = |status: &Status| status.activity.is_down() && status.job.is_none();
        let mut status = self.bus.status(self.name).await?;
        // A unit that has died is stopped too: that stops the units which are part of it.
        for attempt in 0..STOP_ATTEMPTS {
            if is_stopped(&status) && (attempt > 0 || !status.has_file) {
                break;
            }
            status = match self.run_job("StopUnit").await {
                // As with RefuseManualStop=yes.
                Err(SystemdError::Refused(_)) if is_stopped(&status) => break,
                after => after?,
            };
        }
        if !is_stopped(&status) {
            return Ok((ExitCode::ERROR, self.reason("is still active after its stop job")));
        }
        if let Some(failure) = self.survivors(&status).await? {
            return Ok(failure);
        }
        self.release(&status);
        Ok(SUCCESS)
    }

    pub(super) async fn monitor(&mut self, is_probe: bool, is_managed: bool) -> Reply<Verdict> {
        let mut status = self.bus.status(self.name).await?;
        while status.finding(is_probe) == Finding::Undecided {
            status = self.next_status(&status).await?;
        }
        if status.finding(is_probe) == Finding::Running {
            let claimed = self.record(|record| {
                record.path.clone_from(&status.path);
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
        if status.finding(is_probe) == Finding::Dying {
            return Ok((ExitCode::ERROR, self.reason(&self.ending(&status).await?)));
        }
        if let Some(failure) = self.survivors(&status).await? {
            return Ok(failure);
        }
        if is_probe {
            self.release(&status);
        }
        match (status.has_file, status.activity) {
            (false, _) => Err(self.not_installed()),
            (true, Activity::Failed) if !is_probe => {
                Ok((ExitCode::NOT_RUNNING, self.reason(&self.ending(&status).await?)))
            }
            (true, _) => Ok((ExitCode::NOT_RUNNING, String::new())),
        }
    }

    pub(super) async fn settings(&self) -> Reply<Option<UnitSettings>> {
        let Status { path, has_file: true, .. } = self.bus.status(self.name).await? else {
            return Ok(None);
        };
        let limit = async |interface, name| {
            let micros: u64 = self.bus.property(&path, interface, name).await?;
            Reply::Ok((micros != u64::MAX).then(|| Duration::from_micros(micros)))
        };
        let [start_timeout, stop_timeout] = match unit_type(self.name) {
            "service" => [
                limit("Service", "TimeoutStartUSec").await?,
                limit("Service", "TimeoutStopUSec").await?,
            ],
            "mount" => [limit("Mount", "TimeoutUSec").await?; 2],
            "swap" => [limit("Swap", "TimeoutUSec").await?; 2],
            _ => [Some(Duration::ZERO); 2],
        };
        let state: String = self.bus.property(&path, "Unit", "UnitFileState").await?;
        let mut enabled = matches!(state.as_str(), "enabled" | "enabled-runtime");
        if state == "generated" {
            // From fstab or an init script, whose generator also adds it to a boot target.
            for relation in ["WantedBy", "RequiredBy"] {
                let units: Vec<String> = self.bus.property(&path, "Unit", relation).await?;
                enabled |= units.iter().any(|unit| unit_type(unit) == "target");
            }
        }
        Ok(Some(UnitSettings { enabled, start_timeout, stop_timeout }))
    }

    /// Queues a job, and returns the unit's state after it.
    async fn run_job(&mut self, method: &str) -> Reply<Status> {
        let id = self.bus.enqueue(method, self.name, "replace").await?;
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
    async fn survivors(&self, status: &Status) -> Reply<Option<Verdict>> {
        let until = Instant::now() + REAP;
        while unit_type(self.name) == "service" {
            let pids = self.bus.processes(self.name).await?;
            let Some(pid) = pids.first() else { break };
            if !self.bus.service(&status.path).await?.must_be_empty() {
                break;
            }
            if Instant::now() >= until {
                let ending = format!("is not active, but its process {pid} is still running");
                return Ok(Some((ExitCode::ERROR, self.reason(&ending))));
            }
            sleep(REAP / 20).await;
        }
        Ok(None)
    }

    /// Installs the drop-in, and with `refresh` also loads a changed unit file. The unit can run without either, so only
    /// an unavailable systemd is an error.
    async fn claim(&self, status: &Status, refresh: bool) -> Reply<()> {
        let after: Vec<String> = self.bus.property(&status.path, "Unit", "After").await?;
        // The opposite order would make a cycle, which systemd breaks by dropping a job.
        let mut daemons = DAEMON_UNITS.to_vec();
        daemons.retain(|daemon| !after.iter().any(|unit| unit == daemon));
        let drop_in = DropIn::of(&self.systemd.places.units, self.name);
        let problem = match drop_in.write(&daemons) {
            Err(error) => Some(format!("cannot write {}: {error}", drop_in.path().display())),
            Ok(()) => match self.load_drop_in(&status.path, refresh).await {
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
            record.claimed = true;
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

    /// Removes the drop-in of a stopped unit. That cannot fail the stop.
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

    fn reason(&self, ending: &str) -> String {
        format!("{0} {ending}; see: journalctl -u {0}", self.name)
    }

    fn not_installed(&self) -> SystemdError {
        SystemdError::NotFound(format!("there is no unit {}", self.name))
    }

    fn record<T>(&self, access: impl FnOnce(&mut Record) -> T) -> T {
        access(self.systemd.records().entry(self.name.to_owned()).or_default())
    }
}
