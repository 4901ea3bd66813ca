//! Resources: their names, places, operations, constraints and restarts.

pub mod moves;
pub mod names;
pub mod operations;
pub mod places;
pub mod restart;
pub mod validation;

use crm_api::proto::CleanupRequest;
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, RscIx, View as _};
use crm_core::scheduler::{self, Input};
use crm_language::configuration::{Configuration, references};

use crate::access::{Access, AccessError, Result};
use crate::contention::Attempts;

pub(crate) fn status(cib: &Element) -> Cluster {
    scheduler::status(&Input::new(cib, Moment::now()))
}

/// The primitives in a resource, once for each instance. Those of a bundle include its containers.
pub(crate) fn instances(cluster: &Cluster, id: &str) -> Vec<RscIx> {
    let named = cluster.all_resources().filter(|r| *cluster[*r].xml_id == *id);
    let mut leaves: Vec<RscIx> = named.flat_map(|r| cluster.leaves(r)).collect();
    leaves.retain(|leaf| cluster[*leaf].is_primitive());
    leaves.sort();
    leaves.dedup();
    leaves
}

/// A name in the status section without its instance number.
pub fn base_name(name: &str) -> &str {
    name.split_once(':').map_or(name, |(base, _)| base)
}

/// The names under which the status section records a resource: its own, or those of the primitives in it.
pub fn primitives(cib: &Element, id: &str) -> Vec<String> {
    let cluster = status(cib);
    let mut names: Vec<String> = Vec::new();
    for leaf in instances(&cluster, id) {
        let name = base_name(&cluster[leaf].id);
        if !names.iter().any(|known| known == name) {
            names.push(name.to_owned());
        }
    }
    if names.is_empty() { vec![id.to_owned()] } else { names }
}

/// Whether the status records a resource of this name that the configuration no longer has.
pub fn is_orphan(cib: &Element, id: &str) -> bool {
    let cluster = status(cib);
    let is_named = |resource: &RscIx| base_name(&cluster[*resource].id) == id;

    let mut named = cluster.all_resources().filter(is_named).peekable();
    named.peek().is_some() && named.all(|resource| cluster[resource].orphan)
}

/// The constraints that name a resource, as JSON.
pub fn constraints(configuration: &Configuration, id: &str) -> Vec<serde_json::Value> {
    let mut objects = configuration.objects();
    objects.retain(|o| o.kind.is_constraint() && references(o.element).contains(&id));
    configuration.listed(&objects, &configuration.style())
}

/// [`Access::cleanup`] for every primitive in the resources of the request, in one step. A plan that saw only one member of a
/// group without its failures could move the group for nothing.
///
/// An orphan is forgotten even if it has not failed, as in Pacemaker. That releases a service from the cluster.
///
/// # Errors
/// See [`AccessError`].
pub fn cleanup(
    access: &mut dyn Access,
    cib: &Element,
    request: &CleanupRequest,
) -> Result<Vec<String>> {
    let named = std::iter::once(&request.resource).chain(&request.others);
    let mut all = named.flat_map(|id| primitives(cib, id));
    let resource = all.next().unwrap_or_default();
    let others = all.collect();

    let releases = request.operation.is_empty() && is_orphan(cib, &request.resource);
    let failed_only = request.failed_only && !releases;
    access.cleanup(&CleanupRequest { resource, others, failed_only, ..request.clone() })
}

/// Applies a change to the current CIB and commits its configuration, again if another commit came first.
///
/// # Errors
/// See [`AccessError`].
pub fn edit(
    access: &mut dyn Access,
    command: &str,
    mut change: impl FnMut(&mut Element),
) -> Result<()> {
    let mut attempts = Attempts::begin();
    loop {
        let base = access.cib()?;
        let mut changed = base.clone();
        change(&mut changed);
        let configuration = changed.child_or_insert("configuration");
        if base.child("configuration") == Some(configuration) {
            return Ok(());
        }
        match access.commit(&base, configuration, command) {
            Err(AccessError::Stale(_)) if attempts.pause() => {}
            outcome => return outcome,
        }
    }
}
