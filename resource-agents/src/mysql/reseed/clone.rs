//! Copies a MySQL server with its clone plug-in, over the port and with the account of replication.
//!
//! The plug-in needs a running server at both ends. The replica's own may be unable to start, so an empty one stands
//! in.
//!
//! The primary only runs [`offer`]. The replica runs [`fetch`], which keeps the empty server and the copy in the
//! `scratch` directory of its [workspace](super::workspace). The empty server is killed when its [`Tool`] is dropped.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use super::tool::Tool;
use super::{Reseed, failure};
use crate::declare::Failure;
use crate::mysql::client::{Client, quoted};
use crate::mysql::pause;

/// Options of the empty server. It reads the real one's configuration for the page size and the character set, but must
/// not share its port, logs or memory.
const ISOLATED: [&str; 9] = [
    "--skip-networking",
    "--loose-mysqlx=0",
    "--skip-log-bin",
    "--skip-log-error",
    "--init-file=/dev/null",
    "--read-only=0",
    "--super-read-only=0",
    "--innodb-buffer-pool-size=64M",
    "--loose-innodb-redo-log-capacity=8M",
];

/// Finds a table of another engine than InnoDB, which the plug-in would copy without its rows.
const OTHER_ENGINE: &str = "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) AS name FROM information_schema.TABLES \
    WHERE ENGINE IN ('MyISAM', 'CSV', 'ARCHIVE') AND TABLE_SCHEMA <> 'mysql' LIMIT 1";

/// On the primary: makes the server ready to be copied.
pub fn offer(client: &Client<'_>) -> Result<(), Failure> {
    match client.rows(OTHER_ENGINE)?.first().and_then(|row| row.get("name")) {
        Some(table) => Err(failure(format!(
            "the clone plug-in copies only InnoDB; convert {table}, or reseed by hand"
        ))),
        None => install(client),
    }
}

/// Installs the plug-in, which is not replicated.
fn install(client: &Client<'_>) -> Result<(), Failure> {
    let plugins =
        client.rows("SELECT 1 FROM information_schema.PLUGINS WHERE PLUGIN_NAME = 'clone'")?;
    if plugins.is_empty() {
        client.rows("INSTALL PLUGIN clone SONAME 'mysql_clone.so'")?;
    }
    Ok(())
}

/// On the replica: starts an empty server, and has it fetch the copy.
pub fn fetch(reseed: Reseed<'_>, primary: &str) -> Result<(), Failure> {
    let Reseed { context, server } = reseed;
    // Only the server's user can enter this directory, and so reach the socket.
    let scratch = reseed.workspace().scratch();
    let socket = scratch.join("socket");

    Tool::spawn(empty_server_command(reseed, &scratch)?.arg("--initialize-insecure"))?.finish()?;
    let begin = Instant::now();
    let mut empty_server = Tool::spawn(&mut empty_server_command(reseed, &scratch)?)?;

    let program = server.client("test_user", "test_passwd")?.program;
    let client = Client::new(program, &socket, "root", Some(""), server.timeouts());
    while let Err(error) = client.rows("DO 1") {
        let is_running = matches!(empty_server.child.try_wait(), Ok(None));
        if !is_running {
            empty_server.finish()?;
            return Err(error.into());
        }
        if begin.elapsed() >= context.timeout() {
            return Err(failure(format!("the temporary server does not answer: {error}")));
        }
        pause(begin);
    }

    install(&client)?;
    client.rows(&clone_statements(reseed, primary))?;
    Ok(())
}

/// The command of the empty server, whose files are all in `scratch`.
fn empty_server_command(reseed: Reseed<'_>, scratch: &Path) -> Result<Command, Failure> {
    let server = reseed.server;
    let mut command = Tool::command(server, &server.unwrapped()?)?;

    command.arg(format!("--defaults-file={}", server.config())).args(ISOLATED);
    for option in ["datadir", "pid-file", "socket"] {
        command.arg(format!("--{option}={}", scratch.join(option).display()));
    }
    Ok(command)
}

/// The statements that configure the plug-in, and clone the primary into the workspace.
fn clone_statements(reseed: Reseed<'_>, primary: &str) -> String {
    let quoted_parameter = |name: &str| quoted(reseed.context.text(name).unwrap_or_default());
    let port = reseed.context.integer("replication_port");
    let needs_tls = reseed.context.is_true("replication_require_ssl");

    let mut settings = format!("clone_valid_donor_list={}", quoted(&format!("{primary}:{port}")));
    if needs_tls {
        for file in ["ca", "cert", "key"] {
            let path = quoted_parameter(&format!("replication_master_ssl_{file}"));
            settings += &format!(", GLOBAL clone_ssl_{file}={path}");
        }
    }

    format!(
        "SET NAMES utf8mb4; SET SESSION sql_mode='';\nSET GLOBAL {settings};\n\
         CLONE INSTANCE FROM {}@{}:{port} IDENTIFIED BY {} DATA DIRECTORY={} {}",
        quoted_parameter("replication_user"),
        quoted(primary),
        quoted_parameter("replication_passwd"),
        quoted(&reseed.workspace().copy().to_string_lossy()),
        if needs_tls { "REQUIRE SSL" } else { "" }
    )
}
