//! Finds processes in `/proc`, and terminates them.

use std::collections::BTreeSet;
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::declare::{Code, Failure};

/// How often one process is checked for its exit.
const POLL: Duration = Duration::from_millis(5);
/// How often all processes are searched meanwhile. That takes processor time from the server that is stopping.
const SEARCH: Duration = Duration::from_millis(250);
/// How often SIGTERM is repeated: a server can miss it while it sets up its signal handling.
const REPEAT: Duration = Duration::from_secs(2);

/// Fields of `/proc/PID/stat`.
pub struct Stat {
    /// False for a zombie whose threads have all exited.
    pub runs: bool,
    /// The process group.
    pub group: i32,
    /// The session.
    pub session: i32,
    /// It has a controlling terminal.
    pub has_terminal: bool,
    /// Clock ticks between boot and the start of the process; distinguishes a reused PID.
    pub started: u64,
}

/// The state of a process, if it exists.
pub fn stat(pid: i32) -> Option<Stat> {
    let text = fs::read(format!("/proc/{pid}/stat")).ok()?;
    let text = String::from_utf8_lossy(&text);
    // The command name before the fields may contain parentheses.
    let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
    let threads: u32 = fields.get(17)?.parse().ok()?;
    Some(Stat {
        runs: fields[0] != "Z" || threads > 1,
        group: fields[2].parse().ok()?,
        session: fields[3].parse().ok()?,
        has_terminal: fields[4] != "0",
        started: fields.get(19)?.parse().ok()?,
    })
}

/// Every process except this one.
pub fn all() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| u32::try_from(*pid) != Ok(std::process::id()))
}

/// The command line of a process, with NUL between the arguments.
pub fn command_line(pid: i32) -> String {
    let bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Whether a path means the same to a process as to us, which is not so in a container.
pub fn shares_mounts(pid: i32) -> bool {
    let own = fs::read_link("/proc/self/ns/mnt").ok();
    fs::read_link(format!("/proc/{pid}/ns/mnt")).ok() == own
}

/// Terminates what `find` returns until it returns nothing: with SIGTERM during `grace`, then with SIGKILL
/// until `limit`. Both are counted from now.
pub fn terminate(
    what: &str,
    find: impl Fn() -> Result<Vec<i32>, Failure>,
    grace: Duration,
    limit: Duration,
) -> Result<(), Failure> {
    let begin = Instant::now();
    let (mut signalled, mut repeated) = (BTreeSet::new(), begin);
    loop {
        // A process stops matching `find` before it has released its files.
        let mut left: BTreeSet<i32> = find()?.into_iter().collect();
        let is_exiting = |(pid, started): &&(i32, u64)| {
            stat(*pid).is_some_and(|stat| stat.runs && stat.started == *started)
        };
        left.extend(signalled.iter().filter(is_exiting).map(|(pid, _)| *pid));
        let Some(&first) = left.first() else { return Ok(()) };
        if begin.elapsed() >= limit {
            let reason = format!("{what} (process {first}) does not exit, even after SIGKILL");
            return Err(Failure::new(Code::Error, reason));
        }
        let is_due = repeated.elapsed() >= REPEAT;
        if is_due {
            repeated = Instant::now();
        }
        for pid in left {
            let is_new = signalled.insert((pid, stat(pid).map_or(0, |stat| stat.started)));
            // An error means that the process has exited, or is found again in the next round.
            if begin.elapsed() >= grace {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            } else if is_new || is_due {
                let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
            }
        }
        let next_step = if begin.elapsed() < grace { grace } else { limit };
        await_exit(first, SEARCH.min(next_step.saturating_sub(begin.elapsed())));
    }
}

/// Sleeps until a process has exited, but not much longer than `limit`.
fn await_exit(pid: i32, limit: Duration) {
    let begin = Instant::now();
    loop {
        sleep(POLL);
        if begin.elapsed() >= limit || !stat(pid).is_some_and(|stat| stat.runs) {
            return;
        }
    }
}
