//! What an action or a changeset would do. Both are applied to a CIB in memory, which is passed to the predictor.

use crm_core::cib::Element;
use crm_core::model::status::planning::assume_probes;
use crm_language::configuration::Configuration;
use crm_language::diff::{self, Change};
use crm_language::message::Message;

use crate::access::{Access as _, FileAccess};
use crate::action::Action;
use crate::apply::Reversion;
use crate::changeset::Changeset;
use crate::client::{Client, Settings};
use crate::commit::Terms;
use crate::error::Result;
use crate::predict::{Fault, Outlook, Predictor, Question, Snapshot, document};
use crate::resources::names::{owner, require_node, targets};
use crate::resources::restart::Restart;

/// What a request would do.
pub struct Preview {
    /// The CIB after the request's own write, before the cluster reacts to it.
    pub written: Element,
    /// The lasting changes of the configuration, with secrets masked.
    pub changes: Vec<Change>,
    /// How the cluster would react.
    pub outlook: Outlook,
}

/// What a restart writes: not the `target-role` of a stop, but a request of its own for each resource that runs.
fn with_restart_requests(cib: &Element, names: &[String]) -> Result<Element> {
    let (configuration, mut written) = (Configuration::new(cib), cib.clone());
    for name in names {
        for id in targets(&configuration, name)? {
            let restart = Restart::prepare(cib, &owner(&configuration, &id));
            if let Some(restart) = restart.ok().filter(Restart::was_running) {
                restart.request(written.child_or_insert("configuration"));
            }
        }
    }
    Ok(written)
}

impl Client<'_> {
    /// Predicts the outcome of an action on `cib`, and changes nothing. The messages are those of the action.
    ///
    /// # Errors
    /// The action would fail for a reason that can be seen in the CIB.
    pub fn preview(&mut self, cib: &Element, action: &Action) -> Result<Preview> {
        let before = Configuration::new(cib);
        let reversion = self.reversion(cib, action).transpose()?;
        let renames = reversion.as_ref().map(|earlier| earlier.configuration.renames());
        let mut written = match action {
            Action::Fence(node) | Action::ConfirmFencing(node) => {
                require_node(&before, node).map(|()| cib.clone())?
            }
            Action::Confirm => cib.clone(),
            Action::Restart(ids) => self.rehearse(cib, &Action::Stop(ids.clone()))?,
            _ => {
                let (written, messages) = self.rehearse_on_copy(cib, action, reversion);
                messages.into_iter().for_each(|message| self.report(message));
                written?
            }
        };
        let (snapshot, mut changed) = (Snapshot::new(cib.clone()), written.clone());
        let predictor = Predictor::new(self.access, &snapshot)?;
        let outlook = match action {
            Action::Fence(node) => {
                let faults = vec![Fault::Node { node: node.clone() }];
                predictor.events(&Question { faults, ..Question::default() })?
            }
            Action::ConfirmFencing(node) => predictor
                .events(&Question { confirmed_off: vec![node.clone()], ..Question::default() })?,
            Action::Restart(ids) => {
                // The second half restores the configuration, or starts a resource that was stopped.
                changed = match predictor.change(&written, &[])?.effects.is_empty() {
                    true => self.rehearse(cib, &Action::Start(ids.clone()))?,
                    false => cib.clone(),
                };
                let outlook = predictor.change(&written, std::slice::from_ref(&changed))?;
                written = with_restart_requests(&changed, ids)?;
                outlook
            }
            Action::Cleanup(_) | Action::Refresh(_) => {
                assume_probes(&mut changed, cib);
                predictor.change(&changed, &[])?
            }
            Action::Undo(_) | Action::Rollback(_) => predictor
                .commit(&Configuration::new(&changed).with_renames(renames.unwrap_or_default()))?,
            _ => predictor.change(&changed, &[])?,
        };
        let changes = diff::changes(&before, &Configuration::new(&changed), &self.settings.hidden);
        Ok(Preview { written, changes, outlook })
    }

    /// Predicts the outcome of committing a changeset, and changes nothing.
    ///
    /// # Errors
    /// The schema of the CIB is unknown.
    pub fn preview_changeset(&mut self, changeset: &Changeset) -> Result<Preview> {
        let Changeset { cib, draft } = changeset;
        let written = document(cib, draft.now.root())?;
        let snapshot = Snapshot::new(cib.clone());
        let predictor = Predictor::new(self.access, &snapshot)?;
        let outlook = predictor.commit(&draft.now)?;
        let changes = diff::changes(&draft.start, &draft.now, &self.settings.hidden);
        Ok(Preview { written, changes, outlook })
    }

    /// Applies an action to a copy of `cib`, and returns that.
    fn rehearse(&mut self, cib: &Element, action: &Action) -> Result<Element> {
        let (written, messages) = self.rehearse_quietly(cib, action);
        messages.into_iter().for_each(|message| self.report(message));
        written
    }

    /// The same, and returns the messages instead of reporting them.
    pub(crate) fn rehearse_quietly(
        &mut self,
        cib: &Element,
        action: &Action,
    ) -> (Result<Element>, Vec<Message>) {
        match self.reversion(cib, action).transpose() {
            Ok(reversion) => self.rehearse_on_copy(cib, action, reversion),
            Err(error) => (Err(error), Vec::new()),
        }
    }

    /// What an undo or a rollback leads to. A copy has no revision history, and cannot compute that.
    fn reversion(&mut self, cib: &Element, action: &Action) -> Option<Result<Reversion>> {
        match action {
            Action::Undo(version) => Some(self.undo(cib, *version)),
            Action::Rollback(version) => Some(self.rollback(cib, *version)),
            _ => None,
        }
    }

    fn rehearse_on_copy(
        &mut self,
        cib: &Element,
        action: &Action,
        reversion: Option<Reversion>,
    ) -> (Result<Element>, Vec<Message>) {
        let mut copy = FileAccess::in_memory(cib.clone());
        let mut scratch = Client::new(&mut copy);
        scratch.settings = Settings { wait: false, ..self.settings.clone() };
        // A file refuses a move without a target that a cluster accepts.
        scratch.settings.force |= matches!(action, Action::Move { .. }) && self.access.is_live();
        if let Some(agents) = &mut self.agents {
            scratch = scratch.with_agents(&mut **agents);
        }
        let outcome = match reversion {
            Some(reversion) => scratch.revert(cib.clone(), reversion, &mut Terms::default()),
            None => scratch.apply(action, Terms::default()).map(drop),
        };
        let messages = scratch.take_messages();
        (outcome.and_then(|()| Ok(copy.cib()?)), messages)
    }
}
