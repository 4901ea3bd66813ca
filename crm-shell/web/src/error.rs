//! Failed requests.

use axum::http::StatusCode;
use crm_client::access::AccessError;
use crm_language::message;
use schemars::JsonSchema;
use serde::Serialize;

/// The result of a handler.
pub type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "MessageSeverity")]
pub enum Severity {
    Error,
    Warning,
    Info,
}

/// A diagnostic of the shell. Line and column count from 1 and refer to the text of the last edit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Message {
    pub severity: Severity,
    pub message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub help: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    column: Option<usize>,
}

impl From<&message::Message> for Message {
    fn from(message: &message::Message) -> Message {
        let place = message.place.as_ref();
        let (line, column) = place.map(message::Place::line_and_column).unzip();
        Message {
            severity: match message.severity {
                message::Severity::Error => Severity::Error,
                message::Severity::Warning => Severity::Warning,
                message::Severity::Info => Severity::Info,
            },
            message: message.text.clone(),
            help: message.help.clone(),
            file: place.and_then(|place| place.source.name.clone()),
            line,
            column,
        }
    }
}

/// The body of every response with a status of 400 or more, except for health checks.
#[derive(Serialize, JsonSchema)]
pub struct Failure {
    error: String,
    messages: Vec<Message>,
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Failure {
        Failure { error: error.text.clone(), messages: error.messages.clone() }
    }
}

/// Why a request failed.
#[derive(Debug)]
pub struct Error {
    pub status: StatusCode,
    pub text: String,
    /// The diagnostics of the request.
    pub messages: Vec<Message>,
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

impl From<message::Message> for Error {
    fn from(message: message::Message) -> Error {
        Error { messages: vec![Message::from(&message)], ..Error::invalid(message.text) }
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
