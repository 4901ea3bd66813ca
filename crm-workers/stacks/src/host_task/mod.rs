//! `crm host-task`: carries out one [`Task`] on this machine, for the daemon.

mod host;

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::process::ExitCode;

use crm_api::observation::MAX_BYTES;
use crm_api::task::Task;
use nix::fcntl::{Flock, FlockArg};
use serde_json::Value;

use crate::machine::{Result, program};
use crate::mysql_drbd::tasks::{database, drbd};

/// `EX_USAGE` of sysexits.h.
const EXIT_USAGE: u8 = 64;

/// Reads the task from standard input, and prints its result, both in JSON.
pub fn main(arguments: &[String]) -> ExitCode {
    let input = std::io::stdin().lock().take(MAX_BYTES as u64);
    let task = if arguments.is_empty() { serde_json::from_reader(input).ok() } else { None };
    let Some(task) = task else {
        let _ = writeln!(
            std::io::stderr(),
            "crm host-task is for the daemon; see 'crm help script' and 'crm help repair'"
        );
        return ExitCode::from(EXIT_USAGE);
    };

    match serde_json::to_writer(std::io::stdout(), &perform(task)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn perform(task: Task) -> Result<Value> {
    let _lock = if task.change().is_some() { Some(lock()?) } else { None };

    match task {
        Task::Host(task) => host::perform(task),
        Task::Drbd(resource, task) => drbd::perform(&resource, task),
        Task::Database(task) => database::perform(task),
    }
}

/// Takes the lock that serializes the changes to this machine. A task outlives a client that is interrupted, so the
/// repeated command has to wait for it.
fn lock() -> Result<Flock<File>> {
    let path = crm_client::access::socket_path().with_file_name("task.lock");
    crm_client::files::write_private(&path, &[]).map_err(program::about(&path))?;
    let file = File::open(&path).map_err(program::about(&path))?;

    Flock::lock(file, FlockArg::LockExclusive)
        .map_err(|(_, errno)| program::about(&path)(errno.into()))
}
