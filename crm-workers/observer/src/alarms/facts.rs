//! What is worth a message, and how long it must have lasted.

use std::collections::BTreeMap;

use crm_client::problems::{Code, Problem, Severity};
use crm_client::service::LASTING_S;
use crm_core::model::status::history::base;
use serde::{Deserialize, Serialize};

use super::causes::{Cause, Role, Subject};
use super::view::View;

/// A shorter state is part of routine work, as when a replica connects or a disk is frozen for a snapshot.
pub const WARNING_S: i64 = 30;
/// The same for redundancy that the cluster is restoring.
const RESTORING_S: i64 = 300;
/// The same for work that is known to be planned or to progress: a reboot in standby, a roll or a resynchronization.
const PLANNED_S: i64 = 1800;
/// An open alarm is updated after this time if a node's absence blocks the recovery.
const BLOCKED_S: i64 = 5;

/// One statement of a message. An alarm is updated when a new one has lasted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fact {
    /// The service is down.
    Down(String),
    /// The service, which was reported as down, is up.
    UpAgain(String),
    /// The name of a code or a condition, a subject, and a count of the equal findings before it.
    Finding(String, String, usize),
    /// A person has to act on a finding with a code of this name.
    NeedsPerson(String),
    /// The findings have disappeared, but not through a repair.
    Unobserved,
    /// Everything is seen to be right.
    Right,
    /// The cluster has also nothing left to do, and no service is down.
    Settled,
}

/// A fact that is true now.
pub struct Current {
    pub fact: Fact,
    /// After how many seconds it is worth a message; none if it only accompanies others.
    pub hold_s: Option<i64>,
}

/// What the cluster does about a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// It makes sure that a lost node runs nothing.
    Fencing,
    /// It starts or promotes resources, or a node joins.
    Recovering,
    /// An agent reports the progress of a repair.
    Repairing,
    /// It cannot bring the services back without a person.
    Blocked,
    /// The services run, and the rest needs a person.
    None,
}

impl Activity {
    pub fn of(cause: &Cause, view: &View) -> Activity {
        let has = |code| cause.findings.iter().any(|finding| finding.code == code);
        let is_stuck = cause.with_role(Role::Interruption).any(|finding| {
            finding.severity == Severity::Critical && finding.code != Code::ServiceDown
        });
        let is_down = !cause.down.is_empty();

        match () {
            () if has(Code::FencingUnconfirmed) || has(Code::FencingFailed) => Activity::Blocked,
            () if has(Code::NoQuorum) => Activity::Blocked,
            () if has(Code::NodeUnclean) => Activity::Fencing,
            () if is_down && !view.is_idle => Activity::Recovering,
            () if is_down && has(Code::ResourceStarting) && !is_stuck => Activity::Recovering,
            () if is_down => Activity::Blocked,
            () if has(Code::NodeJoining) => Activity::Recovering,
            () if is_repairing(cause) => Activity::Repairing,
            () => Activity::None,
        }
    }

    /// Whether waiting is right.
    pub fn is_under_way(self) -> bool {
        matches!(self, Activity::Fencing | Activity::Recovering | Activity::Repairing)
    }
}

fn has_progress(finding: &Problem) -> bool {
    finding.condition.as_ref().is_some_and(|condition| condition.progress.is_some())
}

/// The other end of a resynchronization reports it too, perhaps without a figure.
fn is_repairing(cause: &Cause) -> bool {
    let faults = || cause.with_role(Role::Fault);
    faults().any(has_progress) && faults().all(|finding| finding.condition.is_some())
}

fn is_planned(subject: &Subject, cause: &Cause, view: &View) -> bool {
    match subject {
        Subject::Node(name) => {
            let node = view.nodes.get(name);
            view.is_quorate && node.is_some_and(|node| node.is_held && !node.has_failed)
        }
        _ => {
            is_repairing(cause)
                || cause.findings.iter().all(|own| own.code == Code::CommandUnfinished)
        }
    }
}

/// The facts of a cause that has findings.
pub fn of(subject: &Subject, cause: &Cause, view: &View, is_open: bool) -> Vec<Current> {
    let mut all = Vec::new();
    for service in &cause.down {
        all.push(Current { fact: Fact::Down(service.clone()), hold_s: Some(LASTING_S) });
    }

    let is_planned = is_planned(subject, cause, view);
    let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for finding in &cause.findings {
        let name = base(finding.subject.as_deref().unwrap_or_default());
        let code = finding.condition.as_ref().map_or(finding.code.as_str(), |own| &own.code);

        let count = counts.entry((code, name)).or_default();
        let fact = Fact::Finding(code.into(), name.into(), *count);
        // Both ends of a replication report one fault.
        *count += usize::from(finding.condition.is_none());

        let hold_s = hold_of(finding, view, is_open);
        all.push(Current {
            fact,
            hold_s: hold_s.map(|own| if is_planned { PLANNED_S } else { own }),
        });
    }

    let activity = Activity::of(cause, view);
    if let Some(first) = cause.findings.first().filter(|_| !activity.is_under_way()) {
        let hold_s = match activity {
            _ if first.severity == Severity::Critical && first.code.is_about_membership() => {
                BLOCKED_S
            }
            // A replica may get its promotion score only with its next monitor.
            Activity::Blocked => WARNING_S,
            _ => LASTING_S,
        };
        let fact = Fact::NeedsPerson(first.code.as_str().into());
        all.push(Current { fact, hold_s: is_open.then_some(hold_s) });
    }
    all
}

/// Only a further fault updates an open alarm. The other findings are consequences, or stages of a node's absence.
fn hold_of(finding: &Problem, view: &View, is_open: bool) -> Option<i64> {
    match Role::of(finding.code) {
        // It only explains an outage.
        _ if finding.severity == Severity::Notice => None,
        Role::Fault if finding.cause.is_none() => Some(WARNING_S),
        _ if is_open => None,
        Role::FailedOperation => None,
        Role::Interruption => Some(LASTING_S),
        Role::Exposure if !view.is_idle => Some(RESTORING_S),
        Role::Absence | Role::Fault | Role::Exposure | Role::Restriction => Some(WARNING_S),
    }
}

/// Finds the earliest time at which something will have lasted.
pub struct Timer {
    now: i64,
    next: Option<i64>,
}

impl Timer {
    pub fn new(now: i64) -> Timer {
        Timer { now, next: None }
    }

    pub fn has_lasted(&mut self, since: i64, length: i64) -> bool {
        let left = since.saturating_add(length).saturating_sub(self.now);
        if left > 0 {
            self.next = Some(self.next.map_or(left, |next| next.min(left)));
        }
        left <= 0
    }

    pub fn next(&self) -> Option<i64> {
        self.next
    }
}
