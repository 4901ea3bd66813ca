//! Whether this machine may go on living: a state machine without clock and devices.
//!
//! It may as long as most of its disks can be read, or its daemon says that it has quorum. The others
//! count on it that a machine without either is reset after a bounded time: with a time-out T of the
//! watchdog, at most 1.8 T after it was proved last that it may live.

use std::time::Duration;

use crate::slots::is_majority;

/// What follows for the watchdog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is fed.
    Feed,
    /// It is not. Unless that changes soon it resets the machine.
    Starve,
    /// The machine should have been reset already. Others may run its services, so it has to end.
    End,
}

/// What speaks for the machine, each with the time at which it did so last.
#[derive(Clone, Debug)]
pub struct Permission {
    timeout: Duration,
    /// Whether quorum is enough where there are disks.
    heeds_cluster: bool,
    disks: Vec<Option<Duration>>,
    cluster: Option<Duration>,
    fed: Duration,
}

impl Permission {
    /// For a watchdog that has just been armed.
    pub fn new(now: Duration, timeout: Duration, disks: usize, heeds_cluster: bool) -> Permission {
        Permission { timeout, heeds_cluster, disks: vec![None; disks], cluster: None, fed: now }
    }

    /// How often the verdict has to be asked for, at least. A machine survives a pause of 0.8 T minus this interval.
    pub fn interval(timeout: Duration) -> Duration {
        timeout / 10
    }

    /// The daemon lives, and has quorum or not.
    pub fn heard(&mut self, now: Duration, quorate: bool) {
        self.cluster = quorate.then_some(now);
    }

    /// A disk was read, and had nothing against this machine.
    pub fn read(&mut self, now: Duration, disk: usize) {
        if let Some(at) = self.disks.get_mut(disk) {
            *at = Some(now);
        }
    }

    /// Whether the watchdog is fed now.
    pub fn verdict(&mut self, now: Duration) -> Verdict {
        // Whoever comes so late stood still, and what is said to it may be out of date.
        if now > self.fed + self.timeout * 4 / 5 {
            return Verdict::End;
        }
        // What was said longer ago proves nothing any more.
        let window = self.timeout * 3 / 5;
        let holds = |at: &Option<Duration>| at.is_some_and(|at| now <= at + window);
        let readable = self.disks.iter().filter(|at| holds(at)).count();
        let by_disks = !self.disks.is_empty() && is_majority(readable, self.disks.len());
        let by_cluster = holds(&self.cluster) && (self.heeds_cluster || self.disks.is_empty());
        if !by_disks && !by_cluster {
            return Verdict::Starve;
        }
        self.fed = now;
        Verdict::Feed
    }
}

/// How long the watchdog may run unfed between two supervisors. No process checks quorum or reads the slots meanwhile,
/// so it must expire before peers take the node for reset: after `msgwait` or, without disks, after twice the timeout
/// at the earliest. Half a timeout is left for the last check and the next.
pub fn handover_time(wanted: Duration, timeout: Duration, msgwait: Option<Duration>) -> Duration {
    wanted.min(msgwait.unwrap_or(2 * timeout).saturating_sub(timeout / 2)).max(timeout)
}

#[cfg(test)]
mod tests {
    use super::*;

    const T: Duration = Duration::from_secs(5);

    /// Asks as often as a supervisor does; when the machine is reset, if nothing proves anything after
    /// `until`.
    fn reset_at(
        mut permission: Permission,
        until: Duration,
        prove: fn(&mut Permission, Duration),
    ) -> Duration {
        let (mut now, mut fed) = (Duration::ZERO, Duration::ZERO);
        while now <= fed + T {
            if now <= until {
                prove(&mut permission, now);
            }
            if permission.verdict(now) == Verdict::Feed {
                fed = now;
            }
            now += Permission::interval(T);
        }
        assert_eq!(permission.verdict(now), Verdict::End);
        fed + T
    }

    #[test]
    fn silence_resets_the_machine_within_the_bound() {
        let until = Duration::from_secs(60);
        let cluster = reset_at(Permission::new(Duration::ZERO, T, 0, true), until, |p, now| {
            p.heard(now, true);
        });
        let disks = reset_at(Permission::new(Duration::ZERO, T, 3, false), until, |p, now| {
            p.read(now, 0);
            p.read(now, 2);
        });
        for reset in [cluster, disks] {
            assert!(reset > until + T && reset <= until + T * 9 / 5, "{reset:?}");
        }
    }

    #[test]
    fn who_loses_quorum_is_not_fed_again_unless_it_comes_back_in_time() {
        let mut permission = Permission::new(Duration::ZERO, T, 0, true);
        permission.heard(T / 2, true);
        assert_eq!(permission.verdict(T / 2), Verdict::Feed);
        permission.heard(T / 2, false);
        assert_eq!(permission.verdict(T), Verdict::Starve);
        permission.heard(T * 6 / 5, true);
        assert_eq!(permission.verdict(T * 6 / 5), Verdict::Feed);
        // A machine that stood still: its daemon still believes in a quorum that is long gone.
        permission.heard(T * 4, true);
        assert_eq!(permission.verdict(T * 4), Verdict::End);
    }

    #[test]
    fn a_pause_of_three_seconds_just_before_the_next_feed_is_survived() {
        let mut permission = Permission::new(Duration::ZERO, T, 0, true);
        permission.heard(Duration::ZERO, true);
        let resumed = Permission::interval(T) + Duration::from_millis(3_100);
        assert_eq!(permission.verdict(resumed), Verdict::Starve, "the daemon's report is stale");
        let reported = resumed + Duration::from_millis(100);
        permission.heard(reported, true);
        assert_eq!(permission.verdict(reported), Verdict::Feed);
    }

    #[test]
    fn one_of_three_disks_is_not_enough_but_quorum_is_if_it_counts() {
        for (heeds, expected) in [(false, Verdict::Starve), (true, Verdict::Feed)] {
            let mut permission = Permission::new(Duration::ZERO, T, 3, heeds);
            permission.read(T / 2, 1);
            permission.read(T / 2, 7);
            assert_eq!(permission.verdict(T / 2), Verdict::Starve);
            permission.heard(T / 2, true);
            assert_eq!(permission.verdict(T / 2), expected);
        }
    }
}
