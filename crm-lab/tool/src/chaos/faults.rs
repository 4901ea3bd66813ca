//! Random faults: choosing them from a seed, and injecting them into a lab.

use std::fmt;

use crm_lab::Lab;

use crate::{Result, node};

/// A generator (xorshift) whose choices depend only on its seed.
pub struct Random(u64);

impl Random {
    /// The generator for a seed.
    pub fn new(seed: u64) -> Random {
        Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    /// A number below `bound`, or 0 if that is 0.
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % bound.max(1) as u64).unwrap_or(0)
    }

    /// One of `choices`, which must not be empty.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

/// Something that happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault<'a> {
    /// The daemon gets SIGKILL.
    KillDaemon,
    /// The daemon gets SIGSTOP, so it hangs while its resources keep running.
    HangDaemon,
    /// The node loses its link to the other nodes.
    PullCable,
    /// The node loses power.
    Crash,
    /// The daemon's disk has no room left.
    FillDisk,
    /// An administrator moves this resource, and clears the constraint.
    Move(&'a str),
    /// All partitions end, and all cables are plugged in.
    Reconnect,
    /// An administrator restarts the daemon.
    RestartDaemon,
    /// All processes of the node freeze.
    Pause,
    /// The node and this one are separated from the others.
    Partition(&'a str),
    /// The stand-in for this resource fails, if it runs on the node.
    Fail(&'a str),
}

/// The file that fills a daemon's disk.
pub(super) const FILL: &str = "/var/lib/crm/fill";

impl<'a> Fault<'a> {
    /// How many values [`Fault::numbered`] takes.
    pub const BASIC: usize = 10;

    /// The fault for a random number below [`Fault::BASIC`]. It works with any agent; `resource` is the one to move.
    pub fn numbered(number: usize, resource: &'a str) -> Fault<'a> {
        match number {
            0 => Fault::KillDaemon,
            1 => Fault::HangDaemon,
            2 => Fault::PullCable,
            3 => Fault::Crash,
            4 => Fault::FillDisk,
            5 => Fault::Move(resource),
            6 | 7 => Fault::Reconnect,
            _ => Fault::RestartDaemon,
        }
    }

    /// Injects the fault on `host`. Returns false if earlier faults prevent that, for example because the host is off.
    ///
    /// # Errors
    /// The lab itself has failed.
    pub fn inject(self, lab: &Lab, host: &str) -> Result<bool> {
        let seconds = 20 * node::slowness(lab.names().len());
        let run = |program: &[&str]| node::run(lab, host, seconds, program).is_ok();
        let signal = |name| {
            let daemon = node::daemons(lab, host).pop();
            daemon.is_some_and(|pid| run(&["sh", "-c", &format!("kill -{name} {pid}")]))
        };
        Ok(match self {
            Fault::KillDaemon => signal("KILL"),
            Fault::HangDaemon => signal("STOP"),
            Fault::PullCable => lab.set_cut(host, true).map(|()| true)?,
            Fault::Crash => {
                let was_on = lab.is_on(host);
                lab.power_off(host).map(|()| was_on)?
            }
            Fault::FillDisk => {
                run(&["sh", "-c", &format!("dd if=/dev/zero of={FILL} bs=64k; true")])
            }
            Fault::Move(resource) => {
                let moved = run(&["crm", "crm_resource", "--move", "-r", resource]);
                run(&["crm", "crm_resource", "--clear", "-r", resource]);
                moved
            }
            Fault::Reconnect => {
                lab.names().iter().try_for_each(|h| lab.reconnect(h)).map(|()| true)?
            }
            Fault::RestartDaemon => run(&["crm", "-F", "cluster", "restart"]),
            Fault::Pause => lab.set_paused(host, true).is_ok(),
            Fault::Partition(other) => {
                let partition = unused_partition(lab);
                lab.set_partition(host, partition)?;
                lab.set_partition(other, partition).map(|()| true)?
            }
            Fault::Fail(resource) => fail(lab, host, resource),
        })
    }
}

impl fmt::Display for Fault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::KillDaemon => f.write_str("kill the daemon"),
            Fault::HangDaemon => f.write_str("hang the daemon"),
            Fault::PullCable => f.write_str("pull the cable"),
            Fault::Crash => f.write_str("crash"),
            Fault::FillDisk => f.write_str("fill the disk"),
            Fault::Move(resource) => write!(f, "move {resource}"),
            Fault::Reconnect => f.write_str("reconnect all nodes"),
            Fault::RestartDaemon => f.write_str("restart the daemon"),
            Fault::Pause => f.write_str("pause"),
            Fault::Partition(other) => write!(f, "partition, together with {other}"),
            Fault::Fail(resource) => write!(f, "fail {resource}"),
        }
    }
}

/// Undoes all faults of a host and powers it on. Returns false if it was fenced or reset meanwhile.
///
/// # Errors
/// The lab itself has failed.
pub fn repair(lab: &Lab, host: &str) -> Result<bool> {
    lab.reconnect(host)?;
    lab.power_on(host)?;
    // This also continues a daemon that hangs.
    Ok(lab.set_paused(host, false).is_ok() && node::run(lab, host, 20, &["rm", "-f", FILL]).is_ok())
}

/// The number of a partition without hosts.
pub(crate) fn unused_partition(lab: &Lab) -> u8 {
    let used: Vec<u8> = lab.names().iter().map(|name| lab.partition(name)).collect();
    (1..u8::MAX).find(|number| !used.contains(number)).unwrap_or(u8::MAX)
}

/// Stops a stand-in behind the cluster's back. Returns whether it was running on `host`.
pub(crate) fn fail(lab: &Lab, host: &str, resource: &str) -> bool {
    let Some(root) = lab.root(host) else { return false };
    let files = std::fs::read_dir(root.join(node::STATE)).into_iter().flatten().flatten();
    let own = files.filter(|file| {
        let role = file.file_name().to_str().and_then(node::Role::of_file);
        role.is_some_and(|role| role.resource == resource)
    });
    own.filter(|file| std::fs::remove_file(file.path()).is_ok()).count() > 0
}
