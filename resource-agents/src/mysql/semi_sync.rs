//! The server's settings for semi-synchronous replication.
//!
//! Left to itself, a server falls back to asynchronous replication after a timeout, unknown to the cluster. Its
//! timeout is therefore set to the maximum. When no replica responds, the monitor first forbids a failover in the
//! cluster, and then suspends the waiting. While no monitor runs, the [guard](super::guard) takes both steps.
//!
//! MariaDB also ends the wait at `KILL QUERY`, and acknowledges the commit. No setting prevents that.

use std::time::{Duration, Instant};

use crm_scalar::semi_sync::PARAMETER;

use super::client::{Client, Error, Row};
use super::{pause, read_only, sessions, warn_on_failure};
use crate::declare::{Code, Context, Failure};

/// The primary's *side* and the replica's side each have a plug-in and variables, with two generations of names.
const NAMES: [[&str; 2]; 2] = [
    // MySQL since 8.0.26.
    ["source", "replica"],
    // Older releases of MySQL, and MariaDB.
    ["master", "slave"],
];

/// The longest timeout, in milliseconds: 49 days.
const UNLIMITED: u32 = u32::MAX;

/// What the parameter `semi_sync` asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Asynchronous replication.
    Off,
    /// It is on by default. That must neither fail a server, nor prevent the failover of a pair that runs without it.
    Default,
    /// The administrator has set it, so a server that cannot comply fails.
    Required,
}

impl Demand {
    /// Reads the parameter.
    pub fn of(context: &Context) -> Self {
        if !context.is_true(PARAMETER) {
            return Self::Off;
        }

        let is_set = context.variable(&format!("OCF_RESKEY_{PARAMETER}")).is_some();
        if is_set { Self::Required } else { Self::Default }
    }
}

/// The code of the failure if a server lacks the plug-ins, or the account the privileges for them.
pub const UNAVAILABLE: Code = Code::NotInstalled;

/// The result of [`SemiSync::await_acknowledgement`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Acknowledgements {
    /// No commit waits, or one was acknowledged.
    Timely,
    /// Commits have waited for the whole time.
    Overdue,
}

/// Whether the commits of a primary wait for a replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// They do not.
    Off,
    /// They wait until a timeout, after which the server falls back to asynchronous replication by itself.
    Limited,
    /// They wait until a replica acknowledges them, or the agent suspends the waiting.
    Unlimited,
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
    /// The server's setting at the time of [`Self::open`]. Later changes do not update it.
    pub wait_when_opened: Wait,
    /// Whether it was set to acknowledge as a replica at that time.
    pub acknowledged_when_opened: bool,
}

impl<'a> SemiSync<'a> {
    /// Finds the server's variables, after installing the plug-ins if they are missing.
    pub fn open(client: &'a Client<'a>) -> Result<Self, Failure> {
        let mut variables = read_variables(client)?;

        // The plug-ins of the two generations exclude each other, so begin with a generation that is partly installed.
        let mut generations = NAMES;
        let [newer_names, older_names] = NAMES;
        if is_partly_installed(&variables, older_names)
            && !is_partly_installed(&variables, newer_names)
        {
            generations.reverse();
        }

        let mut errors = Vec::new();
        for [source, replica] in generations {
            for side in [source, replica] {
                if is_installed(&variables, side) {
                    continue;
                }
                match install(client, side) {
                    // A replica offers its acknowledgements only when it connects to a server with this plug-in.
                    Ok(()) if side == source => warn_on_failure(
                        "cannot make the replicas reconnect",
                        sessions::disconnect_replicas(client).map_err(Failure::from),
                    ),
                    Ok(()) => {}
                    Err(error) => errors.push(error),
                }
                variables = read_variables(client)?;
            }

            if is_installed(&variables, source) && is_installed(&variables, replica) {
                let wait_when_opened = configured_wait(&variables, source);
                let acknowledged_when_opened =
                    variables.get(&switch_of(replica)).is_some_and(|value| value == "ON");
                return Ok(Self {
                    client,
                    source,
                    replica,
                    wait_when_opened,
                    acknowledged_when_opened,
                });
            }
        }

        let error = errors.first().map(ToString::to_string).unwrap_or_default();
        let reason = format!("the server has no plug-in for semi_sync: {error}");
        Err(Failure::new(UNAVAILABLE, reason))
    }

    /// Fails if the account may not change the settings. It may if it has set the unlimited wait.
    pub fn require_privileges(&self) -> Result<(), Failure> {
        if self.wait_when_opened == Wait::Unlimited {
            return Ok(());
        }

        let unchanged = [self.source, self.replica].map(|side| {
            let name = format!("rpl_semi_sync_{side}_trace_level");
            format!("SET GLOBAL {name}=@@global.{name}")
        });
        match self.client.rows(&unchanged.join("; ")) {
            Ok(_) => Ok(()),
            Err(error) if error.is_lack_of_privilege() => {
                let reason = format!("replication_user may not enable semi_sync: {error}");
                Err(Failure::new(UNAVAILABLE, reason))
            }
            Err(error) => Err(error.into()),
        }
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

    /// Lets the server fall back to asynchronous replication by itself after `limit`, and return from it. If
    /// commits that already wait are not acknowledged within `limit`, the waiting is suspended altogether.
    pub fn limit_wait(&self, limit: Duration) -> Result<(), Failure> {
        // `UNLIMITED` itself would later be read as `Wait::Unlimited`.
        let milliseconds = limit.as_millis().min(u128::from(UNLIMITED - 1));
        self.client
            .rows(&format!("SET GLOBAL rpl_semi_sync_{}_timeout={milliseconds}", self.source))?;

        // A commit that is already waiting keeps the old timeout, so only a suspension can release it.
        match self.await_acknowledgement(limit)? {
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
        Ok(counters.waiting_commits == 0
            || self.await_acknowledgement(limit)? == Acknowledgements::Timely)
    }

    /// Blocks until a replica acknowledges a commit or no commit waits, for at most `limit`.
    pub fn await_acknowledgement(&self, limit: Duration) -> Result<Acknowledgements, Failure> {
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

/// What the variables of the primary's side, which this server calls `source`, make commits do.
fn configured_wait(variables: &Row, source: &str) -> Wait {
    let is_enabled = variables.get(&switch_of(source)).is_some_and(|value| value == "ON");
    if !is_enabled {
        return Wait::Off;
    }

    let timeout = variables.get(&format!("rpl_semi_sync_{source}_timeout"));
    if timeout == Some(&UNLIMITED.to_string()) { Wait::Unlimited } else { Wait::Limited }
}

/// The name of the variable that enables one side.
fn switch_of(side: &str) -> String {
    format!("rpl_semi_sync_{side}_enabled")
}

/// A side's variables exist only if its plug-in is installed or built in.
fn is_installed(variables: &Row, side: &str) -> bool {
    variables.contains_key(&switch_of(side))
}

fn is_partly_installed(variables: &Row, sides: [&str; 2]) -> bool {
    sides.iter().any(|side| is_installed(variables, side))
}

fn install(client: &Client<'_>, side: &str) -> Result<(), Error> {
    let statement = format!("INSTALL PLUGIN rpl_semi_sync_{side} SONAME 'semisync_{side}.so'");
    read_only::lifted(client, || client.rows(&statement).map(drop))
}
