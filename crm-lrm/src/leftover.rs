//! Agents that outlive the daemon that started them, and their results.
//!
//! While an agent changes a resource, a note in the runtime directory names its process and its action. If the daemon
//! dies, the supervisor inherits the agent and appends its exit status to the note. The next daemon runs nothing of that
//! resource until the agent has ended: a probe in the middle of a start would find half a service.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::time::{Instant, sleep};

/// How often an agent that is not our child is looked for.
const LOOK: Duration = Duration::from_millis(20);
/// How many times the note of an agent that has ended is read again, while it has no exit status.
const LOOKS_FOR_STATUS: u32 = 100;
/// Notes that are read, at most.
const NOTES_MAX: usize = 10_000;
/// Bytes of output that are discarded at each look.
const DISCARDED: u64 = 1 << 20;

/// The note about one run. Its words are the process, its start time, its timeout, the action, and later the exit status.
#[derive(Clone, Debug)]
pub struct Note {
    path: PathBuf,
    action: String,
}

impl Note {
    /// None for a resource whose name no file can have.
    pub(crate) fn new(directory: &Path, resource: &str, action: &str) -> Option<Note> {
        let plain = !resource.is_empty() && !resource.starts_with('.') && !resource.contains('/');
        plain.then(|| Note { path: directory.join(resource), action: action.into() })
    }

    pub(crate) fn is_for_stop(&self) -> bool {
        self.action == "stop"
    }

    /// Records that a process runs the action, and may take this long.
    pub(crate) fn begin(&self, pid: u32, timeout: Duration) {
        // No process has the start time 0, so one that has ended already is not mistaken for another.
        let started = i32::try_from(pid).ok().and_then(start_of).unwrap_or(0);
        let text = format!("{pid} {started} {} {}\n", timeout.as_millis(), self.action);
        if let Err(error) = fs::write(&self.path, text) {
            tracing::debug!(%error, note = %self.path.display(), "cannot record a running agent");
        }
    }

    pub(crate) fn remove(&self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// For the supervisor: a process that it has inherited has ended. If that was an agent, its note gets the status.
pub fn record_exit(directory: &Path, pid: i32, status: u8) {
    for agent in find(directory).filter(|it| it.pid == pid && it.status.is_none()) {
        let file = File::options().append(true).open(&agent.note.path);
        // Without the status, a stop counts as failed.
        let _ = file.and_then(|mut file| file.write_all(format!("{status}\n").as_bytes()));
    }
}

/// An action of an earlier daemon that has failed, or a stop whose result is unknown.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) action: String,
    pub(crate) reason: String,
    /// It stays until the failure has been reported.
    pub(crate) note: Note,
}

/// An agent that an earlier daemon has started.
#[derive(Debug)]
pub(crate) struct Leftover {
    /// The resource instance it works on.
    pub(crate) resource: String,
    note: Note,
    pid: i32,
    /// Since when, in ticks of the kernel: a later process of the same number is another one.
    started: u64,
    timeout: Duration,
    status: Option<u8>,
}

/// The agents that have a note.
pub(crate) fn find(directory: &Path) -> impl Iterator<Item = Leftover> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten().take(NOTES_MAX);
    entries.filter_map(|entry| read(&entry.path()))
}

fn read(path: &Path) -> Option<Leftover> {
    let resource = path.file_name()?.to_str()?.to_owned();
    let text = fs::read_to_string(path).ok()?;
    let mut words = text.split_whitespace();
    let pid = words.next()?.parse().ok().filter(|pid| *pid > 1)?;
    let started = words.next()?.parse().ok()?;
    let timeout = Duration::from_millis(words.next()?.parse().ok()?);
    let note = Note { path: path.into(), action: words.next()?.into() };
    let status = words.next().and_then(|word| word.parse().ok());
    Some(Leftover { resource, note, pid, started, timeout, status })
}

impl Leftover {
    fn is_alive(&self) -> bool {
        start_of(self.pid) == Some(self.started)
    }

    /// Waits for its end, and returns its failure.
    pub(crate) async fn end(self) -> Option<Failure> {
        let outcome = match self.ends_in_time().await {
            true => self.outcome().await,
            false => Some("has timed out".into()),
        };
        let Leftover { note, .. } = self;
        let Some(outcome) = outcome else {
            note.remove();
            return None;
        };
        let reason = format!("the {} that the previous daemon began {outcome}", note.action);
        Some(Failure { action: note.action.clone(), reason, note })
    }

    /// Its process group is killed when its timeout expires.
    async fn ends_in_time(&self) -> bool {
        let deadline = Instant::now() + self.timeout;
        let pipes: Vec<File> = [1, 2].into_iter().filter_map(|number| self.pipe(number)).collect();
        while self.is_alive() {
            if Instant::now() >= deadline {
                tracing::warn!(
                    resource = self.resource,
                    "killed an agent left over from the previous daemon"
                );
                // Only its own group: the number was checked just now.
                let _ = killpg(Pid::from_raw(self.pid), Signal::SIGKILL);
                return false;
            }
            // The copy ends with an error as soon as the pipe is empty.
            pipes.iter().for_each(|pipe| _ = io::copy(&mut pipe.take(DISCARDED), &mut io::sink()));
            sleep(LOOK).await;
        }
        true
    }

    /// Opens one of its output pipes, which have lost their reader.
    fn pipe(&self, descriptor: u8) -> Option<File> {
        let path = format!("/proc/{}/fd/{descriptor}", self.pid);
        (self.is_alive() && fs::metadata(&path).ok()?.file_type().is_fifo()).then_some(())?;
        File::options().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path).ok()
    }

    /// How it has failed. A probe can judge an action whose result is unknown, except for a stop.
    async fn outcome(&self) -> Option<String> {
        for _ in 0..LOOKS_FOR_STATUS {
            // The note disappears if a `crmd release` has started the agent, and has seen it succeed.
            match read(&self.note.path)?.status {
                Some(0) => return None,
                Some(status) => return Some(format!("has failed with {status}")),
                None => sleep(LOOK).await,
            }
        }
        self.note.is_for_stop().then(|| "is not known to have succeeded".into())
    }
}

/// When a process was started; `None` if it has ended (a zombie has).
fn start_of(pid: i32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name, in parentheses, may contain anything.
    let mut after_name = stat.rsplit_once(')')?.1.split_whitespace();
    let state = after_name.next()?;
    (!matches!(state, "Z" | "X")).then_some(())?;
    after_name.nth(18)?.parse().ok()
}
