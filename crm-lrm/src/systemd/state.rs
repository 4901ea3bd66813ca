//! What the state of a unit means to the cluster. No I/O.

/// A unit's `ActiveState`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    /// Also while it reloads.
    Active,
    Activating,
    Deactivating,
    Inactive,
    Failed,
}

impl Activity {
    /// A state that this release does not know is neither running nor stopped, so it is waited out.
    pub(super) fn parse(text: &str) -> Self {
        match text {
            "active" | "reloading" | "refreshing" => Self::Active,
            "deactivating" => Self::Deactivating,
            "inactive" => Self::Inactive,
            "failed" => Self::Failed,
            _ => Self::Activating,
        }
    }

    pub(super) fn is_down(self) -> bool {
        matches!(self, Self::Inactive | Self::Failed)
    }
}

/// The job that is queued or running for a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Job {
    pub id: u32,
    pub is_stop: bool,
}

/// A unit at one moment.
#[derive(Clone, Debug)]
pub(super) struct Status {
    /// Its primary name, if it was asked for by an alias.
    pub id: String,
    /// Its D-Bus object. Aliases share it.
    pub path: String,
    /// A unit keeps running when its file is removed, so this says nothing about `activity`.
    pub has_file: bool,
    pub activity: Activity,
    pub job: Option<Job>,
}

/// What a monitor concludes from a [`Status`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    Running,
    /// It does not serve, but systemd is going to start it.
    Restarting,
    /// Stopped, unless it has left processes.
    Down,
    /// Its main process has exited, and systemd is still cleaning up.
    Dying,
    /// The outcome of a transition is not known yet.
    Undecided,
}

impl Status {
    pub(super) fn is_stopped(&self) -> bool {
        self.activity.is_down() && self.job.is_none()
    }

    /// Whether it has ended, or is ending, although nobody has asked for that.
    pub(super) fn has_ended_by_itself(&self) -> bool {
        matches!(self.activity, Activity::Failed | Activity::Deactivating) && self.job.is_none()
    }

    /// A probe waits out every transition, so a unit that is about to start at boot is not reported as stopped. For a
    /// recurring monitor `systemctl restart` is no failure, however long it takes: systemd limits that, and signals the end.
    pub(super) fn finding(&self, is_probe: bool) -> Finding {
        match (self.activity, self.job) {
            (Activity::Active, _) => Finding::Running,
            (_, Some(Job { is_stop: false, .. })) if !is_probe => Finding::Restarting,
            (Activity::Deactivating, None) if !is_probe => Finding::Dying,
            (down, None | Some(Job { is_stop: true, .. })) if down.is_down() => Finding::Down,
            _ => Finding::Undecided,
        }
    }
}

/// How a service's last run ended: its `Result` property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Success,
    Exited(i32),
    Killed(i32),
    Timeout,
    Other(String),
}

impl Outcome {
    pub(super) fn parse(result: &str, main_status: i32) -> Self {
        match result {
            "success" => Self::Success,
            // The status is 0 if another process than the main one has failed.
            "exit-code" if main_status != 0 => Self::Exited(main_status),
            "signal" | "core-dump" if main_status != 0 => Self::Killed(main_status),
            "timeout" => Self::Timeout,
            other => Self::Other(other.to_owned()),
        }
    }
}

/// The properties of a service that matter to the cluster.
#[derive(Clone, Debug)]
pub(super) struct Service {
    /// `Type=`.
    pub kind: String,
    /// `KillMode=`.
    pub kill_mode: String,
    /// The main process of its last run, or 0.
    pub main_pid: u32,
    pub outcome: Outcome,
}

impl Service {
    /// Whether it becomes active only when its program is ready, and not as soon as that was forked.
    pub(super) fn reports_readiness(&self) -> bool {
        !matches!(self.kind.as_str(), "simple" | "exec" | "idle")
    }

    /// Whether systemd leaves it to the main process to end the others.
    pub(super) fn spares_children(&self) -> bool {
        matches!(self.kill_mode.as_str(), "process" | "none")
    }

    /// One of the processes in its control group that shows that it still runs. Services such as libvirtd and sshd
    /// leave their children on purpose, so only their main process counts, or any after a timeout.
    pub(super) fn survivor(&self, pids: &[u32]) -> Option<u32> {
        let counts = |pid: &u32| {
            !self.spares_children() || self.outcome == Outcome::Timeout || *pid == self.main_pid
        };
        pids.iter().copied().find(counts)
    }

    /// Whether its stop job ends without waiting for the main process to exit. After a timeout, nothing may have
    /// asked it to.
    pub(super) fn stops_asynchronously(&self) -> bool {
        self.kill_mode == "none" && self.outcome != Outcome::Timeout
    }

    /// Whether it is a task whose last run has succeeded.
    pub(super) fn has_finished(&self) -> bool {
        self.kind == "oneshot" && self.outcome == Outcome::Success
    }

    /// Why it is not running, as a predicate of the unit's name.
    pub(super) fn ending(&self) -> String {
        match &self.outcome {
            Outcome::Success if self.kind == "oneshot" => {
                "has finished, but does not stay active without RemainAfterExit=yes".to_owned()
            }
            Outcome::Success => "is inactive".to_owned(),
            Outcome::Exited(status) => format!("exited with status {status}"),
            Outcome::Killed(signal) => match nix::sys::signal::Signal::try_from(*signal) {
                Ok(name) => format!("was killed by {name}"),
                Err(_) => format!("was killed by signal {signal}"),
            },
            Outcome::Timeout => "exceeded a timeout of its unit file".to_owned(),
            Outcome::Other(result) => format!("failed with result '{result}'"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_may_outlive_only_a_service_that_spares_them() {
        for (mode, outcome, pids, survivor) in [
            ("mixed", Outcome::Success, &[8][..], Some(8)),
            ("process", Outcome::Success, &[8], None),
            ("process", Outcome::Timeout, &[8], Some(8)),
            ("none", Outcome::Success, &[8, 7], Some(7)),
        ] {
            let service =
                Service { kind: "simple".into(), kill_mode: mode.into(), main_pid: 7, outcome };
            assert_eq!(service.survivor(pids), survivor, "{service:?}");
        }
    }

    #[test]
    fn only_a_probe_waits_for_a_restart_or_a_dying_unit() {
        let [start, stop] = [false, true].map(|is_stop| Some(Job { id: 1, is_stop }));
        for (state, job, probe, monitor) in [
            ("active", stop, Finding::Running, Finding::Running),
            ("reloading", start, Finding::Running, Finding::Running),
            ("failed", None, Finding::Down, Finding::Down),
            ("inactive", stop, Finding::Down, Finding::Down),
            ("inactive", start, Finding::Undecided, Finding::Restarting),
            ("deactivating", start, Finding::Undecided, Finding::Restarting),
            ("deactivating", stop, Finding::Undecided, Finding::Undecided),
            ("deactivating", None, Finding::Undecided, Finding::Dying),
            ("maintenance", None, Finding::Undecided, Finding::Undecided),
        ] {
            let activity = Activity::parse(state);
            let status =
                Status { id: String::new(), path: String::new(), has_file: true, activity, job };
            assert_eq!([status.finding(true), status.finding(false)], [probe, monitor], "{state}");
        }
    }

    #[test]
    fn a_unit_that_is_being_stopped_has_not_ended_by_itself() {
        let stop = Some(Job { id: 1, is_stop: true });
        for (state, job, expected) in [
            ("failed", None, true),
            ("deactivating", None, true),
            ("deactivating", stop, false),
            ("active", None, false),
            ("inactive", None, false),
        ] {
            let activity = Activity::parse(state);
            let status =
                Status { id: String::new(), path: String::new(), has_file: true, activity, job };
            assert_eq!(status.has_ended_by_itself(), expected, "{state}");
        }
    }
}
