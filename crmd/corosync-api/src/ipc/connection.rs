//! One client: its socket, its three buffers, and the events that do not fit into them yet.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read as _};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;
use std::path::Path;

use bytes::Bytes;
use nix::errno::Errno;
use nix::sys::epoll::Epoll;

use super::MAX_BACKLOG;
use super::listener::{Applicant, write};
use super::ring_buffer::{Corrupt, Export, RingBuffer};
use crate::service::{Client, ClientId};
use crate::wire::{Packet, handshake};

pub(super) const TOO_SLOW: &str = "it does not read its events";
/// Added to the size of each queued event, for its bookkeeping.
const EVENT_OVERHEAD: usize = 128;

/// Why a connection must be closed.
type Fault = &'static str;

fn corrupt(_: Corrupt) -> Fault {
    "it has corrupted its shared memory"
}

pub(super) struct Connection {
    socket: UnixStream,
    client: Client,
    requests: RingBuffer,
    replies: RingBuffer,
    events: RingBuffer,
    /// The names of the buffers, until the client has mapped them.
    exports: Vec<Export>,
    backlog: VecDeque<Packet>,
    backlog_size: usize,
    /// Events in the buffer whose wake-up bytes did not fit into the socket.
    unsignaled: usize,
    /// The client has closed its socket.
    has_hung_up: bool,
}

impl Connection {
    /// Creates the buffers and completes the handshake.
    pub(super) fn open(
        applicant: Applicant,
        directory: &Path,
        id: ClientId,
    ) -> io::Result<Connection> {
        let paths =
            ["request", "response", "event"].map(|name| directory.join(format!("{}-{name}", id.0)));
        let max_message = applicant.client.max_message;
        let mut exports = Vec::new();
        let mut create = |stem: &Path| RingBuffer::create(stem, max_message, &mut exports);
        let buffers = (|| Ok([create(&paths[0])?, create(&paths[1])?, create(&paths[2])?]))();
        let [requests, replies, events] = match buffers {
            Ok(buffers) => buffers,
            Err(error) => {
                applicant.refuse(Errno::ENOMEM);
                return Err(error);
            }
        };
        let Applicant { socket, client } = applicant;
        let reply = handshake::accept(
            max_message,
            paths.each_ref().map(|path| path.as_os_str().as_bytes()),
        );
        if write(&socket, &reply)? != reply.len() {
            return Err(ErrorKind::WriteZero.into());
        }
        Ok(Connection {
            socket,
            client,
            requests,
            replies,
            events,
            exports,
            backlog: VecDeque::new(),
            backlog_size: 0,
            unsignaled: 0,
            has_hung_up: false,
        })
    }

    pub(super) fn client(&self) -> Client {
        self.client
    }

    /// Discards wake-up bytes, and notices a closed socket. The bytes are read even while requests are not, because
    /// libqb spins when its socket is full.
    pub(super) fn read_socket(&mut self, epoll: &Epoll) {
        match (&self.socket).read(&mut [0; 4096]) {
            Ok(1..) => self.exports.clear(),
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Ok(0) | Err(_) => {
                self.has_hung_up = true;
                (self.backlog, self.backlog_size, self.unsignaled) = (VecDeque::new(), 0, 0);
                let _ = epoll.delete(&self.socket);
            }
        }
    }

    pub(super) fn has_request(&self) -> bool {
        self.requests.has_chunk()
    }

    pub(super) fn next_request(&mut self) -> Result<Option<Bytes>, Fault> {
        self.requests.read().map_err(corrupt)
    }

    /// The client has gone, and all its requests have been read.
    pub(super) fn is_finished(&self) -> bool {
        self.has_hung_up && !self.has_request()
    }

    /// A client waits for each reply before its next request, so there is always room.
    pub(super) fn reply(&mut self, packet: &Packet) -> Result<(), Fault> {
        self.replies
            .write(packet)
            .map_err(corrupt)?
            .then_some(())
            .ok_or("it does not read its replies")
    }

    /// An event is never dropped: a client that falls too far behind loses its connection instead.
    pub(super) fn queue_event(&mut self, packet: Packet) -> Result<(), Fault> {
        if !self.has_hung_up {
            self.backlog_size += packet.size() + EVENT_OVERHEAD;
            self.backlog.push_back(packet);
        }
        if self.backlog_size > MAX_BACKLOG {
            self.flush()?;
        }
        if self.backlog_size > MAX_BACKLOG { Err(TOO_SLOW) } else { Ok(()) }
    }

    pub(super) fn backlog(&self) -> usize {
        self.backlog_size
    }

    /// Whether events wait for the client to read.
    pub(super) fn is_blocked(&self) -> bool {
        !self.backlog.is_empty() || self.unsignaled > 0
    }

    /// Moves events into the buffer and signals them. Returns whether there was any progress.
    pub(super) fn flush(&mut self) -> Result<bool, Fault> {
        let mut progressed = false;
        while let Some(packet) = self.backlog.front()
            && self.events.write(packet).map_err(corrupt)?
        {
            self.backlog_size -= packet.size() + EVENT_OVERHEAD;
            self.backlog.pop_front();
            self.unsignaled += 1;
            progressed = true;
        }
        // An error means that the socket is full, or closed, which the next read reports.
        while self.unsignaled > 0
            && let Ok(written @ 1..) = write(&self.socket, &[1; 4096][..self.unsignaled.min(4096)])
        {
            self.unsignaled -= written;
            progressed = true;
        }
        Ok(progressed)
    }
}

impl AsFd for Connection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}
