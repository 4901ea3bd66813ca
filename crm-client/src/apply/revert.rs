//! Undo, rollback, and the confirmation of commits.

use crm_api::proto::{Revision, Version};
use crm_core::cib::{Element, merge};
use crm_core::model::change::{Trail, with_resembling};
use crm_core::model::ownership::{self, Kind};
use crm_language::configuration::Configuration;
use crm_language::draft::kept_records;

use crate::access::Note;
use crate::changeset::Changeset;
use crate::client::Client;
use crate::commit::Terms;
use crate::conflict;
use crate::error::{Error, Reason, Result};
use crate::resources::moves::preference_id;
use crate::revisions::{Step, number};

/// The command of a commit that the cluster has made itself begins with this.
const BY_DAEMON: &str = "crmd";

/// An undo or rollback that is ready to be committed.
pub struct Reversion {
    /// The configuration that it leads to.
    pub configuration: Configuration,
    /// The commit awaiting confirmation that it reverts, for [`Note::settles`].
    pub settles: Option<Version>,
    /// For [`Note::reverts_since_ms`].
    pub since_ms: Option<u64>,
    /// What to report after the commit.
    pub summary: String,
}

impl Reversion {
    /// What to report if the configuration would not change.
    pub const UNCHANGED: &str = "the configuration is like that already";
}

/// A configuration without what agents and the cluster write.
fn without_records(configuration: &Configuration) -> Element {
    let mut root = configuration.root().clone();
    ownership::remove(&mut root, &[Kind::Record, Kind::Fact]);
    root
}

/// The command, if a commit is the last one of a move that has removed its own constraint. Its reversal would pin the
/// resource to the target. `revisions` are newest first.
fn completed_move(revisions: &[Revision], version: Version) -> Option<&str> {
    let mut since = revisions.iter().skip_while(|revision| revision.version != Some(version));
    let last = since.next()?;
    let [removal] = &last.objects[..] else { return None };
    let constraint = removal.strip_prefix('-').filter(|id| id.starts_with(&preference_id("")))?;

    let names_constraint = |revision: &&Revision| {
        revision.objects.iter().any(|name| name.get(1..) == Some(constraint))
    };
    (since.find(names_constraint)?.command == last.command).then_some(&last.command)
}

impl Client<'_> {
    /// `cib` with an earlier configuration, and with the records that it has now. `reverted` are the commits since then,
    /// oldest first.
    fn with_configuration(
        &mut self,
        cib: &Element,
        earlier: &Element,
        schema: &str,
        reverted: &[Revision],
    ) -> Configuration {
        let mut trail = Trail::default();
        reverted.iter().for_each(|revision| trail.rename(revision.renames.iter().collect()));

        let mut document = cib.clone();
        let configuration = document.child_or_insert("configuration");
        let current = std::mem::replace(configuration, earlier.clone());
        // Not every revision states its renames: those made with cibadmin do not.
        let renames = with_resembling(&trail.net().inverse(), &current, configuration);
        let kept = ownership::keep_records(&renames.applied_to(&current), configuration);
        kept_records(&kept).into_iter().for_each(|note| self.report(note));
        document.set_attr("validate-with", schema);
        Configuration::new(&document).with_renames(renames)
    }

    /// Computes [`Action::Undo`](crate::Action::Undo) on top of `cib`, and changes nothing.
    ///
    /// # Errors
    /// The revision is unknown, or a later commit has changed the same objects.
    pub fn undo(&mut self, cib: &Element, version: Option<Version>) -> Result<Reversion> {
        let version = version.map_or_else(|| self.last_commit(), Ok)?;
        let Step { revision, before, after } = Step::read(self.access, version)?;
        let (current, number) = (Configuration::new(cib), number(revision.version));
        let merged = merge(after.root(), current.root(), before.root()).map_err(|both| {
            let hidden = &self.settings.hidden;
            let sides = conflict::labelled(&after, [("since then", &current), ("reverted", &before)], hidden);
            let text = format!(
                "revision {number} cannot be reverted: {} was changed again since then:\n{sides}",
                both.join(", ")
            );
            Reason::new(text.trim_end()).help(format!(
                "take the later changes back first ('configure history' lists them), or all of them at once: \
                 'configure rollback' with the revision before {number}"
            ))
        })?;
        let keeps_schema = before.schema_name() == after.schema_name();
        let schema = if keeps_schema { current.schema_name() } else { before.schema_name() };
        Ok(Reversion {
            configuration: self.with_configuration(
                cib,
                &merged,
                schema,
                std::slice::from_ref(&revision),
            ),
            settles: self.unconfirmed(|trial| trial == version),
            since_ms: Some(revision.time_ms),
            summary: format!(
                "revision {number} is reverted ({}); 'configure undo' applies it again",
                revision.command
            ),
        })
    }

    /// Computes [`Action::Rollback`](crate::Action::Rollback) on top of `cib`, and changes nothing.
    ///
    /// # Errors
    /// The revision is unknown.
    pub fn rollback(&mut self, cib: &Element, version: Version) -> Result<Reversion> {
        let Step { revision, after, .. } = Step::read(self.access, version)?;
        let key = |v: Version| (v.admin_epoch, v.epoch);
        let mut later = self.access.revisions(None)?.revisions;
        later.retain(|revision| revision.version.map(key) > Some(key(version)));
        later.reverse();
        Ok(Reversion {
            configuration: self.with_configuration(cib, after.root(), after.schema_name(), &later),
            settles: self.unconfirmed(|trial| key(trial) > key(version)),
            since_ms: later.iter().map(|revision| revision.time_ms).min(),
            summary: format!(
                "the configuration is as it was at revision {}; 'configure undo' reverts the rollback",
                number(revision.version)
            ),
        })
    }

    /// The newest commit that a user has made, and that changed more than records.
    fn last_commit(&mut self) -> Result<Version> {
        let revisions = self.access.revisions(None)?.revisions;
        let by_user = |r: &&Revision| !r.objects.is_empty() && !r.command.starts_with(BY_DAEMON);
        for version in revisions.iter().filter(by_user).filter_map(|revision| revision.version) {
            if let Some(command) = completed_move(&revisions, version) {
                let text = format!(
                    "the last change was '{command}', which has left nothing in the configuration"
                );
                return Err(Reason::new(text)
                    .help("move the resource back, or name an earlier revision")
                    .into());
            }

            let Step { before, after, .. } = Step::read(self.access, version)?;
            if before.schema_name() != after.schema_name()
                || without_records(&before) != without_records(&after)
            {
                return Ok(version);
            }
        }
        Err(Error::invalid("there is nothing to undo: the history has no commits"))
    }

    fn unconfirmed(&mut self, is_reverted: impl Fn(Version) -> bool) -> Option<Version> {
        let trials = self.access.state(None).map(|state| state.trials).unwrap_or_default();
        trials.iter().filter_map(|trial| trial.version).find(|version| is_reverted(*version))
    }

    pub(crate) fn revert(
        &mut self,
        cib: Element,
        reversion: Reversion,
        terms: &mut Terms,
    ) -> Result<()> {
        let mut changeset = Changeset::new(cib);
        changeset.draft.now = reversion.configuration;
        if !changeset.is_changed() && reversion.settles.is_none() {
            self.note(Reversion::UNCHANGED);
            return Ok(());
        }
        (terms.note.settles, terms.note.reverts_since_ms) = (reversion.settles, reversion.since_ms);
        self.commit_changeset(&mut changeset, terms)?;
        self.note(reversion.summary);
        Ok(())
    }

    pub(super) fn confirm_commits(&mut self, note: &Note) -> Result<()> {
        let trials = self.access.state(None)?.trials;
        if trials.is_empty() {
            let reason = Reason::new("no commit waits to be confirmed");
            return Err(reason
                .help("'configure history' shows the outcome of the last one")
                .into());
        }
        for trial in trials {
            let version = trial.version.unwrap_or_default();
            self.access.confirm(version, note)?;
            self.note(format!("revision {} stays", number(Some(version))));
        }
        Ok(())
    }
}
