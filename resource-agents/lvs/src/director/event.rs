//! The events that a director logs.

use std::fmt;
use std::net::SocketAddr;

use crate::table::ServiceId;

/// A change in how the connections of a virtual service are distributed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The virtual service.
    pub service: ServiceId,
    /// The real server, or the fallback server if the change concerns that.
    pub server: Option<SocketAddr>,
    /// What has changed.
    pub what: Change,
}

/// The kinds of events. "Sorry server" is keepalived's name for the fallback server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The server has passed its checks.
    Up,
    /// The server has no check, and is assumed to be up.
    Unchecked,
    /// The server has failed a check, for this reason.
    Down(String),
    /// A check has changed the server's weight to this value.
    Weight(u32),
    /// An administrator has taken the server out of service.
    Out,
    /// An administrator has put the server back into service.
    In,
    /// The fallback server takes over, because no real server is available.
    Sorry,
    /// The fallback server takes over, because the available real servers are too few for the quorum.
    NoQuorum,
    /// The real servers take over from the fallback server again.
    NotSorry,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, server, what } = self;
        let server = server.map(|address| address.to_string()).unwrap_or_default();

        match what {
            Change::Up => write!(f, "{service}: {server} serves"),
            Change::Unchecked => {
                write!(f, "{service}: {server} gets connections, but is not checked")
            }
            Change::Down(reason) => write!(f, "{service}: {server} is down: {reason}"),
            Change::Weight(weight) => write!(f, "{service}: {server} now has weight {weight}"),
            Change::Out => write!(f, "{service}: {server} was taken out by hand"),
            Change::In => write!(f, "{service}: {server} is no longer taken out"),
            Change::Sorry => {
                write!(f, "{service}: no real server is available, {server} answers instead")
            }
            Change::NoQuorum => {
                write!(f, "{service}: the quorum is lost, {server} answers instead")
            }
            Change::NotSorry => {
                write!(f, "{service}: a real server is back, so the fallback {server} is removed")
            }
        }
    }
}
