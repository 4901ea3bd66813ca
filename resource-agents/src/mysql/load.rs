//! The conditions of a server that is busy. A restart would only add an outage to them.
//!
//! A *condition* is reported to the administrator without failing the monitor. There are two kinds here: the server has
//! no free connection, or sessions wait for a lock, which a [`Blockage`] describes.

use crm_scalar::condition::{Condition, Severity};

use super::client::{Client, Error};
use super::sessions::{Blockage, Lock, Sessions};

/// A server's role, which decides how severe a condition is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// It is not replicated.
    Single,
    /// It accepts the writes of a replicated database.
    Primary,
    /// It is a replica, on which the service does not depend.
    Replica,
}

/// Asks the server whether it refuses or blocks clients.
pub fn conditions(client: &Client<'_>, duty: Duty) -> Result<Vec<Condition>, Error> {
    let mut sessions = Sessions::list(client)?;
    // A single server's disk may be a suspended DRBD device, for which a query of InnoDB could wait.
    if duty == Duty::Primary && sessions.has_slow_client() {
        sessions = sessions.with_row_locks(client);
    }

    let mut conditions = Vec::new();
    if let Some(limit) = reached_limit(client, &sessions)? {
        conditions.push(exhausted(duty, &format!("max_connections={limit}")));
    }
    if duty != Duty::Replica
        && let Some(blockage) = sessions.blocking_clients()
    {
        conditions.push(blocked(&blockage));
    }
    Ok(conditions)
}

/// The value of `max_connections`, if this client has got the connection that is reserved for administrators.
pub fn reached_limit(client: &Client<'_>, sessions: &Sessions) -> Result<Option<usize>, Error> {
    let rows = client.rows("SELECT @@global.max_connections AS most")?;
    let limit = rows.first().and_then(|row| row.get("most")?.parse().ok());
    Ok(limit.filter(|limit| sessions.connections() > *limit))
}

/// The condition of a server that refuses new clients.
pub fn exhausted(duty: Duty, limit: &str) -> Condition {
    Condition::new(
        if duty == Duty::Replica { Severity::Warning } else { Severity::Critical },
        "connections-exhausted",
        format!("the server has no free connection ({limit})"),
        "close idle connections of the applications, which 'SHOW PROCESSLIST' lists on that node, or raise that limit",
    )
}

/// The condition of a server that has no connection left for the agent.
pub fn locked_out(duty: Duty, error: &Error) -> Condition {
    if !error.is_account_limit() {
        return exhausted(duty, "max_connections");
    }
    let text = format!("the agent's account has reached its limit: {error}");
    Condition { severity: Severity::Warning, text, ..exhausted(duty, "") }
}

fn blocked(blockage: &Blockage) -> Condition {
    match blockage.lock {
        Lock::Global => lock_wait(Severity::Critical, format!("writes wait for {blockage}")),
        Lock::Table | Lock::Row => {
            lock_wait(Severity::Warning, format!("statements wait for {blockage}"))
        }
    }
}

/// The condition for statements that wait for a lock.
pub fn lock_wait(severity: Severity, text: String) -> Condition {
    let advice = "find the holder with 'SHOW PROCESSLIST' on that node, and let it finish or end it with KILL";
    Condition::new(severity, "lock-wait", text, advice)
}

/// The notice for a replica whose applier waits for a lock. It still receives everything, and may be promoted.
pub fn replica_paused(blockage: &Blockage) -> Condition {
    Condition::new(
        Severity::Notice,
        "replica-paused",
        format!("replication waits for {blockage}"),
        "that is normal during a backup; a promotion would disconnect the clients of this replica",
    )
}
