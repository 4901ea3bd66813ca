//! Reports errant transactions: those that a replica has committed, and that its primary lacks.

use crm_scalar::condition::{Condition, Severity};
use crm_scalar::step::Step;

use super::client::Client;
use crm_scalar::gtid::Surplus;

/// The code of the condition that names a replica's errant transactions.
pub const ERRANT_TRANSACTIONS: &str = "errant-transactions";

/// The condition, whose advice is the command that shows the transactions.
pub fn condition(client: &Client<'_>, errant: &[Surplus]) -> Option<Condition> {
    let (surplus, further) = errant.split_first()?;
    let part = if further.is_empty() { "them" } else { "some of them" };

    let variables = client.pairs("SHOW GLOBAL VARIABLES LIKE 'log_bin_basename'");
    let logs = match variables.ok().and_then(|mut row| row.remove("log_bin_basename")) {
        // The last digit excludes the GTID index, NAME.idx, that MariaDB 11.4 keeps beside each log.
        Some(base) => format!("{base}.[0-9]*[0-9]"),
        None => "BINARY_LOGS".into(),
    };

    let (server, command) = match surplus {
        Surplus::Sequence { domain, server, after } => (
            server.to_string(),
            format!(
                "mariadb-binlog -v --skip-gtid-strict-mode --server-id={server} --start-position={domain}-{server}-{after}"
            ),
        ),
        Surplus::Interval { server, first, last } => {
            (server.clone(), format!("mysqlbinlog -v --include-gtids={server}:{first}-{last}"))
        }
    };

    Some(Condition::new(
        Severity::Notice,
        ERRANT_TRANSACTIONS,
        format!("the primary lacks transactions that this replica has from server {server}"),
        Step::inspect(format!("{command} {logs}"), format!("shows {part}")).here(),
    ))
}
