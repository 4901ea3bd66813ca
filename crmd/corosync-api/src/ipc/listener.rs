//! Accepts connections, reads their handshakes and authorizes them.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, ErrorKind, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollEvent, EpollFlags};
use nix::sys::socket::{MsgFlags, getsockopt, send, sockopt};

use super::LISTENER;
use crate::service::Client;
use crate::wire::{Api, handshake};

/// Connections that have not completed the handshake. Any user can open one, so theirs are evicted first.
const MAX_PENDING: usize = 64;
/// libqb pads an abstract address with zeros to the full size of `sun_path`, less the leading zero.
const ABSTRACT_NAME_SIZE: usize = 107;

/// Where the five sockets are.
#[derive(Clone, Debug)]
pub enum Sockets {
    /// In the abstract namespace.
    Abstract,
    /// In this directory.
    Files(PathBuf),
}

impl Sockets {
    /// Where this machine's libqb looks for them.
    pub fn of_system() -> Sockets {
        match Path::new("/etc/libqb/force-filesystem-sockets").exists() {
            true => Sockets::Files("/var/run".into()),
            false => Sockets::Abstract,
        }
    }

    fn bind(&self, name: &str) -> io::Result<UnixListener> {
        match self {
            Sockets::Abstract => {
                let mut padded = name.as_bytes().to_vec();
                padded.resize(ABSTRACT_NAME_SIZE, 0);
                UnixListener::bind_addr(&SocketAddr::from_abstract_name(padded)?)
            }
            Sockets::Files(directory) => {
                let path = directory.join(name);
                if UnixStream::connect(&path)
                    .is_err_and(|e| e.kind() == ErrorKind::ConnectionRefused)
                {
                    fs::remove_file(&path)?;
                }
                UnixListener::bind(path)
            }
        }
    }
}

/// An authorized client that waits for the reply to its handshake.
pub(super) struct Applicant {
    pub socket: UnixStream,
    pub client: Client,
}

impl Applicant {
    pub(super) fn refuse(self, error: Errno) {
        refuse(&self.socket, error);
    }
}

/// Writes without blocking and without `SIGPIPE`.
pub(super) fn write(socket: &UnixStream, bytes: &[u8]) -> nix::Result<usize> {
    send(socket.as_raw_fd(), bytes, MsgFlags::MSG_NOSIGNAL | MsgFlags::MSG_DONTWAIT)
}

fn refuse(socket: &UnixStream, error: Errno) {
    // If this fails, the client sees the connection close instead.
    let _ = write(socket, &handshake::refuse(error));
}

struct Pending {
    socket: UnixStream,
    api: Api,
    /// The client's process, if it is authorized. A refusal must wait for the handshake, or libqb reports a broken
    /// pipe instead of the reason.
    pid: Option<u32>,
    request: [u8; handshake::REQUEST_SIZE],
    received: usize,
}

impl Pending {
    /// Returns whether the handshake has ended, completely or not.
    fn read(&mut self) -> bool {
        match (&self.socket).read(&mut self.request[self.received..]) {
            Ok(0) => true,
            Ok(size) => {
                self.received += size;
                self.received == self.request.len()
            }
            Err(error) => !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted),
        }
    }

    fn decide(self) -> Option<Applicant> {
        let max_message =
            handshake::parse(&self.request).filter(|_| self.received == self.request.len());
        let error = match (self.pid, max_message) {
            (Some(pid), Some(max_message)) => {
                return Some(Applicant {
                    socket: self.socket,
                    client: Client { api: self.api, pid, max_message },
                });
            }
            (None, _) => Errno::EACCES,
            (_, None) => Errno::EINVAL,
        };
        refuse(&self.socket, error);
        None
    }
}

pub(super) struct Listener {
    sockets: Vec<(Api, UnixListener)>,
    pending: VecDeque<Pending>,
}

impl Listener {
    pub(super) fn bind(sockets: &Sockets, epoll: &Epoll) -> io::Result<Listener> {
        let bind = |api: Api| {
            let socket = sockets.bind(api.name());
            let socket = socket
                .map_err(|e| io::Error::new(e.kind(), format!("socket '{}': {e}", api.name())))?;
            socket.set_nonblocking(true)?;
            epoll.add(&socket, EpollEvent::new(EpollFlags::EPOLLIN, LISTENER))?;
            Ok((api, socket))
        };
        let sockets = Api::ALL.into_iter().map(bind).collect::<io::Result<_>>()?;
        Ok(Listener { sockets, pending: VecDeque::new() })
    }

    /// Accepts at most one connection on each socket.
    pub(super) fn accept(&mut self, epoll: &Epoll) -> io::Result<()> {
        for (api, listener) in &self.sockets {
            let socket = match listener.accept() {
                Ok((socket, _)) => socket,
                Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
                Err(error) => return Err(error),
            };
            socket.set_nonblocking(true)?;
            let peer = getsockopt(&socket, sockopt::PeerCredentials)?;
            let is_authorized = peer.uid() == 0 || peer.uid() == nix::unistd::geteuid().as_raw();
            // A process of another PID namespace has the PID 0, and could not be told apart from others.
            let pid = u32::try_from(peer.pid()).ok().filter(|pid| is_authorized && *pid != 0);
            epoll.add(&socket, EpollEvent::new(EpollFlags::EPOLLIN, LISTENER))?;
            self.pending.push_back(Pending {
                socket,
                api: *api,
                pid,
                request: Default::default(),
                received: 0,
            });
            if self.pending.len() > MAX_PENDING {
                let victim =
                    self.pending.iter().position(|pending| pending.pid.is_none()).unwrap_or(0);
                let _ = self.pending.remove(victim).map(|victim| epoll.delete(&victim.socket));
            }
        }
        Ok(())
    }

    /// Reads handshakes. Refuses the invalid and unauthorized ones, and returns the rest.
    pub(super) fn take_complete(&mut self, epoll: &Epoll) -> Vec<Applicant> {
        let mut complete = Vec::new();
        for mut pending in std::mem::take(&mut self.pending) {
            if pending.read() {
                let _ = epoll.delete(&pending.socket);
                complete.extend(pending.decide());
            } else {
                self.pending.push_back(pending);
            }
        }
        complete
    }
}
