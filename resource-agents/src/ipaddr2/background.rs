//! Starts the processes that continue the agent's work after an action has returned.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use crate::declare::Context;

/// The name under which the agent is declared and called.
pub const AGENT_NAME: &str = "IPaddr2";

/// Runs an action of this agent in a process that outlives this one.
pub fn spawn(context: &Context, action: &str) -> io::Result<()> {
    Command::new("/proc/self/exe")
        .args(["agent", crate::PROVIDER, AGENT_NAME, action])
        .env_clear()
        .envs(context.environment())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .map(drop)
}
