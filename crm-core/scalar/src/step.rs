//! What an administrator can do about a finding. A list of steps begins with the one to take next.
//!
//! Code decides on the fields of a [`Step`], and never on its rendered text.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a step can do to the cluster.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "StepKind")]
pub enum Kind {
    /// It changes nothing.
    Inspect,
    /// It changes something, without a risk to data.
    Repair,
    /// It can lose data or cause a split brain. It has a precondition.
    Destructive,
}

/// A command, or work that has none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Step {
    /// What it can do to the cluster.
    pub kind: Kind,
    /// The command line.
    pub command: Option<String>,
    /// The words of the command that the administrator has to replace.
    pub placeholders: Vec<String>,
    /// The nodes on each of which the command has to run; empty if any will do.
    pub nodes: Vec<String>,
    /// What the command does, unless that is obvious. Without a command, what to do.
    pub purpose: Option<String>,
    /// What has to be true, or done, first.
    pub precondition: Option<String>,
    /// What can go wrong.
    pub warning: Option<String>,
}

impl Step {
    fn new(kind: Kind, command: Option<String>) -> Step {
        Step {
            kind,
            command,
            placeholders: Vec::new(),
            nodes: Vec::new(),
            purpose: None,
            precondition: None,
            warning: None,
        }
    }

    /// A command that changes nothing. Its purpose is a predicate, such as "shows the log".
    pub fn inspect(command: impl Into<String>, purpose: impl Into<String>) -> Step {
        Step::new(Kind::Inspect, Some(command.into())).which(purpose)
    }

    /// A command that changes something.
    pub fn repair(command: impl Into<String>) -> Step {
        Step::new(Kind::Repair, Some(command.into()))
    }

    /// A command that can lose data or cause a split brain. The precondition is a clause, such as "power n2 off".
    pub fn destructive(command: impl Into<String>, precondition: impl Into<String>) -> Step {
        Step::new(Kind::Destructive, Some(command.into())).after(precondition)
    }

    /// Work for which there is no command.
    pub fn manual(work: impl Into<String>) -> Step {
        Step::new(Kind::Repair, None).which(work)
    }

    /// A sentence that is only shown, such as the advice of an agent.
    pub fn remark(sentence: impl Into<String>) -> Step {
        Step::new(Kind::Inspect, None).which(sentence)
    }

    /// Adds the purpose of the command, as a predicate such as "ends that".
    #[must_use]
    pub fn which(self, purpose: impl Into<String>) -> Step {
        Step { purpose: Some(purpose.into()), ..self }
    }

    /// Sets the node on which the command has to run.
    #[must_use]
    pub fn on(self, node: &str) -> Step {
        self.on_each([node])
    }

    /// Sets the nodes on each of which the command has to run.
    #[must_use]
    pub fn on_each(self, nodes: impl IntoIterator<Item = impl Into<String>>) -> Step {
        Step { nodes: nodes.into_iter().map(Into::into).collect(), ..self }
    }

    /// Puts work, such as "fix the cause", at the front of the precondition.
    #[must_use]
    pub fn after(self, work: impl Into<String>) -> Step {
        let work = work.into();
        let precondition = match &self.precondition {
            Some(rest) => format!("{work}, {rest}"),
            None => work,
        };
        Step { precondition: Some(precondition), ..self }
    }

    /// Puts a condition, such as "n2 is repaired", at the front of the precondition.
    #[must_use]
    pub fn provided(self, condition: impl fmt::Display) -> Step {
        self.after(format!("if {condition}"))
    }

    /// Adds what can go wrong.
    #[must_use]
    pub fn with_warning(self, warning: impl Into<String>) -> Step {
        Step { warning: Some(warning.into()), ..self }
    }

    /// Marks words of the command as placeholders.
    #[must_use]
    pub fn with_placeholders(self, words: &[&str]) -> Step {
        Step { placeholders: words.iter().map(ToString::to_string).collect(), ..self }
    }

    /// The step in words, always with its precondition and its warning. `format_command` may mark the command up.
    pub fn render(&self, format_command: impl Fn(&str) -> String) -> String {
        let mut text = String::new();
        if let Some(precondition) = &self.precondition {
            text += &format!("{precondition}, then ");
        }

        let place = match &self.nodes[..] {
            [] => String::new(),
            nodes => format!(" on {}", nodes.join(", ")),
        };
        text += &match (self.command.as_deref().map(format_command), &self.purpose) {
            (Some(command), Some(purpose)) => format!("'{command}'{place} {purpose}"),
            (Some(command), None) => format!("run '{command}'{place}"),
            (None, purpose) => purpose.clone().unwrap_or_default(),
        };

        if let Some(warning) = &self.warning {
            text += &format!(" ({warning})");
        }
        text
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(str::to_string))
    }
}

/// Some steps in one line.
pub fn help<'a>(steps: impl IntoIterator<Item = &'a Step>) -> String {
    let texts: Vec<String> = steps.into_iter().map(Step::to_string).collect();
    texts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_rendered_between_its_precondition_and_its_warning() {
        let start = Step::repair("crm cluster start").on("n2");
        let confirm = Step::destructive("crm node clearstate n2", "power n2 off")
            .provided("it has failed")
            .with_warning("nothing checks that");

        assert_eq!(
            help([&start, &confirm]),
            "run 'crm cluster start' on n2; if it has failed, power n2 off, then run \
             'crm node clearstate n2' (nothing checks that)"
        );
    }
}
