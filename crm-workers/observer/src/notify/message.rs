//! One notification.

use crm_core::redact::one_line;
use serde::{Deserialize, Serialize};

pub const MAX_SUBJECT: usize = 200;
/// A usual body has less than 600 bytes. Only the advice of an agent can be much longer.
const MAX_BODY: usize = 3000;

/// What has begun an alarm. Release 0.5 cannot read a ledger with any other kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A failure.
    Incident,
    /// A lasting outage that is no failure, such as a slow move.
    Outage,
    /// Any other lasting warning.
    Protection,
    Test,
}

/// The first word of a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    Problem,
    Warning,
    /// What was wrong is no longer observed.
    Unknown,
    Resolved,
    /// The only message of a failure that the cluster has repaired.
    Recovered,
    /// What was wrong no longer exists, or is no longer wanted.
    Ended,
    Test,
}

impl Label {
    fn as_str(self) -> &'static str {
        match self {
            Label::Problem => "PROBLEM",
            Label::Warning => "WARNING",
            Label::Unknown => "UNKNOWN",
            Label::Resolved => "RESOLVED",
            Label::Recovered => "RECOVERED",
            Label::Ended => "ENDED",
            Label::Test => "TEST",
        }
    }

    pub(crate) fn is_open(self) -> bool {
        matches!(self, Label::Problem | Label::Warning | Label::Unknown)
    }
}

/// The beginning of an alarm, an update, or its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub kind: Kind,
    /// The same in all messages of an alarm.
    pub id: String,
    pub resolved: bool,
    pub subject: String,
    pub body: String,
}

impl Message {
    pub fn new(kind: Kind, id: &str, label: Label, subject: &str, body: &str) -> Message {
        let subject = format!("{}: {}", label.as_str(), one_line(subject, MAX_SUBJECT));

        let mut lines: String =
            body.lines().map(|line| line.replace(char::is_control, " ") + "\n").collect();
        if lines.len() > MAX_BODY {
            lines.truncate(lines.floor_char_boundary(MAX_BODY));
            lines += "...\n";
        }
        Message { kind, id: id.into(), resolved: !label.is_open(), subject, body: lines }
    }
}
