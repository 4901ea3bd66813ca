//! The client's part of a [restart](crm_core::cib::restart): requesting it, and checking its result.

use crm_core::cib::{Element, restart};
use crm_core::model::status;

use super::{base_name, instances, status};
use crate::access::{Access, Result};

/// A running instance of a primitive.
#[derive(Debug, PartialEq, Eq)]
struct Instance {
    name: String,
    node: String,
    /// Identifies the last operation that changed its state.
    operation: String,
    failed: bool,
}

/// A restart of one resource.
#[derive(Debug)]
pub struct Restart {
    id: String,
    /// Only the instances on this node are restarted.
    node: Option<String>,
    before: Vec<Instance>,
}

impl Restart {
    /// Records what runs now.
    ///
    /// # Errors
    /// The cluster would not stop the resource.
    pub fn prepare(cib: &Element, id: &str) -> std::result::Result<Restart, String> {
        let cluster = status(cib);
        let mut all = instances(&cluster, id).into_iter().map(|leaf| &cluster[leaf]);
        match all.find(|resource| !resource.managed) {
            Some(resource) => Err(format!(
                "{id} cannot be restarted: {} is unmanaged, blocked or in maintenance; 'crm why {id}' shows which",
                base_name(&resource.id)
            )),
            None => Ok(Restart { id: id.to_owned(), node: None, before: running(cib, id) }),
        }
    }

    /// Limits the restart of a clone or bundle to one node.
    #[must_use]
    pub fn on(mut self, node: &str) -> Restart {
        self.before.retain(|instance| instance.node == node);
        Restart { node: Some(node.into()), ..self }
    }

    /// The resource.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Whether any part of the resource ran.
    pub fn was_running(&self) -> bool {
        !self.before.is_empty()
    }

    /// Adds the request to a `configuration` element.
    pub fn request(&self, configuration: &mut Element) {
        if let Some(node) = &self.node {
            return restart::request_on(configuration, &self.id, node);
        }
        let resources = configuration.child_mut("resources");
        if let Some(resource) = resources.and_then(|all| all.find_id_mut(&self.id)) {
            restart::request(resource);
        }
    }

    /// Checks that everything that ran before was stopped and runs again.
    ///
    /// # Errors
    /// What did not.
    pub fn verify(&self, cib: &Element) -> std::result::Result<(), String> {
        let mut after = running(cib, &self.id);
        after.retain(|now| self.node.as_ref().is_none_or(|node| now.node == *node));
        if let Some(Instance { name, node, .. }) = after.iter().find(|now| now.failed) {
            return Err(format!("{name} has failed on {node}"));
        }
        if let Some(Instance { name, node, .. }) =
            after.iter().find(|now| self.before.contains(now))
        {
            return Err(format!("{name} was not stopped on {node}"));
        }
        for Instance { name, .. } in &self.before {
            let count = |all: &[Instance]| all.iter().filter(|one| one.name == *name).count();
            match (count(&self.before), count(&after)) {
                (_, 0) => return Err(format!("{name} did not start again")),
                (was, is) if is < was => {
                    return Err(format!("only {is} of {was} instances of {name} started again"));
                }
                _ => {}
            }
        }
        if after.is_empty() { Err(format!("{} did not start", self.id)) } else { Ok(()) }
    }
}

fn running(cib: &Element, id: &str) -> Vec<Instance> {
    let cluster = status(cib);
    let mut all = Vec::new();
    for resource in instances(&cluster, id).into_iter().map(|leaf| &cluster[leaf]) {
        for node in resource.active_on.iter().map(|node| &*cluster[*node].name) {
            let recorded = resource.history_name.as_deref().unwrap_or(&resource.id);
            all.push(Instance {
                name: base_name(&resource.id).to_owned(),
                node: node.to_owned(),
                operation: last_operation(cib, node, recorded).unwrap_or_default(),
                failed: resource.failed,
            });
        }
    }
    all
}

fn last_operation(cib: &Element, node: &str, name: &str) -> Option<String> {
    let state = status::node_named(cib, node)?;
    let last = state.resource(name).or_else(|| state.resource(base_name(name)))?.last()?;
    Some(format!("{:?} {}", last.call_id(), last.transition_key()?))
}

/// Whether all restarts are over, and the cluster is idle.
///
/// # Errors
/// See [`AccessError`](crate::access::AccessError).
pub fn are_over(access: &mut dyn Access) -> Result<bool> {
    let cib = access.cib()?;
    let is_pending = !restart::pending_in(&cib).is_empty() && !status::are_restarts_abandoned(&cib);
    Ok(!is_pending && access.state(None)?.idle)
}
