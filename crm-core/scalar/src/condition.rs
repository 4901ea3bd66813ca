//! What an agent reports about a resource that runs, such as a lost replica. It is no failure.
//!
//! A monitor writes each condition to standard error as one line: [`PREFIX`], and then the severity, code, progress, text
//! and advice, separated by tabs. If the advice has commands, a built-in agent adds a second line with its steps in JSON.

use std::fmt;
use std::str::FromStr;

use crate::step::{Advice, Step};

/// The beginning of such a line.
pub const PREFIX: &str = "crm-condition:";
/// The beginning of the line with the steps.
const STEPS_PREFIX: &str = "crm-steps:";
/// The environment variable that tells an agent that its conditions reach the cluster. Remote nodes lack it.
pub const SUPPORTED: &str = "CRM_CONDITIONS";
/// The code for an instance of a clone that misses another one. That is expected while no other instance runs.
pub const PEER_UNREACHABLE: &str = "peer-unreachable";
/// The code for a copy of the data that is catching up by itself. Planned work waits for it.
pub const RESYNC: &str = "resync";
/// The code for a replica that leaves out some of the primary's changes. It can be promoted, but protects nothing.
pub const REPLICATION_FILTERED: &str = "replication-filtered";
/// The code for a replica that applies changes only after a configured delay, for which a takeover would have to wait.
pub const REPLICATION_DELAYED: &str = "replication-delayed";
/// The code for a server whose options keep it from working as a primary. It can be promoted, but protects nothing.
pub const UNFIT_AS_PRIMARY: &str = "unfit-as-primary";
/// The code for a director whose kernel refuses a part of its table. It protects nothing either.
pub const TABLE_REFUSED: &str = "table-refused";
/// The code for a server that can lose acknowledged commits in a power loss, because it does not flush each of them.
pub const LOG_NOT_FLUSHED: &str = "log-not-flushed";
/// The code for a setting of DRBD with which a failover can lose acknowledged writes.
pub const UNSAFE_SETTING: &str = "unsafe-setting";
/// The code for a primary that replicates asynchronously, although `semi_sync` has its default.
pub const SEMI_SYNC_OFF: &str = "semi-sync-off";
/// The code for a director that has no usable real server for a service.
pub const NO_REAL_SERVER: &str = "no-real-server";
/// The code for a director with NAT whose kernel forwards no packets.
pub const FORWARDING_OFF: &str = "forwarding-off";
/// The code for a database server that has not greeted a client for a while.
pub const NO_GREETING: &str = "no-greeting";
/// The code for a disk that has requests, and completes none of them.
pub const VOLUME_STALLED: &str = "volume-stalled";
/// For how many seconds [`NO_GREETING`] and [`VOLUME_STALLED`] have lasted when they are first reported.
pub const STALL_S: u32 = 30;
/// The code for a service that fails its check. The daemon reports it, and not an agent.
pub const NO_ANSWER: &str = "no-answer";
/// The code for a service whose first answer is late, but still within its start timeout.
pub const ANSWER_AWAITED: &str = "answer-awaited";
/// The code for an address whose interface is down or has no carrier. The daemon reports it too.
pub const NO_CARRIER: &str = "no-carrier";
/// The beginning of another line, with which a monitor names a process ID. It runs again as soon as that process exits.
pub const WATCH_PREFIX: &str = "crm-watch:";
const MAX_CODE: usize = 64;

/// How urgent a condition is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// An administrator has chosen it.
    Notice,
    /// Redundancy is reduced.
    Warning,
    /// Clients are not served, or data is at risk.
    Critical,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Severity::Notice => "notice",
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        })
    }
}

impl FromStr for Severity {
    type Err = String;

    fn from_str(text: &str) -> Result<Severity, String> {
        match text {
            "notice" => Ok(Severity::Notice),
            "warning" => Ok(Severity::Warning),
            "critical" => Ok(Severity::Critical),
            _ => Err("the severity must be notice, warning or critical".into()),
        }
    }
}

/// See the module. Its `Display` form is what a monitor writes, without the last newline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// How urgent it is.
    pub severity: Severity,
    /// A stable name, for programs.
    pub code: String,
    /// How much of a repair is done, in percent.
    pub progress: Option<u8>,
    /// What is wrong.
    pub text: String,
    /// What to do; may be empty.
    pub advice: Advice,
}

impl Condition {
    /// A condition without progress.
    pub fn new(
        severity: Severity,
        code: &str,
        text: impl Into<String>,
        advice: impl Into<Advice>,
    ) -> Condition {
        Condition {
            severity,
            code: code.into(),
            progress: None,
            text: text.into(),
            advice: advice.into(),
        }
    }

    /// Validates the fields, which are in the order of the line.
    ///
    /// # Errors
    /// What a field must be.
    pub fn from_fields(
        [severity, code, progress, text, advice]: [&str; 5],
    ) -> Result<Condition, String> {
        let severity = severity.parse()?;
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !(1..=MAX_CODE).contains(&code.len()) || !code.chars().all(is_allowed) {
            return Err(format!(
                "the code must be 1 to {MAX_CODE} lowercase letters, digits or hyphens"
            ));
        }
        let progress = match (progress, progress.parse()) {
            ("", _) => None,
            (_, Ok(percent @ 0..=100)) => Some(percent),
            _ => return Err("the progress must be a whole number from 0 to 100".into()),
        };
        if text.trim().is_empty() {
            return Err("the text must not be empty".into());
        }
        Ok(Condition { progress, ..Condition::new(severity, code, text, advice) })
    }

    /// Reads all conditions in an agent's output.
    pub fn all_in(output: &str) -> Vec<Condition> {
        let mut all = Vec::new();
        let mut lines = output.lines().peekable();

        while let Some(line) = lines.next() {
            let Some(condition) = Condition::from_line(line) else { continue };
            let steps = lines.peek().and_then(|next| next.strip_prefix(STEPS_PREFIX));

            let condition = match steps.map(serde_json::from_str) {
                None => condition,
                Some(Ok(advice)) => condition.map(|condition| Condition { advice, ..condition }),
                Some(Err(error)) => Err(format!("its steps cannot be read: {error}")),
            };
            all.push(condition.unwrap_or_else(|error| Condition::invalid(&error)));
        }
        all
    }

    /// Reads a line of an agent's output; none if it is another kind of line. Other output may lack its newline, so the
    /// prefix need not come first.
    fn from_line(line: &str) -> Option<Result<Condition, String>> {
        let mut fields = line.split_once(PREFIX)?.1.splitn(5, '\t');
        Some(Condition::from_fields(std::array::from_fn(|_| fields.next().unwrap_or_default())))
    }

    /// Stands in for the conditions beyond a limit.
    pub fn omitted(worst: Severity, text: String) -> Condition {
        Condition::new(worst, "further-conditions", text, "they are listed once others have ended")
    }

    /// Stands in for a condition that is not valid, so that a mistake in an agent does not pass for health.
    pub fn invalid(error: &str) -> Condition {
        let text = format!("its agent has reported an invalid condition: {error}");
        Condition::new(
            Severity::Warning,
            "invalid-condition",
            text,
            [
                Step::manual("correct the agent"),
                Step::inspect("crm help condition", "shows the format"),
            ],
        )
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let progress = self.progress.map(|percent| percent.to_string()).unwrap_or_default();
        let text = self.text.replace(char::is_control, " ");
        let advice = self.advice.to_string().replace(char::is_control, " ");
        write!(f, "{PREFIX}{}\t{}\t{progress}\t{text}\t{advice}", self.severity, self.code)?;

        if self.advice.has_commands() {
            let steps = serde_json::to_string(&self.advice).map_err(|_| fmt::Error)?;
            write!(f, "\n{STEPS_PREFIX}{steps}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_add_a_field_or_a_line() {
        let written = Condition::from_fields(["warning", "lag", "40", "a\tb\nc", "wait"]).unwrap();
        let read = Condition::from_line(&format!("noise{written}"));
        assert_eq!(read, Some(Ok(Condition { text: "a b c".into(), ..written })));
        assert_eq!(Condition::from_line("WARNING: lag"), None);
    }

    #[test]
    fn steps_reach_the_reader_with_their_own_condition() {
        let attach = Step::destructive("drbdadm attach r0", "repair the disk").here();
        let typed = Condition::new(Severity::Warning, "disk-failed", "it has no disk", attach);
        let plain = Condition::new(Severity::Notice, "lag", "it lags", "run 'reboot'");

        let read = Condition::all_in(&format!("{plain}\n{typed}\n{plain}\n"));
        assert_eq!(read, [plain.clone(), typed, plain]);
        assert!(!read[0].advice.has_commands());
        assert_eq!(
            read[1].advice.clone().from_node("n1").to_string(),
            "repair the disk, then run 'drbdadm attach r0' on n1"
        );
    }

    #[test]
    fn an_invalid_field_is_named() {
        for (fields, name) in [
            ("", "severity"),
            ("fatal\tlag\t\ttext", "severity"),
            ("notice\tLag\t\ttext", "code"),
            ("notice\tlag\t101\ttext", "progress"),
            ("notice\tlag", "text"),
        ] {
            let error = Condition::from_line(&format!("{PREFIX}{fields}")).unwrap().unwrap_err();
            assert!(error.starts_with(&format!("the {name} must")), "{error}");
        }
    }
}
