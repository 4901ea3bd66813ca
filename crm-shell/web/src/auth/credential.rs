//! The cookie or token of a request.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};
use serde::{Deserialize, Serialize};

/// What a request presents.
#[derive(Clone, Deserialize, Serialize)]
pub struct Credential {
    /// An API token, and not a session's cookie.
    pub is_token: bool,
    pub secret: String,
    /// Where the request comes from.
    pub address: IpAddr,
}

impl Credential {
    /// `cookie` is the name of the session cookie.
    pub fn of(headers: &HeaderMap, cookie: &str, address: IpAddr) -> Option<Credential> {
        let credential =
            |is_token, secret: &str| Credential { is_token, secret: secret.into(), address };
        if let Some(value) = headers.get(header::AUTHORIZATION) {
            let (scheme, secret) = value.to_str().ok()?.split_once(' ')?;
            return scheme.eq_ignore_ascii_case("bearer").then(|| credential(true, secret));
        }
        let lines = headers.get_all(header::COOKIE).iter().filter_map(|line| line.to_str().ok());
        let mut cookies =
            lines.flat_map(|line| line.split(';')).filter_map(|c| c.trim().split_once('='));
        cookies.find(|(name, _)| *name == cookie).map(|(_, id)| credential(false, id))
    }
}
