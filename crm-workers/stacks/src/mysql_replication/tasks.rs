//! Examines this node's server, and prepares it for replication.

use std::net::ToSocketAddrs as _;
use std::path::Path;

use crm_api::task::database::{DatabaseFacts, Replica};
use resource_agents::mysql::options::Options;

use crate::account;
use crate::machine::Result;
use crate::machine::program::{about, find, installed};
use crate::mysql_drbd::tasks::database::{SERVERS, inspect_server};
use crate::mysql_drbd::tasks::drbd::host_name;

/// The directories whose files the configuration includes, on Debian and on other distributions.
const INCLUDED: [&str; 2] = ["/etc/mysql/mariadb.conf.d", "/etc/my.cnf.d"];
/// The server reads the files in the order of their names, and the last value counts.
const FILE: &str = "zz-crm-replication.cnf";

/// Over the network, the account can only read the binary log. The agent logs in through the socket. It needs `EVENT` and
/// `SET USER` for scheduled events, and `SELECT` for MEMORY tables. It may neither change rows nor grant anything.
///
/// A bootstrap reads one statement from each line, and begins without the tables of privileges.
const ACCOUNT: &str = "FLUSH PRIVILEGES;
CREATE OR REPLACE USER {user}@'%' IDENTIFIED BY '{password}';
CREATE OR REPLACE USER {user}@localhost IDENTIFIED BY '{password}';
GRANT REPLICATION SLAVE ON *.* TO {user}@'%';
GRANT SUPER, RELOAD, PROCESS, LOCK TABLES, SELECT, EVENT, SET USER, READ_ONLY ADMIN, CONNECTION ADMIN, BINLOG ADMIN, \
BINLOG MONITOR, SLAVE MONITOR, REPLICATION SLAVE ADMIN, REPLICATION MASTER ADMIN ON *.* TO {user}@localhost;
";

/// Checks that this node can replicate with `nodes`, and examines its server.
pub fn inspect(config: &str, nodes: &[String]) -> Result<DatabaseFacts> {
    let facts = inspect_server(config, "")?;
    if !facts.is_mariadb {
        return Err("the wizard needs MariaDB; the guide has the steps for MySQL".into());
    }
    if find("mariadb-backup").or_else(|| find("mariabackup")).is_none() {
        return Err("mariadb-backup is missing, which copies the data; install its package".into());
    }
    included_directory()?;

    let own_name = host_name()?;
    for node in nodes.iter().filter(|node| **node != own_name) {
        if (node.as_str(), 0).to_socket_addrs().is_err() {
            return Err(format!(
                "the name {node} cannot be resolved, and a replica connects to it; add it to /etc/hosts"
            ));
        }
    }
    Ok(facts)
}

fn included_directory() -> Result<&'static Path> {
    let directory = INCLUDED.into_iter().map(Path::new).find(|directory| directory.is_dir());
    directory.ok_or_else(|| format!("neither {} exists", INCLUDED.join(" nor ")))
}

/// Writes the settings, and creates the account without a running server, so that no password of root is needed.
pub fn prepare(Replica { config, options, account }: &Replica) -> Result {
    let program = installed(SERVERS)?;
    let server = find(program).ok_or("the server is not installed")?;
    let facts = inspect_server(config, "")?;
    if facts.server.is_running {
        return Err(format!("a server still uses {}; stop it", facts.server.directory));
    }

    let file = included_directory()?.join(FILE);
    let lines = String::from_iter(options.iter().map(|(name, value)| format!("{name}={value}\n")));
    let text = format!("# Created by the wizard mysql-replication.\n[mysqld]\n{lines}");
    crm_client::files::replace(&file, text.as_bytes(), false).map_err(about(&file))?;

    let in_force = Options::read(&server, config)?;
    for (name, value) in options {
        if in_force.value(&name.replace('_', "-")) != Some(value) {
            let file = file.display();
            return Err(format!(
                "{name}={value} in {file} has no effect; {config} must include that file last"
            ));
        }
    }

    let config = format!("--defaults-file={config}");
    let arguments = [&config, "--user=mysql", "--bootstrap", "--skip-log-bin", "--log-warnings=0"];
    account::run_sql(program, &arguments, ACCOUNT, account)
}
