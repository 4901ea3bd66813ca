//! The agent's login to a replicated server. A server that refuses it is alive, and a restart would not help.

use std::sync::OnceLock;

use crm_scalar::condition::{Condition, Severity};

use super::client::{Client, Error, Substitute};
use super::server::Server;
use crate::declare::{Context, Failure};

/// A client for `replication_user`, with root as its substitute. That keeps a failover possible during a change of the
/// password, and lets a server start that was offline then.
pub fn client<'a>(context: &Context, server: &'a Server<'_>) -> Result<Client<'a>, Failure> {
    let mut client = server.client("replication_user", "replication_passwd")?;
    let root =
        Substitute { client: server.client("test_user", "test_passwd")?, refusal: OnceLock::new() };
    // Another test user would lack the privileges.
    client.substitute = (context.text("test_user") == Some("root")).then(|| root.into());
    Ok(client)
}

/// The condition for such a client, if root has taken over.
pub fn substituted(client: &Client<'_>) -> Option<Condition> {
    let refusal = client.substitute.as_ref()?.refusal.get()?;
    Some(refused("replication", "the agent logs in as root", refusal))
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
