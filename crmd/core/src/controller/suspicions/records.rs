//! How often a node was suspected, and how close it came to the failure timeout.

use std::time::Duration;

use crm_api::proto::NodeSuspicions;

/// How long a silence is reported. A nightly snapshot must still be visible the next evening.
const REMEMBERED: Duration = Duration::from_secs(24 * 3600);
/// The most silences that are kept for one node.
const MAX_SILENCES: usize = 64;

/// A silence that a node has survived.
#[derive(Clone, Debug)]
struct PastSilence {
    ended_at: Duration,
    length: Duration,
}

impl PastSilence {
    fn is_recent(&self, now: Duration) -> bool {
        now < self.ended_at + REMEMBERED
    }
}

/// The statistics of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    suspicions: u64,
    /// The silences that no later one has exceeded. The oldest comes first, and is therefore also the longest.
    silences: Vec<PastSilence>,
}

impl Record {
    pub(super) fn count_suspicion(&mut self) {
        self.suspicions += 1;
    }

    /// The node has survived a silence.
    pub(super) fn note_silence(&mut self, now: Duration, length: Duration) {
        self.silences.retain(|earlier| earlier.length > length && earlier.is_recent(now));
        self.silences.truncate(MAX_SILENCES - 1);
        self.silences.push(PastSilence { ended_at: now, length });
    }

    pub(super) fn report(&self, node: &str, now: Duration) -> NodeSuspicions {
        let longest = self.silences.iter().find(|silence| silence.is_recent(now));
        let millis = longest.map_or(0, |silence| silence.length.as_millis());

        NodeSuspicions {
            node: node.to_string(),
            count: self.suspicions,
            longest_silence_ms: u64::try_from(millis).unwrap_or(u64::MAX),
        }
    }
}
