//! Keeps the controller's record of fence devices that have failed to fence, so that it outlasts a reboot.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crm_text::atomic::{self, Survives};
use crmd_core::controller::FailedFencings;
use tokio::sync::watch;

const FILE: &str = "failed-fencings.json";

/// Writes the newest record in the background. A slow disk never blocks the main loop.
pub struct FailedFencingsFile(watch::Sender<FailedFencings>);

impl FailedFencingsFile {
    /// The record in the state directory. If it cannot be read, that is logged, and the record is empty.
    pub fn load(state: &Path) -> FailedFencings {
        let path = state.join(FILE);
        read(&path).unwrap_or_else(|error| {
            tracing::warn!(
                "cannot read {}: {error}. A fence device may have failed to fence a node; test the devices with \
                 'crm cluster fence-test --for-real'",
                path.display()
            );
            FailedFencings::default()
        })
    }

    /// Starts the task that writes into the state directory.
    pub fn start(state: &Path) -> FailedFencingsFile {
        let (sender, records) = watch::channel(FailedFencings::default());
        tokio::spawn(write_changes(state.join(FILE), records));
        FailedFencingsFile(sender)
    }

    pub(super) fn store(&self, record: FailedFencings) {
        self.0.send_replace(record);
    }
}

async fn write_changes(path: PathBuf, mut records: watch::Receiver<FailedFencings>) {
    while records.changed().await.is_ok() {
        let record = records.borrow_and_update().clone();
        let target = path.clone();

        let written = tokio::task::spawn_blocking(move || write(&target, &record)).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(error.into())) {
            tracing::warn!(
                "cannot write {}: {error}. The next daemon will not know which fence devices have failed to fence",
                path.display()
            );
        }
    }
}

fn read(path: &Path) -> io::Result<FailedFencings> {
    match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(FailedFencings::default()),
        content => Ok(serde_json::from_slice(&content?)?),
    }
}

fn write(path: &Path, record: &FailedFencings) -> io::Result<()> {
    atomic::write(path, &serde_json::to_vec(record)?, 0o600, Survives::PowerLoss, |_| Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_next_daemon_loads_the_last_record() {
        let state = tempfile::tempdir().unwrap();
        assert_eq!(FailedFencingsFile::load(state.path()), FailedFencings::default());

        let record: FailedFencings = serde_json::from_str(r#"{"2":{"ipmi":"0badcafe"}}"#).unwrap();
        let (sender, records) = watch::channel(FailedFencings::default());
        FailedFencingsFile(sender).store(record.clone());
        write_changes(state.path().join(FILE), records).await;

        assert_eq!(FailedFencingsFile::load(state.path()), record);
    }
}
