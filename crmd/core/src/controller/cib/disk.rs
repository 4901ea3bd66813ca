//! The local disk: outstanding writes, failures and retries.
//!
//! The driver performs the writes, and reports each result. This module forwards it to the members as `Stored`. A disk
//! counts as failed after an error or a timeout. Further writes are then skipped until it completes a write: the
//! outstanding one, or the snapshot that is tried periodically after an error.
//!
//! Terms, which belong to the [commit rule](crate::replication):
//!
//! - An *era* is a period in which one view may commit. The *mark* is stored with the replica (this member's copy of
//!   the CIB), and names its latest era and its newest acknowledged commit.
//! - A commit is *acknowledged* when enough members have reported it as `Stored` in the current era.
//! - In a pair, a member whose disk has failed may *confirm from memory*: it reports what it has in memory, and its
//!   peer's disk then suffices.
//!
//! Each commit is written together with the mark. It is acknowledged only after that write, so the stored mark is
//! always behind. The mark is therefore written once more when commits pause, so that the newest commit also counts as
//! acknowledged after a restart.
//!
//! A *snapshot* writes the whole replica. Some parts of the status are stored too: ticket changes, the terms of leases,
//! and the nodes that are *away* in an announced restart. [`Durable`] describes what a completed write has left on the
//! disk.

use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_core::cib::Version;
use crm_core::model::status::holds::Lease;
use crm_messaging::proto::peer::Stored;
use crm_messaging::proto::peer::envelope::Body;

use super::Env;
use super::replica::Replica;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::wire::ring_to_wire;
use crate::controller::{Durable, Effect};
use crate::replication::Era;

/// The interval at which a failed disk is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// A disk that does not respond for this long counts as failed.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause in commits after which the mark is written on its own.
const MARK_DELAY: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    /// Why the disk cannot be written, while it counts as failed.
    error: Option<String>,
    /// The last report of the failure that was sent to the members.
    reported: Option<Stored>,
    /// The newest era and version that this member has confirmed from memory, until the disk has them.
    only_in_memory: Option<(Era, Version)>,
    /// When the failed disk is tried again.
    retry_at: Option<Duration>,
    /// Since when a write has been outstanding.
    busy_since: Option<Duration>,
    /// When the mark is written because it names a newer acknowledged commit than the disk has.
    write_mark_at: Option<Duration>,
    /// The timestamp of the newest ticket change on the disk.
    ticket_stamp: u64,
    /// The terms of the leases on the disk.
    leases: Vec<Lease>,
}

/// The effect that writes the replica's era mark.
pub(super) fn mark_of(replica: &Replica) -> Effect {
    Effect::Mark(replica.mark(), replica.version().configuration())
}

/// How far a replica has advanced. The era is compared first, and then the version of the configuration.
fn era_and_version(replica: &Replica) -> (Era, Version) {
    (replica.mark().era, replica.version().configuration())
}

/// A report that this member has the configuration `version`, marked with `era`.
fn report_of(era: Era, version: Version) -> Stored {
    Stored {
        admin_epoch: version.admin_epoch,
        epoch: version.epoch,
        era: Some(ring_to_wire(era)),
        ..Stored::default()
    }
}

impl Disk {
    pub(super) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Whether the disk may lack acknowledged commits.
    pub(super) fn is_behind(&self) -> bool {
        self.error.is_some() || self.only_in_memory.is_some()
    }

    pub(super) fn is_writing(&self) -> bool {
        self.busy_since.is_some()
    }

    pub(super) fn ticket_stamp(&self) -> u64 {
        self.ticket_stamp
    }

    pub(super) fn leases(&self) -> &[Lease] {
        &self.leases
    }

    /// When the outstanding write times out, unless the disk has already failed.
    fn timeout_at(&self) -> Option<Duration> {
        if self.error.is_some() {
            return None;
        }
        self.busy_since.map(|since| since + TIMEOUT)
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        [self.timeout_at(), self.retry_at, self.write_mark_at].into_iter().flatten().min()
    }

    /// Starts a write. A failed disk gets none; it gets a whole snapshot when it works again.
    pub(super) fn write(&mut self, now: Duration, write: Effect, out: &mut Outbox) {
        if self.error.is_none() {
            self.busy_since.get_or_insert(now);
            out.push(write);
        }
    }

    /// Called when a newer commit has been acknowledged. Schedules a write of the mark after [`MARK_DELAY`], which each
    /// further acknowledgement postpones.
    pub(super) fn note_acknowledged(&mut self, now: Duration) {
        self.write_mark_at = Some(now + MARK_DELAY);
    }

    /// Handles the result of a write.
    pub(super) fn on_written(
        &mut self,
        env: Env<'_>,
        replica: &Replica,
        result: Result<Durable, String>,
        out: &mut Outbox,
    ) {
        match result {
            Ok(durable) => self.on_success(env, replica, durable, out),
            Err(error) => {
                self.busy_since = None;
                self.retry_at = Some(env.now + RETRY_INTERVAL);
                self.fail(env, error, out);
            }
        }
    }

    /// Records what the disk has, and reports it to the members.
    fn on_success(&mut self, env: Env<'_>, replica: &Replica, durable: Durable, out: &mut Outbox) {
        let on_disk = (durable.era, durable.version);
        let lags_replica = on_disk != era_and_version(replica);

        // If the disk lags, a later write is due, and the timeout starts again for it.
        self.busy_since = lags_replica.then_some(env.now);
        self.retry_at = None;
        self.ticket_stamp = durable.ticket_stamp;
        self.leases = durable.leases;
        self.only_in_memory.take_if(|confirmed| *confirmed <= on_disk);

        let had_failed = self.error.is_some();
        if had_failed {
            self.recover(env, out);
            if lags_replica {
                // The writes since the failure were skipped.
                self.write(env.now, Effect::Snapshot, out);
            }
        }

        let away = durable.away.iter().map(|node| node.0).collect();
        out.send(Body::Stored(Stored { away, ..report_of(durable.era, durable.version) }));
    }

    /// Marks the failed disk as working, and logs that.
    fn recover(&mut self, env: Env<'_>, out: &mut Outbox) {
        self.error = None;
        self.reported = None;

        let node = env.roster.name_of(env.roster.local());
        let text = format!("the disk of {node} can be written again");
        out.share(Entry::new(Code::DiskRecovered, &node, text));
        out.raise(Event::DiskRecovered);
    }

    /// Marks the disk as failed. Only the first of successive errors is logged.
    fn fail(&mut self, env: Env<'_>, error: String, out: &mut Outbox) {
        let had_failed = self.error.is_some();
        self.error = Some(error.clone());
        if had_failed {
            return;
        }

        let node = env.roster.name_of(env.roster.local());
        let text = format!("the disk of {node} cannot be written: {error}");
        out.share(Entry { reason: error, ..Entry::new(Code::DiskFailed, &node, text) });
    }

    /// Reports the error to the members, if there is one. If a replica is passed as `confirmed`, the report also
    /// confirms its commits from memory. An unchanged report is not sent again.
    pub(super) fn report_failure(&mut self, confirmed: Option<&Replica>, out: &mut Outbox) {
        let Some(trouble) = self.error.clone() else { return };

        let report = match confirmed {
            Some(replica) => {
                let (era, version) = era_and_version(replica);
                self.only_in_memory = Some((era, version));
                Stored { trouble, in_memory: true, ..report_of(era, version) }
            }
            None => Stored { trouble, ..Stored::default() },
        };

        if self.reported.as_ref() != Some(&report) {
            self.reported = Some(report.clone());
            out.send(Body::Stored(report));
        }
    }

    /// Makes the next report of a failure be sent even if it is unchanged: the members of a new view know of no earlier
    /// one.
    pub(super) fn repeat_report(&mut self) {
        self.reported = None;
    }

    /// Writes a mark that is due, detects a disk that does not respond, and retries one that has failed.
    pub(super) fn check(
        &mut self,
        env: Env<'_>,
        replica: &Replica,
        is_exiting: bool,
        out: &mut Outbox,
    ) {
        self.write_mark_if_due(env, replica, is_exiting, out);

        if self.timeout_at().is_some_and(|at| env.now >= at) {
            self.fail(env, format!("it has not answered for {} s", TIMEOUT.as_secs()), out);
        }

        self.retry_if_due(env.now, out);
    }

    /// Writes the mark when commits have paused, or at once if the daemon is about to exit.
    fn write_mark_if_due(
        &mut self,
        env: Env<'_>,
        replica: &Replica,
        is_exiting: bool,
        out: &mut Outbox,
    ) {
        let now = env.now;

        let is_mark_due = self.write_mark_at.take_if(|at| is_exiting || *at <= now).is_some();
        // Members that are synchronizing write the mark when they have finished. A failed disk gets no writes.
        if is_mark_due && env.membership.is_in_sync() && self.error.is_none() {
            // No client waits for this write, so it does not start the timeout.
            out.push(mark_of(replica));
        }
    }

    /// Tests a failed disk with a snapshot, unless the previous attempt is still outstanding.
    fn retry_if_due(&mut self, now: Duration, out: &mut Outbox) {
        if self.retry_at.is_some_and(|at| now >= at) {
            self.retry_at = Some(now + RETRY_INTERVAL);

            let is_attempt_outstanding = self.is_writing();
            self.busy_since = Some(now);
            if !is_attempt_outstanding {
                out.push(Effect::Snapshot);
            }
        }
    }
}
