//! The messages between a `crm lab` command and the lab's server: one line of JSON each.

use std::collections::BTreeMap;
use std::io::{BufRead, Read, Write};
use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Result;

/// The size limit of a message, which may contain a CIB or a log.
const LIMIT: u64 = 128 << 20;

/// What a lab is created with.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Setup {
    pub name: String,
    pub nodes: Vec<String>,
    pub token: Option<u32>,
    /// The nodes' executable, if it is not the lab's own.
    pub executable: Option<PathBuf>,
    /// The console's port; 0 is any.
    pub port: u16,
}

/// A configuration that is ready to run in a lab.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Rehearsal {
    /// The `<configuration>` element, which names only stand-ins.
    pub configuration: String,
    /// The schema, if the configuration needs Pacemaker 3 rules.
    pub schema: Option<String>,
    /// The stand-ins and their profiles, by path.
    pub files: BTreeMap<String, String>,
    /// What runs where in production: a node, and the name of a stand-in's state file.
    pub running: Vec<(String, String)>,
    /// The arguments that load this configuration again.
    pub source: Vec<String>,
}

/// How the fence devices behave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Fencing {
    /// Devices switch the power
    #[default]
    Works,
    /// Devices report an error
    Fails,
    /// Devices never answer
    Hangs,
}

impl Fencing {
    pub fn describe(self) -> &'static str {
        match self {
            Fencing::Works => "the fence devices work",
            Fencing::Fails => "the fence devices fail",
            Fencing::Hangs => "the fence devices hang",
        }
    }
}

/// An action of a stand-in that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, clap::ValueEnum)]
pub enum Action {
    Monitor,
    Start,
    Stop,
    Promote,
    Demote,
}

impl Action {
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// A role that a stand-in has on a node.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct HeldRole {
    pub resource: String,
    pub node: String,
    pub promoted: bool,
    /// Differs each time the role is taken.
    pub serial: u64,
}

/// The length and the faults of a chaos run.
#[derive(Debug, Deserialize, Serialize)]
pub struct Chaos {
    pub seed: u64,
    pub seconds: Option<u64>,
    pub rounds: Option<u64>,
    /// A node that gets no faults.
    pub spare: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
pub enum Request {
    /// Answered with a [`Status`].
    Status,
    /// Answered with the output of `crm status` on a node.
    Overview,
    /// Answered with whether any resource other than a fence device is configured.
    HasResources,
    /// Answered with every [`HeldRole`].
    Roles,
    /// Answered with the ID of the first process of this node, or of any running node.
    Enter(Option<String>),
    /// Answered with the console's URL.
    Console,
    /// Answered with the daemon's log.
    Log(String),
    Wait {
        seconds: u64,
    },
    Load(Rehearsal),
    /// The executable follows the request.
    Upgrade {
        nodes: Vec<String>,
        bytes: u64,
    },
    Crash(Vec<String>),
    PowerOn(Vec<String>),
    Pause(Vec<String>),
    Resume(Vec<String>),
    Partition(Vec<String>),
    Heal,
    Fencing(Fencing),
    Fail {
        resource: String,
        node: Option<String>,
        action: Action,
    },
    /// Answered with whether the run was clean. The run ends early if the command closes its sending side.
    Chaos(Chaos),
    Down,
}

#[derive(Debug, Deserialize, Serialize)]
pub enum Reply {
    /// A line for the user; more replies follow.
    Progress(String),
    Done(serde_json::Value),
    Failed(String),
}

/// The lab as seen from outside; also the output of `crm lab status --json`.
#[derive(Debug, Deserialize, Serialize)]
pub struct Status {
    pub name: String,
    pub fencing: Fencing,
    pub nodes: Vec<NodeStatus>,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct NodeStatus {
    pub name: String,
    /// `on`, `paused` or `off`.
    pub power: String,
    /// 0 unless the node is partitioned; none while its cable is pulled.
    pub partition: Option<u8>,
    pub daemon: bool,
    /// The stand-ins that are started, including the promoted ones.
    pub started: Vec<String>,
    pub promoted: Vec<String>,
}

pub fn send(mut to: impl Write, message: &impl Serialize) -> Result {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(to.write_all(&line)?)
}

/// The next message, or none if the peer has closed the connection.
pub fn receive<T: DeserializeOwned>(from: &mut impl BufRead) -> Result<Option<T>> {
    let mut line = Vec::new();
    if from.take(LIMIT).read_until(b'\n', &mut line)? == 0 {
        return Ok(None);
    }
    serde_json::from_slice(&line).map_err(|error| {
        format!("cannot read a message ({error}); was the lab started by another release of crm?")
            .into()
    })
}
