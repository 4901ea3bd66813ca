//! Finds options with which a server's logs lose changes. Each is checked once for a run of the server, and a note
//! keeps the answer. A corrected option file thus ends no condition.

use crm_scalar::condition::{Condition, REPLICATION_FILTERED, Severity};

use super::client::Client;
use super::options::Options;
use super::server::Server;
use super::settings::{Harm, Settings};
use crate::declare::Failure;
use crate::state::StateFile;

/// Nobody changes anything in these databases.
const WITHOUT_DATA: [&str; 3] = ["information_schema", "performance_schema", "sys"];

/// The condition for a primary with `binlog_do_db` or `binlog_ignore_db`. What they leave out has no GTIDs, so a replica
/// that lacks it seems up to date. They can affect any database, because a statement is judged by its session's default.
///
/// The query would wait for a commit that a full disk blocks.
pub fn filter(client: &Client<'_>, server: &Server<'_>) -> Result<Option<Condition>, Failure> {
    let option = once(&server.note("log-filter"), || {
        let rows = client.first_supported(&["SHOW MASTER STATUS", "SHOW BINARY LOG STATUS"])?;
        let column =
            |name: &str| rows.first().and_then(|row| row.get(name)).map_or("", String::as_str);
        Ok(filtering_option(column("Binlog_Do_DB"), column("Binlog_Ignore_DB")).unwrap_or_default())
    })?;
    if option.is_empty() {
        return Ok(None);
    }

    let text =
        format!("this primary has {option}, so a failover loses the changes that it does not log");
    let advice = "if that is not intended, remove the option on every node, restart the clone, \
                  and reseed the replicas";
    Ok(Some(Condition::new(Severity::Notice, REPLICATION_FILTERED, text, advice)))
}

/// The condition for a single server that does not flush every commit, if the agent cannot ask it.
pub fn flushing(server: &Server<'_>) -> Result<Option<Condition>, Failure> {
    let options = once(&server.note("log-unflushed"), || Ok(server.starting_settings()?.0))?;
    let settings = Settings::of(&Options(options));
    Ok(settings.unsafe_value(Harm::LostCommits).map(|found| found.condition()))
}

/// The noted answer, or a new one, which is then noted.
fn once(
    note: &StateFile,
    ask: impl FnOnce() -> Result<String, Failure>,
) -> Result<String, Failure> {
    if let Some(answer) = note.read()? {
        return Ok(answer);
    }

    let answer = ask()?;
    note.write(&answer)?;
    Ok(answer)
}

/// The option that leaves changes out, with its value. Both arguments are lists with commas.
fn filtering_option(only: &str, ignored: &str) -> Option<String> {
    if !only.is_empty() {
        return Some(format!("binlog_do_db={only}"));
    }

    let has_data = |name: &str| !name.is_empty() && !WITHOUT_DATA.contains(&name);
    ignored.split(',').any(has_data).then(|| format!("binlog_ignore_db={ignored}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_filter_counts_unless_it_ignores_only_databases_without_data() {
        assert_eq!(filtering_option("", ""), None);
        assert_eq!(filtering_option("", "sys,performance_schema"), None);
        assert_eq!(filtering_option("", "sys,mysql").unwrap(), "binlog_ignore_db=sys,mysql");
        assert_eq!(filtering_option("shop", "").unwrap(), "binlog_do_db=shop");
    }
}
