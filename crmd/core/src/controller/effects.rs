//! The controller's inputs and effects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use crm_api::proto;
use crm_api::trouble::Trouble;
use crm_core::cib::{Element, Version};
use crm_core::model::status::holds::Lease;
use crm_core::model::status::{self, NodeState, ticket_changes};
use crm_core::transition::Graph;
use crm_lrm::fencing::Switching;
use crm_lrm::operation::{Implementation, Operation, OperationResult};
use crm_lrm::secrets::Secret;
use crm_lrm::{FenceDevice, PowerStatus};
use crm_messaging::config::{ClusterConf, NodeConf};
use crm_messaging::group::{ListId, NodeId, Silence, Takeover, View};
use crm_messaging::proto::peer::{Agent, Finding, Inquiry};
use crm_remote::link;

use super::cib::calls;
use super::cib::replica::LogEntry;
use super::fencing::FenceState;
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

/// Identifies a client's request between the server and the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// A request of a local client.
#[derive(Clone, Debug)]
pub enum Request {
    /// The document or a section of it.
    QueryCib {
        /// The name of the section; empty for the whole document.
        section: String,
    },
    /// Change the configuration.
    Commit(Box<proto::CommitRequest>),
    /// List past commits.
    Past,
    /// Change a node attribute.
    UpdateAttribute(proto::AttributeUpdate),
    /// Change a ticket.
    UpdateTicket(proto::TicketUpdate),
    /// Set or delete a parameter that is kept out of the configuration.
    UpdateSecret(proto::SecretUpdate),
    /// Read node attributes.
    QueryAttributes(proto::AttributeQuery),
    /// Erase operation history and failures.
    Cleanup(proto::CleanupRequest),
    /// Record a failure.
    Fail(proto::FailRequest),
    /// Fence a node, or confirm that it is off.
    Fence(proto::FenceRequest),
    /// Show a file of some members.
    ReadFile(proto::FileQuery),
    /// What the members' observers have found.
    Observations,
    /// Query members about their machines. The fields are the topic, the members (empty for all), and the user.
    QueryNodes(Box<crm_api::topic::Topic>, Vec<String>, String),
    /// Write a configuration file on members, for the named user.
    GiveFile(proto::FileGift, String),
    /// Run a command on members, for the named user.
    RunCommand(proto::CommandRequest, String),
    /// Read cluster.conf again, everywhere.
    Reload(proto::ReloadRequest),
    /// Change the node list to that of this cluster.conf text.
    ChangeNodes(String),
    /// Report the current state.
    State,
    /// Report the state once the cluster is idle.
    WaitIdle,
}

/// The watchdog of this node, as the supervisor reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watchdog {
    /// Its timeout, if it is armed.
    pub armed: Option<Duration>,
    /// Why this node cannot fence itself; empty if it can.
    pub trouble: String,
    /// A fence message on an sbd disk would not reset this node.
    pub ignores_sbd: bool,
}

/// Something that has happened outside the controller.
#[derive(Clone, Debug)]
pub enum Input {
    /// The write of a secret has ended.
    SecretStored {
        /// What was written.
        secret: Box<Secret>,
        /// The error, if the write has failed. The write is then repeated.
        error: Option<String>,
    },
    /// The offset of the local time has changed. The value is in seconds east of UTC.
    UtcOffset(i32),
    /// The ring has a new membership.
    View(View),
    /// The ring delivered a message.
    Message {
        /// Its sender.
        from: NodeId,
        /// Its content.
        data: Bytes,
    },
    /// The ring is ending: until the next view, messages may be missing that other members have received.
    Gap,
    /// The ring reports that a member has fallen silent, or is heard again.
    Silence(Silence),
    /// A device has answered an [`Effect::QueryPower`].
    PowerStatus {
        /// The round of the query.
        round: u64,
        /// The device.
        device: String,
        /// Its answer.
        status: PowerStatus,
    },
    /// An administrator has tested the fence devices, and may have repaired them.
    DevicesTested,
    /// An agent has finished.
    Operation(Box<OperationResult>),
    /// Something has happened on the link to a remote node.
    Remote {
        /// The node.
        node: String,
        /// The number of the link, from its [`link::Target`].
        link: u64,
        /// What has happened.
        event: link::Event,
    },
    /// A local client has sent a request.
    Client {
        /// Identifies the request in the reply.
        id: RequestId,
        /// The request.
        request: Request,
    },
    /// A write to disk has completed or failed.
    Stored(Result<Durable, String>),
    /// The scheduler has run.
    Planned(Planned),
    /// A fence device has finished.
    FenceDone {
        /// The job of the order.
        job: u64,
        /// The device.
        device: String,
        /// Its result.
        verdict: FenceVerdict,
    },
    /// This node's reply to an [`Effect::LookUp`] is ready.
    Found(Box<Finding>),
    /// An event on this machine has to be added to the history of every member.
    Share(Box<proto::Event>),
    /// The supervisor reports the state of this node's watchdog.
    Watchdog(Watchdog),
    /// The problems that the driver has found on this machine have changed. This is the complete new list.
    Troubles(Vec<Trouble>),
    /// The present results of the checks of the services on this node, by subject.
    Answers(BTreeMap<String, String>),
    /// This node's observer has a report for all members.
    Observed(Box<crm_messaging::proto::peer::Observation>),
    /// How busy this machine is.
    Load {
        /// The load, as a percentage of all cores.
        percent: u32,
        /// The number of cores.
        cores: u32,
    },
    /// This node list is in effect and in cluster.conf: no partition can gain quorum by an older one.
    ListInForce(ListId),
    /// Another member's cluster.conf has a newer node list, which took effect while this node was offline.
    News(Box<ClusterConf>),
    /// SIGTERM, or a client's request to stop.
    Stop,
    /// A client's request to restart the daemon while resources keep running.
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
    /// Nodes in an announced restart.
    pub away: BTreeSet<NodeId>,
    /// The stamp of the newest ticket change. All revocations up to it are on the disk.
    pub ticket_stamp: u64,
    /// The terms of the members' leases.
    pub leases: Vec<Lease>,
}

impl Durable {
    /// What is on the disk once the durable parts of this document have been written.
    pub fn of(era: Era, version: Version, cib: &Element) -> Durable {
        Durable {
            era,
            version,
            away: status::away(cib).filter_map(NodeState::number).map(NodeId).collect(),
            ticket_stamp: ticket_changes::newest_stamp(cib),
            leases: status::holds::leases(cib).collect(),
        }
    }
}

/// The result of a run of the scheduler.
#[derive(Clone, Debug)]
pub struct Planned {
    /// The generation of the [`Effect::Plan`] that this answers.
    pub generation: u64,
    /// The transition graph, or why the scheduler failed.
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
    /// All series.
    pub const ALL: [Series; 3] = [Series::Input, Series::Warn, Series::Error];

    /// The prefix of the names of the inputs in this series.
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

    /// Splits the name of an input, such as `pe-warn-7`, into its series and number.
    pub fn parse(name: &str) -> Option<(Series, u64)> {
        let (prefix, number) = name.rsplit_once('-')?;
        let series = Series::ALL.into_iter().find(|s| s.prefix() == prefix)?;
        let plain = !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
        Some((series, number.parse().ok().filter(|_| plain)?))
    }
}

/// The result of running a fence device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FenceVerdict {
    /// The device reports success. No other result counts as a fencing (invariant R3).
    Done(Switching),
    /// It failed.
    Failed(String),
    /// It failed after a long wait, and was not retried, so that another device can be tried first.
    FailedSlowly {
        /// Why it failed.
        reason: String,
        /// Its retries and its timeout allow another try.
        may_repeat: bool,
    },
    /// It could not be asked to act, for example because its agent is not installed.
    Unusable(String),
    /// It does not know the target.
    NotMine,
    /// [`Effect::CancelFence`] came in time, and the device has done nothing; or [`Effect::KillFence`] has ended the
    /// agent.
    Canceled,
}

/// A device to be run on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FenceTask {
    /// Identifies the task in its result.
    pub job: u64,
    /// The resource that configures the device.
    pub device: String,
    /// Its agent, without the class.
    pub kind: String,
    /// Its parameters.
    pub params: BTreeMap<String, String>,
    /// The node that is fenced.
    pub target: String,
    /// Whether the target is this node.
    pub own: bool,
    /// This is the `on` that ends a reboot.
    pub ends_reboot: bool,
    /// As far as the configuration shows, the device takes the target down by cutting its power. If it can switch off
    /// and on, it then only switches off, also for a `reboot`.
    pub cuts_power: bool,
    /// The device's final report that the target is off makes it unnecessary to switch off.
    pub is_off: bool,
    /// `off`, `on` or `reboot`.
    pub action: String,
    /// Ask the device for its hosts first.
    pub check: bool,
    /// The wait before the device is run.
    pub delay: Duration,
    /// The timeout for the whole task.
    pub timeout: Duration,
}

/// A query to a fence device for the power status of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PowerQuery {
    /// Shared by the queries that are sent together about one node.
    pub round: u64,
    /// The device.
    pub device: FenceDevice,
    /// The node.
    pub target: String,
    /// The timeout of the agent.
    pub timeout: Duration,
}

/// What a running resource was started with: enough to stop it without a coordinator.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Service {
    /// Its agent; none if an earlier daemon did not record it.
    pub agent: Option<Agent>,
    /// The agent's parameters, none of the cluster's.
    pub parameters: BTreeMap<String, String>,
    /// The meta attributes that describe its clone and its name before a rename, as the agent gets them.
    pub meta: BTreeMap<String, String>,
    /// It is promoted, or may be.
    pub promoted: bool,
    /// What runs it, if its agent has a built-in substitute and that is known.
    pub implementation: Option<Implementation>,
}

impl Service {
    /// The implementation that an action on this resource has to use; none if the choice is free.
    ///
    /// If the installed agent is removed, the built-in substitute takes over. In a replicated clone, the substitute may
    /// only probe, demote and stop the instance.
    pub fn implementation_for(&self, action: &str, interval_ms: u64) -> Option<Implementation> {
        let allows_substitute = matches!((action, interval_ms), ("stop" | "demote" | "monitor", 0))
            || !calls::is_replicated(&self.meta);
        self.implementation.filter(|it| *it == Implementation::BuiltIn || !allows_substitute)
    }
}

/// A file that an earlier daemon has saved with [`Effect::Save`] since the machine booted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// Its content.
    pub text: String,
    /// The time since it was written.
    pub age: Duration,
}

/// A node list: the part of cluster.conf that can change while the cluster runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Its number.
    pub id: ListId,
    /// Every node.
    pub nodes: Vec<NodeConf>,
    /// The cluster's name.
    pub name: String,
    /// The name with which the cluster was founded, which stays in the keys.
    pub founded_as: String,
}

/// The `CRM_alert_*` variables of one event, without their prefix.
pub type AlertNews = BTreeMap<&'static str, String>;

/// Something that the driver has to do.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Broadcast a message to all members, in total order.
    Send(Bytes),
    /// Run an agent.
    Execute(Box<Operation>),
    /// Cancel a recurring operation.
    Cancel {
        /// The resource.
        resource: String,
        /// The operation.
        action: String,
        /// Its interval.
        interval: Duration,
    },
    /// Cancel all recurring operations of a resource, whose history has been erased.
    CancelAll {
        /// The resource.
        resource: String,
    },
    /// Kill all running agents except those that stop a resource, because this node has lost quorum.
    EndStarts,
    /// Open, use or close the link to a remote node.
    Remote {
        /// The node.
        node: String,
        /// What to do.
        command: link::Command,
    },
    /// Run a fencing device.
    Fence(FenceTask),
    /// Start no further agent for this job. One that is running is left to finish. If none has been started, the task
    /// ends with [`FenceVerdict::Canceled`].
    CancelFence(u64),
    /// Cancel this job as [`Effect::CancelFence`] does, and also kill its agent if that is running.
    KillFence(u64),
    /// Run the device of this job without waiting for the rest of its delay.
    EndFenceDelay {
        /// The job.
        job: u64,
        /// Replaces [`FenceTask::is_off`].
        is_off: bool,
    },
    /// Ask a fence device for the power status of a node. The query is always left to finish.
    QueryPower(Box<PowerQuery>),
    /// A member is reported as off, but its fencing is not recorded yet: the ring need not wait for it.
    PresumeDead(NodeId),
    /// Handle a node query on this machine: read or write a file, run a command, or reload cluster.conf.
    LookUp {
        /// The member that asks.
        to: NodeId,
        /// The request.
        inquiry: Inquiry,
    },
    /// Pass a new node list to the ring, and write it to cluster.conf when it takes effect.
    SetNodes(Box<Listing>),
    /// A node is known to be off: the ring need not wait for it.
    DeclareDead(NodeId),
    /// An operator has confirmed that all missing nodes are off: the ring no longer waits for them (`wait_for_all`).
    StopWaiting,
    /// An operator wants the members to have quorum without these nodes, which are confirmed as off.
    ContinueWithout(BTreeSet<NodeId>),
    /// Notify the ring of what the other nodes wait for before they take over the resources of this one.
    SetTakeover(Takeover),
    /// Whether the quorum server should prefer any other partition to this node's.
    YieldVote(bool),
    /// Record the state of this run for the next daemon. The record lasts until the machine reboots.
    RecordRun(LastRun),
    /// Write a secret to the disk, or remove it.
    KeepSecret(Secret),
    /// Write to the disk what the next daemon has to know of the fence devices.
    KeepFenceState(FenceState),
    /// Record for the next daemon how a resource was started, or that it does not run.
    KeepRunning {
        /// The resource.
        resource: String,
        /// Its agent and parameters; none if it does not run.
        service: Option<Service>,
    },
    /// Write or remove a file for the supervisor and the next daemon. It does not outlive a reboot.
    Save {
        /// The name of the file.
        name: &'static str,
        /// Its content; none removes it.
        text: Option<String>,
    },
    /// Instruct the supervisor what to do with the resources if this daemon exits or hangs.
    Guard(crate::watch::Instruction),
    /// Append a commit to the log.
    Store(Box<LogEntry>),
    /// Write the replica's whole configuration, for example after it was adopted from another member.
    Snapshot,
    /// Write the era mark for the configuration on disk, which has this version.
    Mark(Mark, Version),
    /// Run the scheduler.
    Plan {
        /// Returned with the plan.
        generation: u64,
        /// The input of the scheduler.
        cib: Element,
        /// The time for which to plan, in seconds since the epoch.
        now_s: u64,
    },
    /// Answer a client.
    Reply(RequestId, Reply),
    /// Add an entry to the event history. The driver adds the times and the sequence number.
    Event(Box<proto::Event>),
    /// Log the output of an agent that has failed on this node, and return it as an [`Input::Share`].
    LogOutput {
        /// The failure.
        result: Box<OperationResult>,
        /// The ID of its event.
        event: u64,
    },
    /// Keep the document that a plan was made from.
    KeepInput {
        /// The generation of the plan.
        generation: u64,
        /// Why it is kept.
        series: Series,
        /// The number of the transition.
        number: u64,
    },
    /// Notify alert agents.
    Alert(AlertNews),
    /// Write a warning to the log only.
    Warn(String),
    /// Leave the ring and exit: everything has been handed over.
    Leave,
    /// Exit at once without handing over, so that the other nodes see a failure.
    GiveUp {
        /// The reason, for the log.
        reason: String,
        /// Restart the machine, too.
        reboot: bool,
    },
}

/// Why a client is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The change is based on an older configuration.
    Stale,
    /// Not possible now: there is no quorum or coordinator, the node is joining, or its disk has failed.
    NotNow,
    /// The outcome of the request is unknown.
    Unknown,
    /// The request is invalid.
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
    /// The version after a provisional commit, and a message that describes where the commit is stored.
    Provisional(Version, String),
    /// Past commits.
    Past(Box<Past>),
    /// Success, without further data.
    Done,
    /// Attributes.
    Attributes(Vec<proto::Attribute>),
    /// What was cleaned.
    Cleaned(Vec<String>),
    /// How fencing ended.
    Fence(proto::FenceReply),
    /// The state.
    State(Box<proto::StateReply>),
    /// The members' copies of a file.
    Files(Vec<proto::FileCopy>),
    /// What the members' observers have found.
    Observations(Box<proto::ObservationReply>),
    /// The result of reloading cluster.conf on each node.
    Reloaded(Vec<proto::NodeReload>),
    /// The request was refused.
    Refused(Refusal, String),
}

/// How the previous daemon on this node ended, if there was one since the machine booted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LastRun {
    /// There was none, or it left the cluster: the other nodes may have continued without this one.
    #[default]
    Left,
    /// It announced a restart, its disk had failed, or it had started alone. Its resources keep running, and it may
    /// lack commits.
    Restarting,
    /// It died as an active member, or restarted while it was alone. The other nodes cannot continue without fencing
    /// this one.
    Active,
}
