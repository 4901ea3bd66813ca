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

/// Passes writes to the storage thread and the secrets thread, and receives their reports.
pub struct Disk {
    /// Sends the writes of one step to the storage thread.
    storage: Sender<Vec<Job>>,
    /// The reports of both threads.
    reports: UnboundedReceiver<Input>,
    secrets: Writer,
    /// The writes of the current step.
    jobs: Vec<Job>,
    /// The one copy of the replica that those writes share. `None` while no write is queued.
    replica: Option<Arc<Replica>>,
}

impl Disk {
    /// Starts both threads.
    ///
    /// # Errors
    /// The CIB directory is not writable, or a thread cannot be created.
    pub fn start(cib_directory: &Path, secrets_directory: PathBuf) -> Result<Disk, String> {
        // Sending a report fails only while the daemon exits, so that error is ignored.
        let (storage_reporter, reports) = unbounded_channel();
        let secrets_reporter = storage_reporter.clone();

        let storage = storage::start(cib_directory.to_owned(), move |result| {
            let _ = storage_reporter.send(Input::Stored(result));
        })
        .map_err(|error| format!("cannot write to {}: {error}", cib_directory.display()))?;

        let secrets = Writer::start(secrets_directory, move |secret, error| {
            let _ = secrets_reporter.send(Input::SecretStored { secret: Box::new(secret), error });
        })
        .map_err(|error| format!("cannot start the thread that stores secrets: {error}"))?;

        Ok(Disk { storage, reports, secrets, jobs: Vec::new(), replica: None })
    }

    /// The next report of what is durable, or of a failed write. Cancel-safe.
    pub(super) async fn next_report(&mut self) -> Option<Input> {
        self.reports.recv().await
    }

    /// Queues a write for the next [`Disk::flush`]. The replica is copied only for the first write of a step.
    pub(super) fn queue(&mut self, replica: &Replica, make_job: impl FnOnce(Arc<Replica>) -> Job) {
        let copy = self.replica.get_or_insert_with(|| Arc::new(replica.clone()));
        self.jobs.push(make_job(Arc::clone(copy)));
    }

    /// The replica that the next [`Disk::flush`] stores, if there is anything to write.
    pub(super) fn pending_replica(&self) -> Option<&Arc<Replica>> {
        self.replica.as_ref()
    }

    /// Submits the queued writes.
    pub(super) fn flush(&mut self) {
        let has_writes = self.replica.take().is_some();
        if !has_writes {
            return;
        }

        let jobs = std::mem::take(&mut self.jobs);
        if self.storage.send(jobs).is_err() {
            tracing::error!("the storage thread has exited");
        }
    }

    /// Submits a secret at once, without waiting for [`Disk::flush`].
    pub(super) fn store_secret(&self, secret: Secret) {
        self.secrets.store(secret);
    }

    /// The warning about a secret that could not be written, and is therefore only in memory.
    pub(super) fn trouble(&self, node: &str) -> Option<Trouble> {
        let (secret, error) = self.secrets.failure()?;
        Some(Trouble::SecretNotStored { node: node.into(), secret, error })
    }

    /// Stops both threads, and folds the commit log into the snapshot. A failure loses nothing.
    pub(super) async fn checkpoint(self, directory: PathBuf) {
        let Disk { storage, reports, secrets, .. } = self;
        // Closing their queues makes the threads exit.
        drop(storage);
        drop(secrets);

        let work = checkpoint_after_threads_exit(reports, directory);
        let outcome = match tokio::time::timeout(CHECKPOINT_TIMEOUT, work).await {
            Ok(outcome) => outcome,
            Err(_) => {
                Err(format!("the disk did not respond within {} s", CHECKPOINT_TIMEOUT.as_secs()))
            }
        };

        if let Err(why) = outcome {
            tracing::warn!(
                "the final snapshot was not written: {why}. The commit log has every commit"
            );
        }
    }
}

async fn checkpoint_after_threads_exit(
    mut reports: UnboundedReceiver<Input>,
    directory: PathBuf,
) -> Result<(), String> {
    // The channel closes when both threads have exited.
    while reports.recv().await.is_some() {}

    let task = tokio::task::spawn_blocking(move || storage::checkpoint(&directory));
    let written = task.await.map_err(|error| error.to_string())?;
    written.map_err(|error| error.to_string())
}
