//! Commits of shadow copies.

use crm_core::cib::{Element, impose};
use crm_core::model::change::{possible_renames, with_resembling};
use crm_core::model::ownership::{Loss, follow_holds, keep_records};
use crm_language::configuration::Configuration;
use crm_language::draft::{kept_records, loss_message};

use crate::access::shadow;
use crate::changeset::Changeset;
use crate::client::Client;
use crate::error::{Error, Reason, Result};

impl Client<'_> {
    /// The changes of a copy of the CIB, on top of the commits since the `revision` that it was made from.
    ///
    /// # Errors
    /// [`Error::Conflict`] if both have changed an object, unless the settings force the copy's version. A hold is no conflict.
    /// Unless forced, the copy is also refused if a new ID would lose a hold or a secret.
    pub fn changeset_of_copy(
        &mut self,
        copy: &Element,
        revision: Option<&str>,
    ) -> Result<Changeset> {
        let (mut changeset, mut document) = (Changeset::new(self.cib()?), copy.clone());
        crate::access::take_versions(&mut changeset.cib, copy);
        let wanted = document
            .child_mut("configuration")
            .ok_or_else(|| Error::invalid("the copy has no configuration"))?;
        let current = changeset.draft.start.root();
        match revision.map(|revision| self.earlier(revision)) {
            Some(Some(copied)) => {
                let mut base = copied.root().clone();
                follow_holds(&mut base, current, wanted);
                let (merged, conflicts) = impose(&base, current, wanted);
                if !conflicts.is_empty() && !self.settings.force {
                    let text = format!(
                        "not committed: {} has also changed in the cluster since the copy was made",
                        conflicts.join(", ")
                    );
                    return Err(Error::Conflict(
                        Reason::new(text)
                            .help("'cib diff' compares the two; -F commits the copy's version"),
                    ));
                }
                *wanted = merged;
            }
            Some(None) => self.warn(
                "the copy is older than the history, so it replaces all commits since it was made",
            ),
            None => {}
        }
        let renames = with_resembling(&shadow::renames_in(copy), current, wanted);
        let renamed = renames.applied_to(current);
        if !self.settings.force
            && let Some(loss) = Loss::find(&renamed, wanted, &possible_renames(&renamed, wanted))
        {
            let Loss { id, heir, .. } = loss;
            let text = format!("not committed: {}", loss_message(&loss).text);
            let help = format!(
                "to rename it, run 'crm configure rename {id} {heir}' in a new copy; to replace it, commit with -F"
            );
            return Err(Reason::new(text).help(help).into());
        }

        let kept = keep_records(&renamed, wanted);
        kept_records(&kept).into_iter().for_each(|note| self.report(note));
        changeset.draft.now = Configuration::new(&document).with_renames(renames);
        Ok(changeset)
    }
}
