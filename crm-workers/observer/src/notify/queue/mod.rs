//! The messages that wait for one recipient. Times are seconds of the epoch.
//!
//! A refusal does not show whether the message or the recipient is at fault: an expired token looks like a keyword rule. A
//! refused message is therefore kept and retried, while later ones may pass it. It is dropped when one of those is accepted.

mod resize;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::channel::{Channel, Failure};
use super::{Batch, Message};

/// For the messages of one queue as JSON. The ledger must hold the queues of all recipients.
const MAX_BYTES: usize = 50_000;
/// The most messages of one delivery.
const MAX_BATCH: usize = 20;
/// The most deliveries of one round. The next run of the observer continues.
const MAX_DELIVERIES: usize = 5;
/// So many deliveries are needed to get past a refused one. Further ones begin only within [`ROUND_TIME`].
const MIN_DELIVERIES: usize = 2;
const ROUND_TIME: Duration = Duration::from_secs(5);
/// The pause after each further failure.
const RETRIES: [i64; 4] = [5, 15, 30, 60];
/// The longest pause that a recipient can ask for.
const MAX_PAUSE: i64 = 900;
/// For so long, dropped messages are a problem.
const LOSS_SHOWN: i64 = 600;

/// The messages that one recipient has yet to get, and how their delivery has fared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Queue {
    pending: Vec<Message>,
    /// The dropped messages of which the recipient has not been informed.
    omitted: usize,
    last_attempt: i64,
    /// The rounds that have failed since the last delivery.
    failures: usize,
    error: String,
    /// So many of the first pending messages have been refused, each on its own.
    refused: usize,
    /// The last attempt has failed without a refusal, so new messages wait too.
    is_unavailable: bool,
    /// The pause that the recipient has asked for.
    retry_after: i64,
    loss: Option<Loss>,
}

/// The messages that were dropped recently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Loss {
    count: usize,
    last_at: i64,
    reason: String,
}

impl Queue {
    pub fn has_pending(&self, alarm: &str) -> bool {
        self.pending.iter().any(|message| message.id == alarm)
    }

    /// Adds the news, and sends what is due. The channel is opened only then.
    pub fn deliver<C: Channel>(&mut self, news: &[Message], now: i64, open: impl FnOnce() -> C) {
        self.refused = self.refused.min(self.pending.len());
        self.loss.take_if(|loss| !(0..LOSS_SHOWN).contains(&now.saturating_sub(loss.last_at)));
        self.pending.extend_from_slice(news);

        if self.due_in(now) == Some(0) {
            self.send_round(&mut open(), now);
        }
        self.trim(now);
    }

    /// The seconds until the next attempt; none if nothing waits.
    pub fn due_in(&self, now: i64) -> Option<i64> {
        if self.pending.is_empty() {
            return None;
        }

        let has_untried = !self.is_unavailable && self.refused < self.pending.len();
        // The clock was set back, or the last attempt was made by a node whose clock is ahead.
        let is_clock_behind = now < self.last_attempt;
        if has_untried || is_clock_behind {
            return Some(0);
        }

        let backoff = RETRIES[self.failures.clamp(1, RETRIES.len()) - 1];
        let pause = self.retry_after.clamp(backoff, MAX_PAUSE);
        Some((pause - now.saturating_sub(self.last_attempt)).max(0))
    }

    /// What is wrong, as the end of a sentence about "notifications". One short failure is no problem yet.
    pub fn problem(&self) -> Option<String> {
        let is_long_pause = self.retry_after > RETRIES[RETRIES.len() - 1];
        let is_failing = self.failures > 1 || self.refused > 0 || is_long_pause;

        match (&self.loss, is_failing) {
            (None, false) => None,
            (None, true) => Some(format!("are not delivered: {}", self.error)),
            (Some(loss), true) => {
                Some(format!("are not delivered ({} dropped): {}", loss.count, self.error))
            }
            (Some(loss), false) => {
                Some(format!("were not all delivered ({} dropped): {}", loss.count, loss.reason))
            }
        }
    }

    fn send_round(&mut self, channel: &mut impl Channel, now: i64) {
        self.last_attempt = now;
        self.is_unavailable = false;
        self.retry_after = 0;

        // The oldest message comes first even if it was refused, because the recipient may have been repaired.
        let mut first = 0;
        let mut most = if self.refused > 0 { 1 } else { MAX_BATCH };
        let mut has_failed = false;
        for delivery in 0..MAX_DELIVERIES {
            let is_late = delivery >= MIN_DELIVERIES && channel.elapsed() > ROUND_TIME;
            if first == self.pending.len() || is_late {
                break;
            }

            let batch = self.fitting_batch(first, most, channel);
            let result = send_or_shorten(&batch, channel);
            has_failed = result.is_err();
            match result {
                Ok(()) => {
                    self.record_delivery(first, batch.messages.len(), now);
                    first = 0;
                }
                Err(Failure::Refused { reason }) => {
                    if batch.messages.len() == 1 {
                        self.refused = self.refused.max(first + 1);
                    }
                    self.error = reason;
                    first = self.refused;
                    most = 1;
                }
                Err(Failure::Unavailable { reason, retry_after }) => {
                    // The pause begins with the reply, which is later than `now`.
                    let delay = channel.elapsed().as_secs().cast_signed() + 1;
                    self.retry_after = retry_after.map_or(0, |pause| pause.saturating_add(delay));
                    self.is_unavailable = true;
                    self.error = reason;
                    break;
                }
            }
        }

        self.failures = self.failures.saturating_add(has_failed.into());
    }

    /// As many messages from `first` on as fit. If that one is too large by itself, it is divided.
    fn fitting_batch(&mut self, first: usize, most: usize, channel: &impl Channel) -> Batch {
        while !channel.fits(&self.batch(first, 1))
            && let Some(halves) = resize::halves(&self.pending[first])
        {
            self.pending.splice(first..=first, halves);
        }

        let most = most.min(self.pending.len() - first);
        let larger = (2..=most).map(|count| self.batch(first, count));
        let fitting = larger.take_while(|batch| channel.fits(batch));
        fitting.last().unwrap_or_else(|| self.batch(first, 1))
    }

    fn batch(&self, first: usize, count: usize) -> Batch {
        let mut remarks = match self.omitted.saturating_add(first) {
            0 => Vec::new(),
            1 => vec!["1 earlier message could not be delivered.".into()],
            missing => vec![format!("{missing} earlier messages could not be delivered.")],
        };

        // Otherwise an old alarm would look like the present state.
        if self.failures > 1 && first == 0 {
            remarks.push("The delivery has been delayed, so this may be out of date.".into());
        }
        Batch { messages: self.pending[first..first + count].to_vec(), remarks }
    }

    /// The refused messages before `first` are dropped, because they would now arrive out of order.
    fn record_delivery(&mut self, first: usize, count: usize, now: i64) {
        self.pending.drain(..first + count);
        self.record_loss(first, self.error.clone(), now);

        self.omitted = 0;
        self.refused = 0;
        self.failures = 0;
        self.error.clear();
    }

    fn record_loss(&mut self, count: usize, reason: String, now: i64) {
        if count > 0 {
            let earlier = self.loss.as_ref().map_or(0, |loss| loss.count);
            self.loss = Some(Loss { count: earlier.saturating_add(count), last_at: now, reason });
        }
    }

    /// Keeps the queue within [`MAX_BYTES`]. Superseded messages are dropped first, then ends of alarms, each from the oldest on.
    fn trim(&mut self, now: i64) {
        let size = |message: &Message| serde_json::to_vec(message).map_or(0, |json| json.len());
        let mut total: usize = self.pending.iter().map(size).sum();
        if total <= MAX_BYTES {
            return;
        }

        let ids = self.pending.iter().map(|message| message.id.as_str());
        let latest: BTreeMap<&str, usize> = ids.zip(0..).collect();
        let mut dropped: Vec<usize> = (0..self.pending.len()).collect();
        dropped.sort_by_key(|&index| {
            let message = &self.pending[index];
            let is_latest = latest[message.id.as_str()] == index;
            (is_latest, is_latest && !message.resolved)
        });
        dropped.retain(|&index| {
            let is_dropped = total > MAX_BYTES;
            total -= size(&self.pending[index]);
            is_dropped
        });

        dropped.sort_unstable();
        for &index in dropped.iter().rev() {
            self.pending.remove(index);
        }
        self.refused -= dropped.partition_point(|&index| index < self.refused);
        self.omitted = self.omitted.saturating_add(dropped.len());
        self.record_loss(dropped.len(), "too many were waiting".into(), now);
    }
}

/// The reason of a refusal may be a size limit that is not known, so a single message gets a second, shorter attempt.
fn send_or_shorten(batch: &Batch, channel: &mut impl Channel) -> Result<(), Failure> {
    let result = channel.send(batch);
    match (&result, resize::shortened(batch)) {
        (Err(Failure::Refused { .. }), Some(shorter)) => channel.send(&shorter),
        _ => result,
    }
}
