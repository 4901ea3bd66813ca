//! The client's part of a change: its guards, the wait for its outcome, and its rollback. The cluster itself carries out
//! removals and renames; see [`crm_core::model::change`].
//!
//! Statements are committed with [`Client::submit`] and awaited with [`Client::await_change`]. A declaration has a preview
//! and guards, and [`Client::execute`] does both for it. All have the same wait. A declaration is a complete result, so it
//! also fails if one of its own resources has no node to run on; after a statement that is a warning, since the next
//! one may allow a node.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_api::proto::CleanupRequest;
use crm_core::cib::Element;
use crm_core::model::change;
use crm_core::model::status::{self, failures};
use crm_language::Kind;
use crm_language::configuration::Configuration;
use crm_language::diff::{Change, Fate};
use crm_language::message::Message;

use crate::action::Action;
use crate::changeset::Changeset;
use crate::client::{Client, WAIT};
use crate::commit::{Commit, Terms};
use crate::error::{Reason, Result};
use crate::outcome::{UNDO, in_force, with_way_back};
use crate::predict::{Effect, Outlook};
use crate::preview::Preview;
use crate::revisions::number;

/// The part of the time for a rollback that is left for the confirmation.
const CONFIRMATION: Duration = Duration::from_secs(15);

/// What follows a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// Nothing.
    No,
    /// Waiting until the cluster is idle and the expected resources are up.
    Wait,
    /// The same for at most this time; the commit is reverted if that fails.
    RollBack(Duration),
}

/// What has become of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watched {
    /// It stays.
    InForce,
    /// It was reverted. The reason is among the messages.
    RolledBack,
}

/// The primitives that are predicted to run, and the new clones that are predicted to be promoted.
fn expected_to_run(
    wanted: &Configuration,
    changes: &[Change],
    outlook: &Outlook,
) -> BTreeSet<String> {
    let placed = outlook.placement.iter().filter(|placement| !placement.after.is_empty());

    let promoted = outlook.after.iter().filter(|place| place.is_promoted);
    let promoted: BTreeSet<&str> = promoted.map(|place| place.primitive.as_str()).collect();
    let is_promoted = |id: &&String| {
        let parts = wanted.find_resource(id).map(|found| change::primitives(found.element));
        parts.into_iter().flatten().any(|part| promoted.contains(part))
    };
    let clones = resources(changes, Fate::Added).filter(is_promoted);

    placed.map(|placement| &placement.resource).chain(clones).cloned().collect()
}

fn resources(changes: &[Change], fate: Fate) -> impl Iterator<Item = &String> {
    let kinds = [Kind::Primitive, Kind::Clone, Kind::Master];
    let is_meant =
        move |it: &&Change| it.change == fate && kinds.iter().any(|kind| kind.keyword() == it.kind);
    changes.iter().filter(is_meant).map(|it| &it.id)
}

/// What a change must not do, and what it has to achieve.
#[derive(Clone, Debug)]
pub struct Guards {
    /// Nothing that runs may be stopped, restarted or moved, not even when a maintenance ends.
    pub no_disruption: bool,
    /// What follows the commit.
    pub watch: Watch,
    /// The objects that the request is about, changed or not. A wait fails if one of them is down.
    pub subjects: BTreeSet<String>,
}

impl Guards {
    /// Why a change with this outlook must not be committed, if so.
    pub fn refusal(&self, outlook: &Outlook) -> Option<Message> {
        let list = |is_meant: fn(&Effect) -> bool| {
            let all = outlook.effects.iter().filter(|it| is_meant(it));
            Vec::from_iter(all.map(|it| format!("{} {}", it.action, it.subject))).join(", ")
        };
        let (disruptive, deferred) = (list(|it| it.disturbs), list(|it| it.deferred));
        let rolls_back = matches!(self.watch, Watch::RollBack(_));
        let (why, help) = match () {
            () if (self.no_disruption || rolls_back) && !outlook.reliable => (
                "its effects cannot be predicted".to_string(),
                "apply it as a user who may read the whole CIB, or without the guard",
            ),
            () if self.no_disruption && !disruptive.is_empty() => {
                let when = if deferred.is_empty() {
                    ""
                } else {
                    ", at the latest when the maintenance ends"
                };
                (
                    format!("it would {disruptive}{when}"),
                    "apply it without --no-disruption when an interruption is acceptable",
                )
            }
            () if rolls_back && !deferred.is_empty() => (
                format!(
                    "it would {deferred} only when the maintenance ends, so a failure could not be rolled back"
                ),
                "end the maintenance first, or apply it without --rollback-on-failure",
            ),
            () => return None,
        };
        Some(Message::error(format!("not applied: {why}")).help(help))
    }
}

impl Client<'_> {
    /// Commits a configuration that has passed the checks. Returns the CIB before it, for
    /// [`await_change`](Self::await_change).
    ///
    /// # Errors
    /// Those of [`commit`](Self::commit).
    pub fn submit(&mut self, commit: Commit<'_>, terms: &Terms) -> Result<Element> {
        // A draft may have been open for hours, and what has failed meanwhile is not its result.
        let before = match self.settings.wait && self.access.is_live() {
            true => self.cib()?,
            false => commit.base.clone(),
        };

        self.commit(commit, terms)?;
        Ok(before)
    }

    /// If the settings ask for it, [`await_services`](Self::await_services). An error names the way back.
    ///
    /// # Errors
    /// The same.
    pub fn await_change(&mut self, before: &Element) -> Result<()> {
        if !self.settings.wait || !self.access.is_live() {
            return Ok(());
        }

        let has_committed = self.cib()?.child("configuration") != before.child("configuration");
        self.await_services(before)
            .map_err(|error| with_way_back(error, has_committed.then(|| UNDO.into())))
    }

    /// Waits until the cluster has carried out what was committed since the CIB `before`.
    ///
    /// # Errors
    /// Those of [`wait`](Self::wait); [`Error::Failed`](crate::Error::Failed) if a failure has left a resource down, or
    /// one that was predicted to run does not.
    pub fn await_services(&mut self, before: &Element) -> Result<()> {
        let expected = self.expected_since(before)?;
        in_force(self.miss(before, &expected, WAIT)?)
    }

    /// What should run after the commits since the CIB `before`, including those of others.
    pub(crate) fn expected_since(&mut self, before: &Element) -> Result<BTreeSet<String>> {
        let mut changeset = Changeset::new(before.clone());
        changeset.draft.now = Configuration::new(&self.cib()?);

        match self.preview_changeset(&changeset) {
            Ok(Preview { changes, outlook, .. }) => {
                Ok(expected_to_run(&changeset.draft.now, &changes, &outlook))
            }
            Err(error) => {
                self.warn(format!(
                    "the outcome cannot be predicted, so only failures count: {error}"
                ));
                Ok(BTreeSet::new())
            }
        }
    }

    /// Commits a configuration that has passed the checks and [`Guards::refusal`], and watches its outcome. Without
    /// `changes` it still waits, because an earlier attempt may have made them and failed.
    ///
    /// # Errors
    /// Those of [`commit`](Self::commit) and [`await_services`](Self::await_services). A rollback is refused while
    /// another commit awaits its confirmation.
    pub fn execute(
        &mut self,
        commit: Commit<'_>,
        (changes, outlook): (&[Change], &Outlook),
        guards: &Guards,
        terms: Terms,
    ) -> Result<Watched> {
        let expected = if changes.is_empty() {
            guards.subjects.clone()
        } else {
            let mut expected = expected_to_run(commit.wanted, changes, outlook);
            expected.extend(resources(changes, Fate::Added).cloned());
            expected
        };
        // Unchanged files can still declare a value as a secret. That can wait, whatever prevents the commit: scripts apply
        // unchanged files during a failover, without write access, and to read-only CIB files.
        let is_optional =
            changes.is_empty() && !guards.subjects.is_empty() && terms.expected.is_none();
        let store = |this: &mut Self, terms: &Terms| match this.commit(commit, terms) {
            Err(error) if is_optional => {
                let why = error.to_message().text;
                this.report(Message::warning(format!(
                    "the references to secrets are not recorded yet: {why}"
                )));
                Ok(())
            }
            result => result,
        };
        match guards.watch {
            Watch::No => return store(self, &terms).map(|()| Watched::InForce),
            Watch::RollBack(time) if !changes.is_empty() => {
                if self.try_out(commit, terms, time, &expected, outlook)? == Watched::RolledBack {
                    return Ok(Watched::RolledBack);
                }
            }
            Watch::Wait | Watch::RollBack(_) => {
                store(self, &terms)?;
                let way_back = (!changes.is_empty()).then(|| UNDO.into());
                in_force(self.miss(commit.base, &expected, WAIT)?)
                    .map_err(|error| with_way_back(error, way_back))?;
            }
        }
        // What was down before is no reason for a rollback, but the request has not succeeded.
        in_force(self.failed_among(&guards.subjects)?)?;
        let edited = resources(changes, Fate::Changed).filter(|id| !expected.contains(*id));
        let edited = BTreeSet::from_iter(edited.cloned());
        if !edited.is_empty() {
            in_force(self.await_shortfall(commit.base, &edited, WAIT)?)?;
        }
        Ok(Watched::InForce)
    }

    fn miss(
        &mut self,
        before: &Element,
        expected: &BTreeSet<String>,
        time: Duration,
    ) -> Result<Option<Reason>> {
        self.await_shortfall(before, expected, time)?
            .map_or_else(|| self.grave_setback(before), |it| Ok(Some(it)))
    }

    fn try_out(
        &mut self,
        commit: Commit<'_>,
        mut terms: Terms,
        time: Duration,
        expected: &BTreeSet<String>,
        outlook: &Outlook,
    ) -> Result<Watched> {
        self.require_no_trial()?;
        let settling = Terms { expected: None, note: terms.note.clone() };
        terms.note.trial = Some(time.saturating_add(CONFIRMATION));
        terms.note.awaited = expected.iter().cloned().collect();
        self.commit(commit, &terms)?;
        let why = match self.miss(commit.base, expected, time) {
            Ok(None) => return self.apply(&Action::Confirm, settling).map(|_| Watched::InForce),
            Ok(Some(reason)) => reason.text,
            Err(error) => error.to_message().text,
        };
        self.report(Message::error(format!("the change is being rolled back: {why}")));
        // If this fails too, the daemon reverts the commit when its time is up.
        let trial = self.access.state(None)?.trials.first().and_then(|trial| trial.version);
        if trial.is_some() {
            // The wait below also clears the failures that would end an ordinary one.
            let waits = std::mem::take(&mut self.settings.wait);
            let reverted = self.apply(&Action::Undo(trial), settling);
            self.settings.wait = waits;
            reverted?;
        }
        let ran = outlook.placement.iter().filter(|it| !it.before.is_empty());
        match self.await_return(commit.base, &ran.map(|it| it.resource.clone()).collect())? {
            None => self.note("everything that ran before the change runs again"),
            Some(Reason { text, help, .. }) => self.report(Message {
                help,
                ..Message::error(format!("the services are NOT back after the rollback: {text}"))
            }),
        }
        Ok(Watched::RolledBack)
    }

    fn require_no_trial(&mut self) -> Result<()> {
        let trials =
            if self.access.is_live() { self.access.state(None)?.trials } else { Vec::new() };
        let Some(trial) = trials.first() else { return Ok(()) };
        Err(match trial.is_watched {
            true => Reason::new(format!(
                "not applied: another run is still watching revision {}",
                number(trial.version)
            ))
            .help("that ends by itself; repeat the command afterwards"),
            false => Reason::new("not applied: an earlier commit awaits its confirmation")
                .help("run 'crm configure confirm' or 'crm configure undo' first"),
        }
        .into())
    }

    /// The revert has cleared the failures until then. An operation that was still running may fail after it.
    fn await_return(&mut self, before: &Element, ran: &BTreeSet<String>) -> Result<Option<Reason>> {
        self.wait(WAIT)?;
        let cib = self.cib()?;
        for (node, state) in status::node_states(&cib).filter_map(|it| Some((it.name()?, it))) {
            let known = status::node_named(before, node)
                .map(|it| failures::since(it, 0))
                .unwrap_or_default();
            for &resource in failures::since(state, 0).difference(&known) {
                self.access.cleanup(&CleanupRequest {
                    resource: resource.into(),
                    node: node.into(),
                    ..CleanupRequest::default()
                })?;
            }
        }
        self.await_shortfall(before, ran, WAIT)
    }
}
