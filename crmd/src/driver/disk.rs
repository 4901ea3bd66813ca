//! The main loop's connection to the threads that write the CIB and the secrets. A slow disk never blocks the loop.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_lrm::secrets::{Secret, Writer};
use crmd_core::controller::Input;
use crmd_core::controller::replica::Replica;
use crmd_core::storage::{self, Job};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// How long the final checkpoint may delay the exit.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);

/// See the module's description.
pub struct Disk {
    storage: Sender<Vec<Job>>,
    reports: UnboundedReceiver<Input>,
    secrets: Writer,
    /// The writes of the current step.
    jobs: Vec<Job>,
    /// The one copy of the replica that those writes share.
    replica: Option<Arc<Replica>>,
}

impl Disk {
    /// Starts both threads.
    ///
    /// # Errors
    /// The CIB directory is not writable, or a thread cannot be created.
    pub fn start(cib_directory: &Path, secrets_directory: PathBuf) -> Result<Disk, String> {
        let (reporter, reports) = unbounded_channel();
        // Sending fails only while the daemon exits.
        let for_secrets = reporter.clone();
        let report = move |result| drop(reporter.send(Input::Stored(result)));
        let storage = storage::start(cib_directory.to_owned(), report)
            .map_err(|e| format!("cannot write to {}: {e}", cib_directory.display()))?;
        let report = move |secret, error| {
            drop(for_secrets.send(Input::SecretStored { secret: Box::new(secret), error }))
        };
        let secrets = Writer::start(secrets_directory, report)
            .map_err(|e| format!("cannot start the thread that stores secrets: {e}"))?;
        Ok(Disk { storage, reports, secrets, jobs: Vec::new(), replica: None })
    }

    /// The next report of what is durable, or of a failed write. Cancel-safe.
    pub(super) async fn next_report(&mut self) -> Option<Input> {
        self.reports.recv().await
    }

    /// Queues a write for the next [`Disk::flush`].
    pub(super) fn queue(&mut self, replica: &Replica, job: impl FnOnce(Arc<Replica>) -> Job) {
        let copy = self.replica.get_or_insert_with(|| Arc::new(replica.clone()));
        self.jobs.push(job(Arc::clone(copy)));
    }

    /// The replica that the next [`Disk::flush`] stores, if there is anything to write.
    pub(super) fn pending_replica(&self) -> Option<&Replica> {
        self.replica.as_deref()
    }

    /// Submits the queued writes.
    pub(super) fn flush(&mut self) {
        if self.replica.take().is_some()
            && self.storage.send(std::mem::take(&mut self.jobs)).is_err()
        {
            tracing::error!("the storage thread has exited");
        }
    }

    pub(super) fn store_secret(&self, secret: Secret) {
        self.secrets.store(secret);
    }

    /// The warning about a secret that is only in memory.
    pub(super) fn trouble(&self, node: &str) -> Option<Trouble> {
        self.secrets.failure().map(|(secret, error)| Trouble::SecretNotStored {
            node: node.into(),
            secret,
            error,
        })
    }

    /// Stops the storage thread, and folds the commit log into the snapshot. A failure loses nothing, but matters
    /// before a downgrade.
    pub(super) async fn checkpoint(self, directory: PathBuf) {
        let Disk { storage, mut reports, secrets, .. } = self;
        drop((storage, secrets));
        let work = async {
            while reports.recv().await.is_some() {}
            let written =
                tokio::task::spawn_blocking(move || storage::checkpoint(&directory)).await;
            written.map_err(|e| e.to_string())?.map_err(|e| e.to_string())
        };
        let late =
            |_| Err(format!("the disk did not respond within {} s", CHECKPOINT_TIMEOUT.as_secs()));
        if let Err(why) = tokio::time::timeout(CHECKPOINT_TIMEOUT, work).await.unwrap_or_else(late)
        {
            tracing::warn!(
                "the final snapshot was not written: {why}. The commit log has every commit; before a downgrade, \
                 start and stop this daemon once more"
            );
        }
    }
}
