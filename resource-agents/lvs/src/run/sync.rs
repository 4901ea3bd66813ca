//! Shares the kernel's connection sync daemons among the directors of a host.
//!
//! The kernel has at most one sending and one receiving daemon, which carry the connections of all services. Each
//! director records the one that it needs in a file, its claim. A daemon runs until its last claim is withdrawn.
//!
//! There is no lock, which a hanging director could hold during a failover. Instead, a director writes its claim
//! before it looks at the kernel, and reads the claims again after it has stopped a daemon.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::Balancer;
use crate::kernel::{SyncDaemon, SyncRole};

const EXTENSION: &str = "sync";

/// Why the daemon that a director needs is not running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SyncProblem {
    /// Another director of this host uses the daemon with these settings.
    Conflict(SyncDaemon),
    /// The kernel or the file system has returned this error.
    Failed(String),
}

impl std::fmt::Display for SyncProblem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Conflict(SyncDaemon { interface, id, .. }) => write!(
                f,
                "another director uses the kernel's sync daemon with sync_interface={interface} sync_id={id}"
            ),
            Self::Failed(error) => {
                write!(f, "the kernel's sync daemon cannot be set up on {error}")
            }
        }
    }
}

/// One director's claim on a daemon.
pub struct Claim {
    directory: PathBuf,
    file: PathBuf,
}

impl Claim {
    pub fn of(directory: &Path, director: &str) -> Self {
        Self {
            directory: directory.into(),
            file: directory.join(format!("{director}.{EXTENSION}")),
        }
    }

    pub fn exists(&self) -> bool {
        self.file.exists()
    }

    /// Claims this daemon in place of any other, and starts it if it is missing.
    pub fn hold(&self, kernel: &mut impl Balancer, wanted: &SyncDaemon) -> Result<(), SyncProblem> {
        // Even with a full file system, the daemon has to run.
        let recorded = self.record(kernel, wanted);
        let running = self.start(kernel, wanted);

        match recorded.and(running) {
            Ok(daemon) if daemon == *wanted => Ok(()),
            Ok(daemon) => Err(SyncProblem::Conflict(daemon)),
            Err(error) => Err(SyncProblem::Failed(format!("{}: {error}", wanted.interface))),
        }
    }

    /// Withdraws the claim, and stops its daemon unless another director needs it.
    pub fn release(&self, kernel: &mut impl Balancer) -> io::Result<()> {
        let Some(held) = read(&self.file)? else { return Ok(()) };
        std::fs::remove_file(&self.file)?;
        if self.all()?.contains(&held) || !kernel.sync_daemons()?.contains(&held) {
            return Ok(());
        }

        kernel.stop_sync(held.role)?;
        if let Some(successor) = self.all()?.iter().find(|claim| claim.role == held.role) {
            // If this fails, its own director tries again and reports the error.
            let _ = kernel.start_sync(successor);
        }
        Ok(())
    }

    fn record(&self, kernel: &mut impl Balancer, wanted: &SyncDaemon) -> io::Result<()> {
        if read(&self.file)?.as_ref() == Some(wanted) {
            return Ok(());
        }

        self.release(kernel)?;
        crm_text::atomic::replace_state(&self.file, &serde_json::to_string(wanted)?)
    }

    /// Returns the daemon that has the role afterwards. One with other settings is replaced unless it is claimed.
    fn start(&self, kernel: &mut impl Balancer, wanted: &SyncDaemon) -> io::Result<SyncDaemon> {
        if let Some(daemon) = running(kernel, wanted.role)? {
            if daemon == *wanted || self.all()?.contains(&daemon) {
                return Ok(daemon);
            }
            kernel.stop_sync(wanted.role)?;
        }

        // The start also fails if another director has been faster.
        let started = kernel.start_sync(wanted);
        match running(kernel, wanted.role)? {
            Some(daemon) => Ok(daemon),
            None => started.and(Err(io::Error::other("it was stopped again"))),
        }
    }

    /// The claims of all directors of this host.
    fn all(&self) -> io::Result<Vec<SyncDaemon>> {
        let mut claims = Vec::new();
        for entry in std::fs::read_dir(&self.directory)? {
            let file = entry?.path();
            if file.extension().is_some_and(|extension| extension == EXTENSION) {
                claims.extend(read(&file)?);
            }
        }
        Ok(claims)
    }
}

/// A damaged file claims nothing until its director has rewritten it.
fn read(file: &Path) -> io::Result<Option<SyncDaemon>> {
    match std::fs::read(file) {
        Ok(content) => Ok(serde_json::from_slice(&content).ok()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn running(kernel: &mut impl Balancer, role: SyncRole) -> io::Result<Option<SyncDaemon>> {
    Ok(kernel.sync_daemons()?.into_iter().find(|daemon| daemon.role == role))
}
