//! Asking a real server whether it serves. Each kind of question is a module.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

pub mod dialogue;
pub mod dns;
pub mod file;
pub mod http;
pub mod ldap;
pub mod mysql;
pub mod pattern;
pub mod ping;
pub mod postgres;
pub mod program;
pub mod radius;
mod route;
mod rsa;
mod tls;
pub mod udp;
pub mod url;

pub use pattern::Pattern;
pub use route::Route;

/// What a server is asked.
#[derive(Clone, Debug)]
pub enum Probe {
    /// Nothing: it counts as well.
    Always,
    /// Nothing, because no check is configured and none follows from the port. It counts as well.
    Missing,
    /// Nothing: it counts as down.
    Never,
    /// An ICMP echo.
    Ping,
    /// A TCP connection.
    Connect,
    /// A TCP connection to MySQL or MariaDB. The handshake is completed, because these servers block a
    /// host that keeps abandoning it.
    ConnectMysql,
    /// A page.
    Http(http::Http),
    /// Lines of a text protocol.
    Dialogue(dialogue::Dialogue),
    /// A name or address.
    Dns(dns::Dns),
    /// An entry of a directory.
    Ldap(ldap::Ldap),
    /// A query.
    Mysql(Sql),
    /// A query.
    Postgres(Sql),
    /// Whether a user is let in.
    Radius(radius::Radius),
    /// A program of the administrator: 0 is well.
    Program(program::Program),
    /// A datagram.
    Udp(udp::Udp),
    /// A number in a local file.
    File(file::TrackedFile),
}

/// What a database is asked.
#[derive(Clone, Debug, Default)]
pub struct Sql {
    /// Without a user it is enough that the server answers a login.
    pub user: Option<String>,
    /// That user's password.
    pub password: String,
    /// The database.
    pub database: String,
    /// Must give at least one row.
    pub query: Option<String>,
    /// TLS has failed with this server, so the next check does not start with it.
    pub avoid_tls: Arc<AtomicBool>,
}

/// Well, or why not.
pub type Outcome = Result<(), String>;

/// What a check that passed adds to the weight of the server (usually 0), or why it failed.
pub type Weighed = Result<i64, String>;

impl Probe {
    /// The check that only connects to this port.
    pub fn connect(port: u16) -> Self {
        if port == mysql::PORT { Self::ConnectMysql } else { Self::Connect }
    }
}

/// Runs one check.
pub async fn ask(probe: &Probe, route: &Route, timeout: Duration) -> Weighed {
    let outcome = match probe {
        Probe::Always | Probe::Missing => Ok(()),
        Probe::Never => Err("it is never checked (checktype off)".to_owned()),
        Probe::Ping => within(timeout, ping::ask(route.to.ip())).await,
        Probe::Connect => within(timeout, route.tcp()).await.map(drop),
        Probe::ConnectMysql => {
            let stream = within(timeout, route.tcp()).await?;
            // The connection alone decides, however the handshake ends.
            let _ = within(timeout, mysql::log_in_and_leave(stream)).await;
            Ok(())
        }
        Probe::Http(page) => within(timeout, page.ask(route)).await,
        Probe::Dialogue(lines) => within(timeout, lines.ask(route)).await,
        Probe::Dns(name) => within(timeout, name.ask(route)).await,
        Probe::Ldap(entry) => within(timeout, entry.ask(route)).await,
        Probe::Mysql(query) => within(timeout, mysql::ask(query, route)).await,
        Probe::Postgres(query) => within(timeout, postgres::ask(query, route)).await,
        Probe::Radius(user) => within(timeout, user.ask(route)).await,
        Probe::Udp(datagram) => datagram.ask(route, timeout).await,
        Probe::Program(program) => return program.ask(timeout).await,
        Probe::File(file) => return file.ask(),
    };
    outcome.map(|()| 0)
}

async fn within<T>(
    timeout: Duration,
    work: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    let late = |_| Err(format!("no answer within {timeout:?}"));
    tokio::time::timeout(timeout, work).await.unwrap_or_else(late)
}

/// An error while talking.
fn broken(error: impl std::fmt::Display) -> String {
    format!("the connection broke: {error}")
}

#[cfg(test)]
pub(crate) mod mock;
