//! Questions to a running director, over a socket that only root can use: a line of JSON each way.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream as Stream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::{Message, Role, Source, SyncProblem};
use crate::director::report::ServiceReport;

/// Where directors have their sockets.
pub const PLACE: &str = "/run/crm/lvs";
/// Bytes of a question.
const QUESTION: u64 = 256 << 10;
/// Bytes of an answer.
const ANSWER: u64 = 64 << 20;
/// Time for either.
const PATIENCE: Duration = Duration::from_secs(5);
/// Conversations at a time.
const CLIENTS: usize = 16;

/// What a director can be asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Request {
    /// What it knows.
    Report,
    /// To distribute, or to stop that and wait.
    Role(Role),
    /// To take out these servers and no others.
    Out(Vec<String>),
    /// To read its configuration again. The answer has the result.
    Read,
    /// To go by another configuration. If that is wrong the old one stays in force.
    Source(Source),
    /// To apply those of the resource's parameters that have changed.
    Update {
        /// Where the configuration comes from.
        source: Source,
        /// The servers that are taken out.
        out: Vec<String>,
        /// The interface and ID for connection synchronization.
        sync: Option<(String, u8)>,
    },
}

/// What it says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Answer {
    /// All it knows.
    Report(Report),
    /// It did it.
    Done,
    /// It did not, and why.
    Refused(String),
}

/// What a director knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Its name.
    pub name: String,
    /// What it does.
    pub role: Role,
    /// Connections can be answered as well as is known by now.
    pub ready: bool,
    /// Its configuration.
    pub file: Option<PathBuf>,
    /// What is wrong with that as it is now; then an older one is in force.
    pub problem: Option<String>,
    /// Why its connections are not synchronized as configured.
    pub sync_problem: Option<SyncProblem>,
    /// What the kernel has refused.
    #[serde(default)]
    pub refusals: Vec<super::Refusal>,
    /// The parameters that none of its checks reads.
    #[serde(default)]
    pub unused_parameters: Vec<String>,
    /// Its services.
    pub services: Vec<ServiceReport>,
}

/// Opens the socket. One that is there is of a director that was killed: the caller has made sure.
pub fn listen(path: &Path) -> Result<UnixListener, String> {
    let failed = |error| format!("{}: {error}", path.display());
    let _ = std::fs::remove_file(path);
    let listener = UnixListener::bind(path).map_err(failed)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).map_err(failed)?;
    Ok(listener)
}

/// Passes questions on, and answers back.
pub(super) async fn serve(listener: UnixListener, tell: mpsc::Sender<Message>) {
    let places = std::sync::Arc::new(Semaphore::new(CLIENTS));
    while let Ok(place) = std::sync::Arc::clone(&places).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else { continue };
        let tell = tell.clone();
        tokio::spawn(async move {
            let _ = tokio::time::timeout(PATIENCE, converse(stream, tell)).await;
            drop(place);
        });
    }
}

async fn converse(mut stream: UnixStream, tell: mpsc::Sender<Message>) -> Option<()> {
    let (read, mut write) = stream.split();
    let mut line = String::new();
    tokio::io::BufReader::new(read.take(QUESTION)).read_line(&mut line).await.ok()?;
    let answer = match serde_json::from_str(&line) {
        Err(error) => Answer::Refused(format!("the request is malformed: {error}")),
        Ok(request) => {
            let (say, said) = oneshot::channel();
            tell.send(Message::Asked(request, say)).await.ok()?;
            said.await.ok()?
        }
    };
    let mut text = serde_json::to_vec(&answer).ok()?;
    text.push(b'\n');
    write.write_all(&text).await.ok()
}

/// Asks the director of this name; `None` if there is none.
pub fn ask(place: &Path, name: &str, request: &Request) -> Option<Result<Answer, String>> {
    let stream = Stream::connect(place.join(format!("{name}.sock"))).ok()?;
    Some(
        talk(&stream, request)
            .map_err(|error| format!("the director {name} does not answer: {error}")),
    )
}

fn talk(mut stream: &Stream, request: &Request) -> std::io::Result<Answer> {
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    let mut text = serde_json::to_vec(request)?;
    text.push(b'\n');
    stream.write_all(&text)?;
    let mut line = String::new();
    BufReader::new(stream.take(ANSWER)).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// The names of all directors of this host that have a socket.
pub fn names(place: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(place).into_iter().flatten().flatten();
    let name = |entry: std::fs::DirEntry| {
        Some(entry.file_name().to_str()?.strip_suffix(".sock")?.to_owned())
    };
    let mut names: Vec<_> = entries.filter_map(name).collect();
    names.sort_unstable();
    names
}
