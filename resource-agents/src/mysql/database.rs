//! The SQL statements that inspect and control replication, for MariaDB and MySQL.
//!
//! The dialect follows from the variables that the server has. Where releases differ in syntax, a statement has several
//! *wordings*, which are tried in turn until the server can parse one. A *channel* is one replication connection of a
//! replica; the agent manages the unnamed default channel, and the administrator may configure others.
//!
//! A replica's *receiver* thread copies the source's binary log into the relay log, and its *applier* commits from
//! there. A *position* is a set of transactions, given by their GTIDs. MariaDB numbers its GTIDs within a *domain*, and
//! has two positions: what it has logged (`gtid_binlog_pos`), and what it has applied as a replica (`gtid_slave_pos`),
//! after which replication continues. `gtid_current_pos` combines them.

use std::time::Duration;

use super::client::{Client, Error, Row, quoted};
use super::disclosure::ThreadError;
use super::options::Options;
use super::settings::{self, Settings};
use super::{full_disk, read_only, scheduler};
use crate::declare::{Code, Context, Failure};
use crm_scalar::gtid::Position;

/// Seconds between two connection attempts of a replica.
const CONNECT_RETRY: u32 = 2;
/// How often a statement is tried that fails if a commit happens at the same time.
const ATTEMPTS: u32 = 10;
/// The channel, or in MariaDB's terms the connection, that the agent manages.
const DEFAULT_CHANNEL: &str = "";

/// The variables that the agent needs besides those in the table of settings.
const VARIABLES: [&str; 10] = [
    "version",
    "read_only",
    "super_read_only",
    "event_scheduler",
    "server_id",
    "server_uuid",
    "gtid_domain_id",
    "log_bin_index",
    "rpl_semi_sync_slave_enabled",
    "rpl_semi_sync_replica_enabled",
];

/// The local server, as one of the agent's accounts sees it.
pub struct Database<'a> {
    /// The account.
    pub client: Client<'a>,
    /// The global variables at the time of [`Self::open`].
    pub variables: Settings,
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

    /// Parses a row of `SHOW REPLICA STATUS`, whose column names depend on the server and its release.
    fn from_row(row: &Row) -> Self {
        let column = |names: &[&str]| first_column(row, names);

        let receiver_state = column(&["Replica_IO_Running", "Slave_IO_Running"]);
        let received = Position::read(column(&["Retrieved_Gtid_Set", "Gtid_IO_Pos"]));
        let log_file = column(&["Source_Log_File", "Master_Log_File"]);
        let log_offset = column(&["Read_Source_Log_Pos", "Read_Master_Log_Pos"]);

        let applier_state = column(&["Replica_SQL_Running", "Slave_SQL_Running"]);
        let applier_errno = column(&["Last_SQL_Errno"]).parse().unwrap_or(0);
        let is_filtered =
            row.iter().any(|(name, value)| name.starts_with("Replicate_") && !value.is_empty());

        Self {
            source: column(&["Source_Host", "Master_Host"]).to_owned(),
            // Besides "Yes" and "No", there are states such as "Connecting".
            receiver_started: receiver_state != "No",
            connected: receiver_state == "Yes",
            receiver_errno: column(&["Last_IO_Errno"]).parse().unwrap_or(0),
            applying: applier_state == "Yes",
            applier_error: ThreadError::new(applier_errno, column(&["Last_SQL_Error"])),
            received: received.unwrap_or_default(),
            offset: format!("{log_file}:{log_offset}"),
            lag: column(&["Seconds_Behind_Source", "Seconds_Behind_Master"]).parse().ok(),
            is_delayed: column(&["SQL_Delay"]).parse().is_ok_and(|seconds: u64| seconds > 0),
            is_filtered,
        }
    }
}

/// The value in the first of these columns that the row has, or the empty string if it has none of them.
fn first_column<'r>(row: &'r Row, names: &[&str]) -> &'r str {
    names.iter().find_map(|name| row.get(*name)).map_or("", String::as_str)
}

impl<'a> Database<'a> {
    /// Reads the global variables that show the dialect and the role of the server.
    pub fn open(client: Client<'a>) -> Result<Self, Error> {
        let variables = Settings(client.pairs(&Settings::query(&VARIABLES))?);
        Ok(Self { client, variables })
    }

    /// Whether the server has MariaDB's GTIDs, and so its dialect.
    pub fn is_mariadb(&self) -> bool {
        self.variables.get("gtid_domain_id").is_some()
    }

    /// Whether `read_only` was set at the time of [`Self::open`].
    pub fn was_read_only(&self) -> bool {
        self.variables.get("read_only").is_some_and(|value| value != "OFF")
    }

    /// `ON`, `OFF` or `DISABLED`: the state of the event scheduler at the time of [`Self::open`].
    pub fn scheduler(&self) -> &str {
        self.variables.get(scheduler::VARIABLE).unwrap_or("DISABLED")
    }

    /// Whether semi-synchronous acknowledgements were switched off at the time of [`Self::open`], or had no plug-in.
    pub fn withheld_acknowledgements(&self) -> bool {
        let names = ["rpl_semi_sync_slave_enabled", "rpl_semi_sync_replica_enabled"];
        !names.iter().any(|name| self.variables.get(name) == Some("ON"))
    }

    /// Whether the server refuses to let the account set `read_only`, as a promotion must. The value does not change.
    pub fn refuses_role_change(&self) -> bool {
        let result = self.client.rows("SET GLOBAL read_only=@@global.read_only");
        result.is_err_and(|error| error.is_lack_of_privilege())
    }

    /// Whether the server has no binary log. Its position then stands still, however much is written.
    pub fn lacks_binary_log(&self) -> bool {
        self.variables.get("log_bin") == Some("OFF")
    }

    /// Makes every commit durable, as the agent's start does, except where `overrides` have another choice. A server that
    /// was started outside the cluster has only the options of its files.
    pub fn flush_every_commit(&self, overrides: &Options) -> Result<(), Error> {
        for setting in settings::flushing() {
            let is_other = self.variables.get(setting.name) != Some(setting.safe);
            if is_other && overrides.value(&setting.option_name()).is_none() {
                self.client.rows(&format!("SET GLOBAL {}={}", setting.name, setting.safe))?;
            }
        }
        Ok(())
    }

    /// The path of the binary log's index, if there is such a log.
    pub fn log_index(&self) -> Option<&str> {
        self.variables.get("log_bin_index").filter(|path| !path.is_empty())
    }

    /// What identifies this server in the GTIDs of its own transactions.
    pub fn origin(&self) -> String {
        let name = if self.is_mariadb() { "server_id" } else { "server_uuid" };
        self.variables.get(name).map(|id| id.to_ascii_lowercase()).unwrap_or_default()
    }

    /// Sets `read_only`, and disconnects the clients if they block that for `grace`.
    pub fn refuse_writes(&self, grace: Duration) -> Result<(), Failure> {
        let has_super_read_only = self.variables.get("super_read_only").is_some();
        Ok(read_only::enforce(&self.client, has_super_read_only, grace)?)
    }

    /// Clears `read_only`, and with it `super_read_only`.
    pub fn accept_writes(&self) -> Result<(), Failure> {
        self.client.rows("SET GLOBAL read_only=0")?;
        Ok(())
    }

    /// Waits up to `limit` until no global read lock blocks writes. The statement changes no data.
    pub fn await_writable(&self, limit: Duration) -> Result<(), Failure> {
        let seconds = limit.as_secs().max(1);
        self.client.rows(&format!(
            "SET SESSION lock_wait_timeout={seconds}; SELECT 1 FROM mysql.db WHERE 0 FOR UPDATE"
        ))?;
        Ok(())
    }

    /// The transactions that the server has committed.
    pub fn executed(&self) -> Result<Position, Failure> {
        if self.is_mariadb() {
            // `gtid_binlog_state` has the last logged GTID of each server in each domain. `gtid_current_pos` adds what
            // was applied as a replica without being logged.
            self.position("CONCAT(@@global.gtid_binlog_state, ',', @@global.gtid_current_pos)")
        } else {
            self.position("@@global.gtid_executed")
        }
    }

    /// The value of an SQL expression that gives GTIDs.
    pub fn position(&self, expression: &str) -> Result<Position, Failure> {
        let rows = self.client.rows(&format!("SELECT {expression} AS position"))?;
        let text = rows.first().map_or("", |row| first_column(row, &["position"]));

        Position::read(text)
            .ok_or_else(|| Failure::new(Code::Error, format!("\"{text}\" is not a GTID position")))
    }

    /// What a primary has really committed, if a [full disk](full_disk) blocks a commit. MariaDB includes that commit
    /// in [`Self::executed`]. `None` if no commit is blocked, and on MySQL.
    pub fn position_before_blocked_commit(&self) -> Result<Option<Position>, Failure> {
        if self.is_mariadb() { full_disk::last_commit(&self.client) } else { Ok(None) }
    }

    /// Whether a [full disk](full_disk) keeps the server from telling what it has committed. Never on MySQL.
    pub fn is_log_index_locked(&self) -> Result<bool, Failure> {
        Ok(self.is_mariadb() && full_disk::is_index_locked(&self.client)?)
    }

    /// Runs `VERB REPLICA REST` for one channel, with `SLAVE` for older servers. The channel is always named, because
    /// MySQL would otherwise apply the statement to all channels.
    fn on_channel(&self, verb: &str, rest: &str, channel: &str) -> Result<Vec<Row>, Failure> {
        let name = quoted(channel);

        let mut wordings = Vec::new();
        for noun in ["REPLICA", "SLAVE"] {
            wordings.push(if self.is_mariadb() {
                format!("{verb} {noun} {name} {rest}")
            } else {
                format!("{verb} {noun} {rest} FOR CHANNEL {name}")
            });
        }
        if channel == DEFAULT_CHANNEL {
            // For servers without channels.
            wordings.push(format!("{verb} SLAVE {rest}"));
        }

        Ok(self.client.first_supported(&wordings)?)
    }

    /// The channels other than the agent's.
    pub fn other_channels(&self) -> Result<Vec<Channel>, Failure> {
        let wordings = if self.is_mariadb() {
            ["SHOW ALL REPLICAS STATUS", "SHOW ALL SLAVES STATUS"]
        } else {
            ["SHOW REPLICA STATUS", "SHOW SLAVE STATUS"]
        };
        let name_column = if self.is_mariadb() { "Connection_name" } else { "Channel_Name" };

        let mut channels = Vec::new();
        for row in self.client.first_supported(&wordings)? {
            if let Some(name) = row.get(name_column)
                && name != DEFAULT_CHANNEL
            {
                channels.push(Channel { name: name.clone(), state: Replica::from_row(&row) });
            }
        }
        Ok(channels)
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

    /// MariaDB: makes replication continue after what this server has committed, including its time as a primary.
    fn adopt_own_position(&self) -> Result<(), Failure> {
        self.set_replica_position("@@global.gtid_current_pos")
    }

    /// MariaDB: after a reset of this primary's binary log, forgets what it received as a replica in its own domain.
    ///
    /// For example, `gtid_slave_pos` is still 0-2-500, while the new log has only reached 0-1-3. A backup would record
    /// the higher GTID as its position, and a replica that is restored from it would skip the transactions up to 500.
    pub fn forget_replica_position(&self) -> Result<(), Failure> {
        let Some(domain) = self.variables.get("gtid_domain_id") else { return Ok(()) };

        let received = self.position("@@global.gtid_slave_pos")?.to_string();
        let (own_domain, other_domains): (Vec<&str>, Vec<&str>) =
            received.split(',').partition(|gtid| gtid.split('-').next() == Some(domain));
        if own_domain.is_empty() {
            return Ok(());
        }

        // The new value keeps the other domains. For the own domain it has the last logged GTID, the only one that
        // `gtid_strict_mode` accepts. The server looks that up within the statement, because commits continue.
        let last_logged =
            format!("REGEXP_SUBSTR(@@global.gtid_binlog_pos, '(?<![0-9-]){domain}-[0-9]+-[0-9]+')");
        let expression = format!(
            "CONCAT_WS(',', NULLIF({}, ''), NULLIF({last_logged}, ''))",
            quoted(&other_domains.join(","))
        );

        // A commit between the evaluation and the assignment makes the statement fail. Only the error of the last
        // attempt is returned.
        for _ in 1..ATTEMPTS {
            if self.set_replica_position(&expression).is_ok() {
                return Ok(());
            }
        }
        self.set_replica_position(&expression)
    }

    /// Sets `gtid_slave_pos` to an SQL expression. MariaDB refuses that while any channel is running, so the other
    /// channels are paused meanwhile.
    fn set_replica_position(&self, expression: &str) -> Result<(), Failure> {
        let paused = self.stop_other_channels()?;
        let result = self.client.rows(&format!("SET GLOBAL gtid_slave_pos={expression}"));

        // Restart the threads that were running, even if the statement has failed.
        for Channel { name, state } in &paused {
            let threads = match (state.receiver_started, state.applying) {
                (true, false) => "IO_THREAD",
                (false, true) => "SQL_THREAD",
                // Both were running. Without a name, the statement starts both.
                _ => "",
            };
            self.on_channel("START", threads, name)?;
        }

        result?;
        Ok(())
    }

    /// MariaDB: gives a server that was restored from a backup the position of that backup.
    ///
    /// Its new binary log must name that position too. Otherwise the log would look like the whole history, and a
    /// replica with an empty position would be served from there, and miss everything before it.
    pub fn continue_after(&self, position: &Position) -> Result<(), Failure> {
        let literal = quoted(&position.to_string());
        let has_empty_log = self.position("@@global.gtid_binlog_state")? == Position::default();
        if has_empty_log && self.log_index().is_some() {
            self.client.rows(&format!("SET GLOBAL gtid_binlog_state={literal}"))?;
        }
        self.client.rows(&format!("SET GLOBAL gtid_slave_pos={literal}"))?;

        let executed = self.executed()?;
        if executed != *position {
            let reason = format!("the restored server is at {executed}, not at {position}");
            return Err(Failure::new(Code::Error, reason));
        }
        Ok(())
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

    /// MySQL: the error of a parallel applier's worker, if the account may read it. Unlike the summary in the
    /// replica's status, it names the table.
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
        let Err(failure) = self.connect(context, host) else { return Ok(()) };

        // A crash can damage the relay log and the files that describe it, which only a reset discards. The reset is
        // not the first choice, because it also discards the administrator's settings of the channel, such as a delay.
        crate::warn(&format!("resetting replication: {}", failure.reason));
        self.reset_replica()?;
        self.connect(context, host)
    }

    /// Points the default channel to a host, and starts it.
    fn connect(&self, context: &Context, host: &str) -> Result<(), Failure> {
        self.on_channel("STOP", "", DEFAULT_CHANNEL)?;

        let changes = if self.is_mariadb() {
            self.adopt_own_position()?;
            let options = connection_options(context, host, "MASTER");
            vec![format!("CHANGE MASTER TO {options}, MASTER_USE_GTID=slave_pos")]
        } else {
            mysql_change_source(context, host)
        };

        // The quoted values need UTF-8 and backslash escapes, which the server's configuration may have overridden.
        let wordings: Vec<String> = changes
            .iter()
            .map(|change| format!("SET NAMES utf8mb4; SET SESSION sql_mode='';\n{change}"))
            .collect();
        self.client.first_supported(&wordings)?;

        self.on_channel("START", "", DEFAULT_CHANNEL).map(drop)
    }
}

/// The wordings of MySQL's statement that changes the source, from the newest syntax to the oldest.
fn mysql_change_source(context: &Context, host: &str) -> Vec<String> {
    let change_source =
        format!("CHANGE REPLICATION SOURCE TO {}", mysql_options(context, host, "SOURCE"));
    let change_master = format!("CHANGE MASTER TO {}", mysql_options(context, host, "MASTER"));

    // Without TLS, caching_sha2_password needs the source's public key.
    vec![
        format!("{change_source}, GET_SOURCE_PUBLIC_KEY=1 FOR CHANNEL ''"),
        format!("{change_master}, GET_MASTER_PUBLIC_KEY=1 FOR CHANNEL ''"),
        format!("{change_master} FOR CHANNEL ''"),
        change_master,
    ]
}

/// The [`connection_options`], followed by those that all releases of MySQL need.
fn mysql_options(context: &Context, host: &str, prefix: &str) -> String {
    let shared = connection_options(context, host, prefix);

    // By default MySQL 8.4 gives up after 10 attempts to connect.
    format!("{shared}, {prefix}_AUTO_POSITION=1, {prefix}_RETRY_COUNT={}", i32::MAX)
}

/// The connection options that all dialects share. `prefix` begins their names, and is `MASTER` or `SOURCE`.
fn connection_options(context: &Context, host: &str, prefix: &str) -> String {
    let quoted_parameter = |name| quoted(context.text(name).unwrap_or_default());
    let mut options = vec![
        format!("{prefix}_HOST={}", quoted(host)),
        format!("{prefix}_PORT={}", context.integer("replication_port")),
        format!("{prefix}_USER={}", quoted_parameter("replication_user")),
        format!("{prefix}_PASSWORD={}", quoted_parameter("replication_passwd")),
        format!("{prefix}_CONNECT_RETRY={CONNECT_RETRY}"),
    ];

    if context.is_true("replication_require_ssl") {
        options.push(format!("{prefix}_SSL=1"));
        for (option, parameter) in [
            ("CA", "replication_master_ssl_ca"),
            ("CERT", "replication_master_ssl_cert"),
            ("KEY", "replication_master_ssl_key"),
        ] {
            if let Some(file) = context.text(parameter) {
                options.push(format!("{prefix}_SSL_{option}={}", quoted(file)));
            }
        }
    }
    options.join(", ")
}
