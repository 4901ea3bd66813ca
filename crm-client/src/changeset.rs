//! Edits in the configuration language, on top of a revision.

use crm_core::cib::{Element, parse};
use crm_core::model::ownership::{keep_holds_and_records, keep_records};
use crm_core::rules::Moment;
use crm_language::Kind;
use crm_language::agents::{Agents, Installed};
use crm_language::configuration::{Configuration, merge};
use crm_language::draft::{
    self, Checks, Declaration, Declared, Draft, Editing, Fault, Rejected, Verdict,
};
use crm_language::message::{Message, Severity};

use crate::client::Client;
use crate::commit::{Commit, Terms};
use crate::error::{Error, Reason, Result};
use crate::{conflict, revisions};

/// One change in the configuration language.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Replaces objects with those that a text defines. Without IDs it adds objects; without text it deletes them.
    Replace {
        /// The objects that are replaced.
        ids: Vec<String>,
        /// Statements.
        text: String,
    },
    /// The same for a statement from a form. The object keeps its comments and empty sets, which a form does not show.
    Fields {
        /// The objects that are replaced.
        ids: Vec<String>,
        /// The statement.
        text: String,
    },
    /// Adds an object, or changes the one of its name to this. Of its members only the IDs count.
    Put(Kind, Element),
    /// Deletes the object with this ID, and what cannot exist without it.
    Delete(Kind, String),
    /// Adds the objects that a text defines, and merges its sets of properties and its nodes into the existing ones.
    Merge(String),
    /// Renames an object, and updates the references to it.
    Rename {
        /// Its ID.
        old: String,
        /// Its new ID.
        new: String,
    },
}

/// A CIB and uncommitted changes of its configuration.
pub struct Changeset {
    /// The CIB that was read.
    pub cib: Element,
    /// Its configuration, without and with the changes.
    pub draft: Draft,
}

impl Changeset {
    /// A changeset without changes.
    pub fn new(cib: Element) -> Changeset {
        Changeset { draft: Draft::new(Configuration::new(&cib)), cib }
    }

    /// Its commit, which is merged with concurrent ones.
    pub fn as_commit(&self) -> Commit<'_> {
        Commit {
            base: &self.cib,
            start: &self.draft.start,
            wanted: &self.draft.now,
            replaces: false,
        }
    }

    /// Whether a commit would change anything.
    pub fn is_changed(&self) -> bool {
        let Draft { start, now, .. } = &self.draft;
        start.root() != now.root() || start.schema_name() != now.schema_name()
    }
}

impl Client<'_> {
    /// Applies edits to the configuration of a revision, and merges the result with the commits between that revision
    /// and `cib`. Changes nothing in the cluster.
    ///
    /// # Errors
    /// [`Error::Rejected`] if an edit is invalid, [`Error::Conflict`] if later commits have changed the same objects,
    /// and [`Error::Outdated`] if the revision is no longer in the history or the user may not read it.
    pub fn changeset(&mut self, cib: Element, revision: &str, edits: &[Edit]) -> Result<Changeset> {
        let current = self.revision(&cib)?;
        let is_current = current == revision;
        let mut changeset = Changeset::new(cib);
        let theirs = changeset.draft.start.clone();
        let outdated = || Error::Outdated { expected: revision.into(), current };
        let base = if is_current {
            theirs.clone()
        } else {
            self.earlier(revision).ok_or_else(outdated)?
        };
        let Changeset { cib, draft } = &mut changeset;
        draft.now = base.clone();
        for edit in edits {
            if let Edit::Rename { old, .. } = edit {
                self.check_rename(cib, old).inspect_err(|error| self.report(error.to_message()))?;
            }
            // A masked value stands for the value so far, which an earlier edit may have set.
            draft.start = draft.now.clone();
            self.editing(draft, |editing| apply(editing, edit))?;
        }
        if !is_current {
            let merged = merge(base.root(), theirs.root(), draft.now.root()).map_err(|both| {
                let sides = conflict::sides(&base, &theirs, &draft.now, &self.settings.hidden);
                let both = both.join(", ");
                let text = format!("{both} was also changed after revision {revision}:\n{sides}");
                Error::Conflict(Reason::new(text))
            })?;
            let mut document = cib.clone();
            *document.child_or_insert("configuration") = merged;
            draft.now = Configuration::new(&document).with_renames(draft.now.renames());
        }
        draft.start = theirs;
        Ok(changeset)
    }

    /// Makes a changeset match a declaration, as `crm apply` does.
    ///
    /// # Errors
    /// [`Error::Rejected`] if a file is empty or invalid, or a secret cannot be read.
    pub fn declare(
        &mut self,
        changeset: &mut Changeset,
        declaration: &Declaration,
    ) -> Result<Declared> {
        self.editing(&mut changeset.draft, |editing| editing.declare(declaration))
    }

    /// Gives a changeset back the records that its edits have changed, and with `holds` also the holds. Returns the
    /// holds that it would have ended.
    pub fn keep_owned(&mut self, changeset: &mut Changeset, holds: bool) -> Vec<String> {
        let Draft { start, now, .. } = &mut changeset.draft;
        if start.root() == now.root() {
            return Vec::new();
        }
        let current = now.renames().applied_to(start.root());
        let records = keep_records(&current, &mut now.root().clone());
        draft::kept_records(&records).into_iter().for_each(|note| self.report(note));
        if holds {
            return now.edit(|now| keep_holds_and_records(&current, now));
        }
        now.edit(|now| keep_records(&current, now));
        Vec::new()
    }

    /// The configuration of a revision, if the history has it.
    pub fn earlier(&mut self, revision: &str) -> Option<Configuration> {
        let reply = self.access.revisions(Some(revisions::version(revision)?)).ok()?;
        parse(&reply.after).ok().map(|cib| Configuration::new(&cib))
    }

    /// Checks the changed objects and the configuration as a whole. The findings are among the messages.
    pub fn verify(&mut self, changeset: &mut Changeset) -> Verdict {
        let moment = Moment::now();
        changeset.draft.is_partial = self.access.sight().is_ok_and(|sight| sight.is_partial());
        self.editing(&mut changeset.draft, |editing| Ok(editing.verify(false, moment)))
            .unwrap_or_default()
    }

    /// Checks a changeset and commits it.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the checks find errors; those of [`commit`](Self::commit).
    pub fn commit_changeset(&mut self, changeset: &mut Changeset, terms: &Terms) -> Result<()> {
        if !changeset.is_changed() {
            return Ok(());
        }
        let verdict = self.verify(changeset);
        if let Some(refusal) = verdict.refusal(self.settings.force) {
            return Err(Reason { help: refusal.help, ..Reason::new(refusal.text) }.into());
        }
        if verdict.other > 0 {
            self.note("commit forced");
        }
        self.commit(changeset.as_commit(), terms)
    }

    /// Works on a draft with this client's agents and settings, and reports the messages.
    ///
    /// # Errors
    /// [`Error::Rejected`] if the work fails.
    pub fn editing<T>(
        &mut self,
        draft: &mut Draft,
        work: impl FnOnce(&mut Editing<'_>) -> draft::Result<T>,
    ) -> Result<T> {
        let mut installed;
        let (agents, checks): (&mut dyn Agents, _) = match &mut self.agents {
            Some(agents) => (&mut **agents, self.settings.checks),
            None => {
                installed = Installed::new(&[]);
                (&mut installed, Checks::Never)
            }
        };
        let mut editing = Editing {
            draft,
            agents,
            checks,
            hidden: &self.settings.hidden,
            force: self.settings.force,
            is_live: self.access.is_live(),
            messages: Vec::new(),
        };
        let outcome = work(&mut editing);
        let mut messages = editing.messages;
        let outcome = outcome.map_err(|rejected| match rejected {
            Rejected::Because(fault, message) => {
                let text = message.text.clone();
                messages.push(*message);
                Error::Rejected(fault, text)
            }
            Rejected::Reported => {
                let first = messages.iter().find(|message| message.severity == Severity::Error);
                Error::Rejected(Fault::Invalid, first.map(|it| it.text.clone()).unwrap_or_default())
            }
        });
        messages.into_iter().for_each(|message| self.report(message));
        outcome
    }
}

fn apply(editing: &mut Editing<'_>, edit: &Edit) -> draft::Result<()> {
    match edit {
        Edit::Rename { old, new } => editing.draft.rename(old, new),
        Edit::Merge(text) => editing.add_text("edited text", text.clone()),
        Edit::Put(kind, element) => editing.put_element(*kind, element),
        Edit::Delete(kind, id) => editing.delete_object(*kind, id),
        Edit::Replace { ids, text } | Edit::Fields { ids, text } => {
            let now = &editing.draft.now;
            if let Some(id) = ids.iter().find(|id| now.find(id).or(now.find_node(id)).is_none()) {
                return Err(Fault::Missing.because(Message::error(format!("{id} does not exist"))));
            }
            match edit {
                Edit::Fields { .. } => editing.replace_fields(ids, text.clone()),
                _ => editing.replace(ids, text.clone(), false),
            }
        }
    }
}
