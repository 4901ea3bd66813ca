//! What happened, for the log.

use std::fmt;
use std::net::SocketAddr;

use crate::table::ServiceId;

/// Something that changed who gets connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Of which service.
    pub service: ServiceId,
    /// Which server.
    pub server: Option<SocketAddr>,
    /// What.
    pub what: Change,
}

/// What changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// It serves.
    Up,
    /// It has no check, and is assumed to serve.
    Unchecked,
    /// It does not, and why.
    Down(String),
    /// A check has changed its weight to this.
    Weight(u32),
    /// It was taken out by hand.
    Out,
    /// It was brought back by hand.
    In,
    /// Nobody else serves.
    Sorry,
    /// Servers are up, but too few.
    NoQuorum,
    /// Somebody else serves again.
    NotSorry,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, server, what } = self;
        let server = server.map(|at| at.to_string()).unwrap_or_default();
        match what {
            Change::Up => write!(f, "{service}: {server} serves"),
            Change::Unchecked => {
                write!(f, "{service}: {server} gets connections, but is not checked")
            }
            Change::Down(why) => write!(f, "{service}: {server} is down: {why}"),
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
