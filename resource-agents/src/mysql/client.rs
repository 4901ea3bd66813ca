//! Runs statements through the client program, which supports every authentication method.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Instant;

use super::connection::Connection;
use super::handshake::Greeted;
use super::timeouts::Timeouts;
use super::{disclosure, pause};
use crate::declare::{Code, Failure};

/// `ER_PARSE_ERROR`: the server does not know this syntax.
const SYNTAX_ERROR: u32 = 1064;
/// `ER_ACCESS_DENIED_ERROR`: the password is wrong.
pub const ACCESS_DENIED: u32 = 1045;
/// With these a working server refuses an account: it is unknown or has another password (3), its password has expired
/// (2), it is locked (2 each for MySQL and MariaDB), or its authentication plugin is not loaded, which MySQL 8.4 also
/// claims of some unknown accounts.
const REFUSALS: [u32; 10] = [ACCESS_DENIED, 1130, 1698, 1820, 1862, 3118, 3955, 4150, 4151, 1524];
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
/// The most statements in one call of the client that continues after errors, which must fit into a pipe.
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
    /// Set once no connection has become free in time. All later statements fail with it.
    exhaustion: OnceLock<Error>,
    login: Login,
}

/// When a [`Client`] logs in.
enum Login {
    /// For each call.
    EveryCall,
    /// Once, and never again.
    Once(Mutex<Connection>),
    /// Whenever no session is idle. A call takes the session, so that one from another thread need not wait for it.
    OnDemand(Mutex<Option<Connection>>),
}

/// See [`Client::substitute`].
pub struct Substitute<'a> {
    /// The other account.
    pub client: Client<'a>,
    /// Why it has taken over, once it has.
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

    /// Whether that concerns only this account.
    pub fn is_account_limit(&self) -> bool {
        self.number.is_some_and(|number| ACCOUNT_LIMITS.contains(&number))
    }

    /// Whether the statement has given up waiting for a lock.
    pub fn is_lock_timeout(&self) -> bool {
        self.number == Some(LOCK_TIMEOUT)
    }

    fn is_disconnection(&self) -> bool {
        self.number.is_some_and(|number| DISCONNECTIONS.contains(&number))
    }

    /// The error of a statement that has read an application's data, which the server's message may quote.
    pub fn without_values(&self) -> String {
        self.number.map_or_else(|| disclosure::excerpt(&self.message), disclosure::describe)
    }

    /// Extracts the error from the client's standard error, which also echoes the failed statement.
    fn from_output(stderr: &str, statements: &str) -> Self {
        let has_password =
            statements.contains("_PASSWORD=") || statements.contains("IDENTIFIED BY");
        let line = stderr.lines().rev().find(|line| line.starts_with("ERROR"));
        let line = line.or_else(|| stderr.lines().last().filter(|_| !has_password));
        let line = line.unwrap_or("the client failed without a message");
        let number = line.split(' ').nth(1).and_then(|word| word.parse().ok());
        // Servers quote parts of the statement, truncated anywhere.
        let message = match line.split_once('\'').filter(|_| has_password) {
            Some((before, rest)) => {
                let after = rest.rsplit_once("' is ").map(|(_, after)| format!(" is {after}"));
                let after = after.filter(|after| after.starts_with(" is too long for "));
                format!("{before}'...'{}", after.unwrap_or_default())
            }
            None => line.to_owned(),
        };
        Self { number, message }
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

    /// Keeps one connection for all calls of [`Self::rows`]. After one has failed, all others do.
    pub fn connected(mut self) -> Result<Self, Error> {
        self.rows("DO 1")?;
        if let Some(substitute) =
            self.substitute.take().filter(|other| other.refusal.get().is_some())
        {
            self = substitute.client;
        }

        let connection = Connection::open(self.command()).map_err(|error| self.broken(&error))?;
        self.login = Login::Once(Mutex::new(connection));
        Ok(self)
    }

    /// Reuses its session where it can. Clients wait during a change of the role, which takes dozens of statements.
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
        answer.map(|text| rows(&text)).map_err(|error| self.broken(&error))
    }

    /// Runs statements in sessions that begin with `setup`, and continues after one that fails.
    pub fn run_each(&self, setup: &str, statements: &[String]) -> Result<(), Error> {
        // Unlike a statement, an initial command ends the session if it fails.
        let options = ["--force", &format!("--init-command={setup}")];
        let run = |batch: &[String]| self.run(&batch.join(";\n"), &options).map(drop);
        statements.chunks(BATCH).try_for_each(run)
    }

    /// Ends sessions, some of which may have ended by themselves.
    pub fn kill(&self, sessions: &[u64]) -> Result<(), Error> {
        let all: Vec<_> = sessions.iter().map(|id| format!("KILL CONNECTION {id}")).collect();
        self.run_each("DO 0", &all)
    }

    fn run(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        let Some(substitute) = &self.substitute else { return self.call(statements, options) };
        if substitute.refusal.get().is_none() {
            match self.call(statements, options) {
                Err(error) if error.is_refusal() && substitute.client.rows("DO 1").is_ok() => {
                    substitute.refusal.get_or_init(|| error);
                }
                result => return result,
            }
        }
        substitute.client.call(statements, options)
    }

    /// Runs the client until it gets a connection.
    fn call(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        if let Some(error) = self.exhaustion.get() {
            return Err(error.clone());
        }

        let begin = Instant::now();
        let mut exhaustion = None;
        loop {
            let error = match self.call_once(statements, options) {
                Ok(rows) => return Ok(rows),
                Err(error) => error,
            };
            if error.is_exhaustion() {
                exhaustion = Some(error.clone());
            } else if error.number == Some(CANNOT_CONNECT)
                && let Ok(greeted) = Greeted::connect(
                    self.socket,
                    self.timeouts.greeting.saturating_sub(begin.elapsed()),
                )
            {
                // After a normal greeting, a connection has become free meanwhile.
                if greeted.refusal == Some(TOO_MANY_CONNECTIONS) {
                    let message = disclosure::describe(TOO_MANY_CONNECTIONS);
                    exhaustion = Some(Error { number: greeted.refusal, message });
                }
            } else {
                return Err(error);
            }

            if begin.elapsed() >= self.timeouts.vacancy {
                return Err(
                    exhaustion.map_or(error, |found| self.exhaustion.get_or_init(|| found).clone())
                );
            }
            pause(begin);
        }
    }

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

    fn broken(&self, error: &std::io::Error) -> Error {
        Error { number: None, message: format!("cannot run {}: {error}", self.program.display()) }
    }

    fn call_once(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        let Login::OnDemand(slot) = &self.login else {
            return self.run_program(statements, options);
        };
        let idle = slot.lock().unwrap_or_else(PoisonError::into_inner).take();
        if !options.is_empty() {
            // The idle session may have the last free connection.
            drop(idle);
            return self.run_program(statements, options);
        }

        let (session, found) = match idle.map(|session| self.ask(session, statements)) {
            Some(Err(error)) if !error.is_disconnection() => return Err(error),
            Some(Ok(answer)) => answer,
            _ => {
                let session =
                    Connection::open(self.command()).map_err(|error| self.broken(&error))?;
                self.ask(session, statements)?
            }
        };

        // Later statements must not inherit its settings.
        if !statements.contains("SET SESSION") {
            *slot.lock().unwrap_or_else(PoisonError::into_inner) = Some(session);
        }
        Ok(found)
    }

    /// Returns the session too, unless the statements have failed, which ends it.
    fn ask(
        &self,
        mut session: Connection,
        statements: &str,
    ) -> Result<(Connection, Vec<Row>), Error> {
        if let Ok(text) = session.ask(statements) {
            return Ok((session, rows(&text)));
        }
        let output = session.error_output().map_err(|error| self.broken(&error))?;
        Err(Error::from_output(&output, statements))
    }

    fn run_program(&self, statements: &str, options: &[&str]) -> Result<Vec<Row>, Error> {
        let failed = |error| self.broken(&error);
        let mut child = self.command().args(options).spawn().map_err(failed)?;
        if let Some(mut input) = child.stdin.take() {
            // Arguments are visible to every user. A client that exits early reports why below.
            let _ = writeln!(input, "{statements};");
        }
        let output = child.wait_with_output().map_err(failed)?;
        if !output.status.success() {
            return Err(Error::from_output(&String::from_utf8_lossy(&output.stderr), statements));
        }
        Ok(rows(&String::from_utf8_lossy(&output.stdout)))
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

    /// The result of `SHOW VARIABLES` or `SHOW STATUS`, by lower-case name.
    pub fn pairs(&self, statement: &str) -> Result<Row, Error> {
        let pair = |mut row: Row| {
            Some((row.remove("Variable_name")?.to_ascii_lowercase(), row.remove("Value")?))
        };
        Ok(self.rows(statement)?.into_iter().filter_map(pair).collect())
    }
}

/// Parses a line of column names and lines of values, separated by tabs.
fn rows(text: &str) -> Vec<Row> {
    let mut lines = text.lines();
    let names: Vec<&str> = lines.next().unwrap_or_default().split('\t').collect();
    let row = |line: &str| {
        let values = line.split('\t').map(|value| value.replace("\\n", "").replace("\\t", "\t"));
        names.iter().map(|name| (*name).to_owned()).zip(values).collect()
    };
    lines.map(row).collect()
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

/// The text that `HEX()` has encoded, so that it passes the client unchanged.
pub fn unhex(digits: &str) -> Option<String> {
    String::from_utf8(super::hex::decode(digits)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_names() {
        let all = rows("a\tb\n1\tx\\ny\n2\t\n");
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

        let second = std::time::Duration::from_secs(1);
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
