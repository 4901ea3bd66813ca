//! What is to be distributed, and how real servers are checked: as values, and the files that say it.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crm_text::Text;
use serde::{Deserialize, Serialize};

use crate::keepalived::{is_keepalived, parse};
use crate::probe::{Probe, Route};
use crate::table::{Pool, Server, Service, ServiceId, Table};

mod block;
mod check;
mod keepalived;
mod ldirectord;
pub mod names;
mod parameters;
mod text;

pub use keepalived::read as read_keepalived;
pub use ldirectord::{is_ldirectord, read as read_ldirectord};
use names::Names;
pub use parameters::{PARAMETERS, from_parameters};

/// A whole configuration.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The virtual services.
    pub services: Vec<VirtualService>,
    /// They go from the kernel when the director stops.
    pub clean_stop: bool,
    /// Servers with a file of their name here are in maintenance.
    pub maintenance: Option<PathBuf>,
    /// The file is read again when it changes.
    pub reload: bool,
    /// Where changes are written.
    pub log: Option<PathBuf>,
    /// The parameters of the resource that are set, but that none of its checks reads.
    pub unused_parameters: Vec<String>,
}

impl Config {
    /// The table of the kernel while all servers are up.
    pub fn table(&self) -> Table {
        let pool = |whole: &VirtualService| Pool {
            service: whole.service.clone(),
            servers: whole.servers.iter().map(|real| (real.at, real.server)).collect(),
        };
        self.services.iter().map(|service| (service.id, pool(service))).collect()
    }
}

/// How much weight must be up for the fallback server to stay out of use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// The total weight.
    pub weight: u64,
    /// The quorum is lost this far below it, and regained this far above it.
    pub hysteresis: u64,
}

/// A virtual service with its real servers.
#[derive(Clone, Debug)]
pub struct VirtualService {
    /// What clients connect to.
    pub id: ServiceId,
    /// How it distributes.
    pub service: Service,
    /// To whom.
    pub servers: Vec<RealServer>,
    /// The server that answers when all others are down, or the quorum is lost.
    pub fallback: Option<(SocketAddr, Server)>,
    /// A shell command that is run when that begins ("start") and ends ("stop").
    pub fallback_command: Option<String>,
    /// The fallback server stays in the table with weight 0 while it is not needed.
    pub fallback_quiescent: bool,
    /// Without one, any server that is up is enough.
    pub quorum: Option<Quorum>,
    /// Time in which a server that comes back gets its full share.
    pub slow_start: Duration,
}

/// A real server and how it is known to serve.
#[derive(Clone, Debug)]
pub struct RealServer {
    /// Where it is.
    pub at: SocketAddr,
    /// How the kernel has it when it is well.
    pub server: Server,
    /// While it is down it stays in the table with weight 0, so that its connections can finish.
    pub quiescent: bool,
    /// It is up while all of these pass; there is at least one. A check that several services share runs
    /// once for all of them.
    pub checks: Vec<Arc<Check>>,
}

impl RealServer {
    /// Whether the director would notice its failure.
    pub fn coverage(&self) -> Coverage {
        let questions = self.checks.iter().flat_map(|check| &check.questions);
        let each = questions.map(|question| match question.probe {
            Probe::Missing => Coverage::Missing,
            Probe::Always => Coverage::Disabled,
            _ => Coverage::Checked,
        });
        each.max().unwrap_or(Coverage::Missing)
    }
}

/// Whether a real server has a health check. Without one it always counts as up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Coverage {
    /// The configuration relies on the default check, and there is none for this service.
    Missing,
    /// The configuration asks for no check.
    Disabled,
    /// It has one.
    Checked,
}

/// How a server is checked.
#[derive(Clone, Debug)]
pub struct Check {
    /// All of them must be answered.
    pub questions: Vec<Question>,
    /// Between so many checks by a mere connection it is asked in full.
    pub connects: u32,
    /// Time between two checks.
    pub interval: Duration,
    /// The same after a failure, until it is decided.
    pub retry: Duration,
    /// Time for an answer.
    pub timeout: Duration,
    /// Failures in a row after which it is down.
    pub fall: u32,
    /// Successes in a row after which it is well.
    pub rise: u32,
}

impl Check {
    /// The check of a server that is always up.
    fn none(at: SocketAddr) -> Self {
        let questions = vec![Question { probe: Probe::Always, route: at.into() }];
        let (interval, second) = (Duration::from_secs(60), Duration::from_secs(1));
        Self { questions, connects: 0, interval, retry: second, timeout: second, fall: 1, rise: 1 }
    }
}

/// One question, and who is asked.
#[derive(Clone, Debug)]
pub struct Question {
    /// What.
    pub probe: Probe,
    /// Whom: the real server, perhaps on another port.
    pub route: Route,
}

/// Something in a configuration that a person should know of.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    /// The file, if it is about one.
    pub file: Option<Arc<Path>>,
    /// Where it is.
    pub place: Place,
    /// What about it.
    pub text: String,
    /// keepalived treats the statement in the same way, so a migration changes nothing here.
    pub is_as_in_keepalived: bool,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "{}, ", file.display())?;
        }
        write!(f, "{}: {}", self.place, self.text)
    }
}

/// Where something is said.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// In this line of the file.
    Line(usize),
    /// In this parameter of the resource.
    Parameter(&'static str),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(f, "line {line}"),
            Self::Parameter(name) => write!(f, "parameter \"{name}\""),
        }
    }
}

impl Place {
    /// Something about this place.
    pub fn note(self, text: impl Into<String>) -> Note {
        Note { file: None, place: self, text: text.into(), is_as_in_keepalived: false }
    }
}

/// Reads a file: `ldirectord.cf`, or the virtual servers of a `keepalived.conf`. With it comes what has
/// no effect here.
pub fn read_file(path: &Path, names: &Names) -> Result<(Config, Vec<Note>), String> {
    let text = crm_text::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let name = |note: Note| Note { file: note.file.or_else(|| Some(path.into())), ..note };
    let (config, notes) =
        either(&text, Some(path), names).map_err(|note| name(note).to_string())?;
    Ok((config, notes.into_iter().map(name).collect()))
}

/// Reads a text in one of the two formats; the note of an error says where it is wrong.
pub fn read(text: &str, names: &Names) -> Result<(Config, Vec<Note>), Note> {
    let text =
        Text::decode(text.as_bytes()).map_err(|error| Place::Line(1).note(error.to_string()))?;
    either(&text, None, names)
}

fn either(text: &Text, file: Option<&Path>, names: &Names) -> Result<(Config, Vec<Note>), Note> {
    if is_keepalived(text.as_str()) && !is_ldirectord(text.as_str()) {
        keepalived::read(&parse(text, file, names.own())?, names)
    } else {
        ldirectord::read(text, names)
    }
}
