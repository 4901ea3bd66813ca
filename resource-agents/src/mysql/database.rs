//! The SQL of replication. The dialect follows from the variables and the syntax that the server supports.

use std::time::Duration;

use super::client::{Client, Error, Row, quoted};
use super::disclosure::ThreadError;
use super::{full_disk, read_only, scheduler};
use crate::declare::{Code, Context, Failure};
use crm_scalar::gtid::Position;

/// Seconds between two connection attempts of a replica.
const CONNECT_RETRY: u32 = 2;
/// For a statement that a concurrent commit can fail.
const ATTEMPTS: u32 = 10;
/// The channel, or in MariaDB's terms the connection, that the agent manages.
const DEFAULT_CHANNEL: &str = "";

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
    /// The number of the receiver's last error, or 0.
    pub receiver_errno: u32,
    /// The applier thread is running.
    pub applying: bool,
    /// The applier's last error.
    pub applier_error: Option<ThreadError>,
    /// The transactions in the relay log.
    pub received: Position,
    /// File and offset in the source's binary log. Unlike `received`, it advances within a transaction.
    pub offset: String,
    /// Seconds that the applier is behind.
    pub lag: Option<u64>,
    /// The administrator has configured a delay.
    pub is_delayed: bool,
    /// The administrator has left databases, tables or servers out of its replication.
    pub is_filtered: bool,
}

/// A replication channel that the administrator has configured.
pub struct Channel {
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: Replica,
}

impl Replica {
    /// Whether one of its threads is running.
    pub fn is_running(&self) -> bool {
        self.receiver_started || self.applying
    }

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
            receiver_errno: get(&["Last_IO_Errno"]).parse().unwrap_or(0),
            applying: get(&["Replica_SQL_Running", "Slave_SQL_Running"]) == "Yes",
            applier_error: ThreadError::new(
                get(&["Last_SQL_Errno"]).parse().unwrap_or(0),
                &get(&["Last_SQL_Error"]),
            ),
            received: Position::read(&get(&["Retrieved_Gtid_Set", "Gtid_IO_Pos"]))
                .unwrap_or_default(),
            offset: format!("{file}:{}", get(&["Read_Source_Log_Pos", "Read_Master_Log_Pos"])),
            lag: get(&["Seconds_Behind_Source", "Seconds_Behind_Master"]).parse().ok(),
            is_delayed: get(&["SQL_Delay"]).parse().is_ok_and(|seconds: u64| seconds > 0),
            is_filtered: row
                .iter()
                .any(|(name, value)| name.starts_with("Replicate_") && !value.is_empty()),
        }
    }
}

impl<'a> Database<'a> {
    /// Asks the server what it supports.
    pub fn open(client: Client<'a>) -> Result<Self, Error> {
        let variables = client.pairs(
            "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
             ('read_only', 'super_read_only', 'event_scheduler', 'server_id', 'server_uuid', \
             'gtid_domain_id', 'gtid_mode', 'log_bin_index')",
        )?;
        Ok(Self { client, variables })
    }

    /// Whether the server has MariaDB's GTIDs, and so its dialect.
    pub fn is_mariadb(&self) -> bool {
        self.variables.contains_key("gtid_domain_id")
    }

    /// Whether `read_only` was set when the session was opened.
    pub fn was_read_only(&self) -> bool {
        self.variables.get("read_only").is_some_and(|value| value != "OFF")
    }

    /// `ON`, `OFF` or `DISABLED`: the state of the event scheduler when the session was opened.
    pub fn scheduler(&self) -> &str {
        self.variables.get(scheduler::VARIABLE).map_or("DISABLED", String::as_str)
    }

    /// The path of the binary log's index, if there is such a log.
    pub fn log_index(&self) -> Option<&str> {
        self.variables.get("log_bin_index").map(String::as_str).filter(|path| !path.is_empty())
    }

    /// What identifies this server in the GTIDs of its own transactions.
    pub fn origin(&self) -> String {
        let name = if self.is_mariadb() { "server_id" } else { "server_uuid" };
        self.variables.get(name).map(|id| id.to_ascii_lowercase()).unwrap_or_default()
    }

    /// Sets `read_only`, and disconnects the clients if they block that for `grace`.
    pub fn refuse_writes(&self, grace: Duration) -> Result<(), Failure> {
        Ok(read_only::enforce(&self.client, self.variables.contains_key("super_read_only"), grace)?)
    }

    /// Clears `read_only`, and with it `super_read_only`.
    pub fn accept_writes(&self) -> Result<(), Failure> {
        self.client.rows("SET GLOBAL read_only=0")?;
        Ok(())
    }

    /// Returns when no global read lock blocks writes. It changes nothing.
    pub fn await_writable(&self, limit: Duration) -> Result<(), Failure> {
        let seconds = limit.as_secs().max(1);
        self.client.rows(&format!(
            "SET SESSION lock_wait_timeout={seconds}; SELECT 1 FROM mysql.db WHERE 0 FOR UPDATE"
        ))?;
        Ok(())
    }

    /// The transactions that the server has committed.
    pub fn executed(&self) -> Result<Position, Failure> {
        let expression = match self.is_mariadb() {
            true => "CONCAT(@@global.gtid_binlog_state, ',', @@global.gtid_current_pos)",
            false => "@@global.gtid_executed",
        };
        self.position(expression)
    }

    /// The value of an SQL expression that gives GTIDs.
    pub fn position(&self, expression: &str) -> Result<Position, Failure> {
        let rows = self.client.rows(&format!("SELECT {expression} AS position"))?;
        let text = rows.first().and_then(|row| row.get("position")).map_or("", String::as_str);
        let unreadable = || Failure::new(Code::Error, format!("\"{text}\" is not a GTID position"));
        Position::read(text).ok_or_else(unreadable)
    }

    /// What a primary has really committed, if a [full disk](full_disk) makes [`Self::executed`] include more.
    pub fn blocked_at(&self) -> Result<Option<Position>, Failure> {
        Ok(if self.is_mariadb() { full_disk::last_commit(&self.client)? } else { None })
    }

    /// Runs `VERB REPLICA REST` for one channel, with `SLAVE` for older servers. Without a channel, MySQL would apply it
    /// to all.
    fn on_channel(&self, verb: &str, rest: &str, channel: &str) -> Result<Vec<Row>, Failure> {
        let name = quoted(channel);
        let wording = |noun| match self.is_mariadb() {
            true => format!("{verb} {noun} {name} {rest}"),
            false => format!("{verb} {noun} {rest} FOR CHANNEL {name}"),
        };
        let mut wordings = vec![wording("REPLICA"), wording("SLAVE")];
        // Servers without channels.
        wordings.extend((channel == DEFAULT_CHANNEL).then(|| format!("{verb} SLAVE {rest}")));
        Ok(self.client.first_supported(&wordings)?)
    }

    /// The channels other than the agent's.
    pub fn other_channels(&self) -> Result<Vec<Channel>, Failure> {
        let (wordings, column) = match self.is_mariadb() {
            true => (["SHOW ALL REPLICAS STATUS", "SHOW ALL SLAVES STATUS"], "Connection_name"),
            false => (["SHOW REPLICA STATUS", "SHOW SLAVE STATUS"], "Channel_Name"),
        };
        let channel = |row: &Row| {
            let name = row.get(column).filter(|name| *name != DEFAULT_CHANNEL)?.clone();
            Some(Channel { name, state: Replica::from_row(row) })
        };
        Ok(self.client.first_supported(&wordings)?.iter().filter_map(channel).collect())
    }

    /// Stops the other channels, and returns those that were running.
    pub fn stop_other_channels(&self) -> Result<Vec<Channel>, Failure> {
        let mut channels = self.other_channels()?;
        channels.retain(|channel| channel.state.is_running());
        for channel in &channels {
            self.on_channel("STOP", "", &channel.name)?;
        }
        Ok(channels)
    }

    /// MariaDB: makes replication continue after what this server has committed, also as a primary.
    fn adopt_own_position(&self) -> Result<(), Failure> {
        self.set_replica_position("@@global.gtid_current_pos")
    }

    /// MariaDB: forgets what this primary has received in its own domain while it was a replica. After a reset of the
    /// binary log, that has higher numbers than the new transactions. A backup would record it as its position, and a
    /// replica that is restored from it would skip the transactions up to there.
    pub fn forget_replica_position(&self) -> Result<(), Failure> {
        let Some(domain) = self.variables.get("gtid_domain_id") else { return Ok(()) };
        let received = self.position("@@global.gtid_slave_pos")?.to_string();
        let (own, others): (Vec<&str>, Vec<&str>) =
            received.split(',').partition(|gtid| gtid.split('-').next() == Some(domain));
        if own.is_empty() {
            return Ok(());
        }

        // With `gtid_strict_mode`, only the very last logged GTID may take its place. A commit can come in between.
        let logged =
            format!("REGEXP_SUBSTR(@@global.gtid_binlog_pos, '(?<![0-9-]){domain}-[0-9]+-[0-9]+')");
        let value = format!(
            "CONCAT_WS(',', NULLIF({}, ''), NULLIF({logged}, ''))",
            quoted(&others.join(","))
        );
        let attempt = || self.set_replica_position(&value);
        (1..ATTEMPTS).fold(attempt(), |result, _| result.or_else(|_| attempt()))
    }

    /// Sets `gtid_slave_pos` to an SQL expression, which MariaDB refuses while any channel is running.
    fn set_replica_position(&self, value: &str) -> Result<(), Failure> {
        let paused = self.stop_other_channels()?;
        let result = self.client.rows(&format!("SET GLOBAL gtid_slave_pos={value}"));
        for Channel { name, state } in &paused {
            let threads = match (state.receiver_started, state.applying) {
                (true, false) => "IO_THREAD",
                (false, true) => "SQL_THREAD",
                _ => "",
            };
            self.on_channel("START", threads, name)?;
        }
        Ok(result.map(drop)?)
    }

    /// MariaDB: gives a server that was restored from a backup the position of that backup.
    pub fn continue_after(&self, position: &Position) -> Result<(), Failure> {
        self.client
            .rows(&format!("SET GLOBAL gtid_slave_pos={}", quoted(&position.to_string())))?;
        match self.executed()? {
            found if found == *position => Ok(()),
            found => Err(Failure::new(
                Code::Error,
                format!("the restored server is at {found}, not at {position}"),
            )),
        }
    }

    /// The state of replication, if a source is configured.
    pub fn replica(&self) -> Result<Option<Replica>, Failure> {
        let rows = self.on_channel("SHOW", "STATUS", DEFAULT_CHANNEL)?;
        let Some(mut replica) = rows.first().map(Replica::from_row) else { return Ok(None) };
        if let Some(error) = &replica.applier_error
            && !self.is_mariadb()
            && let Some(message) = self.worker_error()
        {
            replica.applier_error = ThreadError::new(error.number, &message);
        }
        Ok(Some(replica))
    }

    /// The error of a parallel applier's worker, if the account may read it. The coordinator's omits the table.
    fn worker_error(&self) -> Option<String> {
        let query = "SELECT LAST_ERROR_MESSAGE AS message \
                     FROM performance_schema.replication_applier_status_by_worker \
                     WHERE CHANNEL_NAME = '' AND LAST_ERROR_NUMBER <> 0 \
                     ORDER BY LAST_ERROR_TIMESTAMP LIMIT 1";
        self.client.rows(query).ok()?.first()?.get("message").cloned()
    }

    /// Stops receiving transactions; the relay log is still applied.
    pub fn stop_receiver(&self) -> Result<(), Failure> {
        self.on_channel("STOP", "IO_THREAD", DEFAULT_CHANNEL).map(drop)
    }

    /// Receives transactions again.
    pub fn start_receiver(&self) -> Result<(), Failure> {
        self.on_channel("START", "IO_THREAD", DEFAULT_CHANNEL).map(drop)
    }

    /// Stops replication and removes its configuration.
    pub fn reset_replica(&self) -> Result<(), Failure> {
        self.on_channel("STOP", "", DEFAULT_CHANNEL)?;
        self.on_channel("RESET", "ALL", DEFAULT_CHANNEL).map(drop)
    }

    /// Replicates from a host, with the parameters of the resource.
    pub fn replicate_from(&self, context: &Context, host: &str) -> Result<(), Failure> {
        if self.variables.get("gtid_mode").is_some_and(|mode| mode != "ON") {
            let reason = "replication needs gtid_mode=ON and enforce_gtid_consistency=ON in the \
                          server's configuration";
            return Err(Failure::new(Code::Error, reason));
        }
        self.connect(context, host).or_else(|failure| {
            // A crash can damage the relay log and the files that describe it, which only a reset discards. That also
            // discards the administrator's settings of the channel, such as a delay.
            crate::warn(&format!("resetting replication: {}", failure.reason));
            self.reset_replica()?;
            self.connect(context, host)
        })
    }

    fn connect(&self, context: &Context, host: &str) -> Result<(), Failure> {
        self.on_channel("STOP", "", DEFAULT_CHANNEL)?;
        let wordings = if self.is_mariadb() {
            self.adopt_own_position()?;
            let options = options(context, host, "MASTER");
            vec![format!("CHANGE MASTER TO {options}, MASTER_USE_GTID=slave_pos")]
        } else {
            let change = |statement: &str, word: &str| {
                // By default MySQL 8.4 gives up after 10 attempts.
                let more = format!("{word}_AUTO_POSITION=1, {word}_RETRY_COUNT={}", i32::MAX);
                format!("CHANGE {statement} TO {}, {more}", options(context, host, word))
            };
            // Without TLS, caching_sha2_password needs the source's public key.
            vec![
                change("REPLICATION SOURCE", "SOURCE") + ", GET_SOURCE_PUBLIC_KEY=1 FOR CHANNEL ''",
                change("MASTER", "MASTER") + ", GET_MASTER_PUBLIC_KEY=1 FOR CHANNEL ''",
                change("MASTER", "MASTER") + " FOR CHANNEL ''",
                change("MASTER", "MASTER"),
            ]
        };
        // The server's configuration may override the client's character set.
        let with_escapes =
            |wording: &String| format!("SET NAMES utf8mb4; SET SESSION sql_mode='';\n{wording}");
        self.client.first_supported(&wordings.iter().map(with_escapes).collect::<Vec<_>>())?;
        self.on_channel("START", "", DEFAULT_CHANNEL).map(drop)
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
