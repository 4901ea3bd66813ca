//! Sends a changed configuration to the cluster, and warns of its consequences.
//!
//! Commits are optimistic. Each names the CIB that it is based on, and is refused as *stale* if another commit came
//! first. The client then reads the CIB again, merges the two changes, and retries, unless [`Terms::expected`] forbids
//! that.
//!
//! There are three ways in. [`Client::commit`] takes a finished [`Commit`]. `Client::change` reads the CIB, lets a
//! closure edit it, and commits that. `Client::change_repeatedly` runs its closure again instead of merging.
//!
//! - A *revision* names one committed version of the configuration. A [`Note`] is sent with a commit: what the history
//!   records about it, and how the daemon is to carry it out.
//! - A *trial* is a commit that the daemon rolls back unless it is confirmed in time.
//! - The cluster stops a removed resource in the order of its old constraints, and lets a renamed one keep running if
//!   its agent allows that.
//! - A *shadow copy* is a file with a copy of the cluster's CIB, which is edited and committed later.

use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::change::{self, Renames};
use crm_core::model::properties::name;
use crm_core::rules::Moment;
use crm_language::configuration::{Configuration, merge};
use crm_language::message::Message;
use crm_language::{Kind, diff, lint};

use crate::access::{AccessError, Note, shadow};
use crate::client::Client;
use crate::conflict;
use crate::contention::Attempts;
use crate::describe::duration;
use crate::directors;
use crate::disabled_members::{HeldBack, newly_held_back};
use crate::error::{Error, Reason, Result};
use crate::node_addresses;
use crate::predict::environment::local_conf;
use crate::problems::{Daemon, failover_advice, manages_nothing, newly_unfenceable};
use crate::question::Question;
use crate::resources::places::Places;

/// The conditions of a request that changes the cluster.
#[derive(Clone, Debug, Default)]
pub struct Terms {
    /// Fail with [`Error::Outdated`] unless the configuration is at this revision. Without one, the change is merged
    /// with concurrent commits.
    pub expected: Option<String>,
    /// What the revision history records. By default, its command is the equivalent shell command.
    pub note: Note,
}

/// A changed configuration.
#[derive(Clone, Copy)]
pub struct Commit<'a> {
    /// The CIB that was read.
    pub base: &'a Element,
    /// Its configuration.
    pub start: &'a Configuration,
    /// The configuration to commit.
    pub wanted: &'a Configuration,
    /// Overwrite concurrent commits instead of merging with them.
    pub replaces: bool,
}

/// Where a change comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// A user has edited a configuration, and needs to know what others have changed in it meanwhile.
    Draft,
    /// An action is meant for whatever configuration is current.
    Action,
}

fn differ(left: &Configuration, right: &Configuration) -> bool {
    left.root() != right.root() || left.schema_name() != right.schema_name()
}

impl Client<'_> {
    /// Commits a configuration without checking it. Nothing is written if it is unchanged.
    ///
    /// # Errors
    /// [`Error::Conflict`] if others have changed the same objects; [`Error::Outdated`], [`Error::Commit`],
    /// [`Error::Declined`] and [`Error::Undecided`].
    pub fn commit(&mut self, commit: Commit<'_>, terms: &Terms) -> Result<()> {
        if differ(commit.start, commit.wanted) {
            self.commit_differences(commit, terms, Source::Draft)?;
        }
        if let Some(timeout) = terms.note.trial {
            self.announce_rollback(timeout, &terms.note);
        }
        Ok(())
    }

    /// Writes a commit that changes something, with the questions before it and the warnings after it.
    fn commit_differences(
        &mut self,
        commit: Commit<'_>,
        terms: &Terms,
        source: Source,
    ) -> Result<()> {
        let Commit { start, wanted, .. } = commit;
        self.confirm_node_addresses(start, wanted)?;

        let renames = wanted.renames().between(start.root(), wanted.root());

        let is_revert = terms.note.reverts_since_ms.is_some();
        if !is_revert {
            self.refuse_reused_id(commit, &renames)?;
            self.refuse_invalid_director(commit)?;
            self.refuse_failing_checks(commit)?;
        }

        let mut terms = terms.clone();
        terms.note.renames = renames;
        self.write_merging(commit, &terms, source)?;

        self.warn_of_order_cycles(start, wanted);
        self.warn_of_short_stops(start, wanted);
        self.warn_of_disabled_members(commit);
        self.advise_on_fencing(start, wanted);
        self.warn_of_alerts(start, wanted);
        Ok(())
    }

    /// Reports that a commit awaits confirmation, and is rolled back after `timeout` without it.
    fn announce_rollback(&mut self, timeout: Duration, note: &Note) {
        let time_left = duration(i64::try_from(timeout.as_millis()).unwrap_or(i64::MAX));

        if note.awaited.is_empty() {
            self.warn(format!(
                "this commit is rolled back in {time_left} unless you run 'crm configure confirm' on any node"
            ));
        } else {
            // The cluster confirms the commit itself if the awaited resources are up when the time ends.
            self.note(format!(
                "this commit is rolled back unless its resources are up within {time_left}"
            ));
        }
    }

    /// Refuses to give the ID of a running resource to another one in the commit that renames it. The old instance
    /// would be stopped in the order of the new resource.
    fn refuse_reused_id(&self, commit: Commit<'_>, renames: &Renames) -> Result<()> {
        let reused: Vec<_> =
            renames.iter().filter(|(old_id, _)| is_primitive(commit.wanted, old_id)).collect();
        if reused.is_empty() {
            return Ok(());
        }
        // `--force` accepts the wrong order, and a change of a CIB file stops nothing.
        if self.settings.force || !self.access.is_live() {
            return Ok(());
        }

        let places = Places::of(commit.base);
        let Some((id, new_id)) = reused.into_iter().find(|(id, _)| places.is_running(id)) else {
            return Ok(());
        };

        let text = format!(
            "not committed: {id} is running, so its ID cannot pass to another resource in the commit that renames it"
        );
        let help = format!("run 'crm -w configure rename {id} {new_id}' first");
        Err(Reason::new(text).help(help).into())
    }

    /// Refuses parameters that a running director would ignore, and with which it could not start again.
    fn refuse_invalid_director(&self, commit: Commit<'_>) -> Result<()> {
        if self.settings.force || !self.access.is_live() {
            return Ok(());
        }

        let is_running = |id: &str| Places::of(commit.base).is_running(id);
        let Some((id, mistake)) = directors::newly_invalid(commit.start, commit.wanted, is_running)
        else {
            return Ok(());
        };
        let reason = Reason::new(format!("not committed: {id}: {mistake}"));
        Err(reason
            .help(format!("'crm ra info ocf:crm:ipvs' describes the parameters; {id} is unchanged"))
            .into())
    }

    /// Refuses the rename of a running resource that the cluster could not follow, and warns if it needs a restart.
    ///
    /// # Errors
    /// This is a file other than a copy of the cluster's CIB, or the daemon does not answer.
    pub fn check_rename(&mut self, cib: &Element, id: &str) -> Result<()> {
        if !Places::of(cib).is_running(id) {
            return Ok(());
        }

        let is_shadow_copy = shadow::revision_of(cib).is_some();
        if !is_shadow_copy && self.access.state(None).is_err() {
            let text = format!("cannot rename {id}: it is running; stop it first");
            return Err(Error::invalid(text));
        }

        self.warn_if_rename_restarts(cib, id);
        Ok(())
    }

    /// Warns that a rename restarts a running primitive, unless its agent is known to ignore the ID.
    fn warn_if_rename_restarts(&mut self, cib: &Element, id: &str) {
        let configuration = Configuration::new(cib);
        let needs_restart = is_primitive(&configuration, id)
            && !change::ignoring_their_ids(configuration.root()).contains(id);
        if needs_restart {
            self.warn(format!(
                "renaming {id} restarts it, and what depends on it, because its agent may keep its state under the ID"
            ));
        }
    }

    /// Asks for confirmation if a change makes a resource manage the address of a node.
    fn confirm_node_addresses(
        &mut self,
        before: &Configuration,
        after: &Configuration,
    ) -> Result<()> {
        let is_live = self.access.is_live();
        let read_cluster_conf = || if is_live { local_conf(&after.document()) } else { None };
        let warnings =
            node_addresses::newly_managed(before.root(), after.root(), read_cluster_conf);
        if warnings.is_empty() {
            return Ok(());
        }

        for warning in warnings {
            self.report(warning);
        }
        self.require(Question::ManageNodeAddress)
    }

    /// Sends a commit. Each time that another commit has come first, merges with it or replaces it, and tries again.
    fn write_merging(&mut self, commit: Commit<'_>, terms: &Terms, source: Source) -> Result<()> {
        let mut is_announced = source == Source::Action;
        let Commit { start, wanted, .. } = commit;
        let mut base = commit.base.clone();
        let mut configuration = wanted.root().clone();
        self.check_revision(&base, terms)?;

        let mut attempts = Attempts::begin();
        loop {
            // The schema is an attribute of the CIB, outside the configuration, so a new one is passed in `base`.
            if wanted.schema_name() != start.schema_name() {
                base.set_attr("validate-with", wanted.schema_name());
            }
            match self.access.commit_noted(&base, &configuration, &terms.note) {
                Ok(()) => return Ok(()),
                Err(AccessError::Stale(_)) if attempts.pause() => {}
                Err(AccessError::Stale(_)) => {
                    let text = "not committed: other commits keep getting in between; try again";
                    return Err(Error::Conflict(Reason::new(text)));
                }
                Err(error) => return Err(commit_error(error)),
            }

            base = self.access.cib_without_history()?;
            self.check_revision(&base, terms)?;
            let theirs = Configuration::new(&base);
            // The commit that came first may be this same one, which the user has repeated after a lost reply, or has run on two nodes.
            if !differ(&theirs, wanted) {
                let text = "the same changes have been committed already";
                self.note(text);
                return Ok(());
            }

            // A commit that replaces the others is sent again as it is, and reports each of them.
            if commit.replaces {
                self.report_concurrent_changes(commit, &theirs)?;
                continue;
            }

            configuration = self.merge_with_theirs(commit, &theirs)?;
            if !is_announced {
                is_announced = true;
                self.report_concurrent_changes(commit, &theirs)?;
            }
        }
    }

    /// Merges a commit with `theirs`, the configuration that others have committed meanwhile.
    fn merge_with_theirs(&mut self, commit: Commit<'_>, theirs: &Configuration) -> Result<Element> {
        let Commit { start, wanted, .. } = commit;

        let conflicting = match merge(start.root(), theirs.root(), wanted.root()) {
            Ok(merged) => return Ok(merged),
            Err(conflicting) => conflicting,
        };

        let objects = conflicting.join(", ");
        let authors = conflict::others(self.access, commit.base);
        let sides = conflict::sides(start, theirs, wanted, &self.settings.hidden);
        let text = format!("not committed: {authors} changed {objects} meanwhile, too:\n{sides}");
        let help = "nothing is lost: your changes are still here. 'commit replace' puts them in place of the \
                    conflicting ones, 'refresh' discards them and loads the current configuration";
        Err(Error::Conflict(Reason::new(text.trim_end()).help(help)))
    }

    /// Shows what others have committed meanwhile. Unless the commit replaces that, asks whether to continue.
    fn report_concurrent_changes(
        &mut self,
        commit: Commit<'_>,
        theirs: &Configuration,
    ) -> Result<()> {
        let changes = diff::configurations(commit.start, theirs, &self.settings.hidden);
        let changes = changes.trim_end();
        if changes.is_empty() {
            return Ok(());
        }

        let authors = conflict::others(self.access, commit.base);
        if commit.replaces {
            self.warn(format!("what {authors} committed meanwhile is replaced:\n{changes}"));
            return Ok(());
        }
        self.note(format!("{authors} committed meanwhile:\n{changes}"));
        self.require(Question::Rebase)
    }

    /// Warns of resources that a change makes wait for each other. They keep running, so nothing else would show it.
    fn warn_of_order_cycles(&mut self, before: &Configuration, after: &Configuration) {
        let cycles = if self.access.is_live() { lint::order_cycles(after) } else { Vec::new() };
        if cycles.is_empty() {
            return;
        }

        let known = lint::order_cycles(before);
        for cycle in cycles.into_iter().filter(|cycle| !known.contains(cycle)) {
            self.report(Message::warning(&cycle.text).help(cycle.help()));
        }
    }

    fn warn_of_short_stops(&mut self, before: &Configuration, after: &Configuration) {
        let is_live = self.access.is_live();
        let Some(agents) = self.agents.as_deref_mut().filter(|_| is_live) else { return };

        for found in lint::new_short_stops(before, after, agents) {
            let text = format!("{}: {}", found.object, found.text);
            self.report(Message::warning(text).help(found.help()));
        }
    }

    /// Warns of running members of a group that stop because a disabled one now precedes them.
    fn warn_of_disabled_members(&mut self, commit: Commit<'_>) {
        if !self.access.is_live() {
            return;
        }
        let held_back = newly_held_back(commit.start, commit.wanted);
        if held_back.is_empty() {
            return;
        }

        let places = Places::of(commit.base);
        for HeldBack { member, disabled } in held_back {
            if places.is_running(&member) {
                let text = format!(
                    "{member} stops, because the disabled {disabled} precedes it in its group"
                );
                self.report(
                    Message::warning(text)
                        .help(format!("'crm resource start {disabled}' starts both")),
                );
            }
        }
    }

    /// Reports what a committed change means for fencing and failover.
    fn advise_on_fencing(&mut self, before: &Configuration, after: &Configuration) {
        if !after.properties().is_fencing_enabled() {
            self.warn_if_unmanaged();
        }
        self.warn_if_unfenceable(before, after);

        let affects_failover = [name::FENCING, name::QUORUM_POLICY]
            .into_iter()
            .any(|property| before.properties().get(property) != after.properties().get(property));
        if affects_failover
            && let Some(daemon) = Daemon::ask(self.access)
            && let Ok(cib) = self.access.cib()
            && let Some(advice) = failover_advice(&cib, &daemon)
        {
            self.note(advice);
        }
    }

    /// Warns of the nodes that cannot be fenced because of a change.
    fn warn_if_unfenceable(&mut self, before: &Configuration, after: &Configuration) {
        // The check reads both configurations once more, so it is skipped unless the change concerns a fence device.
        if !self.access.is_live() || fencing_parts(before) == fencing_parts(after) {
            return;
        }

        let now = Moment::now();
        for problem in newly_unfenceable(&before.document(), &after.document(), now) {
            self.report(Message::warning(&problem.text).help(problem.help()));
        }
    }

    /// Warns after a change that the cluster does not act on, because fencing is disabled on the Corosync engine.
    pub(crate) fn warn_if_unmanaged(&mut self) {
        let is_unmanaged = self.access.is_live()
            && self.access.state(None).is_ok_and(|state| manages_nothing(&state));
        if is_unmanaged {
            self.warn(
                "the change is stored, but no resource is started, stopped or moved: on the Corosync engine resources \
                 are not managed until stonith-enabled is true",
            );
        }
    }

    /// Fails with [`Error::Outdated`] if the terms expect a revision, and `cib` has another one.
    pub(crate) fn check_revision(&mut self, cib: &Element, terms: &Terms) -> Result<()> {
        let Some(expected) = terms.expected.clone() else { return Ok(()) };
        let current = self.revision(cib)?;
        if current == expected { Ok(()) } else { Err(Error::Outdated { expected, current }) }
    }

    /// Edits the current configuration and commits it. `edit` receives the client, the CIB and the configuration to
    /// change.
    ///
    /// A request may commit several times. Its first commit replaces the revision that `terms` expects, so this clears
    /// that expectation.
    ///
    /// If another commit has changed the same objects meanwhile, the edit is repeated on its result, as if the request
    /// had come a moment later.
    pub(crate) fn change<T>(
        &mut self,
        terms: &mut Terms,
        edit: impl Fn(&mut Self, &Element, &mut Configuration) -> Result<T>,
    ) -> Result<T> {
        let mut attempts = Attempts::begin();
        loop {
            match self.change_once(terms, &edit) {
                Err(Error::Conflict(_)) if attempts.pause() => {}
                result => return result,
            }
        }
    }

    fn change_once<T>(
        &mut self,
        terms: &mut Terms,
        edit: &impl Fn(&mut Self, &Element, &mut Configuration) -> Result<T>,
    ) -> Result<T> {
        let base = self.cib_for_change()?;
        let start = Configuration::new(&base);
        let mut wanted = start.clone();

        let result = edit(self, &base, &mut wanted)?;
        if differ(&start, &wanted) {
            let commit = Commit { base: &base, start: &start, wanted: &wanted, replaces: false };
            self.commit_differences(commit, terms, Source::Action)?;
            terms.expected = None;
        }
        Ok(result)
    }

    /// Like [`change`](Self::change), for an edit that is repeated instead of merged if another commit comes first.
    /// `edit` receives the whole CIB. The questions and warnings of [`commit`](Self::commit) are skipped.
    pub(crate) fn change_repeatedly(
        &mut self,
        terms: &mut Terms,
        mut edit: impl FnMut(&mut Element),
    ) -> Result<()> {
        let mut attempts = Attempts::begin();
        loop {
            let base = self.access.cib()?;
            self.check_revision(&base, terms)?;

            let mut changed = base.clone();
            edit(&mut changed);
            let configuration = changed.child_or_insert("configuration");
            if base.child("configuration") == Some(configuration) {
                return Ok(());
            }

            match self.access.commit_noted(&base, configuration, &terms.note) {
                Err(AccessError::Stale(_)) if attempts.pause() => {}
                outcome => {
                    terms.expected = None;
                    return Ok(outcome?);
                }
            }
        }
    }
}

/// Distinguishes a commit that has failed from one whose outcome is unknown. If the connection was lost or the request
/// timed out, the cluster may have applied the commit all the same.
fn commit_error(error: AccessError) -> Error {
    match error {
        AccessError::Lost(_) | AccessError::TimedOut(_) | AccessError::Undecided(_) => {
            Error::Undecided(error)
        }
        _ => Error::Commit(error),
    }
}

fn is_primitive(configuration: &Configuration, id: &str) -> bool {
    configuration.find(id).is_some_and(|object| object.kind == Kind::Primitive)
}

/// The top-level resources that have a fence device, and the location constraints of those and their parts.
fn fencing_parts(configuration: &Configuration) -> Vec<&Element> {
    let section = |name| configuration.root().child(name).into_iter().flat_map(Element::children);

    let mut parts: Vec<&Element> =
        section("resources").filter(|resource| has_fence_device(resource)).collect();
    let ids: Vec<&str> = parts
        .iter()
        .flat_map(|resource| resource.descendants().chain([*resource]))
        .filter_map(Element::id)
        .collect();

    for constraint in section("constraints") {
        if constraint.attr("rsc").is_some_and(|id| ids.contains(&id)) {
            parts.push(constraint);
        }
    }
    parts.extend(section("fencing-topology"));
    parts
}

/// Whether a resource is a fence device or contains one.
fn has_fence_device(resource: &Element) -> bool {
    let mut parts = [resource].into_iter().chain(resource.descendants());
    parts.any(|part| part.attr("class") == Some("stonith"))
}
