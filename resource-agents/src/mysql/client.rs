//! Runs SQL statements through the client program (`mysql`), which supports every authentication method.
//!
//! Two errors show that the server works although the agent cannot use it. A *refusal* is a rejected login.
//! *Exhaustion* means that the server or the account has no free connection.
//!
//! A statement passes through three layers:
//!
//! 1. [`Client::run`] switches to the substitute account after a refusal.
//! 2. [`Client::run_when_vacant`] retries during exhaustion.
//! 3. [`Client::run_once`] uses a session that is kept open, or starts the program anew.
//!
//! The [`Substitute`] is a second account, which [`login`](super::login) sets up. [`Login`] decides how long a session
//! lasts. The exception to the layers is a [connected](Client::connected) client, whose [`Client::rows`] uses its one
//! session directly.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use super::connection::Connection;
use super::handshake::Greeted;
use super::timeouts::Timeouts;
use super::{disclosure, pause};
use crate::declare::{Code, Failure};

/// `ER_PARSE_ERROR`: the server does not know this syntax.
const SYNTAX_ERROR: u32 = 1064;
/// `ER_ACCESS_DENIED_ERROR`: the password is wrong.
pub const ACCESS_DENIED: u32 = 1045;
/// The errors with which a working server refuses an account.
const REFUSALS: [u32; 10] = [
    // The account is unknown, or has another password.
    ACCESS_DENIED,
    1130,
    1698,
    // Its password has expired.
    1820,
    1862,
    // It is locked, in MySQL.
    3118,
    3955,
    // It is locked, in MariaDB.
    4150,
    4151,
    // Its authentication plugin is not loaded. MySQL 8.4 also reports this for some unknown accounts.
    1524,
];
/// `ER_CON_COUNT_ERROR`: the server has reached `max_connections`.
pub const TOO_MANY_CONNECTIONS: u32 = 1040;
/// The account has reached `max_user_connections`, or a limit of its own.
const ACCOUNT_LIMITS: [u32; 2] = [1203, 1226];
/// `CR_CONNECTION_ERROR`. MariaDB's client also reports an error in the server's greeting with this number.
const CANNOT_CONNECT: u32 = 2002;
/// A session has ended: the server has gone away, the connection is lost, was killed, or was idle for too long.
const DISCONNECTIONS: [u32; 4] = [2006, 2013, 1927, 4031];
/// `ER_LOCK_WAIT_TIMEOUT`.
const LOCK_TIMEOUT: u32 = 1205;
/// `ER_SPECIFIC_ACCESS_DENIED_ERROR`.
const PRIVILEGE_NEEDED: u32 = 1227;
/// The most statements that [`Client::run_each`] passes to one run of the program. Their errors must fit into a pipe.
const BATCH: usize = 50;
/// Parameters that child processes must not inherit.
pub const SECRETS: [&str; 2] = ["OCF_RESKEY_replication_passwd", "OCF_RESKEY_test_passwd"];

/// An account on the local server.
pub struct Client<'a> {
    /// The client program.
    pub program: PathBuf,
    /// The server's socket.
    pub socket: &'a Path,
    /// The user.
    pub user: &'a str,
    /// The password. Without it, the client's option files may supply one.
    pub password: Option<&'a str>,
    /// Takes over when the server refuses this account, which can happen between any two statements.
    pub substitute: Option<Box<Substitute<'a>>>,
    /// How long it waits for the server.
    pub timeouts: Timeouts,
    /// The error of the first statement for which no connection became free in time. All later ones fail with it.
    exhaustion: OnceLock<Error>,
    login: Login,
}

/// When a [`Client`] logs in.
enum Login {
    /// For each call, which runs the program anew.
    EveryCall,
    /// Once. If the connection breaks, it is not opened again.
    Once(Mutex<Connection>),
    /// Whenever no session is idle. A call takes the idle session out of the mutex, so that a call from another thread
    /// need not wait for it.
    OnDemand(Mutex<Option<Connection>>),
}

/// The account that takes over when the server refuses that of a [`Client`].
pub struct Substitute<'a> {
    /// The other account.
    pub client: Client<'a>,
    /// The refusal of the first account. Once this is set, the substitute runs all statements.
    pub refusal: OnceLock<Error>,
}

/// A result row, by column name.
pub type Row = BTreeMap<String, String>;

/// An error of the client or the server. It never contains the password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    number: Option<u32>,
    message: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::new(Code::Error, format!("query failed: {error}"))
    }
}

impl Error {
    /// Whether the server has refused the login.
    pub fn is_refusal(&self) -> bool {
        self.number.is_some_and(|number| REFUSALS.contains(&number))
    }

    /// Whether the server or the account has no free connection.
    pub fn is_exhaustion(&self) -> bool {
        self.number == Some(TOO_MANY_CONNECTIONS) || self.is_account_limit()
    }

    /// Whether the account has reached its own limit of connections.
    pub fn is_account_limit(&self) -> bool {
        self.number.is_some_and(|number| ACCOUNT_LIMITS.contains(&number))
    }

    /// Whether the statement has given up waiting for a lock.
    pub fn is_lock_timeout(&self) -> bool {
        self.number == Some(LOCK_TIMEOUT)
    }

    /// Whether the account lacks a global privilege that the statement needs.
    pub fn is_lack_of_privilege(&self) -> bool {
        self.number == Some(PRIVILEGE_NEEDED)
    }

    fn is_disconnection(&self) -> bool {
        self.number.is_some_and(|number| DISCONNECTIONS.contains(&number))
    }

    /// Describes the error without the application's data, which the server's message may quote.
    pub fn without_values(&self) -> String {
        self.number.map_or_else(|| disclosure::excerpt(&self.message), disclosure::describe)
    }

    /// Extracts the error from the client's standard error, which also echoes the failed statement.
    fn from_output(stderr: &str, statements: &str) -> Self {
        let has_password =
            statements.contains("_PASSWORD=") || statements.contains("IDENTIFIED BY");

        let mut line = stderr.lines().rev().find(|line| line.starts_with("ERROR"));
        if line.is_none() && !has_password {
            // With a password, the last line could be the echoed statement.
            line = stderr.lines().last();
        }
        let line = line.unwrap_or("the client failed without a message");

        // The line has the form `ERROR 1045 (28000): text`.
        let number = line.split(' ').nth(1).and_then(|word| word.parse().ok());
        let message = if has_password { without_quotation(line) } else { line.to_owned() };
        Self { number, message }
    }
}

/// Cuts an error message at its first quote. Servers quote parts of the statement, truncated anywhere, so the end of
/// the quotation cannot be found reliably. Only the known ending "is too long for ..." is kept.
fn without_quotation(line: &str) -> String {
    let Some((before, rest)) = line.split_once('\'') else { return line.to_owned() };

    match rest.rsplit_once("' is ") {
        Some((_, ending)) if ending.starts_with("too long for ") => {
            format!("{before}'...' is {ending}")
        }
        _ => format!("{before}'...'"),
    }
}

impl<'a> Client<'a> {
    /// An account without a substitute.
    pub fn new(
        program: PathBuf,
        socket: &'a Path,
        user: &'a str,
        password: Option<&'a str>,
        timeouts: Timeouts,
    ) -> Self {
        Self {
            program,
            socket,
            user,
            password,
            substitute: None,
            timeouts,
            exhaustion: OnceLock::new(),
            login: Login::EveryCall,
        }
    }

    /// Keeps one connection for all calls of [`Self::rows`]. After one call has failed, all later ones fail.
    pub fn connected(mut self) -> Result<Self, Error> {
        // A first statement shows which of the two accounts the server accepts.
        self.rows("DO 1")?;
        if let Some(substitute) = self.substitute.take()
            && substitute.refusal.get().is_some()
        {
            self = substitute.client;
        }

        self.login = Login::Once(Mutex::new(self.open_session()?));
        Ok(self)
    }

    /// Reuses sessions where possible. A change of the role takes dozens of statements, and applications wait for it.
    #[must_use]
    pub fn reusing_sessions(self) -> Self {
        Self { login: Login::OnDemand(Mutex::default()), ..self }
    }

    /// The error with which a statement has found no free connection, if one has.
    pub fn exhaustion(&self) -> Option<&Error> {
        self.exhaustion.get().or_else(|| self.substitute.as_ref()?.client.exhaustion())
    }

    /// Runs statements, of which at most one returns rows.
    pub fn rows(&self, statements: &str) -> Result<Vec<Row>, Error> {
        let Login::Once(connection) = &self.login else { return self.run(statements, &[]) };

        let answer = connection.lock().unwrap_or_else(PoisonError::into_inner).ask(statements);
        let text = answer.map_err(|error| self.program_error(&error))?;
        Ok(parse_rows(&text))
    }

    /// Runs a statement with a short result in a session of its own. Returns `None` if it has not ended within `limit`.
    /// Other users can see the statement, so it must not contain a secret.
    pub fn rows_within(&self, statement: &str, limit: Duration) -> Result<Option<Vec<Row>>, Error> {
        let account = match &self.substitute {
            Some(substitute) if substitute.refusal.get().is_some() => &substitute.client,
            _ => self,
        };
        let failed = |error| self.program_error(&error);
        let mut program = account.command();
        program.arg("--execute").arg(statement);
        let mut child = program.spawn().map_err(failed)?;

        let begin = Instant::now();
        while child.try_wait().map_err(failed)?.is_none() {
            if begin.elapsed() >= limit {
                child.kill().and_then(|()| child.wait()).map_err(failed)?;
                return Ok(None);
            }
            pause(begin);
        }
        rows_of(&child.wait_with_output().map_err(failed)?, statement).map(Some)
    }

    /// Runs the first of several equivalent wordings that the server can parse.
    pub fn first_supported(&self, wordings: &[impl AsRef<str>]) -> Result<Vec<Row>, Error> {
        let mut result = Ok(Vec::new());
        for wording in wordings {
            result = self.rows(wording.as_ref());
            if !matches!(result, Err(Error { number: Some(SYNTAX_ERROR), .. })) {
                break;
            }
        }
        result
    }

    /// Runs `SHOW VARIABLES` or `SHOW STATUS`, and returns the values by their lower-case names.
    pub fn pairs(&self, statement: &str) -> Result<Row, Error> {
        let mut values = Row::new();
        for mut row in self.rows(statement)? {
            if let Some(name) = row.remove("Variable_name")
                && let Some(value) = row.remove("Value")
            {
                values.insert(name.to_ascii_lowercase(), value);
            }
        }
        Ok(values)
    }

    /// Runs statements in sessions that begin with `setup`, and continues after one that fails.
    pub fn run_each(&self, setup: &str, statements: &[String]) -> Result<(), Error> {
        // Unlike a statement, an initial command ends the session if it fails.
        let options = ["--force", &format!("--init-command={setup}")];

        for batch in statements.chunks(BATCH) {
            self.run(&batch.join(";\n"), &options)?;
        }
        Ok(())
    }

    /// Ends sessions, some of which may have ended by themselves.
    pub fn kill(&self, sessions: &[u64]) -> Result<(), Error> {
        let kills: Vec<_> = sessions.iter().map(|id| format!("KILL CONNECTION {id}")).collect();
        self.run_each("DO 0", &kills)
    }

    /// Runs statements with this account, or with the substitute once the server has refused this account and accepted
    /// the substitute. `options` are added to the program's command line.
    fn run(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        let Some(substitute) = &self.substitute else {
            return self.run_when_vacant(statements, options);
        };

        if substitute.refusal.get().is_none() {
            match self.run_when_vacant(statements, options) {
                Err(error) if error.is_refusal() && substitute.client.rows("DO 1").is_ok() => {
                    substitute.refusal.get_or_init(|| error);
                }
                result => return result,
            }
        }
        substitute.client.run_when_vacant(statements, options)
    }

    /// Runs statements, and retries for up to [`Timeouts::vacancy`] while no connection is free.
    fn run_when_vacant(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        if let Some(error) = self.exhaustion.get() {
            return Err(error.clone());
        }

        let begin = Instant::now();
        let mut last_exhaustion = None;
        loop {
            let error = match self.run_once(statements, options) {
                Ok(rows) => return Ok(rows),
                Err(error) => error,
            };

            if error.is_exhaustion() {
                last_exhaustion = Some(error.clone());
            } else if error.number == Some(CANNOT_CONNECT) {
                // The number may hide an error in the server's greeting, so read the greeting directly.
                let limit = self.timeouts.greeting.saturating_sub(begin.elapsed());
                let Ok(greeted) = Greeted::connect(self.socket, limit) else { return Err(error) };

                // After a normal greeting, a connection has become free meanwhile.
                if greeted.refusal == Some(TOO_MANY_CONNECTIONS) {
                    let message = disclosure::describe(TOO_MANY_CONNECTIONS);
                    last_exhaustion = Some(Error { number: greeted.refusal, message });
                }
            } else {
                return Err(error);
            }

            if begin.elapsed() >= self.timeouts.vacancy {
                let Some(exhaustion) = last_exhaustion else { return Err(error) };
                return Err(self.exhaustion.get_or_init(|| exhaustion).clone());
            }
            pause(begin);
        }
    }

    /// The command line of the client program for this account.
    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        for name in SECRETS {
            command.env_remove(name);
        }

        if let Some(password) = self.password {
            // Option files override MYSQL_PWD, and MySQL reads its login file despite --no-defaults.
            command.arg("--no-defaults").env("MYSQL_TEST_LOGIN_FILE", "/nonexistent");
            command.env("MYSQL_PWD", password);
        }

        command.args(["--batch", "--column-names", "--binary-mode"]);
        command.arg(format!("--connect-timeout={}", self.timeouts.greeting.as_secs()));
        // The default follows the locale, and in the C locale the server would take UTF-8 for Latin-1.
        command.arg("--default-character-set=utf8mb4");
        command.args(["--protocol=socket", "--user", self.user, "--socket"]).arg(self.socket);

        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// The error for a failure to start the client program or to communicate with it.
    fn program_error(&self, error: &std::io::Error) -> Error {
        Error { number: None, message: format!("cannot run {}: {error}", self.program.display()) }
    }

    fn open_session(&self) -> Result<Connection, Error> {
        Connection::open(self.command()).map_err(|error| self.program_error(&error))
    }

    /// Runs statements without waiting for a free connection.
    fn run_once(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        let Login::OnDemand(slot) = &self.login else {
            return self.run_program(statements, options);
        };
        let idle = slot.lock().unwrap_or_else(PoisonError::into_inner).take();

        if !options.is_empty() {
            // Options need a new run of the program, and the idle session may hold the last free connection.
            drop(idle);
            return self.run_program(statements, options);
        }

        let (session, rows) = self.run_in_idle_or_new_session(idle, statements)?;

        // Later statements must not inherit a session's settings.
        if !statements.contains("SET SESSION") {
            *slot.lock().unwrap_or_else(PoisonError::into_inner) = Some(session);
        }
        Ok(rows)
    }

    /// Runs statements in the idle session, or in a new one if there is none or it has been disconnected.
    fn run_in_idle_or_new_session(
        &self,
        idle: Option<Connection>,
        statements: &str,
    ) -> Result<(Connection, Vec<Row>), Error> {
        if let Some(session) = idle {
            match self.run_in_session(session, statements) {
                Err(error) if error.is_disconnection() => {}
                result => return result,
            }
        }
        self.run_in_session(self.open_session()?, statements)
    }

    /// Runs statements, and returns the session with their rows. A failed statement ends the session.
    fn run_in_session(
        &self,
        mut session: Connection,
        statements: &str,
    ) -> Result<(Connection, Vec<Row>), Error> {
        if let Ok(text) = session.ask(statements) {
            return Ok((session, parse_rows(&text)));
        }

        let stderr = session.error_output().map_err(|error| self.program_error(&error))?;
        Err(Error::from_output(&stderr, statements))
    }

    /// Runs the program for these statements only.
    fn run_program(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        let failed = |error| self.program_error(&error);
        let mut child = self.command().args(options).spawn().map_err(failed)?;

        // The statements go to the standard input, because arguments are visible to every user.
        if let Some(mut input) = child.stdin.take() {
            // The write fails if the program has exited early. Its error output then has the reason.
            let _ = writeln!(input, "{statements};");
        }

        rows_of(&child.wait_with_output().map_err(failed)?, statements)
    }
}

/// The result of a run of the client program.
fn rows_of(output: &Output, statements: &str) -> Result<Vec<Row>, Error> {
    if !output.status.success() {
        return Err(Error::from_output(&String::from_utf8_lossy(&output.stderr), statements));
    }
    Ok(parse_rows(&String::from_utf8_lossy(&output.stdout)))
}

/// Parses the program's output: a line of column names, then a line of values for each row, all separated by tabs.
fn parse_rows(text: &str) -> Vec<Row> {
    let mut lines = text.lines();
    let Some(header) = lines.next() else { return Vec::new() };

    lines.map(|line| parse_row(header, line)).collect()
}

/// Parses one line of values. Escaped tabs are restored, and escaped line breaks are dropped.
fn parse_row(header: &str, line: &str) -> Row {
    let names = header.split('\t').map(str::to_owned);
    let values = line.split('\t').map(|value| value.replace("\\n", "").replace("\\t", "\t"));
    names.zip(values).collect()
}

/// A string literal, for a session without `NO_BACKSLASH_ESCAPES`.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''").replace('\n', "\\n"))
}

/// A quoted name. `None` if it has a character at which the client might end the quotation before the server does.
pub fn identifier(name: &str) -> Option<String> {
    let is_plain = !name.contains(|c: char| c == '\\' || c.is_control());
    is_plain.then(|| format!("`{}`", name.replace('`', "``")))
}

/// Decodes the result of `HEX()`, which a query uses for text that must pass through the client program unchanged.
pub fn unhex(digits: &str) -> Option<String> {
    String::from_utf8(super::hex::decode(digits)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_names() {
        let all = parse_rows("a\tb\n1\tx\\ny\n2\t\n");
        assert_eq!(all.len(), 2);
        assert_eq!((&*all[0]["a"], &*all[0]["b"], &*all[1]["b"]), ("1", "xy", ""));
        assert_eq!((unhex("C3A90A"), unhex("C")), (Some("é\n".to_owned()), None));
        assert_eq!(quoted("it's \\"), "'it''s \\\\'");
    }

    #[test]
    fn a_session_is_reused_until_it_fails_or_has_settings() {
        // It answers with the number of statements that its session has run.
        let script = r#"count=0
            while read -r line; do case $line in
                *end_of_answer*) printf 'end_of_answer\nend_of_answer\n' ;;
                wrong*) echo 'ERROR 1064 (42000)' >&2; exit 1 ;;
                late*) [ $count = 0 ] || { echo 'ERROR 2013 (HY000)' >&2; exit 1; }; printf 'count\n1\n' ;;
                *) count=$((count + 1)); printf 'count\n%s\n' $count ;;
            esac; done"#;
        let place = tempfile::tempdir().unwrap();
        let program = place.path().join("client");
        std::fs::write(place.path().join("text"), format!("#!/bin/sh\n{script}\n")).unwrap();
        // A file that this process has written may still be open in the child of another test.
        let install = Command::new("install").arg(place.path().join("text")).arg(&program).status();
        assert!(install.unwrap().success());

        let second = Duration::from_secs(1);
        let timeouts = Timeouts { greeting: second, vacancy: second };
        let client = Client::new(program, place.path(), "repl", None, timeouts).reusing_sessions();
        let count = |statement| match client.rows(statement) {
            Ok(rows) => rows[0]["count"].clone(),
            Err(error) => error.to_string(),
        };

        let counts = ["a", "b", "wrong", "c", "SET SESSION d", "e", "late"].map(count);
        assert_eq!(counts, ["1", "2", "ERROR 1064 (42000)", "1", "2", "1", "1"]);
    }

    #[test]
    fn a_refusal_is_known_by_its_number() {
        let is_refusal = |line| Error::from_output(line, "DO 1").is_refusal();
        assert!(is_refusal("ERROR 1045 (28000): Zugriff verweigert"));
        assert!(is_refusal("ERROR 1524 (HY000): Plugin 'mysql_native_password' is not loaded"));
        assert!(!is_refusal("ERROR 2002 (HY000): Access denied") && !is_refusal(""));
    }

    #[test]
    fn errors_omit_every_part_of_the_password() {
        let statement = "CHANGE MASTER TO MASTER_PASSWORD='hunter''2'";
        for (line, wanted) in [
            (
                "ERROR 1470 (HY000) at line 1: String 'hunter'...' is too long for MASTER_PASSWORD",
                "ERROR 1470 (HY000) at line 1: String '...' is too long for MASTER_PASSWORD",
            ),
            ("ERROR 1064 (42000): near 'X='hunter''2' at line 1", "ERROR 1064 (42000): near '...'"),
            ("", "the client failed without a message"),
        ] {
            let stderr = format!("--------------\n{statement}\n{line}");
            assert_eq!(Error::from_output(&stderr, statement).message, wanted);
        }
    }
}
