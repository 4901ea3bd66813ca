//! What a command of the shell is, and what it is called with.

use std::rc::Rc;

use crm_client::failure::{Failure, Outcome};
use crm_language::message::{Message, Place, Source};
use crm_language::{Kind, Word};

use crate::level::Level;
use crate::session::Session;

/// What a command does.
#[derive(Clone, Copy)]
pub enum Action {
    /// Runs.
    Run(fn(&mut Session, &Call<'_>) -> Outcome),
    /// Runs, and changes the level that the prompt is in.
    Navigate(fn(&mut Session, &Call<'_>) -> Outcome),
    /// Leads to another level.
    Level(Level),
    /// Leads to another level with a command of it, and runs without one.
    Entry(Level, fn(&mut Session, &Call<'_>) -> Outcome),
    /// Cannot exist here; why.
    Absent(&'static str),
}

/// What an argument of a command is, for completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Argument {
    /// Any object of the configuration.
    Object,
    /// A resource.
    Resource,
    /// A node.
    Node,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// One of these words, a resource or a node.
    NameOr(&'static [&'static str]),
    /// A file.
    File,
    /// An agent.
    Agent,
    /// A class of agents.
    Class,
    /// A parameter of the agent, or of the agent of the resource, that the first argument names.
    Parameter,
    /// The same with a value: `name=value`.
    Assignment,
    /// A meta attribute of a resource.
    Meta,
    /// An operation of the agent of the resource that the first argument names.
    Operation,
    /// A setting of the shell.
    Setting,
    /// A cluster property.
    Property,
    /// A topic of the help.
    Topic,
    /// A shadow CIB.
    Shadow,
    /// A wizard.
    Wizard,
    /// A statement of the configuration language of this kind.
    Statement(Kind),
    /// Anything.
    Any,
}

/// An entry of the table.
pub struct Command {
    /// Its name.
    pub name: &'static str,
    /// Other names that are as good.
    pub aliases: &'static [&'static str],
    /// Names of old that still work, with a warning.
    pub old: &'static [&'static str],
    /// How it is called. This also declares its options, for the dispatcher's check and for the command itself.
    pub usage: &'static str,
    /// Further options in the same notation, which the help leaves out: short forms, and those of crmsh.
    pub unlisted: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// More about it.
    pub help: &'static str,
    /// The least and the greatest number of arguments.
    pub arguments: (usize, Option<usize>),
    /// What each argument is; the last one repeats.
    pub complete: &'static [Argument],
    /// What it does.
    pub action: Action,
}

impl Command {
    /// Whether it is one of crmsh's that cannot exist here.
    pub fn is_absent(&self) -> bool {
        matches!(self.action, Action::Absent(_))
    }

    /// An entry with the defaults.
    pub const fn new(
        name: &'static str,
        usage: &'static str,
        about: &'static str,
        arguments: (usize, Option<usize>),
        complete: &'static [Argument],
        action: Action,
    ) -> Command {
        Command {
            name,
            aliases: &[],
            old: &[],
            usage,
            unlisted: "",
            about,
            help: "",
            arguments,
            complete,
            action,
        }
    }

    /// The same entry with other names.
    pub const fn aliases(mut self, aliases: &'static [&'static str]) -> Command {
        self.aliases = aliases;
        self
    }

    /// The same entry with names of old.
    pub const fn old(mut self, old: &'static [&'static str]) -> Command {
        self.old = old;
        self
    }

    /// The same entry with options that its usage does not show.
    pub const fn unlisted(mut self, options: &'static str) -> Command {
        self.unlisted = options;
        self
    }

    /// The same entry with more help.
    pub const fn help(mut self, help: &'static str) -> Command {
        self.help = help;
        self
    }
}

/// A command and what it was called with.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    /// The entry of the table.
    pub command: &'static Command,
    /// The word it was called by.
    pub name: &'a Word,
    /// The words behind it.
    pub arguments: &'a [Word],
    /// The text they come from.
    pub source: &'a Rc<Source>,
}

impl Call<'_> {
    /// The alias by which the command was called, or else its name.
    pub fn typed_name(&self) -> &'static str {
        let mut aliases = self.command.aliases.iter().copied();
        aliases.find(|alias| *alias == self.name.text).unwrap_or(self.command.name)
    }

    /// The usage with that name.
    pub fn typed_usage(&self) -> String {
        self.command.usage.replacen(self.command.name, self.typed_name(), 1)
    }

    /// The arguments as text.
    pub fn texts(&self) -> Vec<String> {
        self.arguments.iter().map(|w| w.text.clone()).collect()
    }

    /// The place of an argument, or of the command.
    pub fn place(&self, index: usize) -> Option<Place> {
        let span = self.arguments.get(index).unwrap_or(self.name).span.clone();
        Some(Place { source: self.source.clone(), span })
    }

    /// An error about a resource, at the argument that names it.
    pub fn locate(&self, error: crm_client::Error) -> Failure {
        let at = self.arguments.iter().position(|word| Some(&*word.text) == error.resource());
        error.to_message().at(self.place(at.unwrap_or(0))).into()
    }

    /// An argument, if it is there.
    pub fn get(&self, index: usize) -> Option<&str> {
        self.arguments.get(index).map(|w| w.text.as_str())
    }

    /// The refusal that shows how the command is used.
    pub fn usage(&self) -> Failure {
        self.usage_at(0).into()
    }

    /// The same with a mark under one argument.
    pub fn usage_at(&self, at: usize) -> Message {
        let found = self.arguments.iter().map(|w| w.text.as_str()).collect::<Vec<_>>().join(" ");
        Message::error(format!("usage: {} (found '{found}')", self.typed_usage()))
            .at(self.place(at))
    }
}
