//! The server side of libqb's shared-memory IPC.
//!
//! Each client has a stream socket and three ring buffers: requests, replies and events. The socket carries the
//! handshake and one wake-up byte per request and event, and its closing tells each side that the other has died.
//! Nothing here blocks: the owner calls [`Server::poll`] when the server's descriptor is readable, after every input,
//! and when the returned timeout has passed.

mod connection;
mod listener;
mod ring_buffer;
mod sys;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};

use crate::service::{ClientId, Notice, Output, Service};
use connection::Connection;
pub use listener::Sockets;
use listener::{Applicant, Listener};

/// Connected clients. Each takes 3 MiB of shared memory.
const MAX_CLIENTS: usize = 256;
/// The events that may wait for one client, and for all. Beyond that, the slowest client is disconnected.
const MAX_BACKLOG: usize = 64 << 20;
const MAX_TOTAL_BACKLOG: usize = 256 << 20;
/// Requests that are read from one client before the others, and the engine, get their turn.
const REQUESTS_PER_TURN: usize = 64;
/// A client does not signal that it has made room in a full buffer, so the server retries at these intervals.
const RETRY_MIN: Duration = Duration::from_millis(1);
const RETRY_MAX: Duration = Duration::from_millis(64);
/// The epoll token of everything that belongs to the listener. Client IDs start at 1.
const LISTENER: u64 = 0;

/// Connects a [`Service`] to local clients.
pub struct Server {
    service: Service,
    epoll: Epoll,
    listener: Listener,
    /// Where clients find their buffers.
    directory: PathBuf,
    connections: BTreeMap<ClientId, Connection>,
    last_id: u64,
    /// The client that was served last. The next turn starts after it, so that all senders share the send window.
    last_served: ClientId,
    retry: Duration,
    notices: Vec<Notice>,
}

impl Server {
    /// Listens on the five sockets. `directory` is emptied, and only its owner can enter it.
    ///
    /// # Errors
    /// A socket is in use, the directory cannot be created, or the platform is not supported.
    pub fn bind(service: Service, sockets: &Sockets, directory: &Path) -> io::Result<Server> {
        sys::check_platform()?;
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        let listener = Listener::bind(sockets, &epoll)?;
        Ok(Server {
            service,
            epoll,
            listener,
            directory: ring_buffer::prepare_directory(directory)?,
            connections: BTreeMap::new(),
            last_id: 0,
            last_served: ClientId(0),
            retry: RETRY_MIN,
            notices: Vec::new(),
        })
    }

    /// The state machine, for the engine's inputs.
    pub fn service(&mut self) -> &mut Service {
        &mut self.service
    }

    /// Takes what the daemon has to know.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        self.route_outputs();
        std::mem::take(&mut self.notices)
    }

    /// Does a bounded amount of work. Returns when to call it again at the latest.
    pub fn poll(&mut self) -> Option<Duration> {
        let mut events = [EpollEvent::empty(); 64];
        let ready = self.epoll.wait(&mut events, EpollTimeout::ZERO).unwrap_or(0);
        let mut is_busy = false;
        let mut is_failing = false;
        for event in &events[..ready] {
            match self.connections.get_mut(&ClientId(event.data())) {
                Some(connection) => connection.read_socket(&self.epoll),
                // Accepting fails when descriptors run out. That is retried on the timer rather than at once.
                None => is_failing |= self.admit_applicants().is_err(),
            }
            is_busy = !is_failing;
        }
        is_busy |= self.serve_requests();
        let progressed = self.flush();
        if is_busy || self.has_requests() {
            return Some(Duration::ZERO);
        }
        self.retry = if progressed { RETRY_MIN } else { (self.retry * 2).min(RETRY_MAX) };
        (is_failing || self.connections.values().any(Connection::is_blocked)).then_some(self.retry)
    }

    fn admit_applicants(&mut self) -> io::Result<()> {
        let accepted = self.listener.accept(&self.epoll);
        for applicant in self.listener.take_complete(&self.epoll) {
            self.admit(applicant);
        }
        accepted
    }

    fn admit(&mut self, applicant: Applicant) {
        if self.connections.len() >= MAX_CLIENTS {
            return applicant.refuse(Errno::EAGAIN);
        }
        self.last_id += 1;
        let (id, client) = (ClientId(self.last_id), applicant.client);
        let opened = Connection::open(applicant, &self.directory, id).and_then(|connection| {
            self.epoll.add(&connection, EpollEvent::new(EpollFlags::EPOLLIN, id.0))?;
            Ok(connection)
        });
        match opened {
            Ok(connection) => {
                self.connections.insert(id, connection);
                self.service.connect(id, client);
            }
            Err(error) => tracing::warn!(
                "cannot connect process {} to {}: {error}",
                client.pid,
                client.api.name()
            ),
        }
    }

    /// Whether a request could be read now.
    fn has_requests(&self) -> bool {
        self.connections
            .iter()
            .any(|(id, connection)| connection.has_request() && self.service.accepts_request(*id))
    }

    /// Gives every client a turn. Returns whether a connection has ended.
    fn serve_requests(&mut self) -> bool {
        let mut order: Vec<ClientId> = self.connections.keys().copied().collect();
        let first = order.partition_point(|id| *id <= self.last_served);
        order.rotate_left(first);
        let mut has_ended = false;
        for id in order {
            for _ in 0..REQUESTS_PER_TURN {
                let Some(connection) = self.connections.get_mut(&id) else { break };
                if !self.service.accepts_request(id) {
                    break;
                }
                match connection.next_request() {
                    Ok(Some(request)) => self.service.on_request(id, &request),
                    Ok(None) => break,
                    Err(reason) => self.close(id, Some(reason)),
                }
                self.last_served = id;
                self.route_outputs();
            }
            // What a client sent before it exited is still delivered.
            if self.connections.get(&id).is_some_and(Connection::is_finished) {
                self.close(id, None);
                has_ended = true;
            }
        }
        has_ended
    }

    fn route_outputs(&mut self) {
        for output in self.service.take_outputs() {
            let (id, outcome) = match output {
                Output::Reply(id, packet) => {
                    (id, self.connections.get_mut(&id).map(|c| c.reply(&packet)))
                }
                Output::Event(id, packet) => {
                    (id, self.connections.get_mut(&id).map(|c| c.queue_event(packet)))
                }
                Output::Close(id, reason) => (id, Some(Err(reason))),
                Output::Notice(notice) => {
                    self.notices.push(notice);
                    continue;
                }
            };
            if let Some(Err(reason)) = outcome {
                self.close(id, Some(reason));
            }
        }
    }

    /// Moves queued events into the clients' buffers. Returns whether any was moved.
    fn flush(&mut self) -> bool {
        self.route_outputs();
        let mut progressed = false;
        let mut broken = Vec::new();
        for (id, connection) in &mut self.connections {
            match connection.flush() {
                Ok(moved) => progressed |= moved,
                Err(reason) => broken.push((*id, reason)),
            }
        }
        broken.into_iter().for_each(|(id, reason)| self.close(id, Some(reason)));
        while self.connections.values().map(Connection::backlog).sum::<usize>() > MAX_TOTAL_BACKLOG
            && let Some((&slowest, _)) = self.connections.iter().max_by_key(|(_, c)| c.backlog())
        {
            self.close(slowest, Some(connection::TOO_SLOW));
        }
        progressed
    }

    fn close(&mut self, id: ClientId, reason: Option<&str>) {
        let Some(connection) = self.connections.remove(&id) else { return };
        // Closing the socket would not be enough while a child between fork and exec shares it.
        let _ = self.epoll.delete(&connection);
        if let Some(reason) = reason {
            let client = connection.client();
            tracing::warn!(
                "disconnected process {} from {}: {reason}",
                client.pid,
                client.api.name()
            );
        }
        self.service.disconnect(id);
    }
}

impl AsFd for Server {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.0.as_fd()
    }
}
