//! The socket on which commands of the remote host reach the cluster. It exists only while a member is connected, so
//! that they fail at once otherwise.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_core::cib::Element;
use nix::unistd::Group;
use tokio::net::UnixListener;
use tokio::sync::mpsc;

use crate::tunnel::{End, Tunnel};

const NAME: &str = "crm.sock";
/// How long to wait for a free session or descriptor before trying again.
const RETRY: Duration = Duration::from_millis(20);

/// The socket and its sessions, for one holder.
pub(crate) struct LocalSocket {
    path: PathBuf,
    listener: UnixListener,
    tunnel: Tunnel,
    outgoing: mpsc::Receiver<Element>,
    opened: u64,
}

/// Removes the socket of an earlier daemon.
///
/// # Errors
/// A daemon still serves it.
pub(crate) fn remove_stale(run: &Path) -> Result<(), String> {
    let path = run.join(NAME);
    if std::os::unix::net::UnixStream::connect(&path).is_ok() {
        return Err("this machine is a cluster member, and cannot be a remote node too; stop that daemon with 'crm \
                    cluster stop'"
            .into());
    }
    // If it cannot be removed, binding reports why.
    let _ = fs::remove_file(path);
    Ok(())
}

impl LocalSocket {
    /// Creates the socket for root and the group `haclient`. The umask keeps others out from the start.
    pub(crate) fn bind(run: &Path) -> io::Result<LocalSocket> {
        let path = run.join(NAME);
        let listener = UnixListener::bind(&path)?;
        let (sender, outgoing) = mpsc::channel(16);
        let tunnel = Tunnel::new(End::Host, sender);
        let socket = LocalSocket { path, listener, tunnel, outgoing, opened: 0 };
        let group = Group::from_name("haclient").ok().flatten();
        let is_shared =
            group.is_some_and(|group| chown(&socket.path, None, Some(group.gid.as_raw())).is_ok());
        let mode = if is_shared { 0o660 } else { 0o600 };
        fs::set_permissions(&socket.path, Permissions::from_mode(mode))?;
        Ok(socket)
    }

    /// Accepts clients until there is a message for the member. Cancel-safe.
    pub(crate) async fn next_message(&mut self) -> Element {
        let mut has_failed = false;
        loop {
            let accepts = self.tunnel.has_room() && !std::mem::take(&mut has_failed);
            tokio::select! {
                Some(message) = self.outgoing.recv() => return message,
                client = self.listener.accept(), if accepts => match client {
                    Ok((stream, _)) => {
                        self.opened += 1;
                        self.tunnel.open(&self.opened.to_string(), stream);
                    }
                    Err(_) => has_failed = true,
                },
                () = tokio::time::sleep(RETRY), if !accepts => {}
            }
        }
    }

    /// Handles a message of the member. One for a session that has ended is dropped.
    pub(crate) fn deliver(&mut self, message: &Element) {
        self.tunnel.deliver(message);
    }
}

impl Drop for LocalSocket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
