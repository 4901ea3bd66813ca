//! Decides whether the supervisor may feed the watchdog. This is a state machine without a clock or devices.
//!
//! A watchdog that is not fed for its timeout T resets the node. It is fed only while there is recent *evidence* that
//! the node may keep running:
//!
//! - a majority of the SBD disks could be read, and had no fencing request for this node, or
//! - the daemon has reported that it has quorum. With disks, this counts only if the settings allow it.
//!
//! Peers rely on a node without evidence being reset at most 1.8 T after its last evidence. That bound holds because
//! evidence expires after 0.6 T, so no feed comes later than that, and the watchdog fires T after the last feed.
//!
//! The *supervisor* is the daemon's parent process, which has the watchdog open. It records disk reads and the daemon's
//! reports in a [`Permission`], and asks for a [`Verdict`] at every [`Permission::interval`].

use std::time::Duration;

use crate::slots::is_majority;

/// What the supervisor has to do with the watchdog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Feed it.
    Feed,
    /// Do not feed it. Unless new evidence arrives soon, it resets the node.
    Starve,
    /// The node is overdue for its reset. Peers may already run its services, so it must go down.
    End,
}

/// The latest evidence that the node may keep running. All times are readings of one monotonic clock.
#[derive(Clone, Debug)]
pub struct Permission {
    /// The watchdog's timeout, T.
    timeout: Duration,
    /// Whether quorum counts as evidence even though the node has SBD disks.
    heeds_cluster: bool,
    /// For each disk, when it was last read successfully.
    disks_read_at: Vec<Option<Duration>>,
    /// When the daemon last reported quorum. `None` before its first report, and after a report without quorum.
    quorate_at: Option<Duration>,
    /// When the watchdog was last fed, or armed.
    fed_at: Duration,
}

impl Permission {
    /// The state for a watchdog that has just been armed, on a node with `disk_count` SBD disks. There is no evidence
    /// yet. With `heeds_cluster`, quorum keeps the node running even if its disks fail.
    pub fn new(
        now: Duration,
        timeout: Duration,
        disk_count: usize,
        heeds_cluster: bool,
    ) -> Permission {
        Permission {
            timeout,
            heeds_cluster,
            disks_read_at: vec![None; disk_count],
            quorate_at: None,
            fed_at: now,
        }
    }

    /// The longest allowed time between two calls of [`verdict`](Self::verdict). A node survives a pause of 0.8 T minus
    /// this interval.
    pub fn interval(timeout: Duration) -> Duration {
        timeout / 10
    }

    /// Records a report from the daemon. A report without quorum cancels the earlier ones at once.
    pub fn record_quorum(&mut self, now: Duration, quorate: bool) {
        self.quorate_at = quorate.then_some(now);
    }

    /// Records that the disk with this index was read, and had no fencing request for this node.
    pub fn record_disk_read(&mut self, now: Duration, disk: usize) {
        if let Some(read_at) = self.disks_read_at.get_mut(disk) {
            *read_at = Some(now);
        }
    }

    /// Decides whether to feed the watchdog. [`Verdict::Feed`] is recorded as a feed, so the caller must act on it.
    pub fn verdict(&mut self, now: Duration) -> Verdict {
        // This comes before the evidence. A node that is so late may have been paused, and then even a report that has
        // just arrived can be out of date.
        if now > self.fed_at + self.max_time_unfed() {
            return Verdict::End;
        }

        let has_evidence = self.has_disk_majority(now) || self.has_quorum_evidence(now);
        if !has_evidence {
            return Verdict::Starve;
        }

        self.fed_at = now;
        Verdict::Feed
    }

    /// Whether a majority of the disks was read recently.
    fn has_disk_majority(&self, now: Duration) -> bool {
        let disk_count = self.disks_read_at.len();
        let recent_reads =
            self.disks_read_at.iter().filter(|read_at| self.is_recent(**read_at, now));
        disk_count > 0 && is_majority(recent_reads.count(), disk_count)
    }

    /// Whether the daemon has recently reported quorum, and quorum counts on this node.
    fn has_quorum_evidence(&self, now: Duration) -> bool {
        let quorum_counts = self.heeds_cluster || self.disks_read_at.is_empty();
        quorum_counts && self.is_recent(self.quorate_at, now)
    }

    fn is_recent(&self, evidence_at: Option<Duration>, now: Duration) -> bool {
        evidence_at.is_some_and(|time| now <= time + self.evidence_lifetime())
    }

    /// How long a disk read or a report of quorum stays valid: 0.6 T.
    fn evidence_lifetime(&self) -> Duration {
        self.timeout * 3 / 5
    }

    /// How long after a feed the next one is still allowed: 0.8 T.
    fn max_time_unfed(&self) -> Duration {
        self.timeout * 4 / 5
    }
}

/// How long the watchdog may run unfed while one supervisor hands over to the next.
///
/// No process checks quorum or reads the disks during a handover, so the watchdog must fire before peers assume that
/// the node has been reset. The `wanted` time is shortened accordingly, but never below the normal `timeout`. `msgwait`
/// is how long peers wait after they have written a fencing request to the disks; `None` on a node without disks.
pub fn handover_time(wanted: Duration, timeout: Duration, msgwait: Option<Duration>) -> Duration {
    // Without disks, peers wait for at least twice the timeout.
    let peers_assume_reset_after = msgwait.unwrap_or(2 * timeout);
    // Half a timeout is reserved for the last check before the handover and the first one after it.
    let longest_safe_time = peers_assume_reset_after.saturating_sub(timeout / 2);

    wanted.min(longest_safe_time).max(timeout)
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
            p.record_quorum(now, true);
        });
        let disks = reset_at(Permission::new(Duration::ZERO, T, 3, false), until, |p, now| {
            p.record_disk_read(now, 0);
            p.record_disk_read(now, 2);
        });
        for reset in [cluster, disks] {
            assert!(reset > until + T && reset <= until + T * 9 / 5, "{reset:?}");
        }
    }

    #[test]
    fn who_loses_quorum_is_not_fed_again_unless_it_comes_back_in_time() {
        let mut permission = Permission::new(Duration::ZERO, T, 0, true);
        permission.record_quorum(T / 2, true);
        assert_eq!(permission.verdict(T / 2), Verdict::Feed);
        permission.record_quorum(T / 2, false);
        assert_eq!(permission.verdict(T), Verdict::Starve);
        permission.record_quorum(T * 6 / 5, true);
        assert_eq!(permission.verdict(T * 6 / 5), Verdict::Feed);
        // A machine that stood still: its daemon still believes in a quorum that is long gone.
        permission.record_quorum(T * 4, true);
        assert_eq!(permission.verdict(T * 4), Verdict::End);
    }

    #[test]
    fn a_pause_of_three_seconds_just_before_the_next_feed_is_survived() {
        let mut permission = Permission::new(Duration::ZERO, T, 0, true);
        permission.record_quorum(Duration::ZERO, true);
        let resumed = Permission::interval(T) + Duration::from_millis(3_100);
        assert_eq!(permission.verdict(resumed), Verdict::Starve, "the daemon's report is stale");
        let reported = resumed + Duration::from_millis(100);
        permission.record_quorum(reported, true);
        assert_eq!(permission.verdict(reported), Verdict::Feed);
    }

    #[test]
    fn one_of_three_disks_is_not_enough_but_quorum_is_if_it_counts() {
        for (heeds, expected) in [(false, Verdict::Starve), (true, Verdict::Feed)] {
            let mut permission = Permission::new(Duration::ZERO, T, 3, heeds);
            permission.record_disk_read(T / 2, 1);
            permission.record_disk_read(T / 2, 7);
            assert_eq!(permission.verdict(T / 2), Verdict::Starve);
            permission.record_quorum(T / 2, true);
            assert_eq!(permission.verdict(T / 2), expected);
        }
    }
}
