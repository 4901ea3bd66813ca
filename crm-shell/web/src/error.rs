//! Failed requests.

use axum::http::StatusCode;
use crm_client::access::AccessError;
use crm_shell::failure::Failure;
use serde_json::Value;

/// The result of a handler.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a request failed.
#[derive(Debug)]
pub struct Error {
    pub status: StatusCode,
    pub text: String,
    /// The shell's diagnostics.
    pub messages: Vec<Value>,
}

impl Error {
    pub fn new(status: StatusCode, text: impl Into<String>) -> Error {
        Error { status, text: text.into(), messages: Vec::new() }
    }

    /// The request is well-formed, but cannot be carried out as it is.
    pub fn invalid(text: impl Into<String>) -> Error {
        Error::new(StatusCode::UNPROCESSABLE_ENTITY, text)
    }

    pub fn not_found(text: impl Into<String>) -> Error {
        Error::new(StatusCode::NOT_FOUND, text)
    }

    pub fn forbidden(text: impl Into<String>) -> Error {
        Error::new(StatusCode::FORBIDDEN, text)
    }

    pub fn conflict(text: impl Into<String>) -> Error {
        Error::new(StatusCode::CONFLICT, text)
    }

    pub fn internal(cause: impl ToString) -> Error {
        Error::new(StatusCode::INTERNAL_SERVER_ERROR, cause.to_string())
    }
}

/// The HTTP status for an error of the daemon or the file.
pub fn status_of(error: &AccessError) -> StatusCode {
    match error {
        AccessError::Denied(_) => StatusCode::FORBIDDEN,
        AccessError::NotFound(_) => StatusCode::NOT_FOUND,
        AccessError::Stale(_) => StatusCode::CONFLICT,
        AccessError::Refused(_) | AccessError::Invalid(_) | AccessError::NeedsCluster(_) => {
            StatusCode::UNPROCESSABLE_ENTITY
        }
        AccessError::NoDaemon { .. }
        | AccessError::File { .. }
        | AccessError::Malformed { .. }
        | AccessError::TimedOut(_)
        | AccessError::Undecided(_)
        | AccessError::Lost(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

impl From<AccessError> for Error {
    fn from(error: AccessError) -> Error {
        Error::new(status_of(&error), error.to_string())
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        match failure {
            Failure::Message(m) => Error { messages: vec![m.to_json()], ..Error::invalid(m.text) },
            Failure::Said => Error::invalid("the command failed"),
        }
    }
}

impl From<crm_client::predict::Error> for Error {
    fn from(error: crm_client::predict::Error) -> Error {
        Failure::from(error).into()
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Error {
        Error::internal(error)
    }
}
