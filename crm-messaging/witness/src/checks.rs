//! The heuristics of a quorum device: commands that all have to succeed in time.

use std::future::{Future, pending};
use std::pin::Pin;
use std::process::Stdio;
use std::time::{Duration, Instant};

use crm_messaging::config::HeuristicsConf;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::time::sleep_until;

/// Ends a command with everything that it has started, whatever becomes of the one who waits.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Without a number it has ended and was waited for.
        if let Some(id) = self.0.id().and_then(|id| i32::try_from(id).ok()) {
            let _ = killpg(Pid::from_raw(id), Signal::SIGKILL);
        }
    }
}

/// Runs the commands at the same time. `false`: one of them has failed, or was not ready in time.
async fn pass(commands: &[(String, Vec<String>)], time: Duration) -> bool {
    let mut running = Vec::new();
    for (name, words) in commands {
        let Some((program, arguments)) = words.split_first() else { continue };
        let mut command = Command::new(program);
        command.args(arguments).process_group(0).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        match command.spawn() {
            Ok(child) => running.push((name, Running(child))),
            Err(error) => {
                tracing::warn!("quorum device heuristic {name} cannot run: {error}");
                return false;
            }
        }
    }
    let all = async {
        for (name, Running(child)) in &mut running {
            let ended = child.wait().await;
            if !ended.is_ok_and(|status| status.success()) {
                tracing::info!("quorum device heuristic {name} failed");
                return false;
            }
        }
        true
    };
    tokio::time::timeout(time, all).await.unwrap_or(false)
}

/// The heuristics while a device is followed.
pub(crate) struct Checks<'a> {
    conf: Option<&'a HeuristicsConf>,
    running: Option<Pin<Box<dyn Future<Output = bool> + Send + 'a>>>,
    /// When they run again by themselves.
    at: Option<Instant>,
}

impl<'a> Checks<'a> {
    /// They run when something happens, or regularly.
    pub(crate) fn new(conf: Option<&'a HeuristicsConf>) -> Checks<'a> {
        let mut checks = Checks { conf, running: None, at: None };
        checks.plan();
        checks
    }

    fn plan(&mut self) {
        let interval = self.conf.and_then(|conf| conf.interval);
        self.at = interval.map(|interval| Instant::now() + interval);
    }

    /// `urgent`: the vote depends on the result.
    pub(crate) fn begin(&mut self, urgent: bool) {
        self.plan();
        self.running = self.conf.map(|conf| {
            let time = if urgent { conf.sync_timeout } else { conf.timeout };
            Box::pin(pass(&conf.commands, time)) as Pin<Box<_>>
        });
    }

    /// The next result. Nothing is lost if this is cancelled.
    pub(crate) async fn next(&mut self) -> bool {
        if self.running.is_none() {
            match self.at {
                Some(at) => sleep_until(at.into()).await,
                None => pending().await,
            }
            self.begin(false);
        }
        let passed = match &mut self.running {
            Some(running) => running.await,
            None => pending().await,
        };
        self.running = None;
        passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(all: &[&[&str]]) -> Vec<(String, Vec<String>)> {
        let words = |words: &&[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        all.iter().map(|command| (command[0].to_owned(), words(command))).collect()
    }

    #[tokio::test]
    async fn all_must_succeed_in_time() {
        let minute = Duration::from_secs(60);
        assert!(pass(&commands(&[&["/bin/true"], &["/bin/sh", "-c", "exit 0"]]), minute).await);
        assert!(!pass(&commands(&[&["/bin/true"], &["/bin/sh", "-c", "exit 3"]]), minute).await);
        assert!(!pass(&commands(&[&["/nowhere/at/all"]]), minute).await);
        let endless = commands(&[&["/bin/sh", "-c", "while :; do sleep 60; done"]]);
        assert!(!pass(&endless, Duration::from_millis(20)).await);
    }
}
