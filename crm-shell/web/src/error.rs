//! Failed requests.

use axum::http::StatusCode;
use crm_client::access::AccessError;
use crm_language::draft::Fault;
use crm_language::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The result of a handler.
pub type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "MessageSeverity")]
pub enum Severity {
    Error,
    Warning,
    Info,
}

/// A diagnostic of the shell. Line and column count from 1 and refer to the text of the last edit.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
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

/// Why a request has failed, for programs. A code keeps its meaning; later releases may add codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ErrorCode")]
pub enum Code {
    /// The request does not match this document.
    BadRequest,
    /// The credentials are missing, wrong or expired.
    Unauthenticated,
    /// The ACLs or the kind of credential do not allow the request.
    Forbidden,
    /// Something that the request names does not exist.
    NotFound,
    /// The request defines an object whose name is taken.
    Exists,
    /// The revision of the request is not the current one.
    Outdated,
    /// The state of the cluster has changed since the preview.
    ForecastChanged,
    /// Another commit has changed the same object, or the name of a token is taken.
    Conflict,
    /// An edit has a syntax error, or does not fit the configuration.
    InvalidEdit,
    /// The checks of the configuration have found errors.
    ChecksFailed,
    /// The object is in use; `force` deletes it all the same.
    InUse,
    /// The change would stop, restart or move a resource, and the request forbids that.
    Disruptive,
    /// The request cannot be carried out for another reason.
    Refused,
    /// The change is in force, but the cluster has not reached the intended state.
    NotReached,
    /// The change was reverted, because its services did not come up.
    RolledBack,
    /// The daemon did not answer in time, or a wait has expired. A change may be in force.
    TimedOut,
    /// It is unknown whether the commit was applied.
    Undecided,
    /// A limit on attempts or streams has been reached.
    TooManyRequests,
    /// The daemon is unavailable, or the server is busy.
    Unavailable,
    /// A defect of the server.
    Internal,
}

impl Code {
    /// The code of an error about which only its status is known.
    fn of(status: StatusCode) -> Code {
        match status {
            StatusCode::UNAUTHORIZED => Code::Unauthenticated,
            StatusCode::FORBIDDEN => Code::Forbidden,
            StatusCode::NOT_FOUND => Code::NotFound,
            StatusCode::CONFLICT => Code::Conflict,
            StatusCode::UNPROCESSABLE_ENTITY => Code::Refused,
            StatusCode::TOO_MANY_REQUESTS => Code::TooManyRequests,
            StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
            _ if status.is_client_error() => Code::BadRequest,
            _ => Code::Internal,
        }
    }
}

/// The body of every response with a status of 400 or more, except for health checks.
#[derive(Serialize, JsonSchema)]
pub struct Failure {
    code: Code,
    error: String,
    messages: Vec<Message>,
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Failure {
        Failure { code: error.code, error: error.text.clone(), messages: error.messages.clone() }
    }
}

/// Why a request failed.
#[derive(Debug)]
pub struct Error {
    pub status: StatusCode,
    pub code: Code,
    pub text: String,
    /// The diagnostics of the request.
    pub messages: Vec<Message>,
}

impl Error {
    pub fn new(status: StatusCode, text: impl Into<String>) -> Error {
        Error { status, code: Code::of(status), text: text.into(), messages: Vec::new() }
    }

    /// The same error with a code that says more than its status.
    pub fn code(self, code: Code) -> Error {
        Error { code, ..self }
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
        AccessError::Refused(_)
        | AccessError::NotFenced { .. }
        | AccessError::Invalid(_)
        | AccessError::NeedsCluster(_) => StatusCode::UNPROCESSABLE_ENTITY,
        AccessError::NoDaemon { .. }
        | AccessError::File { .. }
        | AccessError::Malformed { .. }
        | AccessError::TimedOut(_)
        | AccessError::Undecided(_)
        | AccessError::Lost(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn code_of(error: &AccessError) -> Code {
    match error {
        AccessError::TimedOut(_) => Code::TimedOut,
        AccessError::Undecided(_) => Code::Undecided,
        _ => Code::of(status_of(error)),
    }
}

impl From<AccessError> for Error {
    fn from(error: AccessError) -> Error {
        Error::new(status_of(&error), error.to_string()).code(code_of(&error))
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
        let refused = StatusCode::UNPROCESSABLE_ENTITY;
        let (status, code) = match &error {
            E::Unreadable(cause) | E::Commit(cause) | E::Access(cause) => {
                (status_of(cause), code_of(cause))
            }
            E::Undecided(cause) => (status_of(cause), Code::Undecided),
            E::Outdated { .. } => return Error::conflict(error.to_string()).code(Code::Outdated),
            E::Conflict(_) => return Error::conflict(error.to_string()),
            // Its diagnostics have been reported.
            E::Rejected(fault, text) => {
                return Error::invalid(text).code(match fault {
                    Fault::Exists => Code::Exists,
                    Fault::Missing => Code::NotFound,
                    Fault::Invalid => Code::InvalidEdit,
                });
            }
            E::NoSuchResource { .. } | E::NoSuchNode { .. } => (refused, Code::NotFound),
            E::Failed(_) => (refused, Code::NotReached),
            E::Unfinished(_) => (StatusCode::GATEWAY_TIMEOUT, Code::TimedOut),
            E::Prediction(_)
            | E::Invalid(_)
            | E::Declined(_)
            | E::NotFenced { .. }
            | E::Interrupted => (refused, Code::Refused),
        };
        Error { status, code, ..error.to_message().into() }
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
