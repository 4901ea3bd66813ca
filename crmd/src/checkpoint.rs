//! The last write of a daemon that stops cleanly: the commit log is folded into the snapshot.

use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::time::Duration;

use crmd_core::controller::Durable;
use crmd_core::storage::{self, Job};
use tokio::sync::mpsc::UnboundedReceiver;

/// How long a disk may delay the exit.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Stops the storage thread and writes the checkpoint. A failure loses nothing, but matters before a downgrade.
pub async fn write(
    directory: PathBuf,
    jobs: Sender<Vec<Job>>,
    mut reports: UnboundedReceiver<Result<Durable, String>>,
) {
    drop(jobs);
    let work = async {
        while reports.recv().await.is_some() {}
        let written = tokio::task::spawn_blocking(move || storage::checkpoint(&directory)).await;
        written.map_err(|e| e.to_string())?.map_err(|e| e.to_string())
    };
    let late = |_| Err(format!("the disk did not respond within {} s", TIMEOUT.as_secs()));
    if let Err(why) = tokio::time::timeout(TIMEOUT, work).await.unwrap_or_else(late) {
        tracing::warn!(
            "the final snapshot was not written: {why}. The commit log has every commit; before a downgrade, \
             start and stop this daemon once more"
        );
    }
}
