//! The `systemd` class: starts, stops and monitors units over D-Bus.
//!
//! Every result comes from the unit's state, never from a job's result: systemd reports `done` for a start that a
//! condition has skipped, and for a stop that has left the processes running.

mod bus;
mod definition;
mod drop_in;
mod files;
mod jobs;
mod settings;
mod state;
mod unit;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crm_scalar::condition::{Condition, Severity};
use crm_scalar::step::Step;
use tokio::sync::broadcast;
use tokio::time::{Instant, sleep};

pub use self::bus::SystemdError;
use self::bus::{Bus, Reply, Signal};
pub use self::definition::{Load, ServiceDefinition, UnitDefinition};
pub use self::files::{fingerprint, installed, is_installed, is_native, mount_point, unit_name};
pub use self::settings::UnitSettings;
use self::state::Activity;
use self::unit::Unit;
use crate::operation::{ExecutionStatus, ExitCode, Operation};

/// The drop-in with which an import keeps an enabled unit from starting beside the cluster.
pub const BOOT_GUARD: &str = "crm-replaced.conf";

/// The pause between attempts while systemd is unavailable.
const RETRY: Duration = Duration::from_millis(200);

/// How many signals a listener may lag behind before it reads all states again.
const SIGNAL_BACKLOG: usize = 256;

/// Where systemd is.
#[derive(Clone, Debug)]
pub struct SystemdPlaces {
    /// The address of a peer that is systemd itself; `None` is the system bus.
    pub peer: Option<String>,
    /// The run-time directory of units.
    pub units: PathBuf,
}

impl Default for SystemdPlaces {
    fn default() -> Self {
        Self { peer: None, units: PathBuf::from("/run/systemd/system") }
    }
}

/// What the executor remembers about a unit that it has started or found running.
#[derive(Debug, Default)]
struct Record {
    /// Its D-Bus object, which signals name.
    path: String,
    /// Its primary name when it was claimed.
    id: Option<String>,
    /// Its drop-in has been set up since it last stopped.
    claimed: bool,
    /// When its last start succeeded.
    started: Option<Instant>,
    /// It failed right after that start, so the next one does not trust its readiness.
    unstable: bool,
    /// The last monitor that succeeded has found it in a restart.
    is_restarting: bool,
}

/// A client of systemd, which connects when it is first needed.
#[derive(Debug)]
pub struct Systemd {
    places: SystemdPlaces,
    bus: tokio::sync::Mutex<Option<Arc<Bus>>>,
    signals: broadcast::Sender<Signal>,
    records: Mutex<BTreeMap<String, Record>>,
    /// Held during a reload, so that one serves all operations that wait for it.
    reloading: Arc<tokio::sync::Mutex<()>>,
}

impl Systemd {
    /// Nothing is opened yet.
    pub fn new(places: SystemdPlaces) -> Self {
        Self {
            places,
            bus: tokio::sync::Mutex::new(None),
            signals: broadcast::Sender::new(SIGNAL_BACKLOG),
            records: Mutex::default(),
            reloading: Arc::default(),
        }
    }

    /// Performs `start`, `stop` or `monitor` on a unit, and retries while systemd is unavailable. The caller enforces
    /// the deadline; a job that was queued continues without it. Returns the result with its reason.
    pub async fn perform(
        &self,
        name: &str,
        operation: &Operation,
        deadline: Instant,
    ) -> (ExecutionStatus, ExitCode, String) {
        loop {
            let attempt = async {
                let mut unit = Unit::new(self, self.connect().await?, name);
                match operation.action.as_str() {
                    "start" => unit.start(deadline).await,
                    "stop" => {
                        unit.stop(operation.params.contains_key("CRM_meta_clone"), deadline).await
                    }
                    crate::operation::RELEASE => unit.give_back().await,
                    "monitor" | "status" => {
                        unit.monitor(operation.interval.is_zero(), is_managed(operation)).await
                    }
                    _ => Ok((ExitCode::UNIMPLEMENTED, String::new())),
                }
            };
            return match attempt.await {
                Ok((exit, reason)) => (ExecutionStatus::Done, exit, reason),
                // Otherwise the timeout would blame the unit.
                Err(error @ SystemdError::Unavailable(_))
                    if Instant::now() + RETRY * 5 > deadline =>
                {
                    *self.bus.lock().await = None;
                    (ExecutionStatus::Timeout, ExitCode::ERROR, error.to_string())
                }
                Err(error @ SystemdError::Unavailable(_)) => {
                    tracing::debug!(unit = name, action = operation.action, "{error}");
                    *self.bus.lock().await = None;
                    sleep(RETRY).await;
                    continue;
                }
                // Nothing can be running.
                Err(SystemdError::Absent | SystemdError::NotFound(_))
                    if operation.action == "stop" =>
                {
                    (ExecutionStatus::Done, ExitCode::OK, String::new())
                }
                Err(error @ (SystemdError::Absent | SystemdError::NotFound(_))) => {
                    (ExecutionStatus::NotInstalled, ExitCode::NOT_INSTALLED, error.to_string())
                }
                Err(error @ SystemdError::Denied(_)) => {
                    (ExecutionStatus::Error, ExitCode::PERMISSION, error.to_string())
                }
                Err(error) => (ExecutionStatus::Error, ExitCode::ERROR, error.to_string()),
            };
        }
    }

    /// What the last successful monitor of a unit has found beside its result.
    pub(crate) fn condition(&self, unit: &str) -> Option<Condition> {
        self.records().get(unit)?.is_restarting.then(|| {
            let text = format!("{unit} is being restarted outside the cluster");
            let advice = [
                Step::inspect(format!("systemctl status {unit}"), "shows the progress").here(),
                Step::manual("if it hangs, put the node in standby"),
            ];
            Condition::new(Severity::Critical, "unit-restarting", text, advice)
        })
    }

    /// The settings of the unit that `systemd:KIND` names, or `None` if it has no file.
    ///
    /// # Errors
    /// systemd does not run, or does not answer.
    pub async fn settings(&self, kind: &str) -> Result<Option<UnitSettings>, SystemdError> {
        let settings = settings::read(&*self.connect().await?, &unit_name(kind)).await;
        if matches!(settings, Err(SystemdError::Unavailable(_))) {
            *self.bus.lock().await = None;
        }
        settings
    }

    /// The definition of the unit that `systemd:KIND` names.
    ///
    /// systemd parses an inactive unit for every request, and logs its warnings each time. A periodic caller should
    /// therefore keep the result while its [`fingerprint`] stays the same.
    ///
    /// # Errors
    /// systemd does not run or does not answer, or the name is invalid.
    pub async fn definition(&self, kind: &str) -> Result<UnitDefinition, SystemdError> {
        definition::read(&*self.connect().await?, &unit_name(kind)).await
    }

    /// Those of these units that are active, by their primary names. systemd loads no unit for that.
    ///
    /// # Errors
    /// systemd does not run, or does not answer.
    pub async fn active(&self, ids: &[&str]) -> Result<Vec<String>, SystemdError> {
        self.connect().await?.active(ids).await
    }

    /// Calls `suspect` with each running unit that may have failed or finished a restart, as soon as systemd signals it.
    /// Never returns.
    pub(crate) async fn watch(&self, suspect: impl Fn(&str)) {
        let mut signals = self.signals.subscribe();
        loop {
            let change = match signals.recv().await {
                Ok(Signal::JobEnded { .. }) => continue,
                Ok(Signal::Changed { path, activity }) => Some((path, activity)),
                Ok(Signal::Lost) | Err(_) => None,
            };
            let is_news = |record: &Record| {
                change.as_ref().is_none_or(|(path, activity)| {
                    *path == record.path && (*activity != Activity::Active || record.is_restarting)
                })
            };
            let units: Vec<String> = (self.records().iter())
                .filter(|(_, record)| is_news(record))
                .map(|(unit, _)| unit.clone())
                .collect();
            units.iter().for_each(|unit| suspect(unit));
        }
    }

    async fn connect(&self) -> Reply<Arc<Bus>> {
        let mut slot = self.bus.lock().await;
        if let Some(bus) = &*slot {
            return Ok(Arc::clone(bus));
        }
        let bus = Bus::open(self.places.peer.as_deref(), self.signals.clone()).await?;
        Ok(Arc::clone(slot.insert(Arc::new(bus))))
    }

    fn records(&self) -> MutexGuard<'_, BTreeMap<String, Record>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A unit that the cluster only observes keeps its own restart policy.
fn is_managed(operation: &Operation) -> bool {
    let flag = |name| operation.params.get(name).and_then(|value| crm_scalar::parse_bool(value));
    flag("CRM_meta_is_managed") != Some(false) && flag("CRM_meta_maintenance") != Some(true)
}
