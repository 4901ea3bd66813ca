//! The way to one recipient, and how a delivery can fail.

use std::time::Duration;

use super::Batch;

/// For one attempt.
pub const TIMEOUT: Duration = Duration::from_secs(15);

/// Why a batch was not delivered. The reason never has the URL, which may be a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The recipient would not have accepted any message. It may have asked for a pause, in seconds.
    Unavailable { reason: String, retry_after: Option<i64> },
    /// The recipient has rejected this batch, and might accept another one.
    Refused { reason: String },
}

impl Failure {
    pub fn unavailable(reason: impl Into<String>) -> Failure {
        Failure::Unavailable { reason: reason.into(), retry_after: None }
    }

    pub fn into_reason(self) -> String {
        let (Failure::Unavailable { reason, .. } | Failure::Refused { reason }) = self;
        reason
    }
}

pub trait Channel {
    /// Whether a batch is within the recipient's size limit.
    fn fits(&self, batch: &Batch) -> bool;

    /// Succeeds if the recipient has accepted the batch.
    fn send(&mut self, batch: &Batch) -> Result<(), Failure>;

    /// The time since the channel was opened.
    fn elapsed(&self) -> Duration;
}
