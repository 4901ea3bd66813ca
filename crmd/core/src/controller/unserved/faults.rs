//! The faults that keep a service from serving on a node, and since when each has been reported.
//!
//! Every member follows them from the delivered messages, including its own. A node that is cut off from the others
//! therefore does not compare its own present state with their past one.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::model::marks;
use crm_core::model::status::history::base;
use crm_core::scalar::condition::{self, Severity};

/// How long a service has to work before its earlier faults are forgotten.
pub const MEMORY: Duration = Duration::from_secs(10 * 60);

/// A kind of fault.
#[derive(Debug, PartialEq, Eq)]
pub struct Fault {
    /// The code of the condition that reports it.
    pub code: &'static str,
    /// If a standby reports it too: by how much the reports of two nodes about the same cause may differ in time. It
    /// must last that long, and the target of a move must have been free of it for as long.
    ///
    /// Any other fault shows only where the service runs, so a move is the only way to find out whether it is common.
    pub standby_lag: Option<Duration>,
    /// Whether a restart in place may end it.
    pub restart_helps: bool,
}

const fn of_program(code: &'static str) -> Fault {
    Fault { code, standby_lag: None, restart_helps: true }
}

const fn of_node(code: &'static str, lag_s: u64) -> Fault {
    Fault { code, standby_lag: Some(Duration::from_secs(lag_s)), restart_helps: false }
}

/// The lag of a director's conditions: one interval of its monitor, and the timeout of a health check.
const DIRECTOR_LAG_S: u64 = 16;

/// The conditions that are a fault when they are critical.
static CONDITIONS: [Fault; 7] = [
    of_program(condition::NO_ANSWER),
    of_program(condition::NO_GREETING),
    Fault { code: condition::VOLUME_STALLED, standby_lag: None, restart_helps: false },
    of_node(condition::NO_CARRIER, 3),
    of_node(condition::NO_REAL_SERVER, DIRECTOR_LAG_S),
    of_node(condition::FORWARDING_OFF, DIRECTOR_LAG_S),
    of_node(condition::TABLE_REFUSED, DIRECTOR_LAG_S),
];

/// A second failure of a monitor within [`MEMORY`]. The scheduler restarts the resource in any case.
pub static CRASHES: Fault = Fault { code: "crashes", standby_lag: None, restart_helps: false };

/// A client has found that a service does not serve on the node to which it was moved.
static FAILED_MOVE: Fault =
    Fault { code: marks::FAILED_MOVE, standby_lag: None, restart_helps: false };

/// The conditions of a copy of the data that is not current, or not fit to be promoted.
const UNFIT_COPY: [&str; 4] = [
    condition::RESYNC,
    condition::REPLICATION_FILTERED,
    condition::REPLICATION_DELAYED,
    condition::UNFIT_AS_PRIMARY,
];

impl Fault {
    pub fn named(code: &str) -> Option<&'static Fault> {
        CONDITIONS.iter().chain([&CRASHES, &FAILED_MOVE]).find(|fault| fault.code == code)
    }
}

/// A primitive, without an instance number, on a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub resource: String,
    pub node: String,
}

/// A fault that the rule has to act on.
#[derive(Clone, Debug)]
pub struct Complaint {
    pub place: Place,
    pub fault: &'static Fault,
    /// What is wrong, for the history.
    pub reason: String,
}

/// A condition that is a fault, or that keeps a node from being the target of a move.
#[derive(Clone, Debug)]
struct Report {
    /// Since when it has been critical, and its text then.
    critical: Option<(Duration, String)>,
    /// When it stops excluding its node, once it has ended.
    excludes_until: Option<Duration>,
}

/// The last failure of a monitor.
#[derive(Clone, Debug)]
struct Crash {
    at: Duration,
    /// The resource has been started since. Until then, further failures are the same crash.
    has_recovered: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// By place and code.
    reports: BTreeMap<(Place, String), Report>,
    crashes: BTreeMap<Place, Crash>,
    /// When each primitive last had a fault that has ended since.
    last_seen: BTreeMap<String, Duration>,
}

impl Faults {
    /// Replaces the conditions of a node. Returns whether any of interest has changed.
    pub fn on_troubles(&mut self, node: &str, troubles: &[Trouble], now: Duration) -> bool {
        let mut present = BTreeMap::new();
        for trouble in troubles {
            if let Trouble::Condition { resource, severity, code, text, .. } = trouble
                && (Fault::named(code).is_some() || UNFIT_COPY.contains(&code.as_str()))
            {
                let place = Place { resource: base(resource).into(), node: node.into() };
                let critical_text = (*severity == Severity::Critical).then_some(text);
                present.insert((place, code.clone()), critical_text);
            }
        }

        let mut has_changed = false;
        for (key, report) in self.reports.iter_mut().filter(|(key, _)| key.0.node == node) {
            let is_critical = present.get(key).is_some_and(Option::is_some);
            if !is_critical && report.critical.take().is_some() {
                self.last_seen.insert(key.0.resource.clone(), now);
                has_changed = true;
            }
            if !present.contains_key(key) && report.excludes_until.is_none() {
                let lag = Fault::named(&key.1).and_then(|fault| fault.standby_lag);
                report.excludes_until = Some(now + lag.unwrap_or(Duration::ZERO));
                has_changed = true;
            }
        }

        for (key, critical_text) in present {
            let report =
                self.reports.entry(key).or_insert(Report { critical: None, excludes_until: None });
            report.excludes_until = None;
            if let Some(text) = critical_text
                && report.critical.is_none()
            {
                report.critical = Some((now, text.clone()));
                has_changed = true;
            }
        }
        has_changed
    }

    /// Notes the failure of a monitor. Returns whether it is the second crash within [`MEMORY`].
    pub fn on_crash(&mut self, place: Place, now: Duration) -> bool {
        self.expire(now);
        self.last_seen.insert(place.resource.clone(), now);

        let earlier = self.crashes.insert(place, Crash { at: now, has_recovered: false });
        earlier.is_some_and(|crash| crash.has_recovered)
    }

    /// Notes a fault that has ended already.
    pub fn on_past_fault(&mut self, resource: &str, now: Duration) {
        self.last_seen.insert(resource.into(), now);
    }

    pub fn on_start(&mut self, place: &Place) {
        if let Some(crash) = self.crashes.get_mut(place) {
            crash.has_recovered = true;
        }
    }

    pub fn forget_crashes(&mut self, is_selected: impl Fn(&str, &str) -> bool) {
        self.crashes.retain(|place, _| !is_selected(&place.resource, &place.node));
    }

    /// Drops what is too old to matter.
    pub fn expire(&mut self, now: Duration) {
        self.reports.retain(|_, report| report.excludes_until.is_none_or(|until| now < until));
        self.crashes.retain(|_, crash| now < crash.at + MEMORY);
        self.last_seen.retain(|_, at| now < *at + MEMORY);
    }

    /// The critical conditions that are faults, each with the time from which the rule may act on it.
    pub fn complaints(&self) -> impl Iterator<Item = (Duration, Complaint)> {
        self.reports.iter().filter_map(|((place, code), report)| {
            let (since, reason) = report.critical.clone()?;
            let fault = Fault::named(code)?;
            let due = since + fault.standby_lag.unwrap_or(Duration::ZERO);
            Some((due, Complaint { place: place.clone(), fault, reason }))
        })
    }

    /// The places from which a service has to be kept away, each with the code of the reason.
    pub fn exclusions(&self) -> impl Iterator<Item = (&Place, &str)> {
        self.reports.keys().map(|(place, code)| (place, code.as_str()))
    }

    /// When a primitive last had a fault; `now` if it has one.
    pub fn last_seen(&self, resource: &str, now: Duration) -> Option<Duration> {
        let mut own = self.reports.iter().filter(|(key, _)| key.0.resource == resource);
        if own.any(|(_, report)| report.critical.is_some()) {
            return Some(now);
        }
        self.last_seen.get(resource).copied()
    }

    /// When time alone next changes the complaints that are due, or the exclusions.
    pub fn next_change(&self, now: Duration) -> Option<Duration> {
        let due = self.complaints().map(|(due, _)| due);
        let ends = self.reports.values().filter_map(|report| report.excludes_until);
        due.chain(ends).filter(|at| *at > now).min()
    }
}
