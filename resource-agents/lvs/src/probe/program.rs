//! A program of the administrator that knows better.

use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::{Child, Command};

/// A program with its arguments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Program {
    /// Its path, then its arguments. No shell reads them.
    pub words: Vec<String>,
    /// The account that runs it, instead of the director's.
    pub user: Option<Account>,
    /// With keepalived's `misc_dynamic`, the configured weight of the server: an exit status from 2 to
    /// 255 then passes, and replaces that weight with the status minus 2.
    pub dynamic: Option<u32>,
}

/// A user with a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The name of the user.
    pub name: String,
    /// The user ID.
    pub uid: u32,
    /// The group ID. There are no supplementary groups.
    pub gid: u32,
}

impl Program {
    /// A program that runs as the director's user.
    pub fn new(words: Vec<String>) -> Self {
        Self { words, ..Self::default() }
    }

    fn spawn(&self, mut command: Command, arguments: &[String]) -> std::io::Result<Child> {
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        if let Some(account) = &self.user {
            command.uid(account.uid).gid(account.gid);
        }
        command.process_group(0).kill_on_drop(true).spawn()
    }

    /// Runs it, and returns the change of the server's weight. Exit status 0 passes. At the timeout its
    /// process group is killed.
    pub async fn ask(&self, timeout: Duration) -> Result<i64, String> {
        let (program, arguments) = self.words.split_first().ok_or("no program is named")?;
        let child = match self.spawn(Command::new(program), arguments) {
            // A script without "#!".
            Err(error) if error.raw_os_error() == Some(nix::libc::ENOEXEC) => {
                self.spawn(Command::new("/bin/sh"), &self.words)
            }
            other => other,
        };
        let mut child = child.map_err(|error| format!("{program}: {error}"))?;
        let group = child.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw);
        let Ok(status) = tokio::time::timeout(timeout, child.wait()).await else {
            // Not reaped yet: the number is still that of this group.
            if let Some(group) = group {
                let _ = killpg(group, Signal::SIGKILL);
            }
            return Err(format!("{program} did not end within {timeout:?}"));
        };
        let status = status.map_err(|error| format!("{program}: {error}"))?;
        match (status.code(), self.dynamic) {
            (Some(0), _) => Ok(0),
            (Some(code @ 2..), Some(weight)) => Ok(i64::from(code) - 2 - i64::from(weight)),
            (Some(code), _) => Err(format!("{program} exited with status {code}")),
            (None, _) => {
                Err(format!("{program} was killed by signal {}", status.signal().unwrap_or(0)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(words: &[&str]) -> Program {
        Program::new(words.iter().map(|word| (*word).to_owned()).collect())
    }

    #[tokio::test]
    async fn the_exit_status_decides() {
        let minute = Duration::from_secs(60);
        assert_eq!(program(&["/bin/true"]).ask(minute).await, Ok(0));
        let dynamic = Program { dynamic: Some(1), ..program(&["/bin/sh", "-c", "exit 12"]) };
        assert_eq!(dynamic.ask(minute).await, Ok(9));
        let no = program(&["/bin/sh", "-c", "exit 3"]).ask(minute).await;
        assert_eq!(no, Err("/bin/sh exited with status 3".to_owned()));
        assert!(program(&["/no/such"]).ask(minute).await.unwrap_err().starts_with("/no/such: "));
        let late = program(&["/bin/sleep", "60"]).ask(Duration::from_millis(50)).await;
        assert_eq!(late, Err("/bin/sleep did not end within 50ms".to_owned()));
    }
}
