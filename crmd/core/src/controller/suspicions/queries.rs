//! Decides which answers of fence devices prove that a node is off, and limits how often the devices are queried.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_lrm::{FenceDevice, PowerStatus};

/// On average, at most one round of queries about a node starts in this time.
const INTERVAL: Duration = Duration::from_secs(5);
/// How many rounds may follow each other more closely.
const BURST: u32 = 4;
/// The burst for repeated rounds within one suspicion. It is lower, to leave some rounds for the next suspicion.
const REPEAT_BURST: u32 = 2;

/// One query to each device that could fence a node.
#[derive(Clone, Debug)]
pub(super) struct Round {
    pub(super) id: u64,
    /// The devices of each fencing level that can provide proof, because "off" is believed from all its devices.
    levels: Vec<Vec<FenceDevice>>,
    /// The answer of every queried device, also of those in other levels; none while its query is running.
    answers: BTreeMap<String, Option<PowerStatus>>,
}

impl Round {
    pub(super) fn new(
        id: u64,
        levels: &[Vec<FenceDevice>],
        is_believed: impl Fn(&FenceDevice) -> bool,
    ) -> Round {
        let believed_levels = levels.iter().filter(|level| level.iter().all(&is_believed)).cloned();

        Round {
            id,
            levels: believed_levels.collect(),
            answers: levels.iter().flatten().map(|device| (device.id.clone(), None)).collect(),
        }
    }

    pub(super) fn can_prove(&self) -> bool {
        !self.levels.is_empty()
    }

    pub(super) fn note_answer(&mut self, device: &str, status: PowerStatus) {
        self.answers.insert(device.to_string(), Some(status));
    }

    fn has_answered(&self, device: &str, status: &PowerStatus) -> bool {
        self.answers.get(device).and_then(Option::as_ref) == Some(status)
    }

    /// The devices that prove the node to be off: a level whose devices all report "off".
    ///
    /// The whole level is needed, because one outlet proves nothing about a machine with two power supplies. There is
    /// no proof while any other device reports "on", because a virtual machine may have migrated to another host.
    pub(super) fn proof(&self) -> Option<&[FenceDevice]> {
        let is_contradicted = self.answers.values().any(|answer| *answer == Some(PowerStatus::On));
        if !self.is_complete() || is_contradicted {
            return None;
        }

        let is_off = |device: &FenceDevice| self.has_answered(&device.id, &PowerStatus::Off);
        self.levels.iter().map(Vec::as_slice).find(|level| level.iter().all(is_off))
    }

    /// Whether no level can ever provide proof, and no query is running.
    pub(super) fn is_unsupported(&self) -> bool {
        let lacks_status =
            |device: &FenceDevice| self.has_answered(&device.id, &PowerStatus::Unsupported);
        self.is_complete() && self.levels.iter().all(|level| level.iter().any(lacks_status))
    }

    pub(super) fn is_complete(&self) -> bool {
        self.answers.values().all(Option::is_some)
    }
}

/// A token bucket for the rounds about one node.
#[derive(Clone, Debug, Default)]
pub(super) struct RateLimit {
    /// When the bucket is full again.
    full_at: Duration,
}

impl RateLimit {
    /// The earliest time for the next round.
    pub(super) fn allows_at(&self, is_repeat: bool) -> Duration {
        let burst = if is_repeat { REPEAT_BURST } else { BURST };
        self.full_at.saturating_sub(INTERVAL * (burst - 1))
    }

    /// Takes the token for a round that starts at `now`.
    pub(super) fn spend(&mut self, now: Duration) {
        self.full_at = self.full_at.max(now) + INTERVAL;
    }
}
