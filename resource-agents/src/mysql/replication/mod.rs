//! The actions of an instance of a promotable clone. They gather facts from the server and the cluster, and act on the
//! [verdict](super::eligibility), whose module also defines the terms.
//!
//! - [`as_primary`] and [`as_replica`] have what an instance does in each role.
//! - [`switchover`] has the promotion and the demotion.
//! - [`facts`] gathers the facts about a read-only instance, and publishes the verdict.
//! - [`event_schedule`] keeps scheduled events on the primary.
//! - [`log`] detects a reset of the primary's binary log.
//!
//! This file has the state and the steps that those modules share. A [`Replication`] lasts for one action, so whatever
//! a later action needs is kept in one of three places:
//!
//! - The *record* is the cluster's [record of the last primary](super::primary): its node, its [`Mode`] and its
//!   *position*, the set of its transactions. It survives the loss of that node.
//! - Each instance *publishes* its position and its promotion score in node attributes.
//! - A *note* is a small run-time file on this node. The [`StateFile`] fields of [`Replication`] are notes.
//!
//! A failure with [`Code::Degraded`] is one that a restart of the server would not repair, usually because the cluster
//! did not answer.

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
use super::semi_sync::{Demand, SemiSync, UNAVAILABLE};
use super::server::Server;
use super::settings::Settings;
use super::{identity, login, memory, record, warn_on_failure};
use crate::attribute;
use crate::declare::{Code, Context, Failure};
use crate::state::StateFile;
use crm_scalar::gtid::Position;

/// How long a start or a notification waits for a replica to connect or catch up.
const CATCH_UP: Duration = Duration::from_secs(15);
/// How long running events, and then clients, may delay a demotion, and a replica the end of a promotion.
const GRACE: Duration = Duration::from_secs(5);
/// The promotion score of a replica that may be promoted.
const ELIGIBLE: u32 = 100;
/// The promotion score of the primary.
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
    /// Holds the stamp (PID and start time) of the server process that the history describes.
    observed_process: StateFile,
    /// The stamp of the server's current process.
    process: Option<String>,
    /// Holds the position that a primary had at its previous check. A replica that has reached it counts as caught up.
    checkpoint: StateFile,
    /// The same for a primary that still replicates asynchronously, whose `checkpoint` is as old as its promotion.
    async_checkpoint: StateFile,
    /// Exists while the primary replicates asynchronously although `semi_sync` has its default. The record of a demoted
    /// primary does not show that.
    was_asynchronous: StateFile,
    /// Holds the position that a replica had received when its backlog prevented a promotion, until that is applied.
    deferral: StateFile,
    /// Exists while the [event scheduler](super::scheduler) is off only because the server is not the primary.
    scheduler_paused: StateFile,
    /// Exists from the start of the server until it is first promoted, or attached to a primary.
    without_role: StateFile,
    /// Holds whether the server was the primary when it was last seen.
    role: StateFile,
    /// Holds the [fingerprint](super::password::fingerprint) of the password that replication uses.
    password: StateFile,
    /// Holds the [`Mark`](super::binary_log::Mark) that identifies the file of the binary log at a primary's previous
    /// check, so that the next check can detect a reset of that log. It outlasts the server.
    log_mark: StateFile,
    /// Exists if this server, as the last primary, has lost transactions that it had recorded, as by a restore. It
    /// outlasts the server, and ends with the next role.
    rolled_back: StateFile,
    /// The [nodes](super::log_reset) whose data is older than a reset of the primary's binary log. They are cached, so
    /// that a wait does not ask the cluster again at each poll.
    stale_nodes: RefCell<Option<BTreeSet<String>>>,
}

/// Whether a wait for a replica prolongs an outage.
#[derive(Clone, Copy)]
pub enum Urgency {
    Routine,
    /// After a promotion, the service address starts only when all notifications have ended.
    ClientsWait,
}

/// What a server has committed.
struct Committed {
    position: Position,
    /// A full disk blocks the next commit.
    is_disk_full: bool,
}

impl<'a> Replication<'a> {
    /// Connects to the server.
    pub fn new(context: &'a Context, server: &'a Server<'_>) -> Result<Self, Failure> {
        let client = login::client(context, server)?.reusing_sessions();
        Ok(Self::with(context, server, Database::open(client)?))
    }

    /// Like [`Self::new`], with a connection that the caller has opened.
    pub fn with(context: &'a Context, server: &Server<'_>, database: Database<'a>) -> Self {
        Self {
            context,
            database,
            node: context.node(),
            data: server.data().to_owned(),
            history: server.note("history"),
            observed_process: server.note("observed"),
            process: server.process().and_then(identity::stamp),
            checkpoint: server.note("checkpoint"),
            async_checkpoint: server.note("async-checkpoint"),
            was_asynchronous: server.note("asynchronous"),
            deferral: server.note("deferred"),
            scheduler_paused: server.note("scheduler"),
            without_role: server.note("restarted"),
            role: server.note("primary"),
            password: server.note("password"),
            log_mark: server.note("log-mark"),
            rolled_back: server.note("rolled-back"),
            stale_nodes: RefCell::default(),
        }
    }

    /// The agent's account on the server.
    pub fn client(&self) -> &Client<'a> {
        &self.database.client
    }

    /// The server's variables when the agent connected.
    pub fn settings(&self) -> &Settings {
        &self.database.variables
    }

    /// Notes the role, for later monitors that cannot log in.
    pub fn note_role(&self, is_primary: bool) {
        let text = is_primary.to_string();
        let is_noted = self.role.read().is_ok_and(|noted| noted.as_ref() == Some(&text));
        if is_noted {
            return;
        }

        let result = self.role.remove().and_then(|()| self.role.write(&text));
        warn_on_failure("cannot note the role", result);
    }

    /// Whether the server accepted writes when the action began.
    pub fn is_primary(&self) -> bool {
        !self.database.was_read_only()
    }

    /// Checks a server that has just started. If it accepts writes, it is made read-only and the start fails.
    pub fn require_read_only(&self) -> Result<(), Failure> {
        if !self.is_primary() {
            return Ok(());
        }

        self.refuse_writes()?;
        let reason = "the server started writable before its promotion; remove read_only from \
                      additional_parameters and from the server's init file";
        Err(Failure::new(Code::Error, reason))
    }

    /// [`GRACE`], or less if the action has a short timeout.
    fn grace(&self) -> Duration {
        GRACE.min(self.context.timeout() / 4)
    }

    /// How long to wait for a replica to catch up. The next monitor continues from there.
    fn patience(&self, urgency: Urgency) -> Duration {
        match urgency {
            Urgency::Routine => self.catch_up_time(),
            Urgency::ClientsWait => self.grace(),
        }
    }

    /// Stops the scheduled events, and makes the server read-only.
    fn refuse_writes(&self) -> Result<(), Failure> {
        self.stop_events()?;
        self.database.refuse_writes(self.grace())?;
        self.note_role(false);
        Ok(())
    }

    /// Whether the server has been neither promoted nor attached to a primary since its start.
    fn awaits_first_role(&self) -> Result<bool, Failure> {
        Ok(self.without_role.read()?.is_some())
    }

    /// Notes that the server has a role. The first time after a start, this also uses its [MEMORY tables](memory):
    /// otherwise a client's first use would log their emptying, and make a replica diverge.
    fn take_role(&self, role: Role) -> Result<(), Failure> {
        self.rolled_back.remove()?;

        if self.awaits_first_role()? {
            self.without_role.remove()?;
            let result = memory::first_use(&self.database, role, self.context.timeout() / 8);
            warn_on_failure("cannot check for MEMORY tables", result.map_err(Failure::from));
        }
        Ok(())
    }

    /// What this server has committed. A commit that is [blocked by a full disk](super::full_disk) is left out: MariaDB
    /// counts it in its position, although no replica can receive it.
    fn committed(&self) -> Result<Committed, Failure> {
        let executed = self.database.executed()?;

        if self.is_primary()
            && let Some(position) = self.database.position_before_blocked_commit()?
        {
            return Ok(Committed { position, is_disk_full: true });
        }
        Ok(Committed { position: executed, is_disk_full: false })
    }

    /// Records this server as the last primary, at its current position. `covers` lists the former primaries of which
    /// it has every acknowledged transaction.
    fn record_self(&self, mode: Mode, covers: BTreeSet<String>) -> Result<(), Failure> {
        self.record_at(mode, self.committed()?.position, covers)
    }

    /// Records this server as the last primary, at the given position.
    fn record_at(
        &self,
        mode: Mode,
        position: Position,
        covers: BTreeSet<String>,
    ) -> Result<(), Failure> {
        let origin = Some(self.database.origin());
        let primary = Primary { node: self.node.clone(), mode, origin, position, covers };
        record::write(self.context, &primary)
    }

    /// Remembers the mode of a running primary for the next promotion.
    fn note_mode(&self, mode: Mode) -> Result<(), Failure> {
        match mode {
            Mode::Async if Demand::of(self.context) == Demand::Default => {
                self.was_asynchronous.write("")
            }
            Mode::Async | Mode::SemiSync | Mode::Alone => self.was_asynchronous.remove(),
            Mode::Demoted | Mode::Chosen => Ok(()),
        }
    }

    /// The server's semi-synchronous replication, unless it is off, or is only the default and is unavailable.
    fn semi_sync(&self) -> Result<Option<SemiSync<'_>>, Failure> {
        let demand = Demand::of(self.context);
        if demand == Demand::Off {
            return Ok(None);
        }

        match self.open_semi_sync() {
            Err(Failure { code: UNAVAILABLE, .. }) if demand == Demand::Default => Ok(None),
            result => result.map(Some),
        }
    }

    /// Fails with [`UNAVAILABLE`] if the server or the account does not allow semi-synchronous replication.
    fn open_semi_sync(&self) -> Result<SemiSync<'_>, Failure> {
        let semi_sync = SemiSync::open(&self.database.client)?;
        semi_sync.require_privileges()?;
        Ok(semi_sync)
    }

    /// Whether the instance on a node has the promotion score of a running primary.
    fn runs_as_primary(&self, node: &str) -> bool {
        attribute::promotion_of(self.context, node) == Some(PROMOTED)
    }

    /// Runs the check for this instance's role, which publishes its position and promotion score. Any problem that the
    /// check finds is left to the monitor to report.
    pub fn announce(&self) -> Result<(), Failure> {
        if self.is_primary() {
            self.check_primary().map(drop)
        } else {
            self.gather_and_publish_verdict().map(drop)
        }
    }
}

/// Seconds since boot, or 0 if `/proc/uptime` cannot be read.
pub fn uptime() -> u64 {
    let text = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    text.split('.').next().and_then(|seconds| seconds.parse().ok()).unwrap_or(0)
}
