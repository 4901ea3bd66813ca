//! The server's settings for semi-synchronous replication.
//!
//! Left to itself, a server falls back to asynchronous replication after a timeout, unknown to the cluster. Its
//! timeout is therefore set to the maximum, and the agent suspends the waiting after it has recorded that. While no
//! monitor runs, the [guard](super::guard) does that.
//!
//! MariaDB also ends the wait at `KILL QUERY`, and acknowledges the commit. No setting prevents that.

use std::time::{Duration, Instant};

use super::client::{Client, Error, Row};
use super::{pause, read_only};
use crate::declare::{Code, Failure};

/// The names of the two sides in plug-ins and variables: first since MySQL 8.0.26, then before that and in MariaDB.
const NAMES: [[&str; 2]; 2] = [["source", "replica"], ["master", "slave"]];

/// The longest timeout, in milliseconds: 49 days.
const UNLIMITED: u32 = u32::MAX;

/// The result of [`SemiSync::watch`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Acknowledgements {
    /// No commit waits, or one was acknowledged.
    Timely,
    /// Commits have waited for the whole time.
    Overdue,
}

/// The status counters of a primary.
struct Counters {
    connected_replicas: u64,
    waiting_commits: u64,
    acknowledged_commits: u64,
}

/// Semi-synchronous replication on the local server.
pub struct SemiSync<'a> {
    client: &'a Client<'a>,
    /// This server's [names](NAMES) for the two sides.
    source: &'static str,
    replica: &'static str,
    /// Whether commits waited for a replica when this value was created.
    pub was_waiting: bool,
    /// Whether that wait had a timeout, after which the server would have ended it by itself.
    pub was_limited: bool,
}

impl<'a> SemiSync<'a> {
    /// Finds the server's variables, after installing the plug-ins if they are missing.
    pub fn open(client: &'a Client<'a>) -> Result<Self, Failure> {
        let mut variables = read_variables(client)?;

        // The plug-ins of the two generations exclude each other, so begin with a generation that is partly installed.
        let mut generations = NAMES;
        generations.sort_by_key(|sides| !sides.iter().any(|side| is_installed(&variables, side)));

        let mut errors = Vec::new();
        for [source, replica] in generations {
            for side in [source, replica] {
                if is_installed(&variables, side) {
                    continue;
                }
                if let Err(error) = install(client, side) {
                    errors.push(error);
                }
                variables = read_variables(client)?;
            }

            if is_installed(&variables, source) && is_installed(&variables, replica) {
                let was_waiting =
                    variables.get(&switch_of(source)).is_some_and(|value| value == "ON");
                let timeout = variables.get(&format!("rpl_semi_sync_{source}_timeout"));
                let was_limited = was_waiting && timeout != Some(&UNLIMITED.to_string());
                return Ok(Self { client, source, replica, was_waiting, was_limited });
            }
        }

        let error = errors.first().map(ToString::to_string).unwrap_or_default();
        let reason = format!("semi_sync=true, but the server has no plug-in for it: {error}");
        Err(Failure::new(Code::NotInstalled, reason))
    }

    /// Makes this server acknowledge what it receives, from its next connection on.
    pub fn acknowledge(&self) -> Result<(), Failure> {
        self.client.rows(&format!("SET GLOBAL rpl_semi_sync_{}_enabled=1", self.replica))?;
        Ok(())
    }

    /// Makes commits wait for a replica, before they become visible and without a time limit.
    pub fn wait_for_replicas(&self) -> Result<(), Failure> {
        let prefix = format!("rpl_semi_sync_{}", self.source);

        // Commits must wait even while no replica is connected. The name of that variable depends on the server.
        let wait_variables =
            self.client.pairs(&format!("SHOW GLOBAL VARIABLES LIKE '{prefix}_wait_no_%'"))?;
        let always_wait: String =
            wait_variables.keys().map(|name| format!("SET GLOBAL {name}=1; ")).collect();

        self.client.rows(&format!(
            "{always_wait}SET GLOBAL {prefix}_wait_point=AFTER_SYNC; SET GLOBAL {prefix}_timeout={UNLIMITED}; \
             SET GLOBAL {prefix}_enabled=1"
        ))?;
        Ok(())
    }

    /// Lets the server fall back to asynchronous replication by itself after `limit`, and return from it.
    pub fn limit_wait(&self, limit: Duration) -> Result<(), Failure> {
        let milliseconds = limit.as_millis().min(u128::from(UNLIMITED - 1));
        self.client
            .rows(&format!("SET GLOBAL rpl_semi_sync_{}_timeout={milliseconds}", self.source))?;

        // A commit that is already waiting keeps its timeout.
        match self.watch(limit)? {
            Acknowledgements::Timely => Ok(()),
            Acknowledgements::Overdue => self.suspend(),
        }
    }

    /// Lets commits complete without a replica, including those that are waiting.
    pub fn suspend(&self) -> Result<(), Failure> {
        self.client.rows(&format!("SET GLOBAL rpl_semi_sync_{}_enabled=0", self.source))?;
        Ok(())
    }

    /// Reads the counters. One that the server does not report counts as 0.
    fn counters(&self) -> Result<Counters, Failure> {
        let prefix = format!("rpl_semi_sync_{}_", self.source);
        let status = self.client.pairs(&format!("SHOW GLOBAL STATUS LIKE '{prefix}%'"))?;
        let counter = |name: &str| {
            status.get(&format!("{prefix}{name}")).and_then(|text| text.parse().ok()).unwrap_or(0)
        };

        Ok(Counters {
            connected_replicas: counter("clients"),
            waiting_commits: counter("wait_sessions"),
            acknowledged_commits: counter("yes_tx"),
        })
    }

    /// Whether a replica is connected, and commits that wait are acknowledged within `limit`.
    pub fn has_responsive_replica(&self, limit: Duration) -> Result<bool, Failure> {
        let counters = self.counters()?;
        if counters.connected_replicas == 0 {
            return Ok(false);
        }
        Ok(counters.waiting_commits == 0 || self.watch(limit)? == Acknowledgements::Timely)
    }

    /// Watches the commits that wait, for at most `limit`.
    pub fn watch(&self, limit: Duration) -> Result<Acknowledgements, Failure> {
        let begin = Instant::now();
        let mut counters = self.counters()?;
        let acknowledged_before = counters.acknowledged_commits;

        while counters.waiting_commits > 0 && counters.acknowledged_commits == acknowledged_before {
            if begin.elapsed() >= limit {
                return Ok(Acknowledgements::Overdue);
            }
            pause(begin);
            counters = self.counters()?;
        }
        Ok(Acknowledgements::Timely)
    }
}

fn read_variables(client: &Client<'_>) -> Result<Row, Error> {
    client.pairs("SHOW GLOBAL VARIABLES LIKE 'rpl_semi_sync_%'")
}

/// The name of the variable that enables one side.
fn switch_of(side: &str) -> String {
    format!("rpl_semi_sync_{side}_enabled")
}

/// A side's variables exist only if its plug-in is installed or built in.
fn is_installed(variables: &Row, side: &str) -> bool {
    variables.contains_key(&switch_of(side))
}

fn install(client: &Client<'_>, side: &str) -> Result<(), Error> {
    let statement = format!("INSTALL PLUGIN rpl_semi_sync_{side} SONAME 'semisync_{side}.so'");
    read_only::lifted(client, || client.rows(&statement).map(drop))
}
