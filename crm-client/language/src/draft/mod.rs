//! A configuration that is being edited: adding statements and text to it, and checking it.
//!
//! Diagnostics are collected in [`Editing::messages`]. Nothing here reads or writes a cluster.

mod declare;
mod define;
mod edit;
mod load;
mod recipients;
mod references;
mod renames;
#[cfg(test)]
mod renames_test;
#[cfg(test)]
mod tests;
mod verify;

use std::collections::BTreeSet;
use std::rc::Rc;

use crm_core::model::change::Renames;
use crm_core::model::ownership;
pub use declare::{Declaration, Declared};
pub use load::Method;
pub use references::{Secret, SecretReader, visit_values};
pub use renames::loss_message;
pub use verify::{Checks, Verdict};

use crate::Word;
use crate::agents::Agents;
use crate::configuration::{Configuration, Consequence, EditError};
use crate::definitions::Definitions;
use crate::message::{Message, Place, Source};

/// A configuration with uncommitted changes.
pub struct Draft {
    /// The configuration that the changes are based on.
    pub start: Configuration,
    /// The configuration with the changes.
    pub now: Configuration,
    /// Access control lists hide a part of the configuration.
    pub is_partial: bool,
    /// By default no secret can be read, as a server must not read its own for a client.
    pub read_secret: SecretReader,
    definitions: Definitions,
    /// The IDs in the XML documents that have been loaded. Another cluster has accepted those objects.
    imported: BTreeSet<String>,
    /// The findings that have been reported; each is reported once.
    reported: BTreeSet<String>,
}

impl Draft {
    /// A draft without changes.
    pub fn new(start: Configuration) -> Draft {
        let (definitions, imported, reported) = Default::default();
        let read_secret: SecretReader =
            |_, secret| Err(format!("the server does not read {secret}; send the value itself"));
        Draft {
            now: start.clone(),
            start,
            is_partial: false,
            read_secret,
            definitions,
            imported,
            reported,
        }
    }

    /// Lets the next check report all its findings again.
    pub fn forget_findings(&mut self) {
        self.reported.clear();
    }

    /// Renames an object, and updates all references to it. A resource keeps its holds.
    ///
    /// # Errors
    /// The object does not exist, or the new ID is invalid or taken.
    pub fn rename(&mut self, old: &str, new: &str) -> Result<()> {
        let mut renamed = self.now.clone();
        renamed.rename(old, new)?;
        match self.now.find_resource(old) {
            Some(_) => self.now.rename_resources(Renames::one(old, new)),
            None => {
                renamed.follow_rename(old, new);
                self.now = renamed;
            }
        }
        Ok(())
    }

    /// Records where an object was defined. Findings about its earlier definition may be reported again.
    fn remember(&mut self, id: &str, words: &[Word], source: &Rc<Source>) {
        self.definitions.remember(id, words, source);
        let prefix = format!("{id}: ");
        let own = self.reported.range(prefix.clone()..).take_while(|s| s.starts_with(&prefix));
        for text in own.cloned().collect::<Vec<String>>() {
            self.reported.remove(&text);
        }
    }
}

/// Why an edit was not made.
#[derive(Debug)]
pub enum Rejected {
    /// The errors are among the messages.
    Reported,
    /// This error, which is not among the messages.
    Because(Fault, Box<Message>),
}

/// What kind of mistake an edit has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It defines an object whose name is taken.
    Exists,
    /// It changes an object that does not exist.
    Missing,
    /// Any other.
    Invalid,
}

impl Fault {
    /// An error of this kind.
    pub fn because(self, message: Message) -> Rejected {
        Rejected::Because(self, Box::new(message))
    }
}

/// A refused change, at the statement that asked for it.
fn refused(error: &EditError, place: Option<Place>) -> Rejected {
    let fault = match error {
        EditError::Exists { .. } => Fault::Exists,
        EditError::NoObject { .. } => Fault::Missing,
        EditError::Other(_) => Fault::Invalid,
    };

    let mut message = Message::error(error.to_string()).at(place);
    if let EditError::Exists { kind, id, existing } = error
        && kind == existing
    {
        message = message
            .help(format!("'edit {id}' changes it, and 'load update' replaces it from a file"));
    }
    fault.because(message)
}

impl From<Message> for Rejected {
    fn from(message: Message) -> Rejected {
        Fault::Invalid.because(message)
    }
}

impl From<String> for Rejected {
    fn from(text: String) -> Rejected {
        Message::error(text).into()
    }
}

impl From<EditError> for Rejected {
    fn from(error: EditError) -> Rejected {
        refused(&error, None)
    }
}

/// The result of an edit.
pub type Result<T> = std::result::Result<T, Rejected>;

/// A draft together with what its edits and checks depend on.
pub struct Editing<'a> {
    /// The draft.
    pub draft: &'a mut Draft,
    /// The agents that resources are checked against.
    pub agents: &'a mut dyn Agents,
    /// Patterns for the names of parameters whose values are masked in listings.
    pub hidden: &'a [String],
    /// How strict the checks are.
    pub checks: Checks,
    /// The draft will be committed even if the checks find errors.
    pub force: bool,
    /// The draft is for a running cluster, to which stricter rules apply than to a file.
    pub is_live: bool,
    /// The diagnostics so far.
    pub messages: Vec<Message>,
}

/// A note for each side effect of a change.
pub fn consequences(all: &[Consequence]) -> impl Iterator<Item = Message> {
    all.iter().map(|item| match item {
        Consequence::Hanging(what) => {
            Message::info(format!("{what} is deleted as a result of this change"))
        }
        Consequence::Updated(what) => Message::info(format!("constraint {what} updated")),
        Consequence::Released { constraint, members } => {
            Message::warning(format!("constraint {constraint} no longer applies to {members}")).help(
                "a new group does not return to its sets; define the constraint again, or change the group with 'modgroup' instead of deleting it",
            )
        }
        Consequence::Redirected { constraint, from, to } => {
            Message::info(format!("constraint {constraint} is about {to} now, it was about {from}"))
        }
    })
}

/// A message for each object that [`Configuration::erase`] deleted together with another. It does not fail the edit.
pub fn erased(gone: Vec<(String, String)>, place: Option<Place>) -> impl Iterator<Item = Message> {
    gone.into_iter().map(move |(id, with)| {
        let text = format!("object {id} does not exist any more: it was deleted with {with}");
        Message::error(text).at(place.clone())
    })
}

/// Keeps the resources that an edit takes out of a stopped or unmanaged container in that state, and says so.
pub fn pass_holds(before: &Configuration, edited: &mut Configuration) -> Option<Message> {
    let passed = edited.edit(|root| ownership::pass_holds_to_former_members(before.root(), root));

    let text = format!("the former members keep their container's state: {}", passed.join(", "));
    (!passed.is_empty()).then(|| Message::info(text))
}

/// The note about the records that a load or a reversion has left as they are.
pub fn kept_records(records: &[String]) -> Option<Message> {
    let text = format!("kept what agents and the cluster have recorded: {}", records.join(", "));
    (!records.is_empty()).then(|| Message::info(text))
}
