//! Node attributes and fencing.

use crm_api::proto::{AttributeUpdate, FenceRequest};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::properties::Properties;
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::access::AccessError;
use crate::client::Client;
use crate::commit::Terms;
use crate::error::{Error, Reason, Result};
use crate::fencing;
use crate::outcome::in_force;
use crate::problems::runs_only_corosync;
use crate::question::Question;
use crate::resources::names::require_node;

impl Client<'_> {
    fn require_nodes(&mut self, nodes: &[String]) -> Result<()> {
        let configuration = Configuration::new(&self.cib_for_change()?);
        nodes.iter().try_for_each(|node| require_node(&configuration, node))
    }

    /// Sets or deletes an attribute of several nodes, if all of them exist.
    pub(super) fn set_attribute(
        &mut self,
        nodes: &[String],
        name: &str,
        value: Option<&str>,
        transient: bool,
        terms: &mut Terms,
    ) -> Result<()> {
        self.require_nodes(nodes)?;
        // Only a commit can check a revision, and one undo must revert the change on all nodes.
        if !transient && (nodes.len() > 1 || terms.expected.is_some()) {
            self.change_repeatedly(terms, |cib| {
                for node in nodes {
                    set_attribute(
                        cib,
                        &AttributeChange { node, name, value, ..Default::default() },
                    );
                }
            })?;
        } else {
            for node in nodes {
                self.access.update_attribute(&AttributeUpdate {
                    node: node.clone(),
                    name: name.to_string(),
                    value: value.map(str::to_string),
                    transient,
                    ..AttributeUpdate::default()
                })?;
            }
        }
        // Ending a standby deletes one value and then sets another; one warning is enough.
        if value.is_some() {
            self.warn_if_unmanaged();
        }
        Ok(())
    }

    /// Reports the nodes that a failed operation keeps in standby. That is an error if the result `is_awaited`, and so
    /// is a status that cannot be read.
    pub(crate) fn check_online(&mut self, nodes: &[String], is_awaited: bool) -> Result<()> {
        let cluster = match self.cluster() {
            Ok(cluster) => cluster,
            Err(error) if is_awaited => {
                let text = format!("it is unknown whether the standby has ended: {error}");
                return in_force(Some(Reason::new(text).help("'crm status' shows the nodes")));
            }
            // A request that does not wait claims only that the change was committed.
            Err(_) => return Ok(()),
        };

        let named = nodes.iter().filter_map(|name| cluster.node_named(name));
        let held = named.map(|node| &cluster[node]).filter(|node| node.standby_on_fail);
        let names: Vec<String> = held.map(|node| node.name.to_string()).collect();
        if names.is_empty() {
            return Ok(());
        }

        let text = format!(
            "a failed operation with on-fail=standby keeps {} in standby",
            names.join(", ")
        );
        let help =
            "'crm status' names the resource; repair it, then run 'crm resource cleanup RESOURCE'";
        if is_awaited {
            return in_force(Some(Reason::new(text).help(help)));
        }
        self.report(Message::warning(text).help(help));
        Ok(())
    }

    pub(super) fn fence(&mut self, node: &str) -> Result<String> {
        self.require_nodes(&[node.into()])?;
        self.require(Question::Fence(node.into()))?;
        let cib = self.cib_for_change()?;
        let request = fencing::request(node, Properties::in_force(&cib).fencing_action());

        self.access.fence(&request).map_err(|error| match error {
            AccessError::Refused(reason) | AccessError::NotFenced { reason, .. } => {
                Error::NotFenced { node: node.into(), reason }
            }
            other => other.into(),
        })
    }

    pub(super) fn confirm_fencing(&mut self, node: &str) -> Result<String> {
        let state = self.access.state(None).ok();
        if state.as_ref().is_some_and(|state| runs_only_corosync(state, node)) {
            let text = format!("clearstate: {node} is not off: it is a member of Corosync's ring");
            let help = format!(
                "run 'crm cluster start' on {node}, or power it off and wait until Corosync has noticed"
            );
            return Err(Reason::new(text).help(help).into());
        }
        // The CIB lacks a node of the daemon's list until the cluster has first had quorum.
        if !state.is_some_and(|state| state.members.iter().any(|member| member.name == node)) {
            self.require_nodes(&[node.into()])?;
        }
        self.require(Question::IsPoweredOff(node.into()))?;
        Ok(self.access.fence(&FenceRequest::confirmation(node))?)
    }
}
