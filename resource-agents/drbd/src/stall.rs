//! Finds disks that have stopped completing requests without returning an error.
//!
//! Only the kernel's counters are used, because a request of our own would wait like all others. A volume has *stalled*
//! if DRBD has had requests for its own disk for [`TOLERANCE`], and none has completed. Requests that wait only for a
//! peer or for the fence handler do not count.
//!
//! The peers' disks are *seen to work* if they have acknowledged all writes, including some that this node's disk has
//! not completed. That a peer has nothing to do proves nothing: both disks may be on the same failed storage.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::events;
use crate::risks::Risk;
use crate::status::{Stall, Status};

/// For how long a disk may complete none of its requests.
pub const TOLERANCE: Duration = Duration::from_secs(crm_scalar::condition::STALL_S as u64);
/// The major number of DRBD's block devices.
pub const MAJOR: u64 = 147;
/// For how long a [`mark`] is valid. The executor renews it sooner, so one that a dead daemon has left expires.
pub const MARK_LIFETIME: Duration = Duration::from_secs(10);
/// DRBD counts sectors but prints KiB, so the difference of two counters can change by this much without a write.
const ROUNDING_KIB: i128 = 1;

/// The name of the file, in the daemon's run-time directory, by which the executor informs the agents that a block
/// device has stalled, and that the peers' disks are seen to work.
pub fn mark(major: u64, minor: u64) -> String {
    format!("stalled-{major}:{minor}")
}

/// The counters of a disk at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requests {
    /// How many requests wait.
    pub pending: u64,
    /// A number that changes whenever a request completes.
    pub completed: u64,
}

/// Measures for how long a disk has completed none of its requests.
#[derive(Debug, Default)]
pub struct Wait {
    /// When requests were first seen to wait, and [`Requests::completed`] at that time.
    begin: Option<(Instant, u64)>,
}

impl Wait {
    /// Takes a sample, and returns the length of the wait. Counters that cannot be read end it.
    pub fn observe(&mut self, requests: Option<Requests>, now: Instant) -> Duration {
        let Some(requests) = requests.filter(|requests| requests.pending > 0) else {
            self.begin = None;
            return Duration::ZERO;
        };

        match self.begin {
            Some((since, completed)) if completed == requests.completed => now - since,
            _ => {
                self.begin = Some((now, requests.completed));
                Duration::ZERO
            }
        }
    }
}

/// The counters of a volume that has a disk on this node.
pub(crate) struct Counters {
    pub volume: u32,
    pub minor: u64,
    /// The requests for its own disk.
    pub disk: Requests,
    pub written_kib: u64,
    /// The least that a connected and up-to-date peer has been sent, if there is such a peer.
    pub sent_kib: Option<u64>,
    /// The requests that any peer has yet to answer.
    pub pending_at_peers: u64,
}

/// Follows the counters of all volumes of a node.
#[derive(Debug, Default)]
pub struct Watch {
    by_minor: BTreeMap<u64, History>,
}

/// What the earlier samples of a volume have shown. The *lead* is how much more was sent than written locally.
#[derive(Debug, Default)]
struct History {
    wait: Wait,
    last_lead: Option<i128>,
    /// The lowest lead since the last sample before the wait.
    lowest_lead: Option<i128>,
}

impl Watch {
    /// Takes the output of [`QUERY`](crate::QUERY), and sets [`Status::stalls`] in the resources that were read from it.
    pub fn observe(&mut self, text: &str, resources: &mut [Status], now: Instant) {
        let mut earlier = std::mem::take(&mut self.by_minor);

        for status in resources {
            for counters in events::counters(text, &status.name) {
                let mut history = earlier.remove(&counters.minor).unwrap_or_default();
                let stall = history.observe(status, &counters, now);

                status.stalls.extend(stall);
                self.by_minor.insert(counters.minor, history);
            }
        }
    }
}

impl History {
    fn observe(&mut self, status: &Status, counters: &Counters, now: Instant) -> Option<Stall> {
        let requests = Some(counters.disk).filter(|_| !may_wait_for_peer(status, counters));
        let waited = self.wait.observe(requests, now);

        let lead =
            counters.sent_kib.map(|sent| i128::from(sent) - i128::from(counters.written_kib));
        let earlier_lead = if waited.is_zero() { self.last_lead } else { self.lowest_lead };
        self.lowest_lead = lead.map(|lead| lead.min(earlier_lead.unwrap_or(lead)));
        self.last_lead = lead;

        if waited < TOLERANCE {
            return None;
        }

        let has_sent_more =
            lead.zip(self.lowest_lead).is_some_and(|(lead, lowest)| lead - lowest > ROUNDING_KIB);
        // With the other protocols, a peer answers before its disk has written the data.
        let is_protocol_c = !status.risks.iter().any(|risk| matches!(risk, Risk::Protocol(_)));
        let are_peers_working =
            status.primary && has_sent_more && is_protocol_c && counters.pending_at_peers == 0;
        Some(Stall { volume: counters.volume, minor: counters.minor, are_peers_working })
    }
}

/// Whether DRBD may be holding back the requests that it counts for its own disk. A primary does so with writes to an
/// area that is being resynchronized.
fn may_wait_for_peer(status: &Status, counters: &Counters) -> bool {
    let is_resyncing = status.peers.iter().any(|peer| peer.progress().is_some());
    status.awaits_fencing || (status.primary && is_resyncing && counters.pending_at_peers > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: &str = "Primary Connected Secondary UpToDate UpToDate";

    /// A state in the notation of [`crate::example`], with the counters that differ between the tests.
    fn sample(state: &str, [written, lower_pending, sent, pending]: [u64; 4]) -> String {
        let disk = format!(
            "size:1000 read:7 written:{written} al-writes:3 bm-writes:0 lower-pending:{lower_pending}"
        );
        let peer = format!("sent:{sent} pending:{pending} out-of-sync");
        crate::example(state).replace("size:1000", &disk).replace("out-of-sync", &peer)
    }

    /// Plays an idle sample, and then one for each second of a minute. Returns the second of the first stall, and
    /// whether the peers are seen to work then.
    fn first_stall(risks: &[Risk], sample_at: impl Fn(u64) -> String) -> Option<(u64, bool)> {
        let begin = Instant::now();
        let mut watch = Watch::default();

        (0..=60).find_map(|second| {
            let text =
                if second == 0 { sample(PRIMARY, [100, 0, 900, 0]) } else { sample_at(second) };
            let mut resources = crate::read(&text);
            resources[0].risks = risks.to_vec();

            watch.observe(&text, &mut resources, begin + Duration::from_secs(second));
            resources[0].stalls.first().map(|stall| (second, stall.are_peers_working))
        })
    }

    #[test]
    fn peers_work_only_if_they_have_acknowledged_what_this_disk_has_not() {
        for (state, counters, expected) in [
            (PRIMARY, [140, 6, 964, 0], true),
            // Nothing has been sent, as if a read had met the stall.
            (PRIMARY, [140, 6, 940, 0], false),
            (PRIMARY, [140, 6, 941, 0], false),
            (PRIMARY, [140, 6, 964, 1], false),
            ("Primary Connecting Unknown UpToDate Outdated", [140, 6, 964, 0], false),
            ("Primary SyncSource Secondary UpToDate Inconsistent", [140, 6, 964, 0], false),
            ("Secondary Connected Primary UpToDate UpToDate", [140, 6, 964, 0], false),
        ] {
            let found = first_stall(&[], |_| sample(state, counters));
            assert_eq!(found, Some((31, expected)), "{state} {counters:?}");
        }

        let risks = [Risk::Protocol("B".into())];
        assert_eq!(first_stall(&risks, |_| sample(PRIMARY, [140, 6, 964, 0])), Some((31, false)));
    }

    #[test]
    fn a_disk_that_is_slow_or_idle_has_not_stalled() {
        assert_eq!(first_stall(&[], |second| sample(PRIMARY, [second / 29, 50, 900, 0])), None);
        assert_eq!(first_stall(&[], |_| sample(PRIMARY, [100, 0, 900, 0])), None);
    }

    #[test]
    fn a_wait_for_the_peer_or_the_fence_handler_is_no_stall() {
        let resync = "Primary SyncSource Secondary UpToDate Inconsistent";
        for text in [
            sample(PRIMARY, [140, 0, 940, 6]),
            sample(PRIMARY, [140, 6, 964, 0]).replace("suspended:no", "suspended:fencing"),
            sample(resync, [140, 6, 964, 3]),
        ] {
            assert_eq!(first_stall(&[], |_| text.clone()), None, "{text}");
        }
    }

    #[test]
    fn counters_that_cannot_be_read_begin_the_wait_anew() {
        let with_gap = |second| match second {
            20 => crate::example(PRIMARY),
            _ => sample(PRIMARY, [140, 6, 964, 0]),
        };
        assert_eq!(first_stall(&[], with_gap), Some((51, false)));
    }

    #[test]
    fn the_disk_is_named() {
        let mut status = crate::read_one(&crate::example(PRIMARY), "r0");
        status.stalls.push(Stall { volume: 0, minor: 0, are_peers_working: false });

        let [condition] = &crate::conditions::of(&status)[..] else { panic!("{status:?}") };
        assert_eq!(condition.code, "volume-stalled");
        assert!(condition.text.starts_with("the disk of r0 on this node"), "{}", condition.text);
    }
}
