//! The SQL of replication. The dialect follows from the variables and the syntax that the server supports.

use std::time::Duration;

use super::client::{Client, Row, quoted};
use super::gtid::Position;
use super::read_only;
use crate::declare::{Code, Context, Failure};

/// Seconds between two connection attempts of a replica.
const CONNECT_RETRY: u32 = 2;
/// How long clients may delay a demotion.
const LOCK_GRACE: Duration = Duration::from_secs(5);

/// A session with the local server.
pub struct Database<'a> {
    /// The replication account.
    pub client: Client<'a>,
    variables: Row,
}

/// What `SHOW REPLICA STATUS` reports.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    /// The host that it replicates from.
    pub source: String,
    /// The receiver thread is running, whether or not it is connected.
    pub receiver_started: bool,
    /// The receiver thread is connected.
    pub connected: bool,
    /// The receiver's last error.
    pub receiver_error: String,
    /// The applier thread is running.
    pub applying: bool,
    /// The applier's last error.
    pub applier_error: String,
    /// The transactions in the relay log.
    pub received: Position,
    /// File and offset in the source's binary log. Unlike `received`, it advances within a transaction.
    pub offset: String,
    /// Seconds that the applier is behind.
    pub lag: Option<u64>,
}

impl Replica {
    fn from_row(row: &Row) -> Self {
        let get = |names: &[&str]| {
            names.iter().find_map(|name| row.get(*name)).cloned().unwrap_or_default()
        };
        let receiver = get(&["Replica_IO_Running", "Slave_IO_Running"]);
        let file = get(&["Source_Log_File", "Master_Log_File"]);
        Self {
            source: get(&["Source_Host", "Master_Host"]),
            receiver_started: receiver != "No",
            connected: receiver == "Yes",
            receiver_error: get(&["Last_IO_Error"]),
            applying: get(&["Replica_SQL_Running", "Slave_SQL_Running"]) == "Yes",
            applier_error: get(&["Last_SQL_Error"]),
            received: Position::read(&get(&["Retrieved_Gtid_Set", "Gtid_IO_Pos"]))
                .unwrap_or_default(),
            offset: format!("{file}:{}", get(&["Read_Source_Log_Pos", "Read_Master_Log_Pos"])),
            lag: get(&["Seconds_Behind_Source", "Seconds_Behind_Master"]).parse().ok(),
        }
    }
}

impl<'a> Database<'a> {
    /// Asks the server what it supports.
    pub fn open(client: Client<'a>) -> Result<Self, Failure> {
        let variables = client.pairs(
            "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
             ('read_only', 'server_id', 'server_uuid', 'gtid_domain_id', 'gtid_mode')",
        )?;
        Ok(Self { client, variables })
    }

    /// Whether GTIDs have MariaDB's form.
    fn has_domains(&self) -> bool {
        self.variables.contains_key("gtid_domain_id")
    }

    /// Whether `read_only` was set when the session was opened.
    pub fn was_read_only(&self) -> bool {
        self.variables.get("read_only").is_some_and(|value| value != "OFF")
    }

    /// What identifies this server in the GTIDs of its own transactions.
    pub fn origin(&self) -> String {
        let name = if self.has_domains() { "server_id" } else { "server_uuid" };
        self.variables.get(name).map(|id| id.to_ascii_lowercase()).unwrap_or_default()
    }

    /// Sets `read_only`, and disconnects the clients if they block that.
    pub fn refuse_writes(&self, context: &Context) -> Result<(), Failure> {
        Ok(read_only::enforce(&self.client, LOCK_GRACE.min(context.timeout() / 4))?)
    }

    /// Clears `read_only`.
    pub fn accept_writes(&self) -> Result<(), Failure> {
        self.client.rows("SET GLOBAL read_only=0")?;
        Ok(())
    }

    /// The transactions that the server has committed.
    pub fn executed(&self) -> Result<Position, Failure> {
        let expression = match self.has_domains() {
            true => "CONCAT(@@global.gtid_binlog_state, ',', @@global.gtid_current_pos)",
            false => "@@global.gtid_executed",
        };
        let rows = self.client.rows(&format!("SELECT {expression} AS position"))?;
        let text = rows.first().and_then(|row| row.get("position")).map_or("", String::as_str);
        let unreadable = || Failure::new(Code::Error, format!("\"{text}\" is not a GTID position"));
        Position::read(text).ok_or_else(unreadable)
    }

    /// Runs statements in which `REPLICA` is `SLAVE` for older servers.
    fn replica_statement(&self, statements: &str) -> Result<Vec<Row>, Failure> {
        Ok(self.client.first_supported(&[statements, &statements.replace("REPLICA", "SLAVE")])?)
    }

    /// The state of replication, if a source is configured.
    pub fn replica(&self) -> Result<Option<Replica>, Failure> {
        let rows = self.replica_statement("SHOW REPLICA STATUS")?;
        let Some(mut replica) = rows.first().map(Replica::from_row) else { return Ok(None) };
        if replica.applier_error.starts_with("Coordinator stopped")
            && let Some(error) = self.worker_error()
        {
            replica.applier_error = error;
        }
        replica.applier_error = cause(&replica.applier_error).to_owned();
        Ok(Some(replica))
    }

    /// The error of a parallel applier's worker, if the account may read it. The coordinator's omits the cause.
    fn worker_error(&self) -> Option<String> {
        let query = "SELECT LAST_ERROR_MESSAGE AS message \
                     FROM performance_schema.replication_applier_status_by_worker \
                     WHERE LAST_ERROR_NUMBER <> 0 ORDER BY LAST_ERROR_TIMESTAMP LIMIT 1";
        self.client.rows(query).ok()?.first()?.get("message").cloned()
    }

    /// Stops receiving transactions; the relay log is still applied.
    pub fn stop_receiver(&self) -> Result<(), Failure> {
        self.replica_statement("STOP REPLICA IO_THREAD").map(drop)
    }

    /// Stops replication and removes its configuration.
    pub fn reset_replica(&self) -> Result<(), Failure> {
        self.replica_statement("STOP REPLICA; RESET REPLICA ALL").map(drop)
    }

    /// Replicates from a host, with the parameters of the resource.
    pub fn replicate_from(&self, context: &Context, host: &str) -> Result<(), Failure> {
        if self.variables.get("gtid_mode").is_some_and(|mode| mode != "ON") {
            let reason = "replication needs gtid_mode=ON and enforce_gtid_consistency=ON in the \
                          server's configuration";
            return Err(Failure::new(Code::Error, reason));
        }
        self.replica_statement("STOP REPLICA")?;
        let wordings = if self.has_domains() {
            // Transactions that it committed as a primary count as well.
            vec![format!(
                "SET GLOBAL gtid_slave_pos=@@global.gtid_current_pos; \
                 CHANGE MASTER TO {}, MASTER_USE_GTID=slave_pos",
                options(context, host, "MASTER")
            )]
        } else {
            let change = |statement: &str, word: &str| {
                // By default MySQL 8.4 gives up after 10 attempts.
                let more = format!("{word}_AUTO_POSITION=1, {word}_RETRY_COUNT={}", i32::MAX);
                format!("CHANGE {statement} TO {}, {more}", options(context, host, word))
            };
            // Without TLS, caching_sha2_password needs the source's public key.
            vec![
                change("REPLICATION SOURCE", "SOURCE") + ", GET_SOURCE_PUBLIC_KEY=1",
                change("MASTER", "MASTER") + ", GET_MASTER_PUBLIC_KEY=1",
                change("MASTER", "MASTER"),
            ]
        };
        // The server's configuration may override the client's character set.
        let with_escapes =
            |wording: &String| format!("SET NAMES utf8mb4; SET SESSION sql_mode='';\n{wording}");
        self.client.first_supported(&wordings.iter().map(with_escapes).collect::<Vec<_>>())?;
        self.replica_statement("START REPLICA").map(drop)
    }
}

/// The connection options that all dialects share, each beginning with `word`.
fn options(context: &Context, host: &str, word: &str) -> String {
    let text = |name| quoted(context.text(name).unwrap_or_default());
    let mut all = vec![
        format!("{word}_HOST={}", quoted(host)),
        format!("{word}_PORT={}", context.integer("replication_port")),
        format!("{word}_USER={}", text("replication_user")),
        format!("{word}_PASSWORD={}", text("replication_passwd")),
        format!("{word}_CONNECT_RETRY={CONNECT_RETRY}"),
    ];
    if context.is_true("replication_require_ssl") {
        all.push(format!("{word}_SSL=1"));
        for (option, name) in [
            ("CA", "replication_master_ssl_ca"),
            ("CERT", "replication_master_ssl_cert"),
            ("KEY", "replication_master_ssl_key"),
        ] {
            if context.text(name).is_some() {
                all.push(format!("{word}_SSL_{option}={}", text(name)));
            }
        }
    }
    all.join(", ")
}

/// An applier's error without the log coordinates around it, which would crowd the cause out of the status.
fn cause(error: &str) -> &str {
    let error = match error.split_once("; ") {
        Some((worker, rest)) if worker.starts_with("Worker ") => rest,
        _ => error,
    };
    let error = error.strip_prefix("Could not execute ").unwrap_or(error);
    error.split_once("; handler error").map_or(error, |(before, _)| before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_reduced_to_its_cause() {
        let wanted = "Write_rows event on table s.t; Duplicate entry '1', Error_code: 1062";
        let error = format!(
            "Worker 1 failed executing transaction 'a:5' at source log b.1, end_log_pos 9; \
             Could not execute {wanted}; handler error HA_ERR_FOUND_DUPP_KEY"
        );
        assert_eq!(cause(&error), wanted);
        assert_eq!(cause("Error 'x; y' on query"), "Error 'x; y' on query");
    }
}
