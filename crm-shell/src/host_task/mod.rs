//! `crm host-task`: carries out one [`Task`] on this machine, for the daemon.

mod replica;

use std::io::{Read as _, Write as _};
use std::process::ExitCode;

use crm_api::observation::MAX_BYTES;
use crm_api::task::Task;
use serde_json::Value;

/// The error is a sentence for the administrator.
type Result<T = ()> = std::result::Result<T, String>;

const EXIT_USAGE: u8 = 64;

/// Reads the task from standard input, and prints its result, both in JSON.
pub fn main(arguments: &[String]) -> ExitCode {
    let input = std::io::stdin().lock().take(MAX_BYTES as u64);
    let Some(Ok(task)) = arguments.is_empty().then(|| serde_json::from_reader(input)) else {
        let _ = writeln!(
            std::io::stderr(),
            "crm host-task is for the daemon; see 'crm help script' and 'crm help repair'"
        );
        return ExitCode::from(EXIT_USAGE);
    };
    serde_json::to_writer(std::io::stdout(), &perform(task))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn perform(task: Task) -> Result<Value> {
    match task {
        Task::Replica(task) => replica::perform(task),
    }
}
