//! `mysql`: MariaDB or MySQL, alone on its data or replicated with GTIDs.

use crate::attribute;
use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};

mod client;
mod gtid;
mod replication;
mod server;

use client::Client;
use replication::Replication;
use server::Server;

const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, ..Parameter::OPTIONAL }
}

const fn with(
    name: &'static str,
    default: &'static str,
    short: &'static str,
    long: &'static str,
) -> Parameter {
    Parameter { default: Some(default), ..text(name, short, long) }
}

/// How a replicated server starts. Nobody may write before the cluster has decided, and nobody is followed who
/// may be gone. After a power loss its log must hold all that others have got from it: a server skips what
/// it wrote itself, so it would never get those changes back, and not know it.
const CAREFUL: &[&str] = &[
    "--skip-slave-start",
    "--read-only=1",
    "--sync-binlog=1",
    "--innodb-flush-log-at-trx-commit=1",
];

/// The declaration.
pub const AGENT: Agent = Agent {
    name: "mysql",
    stands_in_for: &["heartbeat"],
    short: "The database server MariaDB or MySQL",
    long: "Starts the server on its data and waits until it answers queries. As a promotable clone with \
           notify=true it replicates with GTIDs: the other nodes follow the promoted one, and no copy is \
           promoted that lacks changes which another running one has.",
    parameters: &[
        text(
            "binary",
            "Server",
            "Its program. Default: mariadbd, mysqld or mysqld_safe, whichever is there.",
        ),
        with("client_binary", "mysql", "Client", "Its program, for queries."),
        with("config", "/etc/mysql/my.cnf", "Configuration", "Its main configuration file."),
        with("datadir", "/var/lib/mysql", "Data", "The directory with the data."),
        with("user", "mysql", "User", "Who runs the server."),
        with("group", "mysql", "Group", "Who may read its files."),
        with("log", "/var/log/mysql/error.log", "Log", "Where the server complains."),
        with(
            "pid",
            "/var/run/mysqld/mysqld.pid",
            "File with the process",
            "Written by the server.",
        ),
        with(
            "socket",
            "/var/run/mysqld/mysqld.sock",
            "Socket",
            "Where the server answers on this node.",
        ),
        with("test_table", "mysql.user", "Table for check level 10", "It must be readable."),
        with("test_user", "root", "User for check level 10", "May read that table."),
        text("test_passwd", "That user's password", "May be a secret of the cluster."),
        Parameter {
            kind: Kind::Boolean,
            ..with("enable_creation", "false", "Make a database", "Where the directory has none.")
        },
        text("additional_parameters", "More options", "Passed to the server."),
        with(
            "replication_user",
            "root",
            "User for replication",
            "On every node: may replicate, change read_only and whom to follow.",
        ),
        text("replication_passwd", "That user's password", "May be a secret of the cluster."),
        Parameter {
            kind: Kind::Integer(1, 65_535),
            ..with(
                "replication_port",
                "3306",
                "Port for replication",
                "Where the promoted server listens.",
            )
        },
        Parameter {
            kind: Kind::Boolean,
            ..with("replication_require_ssl", "false", "Encrypt the replication", "With TLS.")
        },
        text(
            "replication_master_ssl_ca",
            "Authority for that",
            "File with the certificate of who signed the server's.",
        ),
        text(
            "replication_master_ssl_cert",
            "Certificate for that",
            "File with the one of this node.",
        ),
        text("replication_master_ssl_key", "Key for that", "File with the key of this node."),
        Parameter {
            kind: Kind::Integer(0, u32::MAX as i64),
            ..with(
                "max_slave_lag",
                "3600",
                "Seconds that a copy may be behind",
                "A copy further behind is not promoted.",
            )
        },
        Parameter {
            kind: Kind::Boolean,
            ..with(
                "evict_outdated_slaves",
                "false",
                "Stop copies that are too far behind",
                "Their monitor fails then.",
            )
        },
        with(
            "reader_attribute",
            "readable",
            "Attribute of nodes with a readable copy",
            "1 or 0, for the placement of an address for readers.",
        ),
    ],
    actions: &[
        Action::once("start", 120),
        Action::once("stop", 120),
        Action::monitor(30, 20),
        Action::monitor_role(30, 10, "Promoted"),
        Action::monitor_role(30, 30, "Unpromoted"),
        Action::once("promote", 120),
        Action::once("demote", 120),
        Action::once("notify", 90),
    ],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    let server = Server::new(context);
    match action {
        "start" => start(context, &server),
        "stop" => stop(context, &server),
        "monitor" => monitor(context, &server),
        "promote" => running(context, &server)?.promote().map(|()| Code::Ok),
        "demote" => {
            let replication = running(context, &server)?;
            replication.set_read_only(true)?;
            replication.tell()?;
            Ok(Code::Ok)
        }
        "notify" => notify(context, &server),
        _ => server.validate().map(|_| Code::Ok),
    }
}

/// Who may change the replication.
fn replication<'a>(
    context: &'a Context,
    server: &'a Server<'_>,
) -> Result<Replication<'a>, Failure> {
    let text = |name| context.text(name).unwrap_or_default();
    let client = Client {
        program: text("client_binary"),
        socket: server.socket(),
        user: text("replication_user"),
        password: text("replication_passwd"),
    };
    Replication::new(context, client)
}

fn running<'a>(context: &'a Context, server: &'a Server<'_>) -> Result<Replication<'a>, Failure> {
    if server.process().is_none() {
        return Err(Failure::new(Code::NotRunning, "the server is not running"));
    }
    replication(context, server)
}

/// The other node that is promoted, as far as the cluster says.
fn promoted(context: &Context, which: &str) -> Option<String> {
    let own = nix::unistd::gethostname().unwrap_or_default();
    let names = context.meta(which)?.split_whitespace();
    names.filter(|name| own != **name).map(str::to_owned).next()
}

fn start(context: &Context, server: &Server<'_>) -> Outcome {
    let promotable = context.is_promotable();
    if server.process().is_none() {
        let careful: &[&str] = if promotable { CAREFUL } else { &[] };
        server.start(careful)?;
    }
    if promotable {
        let replication = replication(context, server)?;
        if let Some(node) = promoted(context, "notify_master_uname") {
            replication.follow(&node)?;
        }
        replication.tell()?;
    }
    Ok(Code::Ok)
}

fn stop(context: &Context, server: &Server<'_>) -> Outcome {
    if context.is_promotable() {
        attribute::promotion(context, None);
        readable(context, false);
    }
    server.stop()?;
    Ok(Code::Ok)
}

/// Says whether readers find a copy here.
fn readable(context: &Context, yes: bool) {
    let name = context.text("reader_attribute").unwrap_or("readable");
    attribute::set(context, name, if yes { "1" } else { "0" });
}

fn monitor(context: &Context, server: &Server<'_>) -> Outcome {
    if server.process().is_none() {
        if context.is_promotable() && !context.is_probe() {
            attribute::promotion(context, None);
        }
        return Ok(Code::NotRunning);
    }
    let failed = |why: String| Failure::new(Code::Error, why);
    server.greets().map_err(failed)?;
    if context.variable("OCF_CHECK_LEVEL").is_some_and(|level| level != "0") {
        let text = |name| context.text(name).unwrap_or_default();
        let client = Client {
            program: text("client_binary"),
            socket: server.socket(),
            user: text("test_user"),
            password: text("test_passwd"),
        };
        let count = format!("SELECT COUNT(*) FROM {}", text("test_table"));
        client
            .value(&count)
            .map_err(|why| failed(format!("the table {}: {why}", text("test_table"))))?;
    }
    if !context.is_promotable() {
        return Ok(Code::Ok);
    }
    let replication = replication(context, server)?;
    if !replication.was_read_only {
        if !context.is_probe() {
            replication.tell_as(false)?;
            readable(context, true);
        }
        return Ok(Code::RunningPromoted);
    }
    if context.is_probe() {
        return Ok(Code::Ok);
    }
    let trouble = replication.tell_as(true)?;
    readable(context, trouble.is_none());
    match trouble {
        None => Ok(Code::Ok),
        Some(why) if context.is_true("evict_outdated_slaves") => Err(failed(why)),
        Some(why) => Err(Failure::new(Code::Degraded, why)),
    }
}

fn notify(context: &Context, server: &Server<'_>) -> Outcome {
    if server.process().is_none() {
        return Ok(Code::Ok);
    }
    let moment = (context.meta("notify_type"), context.meta("notify_operation"));
    let replication = replication(context, server)?;
    match moment {
        // Everybody says what it has, so that the one to be promoted can compare.
        (Some("pre"), Some("promote")) | (Some("post"), Some("start" | "stop" | "demote")) => {
            replication.tell()?;
        }
        (Some("post"), Some("promote")) => {
            if let Some(node) = promoted(context, "notify_promote_uname") {
                replication.follow(&node)?;
            }
            replication.tell()?;
        }
        _ => {}
    }
    Ok(Code::Ok)
}

#[cfg(test)]
#[path = "mysql_test.rs"]
mod tests;
