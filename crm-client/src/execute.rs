//! The client's part of a change: its guards, the wait for its outcome, and its rollback. The cluster itself carries
//! out removals and renames; see [`crm_core::model::change`].
//!
//! A change comes in one of two forms, and both end in the same wait:
//!
//! - *Statements* are committed with [`Client::submit`] and awaited with [`Client::await_change`]. A resource that has
//!   no node to run on causes only a warning, since the next statement may allow a node.
//! - A *declaration*, as in `crm apply`, has a preview and [`Guards`]. [`Client::execute`] commits it and waits. It
//!   describes a complete result, so it fails if one of its own resources has no node to run on.
//!
//! A *trial* is a commit that awaits confirmation. The daemon reverts it if the confirmation does not arrive in time.
//!
//! - An [`Outlook`] is the prediction of what a change does: where each resource runs before and after it, and with
//!   which effects. The resources that it places are *expected*, and the wait fails unless they come up.
//! - A *shortfall* is a resource that is down although it is expected, or because of a failure. A *grave setback* is a
//!   failed stop or a fenced member. Either fails the wait; see `outcome.rs`.
//! - A failed wait leaves the commit *in force* unless it was a trial. `in_force` turns the reason into an error that
//!   states so, and the *way back* is the advice on how to revert the commit.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::change;
use crm_language::Kind;
use crm_language::configuration::Configuration;
use crm_language::diff::{Change, Fate};
use crm_language::message::Message;

use crate::action::Action;
use crate::changeset::Changeset;
use crate::client::{Client, WAIT};
use crate::commit::{Commit, Terms};
use crate::error::{Reason, Result};
use crate::outcome::{Before, Deadline, UNDO, in_force, with_way_back};
use crate::predict::{Effect, Outlook};
use crate::preview::Preview;
use crate::revisions::number;

/// How much longer than the client's wait a trial lasts, so that the client has time to confirm it.
const CONFIRMATION_MARGIN: Duration = Duration::from_secs(15);

/// What the client does after a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// It returns at once.
    No,
    /// It waits until the cluster is idle and the expected resources are up.
    Wait,
    /// It waits likewise for at most this time, and reverts the commit if that fails.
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

/// Why a declaration is committed, which decides whether a failure of the commit fails the request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// The request depends on the commit.
    Apply,
    /// No object changes, but the files may newly declare a value as a secret. A failure is tolerated, because scripts
    /// apply unchanged files during a failover, without write access, and to read-only CIB files.
    RecordSecrets,
}

impl Purpose {
    fn of(changes: &[Change], guards: &Guards, terms: &Terms) -> Purpose {
        // A caller that requires a certain revision has to get the error if the cluster has another one.
        if terms.expected.is_some() {
            return Purpose::Apply;
        }

        let repeats_existing_objects = changes.is_empty() && !guards.subjects.is_empty();
        if repeats_existing_objects { Purpose::RecordSecrets } else { Purpose::Apply }
    }
}

/// The resources that have to be up after a declaration.
fn expected_of_declaration(
    wanted: &Configuration,
    changes: &[Change],
    outlook: &Outlook,
    guards: &Guards,
) -> BTreeSet<String> {
    // Without changes there is nothing to predict, so all that the declaration names has to be up.
    if changes.is_empty() {
        return guards.subjects.clone();
    }

    let mut expected = expected_to_run(wanted, changes, outlook);
    // An added resource has to be up even if the prediction has no node for it.
    expected.extend(resources_with_fate(changes, Fate::Added).cloned());
    expected
}

/// The primitives that are predicted to run, and the new clones that are predicted to be promoted.
fn expected_to_run(
    wanted: &Configuration,
    changes: &[Change],
    outlook: &Outlook,
) -> BTreeSet<String> {
    let placed = outlook.placement.iter().filter(|placement| !placement.after.is_empty());
    let mut expected: BTreeSet<String> =
        placed.map(|placement| placement.resource.clone()).collect();

    let promoted_places = outlook.after.iter().filter(|place| place.is_promoted);
    let promoted: BTreeSet<&str> = promoted_places.map(|place| place.primitive.as_str()).collect();
    for id in resources_with_fate(changes, Fate::Added) {
        let Some(resource) = wanted.find_resource(id) else { continue };
        if change::primitives(resource.element).any(|primitive| promoted.contains(primitive)) {
            expected.insert(id.clone());
        }
    }
    expected
}

/// The IDs of the primitives and clones that are added, changed or removed, according to `fate`.
fn resources_with_fate(changes: &[Change], fate: Fate) -> impl Iterator<Item = &String> {
    changes
        .iter()
        .filter(move |object| object.change == fate && is_primitive_or_clone(object))
        .map(|object| &object.id)
}

fn is_primitive_or_clone(object: &Change) -> bool {
    [Kind::Primitive, Kind::Clone, Kind::Master].iter().any(|kind| kind.keyword() == object.kind)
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
    /// The reason why a change with this outlook must not be committed, or `None` if it may be.
    pub fn refusal(&self, outlook: &Outlook) -> Option<Message> {
        let rolls_back = matches!(self.watch, Watch::RollBack(_));
        let needs_prediction = self.no_disruption || rolls_back;
        if needs_prediction && !outlook.reliable {
            let help = "apply it as a user who may read the whole CIB, or without the guard";
            return Some(not_applied("its effects cannot be predicted", help));
        }

        // An effect is deferred if it concerns a resource in maintenance, and so happens only when that ends.
        let disruptive = list_effects(outlook.effects.iter().filter(|effect| effect.disturbs));
        let deferred = list_effects(outlook.effects.iter().filter(|effect| effect.deferred));

        if self.no_disruption && !disruptive.is_empty() {
            let when =
                if deferred.is_empty() { "" } else { ", at the latest when the maintenance ends" };
            let help = "apply it without --no-disruption when an interruption is acceptable";
            return Some(not_applied(&format!("it would {disruptive}{when}"), help));
        }

        if rolls_back && !deferred.is_empty() {
            let why = format!(
                "it would {deferred} only when the maintenance ends, so a failure could not be rolled back"
            );
            let help = "end the maintenance first, or apply it without --rollback-on-failure";
            return Some(not_applied(&why, help));
        }
        None
    }
}

/// Effects as text, such as "stop web, restart db".
fn list_effects<'a>(effects: impl Iterator<Item = &'a Effect>) -> String {
    let texts: Vec<String> =
        effects.map(|effect| format!("{} {}", effect.action, effect.subject)).collect();
    texts.join(", ")
}

fn not_applied(why: &str, help: &str) -> Message {
    Message::error(format!("not applied: {why}")).help(help)
}

impl Client<'_> {
    /// Commits a configuration that has passed the checks. Returns the CIB before it, for
    /// [`await_change`](Self::await_change).
    ///
    /// # Errors
    /// Those of [`commit`](Self::commit).
    pub fn submit(&mut self, commit: Commit<'_>, terms: &Terms) -> Result<Before> {
        // A wait blames the change for every failure since `before`. `commit.base` may be hours old, so the CIB is read
        // again.
        let will_wait = self.settings.wait && self.access.is_live();
        let before = if will_wait {
            self.cib().map(|cib| self.before(cib))?
        } else {
            Before::of_document(commit.base.clone())
        };

        self.commit(commit, terms)?;
        Ok(before)
    }

    /// Calls [`await_services`](Self::await_services) if the settings ask for a wait. If something was committed, a
    /// failure includes the command that reverts it.
    ///
    /// # Errors
    /// Those of [`await_services`](Self::await_services).
    pub fn await_change(&mut self, before: &Before) -> Result<()> {
        if !self.settings.wait || !self.access.is_live() {
            return Ok(());
        }

        let has_committed = self.cib()?.child("configuration") != before.child("configuration");
        let way_back = has_committed.then(|| UNDO.into());
        self.await_services(before).map_err(|error| with_way_back(error, way_back))
    }

    /// Waits until the cluster has carried out what was committed since the CIB `before`.
    ///
    /// # Errors
    /// Those of [`wait`](Self::wait); [`Error::Failed`](crate::Error::Failed) if a failure has left a resource down, or
    /// one that was predicted to run does not.
    pub fn await_services(&mut self, before: &Before) -> Result<()> {
        let expected = self.expected_since(before)?;
        in_force(self.await_failure(before, &expected, Deadline::flexible(WAIT))?)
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
                let text =
                    format!("the outcome cannot be predicted, so only failures count: {error}");
                self.warn(text);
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
        let expected = expected_of_declaration(commit.wanted, changes, outlook, guards);

        let purpose = Purpose::of(changes, guards, &terms);
        let before = self.before(commit.base.clone());

        match guards.watch {
            Watch::No => {
                self.commit_declaration(commit, &terms, purpose)?;
                return Ok(Watched::InForce);
            }
            Watch::RollBack(timeout) if !changes.is_empty() => {
                let outcome = self.commit_as_trial(commit, &before, terms, timeout, &expected)?;
                if outcome == Watched::RolledBack {
                    return Ok(Watched::RolledBack);
                }
            }
            // Without changes there is nothing to roll back, so `RollBack` only waits.
            Watch::Wait | Watch::RollBack(_) => {
                self.commit_declaration(commit, &terms, purpose)?;

                let failure = self.await_failure(&before, &expected, Deadline::flexible(WAIT))?;
                let way_back = if changes.is_empty() { None } else { Some(UNDO.into()) };
                in_force(failure).map_err(|error| with_way_back(error, way_back))?;
            }
        }

        self.require_declared_up(&before, changes, guards, &expected)?;
        Ok(Watched::InForce)
    }

    /// After a successful wait for the `expected` resources, fails if another resource of the declaration is down. That
    /// is no reason for a rollback, since it may have been down before, but the request has not succeeded.
    fn require_declared_up(
        &mut self,
        before: &Before,
        changes: &[Change],
        guards: &Guards,
        expected: &BTreeSet<String>,
    ) -> Result<()> {
        // No declared resource may be down after a failure, however old that is.
        in_force(self.failed_among(&guards.subjects)?)?;

        // An edited resource has to be up even if it was not predicted to run.
        let edited: BTreeSet<String> = resources_with_fate(changes, Fate::Changed)
            .filter(|id| !expected.contains(*id))
            .cloned()
            .collect();
        if !edited.is_empty() {
            in_force(self.await_shortfall(before, &edited, Deadline::flexible(WAIT))?)?;
        }
        Ok(())
    }

    /// Commits a declaration. If that only serves to record secrets, a failure is a warning.
    fn commit_declaration(
        &mut self,
        commit: Commit<'_>,
        terms: &Terms,
        purpose: Purpose,
    ) -> Result<()> {
        match self.commit(commit, terms) {
            Err(error) if purpose == Purpose::RecordSecrets => {
                let why = error.to_message().text;
                self.warn(format!("the references to secrets are not recorded yet: {why}"));
                Ok(())
            }
            result => result,
        }
    }

    /// Waits for the outcome of a change. Returns why it has failed: a resource is down, a stop has failed, or a member
    /// was fenced. `None` means success.
    fn await_failure(
        &mut self,
        before: &Before,
        expected: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<Option<Reason>> {
        if let Some(shortfall) = self.await_shortfall(before, expected, deadline)? {
            return Ok(Some(shortfall));
        }
        self.grave_setback(before)
    }

    /// Commits a change as a trial. Confirms it if the `expected` resources are up within `timeout`, and otherwise
    /// rolls it back.
    fn commit_as_trial(
        &mut self,
        commit: Commit<'_>,
        before: &Before,
        mut terms: Terms,
        timeout: Duration,
        expected: &BTreeSet<String>,
    ) -> Result<Watched> {
        self.require_no_trial()?;

        // These are for the confirmation or the revert. It is not a trial itself, and cannot require the caller's
        // revision, which the trial will have replaced.
        let closing_terms = Terms { expected: None, note: terms.note.clone() };
        terms.note.trial = Some(timeout.saturating_add(CONFIRMATION_MARGIN));
        // If this client dies, the cluster still confirms the trial, provided that these resources are up at its end.
        terms.note.awaited = expected.iter().cloned().collect();
        self.commit(commit, &terms)?;

        let why = match self.await_failure(before, expected, Deadline::fixed(timeout)) {
            Ok(None) => {
                self.apply(&Action::Confirm, closing_terms)?;
                return Ok(Watched::InForce);
            }
            Ok(Some(reason)) => reason.text,
            Err(error) => error.to_message().text,
        };

        self.report(Message::error(format!("the change is being rolled back: {why}")));
        self.revert_trial(closing_terms)?;
        match self.await_recovery(before)? {
            None => self.note("everything that ran before the change runs again"),
            Some(Reason { text, help, .. }) => {
                let text = format!("the services are NOT back after the rollback: {text}");
                self.report(Message { help, ..Message::error(text) });
            }
        }
        Ok(Watched::RolledBack)
    }

    /// Reverts the open trial, if there still is one. If this fails, the daemon reverts it when its timeout expires.
    fn revert_trial(&mut self, mut terms: Terms) -> Result<()> {
        let trials = self.access.state(None)?.trials;
        let Some(version) = trials.first().and_then(|trial| trial.version) else { return Ok(()) };

        self.carry_out(&Action::Undo(Some(version)), &mut terms)?;
        Ok(())
    }

    /// Fails if another commit awaits its confirmation.
    fn require_no_trial(&mut self) -> Result<()> {
        if !self.access.is_live() {
            return Ok(());
        }
        let trials = self.access.state(None)?.trials;
        let Some(trial) = trials.first() else { return Ok(()) };

        // A watched trial is one like that of `commit_as_trial`, which ends without an administrator.
        let reason = if trial.is_watched {
            let revision = number(trial.version);
            Reason::new(format!("not applied: another run is still watching revision {revision}"))
                .help("that ends by itself; repeat the command afterwards")
        } else {
            Reason::new("not applied: an earlier commit awaits its confirmation")
                .help("run 'crm configure confirm' or 'crm configure undo' first")
        };
        Err(reason.into())
    }
}
