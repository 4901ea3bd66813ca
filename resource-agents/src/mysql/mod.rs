//! `mysql`: MariaDB or MySQL, as a single server or replicated with GTIDs.
//!
//! This file declares the agent and dispatches its actions. A *replicated* server is an instance of a promotable
//! clone: the promoted instance is the *primary*, and the others are read-only *replicas*. Start reading here:
//!
//! - [`server`] starts, finds and stops the server process.
//! - [`monitor`] checks a server in any role, and [`supervision`] reports one that hangs or whose disk has stalled.
//! - [`replication`] promotes, demotes, and attaches replicas to the primary.
//! - [`eligibility`] decides whether a replica may be promoted.
//! - [`reseed`] replaces a replica's data with a copy of the primary's.
//! - [`client`] and [`database`] run the SQL.
//!
//! The dispatch below the declaration uses these terms:
//!
//! - The *record* is the cluster property that names the [last primary](primary), and what it has acknowledged.
//! - An instance *announces* itself by publishing its GTID position and promotion score in node attributes. A replica
//!   *follows* a primary by replicating from it, and *drains* a demoted one by receiving its last transactions.
//! - The [commit guard](guard) and the workers of a reseed are background processes, which run the action `serve`.
//!   A worker *owns* the server while it installs a copy, and a reseed is *settled* unless that installation is
//!   unfinished.

use std::time::{Duration, Instant};

use crm_scalar::condition::{Condition, RESYNC, Severity};
use crm_scalar::step::Advice;

use crate::attribute;
use crate::declare::{Action, Agent, Code, Context, Failure, Kind, Outcome, Parameter};

mod binary_log;
mod client;
mod connection;
mod content;
mod database;
mod defect;
mod disclosure;
mod eligibility;
mod errant;
mod error_log;
mod events;
mod full_disk;
mod guard;
mod handshake;
mod hex;
pub mod identity;
mod load;
mod log_reset;
mod login;
mod memory;
mod monitor;
pub mod options;
mod outage;
mod password;
mod persisted;
mod ping;
pub mod places;
mod primary;
mod read_only;
mod record;
mod replication;
pub mod reseed;
mod scheduler;
mod semi_sync;
mod server;
mod sessions;
pub mod settings;
mod space;
mod stall;
mod supervision;
mod timeouts;
mod truncation;
mod unlogged;
mod upgrade;

use guard::Guard;
pub use record::PROPERTY_SET;
use replication::{Replication, Urgency};
use reseed::Reseed;
use server::Server;

/// The options of a replicated server. It neither accepts writes nor replicates until the cluster has decided its
/// role.
const REPLICATED: &[&str] = &[
    "--loose-skip-slave-start",
    "--loose-skip-replica-start",
    "--read-only=1",
    "--loose-super-read-only=1",
];

/// An optional text parameter without a default.
const fn text(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { name, short, long, ..Parameter::OPTIONAL }
}

/// A password parameter, which can change without a restart.
const fn password(name: &'static str, short: &'static str) -> Parameter {
    Parameter {
        kind: Kind::Password,
        reloadable: true,
        ..text(name, short, "Can be stored as a cluster secret. A change needs no restart.")
    }
}

/// A text parameter with a default.
const fn with_default(
    name: &'static str,
    default: &'static str,
    short: &'static str,
    long: &'static str,
) -> Parameter {
    Parameter { default: Some(default), ..text(name, short, long) }
}

/// A boolean parameter that is off by default.
const fn switch(name: &'static str, short: &'static str, long: &'static str) -> Parameter {
    Parameter { kind: Kind::Boolean, ..with_default(name, "false", short, long) }
}

/// The agent's parameters and actions, from which its metadata is generated.
pub const AGENT: Agent = Agent {
    name: "mysql",
    stands_in_for: &["heartbeat"],
    short: "A MariaDB or MySQL database server",
    long: "Starts the server and waits until it accepts connections. As a promotable clone with notify=true it \
           manages GTID replication: unpromoted instances replicate from the promoted one, and a replica is \
           promoted only if it is known to have what the last primary acknowledged, within max_slave_lag. \
           Scheduled events run only on the promoted instance.",
    parameters: &[
        text(
            "binary",
            "Server program",
            "Default: the first of mariadbd, mysqld and mysqld_safe that is installed.",
        ),
        with_default(
            "client_binary",
            "mysql",
            "Client program",
            "Searched in the server's installation first.",
        ),
        text(
            "config",
            "Configuration file",
            "Passed as --defaults-file. Default: the first of /etc/mysql/my.cnf and /etc/my.cnf that exists.",
        ),
        with_default("datadir", "/var/lib/mysql", "Data directory", "It must exist."),
        with_default("user", "mysql", "System user", "The server runs as this user."),
        with_default(
            "group",
            "mysql",
            "System group",
            "The group of the log and of created directories.",
        ),
        with_default(
            "log",
            "/var/log/mysql/error.log",
            "Error log",
            "A failed start reports its first and last error. If this is unset, a full path in log_error is used instead.",
        ),
        with_default(
            "pid",
            identity::DEFAULT_PID_FILE,
            "PID file",
            "Each server on a node needs its own.",
        ),
        with_default(
            "socket",
            "/var/run/mysqld/mysqld.sock",
            "Unix socket",
            "The agent connects through it.",
        ),
        with_default(
            "test_table",
            "mysql.user",
            "Table for check level 10",
            "The monitor counts its rows.",
        ),
        Parameter {
            reloadable: true,
            ..with_default(
                "test_user",
                "root",
                "Database user for monitors",
                "It needs the privilege PROCESS to see locks. For check level 10 it must be allowed to read test_table.",
            )
        },
        password("test_passwd", "Password of test_user"),
        switch(
            "enable_creation",
            "Initialize the data directory",
            "Only if it contains no database.",
        ),
        text(
            "additional_parameters",
            "Further server options",
            "They override the agent's options.",
        ),
        Parameter {
            kind: Kind::Time,
            reloadable: true,
            ..text(
                "start_stall_timeout",
                "Timeout for a start without progress",
                "The start fails when the server has neither read, written nor computed for this long. The start's own \
                 timeout can then be long enough for any crash recovery. Default: only that timeout applies.",
            )
        },
        with_default(
            "replication_user",
            "root",
            "Database user for replication",
            "On every node it must be allowed to replicate, to control replication and to set global variables. \
             For scheduled events and MEMORY tables it also needs all privileges on their databases.",
        ),
        password("replication_passwd", "Password of replication_user"),
        Parameter {
            kind: Kind::Integer(1, 65_535),
            ..with_default(
                "replication_port",
                "3306",
                "Replication port",
                "The port on which the primary listens.",
            )
        },
        switch("replication_require_ssl", "Encrypt replication", "Replicas connect with TLS."),
        text(
            "replication_master_ssl_ca",
            "CA certificate",
            "The file with the CA that signed the primary's certificate.",
        ),
        text(
            "replication_master_ssl_cert",
            "Client certificate",
            "The file with this node's certificate.",
        ),
        text("replication_master_ssl_key", "Client key", "The file with this node's private key."),
        Parameter {
            kind: Kind::Integer(0, u32::MAX as i64),
            ..with_default(
                "max_slave_lag",
                "3600",
                "Maximum replication lag in seconds",
                "A replica that is further behind is degraded and is not promoted.",
            )
        },
        switch(
            "evict_outdated_slaves",
            "Fail outdated replicas",
            "The monitor fails if a replica exceeds max_slave_lag, has diverged, or its replication has stopped.",
        ),
        Parameter {
            kind: Kind::Boolean,
            ..with_default(
                crm_scalar::semi_sync::PARAMETER,
                crm_scalar::semi_sync::DEFAULT,
                "Semi-synchronous replication",
                "The primary acknowledges a commit only after a replica has received it. While no replica responds, the \
                 agent suspends this, and no replica can be promoted. Exception: MariaDB acknowledges a waiting commit \
                 that is canceled with KILL QUERY, so a failover can lose it. Applications must close the connection \
                 instead, or treat a canceled commit as unknown. A server that cannot do this replicates asynchronously \
                 with a warning, or fails if the parameter is set to true.",
            )
        },
        Parameter {
            kind: Kind::Time,
            ..with_default(
                "semi_sync_timeout",
                "5s",
                "Timeout for a replica's acknowledgement",
                "How long the primary's monitor watches blocked commits before it suspends semi-synchronous \
                 replication; at most a third of the monitor's timeout. In maintenance, the server applies it by itself.",
            )
        },
        Parameter {
            reloadable: true,
            ..switch(
                "auto_reseed",
                "Reseed a broken replica automatically",
                "A replica that has diverged, or needs binary logs that the primary has purged, replaces its data with a \
                 copy of the primary's, as with 'crm repair reseed'. The old files are kept.",
            )
        },
        Parameter {
            kind: Kind::Integer(1, 65_535),
            reloadable: true,
            ..with_default(
                "reseed_port",
                "4444",
                "Port for reseeding",
                "A MariaDB replica listens on it until the primary connects to send the copy.",
            )
        },
        with_default(
            "reader_attribute",
            "readable",
            "Node attribute for readers",
            "Set to 1 on nodes with a healthy instance and to 0 on others, for placing a read-only address.",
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
        Action::once("reload-agent", 20),
    ],
    run,
};

fn run(context: &Context, action: &str) -> Outcome {
    let server = Server::new(context);

    if context.is_promotable() && matches!(action, "start" | "demote") {
        // The other nodes must know whether this one has tables, so that no empty server is promoted in its place.
        content::publish(context, server.data());
    }

    let result = match action {
        "monitor" => return supervision::run(context, &server),
        "start" => start(context, &server),
        "stop" => stop(context, &server),
        "promote" => prepare_role_change(context, &server).and_then(|instance| instance.promote()),
        "demote" => demote(context, &server),
        // The agent's background processes: the commit guard, and the worker of a reseed.
        "serve" if context.variable(guard::JOB).is_some() => Guard::new(context).serve(&server),
        "serve" => Reseed { context, server: &server }.serve(),
        "notify" => notify(context, &server),
        // Each action reads the parameters anew, and the monitor passes a new password on to replication.
        "reload-agent" => Ok(()),
        // `validate-all`.
        _ => server.validate().map(drop),
    };

    match result {
        Ok(()) => Ok(Code::Ok),
        // Only a monitor can be degraded.
        Err(Failure { code: Code::Degraded, reason }) => Err(Failure { code: Code::Error, reason }),
        Err(failure) => Err(failure),
    }
}

/// Ends the agent's background processes and connects to the running server, for a promotion or a demotion.
fn prepare_role_change<'a>(
    context: &'a Context,
    server: &'a Server<'_>,
) -> Result<Replication<'a>, Failure> {
    let reseed = Reseed { context, server };
    Guard::new(context).stop()?;
    reseed.cancel()?;
    reseed.require_settled()?;

    if server.process().is_none() {
        server.require_no_stray_process()?;
        return Err(Failure::new(Code::NotRunning, "the server is not running"));
    }
    Replication::new(context, server)
}

/// Makes the primary read-only, or kills one that hangs. The final position of that one is unknown, so the record stays
/// as it is, and the replicas take over under the rules for a failed primary.
fn demote(context: &Context, server: &Server<'_>) -> Result<(), Failure> {
    if !server.hangs(context.timeout()) {
        return prepare_role_change(context, server)?.demote(server);
    }

    crate::warn("killing the server, because it sends no greeting");
    Guard::new(context).stop()?;
    server.kill()?;
    withdraw(context);
    Ok(())
}

/// Keeps a replicated server that does not run from being promoted, and readers away from it.
fn withdraw(context: &Context) {
    attribute::promotion(context, None);
    set_readable(context, false);
}

/// Starts the server. A replicated one starts read-only, and follows the primary if there is one.
fn start(context: &Context, server: &Server<'_>) -> Result<(), Failure> {
    if !context.is_promotable() {
        return server.start(&[]);
    }
    let reseed = Reseed { context, server };
    // A running or requested reseed takes the place of the start, because the server may not run on its old data.
    if reseed.replaces_start()? {
        return Ok(());
    }

    let was_running = server.process().is_some();
    reseed.start_with(|| start_replicated(context, server))?;

    // An enabled unit may have started the server in the meantime. It is writable, and the unit's scripts may run
    // statements on it.
    if !was_running && server.is_adopted()? {
        crate::warn(
            "replacing a server that was started outside the cluster, as by an enabled unit",
        );
        server.stop_adopted()?;
        reseed.start_with(|| start_replicated(context, server))?;
    }

    let replication = Replication::new(context, server)?;
    // A server that was running before this action may be the primary already.
    if !was_running {
        replication.require_read_only()?;
    }

    match remaining_primary(context) {
        Some(primary) => replication.follow(primary, Urgency::Routine),
        None => replication.announce(),
    }
}

/// The other node whose instance is promoted, and is not demoted in this transition.
fn remaining_primary(context: &Context) -> Option<&str> {
    let is_demoted = |node: &str| context.nodes("demote").any(|demoted| demoted == node);
    context.other_nodes("master").find(|node| !is_demoted(node))
}

/// Starts a replicated server. If that is safe, its crash recovery may [truncate](truncation) the binary log, and so
/// drop transactions that never reached the new primary.
fn start_replicated(context: &Context, server: &Server<'_>) -> Result<(), Failure> {
    let may_truncate = has_running_successor(context)
        && truncation::is_supported(&server.program()?, &server.options()?);

    if may_truncate {
        let Err(failure) = server.start(&[REPLICATED, &truncation::OPTIONS].concat()) else {
            return Ok(());
        };
        // The server exits if it would have to cut a statement that cannot be rolled back. An ordinary recovery may
        // still succeed then. If the process is still there, the start has failed for another reason.
        let has_exited = server.processes()?.is_empty();
        if !has_exited {
            return Err(failure);
        }
        crate::warn(&format!("starting again without truncation: {}", failure.reason));
    }
    server.start(REPLICATED)
}

/// Whether a running server has every transaction that this one acknowledged as a semi-synchronous primary.
fn has_running_successor(context: &Context) -> bool {
    if semi_sync::Demand::of(context) == semi_sync::Demand::Off {
        return false;
    }
    let Ok(Some(primary)) = record::read(context) else { return false };
    let Some(successor) = truncation::successor(&context.node(), &primary) else { return false };

    // Only a running server that still has its transactions has a promotion score.
    attribute::promotion_of(context, successor).is_some()
}

fn stop(context: &Context, server: &Server<'_>) -> Result<(), Failure> {
    Reseed { context, server }.cancel()?;
    warn_on_failure("stop", Guard::new(context).stop());

    if context.is_promotable() {
        withdraw(context);
    }
    server.stop()
}

/// Reacts to a notification, which the cluster sends before (`pre`) and after (`post`) each action on the clone.
fn notify(context: &Context, server: &Server<'_>) -> Result<(), Failure> {
    let phase = context.meta("notify_type").unwrap_or_default();
    let operation = context.meta("notify_operation").unwrap_or_default();

    let is_relevant = match (phase, operation) {
        ("post", _) | ("pre", "promote") => true,
        // Another node is about to be demoted. If this server is a primary too, it must publish its score, which
        // decides which of the two keeps the role.
        ("pre", "demote") => context.other_nodes("demote").next().is_some(),
        _ => false,
    };
    let reseed = Reseed { context, server };
    if server.process().is_none() || !is_relevant || reseed.owns_server() {
        return Ok(());
    }
    reseed.require_settled()?;

    let replication = Replication::new(context, server)?;
    if (phase, operation) == ("post", "promote")
        && let Some(new_primary) = context.other_nodes("promote").next()
    {
        return replication.follow(new_primary, Urgency::ClientsWait);
    }

    if replication.is_primary() {
        match (phase, operation) {
            // Wait for that replica, so that semi-synchronous replication resumes before the next monitor.
            ("post", "promote") if has_replica(context) => {
                replication.resume_semi_sync_when_ready(Urgency::ClientsWait)
            }
            ("post", "start") if has_replica(context) => {
                replication.resume_semi_sync_when_ready(Urgency::Routine)
            }
            _ => replication.announce(),
        }
    } else {
        match (phase, operation) {
            ("pre", "promote") => replication.prepare_promotion(),
            // This matters only to a second primary, see above.
            ("pre", "demote") => Ok(()),
            ("post", "demote") => replication.drain(),
            _ => replication.announce(),
        }
    }
}

/// Whether another instance runs after this transition. A published position does not show that, because it outlasts
/// its server.
fn has_replica(context: &Context) -> bool {
    let keeps_running = |node: &str| context.nodes("stop").all(|stopped| stopped != node);
    let mut running = context.other_nodes("slave").chain(context.other_nodes("master"));

    running.any(keeps_running) || context.other_nodes("start").next().is_some()
}

/// Sets the node attribute by which the administrator places a read-only address.
fn set_readable(context: &Context, readable: bool) {
    let name = context.text("reader_attribute").unwrap_or("readable");
    attribute::set(context, name, if readable { "1" } else { "0" });
}

/// Sleeps between two polls of a wait that started at `begin`. The pauses grow with the wait: most waits are short, and
/// a long one must not load the server.
fn pause(begin: Instant) {
    const SHORTEST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(250);

    std::thread::sleep((begin.elapsed() / 8).clamp(SHORTEST, LONGEST));
}

/// The progress of unfinished work, which is at most 99 %. `None` if `total` is 0.
fn percent(done: u64, total: u64) -> Option<u8> {
    let percent = done.saturating_mul(100).checked_div(total)?;
    u8::try_from(percent.min(99)).ok()
}

/// Logs a failure that must not fail the action.
fn warn_on_failure<T>(prefix: &str, result: Result<T, Failure>) {
    if let Err(failure) = result {
        crate::warn(&format!("{prefix}: {}", failure.reason));
    }
}

/// A condition with the severity of a warning.
fn warning(code: &str, text: String, advice: impl Into<Advice>) -> Condition {
    Condition::new(Severity::Warning, code, text, advice)
}

/// The condition of a replica that is catching up or being reseeded. `progress` is in percent.
fn resync(text: String, progress: Option<u8>) -> Condition {
    let advice = "keep the primary running until this has ended";
    Condition { progress, ..Condition::new(Severity::Warning, RESYNC, text, advice) }
}

#[cfg(test)]
#[path = "mysql_test.rs"]
mod tests;
