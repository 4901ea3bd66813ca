//! Watchdog fencing of a remote node.
//!
//! The cluster takes a lost node for reset after `stonith-watchdog-timeout`. The host therefore stops feeding its
//! watchdog in time if no holder is heard while a resource may be active. An idle host keeps running, so stopping the
//! connection or the whole cluster resets nothing.

use std::time::Duration;

use crm_core::scalar::milliseconds;

use super::Watchdog;

/// How often the watchdog is fed.
pub(crate) const TICK: Duration = Duration::from_millis(500);
/// Covers clocks that run at different rates, and the time that a reset takes.
const MARGIN: Duration = Duration::from_secs(1);
/// With less, an ordinary pause between two renewals would reset the host.
const SHORTEST: Duration = Duration::from_secs(2);

/// The right to keep resources running, which the holder renews by answering a question at each tick.
pub(super) struct Lease<W> {
    watchdog: W,
    /// How long it lasts; none while the watchdog is disarmed.
    length: Option<Duration>,
    renewed: Duration,
    has_expired: bool,
}

impl<W: Watchdog> Lease<W> {
    pub(super) fn new(watchdog: W) -> Lease<W> {
        Lease { watchdog, length: None, renewed: Duration::ZERO, has_expired: false }
    }

    /// Applies a value of `stonith-watchdog-timeout`. Zero disarms the watchdog, and a negative value means twice its
    /// timeout.
    pub(super) fn configure(&mut self, text: &str, now: Duration) -> Result<(), String> {
        let configured =
            match text.trim() {
                derived if derived.starts_with('-') => None,
                text => Some(milliseconds(text).map(Duration::from_millis).ok_or_else(|| {
                    format!("stonith-watchdog-timeout={text:.40} is not a duration")
                })?),
            };
        if configured == Some(Duration::ZERO) {
            self.release();
            return Ok(());
        }
        let timeout = self.watchdog.arm()?;
        let within = configured.unwrap_or(2 * timeout);
        let length = within.saturating_sub(timeout + MARGIN);
        if length < SHORTEST {
            // An earlier promise still holds.
            if self.length.is_none() {
                self.watchdog.disarm();
            }
            return Err(format!(
                "stonith-watchdog-timeout is too short for a watchdog with a timeout of {} s: set it to at least {} s",
                timeout.as_secs(),
                (timeout + MARGIN + SHORTEST).as_secs()
            ));
        }
        if self.length.is_none() {
            self.renew(now);
        }
        if self.length.replace(length) != Some(length) {
            tracing::info!(
                "the watchdog is armed: without a member, this host resets within {} s if resources are active",
                within.as_secs()
            );
        }
        Ok(())
    }

    /// The holder is known to have had its connection at this time or later.
    pub(super) fn renew(&mut self, at: Duration) {
        self.renewed = self.renewed.max(at);
    }

    pub(super) fn is_armed(&self) -> bool {
        self.length.is_some()
    }

    pub(super) fn is_over(&self, now: Duration) -> bool {
        self.length.is_some_and(|length| now.saturating_sub(self.renewed) >= length)
    }

    /// Expiry is final: the cluster may have begun to recover the resources elsewhere.
    pub(super) fn check(&mut self, is_active: bool, now: Duration) {
        if is_active && self.is_over(now) && !std::mem::replace(&mut self.has_expired, true) {
            tracing::error!(
                "no member is connected and resources may be active: the watchdog resets this host"
            );
        }
    }

    pub(super) fn has_expired(&self) -> bool {
        self.has_expired
    }

    pub(super) fn feed(&mut self, is_active: bool, now: Duration) {
        self.check(is_active, now);
        if self.length.is_some() && !self.has_expired {
            self.watchdog.feed();
        }
    }

    /// Disarms the watchdog, unless the lease has expired.
    pub(super) fn release(&mut self) {
        if !self.has_expired && self.length.take().is_some() {
            tracing::info!("the watchdog is disarmed");
            self.watchdog.disarm();
        }
    }
}
