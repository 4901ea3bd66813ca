//! Keeps the controller's record of the fence devices, so that it outlasts a reboot.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crm_text::atomic::{self, Survives};
use crmd_core::controller::FenceState;
use tokio::sync::watch;

const FILE: &str = "fence-devices.json";

/// Writes the newest record in the background. A slow disk never blocks the main loop.
pub struct FenceStateFile(watch::Sender<FenceState>);

impl FenceStateFile {
    /// The record in the state directory. If it cannot be read, that is logged, and the record is empty.
    pub fn load(state: &Path) -> FenceState {
        let path = state.join(FILE);
        read(&path).unwrap_or_else(|error| {
            tracing::warn!(
                "cannot read {}: {error}. The fence devices count as untested; test them with \
                 'crm cluster fence-test --for-real'",
                path.display()
            );
            FenceState::default()
        })
    }

    /// Starts the task that writes into the state directory.
    pub fn start(state: &Path) -> FenceStateFile {
        let (sender, records) = watch::channel(FenceState::default());
        tokio::spawn(write_changes(state.join(FILE), records));
        FenceStateFile(sender)
    }

    pub(super) fn store(&self, record: FenceState) {
        self.0.send_replace(record);
    }
}

async fn write_changes(path: PathBuf, mut records: watch::Receiver<FenceState>) {
    while records.changed().await.is_ok() {
        let record = records.borrow_and_update().clone();
        let target = path.clone();

        let written = tokio::task::spawn_blocking(move || write(&target, &record)).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(error.into())) {
            tracing::warn!(
                "cannot write {}: {error}. The next daemon will not know which fence devices are proved, or which node to \
                 power on again",
                path.display()
            );
        }
    }
}

fn read(path: &Path) -> io::Result<FenceState> {
    match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(FenceState::default()),
        content => Ok(serde_json::from_slice(&content?)?),
    }
}

fn write(path: &Path, record: &FenceState) -> io::Result<()> {
    atomic::write(path, &serde_json::to_vec(record)?, 0o600, Survives::PowerLoss, |_| Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{
        "proofs": {
            "0badcafe0badcafe": {"version": 2, "state": "disproved", "claim": null},
            "0123456789abcdef": {"version": 3, "state": "proved", "claim": {"node": 2, "boot": "b", "is_binding": true}}
        },
        "power_on": [{"target": "n2", "device": "ipmi"}],
        "machines": {"2": "4c4c4544-0042-3510-8054-b4c04f384d32"},
        "refusals": {"00000000000000aa": "called-off", "00000000000000bb": "new-machine"}
    }"#;

    #[tokio::test]
    async fn the_next_daemon_loads_the_last_record() {
        let state = tempfile::tempdir().unwrap();
        assert_eq!(FenceStateFile::load(state.path()), FenceState::default());

        let record: FenceState = serde_json::from_str(STORED).unwrap();
        let (sender, records) = watch::channel(FenceState::default());
        FenceStateFile(sender).store(record.clone());
        write_changes(state.path().join(FILE), records).await;

        assert_eq!(FenceStateFile::load(state.path()), record);
    }
}
