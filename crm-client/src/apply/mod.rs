//! Carrying out an [`Action`].

mod drained;
mod handover;
mod maintenance;
mod moves;
mod nodes;
mod resources;
mod restart;
mod revert;
mod tickets;
mod values;
mod way_back;

use crm_core::cib::Element;
use crm_language::without_secrets;

pub use revert::Reversion;
pub use values::value_owner;

use crate::action::{Action, DRAINED, Scope, ValueSet, drained_servers};
use crate::client::{Client, WAIT};
use crate::commit::Terms;
use crate::error::{Error, Result};
use crate::guard::Planned;
use crate::outcome::{Goal, primitives_of, with_way_back};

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
        self.guard(Planned::Action(action), WAIT)?;

        let before = self.awaits(action).then(|| self.cib()).transpose()?;
        let applied = self.carry_out(action, terms)?;
        if let (Action::Standby { nodes, .. }, None) = (action, &before) {
            self.warn_of_unmanaged(nodes);
        }
        if let Some(before) = &before {
            self.await_action(action, before, terms)
                .map_err(|error| with_way_back(error, way_back::advice(action, before)))?;
        }
        if let Action::Online(nodes) = action {
            self.check_online(nodes, before.is_some())?;
        }
        Ok(applied)
    }

    fn carry_out(&mut self, action: &Action, terms: &mut Terms) -> Result<Applied> {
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

    /// Waits for the outcome of an action on the CIB `before`.
    fn await_action(&mut self, action: &Action, before: &Element, terms: &mut Terms) -> Result<()> {
        let mut goal = Goal::default();
        match action {
            Action::Start(names) => goal.expected = primitives_of(before, names),
            Action::Move { resource, node: Some(_), .. }
            | Action::Cleanup(Scope { resource: Some(resource), .. })
            | Action::Refresh(Scope { resource: Some(resource), .. }) => {
                goal.subjects = primitives_of(before, std::slice::from_ref(resource));
            }
            Action::Undo(_) | Action::Rollback(_) => goal.expected = self.expected_since(before)?,
            _ => {}
        }

        let outcome = self.await_goal(before, &goal);
        if let Action::Move { resource, wait: true, .. } = action
            && let Err(Error::Interrupted | Error::Access(_)) = outcome
        {
            self.warn(format!(
                "the move continues, and its constraint stays until 'crm resource clear {resource}'"
            ));
        }
        if let Action::Move { resource, node: Some(node), wait: true, .. } = action
            && let Err(Error::Failed(_)) = outcome
        {
            self.withdraw_move(before, resource, node, terms);
        }
        outcome?;

        match action {
            Action::Stop(names) => self.require_stopped(&primitives_of(before, names)),
            Action::Start(names) => self.require_started(&primitives_of(before, names)),
            Action::Standby { nodes, .. } => self.require_drained(nodes),
            Action::Move { resource, node: Some(node), wait: true, .. } => {
                self.arrive(before, resource, node, terms)
            }
            Action::Move { resource, node: Some(node), .. } => {
                self.require_no_failed_arrival(before, resource, node)
            }
            _ => Ok(()),
        }
    }
}
