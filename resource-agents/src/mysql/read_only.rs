//! Makes a server read-only, even if its clients hold locks.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::client::{Client, Error, Row};

const STATEMENT: &str = "SET GLOBAL read_only=1";
/// MySQL's stricter form, which also binds privileged accounts.
const STRICT: &str = "SET GLOBAL super_read_only=1";

/// Sets `read_only`, with `super_read_only` if it `is_strict`, which waits for table locks and running writes. Whenever
/// it has waited for `grace`, all clients are disconnected: the server does not reliably report which one holds a lock,
/// and that one may be idle.
pub fn enforce(client: &Client<'_>, is_strict: bool, grace: Duration) -> Result<(), Error> {
    let (done, wait) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while wait.recv_timeout(grace) == Err(RecvTimeoutError::Timeout) {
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

/// Lets the agent write to the server's own tables for a moment. `read_only` still binds ordinary accounts.
pub fn lifted(client: &Client<'_>, work: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
    let variables = client.pairs("SHOW GLOBAL VARIABLES LIKE 'super_read_only'")?;
    if variables.values().all(|value| value == "OFF") {
        return work();
    }
    client.rows("SET GLOBAL super_read_only=0")?;
    let result = work();
    client.rows(STRICT).and(result)
}

fn disconnect_clients(client: &Client<'_>) -> Result<(), Error> {
    let sessions = clients(&client.rows("SHOW PROCESSLIST")?);
    if !sessions.is_empty() {
        crate::warn(&format!("read_only is blocked; client sessions to end: {}", sessions.len()));
    }
    client.kill(&sessions)
}

/// The IDs of the client sessions, if [`enforce`] is waiting. Replication must continue.
fn clients(processes: &[Row]) -> Vec<u64> {
    let is = |row: &Row, column: &str, values: &[&str]| {
        row.get(column).is_some_and(|value| values.contains(&value.as_str()))
    };
    if !processes.iter().any(|row| is(row, "Info", &[STATEMENT, STRICT])) {
        return Vec::new();
    }
    let is_client = |row: &&Row| {
        !is(row, "Info", &[STATEMENT, STRICT, "SHOW PROCESSLIST"])
            && !is(row, "User", &["system user", "unauthenticated user"])
            && !is(row, "Command", &["Binlog Dump", "Binlog Dump GTID", "Daemon", "Killed"])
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
