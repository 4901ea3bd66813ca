//! A connection to the local Corosync through its client libraries, which are loaded at run time.
//!
//! The calls have no timeout and need a large stack, so a [`Connection`] belongs on a thread of its own with
//! [`STACK_SIZE`].

#[allow(unsafe_code)]
mod sys;

use std::collections::BTreeMap;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use crm_messaging::group::NodeId;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::{Notice, Process, Timing};
pub use sys::Error;

/// The stack that the libraries need.
pub const STACK_SIZE: usize = 8 << 20;
/// The name of the process group.
pub const GROUP: &str = "crm";
/// The most events that are read at a time.
const BATCH: usize = 256;
/// More nodes than Corosync supports.
const MAX_NODES: usize = 1024;

/// Corosync's running configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Its timeouts.
    pub timing: Timing,
    /// The votes of each node that has a `nodeid`.
    pub votes: BTreeMap<NodeId, u32>,
    /// `quorum.two_node`
    pub two_node: bool,
    /// Whether a quorum device is configured.
    pub has_device: bool,
}

/// What corosync-qdevice does for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceState {
    /// It does not run, or has stopped answering Corosync.
    Absent,
    /// It runs, but does not give the node its vote.
    Abstaining,
    /// The node has its vote.
    Voting,
}

impl DeviceState {
    const REGISTERED: u32 = 64;
    const ALIVE: u32 = 128;
    const CASTS_VOTE: u32 = 256;

    /// Asks Corosync, over a connection of its own.
    ///
    /// # Errors
    /// The library is missing, or Corosync does not answer.
    pub fn query(node: NodeId) -> Result<DeviceState, Error> {
        let flags = sys::VoteClient::connect()?.flags(node.0)?;
        Ok(DeviceState::of_flags(flags))
    }

    fn of_flags(flags: u32) -> DeviceState {
        let has = |flag: u32| flags & flag != 0;

        if !has(Self::REGISTERED) || !has(Self::ALIVE) {
            DeviceState::Absent
        } else if has(Self::CASTS_VOTE) {
            DeviceState::Voting
        } else {
            DeviceState::Abstaining
        }
    }
}

/// A member of the process group that also tracks quorum.
pub struct Connection(sys::Client);

impl Connection {
    /// Loads the libraries and connects, without joining the group.
    ///
    /// # Errors
    /// A library is missing, or Corosync does not run or is not ready.
    pub fn open() -> Result<Connection, Error> {
        sys::Client::connect().map(Connection)
    }

    /// This process, as the group will name it.
    ///
    /// # Errors
    /// Corosync does not answer.
    pub fn local(&self) -> Result<Process, Error> {
        Ok(Process { node: NodeId(self.0.local_node()?), pid: std::process::id() })
    }

    /// Joins the group.
    ///
    /// # Errors
    /// Corosync is forming a ring, or does not answer.
    pub fn join(&self) -> Result<(), Error> {
        self.0.join(GROUP)
    }

    /// Leaves the group. The other members have been told of a clean leave before, so a failure does not matter.
    pub fn leave(self) {
        let _ = self.0.leave(GROUP);
    }

    /// Reads Corosync's running configuration.
    ///
    /// # Errors
    /// Corosync does not answer.
    pub fn settings(&self) -> Result<Settings, Error> {
        let time = |key: &str, default: u32| {
            Ok::<_, Error>(Duration::from_millis(self.0.number(key)?.unwrap_or(default).into()))
        };
        let has_device = self.0.exists("quorum.device.model")?;
        let timing = Timing {
            token: time("runtime.config.totem.token", 3000)?,
            consensus: time("runtime.config.totem.consensus", 3600)?,
            device: if has_device {
                time("quorum.device.sync_timeout", 30_000)?
            } else {
                Duration::ZERO
            },
        };
        let mut votes = BTreeMap::new();
        for index in 0..MAX_NODES {
            let Some(id) = self.0.number(&format!("nodelist.node.{index}.nodeid"))? else { break };
            votes.insert(
                NodeId(id),
                self.0.number(&format!("nodelist.node.{index}.quorum_votes"))?.unwrap_or(1),
            );
        }
        Ok(Settings {
            timing,
            votes,
            two_node: self.0.number("quorum.two_node")?.is_some_and(|on| on != 0),
            has_device,
        })
    }

    /// Ends Corosync's `wait_for_all` in this partition, if it applies.
    ///
    /// # Errors
    /// Corosync is forming a ring, does not answer, or does not let this user change its keys.
    pub fn cancel_wait_for_all(&self) -> Result<(), Error> {
        self.0.set_byte("quorum.cancel_wait_for_all", 1)
    }

    /// Sends a frame to the group.
    ///
    /// # Errors
    /// [`Error::Busy`] while a ring is formed or Corosync's queue is full.
    pub fn multicast(&self, frame: &[u8]) -> Result<(), Error> {
        self.0.multicast(frame)
    }

    /// Waits until Corosync has events, `also` is readable or the timeout has passed, and returns the events.
    ///
    /// # Errors
    /// The connection has ended.
    pub fn receive(&self, also: BorrowedFd<'_>, timeout: Duration) -> Result<Vec<Notice>, Error> {
        let [group, quorum] = self.0.descriptors();
        let mut descriptors = [group, quorum, also].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        // After an interruption nothing is ready, and the caller comes back.
        let _ = poll(&mut descriptors, PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX));
        let ready =
            descriptors.map(|descriptor| descriptor.revents().unwrap_or(PollFlags::empty()));
        if ready[..2].iter().any(|flags| flags.intersects(PollFlags::POLLHUP | PollFlags::POLLERR))
        {
            return Err(Error::NotRunning);
        }
        self.0.dispatch(!ready[0].is_empty(), !ready[1].is_empty(), BATCH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_device_that_is_alive_has_a_vote() {
        // Without corosync-qdevice, after it was killed, without its server, and with it.
        let states = [0x2, 0x142, 0xc2, 0x1c2].map(DeviceState::of_flags);

        let [absent, abstaining, voting] =
            [DeviceState::Absent, DeviceState::Abstaining, DeviceState::Voting];
        assert_eq!(states, [absent, absent, abstaining, voting]);
    }
}
