//! Runs other programs, with bounded time and output.

use std::path::Path;
use std::time::Duration;

use crm_lrm::process::{self, Command, Finished, Limits};

pub fn block_on<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work))
}

pub fn run(
    program: &Path,
    arguments: &[&str],
    input: &str,
    timeout: Duration,
) -> std::io::Result<Finished> {
    run_with(&[], program, arguments, input, timeout)
}

/// The same with further environment variables.
pub fn run_with(
    variables: &[(String, String)],
    program: &Path,
    arguments: &[&str],
    input: &str,
    timeout: Duration,
) -> std::io::Result<Finished> {
    let further = variables.iter().map(|(name, value)| (name.into(), value.into()));
    let command = Command {
        program: program.into(),
        args: arguments.iter().map(Into::into).collect(),
        env: std::env::vars_os().chain(further).collect(),
        stdin: input.into(),
        ..Command::default()
    };
    block_on(process::run_unattended(
        &command,
        &Limits { timeout, kill_grace: Duration::from_secs(1), note: None },
    ))
}
