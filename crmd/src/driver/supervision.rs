//! The main loop's connection to the supervisor process: heartbeats to it, and watchdog reports and signals from it.

use std::io;
use std::time::Duration;

use crmd_core::controller::{Health, Watchdog};
use crmd_core::watch::{Instruction, PULSES};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::account::Stall;
use crate::supervisor::{Supervisor, Words, reported, told};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// What [`Notices::next`] waits for.
pub(super) enum SupervisionInput {
    /// SIGTERM or SIGINT.
    Stop,
    /// The state of the watchdog changed.
    Watchdog(Watchdog),
    /// This daemon was silent until a moment ago.
    Stalled(Stall),
}

/// See the module's description.
pub struct Supervision {
    heartbeat: Heartbeat,
    notices: Notices,
}

/// Shows the supervisor that the main loop is running.
pub(super) struct Heartbeat {
    supervisor: Supervisor,
    health: Health,
    regular: Interval,
    fast: Interval,
    /// Resources run without quorum and fencing, so the supervisor needs the fast heartbeat.
    is_in_lease: bool,
}

/// Signals, and the supervisor's reports.
pub(super) struct Notices {
    terminate: Signal,
    interrupt: Signal,
    reports: Words,
}

impl Supervision {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// The handlers or the supervisor's socket cannot be registered with the runtime.
    pub fn new(supervisor: Supervisor, health: Health) -> Result<Supervision, String> {
        let catch = |kind| signal(kind).map_err(|e| e.to_string());
        let unreadable = |e: io::Error| format!("cannot read from the supervisor process: {e}");
        let notices = Notices {
            terminate: catch(SignalKind::terminate())?,
            interrupt: catch(SignalKind::interrupt())?,
            reports: supervisor.words().map_err(unreadable)?,
        };
        let (mut regular, mut fast) = (interval(HEARTBEAT_INTERVAL), interval(PULSES));
        // Deadlines count these seconds, and a pause of the machine must not use them up.
        regular.set_missed_tick_behavior(MissedTickBehavior::Skip);
        fast.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let heartbeat = Heartbeat { supervisor, health, regular, fast, is_in_lease: false };
        Ok(Supervision { heartbeat, notices })
    }

    /// The two sources of input, which the main loop polls with different priorities.
    pub(super) fn split(&mut self) -> (&mut Heartbeat, &mut Notices) {
        (&mut self.heartbeat, &mut self.notices)
    }

    /// Reports a change of health at once.
    pub(super) fn set_health(&mut self, health: Health) {
        if std::mem::replace(&mut self.heartbeat.health, health) != health {
            self.heartbeat.supervisor.alive(health);
        }
    }

    /// Tells the supervisor what to do with the resources if this daemon dies or hangs.
    pub(super) fn instruct(&mut self, instruction: Instruction) {
        self.heartbeat.is_in_lease = instruction.lease.is_some();
        self.heartbeat.supervisor.instruct(instruction);
    }

    /// Announces a clean stop or, with `back_within`, a restart.
    pub(super) fn announce_exit(&self, back_within: Option<Duration>) {
        self.heartbeat.supervisor.leaves(back_within);
    }
}

impl Heartbeat {
    /// Sends heartbeats as they fall due, and returns after each regular one. Cancel-safe.
    pub(super) async fn next_second(&mut self) {
        loop {
            let is_regular = tokio::select! {
                biased;
                _ = self.regular.tick() => true,
                _ = self.fast.tick(), if self.is_in_lease => false,
            };
            self.supervisor.alive(self.health);
            if is_regular {
                return;
            }
        }
    }
}

impl Notices {
    /// Cancel-safe.
    pub(super) async fn next(&mut self) -> SupervisionInput {
        loop {
            tokio::select! {
                biased;
                _ = self.terminate.recv() => return SupervisionInput::Stop,
                _ = self.interrupt.recv() => return SupervisionInput::Stop,
                Ok(Some(line)) = self.reports.next_line() => {
                    if let Some(watchdog) = reported(&line) {
                        return SupervisionInput::Watchdog(watchdog);
                    } else if let Some(stall) = told(&line) {
                        return SupervisionInput::Stalled(stall);
                    }
                }
            }
        }
    }
}
