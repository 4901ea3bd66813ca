//! The agent's login to a replicated server. A server that refuses it is alive, and a restart would not help.
//!
//! The *substitute* is a second account, to which a [`Client`] switches when the server rejects the first one's login.
//! It is `test_user`, if that is root.

use std::sync::OnceLock;

use crm_scalar::condition::{Condition, Severity};

use super::client::{Client, Error, Substitute};
use super::server::Server;
use crate::declare::{Context, Failure};

/// What the monitor of a single server misses without a login.
const UNCHECKED: &str =
    "it does not check locks, read_only, upgrades, or settings that are changed at run time";

/// A client for `replication_user`, with root as its substitute. That keeps a failover possible during a change of the
/// password, and lets a server start that was offline then.
pub fn client<'a>(context: &Context, server: &'a Server<'_>) -> Result<Client<'a>, Failure> {
    let mut client = server.client("replication_user", "replication_passwd")?;
    let test_client = server.client("test_user", "test_passwd")?;

    // Another test user would lack the privileges.
    if context.text("test_user") == Some("root") {
        client.substitute =
            Some(Box::new(Substitute { client: test_client, refusal: OnceLock::new() }));
    }
    Ok(client)
}

/// The condition for a [`client`] whose login was refused, so that root has taken over.
pub fn substituted(client: &Client<'_>) -> Option<Condition> {
    let refusal = client.substitute.as_ref()?.refusal.get()?;
    Some(refused("replication", "the agent logs in as root", refusal))
}

/// The condition for a refused login of the account in the parameters `ACCOUNT_user` and `ACCOUNT_passwd`.
pub fn refused(account: &str, effect: &str, error: &Error) -> Condition {
    Condition::new(
        Severity::Warning,
        "login-refused",
        format!("the server refuses {account}_user, so {effect}: {error}"),
        format!("correct the account or the parameter {account}_passwd; neither needs a restart"),
    )
}

/// The condition for a single server on which the agent has no account.
pub fn missing() -> Condition {
    Condition::new(
        Severity::Notice,
        "login-missing",
        format!("the agent cannot log in, so {UNCHECKED}"),
        "create a local account with the privilege PROCESS, and set test_user and the secret test_passwd",
    )
}

/// The condition for a single server that has refused `test_passwd`.
pub fn test_user_refused() -> Condition {
    Condition::new(
        Severity::Warning,
        "login-refused",
        format!("the server refuses test_user, so {UNCHECKED}"),
        "correct the parameter test_passwd, or the account, which is tried again within ten minutes",
    )
}
