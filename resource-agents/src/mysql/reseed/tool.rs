//! Runs the programs that make a copy, as the server's user. Their messages go to the worker's log.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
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
    /// Returns the line that best explains a failure.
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

    /// Starts it.
    pub fn spawn(command: &mut Command) -> Result<Self, Failure> {
        let name = command.get_program().to_string_lossy().into_owned();
        let mut child = command.spawn().explain(&format!("cannot run {name}"))?;
        let messages = child.stderr.take().map(|output| {
            std::thread::spawn(move || {
                let mut telling = String::new();
                for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
                    let line = String::from_utf8_lossy(&line);
                    let _ = writeln!(io::stderr(), "{line}");
                    // The first error, or else the last line.
                    if !telling.contains("ERROR") && !line.trim().is_empty() {
                        telling = excerpt(&line);
                    }
                }
                telling
            })
        });
        Ok(Self { child, name, messages })
    }

    /// Waits for its success.
    pub fn finish(mut self) -> Result<(), Failure> {
        let status = self.child.wait().explain(&self.name)?;
        let message = self.messages.take().and_then(|it| it.join().ok()).unwrap_or_default();
        if status.success() {
            Ok(())
        } else {
            Err(failure(format!("{} failed ({status}): {message}", self.name)))
        }
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
