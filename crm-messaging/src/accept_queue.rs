//! Holds new TCP connections until they have sent their first message, so that idle ones delay nobody.
//!
//! One thread polls the listener and all waiting connections. A connection is closed when it times out, or when it is
//! the oldest one and the queue is full.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read as _};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

/// Connections that may wait. This stays well below the usual limit of 1024 open files.
pub const MAX_WAITING: usize = 256;
/// Connections accepted between two polls, so that each is polled several times before it can be evicted.
const ACCEPT_BATCH: usize = MAX_WAITING / 8;
/// How long a connection may take to send its first message.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after an error such as running out of file descriptors.
const RETRY: Duration = Duration::from_millis(100);

/// A connection and what it has sent so far.
#[derive(Debug)]
pub struct Arrival {
    /// The connection; in blocking mode once it has left the queue.
    pub stream: TcpStream,
    /// The bytes that were read from it.
    pub received: Vec<u8>,
}

/// A listener that yields only connections that have sent a message.
#[derive(Debug)]
pub struct AcceptQueue {
    listener: TcpListener,
    max_bytes: usize,
    is_complete: fn(&[u8]) -> bool,
    /// With their deadlines, oldest first.
    waiting: VecDeque<(Instant, Arrival)>,
    ready: VecDeque<Arrival>,
}

impl AcceptQueue {
    /// The first message ends when `is_complete` accepts it, or after `max_bytes`.
    ///
    /// # Errors
    /// The listener cannot be made non-blocking.
    pub fn new(
        listener: TcpListener,
        max_bytes: usize,
        is_complete: fn(&[u8]) -> bool,
    ) -> io::Result<AcceptQueue> {
        listener.set_nonblocking(true)?;
        let (waiting, ready) = (VecDeque::new(), VecDeque::new());
        Ok(AcceptQueue { listener, max_bytes, is_complete, waiting, ready })
    }

    /// Blocks until a connection has sent its first message.
    pub fn wait(&mut self) -> Arrival {
        loop {
            if let Some(arrival) = self.ready.pop_front() {
                return arrival;
            }
            let readable = self.poll();
            let now = Instant::now();
            for ((deadline, mut arrival), readable) in
                std::mem::take(&mut self.waiting).into_iter().zip(readable)
            {
                match if readable { self.read(&mut arrival) } else { Ok(false) } {
                    Ok(true) => self.ready.push_back(arrival),
                    Ok(false) if now < deadline => self.waiting.push_back((deadline, arrival)),
                    Ok(false) | Err(_) => {}
                }
            }
            self.accept();
        }
    }

    /// Waits for activity or the next deadline. Returns for each waiting connection whether it is readable.
    fn poll(&self) -> Vec<bool> {
        let streams = self.waiting.iter().map(|(_, arrival)| arrival.stream.as_fd());
        let all = streams.chain([self.listener.as_fd()]);
        let mut fds: Vec<_> = all.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        let timeout = self.waiting.front().map_or(PollTimeout::NONE, |(deadline, _)| {
            let left = deadline.saturating_duration_since(Instant::now());
            PollTimeout::try_from(left + Duration::from_millis(1)).unwrap_or(PollTimeout::MAX)
        });
        if poll(&mut fds, timeout).is_err() {
            std::thread::sleep(RETRY);
        }
        fds.iter().map(|fd| fd.any().unwrap_or(true)).collect()
    }

    /// Reads what has arrived. Returns whether the message is complete.
    fn read(&self, arrival: &mut Arrival) -> io::Result<bool> {
        let room = self.max_bytes - arrival.received.len();
        let ended = match (&arrival.stream).take(room as u64).read_to_end(&mut arrival.received) {
            Ok(_) => true,
            Err(error) if error.kind() == ErrorKind::WouldBlock => false,
            Err(error) => return Err(error),
        };
        if arrival.received.len() == self.max_bytes || (self.is_complete)(&arrival.received) {
            arrival.stream.set_nonblocking(false)?;
            return Ok(true);
        }
        if ended { Err(ErrorKind::UnexpectedEof.into()) } else { Ok(false) }
    }

    fn accept(&mut self) {
        for _ in 0..ACCEPT_BATCH {
            match self.listener.accept() {
                Ok((stream, _)) if stream.set_nonblocking(true).is_ok() => {
                    if self.waiting.len() >= MAX_WAITING {
                        self.waiting.pop_front();
                    }
                    let arrival = Arrival { stream, received: Vec::new() };
                    self.waiting.push_back((Instant::now() + TIMEOUT, arrival));
                }
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(_) => {
                    // Probably out of file descriptors: free one, or wait for somebody else to.
                    if self.waiting.pop_front().is_none() {
                        std::thread::sleep(RETRY);
                    }
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn idle_connections_are_evicted_and_never_returned() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let mut queue = AcceptQueue::new(listener, 8, |bytes| bytes.ends_with(b"\n")).unwrap();
        let server = std::thread::spawn(move || {
            let received = [queue.wait().received, queue.wait().received];
            (received, queue.waiting.len())
        });
        let connect = |bytes: &[u8]| {
            let mut stream = TcpStream::connect(address).unwrap();
            stream.write_all(bytes).unwrap();
            stream
        };
        let mut idle: Vec<_> = (0..=MAX_WAITING).map(|_| connect(b"")).collect();
        assert_eq!(idle[0].read(&mut [0]).unwrap(), 0, "the oldest is closed");
        let _clients = [connect(b"half"), connect(b"hello\n"), connect(b"0123456789")];
        let (received, waiting) = server.join().unwrap();
        assert_eq!(received, [&b"hello\n"[..], b"01234567"]);
        assert!(waiting <= MAX_WAITING);
    }
}
