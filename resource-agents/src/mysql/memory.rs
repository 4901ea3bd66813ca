//! MEMORY tables. A restart empties them, and at their first use the server logs that as a transaction of its own, even
//! if it is read-only. A replica would then have diverged, so the agent is the first to use them.

use std::time::Duration;

use super::client::{Error, Row, identifier, unhex};
use super::database::Database;
use super::read_only;

const LIST: &str = "SELECT HEX(TABLE_SCHEMA) AS db, HEX(TABLE_NAME) AS name \
    FROM information_schema.TABLES WHERE ENGINE = 'MEMORY' AND TABLE_SCHEMA <> 'information_schema'";
/// The most tables that the warning names.
const NAMED: usize = 5;

/// The role that a restarted server is about to take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The emptying is logged now, for the replicas, and not after some later demotion.
    Primary,
    /// The emptying is not logged.
    Replica,
}

/// Uses each table that has not been used since the start, and warns that such tables exist.
pub fn first_use(database: &Database<'_>, role: Role, limit: Duration) -> Result<(), Error> {
    let client = &database.client;
    // MariaDB reads the definition of every table for this.
    let bound = format!("SET STATEMENT max_statement_time={} FOR ", limit.as_secs().max(1));
    let rows =
        client.rows(&format!("{}{LIST}", if database.is_mariadb() { &bound } else { "" }))?;
    let table = |row: &Row| Some((unhex(row.get("db")?)?, unhex(row.get("name")?)?));
    let tables: Vec<_> = rows.iter().filter_map(table).collect();
    if tables.is_empty() {
        return Ok(());
    }
    let names: Vec<_> =
        tables.iter().take(NAMED).map(|(db, name)| format!("{db}.{name}")).collect();
    crate::warn(&format!(
        "MEMORY tables that the restart has emptied: {} ({}). They can stop replication or make a \
         replica diverge; convert them to InnoDB",
        tables.len(),
        names.join(", ")
    ));
    // MySQL logs the first opening in spite of `sql_log_bin`, but not that of a table that it has created anew.
    let recreates = role == Role::Replica && !database.is_mariadb();
    // An init file may have filled some.
    let open = if recreates { client.rows("SHOW OPEN TABLES")? } else { Vec::new() };
    let is_unused = |(db, name): &&(String, String)| {
        !open.iter().any(|row| row.get("Database") == Some(db) && row.get("Table") == Some(name))
    };
    let statement = |(db, name): &(String, String)| {
        let table = format!("{}.{}", identifier(db)?, identifier(name)?);
        Some(match recreates {
            true => format!("TRUNCATE TABLE {table}"),
            false => format!("DO (SELECT 1 FROM {table} LIMIT 1)"),
        })
    };
    let statements: Vec<_> = tables.iter().filter(is_unused).filter_map(statement).collect();
    let session = format!("SET NAMES utf8mb4, sql_log_bin={}", u8::from(role == Role::Primary));
    let run = || client.run_each(&session, &statements);
    if recreates { read_only::lifted(client, run) } else { run() }
}
