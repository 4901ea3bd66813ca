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

/// A MEMORY table.
struct Table {
    database: String,
    name: String,
}

impl Table {
    /// Parses a row of [`LIST`].
    fn from_row(row: &Row) -> Option<Self> {
        Some(Self { database: unhex(row.get("db")?)?, name: unhex(row.get("name")?)? })
    }

    /// The name for a statement, if it can be quoted safely.
    fn identifier(&self) -> Option<String> {
        Some(format!("{}.{}", identifier(&self.database)?, identifier(&self.name)?))
    }

    /// Whether the result of `SHOW OPEN TABLES` lists this table.
    fn is_among(&self, open_tables: &[Row]) -> bool {
        open_tables.iter().any(|row| {
            row.get("Database") == Some(&self.database) && row.get("Table") == Some(&self.name)
        })
    }
}

/// Uses each table that has not been used since the start, and warns that such tables exist.
pub fn first_use(database: &Database<'_>, role: Role, limit: Duration) -> Result<(), Error> {
    let tables = list(database, limit)?;
    if tables.is_empty() {
        return Ok(());
    }
    warn_of(&tables);

    let client = &database.client;
    let setup = format!("SET NAMES utf8mb4, sql_log_bin={}", u8::from(role == Role::Primary));

    // MySQL logs the first opening in spite of `sql_log_bin`, but not that of a table that it has created anew.
    if role == Role::Replica && !database.is_mariadb() {
        // A table that is open has been used already, and an init file may have filled it.
        let open_tables = client.rows("SHOW OPEN TABLES")?;
        let unused = tables.iter().filter(|table| !table.is_among(&open_tables));
        let truncations: Vec<_> = unused
            .filter_map(Table::identifier)
            .map(|table| format!("TRUNCATE TABLE {table}"))
            .collect();
        return read_only::lifted(client, || client.run_each(&setup, &truncations));
    }

    let reads: Vec<_> = tables
        .iter()
        .filter_map(Table::identifier)
        .map(|table| format!("DO (SELECT 1 FROM {table} LIMIT 1)"))
        .collect();
    client.run_each(&setup, &reads)
}

fn list(database: &Database<'_>, limit: Duration) -> Result<Vec<Table>, Error> {
    // MariaDB reads the definition of every table for this query, so it needs a time limit.
    let query = if database.is_mariadb() {
        format!("SET STATEMENT max_statement_time={} FOR {LIST}", limit.as_secs().max(1))
    } else {
        LIST.to_owned()
    };

    Ok(database.client.rows(&query)?.iter().filter_map(Table::from_row).collect())
}

fn warn_of(tables: &[Table]) {
    let named = tables.iter().take(NAMED);
    let names: Vec<_> = named.map(|table| format!("{}.{}", table.database, table.name)).collect();

    crate::warn(&format!(
        "MEMORY tables that the restart has emptied: {} ({}). They can stop replication or make a \
         replica diverge; convert them to InnoDB",
        tables.len(),
        names.join(", ")
    ));
}
