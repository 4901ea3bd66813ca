//! What goes into the controller, and what comes out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use crm_api::proto;
use crm_core::cib::{Element, Version};
use crm_core::transition::Graph;
use crm_lrm::operation::{Operation, OperationResult};
use crm_lrm::secrets::Secret;
use crm_messaging::config::{ClusterConf, NodeConf};
use crm_messaging::group::{ListId, NodeId, View};
use crm_messaging::proto::peer::{Agent, Finding, Inquiry, Step};

use super::replica::LogEntry;
use crate::replication::{Era, Mark};
use crate::revisions::Past;

/// The time, on both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Since the daemon started; never jumps. All intervals are measured by it.
    pub mono: Duration,
    /// Milliseconds of the epoch; for records and date rules only.
    pub wall_ms: u64,
}

/// Names a request between the server and the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// What a local client wants.
#[derive(Clone, Debug)]
pub enum Request {
    /// The document or a section of it.
    QueryCib {
        /// Empty: all.
        section: String,
    },
    /// Change the configuration.
    Commit(Box<proto::CommitRequest>),
    /// Tell of past commits.
    Past,
    /// Change a node attribute.
    UpdateAttribute(proto::AttributeUpdate),
    /// Change a ticket.
    UpdateTicket(proto::TicketUpdate),
    /// Set or delete a parameter that is kept out of the configuration.
    UpdateSecret(proto::SecretUpdate),
    /// Read node attributes.
    QueryAttributes(proto::AttributeQuery),
    /// Forget history and failures.
    Cleanup(proto::CleanupRequest),
    /// Record a failure.
    Fail(proto::FailRequest),
    /// Fence a node, or confirm that it is off.
    Fence(proto::FenceRequest),
    /// Show a file of some members.
    ReadFile(proto::FileQuery),
    /// Write a configuration file on members, for the named user.
    GiveFile(proto::FileGift, String),
    /// Run a command on members, for the named user.
    RunCommand(proto::CommandRequest, String),
    /// Read cluster.conf again, everywhere.
    Reload(proto::ReloadRequest),
    /// Another node list, as the text of a cluster.conf.
    ChangeNodes(String),
    /// The state now.
    State,
    /// The state when idle.
    WaitIdle,
}

/// The watchdog of this node, as its guardian reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watchdog {
    /// Its time-out; none: it is not armed.
    pub armed: Option<Duration>,
    /// Why it is not, or what else keeps this node from being fenced by itself; empty if nothing does.
    pub trouble: String,
}

/// One thing that has happened.
#[derive(Debug)]
pub enum Input {
    /// The ring has a new membership.
    View(View),
    /// The ring delivered a message.
    Message {
        /// Its sender.
        from: NodeId,
        /// Its content.
        data: Bytes,
    },
    /// The ring ends: what comes until the next view lacks messages that others may have had.
    Gap,
    /// An agent ended.
    Operation(Box<OperationResult>),
    /// A local client wants something.
    Client {
        /// Names the request in the reply.
        id: RequestId,
        /// What.
        request: Request,
    },
    /// The disk has everything up to here, or failed.
    Stored(Result<Durable, String>),
    /// The scheduler has run.
    Planned(Planned),
    /// A fencing device has answered.
    FenceDone {
        /// The job of the order.
        job: u64,
        /// The device.
        device: String,
        /// What it said.
        verdict: FenceVerdict,
    },
    /// What was to be looked up on this machine has been found.
    Found(Box<Finding>),
    /// The guardian has said how the watchdog of this node is.
    Watchdog(Watchdog),
    /// How busy this machine is.
    Load {
        /// Of all its cores.
        percent: u32,
        /// How many it has.
        cores: u32,
    },
    /// Nobody can act by an older node list than this any more, and cluster.conf has it.
    Counts(ListId),
    /// Another member's cluster.conf has a newer node list, which counts: this node was away.
    News(Box<ClusterConf>),
    /// SIGTERM, or a client's request to stop.
    Stop,
    /// A client's request to end and come back; services go on.
    Restart {
        /// After this time the node counts as lost.
        within: Duration,
    },
    /// Time has passed.
    Tick,
}

/// What is on the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Durable {
    /// The era of the copy.
    pub era: Era,
    /// Its newest commit.
    pub version: Version,
    /// Nodes that are away for an announced restart.
    pub away: BTreeSet<NodeId>,
    /// The stamp of the newest ticket change. All revocations up to it are on the disk.
    pub ticket_stamp: u64,
}

/// A plan.
#[derive(Debug)]
pub struct Planned {
    /// Of the [`Effect::Plan`] it answers.
    pub generation: u64,
    /// What to do; none if the scheduler failed.
    pub graph: Result<Graph, String>,
}

/// Why a transition's input is kept; the names are those of Pacemaker's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Series {
    /// `pe-input`: there was something to do.
    Input,
    /// `pe-warn`: a node had to be fenced.
    Warn,
    /// `pe-error`: no plan could be made.
    Error,
}

impl Series {
    /// Every one.
    pub const ALL: [Series; 3] = [Series::Input, Series::Warn, Series::Error];

    /// What the names of its inputs begin with.
    pub fn prefix(self) -> &'static str {
        match self {
            Series::Input => "pe-input",
            Series::Warn => "pe-warn",
            Series::Error => "pe-error",
        }
    }

    /// The name of an input.
    pub fn name(self, number: u64) -> String {
        format!("{}-{number}", self.prefix())
    }

    /// Series and number of an input of this name.
    pub fn parse(name: &str) -> Option<(Series, u64)> {
        let (prefix, number) = name.rsplit_once('-')?;
        let series = Series::ALL.into_iter().find(|s| s.prefix() == prefix)?;
        let plain = !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
        Some((series, number.parse().ok().filter(|_| plain)?))
    }
}

/// What came of asking a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FenceVerdict {
    /// The device says that it is done (R3: nothing else counts).
    Done,
    /// It failed or said nothing in time.
    Failed(String),
    /// It does not know the target.
    NotMine,
}

/// A device to be run on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FenceTask {
    /// Names the task in its outcome.
    pub job: u64,
    /// The resource that configures the device.
    pub device: String,
    /// Its agent, without the class.
    pub kind: String,
    /// Its parameters.
    pub params: BTreeMap<String, String>,
    /// The node that is fenced.
    pub target: String,
    /// That is this node.
    pub own: bool,
    /// `off`, `on` or `reboot`.
    pub action: String,
    /// Ask the device for its hosts first.
    pub check: bool,
    /// Before anything is done.
    pub delay: Duration,
    /// For the whole.
    pub timeout: Duration,
}

/// What a resource that runs was started with: enough to stop it without anybody's help.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Service {
    /// Its agent; none if an earlier daemon has not kept it.
    pub agent: Option<Agent>,
    /// The agent's parameters, none of the cluster's.
    pub parameters: BTreeMap<String, String>,
    /// The meta attributes that describe its clone, as the agent gets them.
    pub meta: BTreeMap<String, String>,
    /// It is promoted, or may be.
    pub promoted: bool,
}

/// A file that an earlier daemon has saved with [`Effect::Save`] since the machine booted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// Its content.
    pub text: String,
    /// The time since it was written.
    pub age: Duration,
}

/// What can change while the cluster runs: its nodes, and its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Its number.
    pub id: ListId,
    /// Every node.
    pub nodes: Vec<NodeConf>,
    /// The cluster's name.
    pub name: String,
    /// Its first name, which stays in the keys.
    pub founded_as: String,
}

/// The `CRM_alert_*` variables of one event, without their prefix.
pub type AlertNews = BTreeMap<&'static str, String>;

/// One thing to do.
#[derive(Debug)]
pub enum Effect {
    /// To every member, in order.
    Send(Bytes),
    /// Run an agent.
    Execute(Box<Operation>),
    /// End a recurring operation.
    Cancel {
        /// The resource.
        resource: String,
        /// The operation.
        action: String,
        /// Its interval.
        interval: Duration,
    },
    /// End all recurring operations of a resource: its history is forgotten.
    CancelAll {
        /// The resource.
        resource: String,
    },
    /// Kill every agent that works but those that stop something: this node has lost its quorum.
    EndStarts,
    /// Run a fencing device.
    Fence(FenceTask),
    /// Look something up on this machine, or read cluster.conf again.
    LookUp {
        /// The member that asks.
        to: NodeId,
        /// What.
        inquiry: Inquiry,
    },
    /// The cluster has another node list: tell the ring, and write it to cluster.conf when it counts.
    SetNodes(Box<Listing>),
    /// A node is known to be off: the ring need not wait for it.
    DeclareDead(NodeId),
    /// An operator has confirmed that all missing nodes are off: the ring no longer waits for them (`wait_for_all`).
    StopWaiting,
    /// Record this where the next daemon finds it, until the machine reboots.
    RecordRun(super::LastRun),
    /// Write a secret to the disk, or remove it.
    KeepSecret(Secret),
    /// Write what a resource runs with where the next daemon finds it, or that it does not run.
    KeepRunning {
        /// The resource.
        resource: String,
        /// With what; none if it does not run.
        service: Option<Service>,
    },
    /// Write or remove a file for the supervisor and the next daemon. It does not outlive a reboot.
    Save {
        /// The name of the file.
        name: &'static str,
        /// Its content; none removes it.
        text: Option<String>,
    },
    /// Tell the guardian what becomes of what runs here should this daemon end or hang.
    Guard(crate::watch::Instruction),
    /// Append a commit to the log.
    Store(Box<LogEntry>),
    /// Write the whole configuration, as the replica has it: it was taken from another member.
    Snapshot,
    /// Write that an era has begun with the configuration that is on the disk, which has this version.
    Mark(Mark, Version),
    /// Run the scheduler.
    Plan {
        /// Comes back with the plan.
        generation: u64,
        /// On this document.
        cib: Element,
        /// At this time, in seconds of the epoch.
        now_s: u64,
    },
    /// Answer a client.
    Reply(RequestId, Reply),
    /// Something that people may want to see.
    Event {
        /// membership, quorum, dc, transition, operation, fencing, commit, attribute
        kind: &'static str,
        /// The node concerned.
        node: String,
        /// The resource concerned.
        resource: String,
        /// One line.
        text: String,
        /// It tells of a failure.
        failed: bool,
        /// The step of a transition that it tells of.
        step: Option<Box<Step>>,
    },
    /// Keep the document that a plan was made from.
    KeepInput {
        /// Of the plan.
        generation: u64,
        /// Why it is kept.
        series: Series,
        /// The number of the transition.
        number: u64,
    },
    /// Something that alert agents may want to hear.
    Alert(AlertNews),
    /// Something that goes to the log only.
    Warn(String),
    /// Leave the ring and end: everything has been handed over.
    Leave,
    /// End at once: nothing has been handed over, and the others are to notice.
    GiveUp {
        /// In words.
        reason: String,
        /// Restart the machine, too.
        reboot: bool,
    },
}

/// Why a client is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Made from an older configuration.
    Stale,
    /// Not now: no quorum, joining, no coordinator, disk broken.
    NotNow,
    /// It is not known whether it was done.
    Unknown,
    /// Not a thing that can be done.
    Invalid,
    /// No such node or resource.
    NotFound,
}

/// An answer to a client.
#[derive(Clone, Debug)]
pub enum Reply {
    /// The document, for `QueryCib`.
    Cib {
        /// A section of it.
        cib: Element,
        /// Its version.
        version: Version,
        /// Whether the partition has quorum.
        quorate: bool,
    },
    /// The version after a commit.
    Committed(Version),
    /// Past commits.
    Past(Box<Past>),
    /// Done, nothing to tell.
    Done,
    /// Attributes.
    Attributes(Vec<proto::Attribute>),
    /// What was cleaned.
    Cleaned(Vec<String>),
    /// How fencing ended.
    Fence(proto::FenceReply),
    /// The state.
    State(Box<proto::StateReply>),
    /// A file as members have it.
    Files(Vec<proto::FileCopy>),
    /// What came of reading cluster.conf again.
    Reloaded(Vec<proto::NodeReload>),
    /// No.
    Refused(Refusal, String),
}
