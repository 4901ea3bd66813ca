//! Failed requests.

use axum::http::StatusCode;
use crm_client::access::AccessError;
use crm_language::message::Message;
use serde_json::Value;

/// The result of a handler.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a request failed.
#[derive(Debug)]
pub struct Error {
    pub status: StatusCode,
    pub text: String,
    /// The diagnostics of the request.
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
fn status_of(error: &AccessError) -> StatusCode {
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

impl From<Message> for Error {
    fn from(message: Message) -> Error {
        Error { messages: vec![message.to_json()], ..Error::invalid(message.text) }
    }
}

impl From<crm_client::Error> for Error {
    fn from(error: crm_client::Error) -> Error {
        use crm_client::Error as E;
        let status = match &error {
            E::Unreadable(cause) | E::Commit(cause) | E::Undecided(cause) | E::Access(cause) => {
                status_of(cause)
            }
            E::Outdated { .. } | E::Conflict(_) => return Error::conflict(error.to_string()),
            // Its diagnostics have been reported.
            E::Rejected(_) => return Error::invalid(error.to_string()),
            E::NoSuchResource(_)
            | E::NoSuchNode { .. }
            | E::Prediction(_)
            | E::Invalid(_)
            | E::Declined(_)
            | E::NotFenced { .. }
            | E::Failed(_)
            | E::Interrupted => StatusCode::UNPROCESSABLE_ENTITY,
        };
        Error { status, ..error.to_message().into() }
    }
}

impl From<crm_client::predict::Error> for Error {
    fn from(error: crm_client::predict::Error) -> Error {
        crm_client::Error::from(error).into()
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Error {
        Error::internal(error)
    }
}
