//! Decides when a running replica reconnects with a new password. It performs no I/O.
//!
//! The monitor does that, because a changed secret causes no reload.
//!
//! The agent keeps a [`fingerprint`] of the password with which it last started replication, and compares that with the
//! configured one. A replica's *receiver* thread holds the connection to the primary, and its *applier* commits what
//! was received.

use ring::digest::{SHA256, digest};

use super::client::ACCESS_DENIED;
use super::database::Replica;

/// Replaces the fingerprint while replication is stopped for the change.
pub const CHANGING: &str = "changing";

/// What the agent keeps of the password that replication uses.
pub fn fingerprint(password: &str) -> String {
    super::hex::encode(digest(&SHA256, password.as_bytes()).as_ref())
}

/// Whether the replica must reconnect. `used` is the fingerprint of the password that replication uses, if that is
/// known, and `wanted` that of the configured one.
///
/// A working connection is given up only for a password that the local server accepts (`is_proven`): the change of the
/// account has then been replicated.
pub fn is_due(replica: &Replica, used: Option<&str>, wanted: &str, is_proven: bool) -> bool {
    let is_denied = !replica.connected && replica.receiver_errno == ACCESS_DENIED;

    match used {
        // An earlier change was interrupted, and may have left the receiver stopped.
        Some(CHANGING) => true,
        // A reconnection discards the relay log, which a stopped applier cannot apply first.
        _ if used == Some(wanted) || !replica.applying => false,
        Some(_) => is_denied || (is_proven && replica.connected),
        // The password in use is unknown, and may be the right one.
        None => is_denied,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_replaced_only_by_a_better_one() {
        let stopped = Replica::default();
        let working = Replica { connected: true, applying: true, ..stopped.clone() };
        let denied = Replica { connected: false, receiver_errno: ACCESS_DENIED, ..working.clone() };
        for (replica, used, is_proven, wanted) in [
            (&working, Some("old"), true, true),
            (&working, Some("old"), false, false),
            (&working, Some("new"), true, false),
            (&working, None, true, false),
            (&denied, Some("old"), false, true),
            (&denied, None, true, true),
            (&denied, Some("new"), true, false),
            (&stopped, Some("old"), true, false),
            (&stopped, Some(CHANGING), true, true),
        ] {
            assert_eq!(is_due(replica, used, "new", is_proven), wanted, "{replica:?} {used:?}");
        }
    }
}
