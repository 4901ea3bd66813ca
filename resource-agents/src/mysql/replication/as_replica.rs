//! What a replica does in its monitor, and when the primary changes.

use std::time::Instant;

use super::{CATCH_UP, PROMOTED, Replication};
use crate::attribute;
use crate::declare::Failure;
use crate::mysql::eligibility::{Facts, Verdict};
use crate::mysql::memory::Role;
use crate::mysql::primary::Primary;
use crate::mysql::sessions::overriding_locks;
use crate::mysql::{password, warn_unless};

impl Replication<'_> {
    /// The periodic check of a read-only instance. It also attaches the instance to the primary, because a change of
    /// the membership can cancel the notification of a promotion. `is_accepted`: the server accepts `replication_passwd`.
    pub fn monitor_replica(&self, is_accepted: bool) -> Result<Verdict, Failure> {
        let is_restarted = self.restarted.read()?.is_some();
        let is_promoted =
            |node: &&str| attribute::promotion_of(self.context, node) == Some(PROMOTED);
        let attach = |facts: Facts| match facts.new_source(is_restarted).filter(is_promoted) {
            Some(source) => self.follow(source).and_then(|()| self.facts(None)),
            None => self.renew_password(facts, is_accepted),
        };
        self.judge(self.facts(None).and_then(attach))
    }

    fn fingerprint(&self) -> String {
        password::fingerprint(self.context.text("replication_passwd").unwrap_or_default())
    }

    fn replicate_from(&self, source: &str) -> Result<(), Failure> {
        overriding_locks(self.client(), || self.database.replicate_from(self.context, source))?;
        warn_unless("cannot note the password", self.password.write_private(&self.fingerprint()));
        Ok(())
    }

    /// Reconnects if the password has changed, and returns the facts after that.
    fn renew_password(&self, facts: Facts, is_accepted: bool) -> Result<Facts, Failure> {
        let used = self.password.read()?;
        let due = facts.replica.as_ref().filter(|replica| {
            password::is_due(replica, used.as_deref(), &self.fingerprint(), is_accepted)
                // Semi-synchronous commits wait while the relay log is applied below.
                && (!replica.connected || replica.lag.unwrap_or(0) <= 1)
                && attribute::promotion_of(self.context, &replica.source) == Some(PROMOTED)
        });
        let Some(replica) = due.filter(|_| facts.stranded().is_none()) else { return Ok(facts) };
        self.password.write_private(password::CHANGING)?;
        self.database.stop_receiver()?;
        // The change discards the relay log, whose transactions this server has acknowledged.
        let drained = self.wait(self.grace(), |facts| !facts.has_backlog());
        if drained.is_ok_and(|facts| facts.executed.holds(&facts.stored())) {
            self.replicate_from(&replica.source)?;
        } else {
            self.database.start_receiver()?;
            self.password.write_private("")?;
        }
        self.wait(self.grace(), Facts::is_connected)
    }

    /// Replicates from the instance on another node, unless that would be wrong.
    pub fn follow(&self, source: &str) -> Result<(), Failure> {
        self.refuse_writes()?;
        let facts = self.facts(Some(source))?;
        // The notification also follows a promotion that failed.
        let is_promoted = facts.primary.as_ref().is_some_and(|p| p.node == source && p.is_active());
        if !is_promoted {
            return self.publish(&facts, false).map(drop);
        }
        self.history.remove()?;
        self.log_mark.remove()?;
        self.take_role(Role::Replica)?;
        // What the source sent before its promotion, it may have lost since.
        if (Facts { replica: None, ..facts }).divergence().is_some() {
            self.database.reset_replica()?;
            return self.check_replica().map(drop);
        }
        if let Some(semi_sync) = self.semi_sync()? {
            semi_sync.suspend()?;
            semi_sync.acknowledge()?;
        }
        self.replicate_from(source)?;
        let facts = self.wait(self.catch_up_time(), |facts| {
            let has_failed = facts.replica.as_ref().is_none_or(|r| r.receiver_errno != 0);
            let is_complete = facts.others.get(source).is_none_or(|p| facts.available().holds(p));
            has_failed || facts.is_connected() && is_complete
        })?;
        self.publish(&facts, false).map(drop)
    }

    /// After a demotion: receives the last transactions before the old primary is stopped.
    pub fn drain(&self) -> Result<(), Failure> {
        let mut progress = (None, Instant::now());
        let facts = self.wait(self.context.timeout() / 2, |facts| {
            // A connection whose packets are dropped still looks open.
            let state = facts.replica.as_ref().map(|r| (r.offset.clone(), facts.executed.clone()));
            if progress.0 != state || facts.has_backlog() {
                progress = (state, Instant::now());
            }
            if progress.1.elapsed() >= CATCH_UP {
                return true;
            }
            let is_complete = |primary: &Primary| facts.available().holds(&primary.position);
            let is_applying = facts.replica.as_ref().is_some_and(|replica| replica.applying);
            !facts.is_connected() || !is_applying || facts.primary.as_ref().is_none_or(is_complete)
        })?;
        self.publish(&facts, false).map(drop)
    }
}
