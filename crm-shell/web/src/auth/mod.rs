//! Who is asking: sessions, login links, API tokens, and the limit on failed logins.

pub mod control;
mod credential;
pub mod sessions;
pub mod throttle;
pub mod tokens;
pub mod users;

use ring::rand::{SecureRandom as _, SystemRandom};

pub use credential::Credential;

use crate::error::{Error, Result};

/// An authenticated user.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Identity {
    pub user: String,
    /// The CSRF token of a session; none for an API token, which browsers do not send by themselves.
    pub csrf: Option<String>,
    pub read_only: bool,
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// 192 random bits.
fn new_secret() -> Result<String> {
    let mut bytes = [0; 24];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| Error::internal("the system has no random numbers"))?;
    Ok(hex(&bytes))
}

/// SHA-256 in hexadecimal. Secrets are stored and compared only as digests, so timing reveals nothing about them.
pub fn digest(secret: impl AsRef<[u8]>) -> String {
    hex(ring::digest::digest(&ring::digest::SHA256, secret.as_ref()).as_ref())
}
