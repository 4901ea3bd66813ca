//! The parts of an import's plan: what it reports, and the steps that it takes.

use std::fmt;
use std::path::PathBuf;

use crm_language::message::Message;
use crm_lrm::calls::settings::Variables;
use crm_remote::credentials::{AUTHKEY, KEPT_AUTHKEY};
use serde::Serialize;

/// What a finding means for the migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    /// The import refuses to run.
    Obstacle,
    /// The import runs, but something may fail afterwards.
    Warning,
    /// Nothing has to be done.
    Note,
    /// Like a note, and only the check reports it.
    Difference,
}

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) level: Level,
    pub(super) text: String,
    pub(super) help: Option<String>,
}

impl Finding {
    pub(super) fn help(&mut self, help: impl Into<String>) {
        self.help = Some(help.into());
    }

    pub(super) fn message(&self) -> Message {
        let message = match self.level {
            Level::Obstacle => Message::error(&self.text),
            Level::Warning => Message::warning(&self.text),
            Level::Note | Level::Difference => Message::info(&self.text),
        };
        Message { help: self.help.clone(), ..message }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        self.help.iter().try_for_each(|help| write!(f, "\nhelp: {help}"))
    }
}

/// A daemon that the import replaces.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Daemon {
    /// As the kernel names it.
    pub(super) process: &'static str,
    pub(super) unit: &'static str,
}

/// In the order in which they stop.
pub(super) static DAEMONS: [Daemon; 2] = [
    Daemon { process: "pacemakerd", unit: "pacemaker.service" },
    Daemon { process: "corosync", unit: "corosync.service" },
];

/// A change of this machine, before the daemon starts.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    SetVariables { file: PathBuf, variables: Variables },
    Restore { saved: PathBuf, file: PathBuf },
    KeepRemoteKey,
    KeepStatusFormat,
    ExportCertificate(PathBuf),
    Stop(&'static [Daemon]),
    Disable(Vec<&'static str>),
    WriteClusterConf,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::SetVariables { file, variables } => {
                write!(f, "set {} in {}", list(variables.keys()), file.display())
            }
            Step::Restore { saved, file } => {
                write!(f, "restore {} from {}", file.display(), saved.display())
            }
            Step::KeepRemoteKey => {
                write!(f, "copy {AUTHKEY}, the key of remote nodes, to {KEPT_AUTHKEY}")
            }
            Step::KeepStatusFormat => f.write_str(
                "create shell.conf unless it exists, so that 'crm status' keeps crmsh's format in scripts",
            ),
            Step::ExportCertificate(file) => {
                write!(f, "export the certificate of corosync-qdevice to {}", file.display())
            }
            Step::Stop(daemons) => {
                write!(f, "stop and disable {}", list(daemons.iter().map(|it| it.unit)))
            }
            Step::Disable(units) => write!(f, "stop and disable {}", list(units)),
            Step::WriteClusterConf => {
                f.write_str("write cluster.conf and the cluster key from Corosync's files")
            }
        }
    }
}

/// Names, separated by commas.
pub(super) fn list(names: impl IntoIterator<Item = impl fmt::Display>) -> String {
    names.into_iter().map(|name| name.to_string()).collect::<Vec<_>>().join(", ")
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) findings: Vec<Finding>,
    pub(super) steps: Vec<Step>,
}

impl Plan {
    pub(super) fn add(&mut self, level: Level, text: impl Into<String>) -> &mut Finding {
        let index = self.findings.len();
        self.findings.push(Finding { level, text: text.into(), help: None });
        &mut self.findings[index]
    }

    pub(super) fn at(&self, level: Level) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| finding.level == level)
    }

    pub(super) fn has(&self, level: Level) -> bool {
        self.at(level).next().is_some()
    }
}
