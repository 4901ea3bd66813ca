//! The messages by which the shell, the replica and the primary coordinate a reseed. They are transient node
//! attributes.
//!
//! A *reseed* replaces a replica's data with a copy of the primary's. The replica's [`State`] runs through its variants
//! in their order, and can end in `Failed` at any step. When it is `Waiting`, the primary publishes an [`Answer`].
//!
//! Each side makes a new TLS certificate for each attempt, and publishes it here so that the other side can
//! [trust it](super::channel). An answer begins with the end of the replica's certificate, so that the replica ignores
//! an answer to another attempt.

use std::fmt;

/// The most characters of free text in an attribute.
const MAX_TEXT_LENGTH: usize = 400;
/// The number of a certificate's characters that identify an attempt.
const ATTEMPT_ID_LENGTH: usize = 16;

/// The replica's attribute `RESOURCE-reseed`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// An administrator has requested a copy from the named primary. The agent writes all other states.
    Requested(String),
    /// The replica checks that it can take a copy.
    Checking,
    /// It waits for the primary's answer, with this certificate.
    Waiting(String),
    /// It has received this percentage, if that is known.
    Copying(Option<u8>),
    /// It prepares the copy, and restarts its server.
    Installing,
    /// The server runs on the copy, and the old files are in this directory.
    Done(String),
    /// The reseed has failed for this reason.
    Failed(String),
}

impl State {
    /// The attribute's name.
    pub fn attribute(resource: &str) -> String {
        format!("{resource}-reseed")
    }

    /// Parses what `Display` prints.
    pub fn read(text: &str) -> Option<Self> {
        let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
        Some(match word {
            "requested" => Self::Requested(rest.into()),
            "checking" => Self::Checking,
            "waiting" => Self::Waiting(rest.into()),
            "copying" => Self::Copying(rest.parse().ok().filter(|percent| *percent <= 100)),
            "installing" => Self::Installing,
            "done" => Self::Done(rest.into()),
            "failed" => Self::Failed(rest.into()),
            _ => return None,
        })
    }

    /// What the replica is doing, if a reseed is in progress.
    pub fn activity(&self) -> Option<&'static str> {
        match self {
            Self::Checking | Self::Waiting(_) => Some("waiting for the primary"),
            Self::Copying(_) => Some("copying the primary's data"),
            Self::Installing => Some("installing the copy"),
            Self::Requested(_) | Self::Done(_) | Self::Failed(_) => None,
        }
    }

    /// How much is done, in percent.
    pub fn progress(&self) -> Option<u8> {
        match self {
            Self::Copying(percent) => *percent,
            Self::Installing => Some(99),
            _ => None,
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requested(primary) => write!(f, "requested {primary}"),
            Self::Checking => f.write_str("checking"),
            Self::Waiting(certificate) => write!(f, "waiting {certificate}"),
            Self::Copying(Some(percent)) => write!(f, "copying {percent}"),
            Self::Copying(None) => f.write_str("copying"),
            Self::Installing => f.write_str("installing"),
            Self::Done(directory) => write!(f, "done {}", sanitized(directory)),
            Self::Failed(reason) => write!(f, "failed {}", sanitized(reason)),
        }
    }
}

/// The primary's attribute `RESOURCE-seed`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// It has about this many bytes of data, and this certificate.
    Ready(u64, String),
    /// It has given up for this reason.
    Failed(String),
}

impl Answer {
    /// What follows the resource in the attribute's name.
    pub const SUFFIX: &str = "seed";

    /// The value, for the replica with this certificate.
    pub fn addressed_to(&self, replica: &str) -> String {
        match self {
            Self::Ready(bytes, certificate) => {
                format!("{} {bytes} {certificate}", attempt_id(replica))
            }
            Self::Failed(reason) => format!("{} failed {}", attempt_id(replica), sanitized(reason)),
        }
    }

    /// Parses a value, if it is for the replica with this certificate.
    pub fn read(text: &str, replica: &str) -> Option<Self> {
        let message = text.strip_prefix(attempt_id(replica))?.strip_prefix(' ')?;

        match message.split_once(' ')? {
            ("failed", reason) => Some(Self::Failed(reason.into())),
            (bytes, certificate) => Some(Self::Ready(bytes.parse().ok()?, certificate.into())),
        }
    }
}

/// Identifies a replica's attempt by the end of its certificate. That is the signature, which differs every time.
fn attempt_id(certificate: &str) -> &str {
    certificate.get(certificate.len().saturating_sub(ATTEMPT_ID_LENGTH)..).unwrap_or(certificate)
}

/// Makes free text safe for an attribute, whose value `attrd_updater` prints in one line and between double quotes.
fn sanitized(text: &str) -> String {
    text.replace('"', "'").replace(char::is_control, " ").chars().take(MAX_TEXT_LENGTH).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_read_as_they_are_printed() {
        for text in
            "requested n1,checking,waiting ab,copying,copying 7,installing,done /a b,failed x y"
                .split(',')
        {
            assert_eq!(State::read(text).unwrap().to_string(), text);
        }
        assert_eq!(State::read(""), None);
        assert_eq!(State::Failed("\"a\"\nb".into()).to_string(), "failed 'a' b");
    }

    #[test]
    fn an_answer_counts_for_one_attempt() {
        for answer in [Answer::Ready(5, "cd".into()), Answer::Failed("no tool".into())] {
            let text = answer.addressed_to("ab");
            assert_eq!((Answer::read(&text, "ab"), Answer::read(&text, "a")), (Some(answer), None));
        }
    }
}
