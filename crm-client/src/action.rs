//! What an operator can ask of a cluster.

use crm_api::proto::Version;
use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use crm_lvs::director::Selector;

use crate::error::{Error, Result};
use crate::resources::moves::Lifetime;
use crate::revisions::number;

/// An operator's request. Where a variant takes several resources, each may also be a tag.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Sets `target-role=Started` on resources.
    Start(Vec<String>),
    /// Sets `target-role=Stopped` on resources.
    Stop(Vec<String>),
    /// Stops and starts resources, and waits. Fails unless everything that ran before runs again.
    Restart(Vec<String>),
    /// Lets a promotable clone have promoted instances.
    Promote(String),
    /// Demotes all instances of a promotable clone.
    Demote(String),
    /// Lets the cluster start and stop a resource or tag again.
    Manage(String),
    /// Keeps the cluster from starting or stopping a resource or tag.
    Unmanage(String),
    /// Sets the meta attribute `maintenance` on a resource or tag, or on the clone around it, and lets members inherit it.
    ResourceMaintenance {
        /// The resource or tag.
        resource: String,
        /// Whether maintenance begins or ends.
        on: bool,
    },
    /// Begins or ends maintenance. When it ends, a warning names whatever is still in maintenance.
    Maintenance {
        /// Exactly this resource, or the whole cluster.
        resource: Option<String>,
        /// Whether maintenance begins or ends.
        on: bool,
    },
    /// Moves a resource, or the promoted role of a clone, by a constraint that stays until [`Action::Clear`].
    Move {
        /// The resource.
        resource: String,
        /// The target. Without one, the resource is banned from the node where it runs.
        node: Option<String>,
        /// When the constraint expires.
        lifetime: Option<Lifetime>,
        /// Refuse a move that is not possible now. Otherwise wait until the resource has arrived, and remove the
        /// constraint unless it would then move again.
        wait: bool,
    },
    /// Keeps a resource off a node, by a constraint that stays until [`Action::Clear`].
    Ban {
        /// The resource.
        resource: String,
        /// The node; by default the one where the resource runs.
        node: Option<String>,
        /// When the constraint expires.
        lifetime: Option<Lifetime>,
    },
    /// Removes the constraints that moves and bans have left.
    Clear {
        /// The resource or tag.
        resource: String,
        /// Only the constraints about this node.
        node: Option<String>,
    },
    /// Clears failures.
    Cleanup(Scope),
    /// Clears the operation history, so that resources are probed again.
    Refresh(Scope),
    /// Sets or deletes a value of a resource, if the checks accept the result.
    SetValue {
        /// The resource.
        resource: String,
        /// The kind of value.
        set: ValueSet,
        /// Its name.
        name: String,
        /// `None` deletes it.
        value: Option<String>,
    },
    /// Takes a real server of an LVS director out of service, or puts it back.
    Drain {
        /// The director's resource.
        director: String,
        /// `ADDRESS` or `ADDRESS:PORT`.
        server: String,
        /// False restores the server.
        drained: bool,
    },
    /// Moves all resources off nodes.
    Standby {
        /// The nodes.
        nodes: Vec<String>,
        /// Standby ends when the node leaves the cluster.
        until_reboot: bool,
    },
    /// Ends the standby of nodes.
    Online(Vec<String>),
    /// Begins or ends the maintenance of nodes.
    NodeMaintenance {
        /// The nodes.
        nodes: Vec<String>,
        /// Whether maintenance begins or ends.
        on: bool,
    },
    /// Sets or deletes an attribute of a node.
    SetNodeAttribute {
        /// The node.
        node: String,
        /// The attribute.
        name: String,
        /// `None` deletes it.
        value: Option<String>,
        /// The attribute is cleared when the node leaves the cluster.
        transient: bool,
    },
    /// Reboots a node by its fence device, and waits for the result.
    Fence(String),
    /// Confirms that a node is powered off, so that its resources can be recovered. An import that has waited for it is
    /// completed by [`Client::resume_import`](crate::Client::resume_import).
    ConfirmFencing(String),
    /// Changes a ticket of this site.
    Ticket(String, TicketChange),
    /// Reverts one commit and keeps later ones; by default the last one that the cluster did not make itself.
    Undo(Option<Version>),
    /// Restores the whole configuration of a revision.
    Rollback(Version),
    /// Confirms the commits that await confirmation, so that they are not rolled back.
    Confirm,
}

/// The operation histories that a cleanup or refresh applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Every primitive in this resource or tag; by default all.
    pub resource: Option<String>,
    /// On this node; by default on all.
    pub node: Option<String>,
}

/// A kind of name-value pairs of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueSet {
    /// Parameters of the agent.
    Parameters,
    /// Meta attributes.
    Meta,
    /// The node capacity that the resource requires.
    Utilization,
}

impl ValueSet {
    /// The name of its element in the CIB.
    pub fn tag(self) -> &'static str {
        match self {
            ValueSet::Parameters => "instance_attributes",
            ValueSet::Meta => "meta_attributes",
            ValueSet::Utilization => "utilization",
        }
    }
}

/// A change of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TicketChange {
    /// Grants it to this site.
    Grant,
    /// Revokes it; dependent resources follow their `loss-policy`.
    Revoke,
    /// Stops or demotes dependent resources without applying the `loss-policy`.
    Standby,
    /// Ends the standby.
    Activate,
    /// Deletes the record of whether it is granted.
    Delete,
}

impl TicketChange {
    /// All changes.
    pub const ALL: [TicketChange; 5] =
        [Self::Grant, Self::Revoke, Self::Standby, Self::Activate, Self::Delete];

    /// Its name in commands.
    pub fn word(self) -> &'static str {
        match self {
            TicketChange::Grant => "grant",
            TicketChange::Revoke => "revoke",
            TicketChange::Standby => "standby",
            TicketChange::Activate => "activate",
            TicketChange::Delete => "delete",
        }
    }
}

fn command<'a>(fixed: &'a str, arguments: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    fixed.split(' ').map(str::to_string).chain(arguments.into_iter().cloned()).collect()
}

/// `set NAME VALUE` or `delete NAME`.
fn assignment(name: &String, value: Option<&String>) -> Vec<String> {
    command(if value.is_some() { "set" } else { "delete" }, [name].into_iter().chain(value))
}

impl Action {
    /// The words of the equivalent shell command, without `crm`. They may contain a secret.
    ///
    /// # Errors
    /// The real server of [`Action::Drain`] is not an address.
    pub fn words(&self, cib: &Element) -> Result<Vec<String>> {
        let switch = |on: &bool| if *on { "on" } else { "off" };
        let moving = |fixed: &str, id: &String, node: &Option<String>, end: &Option<Lifetime>| {
            let end = end.as_ref().map(|lifetime| lifetime.text().to_string());
            command(fixed, [id].into_iter().chain(node).chain(&end))
        };
        Ok(match self {
            Action::Start(ids) => command("resource start", ids),
            Action::Stop(ids) => command("resource stop", ids),
            Action::Restart(ids) => command("resource restart", ids),
            Action::Promote(id) => command("resource promote", [id]),
            Action::Demote(id) => command("resource demote", [id]),
            Action::Manage(id) => command("resource manage", [id]),
            Action::Unmanage(id) => command("resource unmanage", [id]),
            Action::ResourceMaintenance { resource, on } => {
                command("resource maintenance", [resource, &switch(on).into()])
            }
            Action::Maintenance { resource, on } => {
                command(&format!("maintenance {}", switch(on)), resource)
            }
            Action::Move { resource, node, lifetime, wait } => {
                let mut words = moving("resource move", resource, node, lifetime);
                words.extend(wait.then(|| "--wait".into()));
                words
            }
            Action::Ban { resource, node, lifetime } => {
                moving("resource ban", resource, node, lifetime)
            }
            Action::Clear { resource, node } => moving("resource clear", resource, node, &None),
            Action::Cleanup(of) => command("resource cleanup", of.resource.iter().chain(&of.node)),
            Action::Refresh(of) => command("resource refresh", of.resource.iter().chain(&of.node)),
            Action::SetValue { resource, set, name, value } => {
                let fixed = match set {
                    ValueSet::Parameters => "resource param",
                    ValueSet::Meta => "resource meta",
                    ValueSet::Utilization => "resource utilization",
                };
                [command(fixed, [resource]), assignment(name, value.as_ref())].concat()
            }
            Action::Drain { director, server, drained } => {
                let list = drained_servers(&Configuration::new(cib), director, server, *drained)?;
                [command("resource param", [director]), assignment(&DRAINED.into(), list.as_ref())]
                    .concat()
            }
            Action::Standby { nodes, until_reboot } => {
                let until = until_reboot.then(|| "reboot".to_string());
                command("node standby", nodes.iter().chain(&until))
            }
            Action::Online(nodes) => command("node online", nodes),
            Action::NodeMaintenance { nodes, on: true } => command("node maintenance", nodes),
            Action::NodeMaintenance { nodes, on: false } => command("node ready", nodes),
            Action::SetNodeAttribute { node, name, value, transient } => {
                let fixed = if *transient { "node status-attr" } else { "node attribute" };
                [command(fixed, [node]), assignment(name, value.as_ref())].concat()
            }
            Action::Fence(node) => command("node fence", [node]),
            Action::ConfirmFencing(node) => command("node clearstate", [node]),
            Action::Ticket(name, change) => command("site ticket", [&change.word().into(), name]),
            Action::Undo(version) => command("configure undo", &version.map(|v| number(Some(v)))),
            Action::Rollback(version) => command("configure rollback", [&number(Some(*version))]),
            Action::Confirm => command("configure confirm", []),
        })
    }
}

/// The parameter of a director that lists its drained real servers.
pub(crate) const DRAINED: &str = "out";

/// The value of [`DRAINED`] after a real server is drained or restored; `None` if it is empty.
pub(crate) fn drained_servers(
    configuration: &Configuration,
    director: &str,
    server: &str,
    drain: bool,
) -> Result<Option<String>> {
    let before = configuration.value(director, "instance_attributes", DRAINED);
    Ok(Some(drained_after(before.unwrap_or_default(), server, drain)?).filter(|l| !l.is_empty()))
}

/// Restoring also removes an entry without a port that covers the server.
fn drained_after(before: &str, server: &str, drain: bool) -> Result<String> {
    let selector: Selector = server.parse().map_err(Error::invalid)?;
    let covers = |entry: Selector| {
        entry == selector || !drain && server.parse().is_ok_and(|at| entry.matches(at))
    };
    let others = before.split_whitespace().filter(|entry| !entry.parse().is_ok_and(covers));
    let all = others.map(str::to_string).chain(drain.then(|| selector.to_string()));
    Ok(all.collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draining_keeps_the_other_servers() {
        let after = |before, drain| drained_after(before, "192.0.2.1:80", drain).unwrap();
        assert_eq!(after("192.0.2.2 192.0.2.1:80", true), "192.0.2.2 192.0.2.1:80");
        assert_eq!(after("192.0.2.1 192.0.2.1:443 192.0.2.1:80", false), "192.0.2.1:443");
        assert!(drained_after("", "web 1", true).is_err());
    }
}
