//! The commits of a batch, which are written when the whole batch has passed its checks.

use crm_client::access::Note;
use crm_client::{Before, Changeset, Client, Commit, Error, Reason, Terms};
use crm_core::cib::{Element, impose};
use crm_language::configuration::Configuration;

/// One commit that has passed its checks.
pub struct Step {
    /// The configuration after it, which includes the earlier steps.
    pub wanted: Configuration,
    /// What the revision history records.
    pub note: Note,
    /// It overwrites what others have committed meanwhile.
    pub replaces: bool,
    /// The cluster carries it out before the next one is written.
    pub is_awaited: bool,
}

/// The changes of one step, on top of the current configuration.
pub struct Rebased {
    /// The result, in which the step's version of an object wins.
    pub wanted: Configuration,
    /// The objects that somebody else has changed too.
    pub conflicts: Vec<String>,
}

/// Applies the difference between two states of one draft to the `current` configuration. `written` has been committed,
/// and `later` was made from it.
pub fn rebase(current: &Configuration, written: &Configuration, later: &Configuration) -> Rebased {
    let mut wanted = later.clone().after(written);
    if current.root() == written.root() {
        return Rebased { wanted, conflicts: Vec::new() };
    }

    let (merged, conflicts) = impose(written.root(), current.root(), later.root());
    wanted.edit(|root| *root = merged);
    Rebased { wanted, conflicts }
}

impl Step {
    /// Commits the first step of a draft that was read as `base` and `start`. Returns the CIB before it.
    pub fn submit(
        &self,
        client: &mut Client<'_>,
        base: &Element,
        start: &Configuration,
    ) -> crm_client::Result<Before> {
        let commit = Commit { base, start, wanted: &self.wanted, replaces: self.replaces };
        client.submit(commit, &self.terms())
    }

    /// Commits a step after the `previous` one. Returns the CIB before it.
    pub fn submit_after(
        &self,
        client: &mut Client<'_>,
        previous: &Step,
    ) -> crm_client::Result<Before> {
        let mut changeset = Changeset::new(client.cib()?);
        let rebased = rebase(&changeset.draft.start, &previous.wanted, &self.wanted);
        if !rebased.conflicts.is_empty() && !self.replaces {
            return Err(conflict(&rebased.conflicts));
        }

        changeset.draft.now = rebased.wanted;
        client.submit(Commit { replaces: self.replaces, ..changeset.as_commit() }, &self.terms())
    }

    fn terms(&self) -> Terms {
        Terms { expected: None, note: self.note.clone() }
    }
}

fn conflict(objects: &[String]) -> Error {
    let objects = objects.join(", ");
    let text =
        format!("not committed: somebody else changed {objects} while the batch was waiting");
    let help =
        "'crm configure history' shows who; repeat the rest of the batch if it still applies";
    Error::Conflict(Reason::new(text).help(help))
}
