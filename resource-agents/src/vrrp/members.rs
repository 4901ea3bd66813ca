//! What the routers on the other nodes have published. A thread asks the cluster, so that advertisements never wait.

use std::io::{self, Read as _, Write as _};
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use super::election::Member;
use crate::attribute;
use crate::declare::Context;

/// The published state of a backup that does not bid yet.
pub const LISTENING: &str = "LISTENING";

/// The last answer, and the question that may be open.
pub struct Members {
    /// The other nodes.
    pub known: Vec<Member>,
    asked: Option<Instant>,
    is_pending: bool,
    thread: UnixStream,
    answers: Receiver<Option<Vec<Member>>>,
}

impl Members {
    /// Starts the thread, which reads this node attribute.
    pub fn new(context: &Context, name: String) -> io::Result<Self> {
        let (thread, mut main) = UnixStream::pair()?;
        thread.set_nonblocking(true)?;
        let ((sender, answers), context) = (channel(), context.clone());
        std::thread::spawn(move || {
            while main.read_exact(&mut [0]).is_ok() {
                let others = attribute::everywhere(&context, &name).ok().map(|all| {
                    let others = all.iter().filter(|(node, _)| *node != context.node());
                    others.filter_map(|(_, value)| parse(value)).collect()
                });
                if sender.send(others).is_err() || main.write_all(&[0]).is_err() {
                    break;
                }
            }
        });
        Ok(Self { known: Vec::new(), asked: None, is_pending: false, thread, answers })
    }

    /// Asks again, unless the last question is open or younger than `age`.
    pub fn refresh(&mut self, age: Duration, now: Instant) {
        if !self.is_pending && self.asked.is_none_or(|asked| now >= asked + age) {
            self.is_pending = self.thread.write_all(&[0]).is_ok();
            self.asked = Some(now);
        }
    }

    /// Returns whether an answer has arrived.
    pub fn receive(&mut self) -> bool {
        if !self.is_pending || self.thread.read_exact(&mut [0]).is_err() {
            return false;
        }
        self.is_pending = false;
        self.known = self.answers.try_recv().ok().flatten().unwrap_or_default();
        true
    }

    /// Whether advertisements from this address come from a node of the cluster.
    pub fn contains(&self, source: IpAddr) -> bool {
        self.known.iter().any(|member| member.source == Some(source))
    }
}

impl AsFd for Members {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.thread.as_fd()
    }
}

/// Reads `STATE PRIORITY [SOURCE] [PROBLEM]`.
fn parse(value: &str) -> Option<Member> {
    let mut words = value.split(' ');
    let state = words.next()?;
    Some(Member {
        is_master: state == "MASTER",
        is_listening: state == LISTENING,
        priority: words.next()?.parse().ok()?,
        source: words.next().and_then(|word| word.parse().ok()),
    })
}
