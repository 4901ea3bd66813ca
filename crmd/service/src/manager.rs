//! The connection to the service manager, as described in sd_notify(3). Without one, notifications do nothing.
//!
//! systemd passes the connection in environment variables. A child that inherits them speaks for the whole unit: a
//! temporary database server would report it as stopping. [`detach_from_environment`] therefore removes them.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

pub use sd_notify::NotifyState;

const NOTIFY_SOCKET: &str = "NOTIFY_SOCKET";
const JOURNAL_STREAM: &str = "JOURNAL_STREAM";

#[derive(Debug)]
struct Manager {
    socket: Option<OsString>,
    /// The value of `JOURNAL_STREAM`, if it describes standard error.
    journal_stream: Option<String>,
    watchdog: Option<Duration>,
}

fn manager() -> &'static Manager {
    static MANAGER: OnceLock<Manager> = OnceLock::new();
    MANAGER.get_or_init(|| {
        let stderr = nix::sys::stat::fstat(io::stderr()).ok();
        let stream = stderr.map(|file| format!("{}:{}", file.st_dev, file.st_ino));
        Manager {
            socket: std::env::var_os(NOTIFY_SOCKET),
            journal_stream: stream.filter(|own| std::env::var(JOURNAL_STREAM).as_ref() == Ok(own)),
            watchdog: sd_notify::watchdog_enabled(),
        }
    })
}

/// Keeps the service manager's variables from all future children. Call it before the first thread is started.
pub fn detach_from_environment() {
    manager();
    crate::sys::remove_variables(&[NOTIFY_SOCKET, "WATCHDOG_PID", "WATCHDOG_USEC", JOURNAL_STREAM]);
}

/// Lets a child that is a part of the daemon send notifications and log to the journal.
pub fn share_with(child: &mut Command) {
    child.envs(manager().socket.iter().map(|socket| (NOTIFY_SOCKET, socket)));
    child.envs(manager().journal_stream.iter().map(|stream| (JOURNAL_STREAM, stream)));
}

/// Whether standard error is connected to the journal.
pub fn has_journal() -> bool {
    manager().journal_stream.is_some()
}

/// The unit's `WatchdogSec=`, if this process has to send the keep-alives.
pub fn watchdog_timeout() -> Option<Duration> {
    manager().watchdog
}

/// Sends a notification. If that fails, the service manager reports a timeout.
pub fn notify(states: &[NotifyState<'_>]) {
    if let Some(socket) = &manager().socket {
        let _ = send(socket, states);
    }
}

fn send(socket: &OsStr, states: &[NotifyState<'_>]) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let message: String = states.iter().map(|state| state.to_string() + "\n").collect();
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifications_reach_a_path_and_an_abstract_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify").display().to_string();
        let sockets = [
            (path.clone(), SocketAddr::from_pathname(&path)),
            (format!("@{path}"), SocketAddr::from_abstract_name(&path)),
        ];
        for (variable, address) in sockets {
            let manager = UnixDatagram::bind_addr(&address.unwrap()).unwrap();
            send(variable.as_ref(), &[NotifyState::Ready, NotifyState::Status("up")]).unwrap();
            let mut message = [0; 64];
            let length = manager.recv(&mut message).unwrap();
            assert_eq!(&message[..length], b"READY=1\nSTATUS=up\n");
        }
    }
}
