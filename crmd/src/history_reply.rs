//! Replies to a member's request for a part of this node's history.

use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use crm_api::history_query::{Logs, PIECE, Part, Period};
use crm_messaging::config::ClusterConf;
use serde::Serialize;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use crate::clock;
use crate::journal::Archive;

/// The most bytes of the daemon's log.
const MAX_LOG: usize = 1 << 20;
/// How long all calls of `journalctl` may take. The member that asks waits a little longer.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Where this node's history is.
#[derive(Clone, Debug)]
pub struct HistorySource {
    /// The name of this node.
    pub node: String,
    /// Its events and transition inputs.
    pub archive: Archive,
    /// The path of cluster.conf, which may name a logfile.
    pub config: PathBuf,
    /// The runtime directory.
    pub run: PathBuf,
}

impl HistorySource {
    /// The reply to a [`Part`].
    ///
    /// # Errors
    /// Why there is none, in words.
    pub async fn reply(self, part: Part) -> Result<Vec<u8>, String> {
        let (now_ms, node, archive) = (clock::wall_ms(), self.node.clone(), self.archive.clone());
        let work: Box<dyn FnOnce() -> Result<Vec<u8>, String> + Send> = match part {
            Part::Missed(wanted) => Box::new(move || json(&archive.missed(&node, &wanted))),
            Part::Events { period, before } => {
                Box::new(move || json(&archive.page(period.on_clock(now_ms), before)))
            }
            Part::Inputs(period) => Box::new(move || json(&archive.inputs_in(period, now_ms))),
            Part::Input { name, offset } => Box::new(move || archive.input_piece(&name, offset)),
            Part::Logs { period, units } => {
                return json(&self.logs(period.on_clock(now_ms), units).await);
            }
        };
        spawn_blocking(work).await.map_err(|e| e.to_string())?
    }

    async fn logs(self, period: Period, units: Vec<String>) -> Logs {
        let deadline = Instant::now() + JOURNAL_TIMEOUT;
        let file = spawn_blocking(move || self.logfile().map(|path| end_of(&path))).await;
        let daemon = match file.ok().flatten() {
            Some(text) => text,
            None => {
                let options = ["-t", "crmd", "-t", "crm", "--lines=10000"].map(String::from);
                let text = journal(&options, MAX_LOG, deadline).await;
                text.ok_or_else(|| "cluster.conf names no file and there is no journal".into())
            }
        };
        let mut logs = Logs { versions: versions(), daemon, units: [].into() };
        let share = PIECE / units.len().max(1);
        for unit in units {
            let mut options = vec![format!("--unit={unit}"), "--lines=5000".into()];
            let Period { from_ms, to_ms, .. } = period;
            options.extend((from_ms > 0).then(|| format!("--since=@{}", from_ms / 1000)));
            options.extend((to_ms > 0).then(|| format!("--until=@{}", to_ms.div_ceil(1000))));
            logs.units.extend(journal(&options, share, deadline).await.map(|text| (unit, text)));
        }
        logs
    }

    /// None if the daemon logs to the journal only.
    fn logfile(&self) -> Option<PathBuf> {
        let named = ClusterConf::load(&self.config).ok().and_then(|conf| conf.logging.logfile);
        // Without systemd, 'cluster start' sends the daemon's output to this file.
        let output = self.run.join("crmd.err");
        named.or((!Path::new("/run/systemd/system").is_dir() && output.exists()).then_some(output))
    }
}

fn json(reply: &impl Serialize) -> Result<Vec<u8>, String> {
    serde_json::to_vec(reply).map_err(|e| e.to_string())
}

fn versions() -> String {
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    format!("crm {}\nLinux {}\n", env!("CARGO_PKG_VERSION"), kernel.trim())
}

fn end_of(path: &Path) -> Result<String, String> {
    let read = || {
        let mut file = std::fs::File::open(path)?;
        // One byte more tells whether the first line is complete.
        let limit = MAX_LOG as u64 + 1;
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(limit)))?;
        let mut bytes = Vec::new();
        file.take(limit).read_to_end(&mut bytes)?;
        Ok(last_lines(&bytes, MAX_LOG))
    };
    read().map_err(|e: std::io::Error| format!("{}: {e}", path.display()))
}

async fn journal(options: &[String], limit: usize, deadline: Instant) -> Option<String> {
    if Instant::now() >= deadline {
        return None;
    }
    let mut command = tokio::process::Command::new("journalctl");
    command.args(["--no-pager", "--quiet"]).args(options).stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout_at(deadline, command.output()).await.ok()?.ok()?;
    Some(last_lines(&output.stdout, limit)).filter(|text| !text.is_empty())
}

/// The whole lines among the last `limit` bytes. A line that is cut could show a secret without the name that masks it.
pub(crate) fn last_lines(bytes: &[u8], limit: usize) -> String {
    let rest = match bytes.len().checked_sub(limit + 1) {
        Some(start) => bytes[start..].splitn(2, |byte| *byte == b'\n').nth(1).unwrap_or_default(),
        None => bytes,
    };
    String::from_utf8_lossy(rest).into_owned()
}

#[cfg(test)]
mod tests {
    use super::last_lines;

    #[test]
    fn a_log_is_cut_between_lines() {
        let log = b"password=hush\nnext\n";
        assert_eq!(last_lines(log, 19), "password=hush\nnext\n");
        assert_eq!(last_lines(log, 10), "next\n");
        assert_eq!(last_lines(log, 5), "next\n");
        assert_eq!(last_lines(log, 4), "");
    }
}
