//! Who is asking: sessions, login links, API tokens, and the limit on failed logins.

pub mod control;
pub mod sessions;
pub mod throttle;
pub mod tokens;
pub mod users;

use std::time::Instant;

use axum::http::{HeaderMap, header};
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::app::App;
use crate::error::{Error, Result};
use crate::lock;

/// What a request presents.
#[derive(Clone)]
pub enum Credential {
    Cookie(String),
    Bearer(String),
}

/// An authenticated user.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Identity {
    pub user: String,
    /// The CSRF token of a session; none for an API token, which browsers do not send by themselves.
    pub csrf: Option<String>,
    pub read_only: bool,
}

impl Credential {
    pub fn of(app: &App, headers: &HeaderMap) -> Option<Credential> {
        if let Some(value) = headers.get(header::AUTHORIZATION) {
            let (scheme, secret) = value.to_str().ok()?.split_once(' ')?;
            return scheme
                .eq_ignore_ascii_case("bearer")
                .then(|| Credential::Bearer(secret.into()));
        }
        let lines = headers.get_all(header::COOKIE).iter().filter_map(|line| line.to_str().ok());
        let mut cookies =
            lines.flat_map(|line| line.split(';')).filter_map(|c| c.trim().split_once('='));
        cookies.find(|(name, _)| *name == app.cookie).map(|(_, id)| Credential::Cookie(id.into()))
    }

    /// The user, while the credential is valid. With `is_activity`, a session's idle timeout starts again.
    pub fn identity(&self, app: &App, is_activity: bool) -> Option<Identity> {
        match self {
            Credential::Cookie(id) => lock(&app.sessions).find(id, Instant::now(), is_activity),
            Credential::Bearer(secret) => lock(&app.tokens).find(secret),
        }
    }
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
