//! What the controller asks of the connection to one remote node, and what it learns from it.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_lrm::operation::{Operation, OperationResult};

/// The port of a connection that names none.
pub const DEFAULT_PORT: u16 = 3121;

/// Where and how to connect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// The name of the remote node.
    pub node: String,
    /// Distinguishes this link's events from those of earlier links to the node.
    pub link: u64,
    /// A host name or an address.
    pub server: String,
    /// The TCP port.
    pub port: u16,
    /// The parameters of the connection resource.
    pub params: BTreeMap<String, String>,
    /// The ring and the transition of the order. A later holder has no smaller term.
    pub term: (u64, u64),
    /// How long to keep trying.
    pub timeout: Duration,
    /// How long the host may be silent before the link counts as lost.
    pub dead_after: Duration,
    /// The value of `stonith-watchdog-timeout` that the host has to accept before it counts as connected.
    pub watchdog: Option<String>,
}

/// An instruction for the link to one node.
#[derive(Clone, Debug)]
pub enum Command {
    /// Connect, in place of any earlier link. [`Event::Connected`] or [`Event::Failed`] follows.
    Connect(Box<Target>),
    /// Like `Connect`, but only find out whether the host completes a TLS handshake. The link ends with its event.
    Probe(Box<Target>),
    /// Close the link. No event follows.
    Disconnect,
    /// Run an operation. One that changes the resource's state cancels its recurring operations first.
    Execute(Box<Operation>),
    /// Cancel one recurring operation.
    Cancel {
        /// The resource.
        resource: String,
        /// The operation.
        action: String,
        /// Its interval.
        interval: Duration,
    },
    /// Cancel all recurring operations of a resource.
    CancelAll {
        /// The resource.
        resource: String,
    },
    /// The same, and make the host forget the resource.
    Forget {
        /// The resource.
        resource: String,
    },
    /// Answer [`Event::ShutdownRequested`].
    AnswerShutdown {
        /// The cluster will stop the resources and disconnect. Otherwise the daemon exits and leaves them running.
        accepted: bool,
    },
    /// Have the host check a new value of `stonith-watchdog-timeout`. [`Event::WatchdogChecked`] follows if it agrees.
    CheckWatchdog(String),
    /// Replace [`Target::dead_after`].
    DeadAfter(Duration),
}

/// Why no connection was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Nothing answered in time.
    Unreachable,
    /// The key or certificate is missing here, or one side does not accept the other's.
    Credentials,
    /// The host's daemon has refused this client or the cluster's watchdog setting.
    Refused,
}

/// What has happened on a link.
#[derive(Clone, Debug)]
pub enum Event {
    /// The host takes commands, and runs no recurring operation of an earlier link.
    Connected {
        /// How long its daemon has been running, if it reports that.
        uptime: Option<Duration>,
    },
    /// No connection was made. The link is over.
    Failed {
        /// The kind of failure.
        kind: Failure,
        /// For the administrator.
        reason: String,
    },
    /// The connection was closed or has become unusable. The link is over.
    Lost {
        /// For the administrator.
        reason: String,
    },
    /// The host has been silent for [`Target::dead_after`]. The link is over.
    Silent,
    /// An operation of this link has a result.
    Result(Box<OperationResult>),
    /// Another client has connected to the host.
    NewClient,
    /// The host's daemon has been told to stop.
    ShutdownRequested,
    /// The host has accepted this value of `stonith-watchdog-timeout`.
    WatchdogChecked(String),
}
