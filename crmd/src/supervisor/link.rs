//! What the daemon and its supervisor tell each other, on a socket that is the daemon's standard input.
//!
//! The daemon sends records of twelve bytes: what it says, and two numbers. The supervisor answers with lines
//! about the watchdog.
//!
//! Two voices speak for the daemon: its main loop, and a small task that only says that the process runs and
//! what its ring knows. Without fencing the others rely on a node without quorum to stop its services in time, so
//! a main loop that does not hear of the loss must not go unnoticed.

use std::io::{ErrorKind, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use crmd_core::controller::{Health, Watchdog};
use crmd_core::watch::{Instruction, PULSES, Pulse};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use crate::engine::Engine;

const ALIVE: u32 = 0;
const INSTRUCT: u32 = 1;
const LEAVE: u32 = 2;
const PULSE: u32 = 3;
/// [`INSTRUCT`] with [`Instruction::awaits_timeout`].
const INSTRUCT_TO_WAIT: u32 = 4;
/// A flag in the second number of [`ALIVE`].
const CONTESTED: u32 = 2;
const RECORD: usize = 12;
/// The time that never comes.
const NEVER: u32 = u32::MAX;
/// A reason is for people: one line, and not a long one.
const LONGEST: usize = 1000;

/// The daemon's end.
#[derive(Clone, Debug)]
pub(crate) struct Supervisor {
    socket: Arc<UnixStream>,
    /// The services are to be stopped should this daemon end: the supervisor feels its pulse.
    is_leased: Arc<watch::Sender<bool>>,
}

/// What the supervisor says, as it comes.
pub(crate) type Words = Lines<BufReader<tokio::net::UnixStream>>;

impl Supervisor {
    /// Takes the socket from the standard input, where nobody else is to find it.
    pub(super) fn take() -> std::io::Result<Supervisor> {
        let socket = UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned()?);
        // Anything but a socket says so here.
        socket.local_addr()?;
        socket.set_nonblocking(true)?;
        nix::unistd::dup2_stdin(std::fs::File::open("/dev/null")?)?;
        Ok(Supervisor { socket: Arc::new(socket), is_leased: Arc::default() })
    }

    /// Has the supervisor feel the pulse of this process, beside its main loop.
    pub(crate) async fn beat(self, engine: Arc<dyn Engine>) {
        let mut beats = tokio::time::interval(PULSES);
        beats.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut is_leased = self.is_leased.subscribe();
        // Without a lease the timer stays off: its wakeups would be a tenth of an idle node's CPU time.
        while is_leased.wait_for(|leased| *leased).await.is_ok() {
            beats.tick().await;
            if *is_leased.borrow() {
                self.say([
                    PULSE,
                    engine.is_quorate().into(),
                    number(Some(engine.time_to_exclusion())),
                ]);
            }
        }
    }

    /// The daemon lives. To be said every second, and at once when something of it has changed.
    pub(crate) fn alive(&self, health: Health) {
        let flags = u32::from(health.guarded) | (u32::from(health.contested) * CONTESTED);
        self.say([ALIVE, health.quorate.into(), flags]);
    }

    /// The daemon is there, and this is to become of its services should it end or hang.
    pub(crate) fn instruct(&self, Instruction { stop_after, awaits_timeout, lease }: Instruction) {
        self.is_leased.send_replace(stop_after.is_some());
        let what = if awaits_timeout { INSTRUCT_TO_WAIT } else { INSTRUCT };
        self.say([what, number(stop_after), number(lease)]);
    }

    /// The daemon ends as it should: it has handed everything over, or comes back within this time.
    pub(crate) fn leaves(&self, back_within: Option<Duration>) {
        self.say([LEAVE, number(back_within), 0]);
    }

    /// A supervisor that does not listen has the next record, or none.
    fn say(&self, record: [u32; 3]) {
        let _ = (&*self.socket).write(record.map(u32::to_le_bytes).as_flattened());
    }

    /// What the supervisor says from now on.
    pub(crate) fn words(&self) -> std::io::Result<Words> {
        let socket = tokio::net::UnixStream::from_std(self.socket.try_clone()?)?;
        Ok(BufReader::new(socket).lines())
    }
}

fn number(time: Option<Duration>) -> u32 {
    time.map_or(NEVER, |time| u32::try_from(time.as_millis()).unwrap_or(NEVER))
}

/// One record, as the supervisor takes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Said {
    Alive(Health),
    Pulse(Pulse),
    Instructed(Instruction),
    Leaves(Option<Duration>),
}

/// The next record, if there is one.
pub(super) fn hear(mut socket: &UnixStream) -> Option<Said> {
    let mut record = [0; RECORD];
    loop {
        match socket.read(&mut record) {
            Ok(RECORD) => {}
            Err(e) if e.kind() == ErrorKind::Interrupted => continue,
            _ => return None,
        }
        let word = |at: usize| u32::from_le_bytes([0, 1, 2, 3].map(|i| record[at + i]));
        let [what, first, second] = [0, 4, 8].map(word);
        let time = |ms: u32| (ms != NEVER).then(|| Duration::from_millis(ms.into()));
        return Some(match what {
            ALIVE => Said::Alive(Health {
                quorate: first != 0,
                guarded: second & 1 != 0,
                contested: second & CONTESTED != 0,
            }),
            PULSE => Said::Pulse(Pulse {
                quorate: first != 0,
                patience: Duration::from_millis(second.into()),
            }),
            LEAVE => Said::Leaves(time(first)),
            _ => Said::Instructed(Instruction {
                stop_after: time(first),
                awaits_timeout: what == INSTRUCT_TO_WAIT,
                lease: time(second),
            }),
        });
    }
}

/// Tells the daemon how the watchdog is.
pub(super) fn report(mut socket: &UnixStream, watchdog: &Watchdog) {
    let seconds = watchdog.armed.map_or(0, |timeout| timeout.as_secs());
    let trouble: String = watchdog.trouble.chars().take(LONGEST).collect();
    let line = format!("{seconds}\t{}\t{}\n", watchdog.ignores_sbd, trouble.replace('\n', " "));
    // A daemon that does not listen will hang for other reasons, too.
    let _ = socket.write(line.as_bytes());
}

/// Reads such a line.
pub(crate) fn reported(line: &str) -> Option<Watchdog> {
    let (seconds, rest) = line.split_once('\t')?;
    let (ignores_sbd, trouble) = rest.split_once('\t')?;
    let armed = Some(Duration::from_secs(seconds.parse().ok()?)).filter(|t| !t.is_zero());
    Some(Watchdog { armed, trouble: trouble.to_string(), ignores_sbd: ignores_sbd.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_said_is_heard() {
        let (mine, other) = UnixStream::pair().unwrap();
        mine.set_nonblocking(true).unwrap();
        other.set_nonblocking(true).unwrap();
        let supervisor = Supervisor { socket: Arc::new(other), is_leased: Arc::default() };
        let health = Health { quorate: true, guarded: false, contested: true };
        supervisor.alive(health);
        let leased = Instruction {
            stop_after: Some(Duration::from_millis(500)),
            awaits_timeout: true,
            lease: Some(Duration::from_millis(120)),
        };
        supervisor.instruct(Instruction::default());
        supervisor.instruct(leased);
        supervisor
            .instruct(Instruction { stop_after: Some(Duration::MAX), ..Instruction::default() });
        supervisor.leaves(Some(Duration::from_secs(120)));
        assert_eq!(hear(&mine), Some(Said::Alive(health)));
        assert_eq!(hear(&mine), Some(Said::Instructed(Instruction::default())));
        assert_eq!(hear(&mine), Some(Said::Instructed(leased)));
        assert_eq!(hear(&mine), Some(Said::Instructed(Instruction::default())));
        assert_eq!(hear(&mine), Some(Said::Leaves(Some(Duration::from_secs(120)))));
        assert_eq!(hear(&mine), None);
    }

    #[test]
    fn the_watchdog_is_reported_in_one_line() {
        let (mine, mut other) = UnixStream::pair().unwrap();
        let told = |watchdog: &Watchdog, other: &mut UnixStream| {
            report(&mine, watchdog);
            let mut bytes = [0; 4096];
            let length = other.read(&mut bytes).unwrap();
            let text = std::str::from_utf8(&bytes[..length]).unwrap();
            reported(text.strip_suffix('\n').unwrap()).unwrap()
        };
        let armed = Watchdog { armed: Some(Duration::from_secs(5)), ..Watchdog::default() };
        assert_eq!(told(&armed, &mut other), armed);
        let broken =
            Watchdog { armed: None, trouble: "it is\nnot there".into(), ignores_sbd: true };
        assert!(told(&broken, &mut other).ignores_sbd);
        assert_eq!(told(&broken, &mut other).trouble, "it is not there");
        assert_eq!(reported("soon"), None);
    }
}
