//! The two steps that an upgrade of the server's package leaves to the administrator.
//!
//! The agent takes neither: a restart is an outage, and a node with the older release may be unable to use upgraded
//! tables.

use std::fs;
use std::path::Path;

use crm_scalar::condition::Condition;

use super::database::Database;
use super::warning;

/// The file in which `mariadb-upgrade` records its version, in newer and in older releases.
const RECORDS: [&str; 2] = ["mariadb_upgrade_info", "mysql_upgrade_info"];

/// The condition of a server whose program has been replaced or removed since its start.
pub fn replaced_program(pid: i32) -> Option<Condition> {
    // The kernel adds this suffix to the path of a file that has been unlinked.
    let program = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
    let is_replaced = program.to_string_lossy().ends_with(" (deleted)");

    let text = "the server still runs a program that has been replaced, as by an upgrade";
    let advice = "upgrade the other nodes too; then restart this server by putting its node in standby and back online";
    is_replaced.then(|| warning("restart-needed", text.into(), advice))
}

/// The condition of a MariaDB whose system tables are those of another series. MySQL upgrades them by itself.
pub fn outdated_tables(database: &Database<'_>, data: &Path) -> Option<Condition> {
    let running = series(database.variables.get("version").filter(|_| database.is_mariadb())?);
    let recorded = RECORDS.iter().find_map(|name| fs::read_to_string(data.join(name)).ok())?;
    let recorded = series(&recorded);

    let text = format!("this server is MariaDB {running}, but has the system tables of {recorded}");
    let advice = "once every node has the new release, run 'mariadb-upgrade' on that node";
    (running != recorded).then(|| warning("upgrade-needed", text, advice))
}

/// The first two numbers of a version.
fn series(version: &str) -> String {
    Vec::from_iter(version.split('.').take(2)).join(".")
}
