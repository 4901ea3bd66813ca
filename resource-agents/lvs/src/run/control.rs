//! The control socket of a running director: the protocol, the server and the client.
//!
//! A client connects to a Unix socket that only root can use, sends a [`Request`] as one line of JSON, and receives an
//! [`Answer`] in the same form.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::{Message, Role, Source, SyncProblem};
use crate::director::report::ServiceReport;

/// The directory in which directors have their sockets.
pub const PLACE: &str = "/run/crm/lvs";
/// The maximum size of a request.
const MAX_REQUEST_BYTES: u64 = 256 << 10;
/// The maximum size of an answer.
const MAX_ANSWER_BYTES: u64 = 64 << 20;
/// The timeout for a whole exchange in the server, and for each read or write in the client.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How many clients are served at once.
const MAX_CLIENTS: usize = 16;

/// A request to a director.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Request {
    /// Return a status report.
    Report,
    /// Become the active director or a backup.
    Role(Role),
    /// Take these real servers out of service, and restore the others.
    Out(Vec<String>),
    /// Reload the configuration. The answer has the result.
    Read,
    /// Switch to another configuration. If it is invalid, the old one stays in force.
    Source(Source),
    /// Apply those of the resource's parameters that have changed.
    Update {
        /// Where the configuration comes from.
        source: Source,
        /// The real servers that are taken out of service.
        out: Vec<String>,
        /// The interface and ID for connection synchronization.
        sync: Option<(String, u8)>,
    },
}

/// A director's answer to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Answer {
    /// The requested status report.
    Report(Report),
    /// The request was carried out.
    Done,
    /// The request has failed for this reason.
    Refused(String),
}

/// The status of a director.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The director's name.
    pub name: String,
    /// Whether it is active or a backup.
    pub role: Role,
    /// Every service has a real server that is serving, or none whose first check is still outstanding.
    pub ready: bool,
    /// Its configuration file, if it has one.
    pub file: Option<PathBuf>,
    /// Why the last reload failed. An older configuration is then in force.
    pub problem: Option<String>,
    /// Why its connections are not synchronized as configured.
    pub sync_problem: Option<SyncProblem>,
    /// The changes that the kernel has refused.
    #[serde(default)]
    pub refusals: Vec<super::Refusal>,
    /// The parameters that none of its checks reads.
    #[serde(default)]
    pub unused_parameters: Vec<String>,
    /// Its services.
    pub services: Vec<ServiceReport>,
}

/// The socket of the director with this name.
pub(super) fn socket_path(place: &Path, name: &str) -> PathBuf {
    place.join(format!("{name}.sock"))
}

/// Creates the socket, replacing one that a killed director has left. The caller must have made sure that no director
/// of this name is running.
pub fn listen(path: &Path) -> Result<UnixListener, String> {
    let with_path = |error| format!("{}: {error}", path.display());

    let _ = std::fs::remove_file(path);
    let listener = UnixListener::bind(path).map_err(with_path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).map_err(with_path)?;
    Ok(listener)
}

/// Accepts clients, and serves each in a task of its own.
pub(super) async fn serve(listener: UnixListener, event_loop: mpsc::Sender<Message>) {
    let permits = Arc::new(Semaphore::new(MAX_CLIENTS));
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else { continue };

        let event_loop = event_loop.clone();
        tokio::spawn(async move {
            let _ = tokio::time::timeout(TIMEOUT, serve_client(stream, event_loop)).await;
            drop(permit);
        });
    }
}

/// Passes one request to the event loop, and the answer back. Returns `None` if the exchange breaks off.
async fn serve_client(mut stream: UnixStream, event_loop: mpsc::Sender<Message>) -> Option<()> {
    let (reader, mut writer) = stream.split();
    let mut line = String::new();
    tokio::io::BufReader::new(reader.take(MAX_REQUEST_BYTES)).read_line(&mut line).await.ok()?;

    let answer = match serde_json::from_str(&line) {
        Err(error) => Answer::Refused(format!("the request is malformed: {error}")),
        Ok(request) => {
            let (answer_sender, answer_receiver) = oneshot::channel();
            event_loop.send(Message::Request(request, answer_sender)).await.ok()?;
            answer_receiver.await.ok()?
        }
    };

    let mut json = serde_json::to_vec(&answer).ok()?;
    json.push(b'\n');
    writer.write_all(&json).await.ok()
}

/// Sends a request to the director with this name. Returns `None` if its socket cannot be connected to.
pub fn ask(place: &Path, name: &str, request: &Request) -> Option<Result<Answer, String>> {
    let stream = BlockingStream::connect(socket_path(place, name)).ok()?;
    let answer = exchange(&stream, request);
    Some(answer.map_err(|error| format!("the director {name} does not answer: {error}")))
}

fn exchange(mut stream: &BlockingStream, request: &Request) -> std::io::Result<Answer> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;

    let mut json = serde_json::to_vec(request)?;
    json.push(b'\n');
    stream.write_all(&json)?;

    let mut line = String::new();
    BufReader::new(stream.take(MAX_ANSWER_BYTES)).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// The sorted names of all directors of this host that have a socket.
pub fn names(place: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(place) else { return Vec::new() };

    let mut names = Vec::new();
    for entry in entries.flatten() {
        let file_name = entry.file_name();
        if let Some(name) = file_name.to_str().and_then(|name| name.strip_suffix(".sock")) {
            names.push(name.to_owned());
        }
    }
    names.sort_unstable();
    names
}
