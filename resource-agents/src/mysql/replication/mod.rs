//! The actions of a promotable instance: gathers facts from the server and the cluster, and acts on the verdict.

mod as_primary;
mod as_replica;
mod event_schedule;
mod facts;
mod log;
mod switchover;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use super::client::Client;
use super::database::Database;
use super::memory::Role;
use super::primary::{Mode, Primary};
use super::semi_sync::SemiSync;
use super::server::Server;
use super::{identity, login, memory, record, warn_unless};
use crate::declare::{Code, Context, Failure};
use crate::state::StateFile;
use crm_scalar::gtid::Position;

/// How long a start or a notification waits for a replica to connect or catch up.
const CATCH_UP: Duration = Duration::from_secs(15);
/// How long running events, and then clients, may delay a demotion.
const GRACE: Duration = Duration::from_secs(5);
/// The promotion scores of an eligible replica and of the primary.
const ELIGIBLE: u32 = 100;
pub const PROMOTED: u32 = 200;
/// Why a primary is degraded, or was killed.
const DISK_FULL: &str = "commits are blocked: the disk of the binary log is full";

/// The local instance of a promotable clone.
pub struct Replication<'a> {
    context: &'a Context,
    database: Database<'a>,
    node: String,
    /// The data directory.
    data: PathBuf,
    /// Holds the [history](super::eligibility::History) of a replica.
    history: StateFile,
    /// Holds the stamp of the process that the history describes.
    observed: StateFile,
    /// The stamp of the server's process.
    process: Option<String>,
    /// Holds the position that a primary had at its previous check for a replica.
    checkpoint: StateFile,
    /// See [`Scheduler::held`](super::scheduler::Scheduler::held).
    held_scheduler: StateFile,
    /// Exists from the start of the server until it takes a role.
    restarted: StateFile,
    /// Holds whether the server was the primary when it was last seen.
    role: StateFile,
    /// Holds the [fingerprint](super::password::fingerprint) of the password that replication uses.
    password: StateFile,
    /// Holds the [mark](super::binary_log::Mark) of a primary's previous check. It outlasts the server.
    log_mark: StateFile,
    /// The [stale nodes](super::log_reset) once they are known, so that a wait does not ask again.
    stale_nodes: RefCell<Option<BTreeSet<String>>>,
}

impl<'a> Replication<'a> {
    /// Connects to the server.
    pub fn new(context: &'a Context, server: &'a Server<'_>) -> Result<Self, Failure> {
        let client = login::client(context, server)?.reusing_sessions();
        Ok(Self::with(context, server, Database::open(client)?))
    }

    /// The same with an open session.
    pub fn with(context: &'a Context, server: &Server<'_>, database: Database<'a>) -> Self {
        Self {
            context,
            database,
            node: context.node(),
            data: server.data().to_owned(),
            history: server.note("history"),
            observed: server.note("observed"),
            process: server.process().and_then(identity::stamp),
            checkpoint: server.note("checkpoint"),
            held_scheduler: server.note("scheduler"),
            restarted: server.note("restarted"),
            role: server.note("primary"),
            password: server.note("password"),
            log_mark: server.note("log-mark"),
            stale_nodes: RefCell::default(),
        }
    }

    /// The agent's account on the server.
    pub fn client(&self) -> &Client<'a> {
        &self.database.client
    }

    /// Keeps the role for monitors whose login is refused.
    pub fn note_role(&self, is_primary: bool) {
        let text = is_primary.to_string();
        if self.role.read().ok().flatten().as_ref() != Some(&text) {
            warn_unless(
                "cannot note the role",
                self.role.remove().and_then(|()| self.role.write(&text)),
            );
        }
    }

    /// Whether the server accepted writes when the action began.
    pub fn is_primary(&self) -> bool {
        !self.database.was_read_only()
    }

    /// Fails for a server that has just started and accepts writes.
    pub fn require_read_only(&self) -> Result<(), Failure> {
        if !self.is_primary() {
            return Ok(());
        }
        self.refuse_writes()?;
        let reason = "the server started writable before its promotion; remove read_only from \
                      additional_parameters and from the server's init file";
        Err(Failure::new(Code::Error, reason))
    }

    fn grace(&self) -> Duration {
        GRACE.min(self.context.timeout() / 4)
    }

    fn refuse_writes(&self) -> Result<(), Failure> {
        self.stop_events()?;
        self.database.refuse_writes(self.grace())?;
        self.note_role(false);
        Ok(())
    }

    /// Deals with the MEMORY tables, once after each start.
    fn take_role(&self, role: Role) -> Result<(), Failure> {
        if self.restarted.read()?.is_some() {
            self.restarted.remove()?;
            let result = memory::first_use(&self.database, role, self.context.timeout() / 8);
            warn_unless("cannot check for MEMORY tables", result.map_err(Failure::from));
        }
        Ok(())
    }

    /// What this server has committed, and whether a full disk blocks the next commit.
    fn committed(&self) -> Result<(Position, bool), Failure> {
        let executed = self.database.executed()?;
        let blocked = if self.is_primary() { self.database.blocked_at()? } else { None };
        Ok(blocked.map_or((executed, false), |position| (position, true)))
    }

    /// Records this server as the last primary, at its current position.
    fn record_self(&self, mode: Mode, covers: BTreeSet<String>) -> Result<(), Failure> {
        self.record_at(mode, self.committed()?.0, covers)
    }

    fn record_at(
        &self,
        mode: Mode,
        position: Position,
        covers: BTreeSet<String>,
    ) -> Result<(), Failure> {
        let origin = Some(self.database.origin());
        record::write(
            self.context,
            &Primary { node: self.node.clone(), mode, origin, position, covers },
        )
    }

    fn semi_sync(&self) -> Result<Option<SemiSync<'_>>, Failure> {
        let is_wanted = self.context.is_true("semi_sync");
        is_wanted.then(|| SemiSync::open(&self.database.client)).transpose()
    }

    /// Publishes the state of this instance, whatever its role.
    pub fn announce(&self) -> Result<(), Failure> {
        if self.is_primary() {
            self.check_primary().map(drop)
        } else {
            self.check_replica().map(drop)
        }
    }
}

/// Seconds since boot.
pub fn uptime() -> u64 {
    let text = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    text.split('.').next().and_then(|seconds| seconds.parse().ok()).unwrap_or(0)
}
