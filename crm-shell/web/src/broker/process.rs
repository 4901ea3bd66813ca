//! The two processes of a `crm web` that root has started: the broker, and its child, the unprivileged HTTP server.

use std::io::{self, Read as _};
use std::net::TcpListener;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitStatus};

use nix::sys::prctl;
use nix::sys::signal::Signal;
use nix::unistd::{self, Gid, Uid, User};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

use super::Broker;
use super::channel::{self, Channel};
use crate::auth::users;
use crate::http::tls::Certificate;
use crate::{log, sys};

/// Marks the child. Its standard input is the channel.
const SERVER: &str = "CRM_WEB_SERVER";
/// The server runs as the first of these users that exists. The packages create the first.
const ACCOUNTS: [&str; 2] = ["crm-web", "nobody"];
/// The number of `nobody`, for a system that does not list that user.
const NOBODY: u32 = 65534;

/// What the server needs of the command line.
#[derive(Deserialize, Serialize)]
pub struct Settings {
    pub certificate: Option<Certificate>,
    pub clusters: Vec<String>,
}

/// The user and group of the server.
#[derive(Deserialize, Serialize)]
pub struct ServerAccount {
    uid: u32,
    gid: u32,
}

/// Whether a line of `uid_map` includes an id.
fn maps(range: &str, id: u32) -> bool {
    let numbers: Vec<u32> = range.split_whitespace().filter_map(|n| n.parse().ok()).collect();
    matches!(numbers[..], [first, _, count] if id >= first && id - first < count)
}

/// The account that the server changes to; none if this process cannot become another user.
pub fn server_account() -> Result<Option<ServerAccount>, String> {
    if !Uid::effective().is_root() {
        return Ok(None);
    }
    let user = ACCOUNTS.iter().find_map(|name| User::from_name(name).ok().flatten());
    if let Some(User { name, uid, gid, .. }) = &user
        && (uid.is_root() || gid.as_raw() == 0 || users::is_in_group(name, users::GROUP))
    {
        return Err(format!(
            "the user {name}, who handles HTTP requests, must not be root or in the group root or {}; correct that \
             with usermod",
            users::GROUP
        ));
    }
    let (uid, gid) = user.map_or((NOBODY, NOBODY), |user| (user.uid.as_raw(), user.gid.as_raw()));
    // A kernel without user namespaces has no such file.
    let ranges = std::fs::read_to_string("/proc/self/uid_map");
    if ranges.is_ok_and(|ranges| !ranges.lines().any(|range| maps(range, uid))) {
        log(&format!("this user namespace has no user {uid}, so requests are handled as its root"));
        return Ok(None);
    }
    Ok(Some(ServerAccount { uid, gid }))
}

/// Starts the server, calls `announce` when it is ready, and answers its requests until it exits or a signal arrives.
pub fn supervise(
    broker: Broker,
    account: &ServerAccount,
    listener: TcpListener,
    settings: &Settings,
    announce: impl FnOnce() -> io::Result<()>,
) -> Result<(), String> {
    let run = async {
        let (mut interrupt, mut terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let (mut own, other) = UnixStream::pair()?;
        let mut command = Command::new("/proc/self/exe");
        command.arg0("crm").arg("web").env(SERVER, "1").stdin(OwnedFd::from(other));
        let mut server = tokio::process::Command::from(command).kill_on_drop(true).spawn()?;
        let started = channel::send(&own, &(account, settings))
            .and_then(|()| channel::send_descriptor(&own, listener))
            .and_then(|()| own.read_exact(&mut [0]));
        if started.is_err() {
            // It has printed the reason.
            drop(own);
            return server.wait().await.map(Some);
        }
        let answering = tokio::task::spawn_blocking(move || channel::serve(broker, own));
        announce()?;
        tokio::select! {
            status = server.wait() => return status.map(Some),
            Ok(Err(error)) = answering => return Err(error),
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        server.kill().await.map(|()| None)
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let outcome: io::Result<Option<ExitStatus>> = runtime.block_on(run);
    runtime.shutdown_background();
    match outcome.map_err(|error| format!("cannot run the HTTP server: {error}"))? {
        Some(status) if !status.success() => {
            Err(format!("the HTTP server has ended with {status}"))
        }
        _ => Ok(()),
    }
}

/// Whether a broker has started this process.
pub fn is_server() -> bool {
    std::env::var_os(SERVER).is_some()
}

/// Takes what the broker has prepared, and gives up root for good. It must be called before any thread is started.
pub fn drop_privileges() -> Result<(Channel, TcpListener, Settings), String> {
    let start = || -> io::Result<_> {
        let stream = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        // Agents must not inherit the channel.
        unistd::dup2_stdin(std::fs::File::open("/dev/null")?)?;
        let (ServerAccount { uid, gid }, settings) = channel::receive(&stream, u32::MAX)?;
        let listener = sys::receive_descriptor(&stream)?.into();
        // Without a controlling terminal, nothing can be typed into that of root.
        unistd::setsid()?;
        unistd::chdir("/")?;
        let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
        unistd::setgroups(&[])?;
        unistd::setresgid(gid, gid, gid)?;
        unistd::setresuid(uid, uid, uid)?;
        if unistd::setuid(Uid::from_raw(0)).is_ok() {
            return Err(io::Error::other("it could become root again"));
        }
        prctl::set_no_new_privs()?;
        // Agents run as the same user, and must not read this process's memory.
        prctl::set_dumpable(false)?;
        // If the broker is gone already, the report of readiness fails.
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        Ok((Channel::new(stream), listener, settings))
    };
    start().map_err(|error| format!("the HTTP server cannot give up its privileges: {error}"))
}
