//! A node's own account of how its previous daemon ended, which no other member can know.
//!
//! The supervisor leaves an [`Ending`] in the runtime directory, and a [`Stall`] on the disk, where it survives a
//! fencing. The next daemon turns them into events.

use std::path::Path;
use std::time::SystemTime;

use crm_api::event::{Code, PreviousEnd};
use crm_api::proto::Event;
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};

use crate::running::Running;

/// In the history's directory: the [`Stall`] that the supervisor has last observed.
pub(crate) const STALL_FILE: &str = "stall.json";
/// In the history's directory: the boot ID of the kernel on which the last daemon started.
pub(crate) const BOOT_FILE: &str = "boot-id";
/// The name under which an [`Ending`] is saved.
const ENDING: &str = "ending";
/// The exit status after a panic.
const PANIC: u8 = 101;

/// A time in which the supervisor ran, but did not hear from the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stall {
    /// The ID of its event.
    pub(crate) id: u64,
    /// When the supervisor last observed it, on the wall clock and since the daemon's start.
    pub(crate) time_ms: u64,
    pub(crate) uptime_ms: u64,
    /// How long it had lasted by then.
    pub(crate) duration_ms: u64,
}

impl Stall {
    pub(crate) fn event(self, node: &str) -> Event {
        let Stall { id, time_ms, uptime_ms, duration_ms } = self;
        let text = format!(
            "the daemon of {node} did not respond for {duration_ms} ms, while the machine kept running"
        );
        Event { id, time_ms, uptime_ms, duration_ms, ..Event::new(Code::Stalled, node, text) }
    }

    fn pause_event(self, node: &str) -> Event {
        let Stall { id, time_ms, uptime_ms, duration_ms } = self;
        let text = format!("{node} did not run for {duration_ms} ms");
        Event { id, time_ms, uptime_ms, duration_ms, ..Event::new(Code::Paused, node, text) }
    }
}

/// What the supervisor knows about the end of a daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ending {
    /// The exit status, or 128 plus the signal.
    pub(crate) status: u8,
    /// The supervisor has killed it, because it hung.
    pub(crate) was_hung: bool,
    pub(crate) stall: Option<Stall>,
    /// The supervisor did not run either, until just before it killed the daemon.
    pub(crate) pause: Option<Stall>,
}

impl Ending {
    pub(crate) fn save(&self, running: &Running) {
        running.save(ENDING, serde_json::to_string(self).ok().as_deref());
    }

    fn reason(&self) -> String {
        let signal = self.status.checked_sub(128).and_then(|n| Signal::try_from(i32::from(n)).ok());
        match (signal, self.status) {
            _ if self.pause.is_some() => {
                "the supervisor killed it after a pause of the machine".into()
            }
            _ if self.was_hung => "it hung, and the supervisor killed it".into(),
            (Some(signal), _) => format!("it was killed by {signal}"),
            (None, PANIC) => "it panicked".into(),
            (None, status) => format!("it exited with status {status}"),
        }
    }
}

/// What a daemon finds of its predecessor when it starts.
#[derive(Debug, Default)]
pub(crate) struct Traces {
    ending: Option<Ending>,
    stall: Option<Stall>,
    /// The machine has booted since the previous daemon started. None if that is not known.
    has_booted: Option<bool>,
    /// When the previous daemon was last known to run.
    last_alive: Option<SystemTime>,
}

impl Traces {
    /// Reads them. An [`Ending`] holds for one daemon only.
    pub(crate) fn take(
        history: &Path,
        running: &Running,
        boot: &str,
        last_alive: Option<SystemTime>,
    ) -> Traces {
        let read = |name| std::fs::read_to_string(history.join(name)).ok();
        let ending = running.saved(ENDING).and_then(|saved| serde_json::from_str(&saved.text).ok());
        running.save(ENDING, None);
        Traces {
            ending,
            last_alive,
            stall: read(STALL_FILE).and_then(|text| serde_json::from_str(&text).ok()),
            has_booted: read(BOOT_FILE).filter(|id| !id.is_empty()).map(|id| id.trim() != boot),
        }
    }

    /// The previous daemon's last stall or pause with its original times, unless it is among the `recent` events already.
    pub(crate) fn unrecorded_stall(&self, node: &str, recent: &[Event]) -> Option<Event> {
        let last = recent.last()?;
        let pause = self.ending.and_then(|ending| ending.pause);
        let stall = pause.or(self.ending.and_then(|ending| ending.stall)).or(self.stall)?;
        let is_recorded = |event: &Event| match pause {
            Some(pause) => {
                event.code() == Some(Code::Paused) && event.time_ms.abs_diff(pause.time_ms) < 2000
            }
            None => event.id == stall.id,
        };
        let is_over = last.id == 0 || last.code() == Some(Code::Stopped);
        if is_over || recent.iter().any(is_recorded) {
            return None;
        }
        // The daemon may have resumed for a moment. Its times must not run backwards.
        let late = last.uptime_ms.saturating_sub(stall.uptime_ms);
        let [time_ms, uptime_ms, duration_ms] =
            [stall.time_ms, stall.uptime_ms, stall.duration_ms].map(|ms| ms.saturating_add(late));
        let stall = Stall { time_ms, uptime_ms, duration_ms, ..stall };
        Some(if pause.is_some() { stall.pause_event(node) } else { stall.event(node) })
    }

    /// The first event of this daemon. `last` is the last event of the previous one.
    pub(crate) fn started(&self, node: &str, last: Option<&Event>) -> Event {
        let (end, reason) = self.previous_end(last);
        let text = match end {
            PreviousEnd::Unknown | PreviousEnd::Orderly => {
                format!("the daemon of {node} has started")
            }
            PreviousEnd::Crash | PreviousEnd::Hang | PreviousEnd::Reset => {
                format!(
                    "the daemon of {node} has started; the previous one did not stop cleanly: {reason}"
                )
            }
        };
        let is_cause = |event: &&Event| {
            event.node == node && (event.kind == "daemon" || event.code() == Some(Code::Paused))
        };
        let cause = last.filter(is_cause).filter(|event| event.code() != Some(Code::Started));
        let absence =
            self.last_alive.and_then(|time| u64::try_from(time.elapsed().ok()?.as_millis()).ok());
        let crash = self.ending.filter(|_| end == PreviousEnd::Crash);
        Event {
            exit_code: crash.map(|ending| ending.status.into()),
            interval_ms: absence.unwrap_or(0),
            action: end.name().into(),
            reason,
            causes: Vec::from_iter(cause.map(|event| event.id)),
            ..Event::new(Code::Started, node, text)
        }
    }

    fn previous_end(&self, last: Option<&Event>) -> (PreviousEnd, String) {
        // An older release records neither IDs nor its stop.
        let last = last.filter(|event| event.id != 0);
        if last.is_some_and(|event| event.code() == Some(Code::Stopped)) {
            return (PreviousEnd::Orderly, String::new());
        }
        match (self.ending, last.and(self.has_booted)) {
            (Some(ending), _) if ending.was_hung => (PreviousEnd::Hang, ending.reason()),
            (Some(Ending { status: 0, .. }), _) => (PreviousEnd::Orderly, String::new()),
            (Some(ending), _) => (PreviousEnd::Crash, ending.reason()),
            (None, Some(true)) => {
                (PreviousEnd::Reset, "the machine was reset or lost power".into())
            }
            (None, Some(false)) => {
                (PreviousEnd::Crash, "it was killed together with its supervisor".into())
            }
            (None, None) => (PreviousEnd::Unknown, String::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL: Stall = Stall { id: 9, time_ms: 70_000, uptime_ms: 5000, duration_ms: 2000 };

    fn event(code: Code, id: u64) -> Event {
        Event { id, uptime_ms: 1000, ..Event::new(code, "n1", String::new()) }
    }

    #[test]
    fn the_previous_end_follows_from_the_supervisor_the_boot_and_the_last_event() {
        let ending = |status, was_hung| Some(Ending { status, was_hung, stall: None, pause: None });
        let (result, stopped) = (event(Code::Result, 1), event(Code::Stopped, 2));
        let of_older_release = Event::default();
        for (ending, has_booted, last, end, reason) in [
            (None, None, None, "unknown", ""),
            (None, Some(true), Some(&of_older_release), "unknown", ""),
            (None, Some(true), Some(&stopped), "orderly", ""),
            (None, Some(true), Some(&result), "reset", "lost power"),
            (None, Some(false), Some(&result), "crash", "with its supervisor"),
            (ending(139, false), Some(false), Some(&result), "crash", "SIGSEGV"),
            (ending(101, false), Some(false), Some(&result), "crash", "panicked"),
            (ending(137, true), Some(false), Some(&result), "hang", "hung"),
        ] {
            let started = Traces { ending, has_booted, ..Traces::default() }.started("n1", last);
            assert!(started.action == end && started.reason.contains(reason), "{started:?}");
            assert_eq!(started.exit_code.is_some(), matches!(reason, "SIGSEGV" | "panicked"));
        }
    }

    #[test]
    fn a_stall_is_recorded_once_at_its_own_time() {
        let traces = Traces { stall: Some(STALL), ..Traces::default() };
        let stalled = traces.unrecorded_stall("n1", &[event(Code::Result, 1)]).unwrap();
        assert_eq!((stalled.time_ms, stalled.uptime_ms, stalled.duration_ms), (70_000, 5000, 2000));
        assert_eq!(traces.started("n1", Some(&stalled)).causes, [9]);
        assert_eq!(traces.unrecorded_stall("n1", &[stalled, event(Code::Started, 3)]), None);
    }
}
