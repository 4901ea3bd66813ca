//! The event scheduler, which runs only on the primary: `read_only` does not bind an event with a privileged definer.
//!
//! On a replica, the agent *holds* the scheduler: it turns it off, and notes in a file that it should run. A promotion
//! *releases* it. A scheduler that the administrator has turned off has no such note, and so stays off.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::client::{Client, Row};
use crate::declare::Failure;
use crate::state::StateFile;

const POLL: Duration = Duration::from_millis(100);
/// The server's variable.
pub const VARIABLE: &str = "event_scheduler";
/// The option that holds the scheduler back at a start.
pub const HELD_BACK: &str = "--event-scheduler=OFF";

/// The scheduler of the local server.
pub struct Scheduler<'a> {
    /// The replication account.
    pub client: &'a Client<'a>,
    /// Whether it was running when the action began.
    pub was_running: bool,
    /// Exists while the scheduler is off only because the server is not the primary.
    pub held: &'a StateFile,
}

impl Scheduler<'_> {
    /// Stops a running scheduler, and notes that it is only held back. Running events continue.
    pub fn hold(&self) -> Result<(), Failure> {
        if self.was_running {
            self.held.write("")?;
            self.client.rows("SET GLOBAL event_scheduler=OFF")?;
        }
        Ok(())
    }

    /// Starts the scheduler if the agent has held it back, and returns whether it is running.
    pub fn release(&self) -> Result<bool, Failure> {
        if self.held.read()?.is_none() {
            return Ok(self.was_running);
        }
        self.client.rows("SET GLOBAL event_scheduler=ON")?;
        self.held.remove()?;
        Ok(true)
    }

    /// Gives running events `grace` to finish, and kills the rest. It waits for those as long again, because a one-time
    /// event drops itself as it ends, which is a transaction.
    pub fn end_events(&self, grace: Duration) -> Result<(), Failure> {
        let mut running = workers(&self.client.rows("SHOW PROCESSLIST")?);
        self.await_end(&mut running, grace)?;
        if running.is_empty() {
            return Ok(());
        }

        crate::warn(&format!("killing events that are still running: {}", running.len()));
        self.client.kill(&running)?;
        self.await_end(&mut running, grace)
    }

    /// Waits for at most `limit` until the sessions have ended, and leaves the remaining ones in `sessions`.
    fn await_end(&self, sessions: &mut Vec<u64>, limit: Duration) -> Result<(), Failure> {
        let begin = Instant::now();
        while !sessions.is_empty() && begin.elapsed() < limit {
            sleep(POLL);
            let processes = self.client.rows("SHOW PROCESSLIST")?;
            sessions.retain(|session| processes.iter().any(|row| id(row) == Some(*session)));
        }
        Ok(())
    }
}

fn id(process: &Row) -> Option<u64> {
    process.get("Id")?.parse().ok()
}

/// The IDs of the sessions that execute events.
fn workers(processes: &[Row]) -> Vec<u64> {
    processes.iter().filter(|process| is_worker(process)).filter_map(id).collect()
}

/// A session that executes an event has an account, but has never received a command.
fn is_worker(process: &Row) -> bool {
    let get = |column: &str| process.get(column).map_or("", String::as_str);

    get("Command") == "Connect"
        && get("db") != "NULL"
        && !matches!(get("User"), "system user" | "unauthenticated user")
}

/// Whether a value of [`VARIABLE`] starts the scheduler.
pub fn is_on(value: &str) -> bool {
    ["ON", "1", "TRUE", "YES"].iter().any(|on| value.eq_ignore_ascii_case(on))
}

/// Whether these server options start the scheduler, if one of them concerns it.
pub fn in_options<'a>(options: impl Iterator<Item = &'a str>) -> Option<bool> {
    options.filter_map(in_option).last()
}

/// Whether one option turns the scheduler on or off. `None` for any other option.
fn in_option(option: &str) -> Option<bool> {
    let (name, value) = option.split_once('=').unwrap_or((option, "ON"));
    let name = name.strip_prefix("--")?.replace('-', "_");
    let prefix = name.trim_start_matches("loose_").strip_suffix(VARIABLE)?;

    match prefix {
        "" | "enable_" => Some(is_on(value)),
        "skip_" | "disable_" => Some(false),
        _ => None,
    }
}

/// Whether the server that prints this for `--version` starts the scheduler by default, as MySQL does since 8.0.
pub fn is_on_by_default(version: &str) -> bool {
    let major = version.split_once(" Ver ").and_then(|(_, rest)| rest.split('.').next());
    !version.contains("MariaDB") && major.and_then(|major| major.parse::<u32>().ok()) >= Some(8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_option_decides() {
        for (options, wanted) in [
            ("--log-bin=event_scheduler", None),
            ("--event_scheduler=OFF --loose-event-scheduler", Some(true)),
            ("--event-scheduler=on --port=1", Some(true)),
            ("--event-scheduler=1 --skip-event-scheduler", Some(false)),
            ("--event_scheduler=DISABLED", Some(false)),
        ] {
            assert_eq!(in_options(options.split(' ')), wanted, "{options}");
        }
    }

    #[test]
    fn the_default_depends_on_the_server() {
        assert!(is_on_by_default("/usr/sbin/mysqld  Ver 8.4.2 for Linux on x86_64"));
        for version in ["mysqld  Ver 5.7.44 for Linux", "mariadbd  Ver 11.8.9-MariaDB-0", ""] {
            assert!(!is_on_by_default(version), "{version}");
        }
    }
}
