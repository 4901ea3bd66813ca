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
    /// The claim of the director with this name, whether or not its file exists.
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
        let Some(held) = read_claim(&self.file)? else { return Ok(()) };
        std::fs::remove_file(&self.file)?;

        if self.all_claims()?.contains(&held) || !kernel.sync_daemons()?.contains(&held) {
            return Ok(());
        }

        kernel.stop_sync(held.role)?;
        if let Some(successor) = self.all_claims()?.iter().find(|claim| claim.role == held.role) {
            // If this fails, the director that claims the successor tries again and reports the error.
            let _ = kernel.start_sync(successor);
        }
        Ok(())
    }

    /// Writes the claim, after releasing a claim on another daemon.
    fn record(&self, kernel: &mut impl Balancer, wanted: &SyncDaemon) -> io::Result<()> {
        if read_claim(&self.file)?.as_ref() == Some(wanted) {
            return Ok(());
        }

        self.release(kernel)?;
        crm_text::atomic::replace_state(&self.file, &serde_json::to_string(wanted)?)
    }

    /// Starts the daemon if necessary, and returns the one that then runs in its role. A running daemon with other
    /// settings is replaced, unless a director claims it.
    fn start(&self, kernel: &mut impl Balancer, wanted: &SyncDaemon) -> io::Result<SyncDaemon> {
        if let Some(daemon) = running_daemon(kernel, wanted.role)? {
            if daemon == *wanted || self.all_claims()?.contains(&daemon) {
                return Ok(daemon);
            }
            kernel.stop_sync(wanted.role)?;
        }

        // The start also fails if another director has been faster.
        let started = kernel.start_sync(wanted);
        match running_daemon(kernel, wanted.role)? {
            Some(daemon) => Ok(daemon),
            None => {
                started?;
                Err(io::Error::other("it was stopped again"))
            }
        }
    }

    /// The claims of all directors of this host.
    fn all_claims(&self) -> io::Result<Vec<SyncDaemon>> {
        let mut claims = Vec::new();
        for entry in std::fs::read_dir(&self.directory)? {
            let file = entry?.path();
            if file.extension().is_some_and(|extension| extension == EXTENSION) {
                let Some(claim) = read_claim(&file)? else { continue };
                claims.push(claim);
            }
        }
        Ok(claims)
    }
}

/// The daemon that a file claims. A damaged file claims nothing until its director has rewritten it.
fn read_claim(file: &Path) -> io::Result<Option<SyncDaemon>> {
    match std::fs::read(file) {
        Ok(content) => Ok(serde_json::from_slice(&content).ok()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// The kernel's daemon with this role, if one runs.
fn running_daemon(kernel: &mut impl Balancer, role: SyncRole) -> io::Result<Option<SyncDaemon>> {
    Ok(kernel.sync_daemons()?.into_iter().find(|daemon| daemon.role == role))
}
