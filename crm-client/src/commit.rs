//! Commits: the check of the expected revision, and merging with concurrent commits.

use crm_core::cib::Element;
use crm_core::model::change::{self, Renames};
use crm_core::model::properties::name;
use crm_language::configuration::{Configuration, merge};
use crm_language::{Kind, diff};

use crate::access::{AccessError, Note, shadow};
use crate::client::Client;
use crate::conflict;
use crate::describe::duration;
use crate::error::{Error, Reason, Result};
use crate::node_addresses;
use crate::predict::environment::local_conf;
use crate::predict::handling::Handling;
use crate::problems::{Daemon, failover_advice, manages_nothing, newly_unfenceable};
use crate::question::Question;
use crate::resources::places::Places;
use crm_core::rules::Moment;
use crm_language::message::Message;

/// How often a commit is merged with concurrent ones.
const MERGES: usize = 5;
/// How often a change is computed again because another commit came first.
const RETRIES: usize = 20;

/// The conditions of a request that changes the cluster.
#[derive(Clone, Debug, Default)]
pub struct Terms {
    /// Fail with [`Error::Outdated`] unless the configuration is at this revision. Without one, the change is merged
    /// with concurrent commits.
    pub expected: Option<String>,
    /// What the revision history records. The default command is the equivalent one of the shell.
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

fn differ(one: &Configuration, other: &Configuration) -> bool {
    one.root() != other.root() || one.schema_name() != other.schema_name()
}

impl Client<'_> {
    /// Commits a configuration without checking it. Nothing is written if it is unchanged.
    ///
    /// # Errors
    /// [`Error::Conflict`] if others have changed the same objects; [`Error::Outdated`], [`Error::Commit`],
    /// [`Error::Declined`] and [`Error::Undecided`].
    pub fn commit(&mut self, commit: Commit<'_>, terms: &Terms) -> Result<()> {
        let Commit { start, wanted, .. } = commit;
        if differ(start, wanted) {
            self.confirm_node_addresses(start, wanted)?;
            let renames = wanted.renames().between(start.root(), wanted.root());
            let state = self.removes(start, wanted).then(|| self.access.state(None).ok()).flatten();
            let handling = Handling::of(state.as_ref(), start.root(), wanted.root(), &renames);

            if terms.note.reverts_since_ms.is_none() {
                self.refuse_reused_id(commit, &renames)?;
            }

            let mut terms = terms.clone();
            terms.note.renames = renames;
            terms.note.is_plain |= handling == Handling::Orphans;
            self.write(commit, &terms)?;
            if handling == Handling::Orphans {
                self.warn_of_orphans(commit);
            }
            for warning in handling.lost_secrets(start.root(), wanted.root(), &terms.note.renames) {
                self.report(warning);
            }
            self.advise_on_fencing(start, wanted);
            self.warn_of_alerts(start, wanted);
        }
        if let Some(trial) = terms.note.trial {
            let left = duration(i64::try_from(trial.as_millis()).unwrap_or(i64::MAX));
            match terms.note.awaited.is_empty() {
                true => self.warn(format!(
                    "this commit is rolled back in {left} unless you run 'crm configure confirm' on any node"
                )),
                false => self.note(format!("this commit is rolled back unless its resources are up within {left}")),
            }
        }
        Ok(())
    }

    /// Refuses to give the ID of a running resource to another one in the commit that renames it. The old instance would
    /// be stopped in the order of the new resource.
    fn refuse_reused_id(&self, commit: Commit<'_>, renames: &Renames) -> Result<()> {
        let is_reused =
            |id: &str| commit.wanted.find(id).is_some_and(|new| new.kind == Kind::Primitive);
        let reused = Vec::from_iter(renames.iter().filter(|(id, _)| is_reused(id)));
        if reused.is_empty() || self.settings.force || !self.access.is_live() {
            return Ok(());
        }

        let places = Places::of(commit.base);
        let Some((id, heir)) = reused.into_iter().find(|(id, _)| places.is_running(id)) else {
            return Ok(());
        };
        let text = format!(
            "not committed: {id} is running, so its ID cannot pass to another resource in the commit that renames it"
        );
        Err(Reason::new(text)
            .help(format!("run 'crm -w configure rename {id} {heir}' first"))
            .into())
    }

    /// Whether a change removes or renames a primitive of a cluster.
    fn removes(&self, start: &Configuration, wanted: &Configuration) -> bool {
        let kept = change::resources(wanted.root());
        self.access.is_live() && change::primitives(start.root()).any(|id| !kept.contains_key(id))
    }

    fn warn_of_orphans(&mut self, Commit { base, start, wanted, .. }: Commit<'_>) {
        let kept = change::resources(wanted.root());
        let mut removed =
            Vec::from_iter(change::primitives(start.root()).filter(|id| !kept.contains_key(id)));
        let places = Places::of(base);
        removed.retain(|id| places.is_running(id));
        if !removed.is_empty() {
            let text = format!(
                "a node has an older release, so these stop in no order, with the default timeout: {}",
                removed.join(", ")
            );
            self.report(Message::warning(text).help("until all nodes are upgraded, run 'crm -w resource stop' before you remove or rename a resource"));
        }
    }

    /// Refuses the rename of a running resource that the cluster could not follow, and warns if it needs a restart.
    ///
    /// # Errors
    /// This is a file other than a copy of the cluster's CIB, or a node has release 0.3 or older.
    pub fn check_rename(&mut self, cib: &Element, id: &str) -> Result<()> {
        if !Places::of(cib).is_running(id) {
            return Ok(());
        }
        let state = self.access.state(None).ok();
        let is_copy = shadow::revision_of(cib).is_some();
        if !is_copy && !state.as_ref().is_some_and(|state| state.orderly_changes) {
            return Err(Error::invalid(format!(
                "cannot rename {id}: it is running; stop it first"
            )));
        }

        let configuration = Configuration::new(cib);
        let is_primitive =
            configuration.find(id).is_some_and(|object| object.kind == Kind::Primitive);
        let is_stated = is_copy || state.is_some_and(|state| state.stated_renames);
        if is_primitive
            && is_stated
            && !change::ignoring_their_ids(configuration.root()).contains(id)
        {
            self.warn(format!(
                "renaming {id} restarts it, and what depends on it, because its agent may keep its state under the ID"
            ));
        }
        Ok(())
    }

    fn confirm_node_addresses(
        &mut self,
        before: &Configuration,
        after: &Configuration,
    ) -> Result<()> {
        let is_live = self.access.is_live();
        let conf = || is_live.then(|| local_conf(&after.document())).flatten();
        let warnings = node_addresses::newly_managed(before.root(), after.root(), conf);
        if warnings.is_empty() {
            return Ok(());
        }
        warnings.into_iter().for_each(|warning| self.report(warning));
        self.require(Question::ManageNodeAddress)
    }

    fn write(&mut self, commit: Commit<'_>, terms: &Terms) -> Result<()> {
        let Commit { base, start, wanted, replaces } = commit;
        let (mut base, mut merged) = (base.clone(), wanted.root().clone());
        self.check_revision(&base, terms)?;
        for _ in 0..MERGES {
            if wanted.schema_name() != start.schema_name() {
                base.set_attr("validate-with", wanted.schema_name());
            }
            match self.access.commit_noted(&base, &merged, &terms.note) {
                Ok(()) => return Ok(()),
                Err(AccessError::Stale(_)) => {}
                Err(
                    error @ (AccessError::Lost(_)
                    | AccessError::TimedOut(_)
                    | AccessError::Undecided(_)),
                ) => return Err(Error::Undecided(error)),
                Err(error) => return Err(Error::Commit(error)),
            }
            let fresh = self.access.cib()?;
            self.check_revision(&fresh, terms)?;
            let theirs = Configuration::new(&fresh);
            if !differ(&theirs, wanted) {
                self.note(
                    "the earlier commit of these changes has succeeded, although it was not answered",
                );
                return Ok(());
            }
            let who = conflict::others(self.access, &base);
            let changes = diff::configurations(start, &theirs, &self.settings.hidden);
            let changes = changes.trim_end();
            if !replaces {
                merged = self.merge(commit, &theirs, &who)?;
            }
            if replaces && !changes.is_empty() {
                self.warn(format!("what {who} committed meanwhile is replaced:\n{changes}"));
            } else if !changes.is_empty() {
                self.note(format!("{who} committed meanwhile:\n{changes}"));
                self.require(Question::Rebase)?;
            }
            base = fresh;
        }
        let text = "not committed: other commits keep getting in between; try again";
        Err(Error::Conflict(Reason::new(text)))
    }

    fn merge(&self, commit: Commit<'_>, theirs: &Configuration, who: &str) -> Result<Element> {
        let Commit { start, wanted, .. } = commit;
        merge(start.root(), theirs.root(), wanted.root()).map_err(|both| {
            let objects = both.join(", ");
            let sides = conflict::sides(start, theirs, wanted, &self.settings.hidden);
            let text = format!("not committed: {who} changed {objects} meanwhile, too:\n{sides}");
            Error::Conflict(Reason::new(text.trim_end()).help(
                "nothing is lost: your changes are still here. 'commit replace' puts them in place of the \
                 conflicting ones, 'refresh' discards them and loads the current configuration",
            ))
        })
    }

    fn advise_on_fencing(&mut self, before: &Configuration, after: &Configuration) {
        if !after.properties().is_fencing_enabled() {
            self.warn_if_unmanaged();
        }
        self.warn_if_unfenceable(before, after);
        let is_changed = |name: &str| before.properties().get(name) != after.properties().get(name);
        if (is_changed(name::FENCING) || is_changed(name::QUORUM_POLICY))
            && let Some(daemon) = Daemon::ask(self.access)
            && let Ok(cib) = self.access.cib()
            && let Some(advice) = failover_advice(&cib, &daemon)
        {
            self.note(advice);
        }
    }

    /// Most commits do not concern a fence device, and must not pay for two more readings of the configuration.
    fn warn_if_unfenceable(&mut self, before: &Configuration, after: &Configuration) {
        if self.access.is_live() && fencing_parts(before) != fencing_parts(after) {
            let now = Moment::now();
            for problem in newly_unfenceable(&before.document(), &after.document(), now) {
                self.report(Message::warning(problem.text).help(problem.help));
            }
        }
    }

    /// Warns after a change that the cluster does not act on, because fencing is disabled on the Corosync engine.
    pub(crate) fn warn_if_unmanaged(&mut self) {
        if self.access.is_live() && self.access.state(None).is_ok_and(|s| manages_nothing(&s)) {
            self.warn(
                "the change is stored, but no resource is started, stopped or moved: on the Corosync engine resources \
                 are not managed until stonith-enabled is true",
            );
        }
    }

    pub(crate) fn check_revision(&mut self, cib: &Element, terms: &Terms) -> Result<()> {
        let Some(expected) = terms.expected.clone() else { return Ok(()) };
        let current = self.revision(cib)?;
        if current == expected { Ok(()) } else { Err(Error::Outdated { expected, current }) }
    }

    /// Edits the current configuration and commits it. The expected revision applies only to the first commit of a
    /// request, so this clears it.
    pub(crate) fn change<T>(
        &mut self,
        terms: &mut Terms,
        edit: impl FnOnce(&mut Self, &Element, &mut Configuration) -> Result<T>,
    ) -> Result<T> {
        let base = self.cib_for_change()?;
        let start = Configuration::new(&base);
        let mut wanted = start.clone();
        let result = edit(self, &base, &mut wanted)?;
        if differ(&start, &wanted) {
            let commit = Commit { base: &base, start: &start, wanted: &wanted, replaces: false };
            self.commit(commit, terms)?;
            terms.expected = None;
        }
        Ok(result)
    }

    /// Like [`change`](Self::change), for an edit that is repeated instead of merged if another commit comes first.
    pub(crate) fn change_repeatedly(
        &mut self,
        terms: &mut Terms,
        mut edit: impl FnMut(&mut Element),
    ) -> Result<()> {
        let mut retries = 0;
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
                Err(AccessError::Stale(_)) if retries < RETRIES => retries += 1,
                outcome => {
                    terms.expected = None;
                    return Ok(outcome?);
                }
            }
        }
    }
}

/// The top-level resources that have a fence device, and the location constraints of those and their parts.
fn fencing_parts(configuration: &Configuration) -> Vec<&Element> {
    let section = |name| configuration.root().child(name).into_iter().flat_map(Element::children);
    let is_device = |part: &Element| part.attr("class") == Some("stonith");
    let mut parts: Vec<&Element> = section("resources")
        .filter(|top| is_device(top) || top.descendants().any(is_device))
        .collect();
    let ids: Vec<&str> = parts
        .iter()
        .flat_map(|top| top.descendants().chain([*top]))
        .filter_map(Element::id)
        .collect();
    parts.extend(
        section("constraints").filter(|it| it.attr("rsc").is_some_and(|id| ids.contains(&id))),
    );
    parts
}
