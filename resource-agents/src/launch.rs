//! Starts a long-running program so that a stop can always find it.
//!
//! A server writes its pid file late, and a start can be killed at any moment. The program therefore runs only
//! after its process group has been recorded: until then a shell waits in its place, and exits if the agent dies.

use std::ffi::OsStr;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Output, Stdio};

use crate::declare::{Code, Context, Failure};
use crate::process;
use crate::state::StateFile;

/// The record of a launched process group.
pub struct Launch(StateFile);

impl Launch {
    /// The record with this name, which must be unique on the node.
    pub fn new(context: &Context, name: &str) -> Self {
        Self(StateFile::in_place(context, &format!("{name}.launch")))
    }

    /// A command for [`Launch::spawn`]. The caller adds arguments, environment and output.
    pub fn command(program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", r#"read -r go && exec "$0" "$@" < /dev/null"#]).arg(program);
        command.stdin(Stdio::piped()).process_group(0);
        command
    }

    /// Records the new process group, then lets the program run.
    pub fn spawn(&self, command: &mut Command) -> Result<Child, Failure> {
        let failed = |error| Failure::new(Code::Error, format!("cannot start a process: {error}"));
        let mut child = command.spawn().map_err(failed)?;
        let pid = i32::try_from(child.id()).unwrap_or_default();
        let started = process::stat(pid).map_or(0, |stat| stat.started);
        self.0.write(&format!("{pid} {started}\n"))?;
        if let Some(mut gate) = child.stdin.take() {
            gate.write_all(b"\n").map_err(failed)?;
        }
        Ok(child)
    }

    /// The same for a program that runs to completion.
    pub fn output(&self, command: &mut Command) -> Result<Output, Failure> {
        let output = self.spawn(command)?.wait_with_output();
        let output = output.map_err(|error| Failure::new(Code::Error, error))?;
        self.forget().map(|()| output)
    }

    /// The recorded process, and when it started.
    fn leader(&self) -> Result<Option<(i32, u64)>, Failure> {
        let text = self.0.read()?.unwrap_or_default();
        let parse = |(pid, started): (&str, &str)| Some((pid.parse().ok()?, started.parse().ok()?));
        Ok(text.trim().split_once(' ').and_then(parse))
    }

    /// Whether the launched program itself still runs.
    pub fn is_running(&self) -> Result<bool, Failure> {
        let runs =
            |(pid, started)| process::stat(pid).is_some_and(|s| s.runs && s.started == started);
        Ok(self.leader()?.is_some_and(runs))
    }

    /// The running members of the recorded process group.
    pub fn processes(&self) -> Result<Vec<i32>, Failure> {
        let Some((group, started)) = self.leader()? else { return Ok(Vec::new()) };
        let is_reused = process::stat(group).is_some_and(|leader| leader.started != started);
        if is_reused || group <= 1 {
            return Ok(Vec::new());
        }
        let is_member = |pid: &i32| process::stat(*pid).is_some_and(|s| s.runs && s.group == group);
        Ok(process::all().filter(is_member).collect())
    }

    /// Deletes the record once the processes have exited.
    pub fn forget(&self) -> Result<(), Failure> {
        self.0.remove()
    }
}
