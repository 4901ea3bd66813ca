//! How an administrator selects real servers: `ADDRESS` or `ADDRESS:PORT`.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// Selects the real servers at an IP address, on one port or on all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selector {
    /// The IP address.
    pub ip: IpAddr,
    /// The port; `None` selects all ports.
    pub port: Option<u16>,
}

impl Selector {
    /// Whether the real server with this address is selected.
    pub fn matches(&self, server: SocketAddr) -> bool {
        server.ip() == self.ip && self.port.is_none_or(|port| port == server.port())
    }

    /// Whether this selects every server that `other` selects.
    pub fn covers(&self, other: &Self) -> bool {
        self.ip == other.ip && (self.port.is_none() || self.port == other.port)
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(Self { ip: address.ip(), port: Some(address.port()) });
        }

        let without_brackets = text.trim_start_matches('[').trim_end_matches(']');
        let ip = without_brackets.parse().map_err(|_| {
            format!(
                "\"{text}\" names no real server: give its address, with :PORT for one service only"
            )
        })?;
        Ok(Self { ip, port: None })
    }
}

impl std::fmt::Display for Selector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.port {
            Some(port) => write!(f, "{}", SocketAddr::new(self.ip, port)),
            None => write!(f, "{}", self.ip),
        }
    }
}
