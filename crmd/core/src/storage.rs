//! The configuration on disk: a log of commits, a snapshot now and then, and old snapshots.
//!
//! `cib.xml` is a readable document that ends in a comment with the digest of everything before
//! it; `commits.log` has what came since, each record with the digest of the one before. A commit is stored when its
//! record is on disk (`fdatasync`); commits that come while the disk works share the next one. Every snapshot and
//! record carries its [`Mark`], so a copy and what it is worth are always stored in one step.
//!
//! Recovery takes the newest snapshot that is whole, then the records that continue it. A write that was cut off is
//! removed; damage is told from it, set aside, and never taken for an empty configuration in silence (C6). The
//! status is not stored.
//!
//! A clean stop folds the log into the snapshot ([`checkpoint`]). An administrator, and `crm cluster
//! migrate`, can then read the whole configuration from `cib.xml`.

mod away;
pub mod files;
mod format1;
mod log;
mod recover;
mod revisions;
mod snapshot;
pub mod space;

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use crm_core::cib::Version;
use crm_core::model::status;

use crate::controller::Durable;
use crate::controller::replica::{LogEntry, Replica};
use crate::replication::Mark;
use files::Files;
use log::Record;
pub use recover::{checkpoint, open};

/// Records after which a new snapshot is written.
const SNAPSHOT_RECORDS: usize = 2048;
/// Bytes of log after which a new snapshot is written.
const SNAPSHOT_BYTES: u64 = 8 << 20;

/// Something for the disk.
#[derive(Debug)]
pub enum Job {
    /// Append a commit; the replica is as it is after it, or later.
    Append(Box<LogEntry>, Arc<Replica>),
    /// Put a new mark on what is on disk, which has this version; the replica is as it is then, or later.
    Mark(Box<Mark>, Version, Arc<Replica>),
    /// Replace everything.
    Snapshot(Arc<Replica>),
}

impl Job {
    /// What is on disk when this has been written.
    pub(crate) fn durable(&self) -> Durable {
        let (era, version, replica) = match self {
            Job::Append(entry, replica) => (entry.mark.era, entry.version, replica),
            Job::Mark(mark, version, replica) => (mark.era, *version, replica),
            Job::Snapshot(replica) => {
                (replica.mark().era, replica.version().configuration(), replica)
            }
        };
        Durable::of(era, version, replica.cib())
    }
}

/// Starts the thread that writes. It reports what is on disk, or an error, through
/// `report`. When the sender is dropped, it finishes the jobs that are queued, drops `report` and exits.
///
/// # Errors
/// The directory or the log cannot be opened, or the thread is refused.
pub fn start(
    files: impl Files + Send + 'static,
    report: impl Fn(Result<Durable, String>) + Send + 'static,
) -> std::io::Result<Sender<Vec<Job>>> {
    let (sender, jobs) = channel();
    let mut writer = Writer::open(files)?;
    std::thread::Builder::new().name("storage".into()).spawn(move || writer.run(&jobs, &report))?;
    Ok(sender)
}

/// What writes.
pub(crate) struct Writer {
    files: Box<dyn Files + Send>,
    log: log::Log,
    /// The log lacks something, so only a snapshot can bring the disk up to date.
    gap: bool,
    /// What the last snapshot of this process has: commits up to here are on disk already.
    covered: Version,
    /// What the file of nodes that are away has; none: it is not known.
    away: Option<String>,
}

impl Writer {
    /// Goes on with what [`open`] has left.
    pub(crate) fn open(files: impl Files + Send + 'static) -> std::io::Result<Writer> {
        let base = match files.has(snapshot::FILE) {
            true => snapshot::read(&files, snapshot::FILE).ok().map(|s| s.digest),
            false => Some(recover::NOTHING),
        };
        let content = log::read(&files)?;
        let fits = base.is_some() && (content.base.is_none() || content.base == base);
        let gap = !fits || content.end != log::End::Whole;
        let log = log::Log::open(&files, &content, base.unwrap_or_default())?;
        Ok(Writer { files: Box::new(files), log, gap, covered: Version::default(), away: None })
    }

    fn run(&mut self, jobs: &Receiver<Vec<Job>>, report: &impl Fn(Result<Durable, String>)) {
        while let Ok(first) = jobs.recv() {
            let batch: Vec<Job> = std::iter::once(first).chain(jobs.try_iter()).flatten().collect();
            match self.write_with_reserve(batch) {
                Ok(Some(version)) => report(Ok(version)),
                Ok(None) => {}
                Err(error) => report(Err(error.to_string())),
            }
        }
    }

    /// While the disk is full, releases a part of the reserve and writes everything again.
    fn write_with_reserve(&mut self, batch: Vec<Job>) -> std::io::Result<Option<Durable>> {
        let Some(Job::Append(_, newest) | Job::Mark(.., newest) | Job::Snapshot(newest)) =
            batch.last()
        else {
            return Ok(None);
        };
        let newest = Arc::clone(newest);
        let mut outcome = self.write(batch);
        while outcome.as_ref().is_err_and(space::is_full) && space::release(&self.files.place()) {
            outcome = self.write(vec![Job::Snapshot(Arc::clone(&newest))]);
        }
        outcome
    }

    /// Writes a batch with one `fdatasync`, and returns what is on disk then.
    pub(crate) fn write(&mut self, batch: Vec<Job>) -> std::io::Result<Option<Durable>> {
        let mut newest = None;
        let mut latest = None;
        for job in batch {
            let durable = job.durable();
            let (record, replica) = match job {
                // A snapshot would follow at once, and the record could be too long to be read back.
                Job::Append(entry, replica) if entry.patch.len() as u64 >= SNAPSHOT_BYTES => {
                    (None, replica)
                }
                Job::Append(entry, replica) => (Some(Record::Commit(entry)), replica),
                Job::Mark(mark, _, replica) => (Some(Record::Mark(mark)), replica),
                Job::Snapshot(replica) => (None, replica),
            };
            self.keep_away(&replica)?;
            match record.filter(|_| !self.gap) {
                Some(Record::Commit(entry)) if entry.version <= self.covered => {}
                Some(record) => {
                    self.gap = true;
                    self.log.append(&record)?;
                    self.gap = false;
                    latest = Some(replica);
                }
                None => {
                    self.snapshot(&replica)?;
                    latest = None;
                }
            }
            newest = Some(durable);
        }
        // What a failed sync has written cannot be known.
        let whole = !std::mem::replace(&mut self.gap, true);
        self.log.sync()?;
        self.gap = !whole;
        if let Some(replica) = latest
            && (self.log.records() >= SNAPSHOT_RECORDS || self.log.bytes() >= SNAPSHOT_BYTES)
        {
            self.snapshot(&replica)?;
        }
        Ok(newest)
    }

    fn keep_away(&mut self, replica: &Replica) -> std::io::Result<()> {
        let text = status::saved::Durable::of(replica.cib()).to_text();
        if self.away.as_ref() != Some(&text) {
            let gap = std::mem::replace(&mut self.gap, true);
            self.away = None;
            away::write(&*self.files, &text)?;
            (self.gap, self.away) = (gap, Some(text));
        }
        Ok(())
    }

    fn snapshot(&mut self, replica: &Replica) -> std::io::Result<()> {
        self.gap = true;
        let digest = snapshot::write(&*self.files, replica)?;
        self.log.restart(digest)?;
        self.covered = replica.version().configuration();
        self.gap = false;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
