//! Gathers the facts about a read-only instance, and publishes the verdict.
//!
//! [`Replication::facts`] takes one snapshot of the server and the cluster. [`Replication::publish_verdict`] adds it to
//! the history, lets [`eligibility`](crate::mysql::eligibility) decide, and sets the promotion score accordingly.
//!
//! - A *position* is a set of transactions. *Executed* ones are committed on this server; *stored* ones also include
//!   those that wait in its relay log. The latter are a *backlog* while the applier is working on them.
//! - The *record* is the cluster property that names the [last primary](Primary), with its mode and position.
//! - The [`History`] is what earlier checks have observed, above all whether this replica is *in sync* with the
//!   primary. A failed primary cannot be compared with, so a failover depends on it. It is kept in a local file.
//! - A node is [*stale*](crate::mysql::log_reset) if its data is older than a reset of the primary's binary log. Its
//!   GTIDs may then stand for other transactions than the primary's.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{CATCH_UP, ELIGIBLE, Replication, uptime};
use crate::attribute;
use crate::declare::{Code, Failure};
use crate::mysql::defect::Defect;
use crate::mysql::eligibility::{Facts, History, Stage, Verdict};
use crate::mysql::primary::{Mode, Primary};
use crate::mysql::sessions::Sessions;
use crate::mysql::{content, pause, record};
use crm_scalar::gtid::{EMPTY, Position};

impl Replication<'_> {
    /// The last primary, for an instance that replicates from `source` or is about to. That is the recorded one, with
    /// two exceptions:
    ///
    /// - `source` runs as the primary, but the record does not name it. The cluster's record is then overwritten.
    /// - There is no record. `source` is then taken for the primary, without recording it.
    fn read_or_correct_record(&self, source: Option<&str>) -> Result<Option<Primary>, Failure> {
        let recorded = record::read(self.context)?;
        let Some(source) = source else { return Ok(recorded) };
        if recorded.as_ref().is_some_and(|primary| primary.node == source) {
            return Ok(recorded);
        }

        // Nothing is known about the source's mode, so no guarantee of semi-synchronous replication is assumed.
        let assumed = Primary::named(source, Mode::Async);
        if self.runs_as_primary(source) {
            // The record is out of date: another agent promoted the source, or the configuration was rolled back.
            record::write(self.context, &assumed)?;
            return Ok(Some(assumed));
        }
        Ok(recorded.or(Some(assumed)))
    }

    /// The positions that the other nodes have published, except those of stale nodes, which cannot be compared.
    pub(super) fn other_positions(&self) -> Result<BTreeMap<String, Position>, Failure> {
        let stale = self.stale_nodes()?;
        let published =
            attribute::everywhere(self.context, &record::name(self.context, "position"))?;

        let mut positions = BTreeMap::new();
        for (node, text) in published {
            if node == self.node || stale.contains(&node) {
                continue;
            }
            if let Some(position) = Position::published(&text) {
                positions.insert(node, position);
            }
        }
        Ok(positions)
    }

    /// Sets this node's position attribute, which the other nodes read with [`Self::other_positions`].
    pub(super) fn publish_position(&self, position: &Position) {
        let text = position.to_string();
        // An empty position is published as a placeholder, which `Position::published` reads back.
        let value = if text.is_empty() { EMPTY } else { &text };
        attribute::set(self.context, &record::name(self.context, "position"), value);
    }

    /// Asks the server and the cluster. `new_source` is the node from which the instance is about to replicate.
    ///
    /// As a side effect, this [corrects an outdated record](Self::read_or_correct_record).
    pub(super) fn facts(&self, new_source: Option<&str>) -> Result<Facts, Failure> {
        // The other nodes are read first, so that a replica that keeps up always has what they have published.
        let others = self.other_positions()?;
        let replica = self.database.replica()?;
        let current_source = match &replica {
            Some(replica) if replica.receiver_started => Some(replica.source.as_str()),
            _ => None,
        };

        let mut facts = Facts {
            node: self.node.clone(),
            property: record::name(self.context, "primary"),
            primary: self.read_or_correct_record(new_source.or(current_source))?,
            executed: self.database.executed()?,
            replica,
            // Only the verdict needs these, so `publish_verdict` fills them in.
            blockage: None,
            is_promotion_deferred: false,
            predates_log_reset: self.stale_nodes()?.contains(&self.node),
            others,
            populated: content::populated_peers(self.context, &self.data)?,
            has_tables: content::has_tables(&self.data),
            max_lag: self.context.integer("max_slave_lag").unsigned_abs(),
            now: uptime(),
        };

        if facts.replica.is_some() && !facts.errant().is_empty() {
            // This server seems to have committed transactions that the primary never had. That may be a race: the
            // replication status was read before `executed`, so a transaction that arrived in between is executed
            // without appearing as received. A newer status includes it.
            facts.replica = self.database.replica()?;
        }
        Ok(facts)
    }

    /// Gathers facts until they satisfy `is_done` or `limit` has passed, and returns the last ones in either case.
    pub(super) fn wait_until(
        &self,
        limit: Duration,
        mut is_done: impl FnMut(&Facts) -> bool,
    ) -> Result<Facts, Failure> {
        let begin = Instant::now();
        loop {
            let facts = self.facts(None)?;
            if is_done(&facts) || begin.elapsed() >= limit {
                return Ok(facts);
            }
            pause(begin);
        }
    }

    /// Waits for at most `limit` until the applier has worked through the relay log.
    pub(super) fn wait_for_applier(&self, limit: Duration) -> Result<Facts, Failure> {
        self.wait_until(limit, |facts| !facts.has_backlog())
    }

    /// [`CATCH_UP`], or less if the action has a short timeout.
    pub(super) fn catch_up_time(&self) -> Duration {
        CATCH_UP.min(self.context.timeout() / 4)
    }

    /// The history of this run of the server. One that is left from an earlier run, as after a restart outside the
    /// cluster, is discarded.
    fn load_history(&self) -> Result<History, Failure> {
        let observed_process = self.observed_process.read()?;
        if observed_process != self.process {
            // Older releases noted no process. Their history is assumed to describe the current one, and is kept.
            let is_from_earlier_run = observed_process.is_some();
            if is_from_earlier_run {
                self.history.remove()?;
            }
            self.observed_process.write(self.process.as_deref().unwrap_or_default())?;
        }

        Ok(History::read(&self.history.read()?.unwrap_or_default()))
    }

    /// Adds the facts to the stored history, and returns the result.
    fn update_history(&self, facts: &Facts) -> Result<History, Failure> {
        let previous = self.load_history()?;
        let mut updated = previous.clone();
        updated.observe(facts);

        // A semi-synchronous primary whose daemon is down may have committed more than it has published, and without
        // waiting for a replica. Its published position cannot prove that this replica has become synchronized.
        // An observation that would newly put the replica in sync is therefore dropped.
        if let Some(Primary { node, mode: Mode::SemiSync, .. }) = &facts.primary
            && updated.is_in_sync_with(node)
            && !previous.is_in_sync_with(node)
            && !self.is_known_to_be_present(node)
        {
            return Ok(previous);
        }

        self.history.write(&updated.to_string())?;
        Ok(updated)
    }

    /// Whether the cluster answers, and does not report the node as absent.
    fn is_known_to_be_present(&self, node: &str) -> bool {
        attribute::cluster_status(self.context).is_ok_and(|status| !status.is_absent(node))
    }

    /// Notes a backlog that prevents a promotion. Returns whether such a backlog has yet to be applied.
    fn update_deferral(&self, facts: &Facts, stage: Stage) -> Result<bool, Failure> {
        if !facts.has_backlog() {
            self.deferral.remove()?;
            return Ok(false);
        }
        if stage == Stage::Promotion {
            self.deferral.write(&facts.stored().to_string())?;
            return Ok(true);
        }

        let awaited = self.deferral.read()?.and_then(|text| Position::read(&text));
        Ok(awaited.is_some_and(|position| !facts.executed.holds(&position)))
    }

    /// Judges a read-only instance, and publishes its position and promotion score.
    pub(super) fn publish_verdict(&self, facts: &Facts, stage: Stage) -> Result<Verdict, Failure> {
        let mut facts = facts.clone();
        if facts.has_backlog() {
            let sessions = Sessions::list(self.client())?.with_row_locks(self.client());
            facts.blockage = sessions.blocking_replication();
        }

        facts.is_promotion_deferred = self.update_deferral(&facts, stage)?;
        if facts.has_lost_own_transactions() {
            // The administrator's choice would overwrite the record that shows this.
            self.rolled_back.write("")?;
        }

        let history = self.update_history(&facts)?;
        let verdict = facts.verdict(&history, stage);

        // The relay log counts: other replicas must see every transaction that this one has received.
        self.publish_position(&facts.stored());
        match verdict.obstacle {
            None => attribute::promotion(self.context, Some(ELIGIBLE)),
            Some(_) => attribute::forbid_promotion(self.context),
        }
        Ok(verdict)
    }

    /// Publishes the verdict if the facts could be gathered.
    ///
    /// A query that the cluster does not answer fails with [`Code::Degraded`]. Nothing is published then, so the
    /// promotion score stays as it is, and the returned verdict has that failure as its problem.
    pub(super) fn publish_verdict_if_gathered(
        &self,
        facts: Result<Facts, Failure>,
    ) -> Result<Verdict, Failure> {
        match facts {
            Ok(facts) => self.publish_verdict(&facts, Stage::Routine),
            // This must not fail the monitor: a restart would not help, and would discard the relay log.
            Err(Failure { code: Code::Degraded, reason }) => {
                let defect = Defect::new(reason, "the next monitor asks the cluster again");
                Ok(Verdict { problem: Some(defect), ..Verdict::default() })
            }
            Err(failure) => Err(failure),
        }
    }

    /// Gathers the facts and publishes the verdict, without changing replication.
    pub(super) fn gather_and_publish_verdict(&self) -> Result<Verdict, Failure> {
        self.publish_verdict_if_gathered(self.facts(None))
    }
}
