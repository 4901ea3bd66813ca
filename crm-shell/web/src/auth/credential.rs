//! The cookie or token of a request.

use std::time::Instant;

use axum::http::{HeaderMap, header};

use super::Identity;
use crate::app::App;
use crate::lock;

/// What a request presents.
#[derive(Clone)]
pub enum Credential {
    Cookie(String),
    Bearer(String),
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
