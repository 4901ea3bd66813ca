//! What a replica does in its monitor, and when the primary changes.
//!
//! The cluster's notifications call [`Replication::drain`] after the old primary's demotion, and
//! [`Replication::follow`] after the new one's promotion. [`Replication::monitor_replica`] makes up for a missed
//! notification, and passes a changed password on to replication. Each of them ends by *publishing the verdict*: it
//! sets this node's position and promotion score, as [`eligibility`](crate::mysql::eligibility) decides. There are
//! three ways to do that, each built on the one before:
//!
//! - [`Replication::publish_verdict`] takes facts that have been gathered. [`Stage::Routine`] selects the ordinary
//!   rules, as opposed to the stricter ones just before a promotion.
//! - [`Replication::publish_verdict_if_gathered`] takes the result of gathering them. If the cluster has not answered,
//!   it publishes nothing, and returns a verdict with that problem instead of failing.
//! - [`Replication::gather_and_publish_verdict`] gathers new facts first.
//!
//! Terms:
//!
//! - The *receiver* thread copies the binary log of the *source* into the relay log, and the *applier* commits it.
//!   Unapplied transactions are a *backlog* while the applier runs, and *stranded* if it has stopped.
//! - A *position* is a set of transactions. *Executed* ones are committed here, *available* ones include the backlog,
//!   and *stored* ones include the whole relay log. `a.holds(b)` means that `a` has got as far as `b`.
//! - A server has *diverged* if it has transactions that the primary never had.

use std::time::Instant;

use crm_scalar::gtid::Position;

use super::{CATCH_UP, Replication, Urgency};
use crate::declare::Failure;
use crate::mysql::database::Replica;
use crate::mysql::eligibility::{Facts, Stage, Verdict};
use crate::mysql::memory::Role;
use crate::mysql::primary::Mode;
use crate::mysql::sessions::overriding_locks;
use crate::mysql::{password, warn_on_failure};

/// The greatest lag, in seconds, at which a connected replica reconnects with a new password. Semi-synchronous commits
/// wait while it applies its relay log for that.
const MAX_LAG_FOR_RECONNECT: u64 = 1;

/// Replaces the fingerprint of the password in use after a change was abandoned; see [`Replication::renew_password`].
const NO_MATCHING_FINGERPRINT: &str = "";

/// The values that change while a replica makes progress.
#[derive(PartialEq)]
struct Progress {
    /// The receiver's offset in the source's binary log.
    offset: String,
    executed: Position,
}

impl Progress {
    /// `None` if replication is not configured.
    fn of(facts: &Facts) -> Option<Self> {
        let replica = facts.replica.as_ref()?;
        Some(Self { offset: replica.offset.clone(), executed: facts.executed.clone() })
    }
}

impl Replication<'_> {
    /// The periodic check of a read-only instance, which also maintains its connection to the primary.
    ///
    /// `is_password_accepted` is whether the local server accepts `replication_passwd`.
    pub fn monitor_replica(&self, is_password_accepted: bool) -> Result<Verdict, Failure> {
        let awaits_first_role = self.awaits_first_role()?;
        let gathered = self.maintain_connection(awaits_first_role, is_password_accepted);
        self.publish_verdict_if_gathered(gathered)
    }

    /// Attaches the instance to a new primary, or reconnects it with a new password. Returns the facts after that.
    ///
    /// `awaits_first_role` is set if the server has been neither attached nor promoted since its start. It starts with
    /// replication off, so it must then be attached even if it remembers the right source from its previous run.
    fn maintain_connection(
        &self,
        awaits_first_role: bool,
        is_password_accepted: bool,
    ) -> Result<Facts, Failure> {
        let facts = self.current_facts()?;
        if let Some(mode) = facts.recorded_mode() {
            self.note_mode(mode)?;
        }

        let is_unattached = !awaits_first_role && self.replicates_unattached(&facts)?;
        if is_unattached && replicates_asynchronously(&facts) {
            return self.begin_to_acknowledge();
        }

        // A change of the membership can cancel the notification of a promotion, so the monitor must attach it too.
        let needs_attachment = awaits_first_role || is_unattached;
        if let Some(source) = facts.source_to_attach(needs_attachment)
            && self.runs_as_primary(source)
        {
            self.follow(source, Urgency::Routine)?;
            return self.current_facts();
        }
        self.renew_password(facts, is_password_accepted)
    }

    /// Whether the server was started outside the cluster, as by an enabled unit, and has resumed replication by itself,
    /// or somebody has switched its acknowledgements off. It would then never become a semi-synchronous replica.
    fn replicates_unattached(&self, facts: &Facts) -> Result<bool, Failure> {
        let is_applying = facts.replica.as_ref().is_some_and(|replica| replica.applying);
        let is_in_doubt =
            self.password.read()?.is_none() || self.database.withheld_acknowledgements();
        if !is_applying || !facts.is_connected() || !is_in_doubt {
            return Ok(false);
        }
        Ok(self.semi_sync()?.is_some_and(|semi_sync| !semi_sync.acknowledged_when_opened))
    }

    /// Offers acknowledgements to a primary that has not asked for them so far, as during an upgrade. Only the receiver
    /// restarts, so the replica keeps its relay log, and stays promotable.
    fn begin_to_acknowledge(&self) -> Result<Facts, Failure> {
        if let Some(semi_sync) = self.semi_sync()? {
            semi_sync.acknowledge()?;
            self.database.stop_receiver()?;
            self.database.start_receiver()?;
        }
        self.wait_until(self.grace(), Facts::is_connected)
    }

    /// The facts, with the cluster's record of the primary checked against the source in use, if there is one.
    fn current_facts(&self) -> Result<Facts, Failure> {
        self.facts(None)
    }

    /// The facts, with that record checked against `source`, from which this server is about to replicate. If `source`
    /// runs as the primary and the record does not name it, the record is corrected.
    fn facts_for_new_source(&self, source: &str) -> Result<Facts, Failure> {
        self.facts(Some(source))
    }

    fn password_fingerprint(&self) -> String {
        password::fingerprint(self.context.text("replication_passwd").unwrap_or_default())
    }

    /// Starts replication from `source`, and notes which password it uses.
    fn replicate_from(&self, source: &str) -> Result<(), Failure> {
        overriding_locks(self.client(), || self.database.replicate_from(self.context, source))?;

        let noted = self.password.write_private(&self.password_fingerprint());
        warn_on_failure("cannot note the password", noted);
        Ok(())
    }

    /// Reconnects if the password has changed, and returns the facts after that.
    ///
    /// The state file `self.password` decides whether the next monitor finds a reconnection [due](password::is_due):
    ///
    /// | Content | Meaning | A reconnection is due |
    /// | --- | --- | --- |
    /// | the configured password's fingerprint | up to date | never |
    /// | another fingerprint | an old password is in use | when it is safe (see below) |
    /// | [`NO_MATCHING_FINGERPRINT`] | a change was abandoned, and the receiver restarted | as for an old password |
    /// | [`password::CHANGING`] | a change was interrupted; the receiver may be stopped | always |
    /// | no file | the password in use is unknown | if the applier runs, and the source denies access |
    ///
    /// It is safe if the applier runs, and either the source denies access, or the replica is connected and the local
    /// server accepts the new password. Even a reconnection that is due is postponed by the checks below.
    fn renew_password(&self, facts: Facts, is_password_accepted: bool) -> Result<Facts, Failure> {
        let in_use = self.password.read()?;
        let Some(replica) = &facts.replica else { return Ok(facts) };

        let configured = self.password_fingerprint();
        if !password::is_due(replica, in_use.as_deref(), &configured, is_password_accepted) {
            return Ok(facts);
        }
        if !self.can_reconnect(replica) {
            return Ok(facts);
        }
        // A reconnection discards the relay log, which may be the only copy of stranded transactions.
        if facts.stranded().is_some() {
            return Ok(facts);
        }

        // If this action is interrupted with the receiver stopped, the marker makes the next monitor finish the change.
        self.password.write_private(password::CHANGING)?;
        self.database.stop_receiver()?;

        // The change discards the relay log, whose transactions this server has acknowledged. Apply them first.
        let after_wait = self.wait_for_applier(self.grace());
        let is_relay_log_applied =
            after_wait.is_ok_and(|facts| facts.executed.holds(&facts.stored()));
        if is_relay_log_applied {
            self.replicate_from(&replica.source)?;
        } else {
            // Continue with the old password.
            self.database.start_receiver()?;
            self.password.write_private(NO_MATCHING_FINGERPRINT)?;
        }

        self.wait_until(self.grace(), Facts::is_connected)
    }

    /// Whether the source runs as the primary, and a reconnection would not hold up its commits for long.
    fn can_reconnect(&self, replica: &Replica) -> bool {
        let is_lagging = replica.connected && replica.lag.unwrap_or(0) > MAX_LAG_FOR_RECONNECT;
        !is_lagging && self.runs_as_primary(&replica.source)
    }

    /// Makes the server read-only, and replicates from the instance on another node. It does not replicate if that
    /// instance is not the primary, or if this server has diverged from it or has data of unknown origin.
    pub fn follow(&self, source: &str, urgency: Urgency) -> Result<(), Failure> {
        self.refuse_writes()?;
        let facts = self.facts_for_new_source(source)?;

        // The cluster sends the notification even after a promotion that failed.
        let is_source_promoted = facts
            .primary
            .as_ref()
            .is_some_and(|primary| primary.node == source && primary.is_active());
        if !is_source_promoted || facts.has_data_of_unknown_origin() {
            return self.publish_verdict(&facts, Stage::Routine).map(drop);
        }

        // The history describes how this replica kept up with the previous primary.
        self.history.remove()?;
        // Only a primary watches its binary log for a reset.
        self.log_mark.remove()?;
        self.take_role(Role::Replica)?;

        // A reconnection rolls back the statement that is being applied, so a long one might never finish.
        let can_keep_connection = facts.has_backlog() && facts.can_keep_connection();

        if has_diverged_distrusting_relay_log(facts) {
            // Remove the replication settings. The verdict then reports the divergence.
            self.database.reset_replica()?;
            return self.gather_and_publish_verdict().map(drop);
        }

        if let Some(semi_sync) = self.semi_sync()? {
            // A replica's own commits must not wait. Instead, it acknowledges those of the primary.
            semi_sync.suspend()?;
            semi_sync.acknowledge()?;
        }
        if can_keep_connection {
            // The connection only looks open if the source has lost power meanwhile. The applier keeps running.
            self.database.stop_receiver()?;
            self.database.start_receiver()?;
        } else {
            self.replicate_from(source)?;
        }

        let facts = self.wait_until(self.patience(urgency), |facts| {
            has_receiver_failed(facts) || has_caught_up_with(facts, source)
        })?;
        self.publish_verdict(&facts, Stage::Routine).map(drop)
    }

    /// After a demotion: receives the last transactions before the old primary is stopped. The wait ends early if
    /// replication stops, or makes no progress for [`CATCH_UP`].
    pub fn drain(&self) -> Result<(), Failure> {
        let mut last_progress = None;
        let mut progressed_at = Instant::now();

        let facts = self.wait_until(self.context.timeout() / 2, |facts| {
            let progress = Progress::of(facts);
            // A backlog counts as progress: the applier is at work, even if it has not committed since the last poll.
            if progress != last_progress || facts.has_backlog() {
                last_progress = progress;
                progressed_at = Instant::now();
            }

            // A connection whose packets are dropped still looks open.
            let is_stalled = progressed_at.elapsed() >= CATCH_UP;
            is_stalled || !is_draining(facts)
        })?;
        self.publish_verdict(&facts, Stage::Routine).map(drop)
    }
}

/// Whether this server's source is the recorded primary, and does not wait for replicas.
fn replicates_asynchronously(facts: &Facts) -> bool {
    let Some((primary, replica)) = facts.primary.as_ref().zip(facts.replica.as_ref()) else {
        return false;
    };
    primary.mode == Mode::Async && primary.node == replica.source
}

/// Whether this server has diverged from the new primary, judged only by that primary's recorded and published
/// positions. This server's replication status, with its relay log and any error of the applier, is ignored.
///
/// [`Facts::divergence`] normally assumes that the primary has whatever the relay log has received from it. That is
/// unsafe after a promotion. For example, primary A sends a transaction to replica B, which commits it. A then loses
/// the transaction, and is promoted again. B's relay log still suggests that A has it, although B has diverged.
///
/// The applier's error belongs to the same status, which dates from before this attachment to the new primary.
fn has_diverged_distrusting_relay_log(facts: Facts) -> bool {
    facts.without_replication_status().divergence().is_some()
}

/// Whether the receiver reports an error, or replication is no longer configured.
fn has_receiver_failed(facts: &Facts) -> bool {
    facts.replica.as_ref().is_none_or(|replica| replica.receiver_errno != 0)
}

/// Whether the replica is connected, and has received the position of `source`, if that node has published one.
fn has_caught_up_with(facts: &Facts, source: &str) -> bool {
    let published = facts.others.get(source);
    facts.is_connected() && published.is_none_or(|position| facts.available().holds(position))
}

/// Whether replication is running, and has yet to reach the last primary's position in the cluster's record.
fn is_draining(facts: &Facts) -> bool {
    let Some(primary) = &facts.primary else { return false };
    let is_applying = facts.replica.as_ref().is_some_and(|replica| replica.applying);

    facts.is_connected() && is_applying && !facts.available().holds(&primary.position)
}
