//! Combines the [single checks](super::defects) into the verdict on a read-only instance.
//!
//! A verdict answers two separate questions. An *obstacle* forbids a promotion; a *problem* is reported to the
//! administrator. A replica that is catching up can have an obstacle without a problem, and one that has just lost its
//! primary has a problem without an obstacle.
//!
//! [`Facts::verdict`] takes the first of these cases that applies:
//!
//! 1. The administrator has *chosen* this node as the next primary. It only has to apply its relay log.
//! 2. Its data is unusable, and needs a *reseed*, a new copy of the primary's. It is older than a reset of the
//!    primary's binary log, has *diverged* (has transactions that the primary never had), or lacks the primary's
//!    tables.
//! 3. Transactions are *stranded*: they are in the relay log, and the applier thread has stopped. While that thread
//!    runs, they are only a *backlog*.
//! 4. Otherwise the obstacle, the problem and the remedy are determined separately. The [`History`] of earlier checks
//!    shows whether the replica was in sync with the primary.
//!
//! The [parent module](super) has the other terms.

use crm_scalar::gtid::Surplus;
use crm_scalar::step::{Advice, Step};

use super::defects::{ReplicationProblem, advice_to_restart};
use super::facts::Facts;
use super::history::History;
use crate::mysql::defect::Defect;
use crate::mysql::primary::{Mode, Primary};
use crate::mysql::sessions::Blockage;

/// Seconds by which a replica may trail under ordinary writes.
const ORDINARY_LAG: u64 = 10;
/// The receiver's errors, in MariaDB and MySQL, when the primary's binary log lacks what the replica asks for.
const LOG_UNUSABLE: [u32; 2] = [1236, 13114];
/// The advice for a replica that needs a reseed. The monitor replaces it with the command, if that command can run.
fn needs_copy() -> Advice {
    Advice::from([
        Step::remark("it needs a copy from a running primary"),
        Step::inspect("crm help repair reseed", "explains how to make one"),
    ])
}

/// When an instance is judged, which decides how strict the verdict is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// In ordinary operation. A connected replica may trail the primary.
    Routine,
    /// Just before a promotion. The instance must have applied everything that any online node has.
    Promotion,
}

/// The result of a check. The default is that of a healthy instance that may be promoted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Why the instance must not be promoted now.
    pub obstacle: Option<Defect>,
    /// Why the instance is degraded.
    pub problem: Option<Defect>,
    /// The replica has diverged, stopped, or lags too much, which `evict_outdated_slaves` turns into a failure.
    pub is_outdated: bool,
    /// How the instance becomes an up-to-date replica. `None` if it is one, or if no remedy is known.
    pub remedy: Option<Remedy>,
    /// The client's lock for which the applier waits.
    pub blockage: Option<Blockage>,
    /// The transactions that this server has committed and the last primary is known to lack.
    pub errant: Vec<Surplus>,
    /// The administrator has left databases, tables or servers out of this replica's replication.
    pub is_filtered: bool,
    /// The administrator has configured a delay, for which a promotion would have to wait.
    pub is_delayed: bool,
}

/// How an instance becomes an up-to-date replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// It is catching up by itself.
    Wait {
        /// The number of transactions that it has yet to apply.
        missing: u64,
    },
    /// It needs a new copy of the primary.
    Reseed,
    /// It needs a new copy, but only at the administrator's request: if the primary has lost data together with its
    /// binary log, this replica has the better copy.
    ReseedOnRequest,
}

impl Facts {
    /// Judges the instance.
    pub fn verdict(&self, history: &History, stage: Stage) -> Verdict {
        if self.is_chosen_by_administrator() {
            // The choice accepts the loss of transactions that never arrived, not of those in the relay log.
            let unapplied = self.stranded().or_else(|| self.backlog_obstacle(stage));
            return match unapplied {
                Some(defect) => self.refusal(defect),
                None => self.approval(),
            };
        }

        if let Some(refusal) = self.refusal_for_unusable_data() {
            return refusal;
        }

        if let Some(defect) = self.stranded()
            && !self.can_refetch_relay_log(stage)
        {
            // The relay log may be the only copy of these transactions. So `is_outdated` stays false: with
            // `evict_outdated_slaves` it would fail the monitor, and the restart can discard the relay log.
            return self.refusal(defect);
        }

        let replication = self.replication_problem(history);
        Verdict {
            obstacle: self.obstacle(history, replication.as_ref(), stage),
            problem: self.problem(history, replication.as_ref()),
            is_outdated: replication.is_some_and(|problem| problem.is_outdated),
            remedy: self.remedy(history),
            ..self.approval()
        }
    }

    /// Whether the primary can still send what is stranded in the relay log. The stopped applier is then an ordinary
    /// replication problem.
    fn can_refetch_relay_log(&self, stage: Stage) -> bool {
        match stage {
            Stage::Routine => self.is_connected_to_online_primary(),
            // A promotion ends the replication from that primary.
            Stage::Promotion => false,
        }
    }

    /// A verdict without a defect. It has only the observations that every verdict passes on to the monitor.
    fn approval(&self) -> Verdict {
        Verdict {
            errant: self.errant(),
            blockage: self.blockage.clone(),
            is_filtered: self.replica.as_ref().is_some_and(|replica| replica.is_filtered),
            is_delayed: self.replica.as_ref().is_some_and(|replica| replica.is_delayed),
            ..Verdict::default()
        }
    }

    /// A verdict in which one defect both forbids the promotion and degrades the instance.
    fn refusal(&self, defect: Defect) -> Verdict {
        Verdict { obstacle: Some(defect.clone()), problem: Some(defect), ..self.approval() }
    }

    /// The verdict on a server whose data replication cannot bring up to date.
    fn refusal_for_unusable_data(&self) -> Option<Verdict> {
        if self.predates_log_reset
            && let Some(primary) = &self.primary
        {
            return Some(self.refusal_after_log_reset(primary));
        }

        if let Some(reason) = self.divergence() {
            let refusal = self.refusal(Defect::new(reason, needs_copy()));
            return Some(Verdict { is_outdated: true, remedy: Some(Remedy::Reseed), ..refusal });
        }

        if self.has_data_of_unknown_origin() {
            let reason = "this server has tables, but no position from which it could continue the primary's history";
            let refusal = self.refusal(Defect::new(reason, needs_copy()));
            return Some(Verdict { remedy: Some(Remedy::Reseed), ..refusal });
        }

        if let Some(node) = self.node_with_tables_absent_here() {
            let reason = format!("this server is empty, and has not received the tables of {node}");
            let refusal = self.refusal(Defect::new(reason, needs_copy()));
            let can_reseed = self.primary.as_ref().is_some_and(Primary::is_active);
            return Some(Verdict { remedy: can_reseed.then_some(Remedy::Reseed), ..refusal });
        }
        None
    }

    /// The verdict on a server whose data is older than a reset of the primary's binary log. The advice depends on
    /// whether the primary can send a copy.
    fn refusal_after_log_reset(&self, primary: &Primary) -> Verdict {
        let reason = "the primary's binary log was reset or switched off, so this replica may miss transactions";
        let node = &primary.node;

        if primary.mode == Mode::Demoted {
            self.refusal(Defect::new(reason, advice_to_restart(node)))
        } else if self.is_online(node) {
            let refusal = self.refusal(Defect::new(reason, needs_copy()));
            Verdict { remedy: Some(Remedy::ReseedOnRequest), ..refusal }
        } else {
            self.refusal(Defect::new(reason, self.advice_to_recover_or_accept_loss(node)))
        }
    }

    /// Why a server with usable data must not be promoted now.
    fn obstacle(
        &self,
        history: &History,
        replication: Option<&ReplicationProblem>,
        stage: Stage,
    ) -> Option<Defect> {
        if let Some(defect) = self.possible_loss(history) {
            return Some(defect);
        }

        // A stopped receiver is no obstacle: the promotion itself stops it, and what it has received remains.
        if let Some(problem) = replication
            && problem.is_outdated
            && !self.has_only_receiver_stopped()
        {
            return Some(problem.defect.clone());
        }

        // Under writes, a connected replica is always a little behind the other nodes. That must not cost it its score.
        // After a deferred promotion it does, or the cluster would demote the primary again, only to give up once more.
        let may_trail =
            stage == Stage::Routine && self.is_connected() && !self.is_promotion_deferred;
        if may_trail {
            return None;
        }
        self.better_candidate().or_else(|| self.backlog_obstacle(stage))
    }

    /// The backlog, as far as it forbids a promotion.
    fn backlog_obstacle(&self, stage: Stage) -> Option<Defect> {
        // The applier waits for a client's lock, and only a promotion disconnects that client. If this backlog cost the
        // replica its score, that promotion would never be scheduled.
        if stage == Stage::Routine && self.blockage.is_some() {
            return None;
        }
        self.backlog()
    }

    /// Why a server with usable data is degraded.
    fn problem(
        &self,
        history: &History,
        replication: Option<&ReplicationProblem>,
    ) -> Option<Defect> {
        // When the primary is gone, the administrator first needs to know why nothing is promoted.
        if self.has_primary_left_cluster()
            && let Some(defect) = self.backlog().or_else(|| self.possible_loss(history))
        {
            return Some(defect);
        }

        match replication {
            Some(problem) => Some(problem.defect.clone()),
            None => self.missed_demotion(),
        }
    }

    /// How a server with usable data catches up with an active, online primary.
    fn remedy(&self, history: &History) -> Option<Remedy> {
        let primary = self.primary.as_ref().filter(|primary| primary.is_active())?;
        let published = self.others.get(&primary.node)?;
        let replica = self.replica_of(&primary.node)?;

        if !replica.receiver_started && LOG_UNUSABLE.contains(&replica.receiver_errno) {
            // The primary's log lacks what this replica asks for. A replica that is ahead of the primary gets that
            // error too, but has the better copy, which a reseed must not replace.
            let has_primary_everything = published.holds(&self.stored());
            return has_primary_everything.then_some(Remedy::Reseed);
        }

        let is_replicating = replica.connected && replica.applying && !history.is_stalled();
        if !is_replicating {
            return None;
        }

        let missing = self.executed.count_missing(&published.union(&replica.received));
        let exceeds_ordinary_lag = history.lag(replica) > ORDINARY_LAG.min(self.max_lag);
        let is_late = missing > 0 && exceeds_ordinary_lag && !replica.is_delayed;
        // A replica that is not yet known to be in sync counts as catching up, even if it lacks nothing.
        let is_catching_up = is_late || self.possible_loss(history).is_some();
        is_catching_up.then_some(Remedy::Wait { missing })
    }

    /// Whether the administrator has named this node as the next primary.
    fn is_chosen_by_administrator(&self) -> bool {
        let Some(primary) = &self.primary else { return false };
        primary.mode == Mode::Chosen && primary.node == self.node
    }

    fn is_connected_to_online_primary(&self) -> bool {
        let Some(primary) = &self.primary else { return false };
        self.is_online(&primary.node) && self.is_connected()
    }

    /// Whether the last primary wrote the cluster's record itself, and is not among the other online nodes. If the
    /// administrator or a replica wrote the record, the primary may never have run in the cluster.
    fn has_primary_left_cluster(&self) -> bool {
        let Some(primary) = &self.primary else { return false };
        // Only the primary's own agent adds its server ID, the `origin`.
        let wrote_own_record = primary.mode != Mode::Chosen && primary.origin.is_some();
        wrote_own_record && !self.is_online(&primary.node)
    }

    /// Whether the receiver has stopped while the applier runs.
    fn has_only_receiver_stopped(&self) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.applying && !replica.receiver_started)
    }
}
