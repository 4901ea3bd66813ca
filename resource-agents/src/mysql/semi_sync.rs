//! The server's settings for semi-synchronous replication.
//!
//! Left to itself, a server falls back to asynchronous replication after a timeout, without anybody knowing. Its
//! timeout is therefore set to the maximum, and the agent suspends the waiting after it has told the cluster. While no
//! monitor runs, the [guard](super::guard) does that.
//!
//! MariaDB also ends the wait at `KILL QUERY`, and acknowledges the commit. No setting prevents that.

use std::time::{Duration, Instant};

use super::client::{Client, Row};
use super::{pause, read_only};
use crate::declare::{Code, Failure};

/// The names of the two sides since MySQL 8.0.26, and before that and in MariaDB.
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

/// Semi-synchronous replication on the local server.
pub struct SemiSync<'a> {
    client: &'a Client<'a>,
    source: &'static str,
    replica: &'static str,
    /// Whether commits waited for a replica when this value was created.
    pub was_waiting: bool,
    /// Whether the server would then have ended that wait by itself.
    pub was_limited: bool,
}

impl<'a> SemiSync<'a> {
    /// Finds the server's variables, after installing the plug-ins if they are missing.
    pub fn open(client: &'a Client<'a>) -> Result<Self, Failure> {
        let list = || client.pairs("SHOW GLOBAL VARIABLES LIKE 'rpl_semi_sync_%'");
        let enabled = |all: &Row, side: &str| {
            all.get(&format!("rpl_semi_sync_{side}_enabled")).map(|value| value == "ON")
        };
        let mut variables = list()?;
        let mut names = NAMES;
        // The plug-ins of the two generations exclude each other.
        names.sort_by_key(|sides| sides.iter().all(|side| enabled(&variables, side).is_none()));
        let mut errors = Vec::new();
        for [source, replica] in names {
            for side in [source, replica] {
                if enabled(&variables, side).is_none() {
                    let install =
                        format!("INSTALL PLUGIN rpl_semi_sync_{side} SONAME 'semisync_{side}.so'");
                    errors.extend(
                        read_only::lifted(client, || client.rows(&install).map(drop)).err(),
                    );
                    variables = list()?;
                }
            }
            if let (Some(was_waiting), Some(_)) =
                (enabled(&variables, source), enabled(&variables, replica))
            {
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
        // Whatever its name, the variable that waits even while no replica is connected.
        let always =
            self.client.pairs(&format!("SHOW GLOBAL VARIABLES LIKE '{prefix}_wait_no_%'"))?;
        let always: String = always.keys().map(|name| format!("SET GLOBAL {name}=1; ")).collect();
        self.client.rows(&format!(
            "{always}SET GLOBAL {prefix}_wait_point=AFTER_SYNC; SET GLOBAL {prefix}_timeout={UNLIMITED}; \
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

    /// The number of connected replicas, of waiting commits, and of acknowledged commits.
    fn counters(&self) -> Result<[u64; 3], Failure> {
        let prefix = format!("rpl_semi_sync_{}_", self.source);
        let all = self.client.pairs(&format!("SHOW GLOBAL STATUS LIKE '{prefix}%'"))?;
        let number = |name| all.get(&format!("{prefix}{name}")).and_then(|text| text.parse().ok());
        Ok(["clients", "wait_sessions", "yes_tx"].map(|name| number(name).unwrap_or(0)))
    }

    /// Whether a replica is connected, and commits that wait are acknowledged within `limit`.
    pub fn has_responsive_replica(&self, limit: Duration) -> Result<bool, Failure> {
        let [replicas, waiting, _] = self.counters()?;
        Ok(replicas > 0 && (waiting == 0 || self.watch(limit)? == Acknowledgements::Timely))
    }

    /// Watches the commits that wait, for at most `limit`.
    pub fn watch(&self, limit: Duration) -> Result<Acknowledgements, Failure> {
        let begin = Instant::now();
        let mut first = None;
        loop {
            let [_, waiting, acknowledged] = self.counters()?;
            if waiting == 0 || *first.get_or_insert(acknowledged) != acknowledged {
                return Ok(Acknowledgements::Timely);
            }
            if begin.elapsed() >= limit {
                return Ok(Acknowledgements::Overdue);
            }
            pause(begin);
        }
    }
}
