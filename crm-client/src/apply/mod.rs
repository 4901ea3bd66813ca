//! Carrying out an [`Action`].

mod drained;
mod handover;
mod maintenance;
mod moves;
mod nodes;
mod relocation;
mod resources;
mod restart;
mod revert;
mod tickets;
mod values;
mod way_back;

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::change;
use crm_language::without_secrets;

pub use relocation::Relocation;
pub use revert::Reversion;
pub use values::value_owner;

use crate::action::{Action, DRAINED, Scope, ValueSet, drained_servers};
use crate::client::{Client, WAIT};
use crate::commit::Terms;
use crate::error::Result;
use crate::guard::Planned;
use crate::outcome::{Before, Deadline, Goal, in_force, primitives_of, with_way_back};
use crate::predict::Cost;

/// What an action returns besides its messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// After a cleanup or refresh: `RESOURCE on NODE` for each history that was cleared.
    pub cleaned: Vec<String>,
    /// After fencing or its confirmation: the daemon's report.
    pub fencing: Option<String>,
}

impl Client<'_> {
    /// Carries out an action. It returns once the change is stored; [`wait`](Self::wait) returns once the cluster has
    /// acted on it.
    ///
    /// The note is recorded with commits. Tickets, cleanups, fencing and transient attributes make none. Without an
    /// expected revision, the attribute of a single node is recorded with the command line of this process instead.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn apply(&mut self, action: &Action, mut terms: Terms) -> Result<Applied> {
        let terms = &mut terms;
        if terms.expected.is_some() || terms.note.command.is_empty() {
            let cib = self.cib()?;
            self.check_revision(&cib, terms)?;
            if terms.note.command.is_empty() {
                let words = action.words(&cib)?;
                let line = without_secrets(words.iter().map(String::as_str), &self.settings.hidden);
                terms.note.command = format!("crm {line}");
            }
        }
        let cost = self.guard(Planned::Action(action), WAIT)?;

        let is_awaited = self.awaits(action);
        let applied = if is_awaited {
            self.carry_out_and_wait(action, &cost, terms)?
        } else {
            self.carry_out(action, terms)?
        };

        match action {
            Action::Standby { nodes, .. } if !is_awaited => self.warn_of_unmanaged(nodes),
            Action::Start(names) if !is_awaited => self.warn_of_failures(names),
            Action::Online(nodes) => self.check_online(nodes, is_awaited)?,
            _ => {}
        }
        Ok(applied)
    }

    fn carry_out_and_wait(
        &mut self,
        action: &Action,
        cost: &Cost,
        terms: &mut Terms,
    ) -> Result<Applied> {
        let relocation = self.begin_relocation(action, cost)?;
        let before = match &relocation {
            Some(relocation) => relocation.before.clone(),
            None => self.cib().map(|cib| self.before(cib))?,
        };
        let advise = |error| with_way_back(error, way_back::advice(action, &before));

        let applied = self.carry_out(action, terms)?;
        if let Some(relocation) = &relocation {
            self.end_relocation(relocation, WAIT, terms)?;
        }
        // An outage that the user has accepted is no reason to take the action back, but it may still be a failure.
        if relocation.as_ref().is_none_or(Relocation::gives_up_services) {
            self.await_action(action, &before).map_err(advise)?;
        }

        self.conclude(action, &before, terms).map_err(advise)?;
        Ok(applied)
    }

    pub(crate) fn carry_out(&mut self, action: &Action, terms: &mut Terms) -> Result<Applied> {
        let one = std::slice::from_ref;
        let mut applied = Applied::default();
        match action {
            Action::Start(ids) => self.set_meta(ids, "target-role", "Started", terms)?,
            Action::Stop(ids) => self.set_meta(ids, "target-role", "Stopped", terms)?,
            Action::Restart(ids) => self.restart(ids, terms)?,
            Action::Promote(id) => self.set_role(id, "Master", terms)?,
            Action::Demote(id) => self.set_role(id, "Slave", terms)?,
            Action::Manage(id) => {
                self.set_meta(one(id), "is-managed", "true", terms)?;
                if self.access.is_live() {
                    self.warn_of_remaining_holds(Some(id))?;
                }
            }
            Action::Unmanage(id) => self.set_meta(one(id), "is-managed", "false", terms)?,
            Action::ResourceMaintenance { resource, on } => {
                self.set_meta(one(resource), "maintenance", &on.to_string(), terms)?;
            }
            Action::Maintenance { resource, on } => {
                self.set_maintenance(resource.as_deref(), *on, terms)?;
            }
            Action::Move { resource, node: Some(node), lifetime, wait } => {
                self.move_to(resource, node, lifetime.as_ref(), *wait, terms)?;
            }
            Action::Move { resource, node: None, lifetime, .. } => {
                self.ban(resource, None, lifetime.as_ref(), true, terms)?;
            }
            Action::Ban { resource, node, lifetime } => {
                self.ban(resource, node.as_deref(), lifetime.as_ref(), false, terms)?;
            }
            Action::Clear { resource, node } => self.clear(resource, node.as_deref(), terms)?,
            Action::Cleanup(scope) => applied.cleaned = self.clear_history(scope, true)?,
            Action::Refresh(scope) => applied.cleaned = self.clear_history(scope, false)?,
            Action::SetValue { resource, set, name, value } => {
                self.change(terms, |this, _, now| {
                    this.set_value(now, resource, *set, name, value.as_deref())
                })?;
            }
            Action::Drain { director, server, drained } => self.change(terms, |this, _, now| {
                let list = drained_servers(now, director, server, *drained)?;
                this.set_value(now, director, ValueSet::Parameters, DRAINED, list.as_deref())
            })?,
            Action::Standby { nodes, until_reboot } => {
                self.set_attribute(nodes, "standby", Some("on"), *until_reboot, terms)?;
            }
            Action::Online(nodes) => {
                self.set_attribute(nodes, "standby", None, true, terms)?;
                self.set_attribute(nodes, "standby", Some("off"), false, terms)?;
            }
            Action::NodeMaintenance { nodes, on } => {
                let value = if *on { "true" } else { "off" };
                self.set_attribute(nodes, "maintenance", Some(value), false, terms)?;
            }
            Action::SetNodeAttribute { node, name, value, transient } => {
                self.set_attribute(one(node), name, value.as_deref(), *transient, terms)?;
            }
            Action::Fence(node) => applied.fencing = Some(self.fence(node)?),
            Action::ConfirmFencing(node) => applied.fencing = Some(self.confirm_fencing(node)?),
            Action::Ticket(name, change) => self.change_ticket(name, *change)?,
            Action::Undo(version) => {
                let cib = self.cib_for_change()?;
                let reversion = self.undo(&cib, *version)?;
                self.revert(cib, reversion, terms)?;
            }
            Action::Rollback(version) => {
                let cib = self.cib_for_change()?;
                let reversion = self.rollback(&cib, *version)?;
                self.revert(cib, reversion, terms)?;
            }
            Action::Confirm => self.confirm_commits(&terms.note)?,
        }
        Ok(applied)
    }

    fn awaits(&self, action: &Action) -> bool {
        self.access.is_live()
            && match action {
                Action::Fence(_) | Action::ConfirmFencing(_) | Action::Confirm => false,
                Action::Move { wait: true, .. } => true,
                _ => self.settings.wait,
            }
    }

    /// Waits for the outcome of an action that stays in force even if it fails.
    fn await_action(&mut self, action: &Action, before: &Before) -> Result<()> {
        let expected = match action {
            Action::Start(names) => primitives_of(before, names),
            Action::Undo(_) | Action::Rollback(_) => self.expected_since(before)?,
            _ => BTreeSet::new(),
        };
        let goal = Goal { expected, subjects: subjects(action, before), ..Goal::default() };
        in_force(self.await_outcome(before, &goal, Deadline::flexible(WAIT))?)?;

        if let Action::Move { wait: true, .. } = action {
            in_force(self.missed_target(action, before)?)?;
        }
        Ok(())
    }

    /// The last steps of an awaited action, once the services are up.
    fn conclude(&mut self, action: &Action, before: &Element, terms: &mut Terms) -> Result<()> {
        if let Action::Move { resource, node: Some(node), wait: true, .. } = action {
            self.release(resource, node, terms)?;
        }
        self.report_setbacks(before)?;

        match action {
            Action::Stop(names) => self.require_stopped(&primitives_of(before, names)),
            Action::Start(names) => self.require_started(&primitives_of(before, names)),
            Action::Standby { nodes, .. } => self.require_drained(nodes),
            _ => Ok(()),
        }
    }
}

/// The primitives that an action is meant to bring up, so that it fails if a failure keeps one of them down.
fn subjects(action: &Action, cib: &Element) -> BTreeSet<String> {
    match action {
        Action::Restart(names) => primitives_of(cib, names),
        Action::Move { resource, .. }
        | Action::Ban { resource, .. }
        | Action::Promote(resource)
        | Action::Cleanup(Scope { resource: Some(resource), .. })
        | Action::Refresh(Scope { resource: Some(resource), .. }) => {
            primitives_of(cib, std::slice::from_ref(resource))
        }
        Action::Cleanup(_) | Action::Refresh(_) => {
            let resources = cib.at(&["configuration", "resources"]).into_iter();
            resources.flat_map(change::primitives).map(String::from).collect()
        }
        _ => BTreeSet::new(),
    }
}
