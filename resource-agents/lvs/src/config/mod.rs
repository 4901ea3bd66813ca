//! What is to be distributed, and how real servers are checked: as values, and the files that say it.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::probe::Probe;
use crate::table::{Server, Service, ServiceId};

mod block;
mod check;
mod keepalived;
mod ldirectord;
pub mod names;
mod parameters;
mod text;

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
    /// Who says sorry when all are down.
    pub fallback: Option<(SocketAddr, Server)>,
    /// A program that is told when that begins ("start") and ends ("stop").
    pub fallback_command: Option<Vec<String>>,
    /// A server that is down stays with weight 0, so that its connections may end; else it goes.
    pub quiescent: bool,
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
    /// How it is checked.
    pub check: Check,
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

/// One question, and who is asked.
#[derive(Clone, Debug)]
pub struct Question {
    /// What.
    pub probe: Probe,
    /// Whom: the real server, perhaps on another port.
    pub at: SocketAddr,
}

/// Something in a configuration that a person should know of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Where it is.
    pub place: Place,
    /// What about it.
    pub text: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.text)
    }
}

/// Where something is said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
        Note { place: self, text: text.into() }
    }
}

/// Reads a file: `ldirectord.cf`, or the virtual servers of a `keepalived.conf`. With it comes what has
/// no effect here.
pub fn read_file(path: &Path, names: &Names) -> Result<(Config, Vec<Note>), String> {
    let text = crm_text::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    read(text.as_str(), names).map_err(|note| format!("{}, {note}", path.display()))
}

/// Reads a text in one of the two formats; the note of an error says where it is wrong.
pub fn read(text: &str, names: &Names) -> Result<(Config, Vec<Note>), Note> {
    if keepalived::is_such(text) {
        keepalived::read(text, names)
    } else {
        ldirectord::read(text, names)
    }
}
