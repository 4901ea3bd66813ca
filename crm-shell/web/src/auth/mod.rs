//! Who is asking: sessions, login links, API tokens, and the accounts behind them.

pub mod accounts;
mod authority;
pub mod control;
mod credential;
mod refusal;
pub mod sessions;
pub mod throttle;
pub mod tokens;
pub mod users;

use ring::rand::{SecureRandom as _, SystemRandom};
use serde::{Deserialize, Serialize};

pub use authority::{Authority, Login, Proof};
pub use credential::Credential;
pub use refusal::{Refusal, Result};

/// An authenticated user.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Identity {
    pub user: String,
    pub uid: u32,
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
        .map_err(|_| Refusal::Internal("the system has no random numbers".into()))?;
    Ok(hex(&bytes))
}

/// SHA-256 in hexadecimal. Secrets are stored and compared only as digests, so timing reveals nothing about them.
pub fn digest(secret: impl AsRef<[u8]>) -> String {
    hex(ring::digest::digest(&ring::digest::SHA256, secret.as_ref()).as_ref())
}
