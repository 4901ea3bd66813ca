//! Starts the observer for its duties, and shares what it finds. `docs/design/observer.md` has the design.

mod deputy;
mod devices;
mod schedule;
mod strays;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use bytes::Bytes;
use crm_api::event::Code;
use crm_api::observation::{Duty, MAX_BYTES, NodeReport, Order, Output};
use crm_api::proto::{Event, QuorumDevice};
use crm_core::checks::Answer;
use crm_lrm::Lrm;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Finding, Observation};
use crmd_core::controller::{Controller, Input};

use self::devices::Devices;
use self::schedule::{Pace, Schedule};
use self::strays::Stopped;
use super::background::{Background, Observed};
use super::node_queries::answered;
use crate::child;

const DUTY_TIMEOUT: Duration = Duration::from_secs(180);
const DEVICE_TIMEOUT: Duration = Duration::from_secs(60);
/// A duty that has failed is repeated after this time. Only a repeated failure is a problem.
const RETRY: Duration = Duration::from_secs(15);
/// The last readiness checks no longer count once the next run has taken this long.
const CHECKS_OVERDUE: Duration = Duration::from_secs(30);
/// A daemon that starts has this time to find its peers, before it reports the services as down.
const JOIN_TIME: Duration = Duration::from_secs(60);
/// Queries that may wait for one duty.
const MAX_WAITING: usize = 64;

struct Task {
    schedule: Schedule,
    /// The queries that the current run answers, and those that have arrived since it began.
    answers: Vec<Finding>,
    waiting: Vec<Finding>,
    has_failed: bool,
    error: Option<String>,
    /// What the last run has left for the next one.
    cache: String,
}

impl Task {
    fn new(duty: Duty) -> Task {
        let seconds = if duty == Duty::Archive { [660, 900, 86_400] } else { [2, 10, 30] };
        let [quiet, max_delay, period] = seconds.map(Duration::from_secs);
        let schedule = Schedule::new(Pace { quiet, max_delay, period }, quiet);
        Task {
            schedule,
            answers: Vec::new(),
            waiting: Vec::new(),
            has_failed: false,
            error: None,
            cache: String::new(),
        }
    }

    /// Why the results of the last successful run are not current.
    fn outdated(&self, now: Duration) -> Option<&'static str> {
        let hangs = self.schedule.running_since().is_some_and(|since| now > since + CHECKS_OVERDUE);
        if hangs {
            return Some("its checks hang");
        }
        self.has_failed.then_some("its last checks could not be run")
    }

    fn problem(&self, duty: Duty, now: Duration) -> Option<String> {
        let hangs =
            self.schedule.running_since().is_some_and(|since| now > since + DUTY_TIMEOUT + RETRY);
        let reason = hangs.then(|| child::overdue(DUTY_TIMEOUT)).or(self.error.clone())?;
        let what = match duty {
            Duty::Readiness => "readiness is not checked",
            Duty::Watch => "services are not watched, and notifications are not sent from there",
            Duty::Archive => "incidents are not archived",
            Duty::Test => return None,
        };
        Some(format!("{what}: {reason}"))
    }
}

/// See the module's description.
pub struct Observer {
    tasks: BTreeMap<Duty, Task>,
    devices: Devices,
    /// The fence devices may have changed since they were last read.
    has_new_configuration: bool,
    has_had_quorum: bool,
    /// This member watches because the coordinator cannot.
    is_deputy: bool,
    report: NodeReport,
    published: NodeReport,
    /// The ledger from this node's disk, until the controller has it.
    stored_ledger: Option<(u64, Bytes)>,
    /// The reports of all members, as they were a second ago.
    reports: BTreeMap<NodeId, Bytes>,
    lrm: Lrm,
    background: Background,
}

impl Observer {
    /// `lrm` runs the fence agents.
    pub fn new(stored_ledger: Option<(u64, Bytes)>, lrm: Lrm, background: Background) -> Observer {
        Observer {
            tasks: Duty::ALL.map(|duty| (duty, Task::new(duty))).into(),
            devices: Devices::new(Duration::from_secs(RandomState::new().hash_one(0) % 300)),
            has_new_configuration: true,
            has_had_quorum: false,
            is_deputy: false,
            report: NodeReport::default(),
            published: NodeReport::default(),
            stored_ledger,
            reports: BTreeMap::new(),
            lrm,
            background,
        }
    }

    fn task(&mut self, duty: Duty) -> &mut Task {
        self.tasks.entry(duty).or_insert_with(|| Task::new(duty))
    }

    pub(super) fn on_event(&mut self, event: &Event, now: Duration) {
        // The answer to a check begins or ends an outage.
        if event.is_routine() && Answer::subject_of(&event.action).is_none() {
            return;
        }
        self.task(Duty::Watch).schedule.note_change(now);
        self.task(Duty::Archive).schedule.note_change(now);
        if matches!(event.code(), Some(Code::Commit | Code::Cleanup | Code::Joined)) {
            self.task(Duty::Readiness).schedule.note_change(now);
            self.has_new_configuration = true;
        }
        // Its repair may have changed a file that the nodes compare.
        if event.code() == Some(Code::ConditionEnded) {
            self.repeat_readiness(now);
        }
        let has_started =
            event.code() == Some(Code::Result) && event.action == "start" && !event.failed;
        if event.code() == Some(Code::Cleanup) || (has_started && self.devices.has(&event.resource))
        {
            self.devices.retry(now);
        }
    }

    /// Schedules the readiness checks, because something that they test may have been repaired.
    pub(super) fn repeat_readiness(&mut self, now: Duration) {
        self.task(Duty::Readiness).schedule.note_change(now);
    }

    pub(super) fn on_quorum(&mut self) {
        self.has_had_quorum = true;
    }

    pub(super) fn on_witness(&mut self, device: &QuorumDevice) {
        self.report.witness = device.in_trouble.then(|| device.says.clone());
    }

    /// Runs a duty as soon as possible, for a member that waits for `reply`.
    pub(super) fn request(
        &mut self,
        duty: Duty,
        reply: Finding,
        controller: &Controller,
        now: Duration,
    ) {
        let waiting = &mut self.task(duty).waiting;
        // The oldest has timed out.
        waiting.drain(..waiting.len().saturating_sub(MAX_WAITING));
        waiting.push(reply);
        self.start_if_due(duty, controller, now);
    }

    /// `alerts` are the failures of alert programs.
    pub(super) fn every_second(
        &mut self,
        controller: &Controller,
        alerts: BTreeMap<String, String>,
        now: Duration,
    ) -> Option<Input> {
        if !controller.is_in_sync() {
            return None;
        }
        if let Some(ledger) = self.stored_ledger.take() {
            return Some(share_ledger(ledger));
        }
        let reports = controller.observations().reports();
        if self.reports != *reports {
            if has_news(&self.reports, reports) {
                self.task(Duty::Watch).schedule.note_change(now);
            }
            self.reports.clone_from(reports);
        }

        self.is_deputy = controller.coordinator().is_some_and(|coordinator| {
            deputy::is_deputy(controller.local_id(), coordinator, reports)
        });
        if !self.is_watcher(controller) {
            self.task(Duty::Watch).error = None;
        }
        Duty::ALL.into_iter().for_each(|duty| self.start_if_due(duty, controller, now));
        if let Some(device) = self.devices.take_due(now) {
            let lrm = self.lrm.clone();
            self.background.observe(async move {
                let result = lrm.check_idle_device(&device, DEVICE_TIMEOUT).await;
                Observed::Device(
                    device,
                    result.map(|it| if it.confirmed() { Ok(()) } else { Err(it.reason) }),
                )
            });
        }
        self.report.alerts = alerts;
        self.news(controller, now)
    }

    fn is_watcher(&self, controller: &Controller) -> bool {
        controller.is_coordinator() || self.is_deputy
    }

    fn start_if_due(&mut self, duty: Duty, controller: &Controller, now: Duration) {
        let is_regular = match duty {
            Duty::Readiness | Duty::Archive => true,
            Duty::Watch => self.is_watcher(controller) && (self.has_had_quorum || now >= JOIN_TIME),
            Duty::Test => false,
        };
        let task = self.task(duty);
        let is_urgent = !task.waiting.is_empty() && task.schedule.running_since().is_none();
        if !(is_urgent || is_regular && task.schedule.is_due(now)) {
            return;
        }
        task.schedule.begin(now);
        task.answers = std::mem::take(&mut task.waiting);
        let cache = std::mem::take(&mut task.cache);
        let checks = if duty == Duty::Readiness { self.report.checks.clone() } else { Vec::new() };
        let replaced_ledgers =
            if duty == Duty::Watch { replaced_ledgers(controller) } else { Vec::new() };
        let order = Order {
            node: controller.local_name(),
            is_urgent,
            is_deputy: self.is_deputy,
            replaced_ledgers,
            checks,
            cache,
        };
        let stopped = match duty {
            Duty::Readiness => {
                Stopped::of(controller.replica().cib(), &order.node, self.lrm.catalog())
            }
            _ => Stopped::default(),
        };
        self.background.observe(async move {
            let (output, strays) = tokio::join!(observe(duty, order), stopped.find_active());
            let with_strays = |output: Output| Output {
                strays,
                stray_addresses: stopped.stray_addresses(&output.held_addresses),
                ..output
            };
            Observed::Duty(duty, output.map(with_strays))
        });
    }

    /// A reply follows the report, so that the client that has waited for it finds the new state.
    pub(super) fn on_result(
        &mut self,
        result: Observed,
        controller: &Controller,
        now: Duration,
    ) -> Vec<Input> {
        if std::mem::take(&mut self.has_new_configuration) {
            self.devices.configure(controller.devices_here(), now);
        }
        let inputs = match result {
            Observed::Duty(duty, result) => {
                let inputs = self.finish(duty, result, now);
                self.start_if_due(duty, controller, now);
                inputs
            }
            Observed::Device(device, result) => {
                self.devices.checked(&device, result, now);
                Vec::new()
            }
            Observed::FenceTest(surveys, reply) => {
                self.devices.tested(&surveys, now);
                let answer = serde_json::to_vec(&surveys).map_err(|error| error.to_string());
                vec![answered(reply, answer), Input::DevicesTested]
            }
        };
        self.news(controller, now).into_iter().chain(inputs).collect()
    }

    fn finish(&mut self, duty: Duty, result: Result<Output, String>, now: Duration) -> Vec<Input> {
        let task = self.task(duty);
        let answer = result.as_ref().map_err(String::clone).map(|output| match duty {
            Duty::Test => serde_json::to_vec(&output.deliveries).unwrap_or_default(),
            _ => Vec::new(),
        });
        let replies: Vec<Input> =
            task.answers.drain(..).map(|reply| answered(reply, answer.clone())).collect();
        task.error = answer.err().filter(|_| task.has_failed);
        task.has_failed = result.is_err();
        let Ok(output) = result else {
            task.schedule.end(now, Duration::ZERO, Some(RETRY));
            return replies;
        };
        let Output {
            checks,
            unchecked,
            checked_at,
            installed_at,
            ports,
            strays,
            stray_addresses,
            cache,
            ledger,
            events,
            again_in_ms,
            cpu_ms,
            ..
        } = output;
        task.cache = cache;
        task.schedule.end(
            now,
            Duration::from_millis(cpu_ms),
            again_in_ms.map(Duration::from_millis),
        );
        if let Some(checks) = checks {
            self.report.checks = checks;
            self.report.unchecked = unchecked;
            self.report.checked_at = checked_at;
            self.report.installed_at = installed_at;
            self.report.ports = ports;
            self.report.strays = strays;
            self.report.stray_addresses = stray_addresses;
        }
        let events = events.into_iter().map(|event| Input::Share(Box::new(event)));
        events
            .chain(ledger.map(|(serial, text)| share_ledger((serial, text.into()))))
            .chain(replies)
            .collect()
    }

    /// This node's report, if it has changed.
    fn news(&mut self, controller: &Controller, now: Duration) -> Option<Input> {
        self.report.drbd = self.lrm.drbd();
        self.report.fence_defects = self.devices.defects(&controller.sightings());
        self.report.errors =
            self.tasks.iter().filter_map(|(duty, task)| task.problem(*duty, now)).collect();
        self.report.cannot_watch = self.task(Duty::Watch).problem(Duty::Watch, now).is_some();
        let not_yet = self.report.checked_at.is_none().then_some("its first checks have not ended");
        let outdated = self.task(Duty::Readiness).outdated(now).or(not_yet);
        self.report.outdated = outdated.map(String::from);

        if self.report == self.published {
            return None;
        }
        for error in self.report.errors.iter().filter(|it| !self.published.errors.contains(it)) {
            tracing::warn!("{error}");
        }
        self.published.clone_from(&self.report);
        let report = serde_json::to_vec(&self.report).ok()?.into();
        Some(Input::Observed(Box::new(Observation { report, ..Observation::default() })))
    }
}

/// Whether the reports differ in more than the times of their checks, which every run renews.
fn has_news(old: &BTreeMap<NodeId, Bytes>, new: &BTreeMap<NodeId, Bytes>) -> bool {
    let timeless = |json: &Bytes| {
        let report = serde_json::from_slice(json).ok()?;
        Some(NodeReport { checked_at: None, ..report })
    };
    let mut pairs = old.values().zip(new.values());
    !old.keys().eq(new.keys())
        || pairs.any(|(old, new)| old != new && timeless(old) != timeless(new))
}

/// As many as fit into an order, in which quoting can double their size.
fn replaced_ledgers(controller: &Controller) -> Vec<String> {
    let mut room = MAX_BYTES / 2;
    let mut ledgers = Vec::new();

    for ledger in controller.observations().replaced_ledgers() {
        if let Some(rest) = room.checked_sub(ledger.len()) {
            room = rest;
            ledgers.push(String::from_utf8_lossy(ledger).into_owned());
        }
    }
    ledgers
}

async fn observe(duty: Duty, order: Order) -> Result<Output, String> {
    let order = serde_json::to_vec(&order).map_err(|error| error.to_string())?;
    let output = child::run(&["observe", duty.name()], &order, DUTY_TIMEOUT).await?;
    serde_json::from_slice(&output).map_err(|error| format!("invalid output: {error}"))
}

fn share_ledger((ledger_serial, ledger): (u64, Bytes)) -> Input {
    Input::Observed(Box::new(Observation { ledger, ledger_serial, ..Observation::default() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checks_are_outdated_while_the_next_run_hangs_or_after_it_has_failed() {
        let mut task = Task::new(Duty::Readiness);
        task.schedule.begin(Duration::ZERO);
        assert_eq!(task.outdated(CHECKS_OVERDUE), None);
        assert_eq!(task.outdated(CHECKS_OVERDUE * 2), Some("its checks hang"));

        task.schedule.end(DUTY_TIMEOUT, Duration::ZERO, None);
        task.has_failed = true;
        assert_eq!(task.outdated(DUTY_TIMEOUT), Some("its last checks could not be run"));
    }

    #[test]
    fn a_new_time_alone_is_no_news() {
        let reports = |json: &'static str| BTreeMap::from([(NodeId(1), Bytes::from(json))]);
        let old = reports(r#"{"checked_at":1}"#);

        assert!(!has_news(&old, &reports(r#"{"checked_at":31}"#)));
        assert!(has_news(&old, &reports(r#"{"checked_at":1,"outdated":"its checks hang"}"#)));
        assert!(has_news(&old, &BTreeMap::new()));
    }
}
