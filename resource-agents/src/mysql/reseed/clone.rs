//! Copies a MySQL server with its clone plug-in, over the port and with the account of replication.
//!
//! The plug-in needs a running server at both ends. The replica's own may be unable to start, so an empty one stands in.

use std::process::Command;
use std::time::Instant;

use super::tool::Tool;
use super::{Reseed, failure};
use crate::declare::Failure;
use crate::mysql::client::{Client, quoted};
use crate::mysql::pause;

/// The empty server needs the configured page size and character set, but nothing that it would share with the real one.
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

/// The plug-in would copy such a table without its rows.
const OTHER_ENGINE: &str = "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) AS name FROM information_schema.TABLES \
    WHERE ENGINE IN ('MyISAM', 'CSV', 'ARCHIVE') AND TABLE_SCHEMA <> 'mysql' LIMIT 1";

/// On the primary: makes it ready to be copied.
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
    if client
        .rows("SELECT 1 FROM information_schema.PLUGINS WHERE PLUGIN_NAME = 'clone'")?
        .is_empty()
    {
        client.rows("INSTALL PLUGIN clone SONAME 'mysql_clone.so'")?;
    }
    Ok(())
}

/// On the replica: fetches the copy.
pub fn fetch(reseed: Reseed<'_>, primary: &str) -> Result<(), Failure> {
    let Reseed { context, server } = reseed;
    // Only the server's user can enter this directory, and so reach the socket.
    let scratch = reseed.workspace().scratch();
    let socket = scratch.join("socket");
    let command = || -> Result<Command, Failure> {
        let mut command = Tool::command(server, &server.unwrapped()?)?;
        command.arg(format!("--defaults-file={}", server.config())).args(ISOLATED);
        command.args(
            ["datadir", "pid-file", "socket"]
                .map(|it| format!("--{it}={}", scratch.join(it).display())),
        );
        Ok(command)
    };
    Tool::spawn(command()?.arg("--initialize-insecure"))?.finish()?;
    let (begin, mut empty) = (Instant::now(), Tool::spawn(&mut command()?)?);
    let program = server.client("test_user", "test_passwd")?.program;
    let client = Client::new(program, &socket, "root", Some(""), server.timeouts());
    while let Err(error) = client.rows("DO 1") {
        if !matches!(empty.child.try_wait(), Ok(None)) {
            return empty.finish().and(Err(error.into()));
        }
        if begin.elapsed() >= context.timeout() {
            return Err(failure(format!("the temporary server does not answer: {error}")));
        }
        pause(begin);
    }
    install(&client)?;
    client.rows(&statements(reseed, primary))?;
    Ok(())
}

fn statements(reseed: Reseed<'_>, primary: &str) -> String {
    let text = |name: &str| quoted(reseed.context.text(name).unwrap_or_default());
    let port = reseed.context.integer("replication_port");
    let mut settings = format!("clone_valid_donor_list={}", quoted(&format!("{primary}:{port}")));
    let needs_tls = reseed.context.is_true("replication_require_ssl");
    for file in ["ca", "cert", "key"].into_iter().filter(|_| needs_tls) {
        settings += &format!(
            ", GLOBAL clone_ssl_{file}={}",
            text(&format!("replication_master_ssl_{file}"))
        );
    }
    format!(
        "SET NAMES utf8mb4; SET SESSION sql_mode='';\nSET GLOBAL {settings};\n\
         CLONE INSTANCE FROM {}@{}:{port} IDENTIFIED BY {} DATA DIRECTORY={} {}",
        text("replication_user"),
        quoted(primary),
        text("replication_passwd"),
        quoted(&reseed.workspace().copy().to_string_lossy()),
        if needs_tls { "REQUIRE SSL" } else { "" }
    )
}
