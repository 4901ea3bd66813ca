//! Which first causes are right for a fault. `docs/design/lab.md` has the same rules as a table.

use std::fmt;

use super::answer::{Cause, Incident};
use super::fault::{Injected, Kind};

/// From best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grade {
    Right,
    /// True, but not the injected cause.
    Unknown,
    /// One fault is reported as several incidents.
    Split,
    Missing,
    /// A cause that was not injected.
    Wrong,
}

impl Grade {
    pub const ALL: [Grade; 5] =
        [Grade::Right, Grade::Unknown, Grade::Split, Grade::Missing, Grade::Wrong];
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Grade::Right => "right",
            Grade::Unknown => "unknown",
            Grade::Split => "split",
            Grade::Missing => "missing",
            Grade::Wrong => "wrong",
        })
    }
}

/// What else the lab has done or seen during a fault.
#[derive(Clone, Debug, Default)]
pub struct Circumstances {
    /// When the repair began, in milliseconds of the epoch.
    pub repair_ms: u64,
    /// The nodes that were powered off and on.
    pub rebooted: Vec<String>,
    /// No stand-in changed its role.
    pub is_unchanged: bool,
    /// This machine stalled, which the daemons rightly report as a silence.
    pub has_stalled: bool,
}

/// Grades the incidents that have begun since a fault.
pub fn grade(fault: &Injected, around: &Circumstances, incidents: &[Incident]) -> Grade {
    let own = incidents.iter().filter(|incident| !is_side_effect(fault, around, incident));
    let grades = Vec::from_iter(own.map(|incident| grade_cause(fault, &incident.cause)));
    match grades[..] {
        _ if grades.contains(&Grade::Wrong) => Grade::Wrong,
        // Constraints can leave a resource no other place.
        [] if fault.kind == Kind::Move && around.is_unchanged => Grade::Right,
        [] => Grade::Missing,
        [only] => only,
        _ => Grade::Split,
    }
}

/// Whether an incident has a true cause other than the first one.
fn is_side_effect(fault: &Injected, around: &Circumstances, incident: &Incident) -> bool {
    let cause = &incident.cause;
    let is_after_repair = incident.began_ms >= around.repair_ms;
    match &*cause.kind {
        "node-joined" => {
            around.rebooted.contains(&cause.node)
                || fault.side.contains(&cause.node)
                    && fault.kind != Kind::Move
                    && !fault.kind.is_failure()
        }
        "cleanup" => {
            is_after_repair
                && fault.kind.is_failure()
                && fault.resource.as_ref() == Some(&cause.resource)
        }
        "commit" => {
            is_after_repair && fault.kind == Kind::Move && is_command(fault, cause, "--clear")
        }
        "operation-failed" => {
            let action = fault.kind.failed_recovery();
            action.is_some_and(|action| is_operation(fault, cause, &action.name()))
        }
        "silence" => around.has_stalled && grade_cause(fault, cause) == Grade::Wrong,
        _ => false,
    }
}

fn is_operation(fault: &Injected, cause: &Cause, action: &str) -> bool {
    cause.node == fault.node
        && fault.resource.as_ref() == Some(&cause.resource)
        && cause.action == action
}

fn is_command(fault: &Injected, cause: &Cause, option: &str) -> bool {
    let has = |wanted: &str| cause.command.split_whitespace().any(|word| word == wanted);
    has(option) && fault.resource.as_deref().is_some_and(has)
}

fn grade_cause(fault: &Injected, cause: &Cause) -> Grade {
    let is_here = cause.node == fault.node;
    let is_right = match (fault.kind, &*cause.kind) {
        (_, "unknown") => return Grade::Unknown,
        (_, "node-lost" | "silence") => return grade_loss(fault, cause),
        (Kind::KillDaemon, "daemon-crash")
        | (Kind::HangDaemon, "daemon-hang")
        | (Kind::RestartDaemon, "restart")
        | (Kind::CleanStop, "clean-stop")
        | (Kind::Fence, "requested-fencing")
        | (Kind::FullDisk, "disk-failed") => is_here,
        (Kind::Move, "commit") => is_here && is_command(fault, cause, "--move"),
        (kind, "operation-failed") => kind.is_failure() && is_operation(fault, cause, "monitor"),
        _ => false,
    };
    if is_right { Grade::Right } else { Grade::Wrong }
}

fn grade_loss(fault: &Injected, cause: &Cause) -> Grade {
    let named = cause.named();
    // A silence names only one node.
    let names = |side: &[String]| match &*cause.kind {
        "silence" => side.contains(&cause.node),
        _ => named == side,
    };
    let is_network = matches!(fault.kind, Kind::Cable | Kind::Partition);
    // Each of two equal halves has lost the other.
    let is_mirrored = is_network && fault.side.len() == fault.rest.len() && names(&fault.rest);
    let is_off = cause.had_power == Some(false);
    if !names(&fault.side) && !is_mirrored || is_off && fault.kind != Kind::Crash {
        return Grade::Wrong;
    }
    match (fault.kind, &*cause.how) {
        (Kind::Cable, "cut-off" | "partitioned") if is_mirrored => Grade::Unknown,
        (Kind::Crash, "powered-off" | "crashed")
        | (Kind::Cable | Kind::Partition, "cut-off" | "partitioned")
        | (Kind::Pause, "paused") => Grade::Right,
        (kind, "unknown") if kind.has_length() || kind == Kind::KillDaemon => Grade::Unknown,
        _ => Grade::Wrong,
    }
}
