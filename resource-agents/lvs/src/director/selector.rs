//! Real servers that an administrator names.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// A server on all its ports, or on one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selector {
    /// Its address.
    pub ip: IpAddr,
    /// One of its ports only.
    pub port: Option<u16>,
}

impl Selector {
    /// Whether a server is meant.
    pub fn matches(&self, at: SocketAddr) -> bool {
        at.ip() == self.ip && self.port.is_none_or(|port| port == at.port())
    }

    /// Whether it names every server that the other one names.
    pub fn covers(&self, other: &Self) -> bool {
        self.ip == other.ip && (self.port.is_none() || self.port == other.port)
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(at) = text.parse::<SocketAddr>() {
            return Ok(Self { ip: at.ip(), port: Some(at.port()) });
        }
        let bare = text.trim_start_matches('[').trim_end_matches(']');
        let ip = bare.parse().map_err(|_| {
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
