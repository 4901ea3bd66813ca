//! Why the broker does not grant a request.

use std::fmt;

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use crate::error::Error;

pub type Result<T> = std::result::Result<T, Refusal>;

/// A failure, with its message for the user.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub enum Refusal {
    /// The credential is wrong, or has ended.
    Unauthorized(String),
    Forbidden(String),
    /// Too many logins have failed.
    Throttled(String),
    Invalid(String),
    NotFound(String),
    Exists(String),
    /// The daemon or the broker does not answer.
    Unavailable(String),
    Internal(String),
}

impl Refusal {
    pub fn internal(cause: impl ToString) -> Refusal {
        Refusal::Internal(cause.to_string())
    }

    pub fn no_credential() -> Refusal {
        Refusal::Unauthorized(
            "log in, or send an API token as 'Authorization: Bearer TOKEN'".into(),
        )
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        match refusal {
            Refusal::Unauthorized(text) => Error::new(StatusCode::UNAUTHORIZED, text),
            Refusal::Forbidden(text) => Error::forbidden(text),
            Refusal::Throttled(text) => Error::new(StatusCode::TOO_MANY_REQUESTS, text),
            Refusal::Invalid(text) => Error::invalid(text),
            Refusal::NotFound(text) => Error::not_found(text),
            Refusal::Exists(text) => Error::conflict(text),
            Refusal::Unavailable(text) => Error::new(StatusCode::SERVICE_UNAVAILABLE, text),
            Refusal::Internal(text) => Error::internal(text),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Refusal::Unauthorized(text)
        | Refusal::Forbidden(text)
        | Refusal::Throttled(text)
        | Refusal::Invalid(text)
        | Refusal::NotFound(text)
        | Refusal::Exists(text)
        | Refusal::Unavailable(text)
        | Refusal::Internal(text)) = self;
        f.write_str(text)
    }
}
