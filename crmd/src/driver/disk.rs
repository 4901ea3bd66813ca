//! The main loop's connection to the threads that write the CIB and the secrets. A slow disk never blocks the loop.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Sender, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use crm_lrm::secrets::Secret;
use crmd_core::controller::Durable;
use crmd_core::controller::replica::Replica;
use crmd_core::storage::{self, Job};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// How long the final checkpoint may delay the exit.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);
/// Secrets that may wait for the disk.
const MAX_SECRETS: usize = 4096;

/// See the module's description.
pub struct Disk {
    storage: Sender<Vec<Job>>,
    reports: UnboundedReceiver<Result<Durable, String>>,
    /// The channel allocates all its slots at once, so they hold pointers.
    secrets: SyncSender<Box<Secret>>,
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
        let report = move |result| drop(reporter.send(result));
        let storage = storage::start(cib_directory.to_owned(), report)
            .map_err(|e| format!("cannot write to {}: {e}", cib_directory.display()))?;
        let secrets = start_secret_writer(secrets_directory)
            .map_err(|e| format!("cannot start the thread that stores secrets: {e}"))?;
        Ok(Disk { storage, reports, secrets, jobs: Vec::new(), replica: None })
    }

    /// The next report of what is durable, or of a failed write. Cancel-safe.
    pub(super) async fn next_report(&mut self) -> Option<Result<Durable, String>> {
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
        if let Err(TrySendError::Full(secret) | TrySendError::Disconnected(secret)) =
            self.secrets.try_send(Box::new(secret))
        {
            log_unsaved(&secret, "the disk does not respond");
        }
    }

    /// Stops the storage thread, and folds the commit log into the snapshot. A failure loses nothing, but matters
    /// before a downgrade.
    pub(super) async fn checkpoint(self, directory: PathBuf) {
        let Disk { storage, mut reports, .. } = self;
        drop(storage);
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

/// Starts the thread that writes secrets, in order.
fn start_secret_writer(directory: PathBuf) -> io::Result<SyncSender<Box<Secret>>> {
    let (sender, secrets) = sync_channel::<Box<Secret>>(MAX_SECRETS);
    std::thread::Builder::new().name("secrets".into()).spawn(move || {
        for secret in secrets {
            if let Err(error) = crm_lrm::secrets::keep(&directory, &secret) {
                log_unsaved(&secret, &error.to_string());
            }
        }
    })?;
    Ok(sender)
}

fn log_unsaved(Secret { resource, parameter, .. }: &Secret, why: &str) {
    tracing::error!("cannot store the secret {parameter} of {resource}: {why}");
}
