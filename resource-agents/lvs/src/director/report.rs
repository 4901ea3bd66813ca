//! What a director says of itself when it is asked.

use std::net::SocketAddr;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::{Director, Verdict};
use crate::config::Coverage;

/// All services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceReport {
    /// What clients connect to.
    pub service: String,
    /// The fallback server answers.
    pub fallback: Option<SocketAddr>,
    /// Its servers.
    pub servers: Vec<ServerReport>,
}

/// What is thought of a real server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerReport {
    /// Which.
    pub server: SocketAddr,
    /// Its weight when it serves.
    pub weight: u32,
    /// Whether it serves.
    pub state: State,
    /// Whether that is the result of a check. Directors of release 0.4 and older do not report it.
    pub coverage: Option<Coverage>,
    /// Why its last check failed, if it did.
    pub reason: Option<String>,
    /// For so many seconds it has been so.
    pub seconds: u64,
}

/// Whether a server serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// Not known yet.
    Checking,
    /// It does.
    Up,
    /// Its checks fail.
    Down,
    /// It was taken out by hand.
    Out,
}

impl State {
    /// In a word.
    pub fn word(self) -> &'static str {
        match self {
            Self::Checking => "checking",
            Self::Up => "up",
            Self::Down => "down",
            Self::Out => "out",
        }
    }
}

impl Director {
    /// Everything that is known.
    pub fn report(&self, now: Instant) -> Vec<ServiceReport> {
        let services = self.config.services.iter().zip(&self.watched).enumerate();
        let report = services.map(|(at, (service, all))| {
            let servers = service.servers.iter().zip(all).map(|(real, watched)| ServerReport {
                server: real.at,
                weight: watched.full_weight(),
                state: match watched.health.verdict {
                    _ if watched.out.is_some() => State::Out,
                    Verdict::Unknown => State::Checking,
                    Verdict::Up => State::Up,
                    Verdict::Down => State::Down,
                },
                coverage: Some(real.coverage()),
                reason: watched.health.reason.clone(),
                seconds: now
                    .saturating_duration_since(watched.out.unwrap_or(watched.health.since))
                    .as_secs(),
            });
            ServiceReport {
                service: service.id.to_string(),
                fallback: service.fallback.map(|(at, _)| at).filter(|_| self.sorry.contains(&at)),
                servers: servers.collect(),
            }
        });
        report.collect()
    }
}
