//! Decides when a server that still runs cannot serve: it sends no greeting, or its disk completes no request. It
//! performs no I/O.
//!
//! Both are conditions, so that the coordinator can choose between a move and a restart. A coordinator may do neither,
//! so a silent server also fails its monitor when the monitor's timeout has passed.

use std::path::Path;
use std::time::Duration;

use crm_drbd::stall;
use crm_scalar::condition::{Condition, NO_GREETING, Severity, VOLUME_STALLED};

use super::load::Duty;
use super::timeouts::SILENCE;

/// The code for a stall that is no reason to move, because no other disk is seen to work.
const WRITES_STALLED: &str = "writes-stalled";
/// After this wait, a disk gets a warning. That also makes the monitor run more often.
const SLOW_DISK: Duration = Duration::from_secs(15);

/// What keeps a server from serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// It sends no greeting.
    Silence,
    /// Requests to its volume wait, but not yet for the whole tolerance.
    SlowVolume,
    /// They have waited for the whole tolerance.
    StalledVolume,
    /// They wait for this node's disk, and the peer's disk is seen to work.
    StalledAlone,
}

/// What is known about the data directory's volume.
#[derive(Clone, Copy, Debug, Default)]
pub struct VolumeSigns {
    /// For how long it has completed none of its requests.
    pub wait: Duration,
    pub is_drbd: bool,
    pub has_stalled_alone: bool,
}

impl VolumeSigns {
    pub fn outage(self) -> Option<Outage> {
        if self.has_stalled_alone {
            Some(Outage::StalledAlone)
        } else if self.wait >= stall::TOLERANCE {
            Some(Outage::StalledVolume)
        } else {
            (self.wait >= SLOW_DISK).then_some(Outage::SlowVolume)
        }
    }

    /// Whether a stall makes up for a check that fails or hangs. A failure would lead to a stop that cannot end, and so
    /// to fencing. On DRBD, that is left to [`Outage::StalledAlone`]. Nothing else ends a stall of another volume.
    pub fn excuses_failure(self) -> bool {
        self.has_stalled_alone || (self.is_drbd && self.wait >= stall::TOLERANCE)
    }
}

/// What a monitor does about a check that has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// It succeeds with a condition, and leaves the check to its next run.
    Report(Outage),
    Fail,
}

/// Decides on a check that has run for `age`, when the last greeting is `silence` ago. `limit` is derived from the
/// monitor's timeout.
pub fn step(volume: VolumeSigns, age: Duration, silence: Duration, limit: Duration) -> Step {
    match volume.outage() {
        Some(Outage::SlowVolume) => Step::Wait,
        Some(stall) if volume.excuses_failure() || age < limit => Step::Report(stall),
        Some(_) => Step::Fail,
        None if silence < SILENCE => Step::Wait,
        None if silence < limit => Step::Report(Outage::Silence),
        None => Step::Fail,
    }
}

impl Outage {
    /// The condition of a server with the data directory `data`.
    pub fn condition(self, duty: Duty, data: &Path) -> Condition {
        let is_replica = duty == Duty::Replica;
        let severity = if is_replica { Severity::Warning } else { Severity::Critical };

        let waiting = |wait: Duration| {
            let seconds = wait.as_secs();
            format!("the volume of {} has completed no request for {seconds} s", data.display())
        };
        let check_disk = "check that disk and its storage; see 'dmesg' on that node";

        match self {
            Outage::Silence => {
                let text = format!("the server has sent no greeting for {} s", SILENCE.as_secs());
                let advice = "the cluster kills it; look for the cause in its error log";
                Condition::new(severity, NO_GREETING, text, advice)
            }
            Outage::SlowVolume => {
                Condition::new(Severity::Warning, WRITES_STALLED, waiting(SLOW_DISK), check_disk)
            }
            Outage::StalledVolume if !is_replica => {
                let advice = "check the disks of all nodes. The database stays where it is, because no other disk is seen to work";
                Condition::new(severity, WRITES_STALLED, waiting(stall::TOLERANCE), advice)
            }
            Outage::StalledVolume | Outage::StalledAlone => {
                Condition::new(severity, VOLUME_STALLED, waiting(stall::TOLERANCE), check_disk)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(57);

    fn volume(wait: u64, is_drbd: bool) -> VolumeSigns {
        VolumeSigns { wait: Duration::from_secs(wait), is_drbd, has_stalled_alone: false }
    }

    fn step_at(volume: VolumeSigns, age: u64, silence: u64) -> Step {
        step(volume, Duration::from_secs(age), Duration::from_secs(silence), LIMIT)
    }

    #[test]
    fn silence_is_a_condition_after_the_tolerance_and_a_failure_after_the_timeout() {
        let steps = [29, 30, 56, 57].map(|second| step_at(volume(0, true), second, second));
        let reported = Step::Report(Outage::Silence);
        assert_eq!(steps, [Step::Wait, reported, reported, Step::Fail]);
    }

    #[test]
    fn a_slow_check_of_a_server_that_greets_is_no_outage() {
        assert_eq!(step_at(volume(0, true), 50, 2), Step::Wait);
    }

    #[test]
    fn a_stall_of_drbd_never_counts_as_silence_or_as_a_failure() {
        assert_eq!(step_at(volume(25, true), 30, 30), Step::Wait);
        assert_eq!(step_at(volume(900, true), 900, 900), Step::Report(Outage::StalledVolume));
    }

    #[test]
    fn a_check_that_hangs_on_another_volume_fails_after_the_timeout() {
        assert_eq!(step_at(volume(30, false), 30, 0), Step::Report(Outage::StalledVolume));
        assert_eq!(step_at(volume(57, false), 57, 0), Step::Fail);
    }

    #[test]
    fn only_a_stall_beside_a_working_peer_asks_for_a_move() {
        let alone = VolumeSigns { has_stalled_alone: true, ..volume(30, true) };
        for (signs, duty, expected) in [
            (volume(14, true), Duty::Single, None),
            (volume(15, true), Duty::Single, Some("warning writes-stalled")),
            (volume(30, true), Duty::Single, Some("critical writes-stalled")),
            (alone, Duty::Single, Some("critical volume-stalled")),
            (volume(30, false), Duty::Primary, Some("critical writes-stalled")),
            (volume(30, false), Duty::Replica, Some("warning volume-stalled")),
        ] {
            let condition = signs.outage().map(|outage| outage.condition(duty, Path::new("/db")));
            let found =
                condition.map(|condition| format!("{} {}", condition.severity, condition.code));
            assert_eq!(found.as_deref(), expected, "{signs:?}");
        }
    }
}
