//! Checks that a server answers, whether or not the agent has an account on it.

use std::time::{Duration, Instant};

use super::client::TOO_MANY_CONNECTIONS;
use super::handshake::Greeted;
use super::server::Server;
use super::timeouts::Timeouts;
use crate::declare::{Code, Context, Failure};

/// How a server has answered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// It has accepted `test_user`.
    LoggedIn,
    /// It has only sent its greeting.
    Greeted,
    /// It has no free connection.
    Full,
}

/// Waits for an answer for at most `limit`. To keep aborted connections out of the server's log, this logs in as
/// `test_user`, until that was refused once: repeated failures could lock the account.
pub fn ping(context: &Context, server: &Server<'_>, limit: Duration) -> Result<Answer, Failure> {
    let begin = Instant::now();
    let no_answer =
        |error: String| Failure::new(Code::Error, format!("the server does not answer: {error}"));

    let no_login = server.note("no-login");
    let may_log_in = no_login.read()?.is_none();
    let has_password = context.text("test_passwd").is_some();

    // A login with a password needs the client program.
    if may_log_in
        && has_password
        && let Ok(mut client) = server.client("test_user", "test_passwd")
    {
        client.timeouts = Timeouts { greeting: limit, vacancy: Duration::ZERO };
        match client.rows("DO 1") {
            Ok(_) => return Ok(Answer::LoggedIn),
            Err(error) if error.is_account_limit() => return Ok(Answer::Greeted),
            Err(error) if error.is_exhaustion() => return Ok(Answer::Full),
            Err(error) if error.is_refusal() => no_login.write("")?,
            Err(error) if begin.elapsed() >= limit => return Err(no_answer(error.to_string())),
            Err(_) => {}
        }
    }

    // The greeting needs no account, and a login without a password can follow on the same connection.
    let greeted =
        Greeted::connect(server.socket(), limit).map_err(|error| no_answer(error.to_string()))?;
    if greeted.refusal == Some(TOO_MANY_CONNECTIONS) {
        return Ok(Answer::Full);
    }

    if may_log_in && !has_password && greeted.refusal.is_none() {
        if greeted.log_in(context.text("test_user").unwrap_or_default()).is_ok() {
            return Ok(Answer::LoggedIn);
        }
        no_login.write("")?;
    }
    Ok(Answer::Greeted)
}
