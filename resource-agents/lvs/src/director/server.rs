//! The state of one real server: the results of its checks, and the weight that follows from them.
//!
//! A *verdict* is whether the checks show the server as up or down. In a *slow start*, the weight of a server that has
//! come back grows gradually to its full weight. A result of a check ([`Weighed`]) is either an adjustment of the
//! weight, or the reason for a failure.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::health::{Health, Verdict};
use crate::config::{Check, RealServer};
use crate::probe::Weighed;

/// The state of one check of a real server.
pub(super) struct CheckState {
    pub check: Arc<Check>,
    pub health: Health,
    /// How many runs have only opened a connection since the last full check.
    pub connect_only_runs: u32,
    /// What the last successful run adds to the weight of the server.
    weight_adjustment: i64,
}

/// The state of a real server.
pub(super) struct ServerState {
    pub address: SocketAddr,
    configured_weight: u32,
    pub checks: Vec<CheckState>,
    /// The combined result of all checks.
    pub health: Health,
    /// When an administrator took the server out of service.
    pub out_since: Option<Instant>,
    /// When the server came back, while it is in its slow start.
    pub slow_start_since: Option<Instant>,
}

impl ServerState {
    /// The initial state. `is_serving`: the kernel already sends connections to the server.
    pub fn new(real: &RealServer, is_serving: bool, now: Instant) -> Self {
        let checks = real.checks.iter().map(|check| CheckState {
            check: Arc::clone(check),
            health: Health::new(is_serving, now),
            connect_only_runs: 0,
            weight_adjustment: 0,
        });

        Self {
            address: real.at,
            configured_weight: real.server.weight,
            checks: checks.collect(),
            health: Health::new(is_serving, now),
            out_since: None,
            slow_start_since: None,
        }
    }

    /// Records the result of the check with this index.
    pub fn record(&mut self, check: usize, outcome: &Weighed, now: Instant) {
        let state = &mut self.checks[check];
        if let Ok(adjustment) = outcome {
            state.weight_adjustment = *adjustment;
        }
        state.health.learn(outcome.clone().map(drop), state.check.fall, state.check.rise, now);

        self.health.combine(self.checks.iter().map(|state| &state.health), now);
    }

    /// Whether the server is up, and not taken out of service.
    pub fn serves(&self) -> bool {
        self.health.verdict == Verdict::Up && self.out_since.is_none()
    }

    /// Whether it is known if the server is available: it is taken out of service, or its checks have a verdict.
    pub fn is_decided(&self) -> bool {
        self.out_since.is_some() || self.health.verdict != Verdict::Unknown
    }

    /// The weight while the server is up and not in a slow start: the configured one, adjusted by the checks.
    pub fn full_weight(&self) -> u32 {
        let adjustments = self.checks.iter().map(|state| state.weight_adjustment);
        let adjustment = adjustments.fold(0, i64::saturating_add);
        let weight = adjustment.saturating_add(self.configured_weight.into());
        u32::try_from(weight.clamp(0, i32::MAX.into())).unwrap_or(0)
    }

    /// Ends the slow start if it has lasted for `duration`, or if the server no longer serves.
    pub fn end_slow_start_after(&mut self, duration: Duration, now: Instant) {
        let Some(since) = self.slow_start_since else { return };
        if !self.serves() || now.saturating_duration_since(since) >= duration {
            self.slow_start_since = None;
        }
    }

    /// The part of `full_weight` that a serving server has reached in a slow start that lasts for `duration`.
    pub fn ramped_weight(&self, full_weight: u32, duration: Duration, now: Instant) -> u32 {
        let Some(since) = self.slow_start_since else { return full_weight };
        if full_weight == 0 {
            return 0;
        }

        let progress = now.saturating_duration_since(since).as_secs_f64() / duration.as_secs_f64();
        let weight = (f64::from(full_weight) * progress.clamp(0.0, 1.0)) as u32;
        weight.max(1)
    }
}
