//! Observes when the daemon is silent although the machine runs, so that a hung daemon can be told from a paused
//! machine afterwards. This only feeds the history: when to kill the daemon is decided by `Watch`.
//!
//! The node may be fenced a moment later, so a stall is written to the disk while it lasts. A thread does that, because
//! the supervisor must never wait for a disk.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::account::{STALL_FILE, Stall};

/// The daemon's heartbeat comes every second, and is overdue after this time.
const OVERDUE: Duration = Duration::from_millis(1250);
/// The same for a process that the kernel reports as stopped.
const STOPPED: Duration = Duration::from_millis(300);
/// How often the note on the disk is renewed.
const RENEWAL: Duration = Duration::from_millis(500);
/// If the supervisor wakes later than this, it did not run itself, and the daemon's silence means nothing.
const LATE: Duration = Duration::from_millis(200);
/// A stall that ends sooner after it was first noted does not become an event.
const NOTABLE: Duration = Duration::from_millis(700);
/// How long the note stays after the daemon has had the chance to record it.
const RETENTION: Duration = Duration::from_secs(2);
/// A daemon that is killed within this time after a pause of the machine is killed because of that pause.
const AFTERMATH: Duration = Duration::from_secs(2);
/// Precedes a [`Stall`] in a line to the daemon.
const PREFIX: &str = "stalled ";

/// The silences of one daemon: a state machine without a clock.
#[derive(Debug)]
pub(super) struct Silences {
    /// The daemon's first heartbeat, at which its events begin to count their uptime.
    first: Duration,
    /// The beginning of the present silence.
    since: Duration,
    /// When the silence is to be noted next.
    due: Duration,
    /// When it was first noted, and its latest note.
    noted: Option<(Duration, Stall)>,
    /// When the note on the disk becomes obsolete.
    remove_at: Option<Duration>,
    /// When the supervisor last found that it had not run itself, and for how long at most.
    pause: Option<(Duration, Duration)>,
}

impl Silences {
    /// At the daemon's first heartbeat. It has recorded the note about its predecessor by then.
    pub(super) fn new(now: Duration) -> Silences {
        let remove_at = Some(now + RETENTION);
        Silences { first: now, since: now, due: now + OVERDUE, noted: None, remove_at, pause: None }
    }

    pub(super) fn wake_at(&self) -> Duration {
        self.due
    }

    /// The stall that lasts, if there is one.
    pub(super) fn stall(&self) -> Option<Stall> {
        self.noted.map(|(_, stall)| stall)
    }

    /// The pause of the whole machine that has just ended, if there was one.
    pub(super) fn pause(&self, now: Duration, wall_ms: u64) -> Option<Stall> {
        let (end, length) = self.pause.filter(|(end, _)| now <= *end + AFTERMATH)?;
        Some(Stall {
            id: crm_api::event::id(format_args!("pause {wall_ms} {now:?}")),
            time_ms: wall_ms.saturating_sub(ms(now.saturating_sub(end))),
            uptime_ms: ms(end.saturating_sub(self.first)),
            duration_ms: ms(length),
        })
    }

    /// Begins the silence anew if the supervisor comes late.
    fn allow_for_pause(&mut self, now: Duration) {
        if self.noted.is_none() && now > self.due + LATE {
            self.pause = Some((now, now.saturating_sub(self.since)));
            (self.since, self.due) = (now, now + OVERDUE);
        }
    }

    /// A heartbeat, or the process was continued. Returns the stall that it ends, if the daemon should record it.
    pub(super) fn heard(&mut self, now: Duration) -> Option<Stall> {
        self.allow_for_pause(now);
        let (since, ran_until) = (self.since, now.min(self.due));
        (self.since, self.due) = (now, now + OVERDUE);
        let (first_noted, stall) = self.noted.take()?;
        let is_notable = ran_until >= first_noted + NOTABLE;
        self.remove_at = Some(if is_notable { now + RETENTION } else { now });
        is_notable.then_some(Stall { duration_ms: ms(ran_until.saturating_sub(since)), ..stall })
    }

    /// The kernel has stopped the daemon's process.
    pub(super) fn stopped(&mut self, now: Duration) {
        if self.noted.is_none() && now + STOPPED < self.due {
            (self.since, self.due) = (now, now + STOPPED);
        }
    }

    /// What is to change on the disk.
    pub(super) fn look(&mut self, now: Duration, wall_ms: u64) -> Option<Change> {
        self.allow_for_pause(now);
        if now < self.due {
            return self.remove_at.take_if(|at| now >= *at).map(|_| Change::Remove);
        }
        let (first_noted, id) = match self.noted {
            Some((at, stall)) => (at, stall.id),
            None => (now, crm_api::event::id(format_args!("stall {wall_ms} {now:?}"))),
        };
        let [uptime_ms, duration_ms] =
            [self.first, self.since].map(|at| ms(now.saturating_sub(at)));
        let stall = Stall { id, time_ms: wall_ms, uptime_ms, duration_ms };
        (self.noted, self.due, self.remove_at) = (Some((first_noted, stall)), now + RENEWAL, None);
        Some(Change::Write(stall))
    }
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// A change of the note on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Write(Stall),
    Remove,
}

/// Hands changes to the thread that writes them. Only the newest one waits.
pub(super) struct Notebook(Arc<(Mutex<Option<Change>>, Condvar)>);

impl Notebook {
    /// `history` is the directory of the note.
    pub(super) fn start(history: PathBuf) -> Notebook {
        let shared = Arc::new((Mutex::new(None), Condvar::new()));
        let waiting = Arc::clone(&shared);
        let write = move || {
            loop {
                let next = waiting.0.lock().unwrap_or_else(PoisonError::into_inner);
                let next = waiting.1.wait_while(next, |next| next.is_none());
                let change = next.unwrap_or_else(PoisonError::into_inner).take();
                // The daemon reports a disk that cannot be written.
                let _ = change.map(|change| apply(&history, change));
            }
        };
        let thread = std::thread::Builder::new().name("stalls".into()).stack_size(128 << 10);
        if let Err(error) = thread.spawn(write) {
            crate::logging::say(&format!("crmd: stalls of the daemon are not recorded: {error}"));
        }
        Notebook(shared)
    }

    pub(super) fn change(&self, change: Change) {
        *self.0.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(change);
        self.0.1.notify_one();
    }
}

fn apply(history: &Path, change: Change) -> std::io::Result<()> {
    let path = history.join(STALL_FILE);
    let Change::Write(stall) = change else { return std::fs::remove_file(path) };
    // A record of constant size is replaced in place, within one sector.
    let record = format!("{:<255}\n", serde_json::to_string(&stall)?);
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
    file.write_all_at(record.as_bytes(), 0)?;
    file.sync_data()?;
    File::open(history)?.sync_all()
}

/// Tells the daemon of a stall that has ended.
pub(super) fn tell(mut socket: &UnixStream, stall: Stall) {
    if let Ok(json) = serde_json::to_string(&stall) {
        // The note on the disk remains for a daemon that does not listen.
        let _ = socket.write(format!("{PREFIX}{json}\n").as_bytes());
    }
}

/// Reads such a line.
pub(crate) fn told(line: &str) -> Option<Stall> {
    serde_json::from_str(line.strip_prefix(PREFIX)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    /// A supervisor that wakes on time until `end`. Returns its last note.
    fn run(silences: &mut Silences, end: u64) -> Option<Change> {
        let mut last = None;
        while silences.wake_at() <= MS(end) {
            last = silences.look(silences.wake_at(), 1_000_000 + ms(silences.wake_at()));
        }
        last
    }

    #[test]
    fn a_silent_daemon_is_noted_while_it_lasts_and_told_afterwards() {
        let mut silences = Silences::new(MS(0));
        assert_eq!(silences.heard(MS(1000)), None);
        let Some(Change::Write(stall)) = run(&mut silences, 4000) else { panic!("no note") };
        assert_eq!((stall.time_ms, stall.uptime_ms, stall.duration_ms), (1_003_750, 3750, 2750));
        assert_eq!(silences.heard(MS(4000)), Some(Stall { duration_ms: 3000, ..stall }));
        assert_eq!(silences.look(MS(4000), 0), None);
        silences.heard(MS(5000));
        assert_eq!(silences.look(MS(6000), 0), Some(Change::Remove));
    }

    #[test]
    fn a_paused_machine_and_a_late_heartbeat_are_no_stall() {
        let mut silences = Silences::new(MS(0));
        silences.stopped(MS(500));
        assert_eq!(silences.look(MS(9000), 0), Some(Change::Remove));
        assert_eq!(silences.pause(MS(9100), 0).map(|pause| pause.duration_ms), Some(8500));
        assert_eq!((silences.stall(), silences.heard(MS(9010))), (None, None));
        assert!(matches!(run(&mut silences, 10_300), Some(Change::Write(_))));
        assert_eq!(silences.heard(MS(10_400)), None);
        assert_eq!(silences.look(MS(10_400), 0), Some(Change::Remove));
    }

    #[test]
    fn a_stopped_process_is_noted_before_its_heartbeat_is_due() {
        let mut silences = Silences::new(MS(0));
        silences.stopped(MS(100));
        run(&mut silences, 400);
        assert_eq!(silences.stall().map(|stall| stall.duration_ms), Some(300));
    }
}
