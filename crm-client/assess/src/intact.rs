//! The same cluster without any failure, which shows the risks that the administrator has chosen.

use crm_core::cib::Element;
use crm_core::model::attributes::{AttributeChange, resource_of, set_attribute};
use crm_core::model::ownership::DRBD_CONSTRAINT;
use crm_core::model::status::{self, StatusMut};
use crm_core::scheduler::model::{Cluster, View as _};

use crate::locations::{attributes_read, locations, subjects};
use crate::rules::Settings;

/// The node attributes with which an administrator holds a node.
const HOLDS: [&str; 2] = ["standby", "maintenance"];

/// Keeps the configuration, the tickets and the holds on nodes. `actual` is the state that `cib` records.
pub fn without_failures(cib: &Element, actual: &Cluster, settings: &Settings) -> Element {
    let mut intact = cib.clone();

    for state in status::node_states(cib) {
        let Some((id, node)) = state.id().zip(state.name()) else { continue };
        for name in HOLDS {
            if let Some(value) = state.attribute(name) {
                set_permanent(&mut intact, node, name, value);
            }
        }
        StatusMut::new(&mut intact).forget_node(id);
    }

    for (name, value) in working_attributes(cib, actual) {
        for node in &actual.nodes {
            let is_configured =
                node.attr(name).is_some() && transient(cib, &node.name, name).is_none();
            if !is_configured {
                set_permanent(&mut intact, &node.name, name, value);
            }
        }
    }

    if let Some(constraints) = intact.at_mut(&["configuration", "constraints"]) {
        constraints.retain(|constraint| {
            !constraint.id().is_some_and(|id| id.starts_with(DRBD_CONSTRAINT))
        });
    }

    if let Some(conf) = &settings.conf
        && let Some(nodes) = intact.at_mut(&["configuration", "nodes"])
    {
        let is_listed =
            |name: &str| conf.nodes.iter().any(|node| node.name.eq_ignore_ascii_case(name));
        nodes.retain(|node| {
            node.attr("type") == Some("remote") || node.attr("uname").is_some_and(is_listed)
        });
    }
    intact
}

/// The transient attributes that location rules read, each with its value on a node where the resource of that rule runs.
/// Whichever agent or script publishes it, that value is known to let the resource run.
fn working_attributes<'a>(cib: &'a Element, actual: &Cluster) -> Vec<(&'a str, &'a str)> {
    let mut all = Vec::new();
    for constraint in locations(cib) {
        let Some(host) = host_of(constraint, actual) else { continue };

        for name in attributes_read(constraint) {
            let belongs_to_cluster =
                name.starts_with('#') || HOLDS.contains(&name) || resource_of(name).is_some();
            if !belongs_to_cluster && let Some(value) = transient(cib, host, name) {
                all.push((name, value));
            }
        }
    }
    all
}

/// The node on which the resources of a constraint run in their highest role. For a pattern, a tag or a template, any
/// service stands in.
fn host_of<'a>(constraint: &Element, actual: &'a Cluster) -> Option<&'a str> {
    let mut named: Vec<_> = subjects(constraint).filter_map(|id| actual.resource(id)).collect();
    if named.is_empty() {
        named.extend(actual.top.iter().filter(|&&top| !actual[top].variant.is_many()));
    }

    let leaves = named.into_iter().flat_map(|rsc| actual.leaves(rsc)).map(|leaf| &actual[leaf]);
    let active = leaves.filter(|leaf| !leaf.is_fence_device && !leaf.active_on.is_empty());
    let node = *active.max_by_key(|leaf| leaf.role)?.active_on.first()?;
    Some(&actual[node].name)
}

fn transient<'a>(cib: &'a Element, node: &str, name: &str) -> Option<&'a str> {
    status::node_named(cib, node)?.attribute(name)
}

fn set_permanent(cib: &mut Element, node: &str, name: &str, value: &str) {
    let change =
        AttributeChange { node, name, value: Some(value), delta: None, transient: false, set: "" };
    set_attribute(cib, &change);
}
