//! The agent's login to a replicated server. A server that refuses it is alive, and a restart would not help.

use crm_scalar::condition::{Condition, Severity};

use super::client::Error;
use super::database::Database;
use super::server::Server;
use crate::declare::{Context, Failure};

/// The result of logging in to a server that answers.
pub enum Login<'a> {
    /// As `replication_user`.
    Accepted(Database<'a>),
    /// As root, because `replication_user` was refused. That keeps a failover possible during a change of the password,
    /// and lets a server start that was offline then.
    AsRoot(Database<'a>, Error),
    /// The agent can neither observe nor control the server.
    Refused(Error),
}

impl<'a> Login<'a> {
    /// Tries the accounts that the parameters name.
    pub fn attempt(context: &Context, server: &'a Server<'_>) -> Result<Self, Failure> {
        let refusal = match Database::open(server.client("replication_user", "replication_passwd")?)
        {
            Ok(database) => return Ok(Self::Accepted(database)),
            Err(error) if error.is_refusal() => error,
            Err(error) => return Err(error.into()),
        };
        // Another test user would lack the privileges.
        if context.text("test_user") == Some("root")
            && let Ok(database) = Database::open(server.client("test_user", "test_passwd")?)
        {
            return Ok(Self::AsRoot(database, refusal));
        }
        Ok(Self::Refused(refusal))
    }

    /// What a monitor reports.
    pub fn condition(&self) -> Option<Condition> {
        let (effect, error) = match self {
            Self::Accepted(_) => return None,
            Self::AsRoot(_, error) => ("the agent logs in as root", error),
            Self::Refused(error) => ("the agent cannot manage its replication", error),
        };
        Some(refused("replication", effect, error))
    }

    /// The session, for an action that needs one.
    pub fn database(self) -> Result<Database<'a>, Failure> {
        match self {
            Self::Accepted(database) | Self::AsRoot(database, _) => Ok(database),
            Self::Refused(error) => Err(error.into()),
        }
    }
}

/// The condition for the account in the parameters `ACCOUNT_user` and `ACCOUNT_passwd`.
pub fn refused(account: &str, effect: &str, error: &Error) -> Condition {
    Condition::new(
        Severity::Warning,
        "login-refused",
        format!("the server refuses {account}_user, so {effect}: {error}"),
        format!("correct the account or the parameter {account}_passwd; neither needs a restart"),
    )
}
