//! What a primary does in its monitor: it publishes its state, and supervises semi-synchronous replication.
//!
//! The *record* is the cluster's [record of the last primary](crate::mysql::primary). Its [`Mode`] tells the replicas
//! whether they may take over if this primary fails:
//!
//! - `SemiSync`: commits wait for a replica, so a replica that is in sync may be promoted.
//! - `Alone`: the waiting is *suspended*, so no replica may be promoted.
//!
//! A monitored server never stops waiting by itself. If its only replica fails, commits block until
//! [`Replication::supervise`] has recorded `Alone` and suspended the waiting. It resumes the waiting when a replica
//! has reached the *checkpoint*: the position, or set of transactions, that the primary had at its previous check.
//! While no monitor runs, the [commit guard](crate::mysql::guard), a background process, releases blocked commits.
//!
//! A primary that is found with the record `Async`, as after an upgrade, keeps that mode if `semi_sync` only has its
//! default, until a replica is ready to acknowledge. `Alone` would forbid a failover that has been possible so far.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crm_scalar::condition::{Condition, PEER_UNREACHABLE, SEMI_SYNC_OFF, Severity};
use crm_scalar::step::Step;

use super::{Committed, DISK_FULL, PROMOTED, Replication, Urgency};
use crate::attribute;
use crate::declare::{Code, Failure};
use crate::mysql::guard::Guard;
use crate::mysql::primary::{Mode, Primary};
use crate::mysql::semi_sync::{Demand, SemiSync, UNAVAILABLE, Wait};
use crate::mysql::{pause, record, warn_on_failure, warning};
use crate::state::StateFile;
use crm_scalar::gtid::Position;

/// Whether the primary's commits wait for a replica.
enum SemiSyncState {
    Active,
    Suspended,
    /// The administrator has switched it off.
    Off,
    /// The server has replicated asynchronously so far, and no replica is ready to acknowledge yet.
    Pending,
    /// The server replicates asynchronously, for this reason.
    Unavailable(String),
}

/// What a check does to semi-synchronous replication.
enum Adjustment {
    /// Commits wait and the record has `SemiSync`; both stay as they are.
    Keep,
    /// Make commits wait, and record `SemiSync`.
    Resume,
    /// Record `Alone` and end the waiting, as far as that is still to be done.
    Suspend,
}

/// The code of a failure that [`Replication::check_semi_sync`] reports as a warning, because a restart of the server
/// would not repair it. A request that the cluster does not answer fails with the same code.
const WARNING_ONLY: Code = Code::Degraded;

impl Replication<'_> {
    /// The periodic check of the primary. Returns the most important problem of a server that keeps running.
    pub fn check_primary(&self) -> Result<Option<Condition>, Failure> {
        let Committed { position, is_disk_full } = self.committed()?;
        let successor = self.successor();
        self.publish_position(&position);

        if let Some(node) = successor {
            // This makes the cluster demote the server.
            attribute::forbid_promotion(self.context);
            return Ok(Some(warning(
                "primary-replaced",
                format!("{node} has become the primary, so this server is demoted"),
                "it then follows the new primary, unless it has diverged",
            )));
        }
        attribute::promotion(self.context, Some(PROMOTED));

        // This detects a reset of the binary log and handles it. Only a failure of the check itself is reported here.
        let log_problem = self.check_log().err().map(|failure| unchecked_log(&failure));
        let semi_sync_problem = self.check_semi_sync(&position)?;

        if is_disk_full {
            return Ok(Some(self.disk_full()));
        }
        // Of equally severe problems, the last is returned.
        let problems = [log_problem, semi_sync_problem].into_iter().flatten();
        Ok(problems.max_by_key(|problem| problem.severity))
    }

    /// The node that was promoted while this primary hung or was cut off, which only a cluster without fencing allows.
    fn successor(&self) -> Option<String> {
        // Without a readable record, no successor is known. With `semi_sync`, `supervise` reports the failed read.
        let Ok(Some(recorded)) = record::read(self.context) else { return None };
        if recorded.node == self.node {
            return None;
        }

        // The other nodes are read first, so that a replica never seems to have more than this server.
        let others = self.other_positions().ok()?;
        let executed = self.database.executed().ok()?;

        // The name in the record is not proof enough: a rollback of the configuration can restore an old record, which
        // names a server that has since become a replica. That server must also have more data, or be promoted.
        let has_taken_over = recorded.is_ahead_of(&executed, others.get(&recorded.node))
            || attribute::is_promoted_elsewhere(self.context);
        has_taken_over.then_some(recorded.node)
    }

    fn disk_full(&self) -> Condition {
        let advice = format!(
            "free space on the disk that 'df -h {}' shows on that node, or on that of log_bin if it is elsewhere",
            self.context.text("datadir").unwrap_or_default()
        );
        Condition::new(Severity::Critical, "disk-full", DISK_FULL, advice)
    }

    /// Supervises semi-synchronous replication, if it is configured. Returns a condition unless it is active.
    fn check_semi_sync(&self, position: &Position) -> Result<Option<Condition>, Failure> {
        const SUSPENDED: &str = "no replica acknowledges commits: semi-synchronous replication is suspended, and \
                                 failover is impossible until a replica has caught up";

        match self.advance_semi_sync(position) {
            Ok(SemiSyncState::Active | SemiSyncState::Off) => Ok(None),
            Ok(SemiSyncState::Pending) => {
                let text = "replication is still asynchronous, so a failover can lose the last transactions";
                let advice = "semi-synchronous replication begins when a replica runs this release and has caught up";
                Ok(Some(Condition::new(Severity::Notice, SEMI_SYNC_OFF, text, advice)))
            }
            Ok(SemiSyncState::Unavailable(reason)) => {
                let text = format!("a failover can lose the last transactions, because {reason}");
                let advice = "correct that on all nodes, or accept the risk with semi_sync=false, which restarts the servers";
                Ok(Some(warning(SEMI_SYNC_OFF, text, advice)))
            }
            Ok(SemiSyncState::Suspended) => {
                let advice = Step::inspect(
                    "crm status",
                    "shows the state of the replicas; it resumes when one has caught up",
                );
                Ok(Some(warning(PEER_UNREACHABLE, SUSPENDED.into(), advice)))
            }
            Err(Failure { code: WARNING_ONLY, reason }) => {
                Ok(Some(warning("semi-sync-unknown", reason, "the next monitor tries again")))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Begins or supervises semi-synchronous replication, as far as the parameter and the server allow.
    fn advance_semi_sync(&self, position: &Position) -> Result<SemiSyncState, Failure> {
        let demand = Demand::of(self.context);
        if demand == Demand::Off {
            return Ok(SemiSyncState::Off);
        }

        let semi_sync = match self.open_semi_sync() {
            Err(Failure { code: UNAVAILABLE, reason }) if demand == Demand::Default => {
                self.withdraw_promise()?;
                return Ok(SemiSyncState::Unavailable(reason));
            }
            result => result?,
        };
        if demand == Demand::Default && self.stays_asynchronous(&semi_sync, position)? {
            self.note_mode(Mode::Async)?;
            return Ok(SemiSyncState::Pending);
        }
        self.was_asynchronous.remove()?;

        // The guard takes over the supervision when this process exits.
        warn_on_failure("cannot start the commit guard", Guard::new(self.context).stand_by());
        self.supervise(&semi_sync, position)
    }

    /// Corrects a record that relies on semi-synchronous replication, which the server has stopped allowing.
    fn withdraw_promise(&self) -> Result<(), Failure> {
        match record::read(self.context)? {
            Some(Primary { node, mode: Mode::SemiSync | Mode::Alone, .. }) if node == self.node => {
                self.record_self(Mode::Async, BTreeSet::new())
            }
            _ => Ok(()),
        }
    }

    /// Whether the server has replicated asynchronously so far, and commits would block if they began to wait.
    fn stays_asynchronous(
        &self,
        semi_sync: &SemiSync<'_>,
        position: &Position,
    ) -> Result<bool, Failure> {
        // Commits that already wait need supervision, whatever the record has.
        if semi_sync.wait_when_opened == Wait::Unlimited {
            return Ok(false);
        }
        if record::read(self.context)?.is_none_or(|recorded| recorded.mode != Mode::Async) {
            return Ok(false);
        }

        let is_replica_ready = semi_sync.has_responsive_replica(self.acknowledgement_limit())?
            && self.has_replica_at(&self.async_checkpoint)?;
        if is_replica_ready {
            // `supervise` then finds the same replica ready.
            self.checkpoint.write(&self.async_checkpoint.read()?.unwrap_or_default())?;
            self.async_checkpoint.remove()?;
        } else {
            self.async_checkpoint.write(&position.to_string())?;
        }
        Ok(!is_replica_ready)
    }

    /// For how long a check watches blocked commits.
    fn acknowledgement_limit(&self) -> Duration {
        self.context.time("semi_sync_timeout").min(self.context.timeout() / 3)
    }

    /// Suspends or resumes semi-synchronous replication.
    ///
    /// The record must never promise more than the server enforces. To resume, the server is therefore changed before
    /// the record; to suspend, the record is changed before the server. Otherwise primary A could acknowledge a commit
    /// alone and fail, and replica B, which still reads `SemiSync`, would be promoted without that commit.
    fn supervise(
        &self,
        semi_sync: &SemiSync<'_>,
        position: &Position,
    ) -> Result<SemiSyncState, Failure> {
        let recorded = record::read(self.context)?;
        if recorded.as_ref().is_some_and(|primary| primary.node != self.node) {
            let property = record::name(self.context, "primary");
            let reason = format!("the cluster property {property} names another node");
            return Err(Failure::new(WARNING_ONLY, reason));
        }
        let mode_before_check = recorded.as_ref().map(|primary| primary.mode);
        // The promotion has listed the former primaries of which this server has every acknowledged transaction. Each
        // new record passes that list on.
        let covers = recorded.map_or_else(BTreeSet::new, |primary| primary.covers);

        let has_responsive_replica =
            semi_sync.has_responsive_replica(self.acknowledgement_limit())?;

        let is_waiting = match semi_sync.wait_when_opened {
            Wait::Unlimited => true,
            Wait::Off => false,
            Wait::Limited => {
                self.end_limited_wait(semi_sync, covers.clone())?;
                false
            }
        };

        let adjustment =
            self.choose_adjustment(has_responsive_replica, is_waiting, mode_before_check)?;
        // The choice has used the previous checkpoint, so it can advance.
        self.checkpoint.write(&position.to_string())?;

        match adjustment {
            Adjustment::Keep => Ok(SemiSyncState::Active),
            Adjustment::Resume => {
                semi_sync.wait_for_replicas()?;
                self.record_self(Mode::SemiSync, covers)?;
                Ok(SemiSyncState::Active)
            }
            Adjustment::Suspend => {
                // After `end_limited_wait`, this may record `Alone` a second time.
                if mode_before_check != Some(Mode::Alone) {
                    self.record_self(Mode::Alone, covers)?;
                }
                if is_waiting {
                    self.suspend_unless_node_is_unfenced(semi_sync)?;
                }
                Ok(SemiSyncState::Suspended)
            }
        }
    }

    /// Returns to the suspended state after the guard has set a timeout during a maintenance. The server may have
    /// fallen back to asynchronous replication by itself, or may yet do so for a commit that waits.
    fn end_limited_wait(
        &self,
        semi_sync: &SemiSync<'_>,
        covers: BTreeSet<String>,
    ) -> Result<(), Failure> {
        self.record_self(Mode::Alone, covers)?;
        semi_sync.suspend()?;
        Ok(())
    }

    /// Decides whether commits should wait for a replica, and changes nothing. `is_waiting` is whether they do.
    fn choose_adjustment(
        &self,
        has_responsive_replica: bool,
        is_waiting: bool,
        mode_before_check: Option<Mode>,
    ) -> Result<Adjustment, Failure> {
        if !has_responsive_replica {
            return Ok(Adjustment::Suspend);
        }

        // To keep waiting, a responsive replica is enough, but the record may still have to follow.
        if is_waiting {
            let is_recorded = mode_before_check == Some(Mode::SemiSync);
            return Ok(if is_recorded { Adjustment::Keep } else { Adjustment::Resume });
        }

        // To begin waiting, a replica must also have caught up.
        let has_caught_up = self.has_replica_at(&self.checkpoint)?;
        Ok(if has_caught_up { Adjustment::Resume } else { Adjustment::Suspend })
    }

    /// Ends the server's waiting for replicas. `Alone` must have been recorded.
    fn suspend_unless_node_is_unfenced(&self, semi_sync: &SemiSync<'_>) -> Result<(), Failure> {
        // A node that is cut off has not seen `Alone`. If it wins the fencing race, it may promote its replica.
        if attribute::cluster_status(self.context)?.has_unfenced_node() {
            let reason = "commits are blocked until the unreachable node has been fenced";
            return Err(Failure::new(WARNING_ONLY, reason));
        }
        semi_sync.suspend()?;
        Ok(())
    }

    /// Whether a replica has what this primary had at its previous check, so that commits need not wait long.
    fn has_replica_at(&self, checkpoint: &StateFile) -> Result<bool, Failure> {
        let checkpoint = checkpoint.read()?.and_then(|text| Position::read(&text));
        let others = self.other_positions()?;

        let Some(checkpoint) = checkpoint else { return Ok(false) };
        Ok(others.values().any(|position| position.holds(&checkpoint)))
    }

    /// After a promotion, or a start on another node: resumes semi-synchronous replication as soon as a replica is
    /// ready.
    ///
    /// The resuming is a side effect of [`Self::check_primary`], so this repeats that whole check until it reports no
    /// problem. It gives up if no other server runs, or after the catch-up time; the monitor then resumes it later.
    ///
    /// Each check also advances the checkpoint. During a notification the replicas publish their position only once, so
    /// they could never reach a checkpoint that moves. The first checkpoint is therefore restored before each retry.
    pub fn resume_semi_sync_when_ready(&self, urgency: Urgency) -> Result<(), Failure> {
        let begin = Instant::now();
        let first_checkpoint = self.checkpoint.read()?;

        // Asynchronous replication is left to the monitor, so that it delays no failover.
        while self.check_primary()?.is_some_and(|problem| problem.code != SEMI_SYNC_OFF)
            && self.has_running_replica()?
            && begin.elapsed() < self.patience(urgency)
        {
            if let Some(checkpoint) = &first_checkpoint {
                self.checkpoint.write(checkpoint)?;
            }
            pause(begin);
        }
        Ok(())
    }

    /// A position outlasts its server, but a promotion score does not. The cluster still counts a former primary as
    /// running if its demotion has killed it.
    fn has_running_replica(&self) -> Result<bool, Failure> {
        let others = self.other_positions()?;
        Ok(others.keys().any(|node| attribute::published_score(self.context, node).is_some()))
    }
}

fn unchecked_log(failure: &Failure) -> Condition {
    warning(
        "log-unchecked",
        format!("cannot tell whether the binary log was reset: {}", failure.reason),
        "check the files of the binary log and their disk on that node",
    )
}
