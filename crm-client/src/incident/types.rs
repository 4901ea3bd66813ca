//! What the analysis finds. These types are also the JSON of `crm incident` and of the API.
//!
//! Times are milliseconds of the epoch, on the clock of the node that was asked.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A first cause, with everything that has followed from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    /// Eight hexadecimal digits, the same on all nodes. Any unique prefix selects the incident.
    pub id: String,
    /// Other IDs that select it. Each side of a partition has its own until their histories are merged.
    pub aliases: Vec<String>,
    /// How serious it is.
    pub class: Class,
    /// When its first cause was recorded.
    pub began_ms: u64,
    /// When the cluster had finished its reaction; none while an outage lasts.
    pub ended_ms: Option<u64>,
    /// The first cause, in one line.
    pub title: String,
    /// The effect on services, in one line.
    pub impact: String,
    /// The first cause.
    pub cause: Cause,
    /// The observations from which the cause is concluded.
    pub evidence: Vec<String>,
    /// What the cluster did, oldest first.
    pub steps: Vec<Step>,
    /// When services were down or ran twice, the longest first.
    pub outages: Vec<Outage>,
    /// Where services were started or promoted.
    pub placements: Vec<Placement>,
    /// The current problems of its nodes and resources, with their remedies. Empty in a list.
    pub to_do: Vec<String>,
    /// What would have prevented or shortened it.
    pub advice: Vec<String>,
    /// What is not known, and what would tell.
    pub unknown: Vec<String>,
    /// The nodes that have failed in it.
    pub nodes: Vec<String>,
    /// The primitives that it has affected, without instance numbers, and their services.
    pub resources: Vec<String>,
    /// It comes from the index of the archive, and its details have not been fetched.
    #[serde(skip)]
    pub(super) is_summary: bool,
}

/// How serious an incident is.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "IncidentClass")]
pub enum Class {
    /// A short silence of a node or a service, a degraded resource, or the end of a daemon that has disturbed nothing.
    Minor,
    /// An administrator's action has interrupted a service, or fenced a node.
    Planned,
    /// A node, a resource or a disk has failed.
    Failure,
}

/// The first cause of an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[schemars(rename = "IncidentCause")]
pub enum Cause {
    /// An operation of a resource has failed.
    OperationFailed {
        /// Where it ran.
        node: String,
        /// The primitive.
        resource: String,
        /// For example `monitor`.
        action: String,
        /// The interval of a recurring operation, otherwise 0.
        interval_ms: u64,
        /// The agent's exit code.
        exit_code: Option<i32>,
        /// It was ended by its timeout.
        timed_out: bool,
        /// The agent's exit reason.
        reason: String,
        /// The last lines of the agent's output, or of its unit's journal.
        output: Vec<String>,
    },
    /// The configuration was changed.
    Commit {
        /// Where the command ran.
        node: String,
        /// Who ran it.
        author: String,
        /// The command.
        command: String,
        /// The author's reason.
        reason: String,
        /// The resulting revision.
        revision: String,
    },
    /// The cluster was stopped on a node.
    CleanStop {
        /// That node.
        node: String,
    },
    /// A daemon has announced its restart.
    Restart {
        /// Its node.
        node: String,
    },
    /// A client has asked for a fencing.
    RequestedFencing {
        /// The target.
        node: String,
        /// The client.
        author: String,
    },
    /// A daemon could not write to its disk.
    DiskFailed {
        /// Its node.
        node: String,
        /// The error.
        reason: String,
    },
    /// A daemon was killed or has panicked, and its machine kept running.
    DaemonCrash {
        /// Its node.
        node: String,
    },
    /// A daemon has exited because of an error, such as the loss of its connection to Corosync.
    DaemonExit {
        /// Its node.
        node: String,
        /// The error.
        reason: String,
    },
    /// A daemon hung, and its machine kept running.
    DaemonHang {
        /// Its node.
        node: String,
    },
    /// Contact with nodes was lost.
    NodeLost {
        /// The first of `nodes`.
        node: String,
        /// The lost nodes. In a partition, the side without quorum, or else the side that was fenced.
        nodes: Vec<String>,
        /// The nodes that are known to have lost contact with them.
        others: Vec<String>,
        /// What has happened to them.
        how: Loss,
        /// What a fence device reported before the node was fenced.
        had_power: Option<bool>,
    },
    /// A node was silent for less than the failure timeout.
    Silence {
        /// That node.
        node: String,
        /// For how long.
        duration_ms: u64,
        /// What has happened to it.
        how: Loss,
    },
    /// Quorum was lost although no node was, for example with the quorum device.
    QuorumLost,
    /// A resource was found active on several nodes.
    MultiplyActive {
        /// That resource.
        resource: String,
    },
    /// A node has joined, and services have moved to it.
    NodeJoined {
        /// That node.
        node: String,
    },
    /// A transient node attribute has changed.
    Attribute {
        /// Its node.
        node: String,
        /// Its name.
        name: String,
    },
    /// Failures or operation history were erased.
    Cleanup {
        /// Empty for all resources.
        resource: String,
    },
    /// An agent has reported a condition, or a service was down without a failed operation.
    Condition {
        /// Where; empty if it concerns a whole service.
        node: String,
        /// The primitive or the service.
        resource: String,
        /// What was wrong.
        reason: String,
    },
    /// A ticket has changed.
    Ticket,
    /// The history does not contain the cause.
    Unknown,
}

/// What has happened to a node that was lost or silent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "NodeLoss")]
pub enum Loss {
    /// There is not enough evidence.
    Unknown,
    /// A fence device found it off before it was fenced.
    PoweredOff,
    /// It booted again without an orderly stop, and not because it was fenced.
    Crashed,
    /// The whole machine did not run for a while.
    Paused,
    /// It had power, but nothing ran there until it was fenced: it was paused, or its kernel hung.
    Frozen,
    /// It kept running, but could not reach any of the other nodes, which stayed together.
    CutOff,
    /// Both sides kept running. Several nodes were lost, or only one remained.
    Partitioned,
}

/// Something that has happened during an incident. Similar operations are one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IncidentStep")]
pub struct Step {
    /// When it was complete.
    pub time_ms: u64,
    /// One line.
    pub text: String,
    /// It reports a failure.
    pub failed: bool,
    /// The last lines of the output of a failed operation.
    pub output: Vec<String>,
}

/// The limits of a time that is not known exactly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TimeBounds")]
pub struct Bounds {
    /// Not before this time.
    pub earliest_ms: u64,
    /// Not after this time.
    pub latest_ms: u64,
}

/// A period in which a service, which is a top-level resource, was down, ran twice, or cannot be accounted for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceOutage")]
pub struct Outage {
    /// The primitive, group, clone or bundle.
    pub service: String,
    /// Which of these.
    pub kind: OutageKind,
    /// When it began.
    pub began: Bounds,
    /// When it ended; none if it has not.
    pub ended: Option<Bounds>,
    /// The lower bound of its duration, so far.
    pub at_least_ms: u64,
    /// The upper bound of its duration, so far.
    pub at_most_ms: u64,
    /// The parts of `at_most_ms`. All are 0 if the service ran twice.
    pub phases: Phases,
    /// Where the service ran before. If it ran twice: on which nodes.
    pub from: Vec<String>,
    /// Where it ran afterwards.
    pub to: Vec<String>,
}

/// What was wrong with a service.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum OutageKind {
    /// It was active, or promoted, on more nodes than it may be.
    RanTwice,
    /// A member of a group did not run, a clone had no instance, or a promotable clone had no promoted one.
    Down,
    /// Its semi-synchronous primary had lost the last replica, so commits may have waited. The lower bound is 0, and the
    /// upper bound counts as downtime.
    WritesBlocked,
    /// It was stopped on purpose, or removed, and no recovery was due. This is planned downtime.
    Disabled,
    /// Nothing shows whether it served: its node's disk had failed, no running node had seen its node, or the history has a
    /// gap. This is no downtime, and does not count as observed.
    Unknown,
}

/// How the time of an outage was spent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OutagePhases")]
pub struct Phases {
    /// Until the cluster noticed the failure.
    pub detection_ms: u64,
    /// Until a fencing was confirmed.
    pub fencing_ms: u64,
    /// Until a lease expired.
    pub lease_ms: u64,
    /// Stopping and demoting.
    pub stop_ms: u64,
    /// Starting and promoting, including attempts that failed.
    pub start_ms: u64,
    /// Nothing was under way, for example because there was no quorum or no eligible node.
    pub waiting_ms: u64,
}

/// The node that the scheduler has chosen for a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IncidentPlacement")]
pub struct Placement {
    /// The service.
    pub service: String,
    /// Its primitive that was started or promoted first.
    pub resource: String,
    /// The chosen node.
    pub node: String,
    /// It was promoted there.
    pub promoted: bool,
    /// The number of the transition.
    pub transition: u64,
    /// The name of its input.
    pub input: String,
    /// The coordinator that has stored the input.
    pub coordinator: String,
    /// The scheduler's explanation. None in a list, and if the input is unavailable.
    pub why: Option<String>,
}

/// The history of one service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ServicePeriods {
    /// The primitive, group, clone or bundle.
    pub service: String,
    /// Consecutive, oldest first. There is none before its first start.
    pub periods: Vec<Period>,
}

/// A time in which the state of a service did not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ServicePeriod")]
pub struct Period {
    /// That state.
    pub state: PeriodState,
    /// Its beginning.
    pub from_ms: u64,
    /// Its end, or the time of the analysis.
    pub to_ms: u64,
    /// False between the bounds of an outage, where the service may still, or already, have been up.
    pub is_certain: bool,
    /// Where it was up or ran twice. Empty if that is no longer known.
    pub nodes: Vec<String>,
}

/// The state of a service during a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ServicePeriodState")]
pub enum PeriodState {
    /// All of its parts worked.
    Up,
    /// It was down although it was meant to run, or may have blocked writes. This is unplanned downtime.
    Down,
    /// It was down because an administrator had stopped, restarted or moved it. This is planned downtime.
    Stopped,
    /// It was active, or promoted, on more nodes than it may be.
    RanTwice,
    /// No daemon ran, the service was not monitored, or the evidence is missing.
    Unknown,
}

/// The availability of all services over a period.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Availability {
    /// The beginning of the period.
    pub from_ms: u64,
    /// Its end.
    pub to_ms: u64,
    /// The part of it that the history covers.
    pub observed_ms: u64,
    /// By name.
    pub services: Vec<ServiceAvailability>,
}

/// The availability of one service. Downtime is the upper bound.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct ServiceAvailability {
    /// The service.
    pub service: String,
    /// The observed part of the period, since the first start of the service.
    pub observed_ms: u64,
    /// The number of unplanned outages.
    pub outages: u64,
    /// The number of planned outages.
    pub planned_outages: u64,
    /// The downtime after failures.
    pub unplanned_ms: u64,
    /// The downtime after an administrator's actions.
    pub planned_ms: u64,
    /// How long it ran twice.
    pub ran_twice_ms: u64,
    /// The mean duration of the unplanned outages that have ended.
    pub mean_recovery_ms: Option<u64>,
    /// The part of `observed_ms` without unplanned downtime, from 0 to 1; none if nothing was observed.
    pub ratio: Option<f64>,
}
