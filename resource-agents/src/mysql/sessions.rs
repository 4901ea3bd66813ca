//! The server's sessions: which of them wait for a lock, and how a promotion ends those that block it.
//!
//! [`Sessions`] is a snapshot of the process list. It shows who waits, but not who holds the lock. That has two
//! results:
//!
//! - A report gives a [`Blockage`]: the lock, and the clients that are likeliest to hold it.
//! - [`overriding_locks`] cannot pick the holder, and so disconnects all clients that were there before its work began.

use std::cmp::Reverse;
use std::fmt;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::client::{Client, Error, Row};

/// Lists the sessions. Unlike a query of `information_schema`, this needs no temporary file.
const LIST: &str = "SHOW PROCESSLIST";
/// Lists InnoDB's open transactions.
const TRANSACTIONS: &str = "SELECT trx_mysql_thread_id AS id, trx_state AS state, \
    trx_rows_locked + trx_rows_modified AS locked FROM information_schema.INNODB_TRX";
/// Seconds after which a client's wait for a lock is reported.
const LONG_WAIT: u64 = 5;
/// How often a change of the role looks for locks. A wait that is seen twice in a row counts as blocked.
const SAMPLE: Duration = Duration::from_secs(1);
/// The most sessions that a report names.
const NAMED: usize = 3;

/// What a session waits for, from the narrowest lock to the widest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lock {
    /// An open transaction holds it.
    Row,
    /// `LOCK TABLES`, a change of the schema, or an open transaction holds it.
    Table,
    /// `FLUSH TABLES WITH READ LOCK`, or a backup, holds it.
    Global,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The connection of an application, which the agent may end.
    Client,
    /// A connection that is never ended over a lock: a replica's, one that is logging in, or the one that asks for the
    /// list.
    OtherConnection,
    /// A thread of the server, such as the applier.
    Thread,
}

/// A row of the process list, without its statement.
#[derive(Clone, Debug)]
struct Session {
    id: u64,
    user: String,
    kind: Kind,
    is_idle: bool,
    /// For how long it has run its statement, or has been idle.
    seconds: u64,
    waits_for: Option<Lock>,
    has_row_locks: bool,
}

impl Session {
    fn from_row(row: &Row) -> Option<Self> {
        let get = |column: &str| row.get(column).map_or("", String::as_str);
        let kind = match (get("User"), get("Command")) {
            ("system user", _) | (_, "Daemon" | "Slave_SQL" | "Slave_worker") => Kind::Thread,
            (_, "Binlog Dump" | "Binlog Dump GTID" | "Connect") => Kind::OtherConnection,
            _ if get("Info") == LIST => Kind::OtherConnection,
            _ => Kind::Client,
        };
        let waits_for = match get("State").strip_prefix("Waiting for ") {
            Some("backup lock" | "global read lock" | "commit lock") => Some(Lock::Global),
            Some(
                "table metadata lock" | "schema metadata lock" | "table level lock" | "table flush",
            ) => Some(Lock::Table),
            _ => None,
        };

        Some(Self {
            id: get("Id").parse().ok()?,
            user: get("User").to_owned(),
            kind,
            is_idle: get("Command") == "Sleep",
            seconds: get("Time").parse().unwrap_or(0),
            waits_for,
            has_row_locks: false,
        })
    }

    fn is_slow_client(&self) -> bool {
        self.kind == Kind::Client && !self.is_idle && self.seconds >= LONG_WAIT
    }
}

/// A lock for which sessions wait. Without a plug-in, servers do not report who holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blockage {
    /// The widest lock that is awaited.
    pub lock: Lock,
    /// The IDs and accounts of the likeliest holders.
    pub suspects: Vec<(u64, String)>,
}

impl fmt::Display for Blockage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.lock {
            Lock::Row => "a row lock of an open transaction",
            Lock::Table => "a table lock",
            Lock::Global => "a global read lock or backup lock",
        })?;

        for (index, (id, user)) in self.suspects.iter().enumerate() {
            let lead = if index == 0 { ", possibly held by session" } else { " or" };
            write!(f, "{lead} {id} ({user})")?;
        }
        Ok(())
    }
}

/// The sessions that the account may see, at one moment.
pub struct Sessions(Vec<Session>);

impl Sessions {
    /// Asks the server, without involving a storage engine.
    pub fn list(client: &Client<'_>) -> Result<Self, Error> {
        Ok(Self(client.rows(LIST)?.iter().filter_map(Session::from_row).collect()))
    }

    /// Adds InnoDB's row locks, if the account may read them.
    pub fn with_row_locks(mut self, client: &Client<'_>) -> Self {
        for row in client.rows(TRANSACTIONS).unwrap_or_default() {
            let id = row.get("id").and_then(|id| id.parse().ok());
            let Some(session) = self.0.iter_mut().find(|session| Some(session.id) == id) else {
                continue;
            };

            session.has_row_locks = row.get("locked").is_some_and(|count| count != "0");
            if row.get("state").is_some_and(|state| state == "LOCK WAIT") {
                session.waits_for = Some(Lock::Row);
            }
        }
        self
    }

    /// The number of sessions that count towards `max_connections`, including the one that has asked.
    pub fn connections(&self) -> usize {
        self.0.iter().filter(|session| session.kind != Kind::Thread).count()
    }

    /// Whether a statement has run for so long that it may be blocked.
    pub fn has_slow_client(&self) -> bool {
        self.0.iter().any(Session::is_slow_client)
    }

    /// The lock for which a client has waited long.
    pub fn blocking_clients(&self) -> Option<Blockage> {
        self.blockage(Session::is_slow_client)
    }

    /// The lock for which replication waits, unless only its own workers can hold it.
    pub fn blocking_replication(&self) -> Option<Blockage> {
        self.blockage(|session| session.kind == Kind::Thread)
            .filter(|blockage| !blockage.suspects.is_empty())
    }

    /// The widest lock for which an affected session waits, with the clients that are likeliest to hold it.
    fn blockage(&self, is_affected: fn(&Session) -> bool) -> Option<Blockage> {
        let affected = self.0.iter().filter(|session| is_affected(session));
        let lock = affected.filter_map(|session| session.waits_for).max()?;

        let may_hold = |session: &&Session| {
            session.waits_for.is_none() && (lock != Lock::Row || session.has_row_locks)
        };
        let mut suspects: Vec<_> = self.clients().filter(may_hold).collect();
        // Active sessions come first, and within each group the oldest.
        suspects.sort_by_key(|session| (session.is_idle, Reverse(session.seconds)));

        let named = suspects.iter().take(NAMED).map(|session| (session.id, session.user.clone()));
        Some(Blockage { lock, suspects: named.collect() })
    }

    fn clients(&self) -> impl Iterator<Item = &Session> {
        self.0.iter().filter(|session| session.kind == Kind::Client)
    }

    /// The IDs of the sessions that wait for a lock.
    fn waiting(&self) -> Vec<u64> {
        self.0
            .iter()
            .filter(|session| session.waits_for.is_some())
            .map(|session| session.id)
            .collect()
    }
}

/// Ends the connections of the replicas that use the same account as this client. They reconnect by themselves.
pub fn disconnect_replicas(client: &Client<'_>) -> Result<(), Error> {
    let rows = client.rows(
        "SELECT id AS id FROM information_schema.processlist \
         WHERE command LIKE 'Binlog Dump%' AND user = SUBSTRING_INDEX(USER(), '@', 1)",
    )?;
    let sessions: Vec<u64> = rows.iter().filter_map(|row| row.get("id")?.parse().ok()).collect();
    client.kill(&sessions)
}

/// Disconnects the clients of a demoted server that hold row locks. They can no longer commit. Those that came through
/// the service address cannot even disconnect, and would block replication until their connections time out.
pub fn end_open_writes(client: &Client<'_>) -> Result<(), Error> {
    let sessions = Sessions::list(client)?.with_row_locks(client);
    let writers = sessions.clients().filter(|session| session.has_row_locks);

    client.kill(&Vec::from_iter(writers.map(|session| session.id)))
}

/// Runs `work` on a replica. If a lock blocks a session meanwhile, the clients that were connected at the beginning are
/// disconnected. Later clients cannot be distinguished from the sessions of `work`.
pub fn overriding_locks<T, E: From<Error>>(
    client: &Client<'_>,
    work: impl FnOnce() -> Result<T, E>,
) -> Result<T, E> {
    let clients: Vec<u64> = Sessions::list(client)?.clients().map(|session| session.id).collect();
    if clients.is_empty() {
        return work();
    }

    // Dropping `done` ends the thread.
    let (done, running) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            if let Err(error) = disconnect_when_blocked(client, &clients, &running) {
                crate::warn(&format!("cannot end the sessions that hold a lock: {error}"));
            }
        });
        let result = work();
        drop(done);
        result
    })
}

/// Samples the sessions until the sender of `running` is dropped. Disconnects `clients` if a session that is not among
/// them waits for a lock in two samples in a row.
fn disconnect_when_blocked(
    client: &Client<'_>,
    clients: &[u64],
    running: &mpsc::Receiver<()>,
) -> Result<(), Error> {
    let mut waiting_before = Vec::new();
    while running.recv_timeout(SAMPLE) == Err(RecvTimeoutError::Timeout) {
        let waiting = Sessions::list(client)?.with_row_locks(client).waiting();
        let is_blocked =
            waiting.iter().any(|id| waiting_before.contains(id) && !clients.contains(id));
        if is_blocked {
            crate::warn(&format!(
                "a lock blocks the change of the primary; client sessions to end: {}",
                clients.len()
            ));
            return client.kill(clients);
        }
        waiting_before = waiting;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sessions(lines: &[&str]) -> Sessions {
        let columns = ["Id", "User", "Command", "Time", "State", "Info"].map(str::to_owned);
        let row = |line: &str| {
            columns.clone().into_iter().zip(line.split('|').map(str::to_owned)).collect()
        };
        Sessions(lines.iter().map(|line| Session::from_row(&row(line)).unwrap()).collect())
    }

    #[test]
    fn a_backup_is_named_without_its_statement() {
        let all = sessions(&[
            "1|system user|Slave_SQL|9|Waiting for backup lock|insert 'Example1'",
            "2|app|Sleep|900||NULL",
            "3|dump|Query|20|Sending data|select 'Example1'",
            "4|repl|Query|0|starting|SHOW PROCESSLIST",
        ]);

        assert_eq!(
            all.blocking_replication().unwrap().to_string(),
            "a global read lock or backup lock, possibly held by session 3 (dump) or 2 (app)"
        );
        assert_eq!(all.blocking_clients(), None);
        assert_eq!(all.connections(), 3);
    }

    #[test]
    fn only_a_long_wait_of_a_client_counts() {
        let lock = |line| sessions(&[line]).blocking_clients().map(|blockage| blockage.lock);

        assert_eq!(lock("1|app|Query|4|Waiting for table metadata lock"), None);
        assert_eq!(lock("1|app|Query|5|Waiting for table metadata lock"), Some(Lock::Table));
        assert_eq!(lock("1|app|Execute|5|Waiting for global read lock"), Some(Lock::Global));
        assert_eq!(lock("1|app|Query|500|Sending data"), None);
    }
}
