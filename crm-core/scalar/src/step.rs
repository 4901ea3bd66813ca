//! What an administrator can do about a finding. A list of steps begins with the one to take next.
//!
//! Code decides on the fields of a [`Step`], and never on its rendered text.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Stands for the node of an agent, until the daemon there puts in its name.
const AGENTS_NODE: &str = "that node";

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

    /// For an agent: the command has to run on the agent's own node.
    #[must_use]
    pub fn here(self) -> Step {
        self.on(AGENTS_NODE)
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

/// What an agent advises about a [condition](crate::condition). A sentence becomes one step without a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advice(pub Vec<Step>);

impl Advice {
    /// Whether it has more than its sentence says, so that it has to be passed on as JSON too.
    pub fn has_commands(&self) -> bool {
        self.0.iter().any(|step| step.command.is_some())
    }

    /// Names the node that [`Step::here`] means.
    #[must_use]
    pub fn from_node(mut self, name: &str) -> Advice {
        let nodes = self.0.iter_mut().flat_map(|step| &mut step.nodes);
        nodes.filter(|node| *node == AGENTS_NODE).for_each(|node| name.clone_into(node));
        self
    }

    /// Every text of its steps.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.0.iter_mut().flat_map(|step| {
            let Step { kind: _, command, placeholders, nodes, purpose, precondition, warning } =
                step;
            let sentences = [command, purpose, precondition, warning].into_iter().flatten();
            sentences.chain(placeholders).chain(nodes)
        })
    }
}

impl From<&str> for Advice {
    fn from(sentence: &str) -> Advice {
        Advice(Vec::from_iter((!sentence.is_empty()).then(|| Step::remark(sentence))))
    }
}

impl From<String> for Advice {
    fn from(sentence: String) -> Advice {
        sentence.as_str().into()
    }
}

impl From<Step> for Advice {
    fn from(step: Step) -> Advice {
        Advice(vec![step])
    }
}

impl<const N: usize> From<[Step; N]> for Advice {
    fn from(steps: [Step; N]) -> Advice {
        Advice(steps.into())
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&help(&self.0))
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
