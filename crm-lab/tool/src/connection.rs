//! How a command finds, starts and talks to a lab's server.
//!
//! A lab has two files in a directory that is private to the user: its socket and its log. The log is locked, and
//! is the server's standard error, so the kernel releases the lock when the lab's processes are gone.

use std::fs::{self, File};
use std::io::{BufReader, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use crm_client::sys::{Interrupts, interrupted};
use nix::sys::socket::{getsockopt, sockopt};
use serde::de::DeserializeOwned;

use crate::Result;
use crate::protocol::{self, Reply, Request, Setup};

/// The line on its standard input that makes a server outlive the command that started it.
pub const KEEP: &str = "keep";

/// The longest path that a Unix socket can have.
const MAX_SOCKET_PATH: usize = 107;

/// The name and socket of a lab, which may or may not be running.
pub struct Connection {
    pub name: String,
    socket: PathBuf,
}

/// A new lab, which is taken down again unless it is kept.
pub struct Started(Option<Child>);

impl Started {
    pub fn keep(mut self) -> Result {
        let input = self.0.take().and_then(|server| server.stdin);
        Ok(writeln!(input.ok_or("the lab has exited")?, "{KEEP}")?)
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        // This closes the server's standard input first.
        drop(self.0.as_mut().map(Child::wait));
    }
}

impl Connection {
    pub fn new(name: &str) -> Result<Connection> {
        let user = nix::unistd::geteuid().as_raw();
        let temporary = std::env::temp_dir();
        if !temporary.is_dir() {
            return Err(
                format!("'{}' is not a directory; set TMPDIR to one", temporary.display()).into()
            );
        }
        let directory = std::path::absolute(temporary)?.join(format!("crm-lab-{user}"));
        if let Ok(found) = directory.symlink_metadata() {
            check_private(&directory, &found)?;
        }
        let socket = directory.join(format!("{name}.sock"));
        if socket.as_os_str().len() > MAX_SOCKET_PATH {
            let socket = socket.display();
            return Err(format!("{socket} is too long for a socket; use a shorter TMPDIR").into());
        }
        Ok(Connection { name: name.to_owned(), socket })
    }

    /// The user's running labs, by name.
    pub fn all(&self) -> Vec<Connection> {
        let files = self.socket.parent().and_then(|directory| fs::read_dir(directory).ok());
        let labs = files.into_iter().flatten().flatten().filter_map(|file| {
            let name = file.file_name().to_str()?.strip_suffix(".sock")?.to_owned();
            Some(Connection { name, socket: file.path() })
        });
        let mut labs: Vec<_> = labs.filter(Connection::is_running).collect();
        labs.sort_by(|a, b| a.name.cmp(&b.name));
        labs
    }

    /// Says that this lab is not running, and names those that are.
    pub fn not_running(&self) -> String {
        let others = Vec::from_iter(self.all().into_iter().map(|lab| lab.name)).join(", ");
        let others = if others.is_empty() { others } else { format!(" (running: {others})") };
        format!("the lab '{}' is not running{others}", self.name)
    }

    /// Whether the lab has a user namespace of its own.
    pub fn is_confined(&self) -> Result<bool> {
        let users = fs::read_link(format!("/proc/{}/ns/user", self.server()?)).ok();
        Ok(users != fs::read_link("/proc/self/ns/user").ok())
    }

    pub fn is_running(&self) -> bool {
        UnixStream::connect(&self.socket).is_ok()
    }

    /// Starts the server, and returns once the nodes are powered on.
    pub fn start(&self, setup: &Setup) -> Result<Started> {
        let directory = self.socket.parent().ok_or("the socket has no directory")?;
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(|error| {
            format!("cannot create {}: {error}; set TMPDIR", directory.display())
        })?;
        check_private(directory, &directory.symlink_metadata()?)?;
        let path = log_of(&self.socket);
        let log = File::options().create(true).append(true).open(&path)?;
        if log.try_lock().is_err() {
            return Err(self.already_running());
        }
        // The remains of a lab that was killed.
        log.set_len(0)?;
        drop(fs::remove_file(&self.socket));
        let mut messages = File::open(&path)?;
        let server = Command::new(std::env::current_exe()?)
            .args(["lab", "serve"])
            .arg(&self.socket)
            .arg(serde_json::to_string(setup)?)
            .env_remove(crm_lab::INSIDE)
            .env(crm_lab::CONFINED, "1")
            .current_dir("/")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()?;
        let mut started = Started(Some(server));
        while self.ask::<protocol::Status>(&Request::Status).is_err() {
            if let Some(status) = started.0.as_mut().map(Child::try_wait).transpose()?.flatten() {
                remove_files(&self.socket);
                let mut text = String::new();
                (&mut messages).take(4096).read_to_string(&mut text)?;
                let text = text.trim().trim_start_matches("ERROR: ").to_owned();
                return Err(match status.code() == Some(crate::arguments::CANNOT_RUN.into()) {
                    true => crm_lab::LabError::Forbidden(text).into(),
                    false => format!("the lab did not start ({status}): {text}").into(),
                });
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(started)
    }

    pub fn already_running(&self) -> crate::Error {
        let name = &self.name;
        format!(
            "the lab '{name}' is already running; remove it with 'down', or choose another --name"
        )
        .into()
    }

    /// Takes the lab down, and returns when all its processes are gone. False if it was not running.
    pub fn stop(&self) -> Result<bool> {
        let Ok(log) = File::open(log_of(&self.socket)) else { return Ok(false) };
        let was_running = log.try_lock().is_err();
        if was_running {
            // The server may exit before it has replied.
            protocol::send(self.connect()?, &Request::Down)?;
            log.lock()?;
        }
        remove_files(&self.socket);
        Ok(was_running)
    }

    fn connect(&self) -> Result<UnixStream> {
        UnixStream::connect(&self.socket).map_err(|error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                format!("{}; start it with 'crm lab up' or 'crm lab load FILE'", self.not_running())
                    .into()
            }
            _ => format!("cannot connect to {}: {error}", self.socket.display()).into(),
        })
    }

    /// The server's process ID.
    pub fn server(&self) -> Result<i32> {
        Ok(getsockopt(&self.connect()?, sockopt::PeerCredentials)?.pid())
    }

    /// Sends a request, prints its progress, and returns its result.
    pub fn ask<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        self.ask_with(request, std::io::empty())
    }

    /// The same for a request that is followed by data.
    pub fn ask_with<T: DeserializeOwned>(
        &self,
        request: &Request,
        mut data: impl Read,
    ) -> Result<T> {
        let mut stream = self.connect()?;
        protocol::send(&stream, request)?;
        // If the server refuses the request, it does not read the data, and its reply says why.
        if std::io::copy(&mut data, &mut stream).is_err() {
            drop(stream.shutdown(std::net::Shutdown::Write));
        }
        read_replies(&stream)
    }

    /// The same for a request that the server ends early, and cleanly, after Ctrl-C. Also returns whether that happened.
    pub fn ask_interruptibly<T: DeserializeOwned>(
        &self,
        request: &Request,
        notice: &str,
    ) -> Result<(T, bool)> {
        let stream = &self.connect()?;
        let _interrupts = Interrupts::noted(true);
        protocol::send(stream, request)?;
        let (running, finished) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let tick = Duration::from_millis(50);
                while finished.recv_timeout(tick) == Err(mpsc::RecvTimeoutError::Timeout) {
                    if interrupted() {
                        print(notice);
                        return drop(stream.shutdown(std::net::Shutdown::Write));
                    }
                }
            });
            let result = read_replies(stream);
            drop(running);
            Ok((result?, interrupted()))
        })
    }
}

/// Prints a request's progress, and returns its result.
fn read_replies<T: DeserializeOwned>(stream: &UnixStream) -> Result<T> {
    let mut replies = BufReader::new(stream);
    loop {
        match protocol::receive(&mut replies)?.ok_or("the lab has exited")? {
            Reply::Progress(line) => print(&line),
            Reply::Done(value) => return Ok(serde_json::from_value(value)?),
            Reply::Failed(message) => return Err(message.into()),
        }
    }
}

/// Prints a line. A reader that has gone away does not stop the command.
pub fn print(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Whoever can reach a lab's socket can run commands as its owner.
fn check_private(directory: &Path, found: &fs::Metadata) -> Result {
    if found.is_dir() && found.uid() == nix::unistd::geteuid().as_raw() && found.mode() & 0o077 == 0
    {
        return Ok(());
    }
    let directory = directory.display();
    Err(format!(
        "{directory} is not a directory that only you can access; remove it, or set TMPDIR"
    )
    .into())
}

fn log_of(socket: &Path) -> PathBuf {
    socket.with_extension("log")
}

/// Removes the files of a lab, and their directory unless another lab uses it.
pub fn remove_files(socket: &Path) {
    drop(fs::remove_file(socket));
    drop(fs::remove_file(log_of(socket)));
    drop(socket.parent().map(fs::remove_dir));
}
