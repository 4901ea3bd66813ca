//! How often a node was suspected, and how close it came to the failure timeout.

use std::time::Duration;

use crm_api::proto::NodeSuspicions;

/// How long a silence is reported. A nightly snapshot must still be visible the next evening.
const REMEMBERED: Duration = Duration::from_secs(24 * 3600);
/// The most silences that are kept for one node.
const MAX_SILENCES: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    suspicions: u64,
    /// The end and length of each silence that no later one has exceeded: oldest and longest first.
    silences: Vec<(Duration, Duration)>,
}

impl Record {
    pub(super) fn count(&mut self) {
        self.suspicions += 1;
    }

    /// The node has survived a silence.
    pub(super) fn note_silence(&mut self, now: Duration, length: Duration) {
        self.silences.retain(|(at, earlier)| *earlier > length && now < *at + REMEMBERED);
        self.silences.truncate(MAX_SILENCES - 1);
        self.silences.push((now, length));
    }

    pub(super) fn report(&self, node: &str, now: Duration) -> NodeSuspicions {
        let longest = self.silences.iter().find(|(at, _)| now < *at + REMEMBERED);
        let millis = longest.map_or(0, |(_, length)| length.as_millis());
        NodeSuspicions {
            node: node.to_string(),
            count: self.suspicions,
            longest_silence_ms: u64::try_from(millis).unwrap_or(u64::MAX),
        }
    }
}
