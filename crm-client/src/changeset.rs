//! Applies edits in the configuration language to a revision, checks the result, and commits it.
//!
//! A [`Changeset`] holds the edits until the commit. Its draft has two configurations: `start` is the one without the
//! edits, and `now` is the one with them.
//!
//! A *revision* names one committed version of the configuration. A user may edit an older one, as in a form that has
//! been open for a while. [`Client::changeset`] then applies the edits to that revision, and merges the result
//! three-way with the current configuration. [`Client::commit_changeset`] checks the result and hands it to
//! [`Client::commit`].
//!
//! A secret is *masked* in the text that a user sees. An edit that leaves the mask in place keeps the stored value.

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
    /// Like `Replace`, for a statement from a form. The object keeps its comments and empty sets, which a form does not
    /// show.
    Fields {
        /// The objects that are replaced.
        ids: Vec<String>,
        /// The statement.
        text: String,
    },
    /// Adds an object, or replaces the one that has its ID. Only the IDs of its members are used, not their
    /// definitions.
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

    /// The commit of these changes. It is merged with concurrent commits.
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
        let current_revision = self.revision(&cib)?;
        let is_current = current_revision == revision;
        let mut changeset = Changeset::new(cib);
        let current = changeset.draft.start.clone();

        // The edits were written against the configuration of `revision`.
        let base = if is_current {
            current.clone()
        } else {
            self.earlier(revision).ok_or_else(|| Error::Outdated {
                expected: revision.into(),
                current: current_revision,
            })?
        };
        changeset.draft.now = base.clone();
        for edit in edits {
            // A masked value in an edit stands for the value in `start`, which has to include the earlier edits.
            changeset.draft.start = changeset.draft.now.clone();
            self.apply_edit(&mut changeset, edit)?;
        }

        if !is_current {
            let edited = &changeset.draft.now;
            let merged = self.merge_with_later_commits(revision, &base, &current, edited)?;

            let mut document = changeset.cib.clone();
            *document.child_or_insert("configuration") = merged;
            changeset.draft.now = Configuration::new(&document).with_renames(edited.renames());
        }

        // The commit compares the result with the configuration that the cluster has.
        changeset.draft.start = current;
        Ok(changeset)
    }

    /// Applies one edit. An error is both reported and returned, as [`editing`](Self::editing) does it.
    fn apply_edit(&mut self, changeset: &mut Changeset, edit: &Edit) -> Result<()> {
        if let Edit::Rename { old, .. } = edit
            && let Err(error) = self.check_rename(&changeset.cib, old)
        {
            self.report(error.to_message());
            return Err(error);
        }

        self.editing(&mut changeset.draft, |editing| apply(editing, edit))
    }

    /// Merges the `edited` and the `current` configuration, which both derive from `base`, that of `revision`.
    fn merge_with_later_commits(
        &self,
        revision: &str,
        base: &Configuration,
        current: &Configuration,
        edited: &Configuration,
    ) -> Result<Element> {
        merge(base.root(), current.root(), edited.root()).map_err(|conflicting| {
            let sides = conflict::sides(base, current, edited, &self.settings.hidden);
            let objects = conflicting.join(", ");
            let text = format!("{objects} was also changed after revision {revision}:\n{sides}");
            Error::Conflict(Reason::new(text))
        })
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

    /// Undoes what a changeset does to records and, with `keeps_holds`, to holds. A configuration file usually has
    /// neither, so loading it would otherwise delete them. Returns the holds that were restored.
    ///
    /// A *record* is state that an agent or the cluster stores in the configuration. A *hold* is an operator's
    /// temporary instruction, such as standby. See [`crm_core::model::ownership`].
    pub fn keep_owned(&mut self, changeset: &mut Changeset, keeps_holds: bool) -> Vec<String> {
        let Draft { start, now: edited, .. } = &mut changeset.draft;
        if start.root() == edited.root() {
            return Vec::new();
        }
        // The records and holds of a renamed resource have to be restored under its new ID.
        let current = edited.renames().applied_to(start.root());

        // This runs on a copy, only to learn which records to report.
        let changed_records = keep_records(&current, &mut edited.root().clone());
        if let Some(note) = draft::kept_records(&changed_records) {
            self.report(note);
        }

        if keeps_holds {
            return edited.edit(|root| keep_holds_and_records(&current, root));
        }
        edited.edit(|root| keep_records(&current, root));
        Vec::new()
    }

    /// The configuration of a revision, if the history has it.
    pub fn earlier(&mut self, revision: &str) -> Option<Configuration> {
        let version = revisions::version(revision)?;
        let reply = self.access.revisions(Some(version)).ok()?;
        let cib = parse(&reply.after).ok()?;
        Some(Configuration::new(&cib))
    }

    /// Checks the changed objects and the configuration as a whole. The findings are among the messages.
    pub fn verify(&mut self, changeset: &mut Changeset) -> Verdict {
        let moment = Moment::now();
        // The checks have to know whether access control lists hide objects from this user.
        changeset.draft.is_partial = self.access.sight().is_ok_and(|sight| sight.is_partial());

        let checks_unchanged_objects = false;
        let verdict = self.editing(&mut changeset.draft, |editing| {
            Ok(editing.verify(checks_unchanged_objects, moment))
        });
        // The closure never fails, so the default is never used.
        verdict.unwrap_or_default()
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
        // Errors other than schema violations can be overridden. Since there was no refusal, they were.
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
        // Without agents, the checks of their metadata are disabled, and an empty set stands in for them.
        let mut no_agents;
        let (agents, checks): (&mut dyn Agents, _) = match &mut self.agents {
            Some(agents) => (&mut **agents, self.settings.checks),
            None => {
                no_agents = Installed::new(&[]);
                (&mut no_agents, Checks::Never)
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
        let outcome = outcome.map_err(|rejected| rejection_error(rejected, &mut messages));

        for message in messages {
            self.report(message);
        }
        outcome
    }
}

/// The error for a rejected edit. Adds the reason to `messages`, unless it is among them already.
fn rejection_error(rejected: Rejected, messages: &mut Vec<Message>) -> Error {
    match rejected {
        Rejected::Because(fault, message) => {
            let text = message.text.clone();
            messages.push(*message);
            Error::Rejected(fault, text)
        }
        Rejected::Reported => {
            let first_error = messages.iter().find(|message| message.severity == Severity::Error);
            let text = first_error.map(|message| message.text.clone()).unwrap_or_default();
            Error::Rejected(Fault::Invalid, text)
        }
    }
}

/// Carries out one edit on the draft's `now`.
fn apply(editing: &mut Editing<'_>, edit: &Edit) -> draft::Result<()> {
    match edit {
        Edit::Rename { old, new } => editing.draft.rename(old, new),
        Edit::Merge(text) => editing.add_text("edited text", text.clone()),
        Edit::Put(kind, element) => editing.put_element(*kind, element),
        Edit::Delete(kind, id) => editing.delete_object(*kind, id),
        Edit::Replace { ids, text } => {
            require_existing(&editing.draft.now, ids)?;
            let is_xml = false;
            editing.replace(ids, text.clone(), is_xml)
        }
        Edit::Fields { ids, text } => {
            require_existing(&editing.draft.now, ids)?;
            editing.replace_fields(ids, text.clone())
        }
    }
}

/// Fails unless each ID names an object or a node.
fn require_existing(configuration: &Configuration, ids: &[String]) -> draft::Result<()> {
    for id in ids {
        if configuration.find(id).is_none() && configuration.find_node(id).is_none() {
            return Err(Fault::Missing.because(Message::error(format!("{id} does not exist"))));
        }
    }
    Ok(())
}
