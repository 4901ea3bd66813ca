//! What an action or a changeset would do. Both are applied to a CIB in memory, which is passed to the predictor.

use std::collections::BTreeSet;

use crm_core::cib::Element;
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
            Action::ConfirmFencing(node) => power_off(&mut changed, node),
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

/// The scheduler takes a resource without a history for stopped. This gives back the last successful operation of
/// every resource whose history was dropped, which is the state that the probes are expected to find.
fn assume_probes(cleaned: &mut Element, before: &Element) {
    const HISTORIES: &[&str] = &["lrm", "lrm_resources"];
    let succeeded = |op: &Element| {
        op.id().is_some_and(|id| id.ends_with("_last_0"))
            && matches!(op.attr("rc-code"), Some("0" | "8"))
    };
    for state in before.child("status").into_iter().flat_map(Element::children) {
        let now = cleaned.child_or_insert("status").find_child_mut(|own| own.id() == state.id());
        let (Some(old), Some(now)) =
            (state.at(HISTORIES), now.and_then(|now| now.at_mut(HISTORIES)))
        else {
            continue;
        };
        let kept: BTreeSet<String> =
            now.children().filter_map(Element::id).map(str::to_string).collect();
        for history in
            old.children().filter(|history| history.id().is_some_and(|id| !kept.contains(id)))
        {
            let mut history = history.clone();
            history.retain(succeeded);
            now.push(history);
        }
    }
}

/// The status after a node has been confirmed off: it is down as expected, and runs nothing.
fn power_off(cib: &mut Element, node: &str) {
    if let Some(state) =
        cib.child_or_insert("status").find_child_mut(|state| state.attr("uname") == Some(node))
    {
        state.nodes_mut().clear();
        for (name, value) in
            [("in_ccm", "false"), ("crmd", "offline"), ("join", "down"), ("expected", "down")]
        {
            state.set_attr(name, value);
        }
    }
}
