//! Promotion and demotion.
//!
//! A planned switchover from node A to node B has these steps. A failover has only the last two.
//!
//! 1. [`Replication::demote`] makes A read-only, and writes A's final position into the *record*, the cluster's
//!    [record of the last primary](crate::mysql::primary). A *position* is a set of transactions.
//! 2. [`Replication::prepare_promotion`] lets each replica apply its relay log, and publish whether it may be promoted.
//! 3. [`Replication::promote`] stops B's replication, checks the [verdict](crate::mysql::eligibility) once more, and
//!    records B as the primary. Only then does B accept writes.
//!
//! The *receiver* thread fills the relay log. Its unapplied transactions are a *backlog* while the applier thread runs,
//! and *stranded* if that has stopped. The administrator can *choose* a node ([`Mode::Chosen`]) by writing its name
//! into the record, which accepts the loss of what it lacks. [`overriding_locks`] runs a step, and disconnects the
//! clients if a lock blocks it. *Other channels* are replication connections that the administrator has configured.
//!
//! With *semi-synchronous* replication, the primary's commits wait until a replica has received them. The
//! [*commit guard*](crate::mysql::guard) is a background process that releases blocked commits while no monitor can.
//!
//! [`Replication::is_primary`] is the role at the start of the action: it does not change with the steps below.

use std::collections::BTreeSet;
use std::time::Instant;

use super::{Committed, DISK_FULL, PROMOTED, Replication};
use crate::attribute;
use crate::declare::{Code, Failure};
use crate::mysql::database::Channel;
use crate::mysql::eligibility::{Facts, Stage};
use crate::mysql::guard::Guard;
use crate::mysql::memory::Role;
use crate::mysql::options::Options;
use crate::mysql::primary::Mode;
use crate::mysql::semi_sync::{Demand, Wait};
use crate::mysql::server::Server;
use crate::mysql::sessions::{end_open_writes, overriding_locks};
use crate::mysql::{record, truncation, warn_on_failure};
use crm_scalar::gtid::Position;

/// The share of a promotion's timeout for which it waits for the relay log to be applied.
const APPLY_SHARE: f64 = 0.8;

/// Stands for an unknown number of instances. It is so high that this server never counts as compared with all of them.
const UNKNOWN_INSTANCE_COUNT: usize = usize::MAX;

/// Which server was the primary before this promotion.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Predecessor {
    /// This is the first promotion.
    Nobody,
    /// This server resumes its role.
    ThisServer,
    Other,
}

impl Predecessor {
    fn of(facts: &Facts) -> Self {
        match &facts.primary {
            None => Self::Nobody,
            // The administrator's choice has overwritten the name of the last primary, so assume another server.
            Some(last) if last.mode == Mode::Chosen => Self::Other,
            Some(last) if last.node == facts.node => Self::ThisServer,
            Some(_) => Self::Other,
        }
    }
}

// Promotion.
impl Replication<'_> {
    /// Before any node is promoted: applies the relay log, and withdraws the score if this instance's promotion would
    /// fail.
    pub fn prepare_promotion(&self) -> Result<(), Failure> {
        let apply_relay_log = || self.wait_for_applier(self.catch_up_time());

        // The notification lists the nodes that will be promoted. If it lists no other node, it is this one.
        let is_promoted_here = self.context.other_nodes("promote").next().is_none();
        let facts = if is_promoted_here {
            // Only this instance disconnects the clients that block its applier.
            overriding_locks(self.client(), apply_relay_log)?
        } else if self.deferral.read()?.is_some() {
            // The wait for this backlog has failed before, and another one would only prolong the outage.
            self.facts(None)?
        } else {
            apply_relay_log()?
        };

        self.publish_verdict(&facts, Stage::Promotion).map(drop)
    }

    /// Makes the server accept writes, if it is known to have what the last primary acknowledged.
    pub fn promote(&self) -> Result<(), Failure> {
        if self.is_primary() {
            return Ok(());
        }
        overriding_locks(self.client(), || self.take_over())
    }

    /// The steps of a promotion. It fails before changing the record if the verdict has an obstacle.
    fn take_over(&self) -> Result<(), Failure> {
        let facts = self.finish_replication()?;
        if let Some(obstacle) = self.publish_verdict(&facts, Stage::Promotion)?.obstacle {
            return Err(Failure::new(Code::Error, obstacle.to_string()));
        }

        let predecessor = Predecessor::of(&facts);
        self.take_over_binary_log(&facts, predecessor)?;
        self.record_promotion(&facts)?;

        // Drop the state of a replica: its settings, and the file that tracks whether it is in sync with the primary.
        self.database.reset_replica()?;
        self.history.remove()?;

        // The checkpoint file holds the position that a replica must reach to count as caught up. Semi-synchronous
        // replication resumes when one has.
        self.checkpoint.write(&facts.executed.to_string())?;
        self.take_role(Role::Primary)?;

        // Enable the scheduled events that were enabled on the last primary. A failure is only logged, because the
        // monitor reports events that do not run.
        let had_no_other_primary = predecessor != Predecessor::Other;
        warn_on_failure(
            "cannot enable the replicated events",
            self.adopt_events(had_no_other_primary),
        );
        self.warn_of_stopped_channels()?;

        self.begin_service()
    }

    /// Stops the receiver, and waits for the relay log to be applied. Returns the facts after that.
    fn finish_replication(&self) -> Result<Facts, Failure> {
        let begin = Instant::now();
        let limit = self.context.timeout().mul_f64(APPLY_SHARE);
        // A connected receiver is stopped at once. A disconnected replica first gets time to apply its backlog.
        let before_stop =
            self.wait_until(limit / 2, |facts| facts.is_connected() || !facts.has_backlog())?;

        // This check must precede the stop of the receiver: MariaDB discards the relay log once both threads have
        // stopped.
        if let Some(defect) = before_stop.stranded() {
            self.publish_verdict(&before_stop, Stage::Promotion)?;
            return Err(Failure::new(Code::Error, defect.to_string()));
        }
        if before_stop.replica.as_ref().is_some_and(|replica| replica.receiver_started) {
            self.database.stop_receiver()?;
        }

        let mut facts = self.wait_for_applier(limit.saturating_sub(begin.elapsed()))?;
        // If the cluster has no record, the last primary is known only as the source of a running receiver. Keep what
        // was known before the receiver stopped.
        facts.primary = facts.primary.or(before_stop.primary);
        Ok(facts)
    }

    /// Makes this server's binary log the one that later checks watch for a reset.
    fn take_over_binary_log(&self, facts: &Facts, predecessor: Predecessor) -> Result<(), Failure> {
        // The administrator may have chosen the last primary itself, after restoring a backup there.
        let is_chosen = facts.primary.as_ref().is_some_and(|last| last.mode == Mode::Chosen);
        let is_rolled_back = is_chosen && self.rolled_back.read()?.is_some();

        if facts.predates_log_reset || is_rolled_back {
            // This server's data is older than a reset of the last primary's log, or than its own record, so only the
            // administrator's choice can have led here. The other nodes may have its GTIDs for other transactions, and
            // need a reseed.
            self.declare_others_stale()?;
        }
        if self.database.lacks_binary_log() {
            // This must be recorded before the first write, which no other node will receive.
            self.declare_others_stale()?;
        }

        if predecessor == Predecessor::ThisServer || is_chosen {
            // The log may have been reset since this server's last check as the primary.
            warn_on_failure("cannot check the binary log", self.check_log());
            return Ok(());
        }

        // There is no earlier check to compare with. The first monitor notes the state of the log.
        self.log_mark.remove()
    }

    /// Records this server as the primary. Semi-synchronous replication begins suspended, until a replica has caught
    /// up. The record shows that as [`Mode::Alone`], in which no replica may be promoted.
    fn record_promotion(&self, facts: &Facts) -> Result<(), Failure> {
        if let Some(mode) = facts.recorded_mode() {
            self.note_mode(mode)?;
        }

        // A pair that has been asynchronous stays so until a replica acknowledges, which one of release 0.5 never does.
        let stays_asynchronous =
            Demand::of(self.context) == Demand::Default && self.was_asynchronous.read()?.is_some();
        if stays_asynchronous || self.semi_sync()?.is_none() {
            return self.record_self(Mode::Async, BTreeSet::new());
        }

        // `covers` lists the former primaries of which this server has every acknowledged transaction; they may
        // truncate their binary log after a crash. A failed primary is listed only if this server was compared with
        // every other replica.
        let clone_max = self.context.meta("clone_max").and_then(|text| text.parse().ok());
        let covers = truncation::covered(facts, clone_max.unwrap_or(UNKNOWN_INSTANCE_COUNT));
        self.record_self(Mode::Alone, covers)
    }

    fn warn_of_stopped_channels(&self) -> Result<(), Failure> {
        let mut stopped = self.database.other_channels()?;
        stopped.retain(|channel| !channel.state.is_running());
        warn_of_channels("start these replication channels if the primary needs them", &stopped);
        Ok(())
    }

    /// The last step of a promotion: accepts writes, starts the events, and publishes the new role.
    fn begin_service(&self) -> Result<(), Failure> {
        let overrides =
            Options(self.context.text("additional_parameters").unwrap_or_default().into());
        let durable = self.database.flush_every_commit(&overrides);
        warn_on_failure("cannot make the commits durable", durable.map_err(Failure::from));

        // Later monitors that cannot log in read the role from this note.
        let is_primary = true;
        self.note_role(is_primary);
        self.database.accept_writes()?;

        // A backup may hold a global read lock, which would block the applications' writes. The promotion runs inside
        // `overriding_locks`, which disconnects the owner of a lock only when a session waits for it. So far none may
        // have waited, so this statement does.
        let writable = self.database.await_writable(self.grace());
        warn_on_failure("cannot check for a global read lock", writable);
        warn_on_failure("cannot start the event scheduler", self.scheduler().release());

        self.publish_position(&self.database.executed()?);
        attribute::promotion(self.context, Some(PROMOTED));
        Ok(())
    }
}

// Demotion.
impl Replication<'_> {
    /// Stops accepting writes, and records the final position.
    pub fn demote(&self, server: &Server<'_>) -> Result<(), Failure> {
        let was_writable = self.is_primary();
        if was_writable && self.database.is_log_index_locked()? {
            // The final position is unknown, so the replicas take over under the rules for a failed primary.
            server.kill()?;
            return Err(killed_on_full_disk());
        }

        // `wait_when_opened` is whether commits were set to wait for a replica when `semi_sync()` read the settings.
        let active_semi_sync =
            self.semi_sync()?.filter(|semi_sync| semi_sync.wait_when_opened != Wait::Off);
        if active_semi_sync.is_some() && was_writable {
            // The check releases commits that no replica acknowledges, which would block `read_only`.
            let checked = self.check_primary();
            // Even a check that fails may have started the commit guard, which only a primary needs.
            Guard::new(self.context).stop()?;
            checked?;
        }

        let Committed { position, is_disk_full } = self.committed()?;
        if is_disk_full {
            // The blocked commit would prevent `read_only`, and ending its session would damage the binary log.
            server.kill()?;
            self.publish_position(&position);
            self.record_demotion(position)?;
            return Err(killed_on_full_disk());
        }

        self.refuse_writes()?;
        if was_writable {
            self.end_service()?;
        }
        if let Some(semi_sync) = &active_semi_sync {
            semi_sync.suspend()?;
        }

        self.record_demotion(self.database.executed()?)?;
        self.gather_and_publish_verdict().map(drop)
    }

    /// Ends what could still change a primary that has become read-only, and saves the state for its successor.
    fn end_service(&self) -> Result<(), Failure> {
        let ended = end_open_writes(self.client()).map_err(Failure::from);
        warn_on_failure("cannot end the open transactions", ended);
        warn_on_failure("cannot check the binary log", self.check_log());

        // `read_only` does not apply to replication channels, and the position that the demotion records must be final.
        let stopped = self.database.stop_other_channels()?;
        warn_of_channels("the demotion has stopped these replication channels", &stopped);

        if self.scheduler().was_running {
            // No event can change any more, so even one that was altered in this very second is recorded.
            let is_final = true;
            warn_on_failure("cannot record the scheduled events", self.record_events(is_final));
        }
        Ok(())
    }

    /// Records the final position, if this server is the last primary and the cluster answers. A request that the
    /// cluster does not answer fails with [`Code::Degraded`].
    fn record_demotion(&self, position: Position) -> Result<(), Failure> {
        match self.try_record_demotion(position) {
            // The cluster has no quorum. The server is demoted all the same. The older record is safe to keep: it lets
            // a replica take over only under the stricter rules for a failed primary.
            Err(Failure { code: Code::Degraded, reason }) => {
                crate::warn(&reason);
                Ok(())
            }
            result => result,
        }
    }

    /// Marks this node's own record as demoted, or creates the record if this primary has none. A record that names
    /// another node, is final already, or holds the administrator's choice is left alone.
    fn try_record_demotion(&self, position: Position) -> Result<(), Failure> {
        match record::read(self.context)? {
            Some(recorded) if recorded.node == self.node && recorded.is_active() => {
                self.record_at(Mode::Demoted, position, recorded.covers)
            }
            // `is_primary` gives the role at the beginning of the action.
            None if self.is_primary() => self.record_at(Mode::Demoted, position, BTreeSet::new()),
            _ => Ok(()),
        }
    }
}

fn killed_on_full_disk() -> Failure {
    Failure::new(Code::Error, format!("{DISK_FULL}; the server was killed"))
}

/// Logs `text` with the names of the channels, if there are any.
fn warn_of_channels(text: &str, channels: &[Channel]) {
    let names: Vec<_> = channels.iter().map(|channel| channel.name.as_str()).collect();
    if !names.is_empty() {
        crate::warn(&format!("{text}: {}", names.join(", ")));
    }
}
