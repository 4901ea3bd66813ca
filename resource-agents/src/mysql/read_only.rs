//! Makes a server read-only, even if its clients hold locks.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::client::{Client, Error, Row};

const STATEMENT: &str = "SET GLOBAL read_only=1";
/// MySQL's stricter form, which also binds privileged accounts.
const STRICT: &str = "SET GLOBAL super_read_only=1";

/// Sets `read_only`, and `super_read_only` too if `is_strict`. The statement waits for table locks and running writes.
/// Each time it has waited for `grace`, all clients are disconnected: the server does not reliably report which client
/// holds a lock, and the holder may be idle.
pub fn enforce(client: &Client<'_>, is_strict: bool, grace: Duration) -> Result<(), Error> {
    // Dropping `done` ends the thread.
    let (done, running) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while running.recv_timeout(grace) == Err(RecvTimeoutError::Timeout) {
                if let Err(error) = disconnect_clients(client) {
                    crate::warn(&format!("cannot end the sessions that block read_only: {error}"));
                }
            }
        });

        // While the statement is pending, no session gets a new write lock.
        let result = client.rows(if is_strict { STRICT } else { STATEMENT }).map(drop);
        drop(done);
        result
    })
}

/// Runs `work` without `super_read_only`, so that it can write to the server's own tables. `read_only` still binds
/// ordinary accounts.
pub fn lifted(client: &Client<'_>, work: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
    let variables = client.pairs("SHOW GLOBAL VARIABLES LIKE 'super_read_only'")?;
    if variables.values().all(|value| value == "OFF") {
        return work();
    }

    client.rows("SET GLOBAL super_read_only=0")?;
    let result = work();
    client.rows(STRICT)?;
    result
}

fn disconnect_clients(client: &Client<'_>) -> Result<(), Error> {
    let sessions = clients(&client.rows("SHOW PROCESSLIST")?);
    if !sessions.is_empty() {
        crate::warn(&format!("read_only is blocked; client sessions to end: {}", sessions.len()));
    }
    client.kill(&sessions)
}

/// Whether a column has one of these values.
fn has_any(row: &Row, column: &str, values: &[&str]) -> bool {
    row.get(column).is_some_and(|value| values.contains(&value.as_str()))
}

/// The IDs of the client sessions, or none if [`enforce`] is no longer waiting. Replication's sessions are left out,
/// because it must continue.
fn clients(processes: &[Row]) -> Vec<u64> {
    if !processes.iter().any(|row| has_any(row, "Info", &[STATEMENT, STRICT])) {
        return Vec::new();
    }

    let is_client = |row: &&Row| {
        !has_any(row, "Info", &[STATEMENT, STRICT, "SHOW PROCESSLIST"])
            && !has_any(row, "User", &["system user", "unauthenticated user"])
            && !has_any(row, "Command", &["Binlog Dump", "Binlog Dump GTID", "Daemon", "Killed"])
    };
    processes.iter().filter(is_client).filter_map(|row| row.get("Id")?.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_ended_only_while_the_statement_waits() {
        let all = [
            ["1", "system user", "Connect", "NULL"],
            ["2", "repl", "Binlog Dump GTID", "NULL"],
            ["3", "app", "Sleep", "NULL"],
            ["4", "root", "Query", "SELECT SLEEP(100)"],
            ["5", "repl", "Query", "SHOW PROCESSLIST"],
            ["6", "repl", "Query", STATEMENT],
        ];
        let names = ["Id", "User", "Command", "Info"].map(str::to_owned);
        let all = all.map(|row| names.clone().into_iter().zip(row.map(str::to_owned)).collect());
        assert_eq!(clients(&all), [3, 4]);
        assert_eq!(clients(&all[..5]), [0; 0]);
    }
}
