//! What an action or a changeset would do. Both are applied to a CIB in memory, which is passed to the predictor.

use crm_core::cib::Element;
use crm_core::model::status::planning::assume_probes;
use crm_core::model::status::{Standing, StatusMut};
use crm_core::transition::Injections;
use crm_language::configuration::Configuration;
use crm_language::diff::{self, Change};

use crate::access::{Access as _, FileAccess};
use crate::action::Action;
use crate::changeset::Changeset;
use crate::client::{Client, Settings};
use crate::commit::Terms;
use crate::error::Result;
use crate::predict::outlook::Outlook;
use crate::predict::{document, now};
use crate::resources::names::require_node;

/// What a request would do.
pub struct Preview {
    /// The CIB after the request's own write, before the cluster reacts to it.
    pub written: Element,
    /// The lasting changes of the configuration, with secrets masked.
    pub changes: Vec<Change>,
    /// How the cluster would react.
    pub outlook: Outlook,
}

impl Client<'_> {
    /// Predicts the outcome of an action on `cib`, and changes nothing. The messages are those of the action.
    ///
    /// # Errors
    /// The action would fail for a reason that can be seen in the CIB.
    pub fn preview(&mut self, cib: &Element, action: &Action) -> Result<Preview> {
        let before = Configuration::new(cib);
        let written = match action {
            Action::Fence(node) | Action::ConfirmFencing(node) => {
                require_node(&before, node).map(|()| cib.clone())?
            }
            Action::Confirm => cib.clone(),
            Action::Restart(ids) => self.rehearse(cib, &Action::Stop(ids.clone()))?,
            _ => self.rehearse(cib, action)?,
        };
        let (mut changed, mut injections) = (written.clone(), Injections::default());
        match action {
            Action::Fence(node) => injections.nodes_fail.push(node.clone()),
            Action::ConfirmFencing(node) => {
                _ = StatusMut::new(&mut changed).set_standing_of(node, Standing::Fenced)
            }
            Action::Cleanup(_) | Action::Refresh(_) => assume_probes(&mut changed, cib),
            _ => {}
        }
        let (mut outlook, settled) = Outlook::of(&changed, &injections, now())?;
        outlook.separate(cib, now())?;
        if let Action::Restart(ids) = action {
            // The second half restores the configuration, or starts a resource that was stopped.
            changed = match outlook.effects.is_empty() {
                true => self.rehearse(cib, &Action::Start(ids.clone()))?,
                false => cib.clone(),
            };
            let restored = document(&settled, Configuration::new(&changed).root())?;
            outlook.append(Outlook::of(&restored, &injections, now())?.0);
        }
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
        let mut outlook = Outlook::of(&written, &Injections::default(), now())?.0;
        outlook.separate(cib, now())?;
        let changes = diff::changes(&draft.start, &draft.now, &self.settings.hidden);
        Ok(Preview { written, changes, outlook })
    }

    /// Applies an action to a copy of `cib`, and returns that.
    fn rehearse(&mut self, cib: &Element, action: &Action) -> Result<Element> {
        // The copy has no revision history.
        let reversion = match action {
            Action::Undo(version) => Some(self.undo(cib, *version)?),
            Action::Rollback(version) => Some(self.rollback(cib, *version)?),
            _ => None,
        };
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
        scratch.take_messages().into_iter().for_each(|message| self.report(message));
        outcome?;
        Ok(copy.cib()?)
    }
}
