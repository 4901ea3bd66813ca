//! Runs the programs that make a copy, as the server's user. Their messages go to the worker's log.
//!
//! The *worker* is the [background process](super::worker) of a reseed, whose standard error is its log. A caller
//! builds a command with [`Tool::command`], which removes the agent's passwords from the environment, then starts it
//! with [`Tool::spawn`], and collects the result with [`Tool::finish`].

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::thread::JoinHandle;

use super::{Explain as _, failure};
use crate::declare::Failure;
use crate::mysql::client::SECRETS;
use crate::mysql::disclosure::excerpt;
use crate::mysql::server::Server;

/// A running program. It is killed when this is dropped.
pub struct Tool {
    /// Its process.
    pub child: Child,
    name: String,
    /// The thread that runs [`forward_messages`].
    messages: Option<JoinHandle<String>>,
}

impl Tool {
    /// A command for [`Tool::spawn`].
    pub fn command(server: &Server<'_>, program: &Path) -> Result<Command, Failure> {
        let (uid, gid) = server.validate()?;
        let mut command = Command::new(program);
        command.uid(uid.as_raw()).gid(gid.as_raw()).stdin(Stdio::null()).stderr(Stdio::piped());
        for name in SECRETS {
            command.env_remove(name);
        }
        Ok(command)
    }

    /// Starts the program.
    pub fn spawn(command: &mut Command) -> Result<Self, Failure> {
        let name = command.get_program().to_string_lossy().into_owned();
        let mut child = command.spawn().explain(&format!("cannot run {name}"))?;
        let messages =
            child.stderr.take().map(|stderr| std::thread::spawn(move || forward_messages(stderr)));
        Ok(Self { child, name, messages })
    }

    /// Waits for the program to exit, and fails unless it has succeeded.
    pub fn finish(mut self) -> Result<(), Failure> {
        let status = self.child.wait().explain(&self.name)?;
        let message =
            self.messages.take().and_then(|thread| thread.join().ok()).unwrap_or_default();

        if status.success() {
            Ok(())
        } else {
            Err(failure(format!("{} failed ({status}): {message}", self.name)))
        }
    }
}

/// Copies a program's messages to the worker's log. Returns the line that best explains a failure: the first error, or
/// else the last line.
fn forward_messages(stderr: ChildStderr) -> String {
    let mut explanation = String::new();

    for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        let _ = writeln!(io::stderr(), "{line}");

        if !explanation.contains("ERROR") && !line.trim().is_empty() {
            explanation = excerpt(&line);
        }
    }
    explanation
}

impl Drop for Tool {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
