//! Why a request failed.

use crm_language::configuration::EditError;
use crm_language::draft::Fault;
use crm_language::message::Message;

use crate::access::AccessError;
use crate::question::Question;

/// The result of a request.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a request failed. Its text is for display only; programs decide by the variant.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The CIB cannot be read.
    #[error(transparent)]
    Unreadable(AccessError),
    /// The daemon or the file did not accept a commit.
    #[error(transparent)]
    Commit(AccessError),
    /// It is unknown whether a commit was applied. It was applied completely or not at all.
    #[error("the commit was not {what}: {0}", what = awaited(.0))]
    Undecided(AccessError),
    /// Any other request to the daemon or the file has failed.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The outcome cannot be predicted.
    #[error(transparent)]
    Prediction(#[from] crate::predict::Error),
    /// There is no resource or tag with this ID.
    #[error("resource {id} does not exist")]
    NoSuchResource {
        /// The ID in the request.
        id: String,
        /// A resource with a similar ID.
        nearest: Option<String>,
    },
    /// There is no such node.
    #[error("there is no node '{name}'")]
    NoSuchNode {
        /// The name in the request.
        name: String,
        /// A node with a similar name.
        nearest: Option<String>,
    },
    /// The configuration is not at the revision that the request is based on.
    #[error(
        "the request is based on revision {expected}, but the configuration is now at revision {current}"
    )]
    Outdated {
        /// The revision in the request.
        expected: String,
        /// The revision in force.
        current: String,
    },
    /// Concurrent commits prevent this one.
    #[error("{}", .0.text)]
    Conflict(Reason),
    /// The request cannot be carried out as it is.
    #[error("{}", .0.text)]
    Invalid(Reason),
    /// An edit of a changeset is invalid. This is the first error; all are among the messages, with their positions.
    #[error("{1}")]
    Rejected(Fault, String),
    /// The observer answered a question with no.
    #[error("not done without a confirmation")]
    Declined(Question),
    /// No device could fence the node.
    #[error("{node} cannot be fenced: {reason}")]
    NotFenced {
        /// The target.
        node: String,
        /// The daemon's explanation.
        reason: String,
    },
    /// The change was committed, but the cluster did not reach the intended state. It may have been taken back.
    #[error("{}", .0.text)]
    Failed(Reason),
    /// The change was committed, and the cluster has not finished its work in time.
    #[error("{}", .0.text)]
    Unfinished(Reason),
    /// The observer stopped waiting.
    #[error("stopped waiting; the cluster is still working on it")]
    Interrupted,
}

fn awaited(error: &AccessError) -> &'static str {
    if matches!(error, AccessError::Undecided(_)) { "confirmed" } else { "answered" }
}

/// The explanation of an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reason {
    /// What is wrong.
    pub text: String,
    /// What to do next.
    pub help: Option<String>,
    /// The resource in the request that it is about.
    pub resource: Option<String>,
}

impl Reason {
    /// A reason without advice.
    pub fn new(text: impl Into<String>) -> Reason {
        Reason { text: text.into(), ..Reason::default() }
    }

    /// The same with advice on what to do next.
    #[must_use]
    pub fn help(self, help: impl Into<String>) -> Reason {
        Reason { help: Some(help.into()), ..self }
    }

    pub(crate) fn about(self, resource: &str) -> Reason {
        Reason { resource: Some(resource.into()), ..self }
    }
}

impl Error {
    pub(crate) fn invalid(text: impl Into<String>) -> Error {
        Error::Invalid(Reason::new(text))
    }

    /// The resource in the request that the error is about.
    pub fn resource(&self) -> Option<&str> {
        match self {
            Error::NoSuchResource { id, .. } => Some(id),
            Error::Invalid(reason) => reason.resource.as_deref(),
            _ => None,
        }
    }

    /// The error as a diagnostic, with advice on what to do next.
    pub fn to_message(&self) -> Message {
        let help = match self {
            Error::Conflict(reason)
            | Error::Invalid(reason)
            | Error::Failed(reason)
            | Error::Unfinished(reason) => {
                reason.help.clone()
            }
            Error::Undecided(_) => Some(
                "a commit is applied completely or not at all: once the daemon answers, check with 'crm configure \
                 show', and repeat this command if the change is missing"
                    .into(),
            ),
            Error::NoSuchResource { nearest, .. } | Error::NoSuchNode { nearest, .. } => {
                nearest.as_ref().map(|name| format!("did you mean '{name}'?"))
            }
            Error::NotFenced { node, .. } => {
                Some(format!("after you have powered it off yourself: crm node clearstate {node}"))
            }
            Error::Interrupted => Some("'status' shows the progress".into()),
            _ => None,
        };
        Message { help, ..Message::error(self.to_string()) }
    }
}

impl From<Reason> for Error {
    fn from(reason: Reason) -> Error {
        Error::Invalid(reason)
    }
}

impl From<EditError> for Error {
    fn from(error: EditError) -> Error {
        Error::invalid(error.to_string())
    }
}
