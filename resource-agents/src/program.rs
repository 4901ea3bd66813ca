//! Commands that an administrator has configured: checks and notification scripts.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use crm_lvs::keepalived::shell_words;
use nix::unistd::{Group, User, geteuid};

use crate::declare::{Code, Context, Failure};

/// A command line and the account that runs it.
#[derive(Clone, Debug)]
pub struct Program {
    words: Vec<String>,
    account: Option<(u32, u32)>,
}

impl Program {
    /// Reads the command in a parameter, if it is set. The parameter `user` names the account.
    pub fn read(context: &Context, parameter: &str) -> Result<Option<Self>, Failure> {
        let Some(text) = context.text(parameter) else { return Ok(None) };
        let words = shell_words(text).filter(|words| !words.is_empty()).ok_or_else(|| {
            Failure::new(Code::NotConfigured, format!("\"{parameter}\" has an unclosed quote"))
        })?;
        Ok(Some(Self { words, account: context.text("user").map(account).transpose()? }))
    }

    /// The name of the executable.
    pub fn name(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }

    /// Starts it in a new process group, with more arguments. Without `output` it writes where this process does.
    pub fn spawn(&self, more: &[String], output: Option<&OwnedFd>) -> io::Result<Child> {
        let spawn = |mut command: Command| {
            command.args(self.words.iter().skip(1)).args(more);
            command.stdin(Stdio::null()).process_group(0);
            // The parameters may hold a password.
            for (name, _) in std::env::vars_os() {
                if name.as_encoded_bytes().starts_with(b"OCF_") {
                    command.env_remove(name);
                }
            }
            if let Some(output) = output {
                command.stdout(output.try_clone()?).stderr(output.try_clone()?);
            }
            if let Some((uid, gid)) = self.account.filter(|ids| *ids != (geteuid().as_raw(), 0)) {
                command.uid(uid).gid(gid);
            }
            command.spawn()
        };
        match spawn(Command::new(self.name())) {
            // A script without a "#!" line.
            Err(error) if error.raw_os_error() == Some(nix::libc::ENOEXEC) => {
                let mut shell = Command::new("/bin/sh");
                shell.arg(self.name());
                spawn(shell)
            }
            result => result,
        }
    }
}

/// The IDs for `USER` or `USER:GROUP`.
fn account(text: &str) -> Result<(u32, u32), Failure> {
    let missing = |kind, name| Failure::new(Code::Args, format!("there is no {kind} \"{name}\""));
    let (user, group) = text.split_once(':').map_or((text, None), |(u, g)| (u, Some(g)));
    let found = User::from_name(user).ok().flatten().ok_or_else(|| missing("user", user))?;
    let gid = match group {
        Some(name) => {
            Group::from_name(name).ok().flatten().ok_or_else(|| missing("group", name))?.gid
        }
        None => found.gid,
    };
    Ok((found.uid.as_raw(), gid.as_raw()))
}
