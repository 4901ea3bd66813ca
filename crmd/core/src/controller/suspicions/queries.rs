//! Which answers of devices prove that a node is off, and how often the devices may be asked.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_lrm::{FenceDevice, PowerStatus};

/// In the long run, the devices of a node are asked once in this time.
const INTERVAL: Duration = Duration::from_secs(5);
/// How many rounds may follow each other more closely.
const BURST: u32 = 4;
/// The same for repeated rounds within one suspicion, which must leave some for the next suspicion.
const REPEAT_BURST: u32 = 2;

/// One query to each device that could fence a node.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) id: u64,
    /// The devices of each fencing level.
    levels: Vec<Vec<String>>,
    answers: BTreeMap<String, PowerStatus>,
}

impl Round {
    pub(super) fn new(id: u64, levels: &[Vec<FenceDevice>]) -> Round {
        let ids = |level: &Vec<FenceDevice>| level.iter().map(|device| device.id.clone()).collect();
        Round { id, levels: levels.iter().map(ids).collect(), answers: BTreeMap::new() }
    }

    pub(super) fn note(&mut self, device: &str, status: PowerStatus) {
        self.answers.insert(device.to_string(), status);
    }

    /// A level whose devices all report the node as off. With two power supplies, one outlet proves nothing.
    pub(super) fn proof(&self) -> Option<&[String]> {
        let is_off = |device: &String| self.answers.get(device) == Some(&PowerStatus::Off);
        self.levels.iter().map(Vec::as_slice).find(|level| level.iter().all(is_off))
    }

    /// Whether no level can ever provide proof, and no query is running.
    pub(super) fn is_unsupported(&self) -> bool {
        let cannot = |device: &String| self.answers.get(device) == Some(&PowerStatus::Unsupported);
        self.is_complete() && self.levels.iter().all(|level| level.iter().any(cannot))
    }

    pub(super) fn is_complete(&self) -> bool {
        self.levels.iter().flatten().all(|device| self.answers.contains_key(device))
    }
}

/// A token bucket for the rounds about one node.
#[derive(Debug, Default)]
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

    pub(super) fn spend(&mut self, now: Duration) {
        self.full_at = self.full_at.max(now) + INTERVAL;
    }
}
