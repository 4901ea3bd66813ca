//! Carrying out an [`Action`].

mod handover;
mod maintenance;
mod moves;
mod nodes;
mod resources;
mod restart;
mod revert;
mod tickets;
mod values;

use crm_language::without_secrets;

pub use revert::Reversion;
pub use values::value_owner;

use crate::action::{Action, DRAINED, ValueSet, drained_servers};
use crate::client::Client;
use crate::commit::Terms;
use crate::error::{Error, Result};

/// What an action returns besides its messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// After a cleanup or refresh: `RESOURCE on NODE` for each history that was cleared.
    pub cleaned: Vec<String>,
    /// After fencing or its confirmation: the daemon's report.
    pub fencing: Option<String>,
}

/// Whether an action can start or stop resources without [`Client::change`], which waits for the outcome by itself.
fn bypasses_commit_wait(action: &Action) -> bool {
    matches!(
        action,
        Action::Standby { .. }
            | Action::Online(_)
            | Action::NodeMaintenance { .. }
            | Action::SetNodeAttribute { .. }
            | Action::Cleanup(_)
            | Action::Refresh(_)
            | Action::Ticket(..)
    )
}

/// Adds the command that ends a standby which has had a bad outcome.
fn with_way_back(error: Error, action: &Action) -> Error {
    match (error, action) {
        (Error::Failed(reason), Action::Standby { nodes, .. }) => {
            let mut advice =
                vec![format!("'crm node online {}' ends the standby", nodes.join(" "))];
            advice.extend(reason.help.clone());
            Error::Failed(reason.help(advice.join("; ")))
        }
        (error, _) => error,
    }
}

impl Client<'_> {
    /// Carries out an action. It returns once the change is stored; [`wait`](Self::wait) returns once the cluster has
    /// acted on it.
    ///
    /// The note is recorded with commits. Tickets, cleanups, fencing and transient attributes make none. Without an
    /// expected revision, the attribute of a single node is recorded with the command line of this process instead.
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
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
        self.await_data_for(action)?;

        let is_awaited = self.settings.wait && bypasses_commit_wait(action);
        let before = is_awaited.then(|| self.cib()).transpose()?;

        let one = std::slice::from_ref;
        let mut applied = Applied::default();
        match action {
            Action::Start(ids) => self.set_meta(ids, "target-role", "Started", terms)?,
            Action::Stop(ids) => self.set_meta(ids, "target-role", "Stopped", terms)?,
            Action::Restart(ids) => self.restart(ids, terms)?,
            Action::Promote(id) => self.set_role(id, "Master", terms)?,
            Action::Demote(id) => self.set_role(id, "Slave", terms)?,
            Action::Manage(id) => self.set_meta(one(id), "is-managed", "true", terms)?,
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
                self.warn_if_no_node_is_left(nodes);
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
        match action {
            Action::Start(ids) => self.await_role(ids, true)?,
            Action::Stop(ids) => self.await_role(ids, false)?,
            _ => {}
        }
        if let Some(before) = before {
            self.await_change(&before).map_err(|error| with_way_back(error, action))?;
        }
        Ok(applied)
    }
}
