//! The state of nodes and resources, as `crm_simulate` and `crm_mon` show it.
//!
//! Everything is read from a loaded [`Cluster`]; nothing is decided here. The numbers (O-70 ...)
//! are those of the scheduler reference, part 4.

mod attributes;
mod facts;
mod failures;
mod headline;
mod nodes;
mod operations;
mod resources;
mod xml;

pub use attributes::{attribute_items, attributes_element};

pub use facts::{Counts, counts};
pub use failures::{failure_items, failures_element};
pub use headline::{
    Headline, ban_items, bans_element, headline_items, maintenance_notice, summary_element,
    ticket_items, tickets_element,
};
pub use nodes::{Health, display_name, health, node_items, node_line};
pub use operations::{Detail, fail_count, has_history, history_element, operation_items};
pub use resources::{brief_node_items, resource_items, resource_line, single_items};
pub use xml::{nodes_element, resources_element};

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, NodeIx, RscIx, Variant};

use crate::render::report::Part;

/// What to show, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// Show what does not run.
    pub inactive: bool,
    /// Show what is under way instead of the state it starts from.
    pub pending: bool,
    /// Show ids, instances and implicit resources.
    pub detail: bool,
    /// Sum primitives up by agent.
    pub brief: bool,
    /// Leave out where a resource runs.
    pub without_nodes: bool,
    /// Resources stand below their nodes.
    pub grouped: bool,
    /// What is said about resources, by their names.
    pub descriptions: BTreeMap<String, String>,
    /// Show these, also where nothing else asks for them.
    pub described: bool,
    /// Every node gets its own line.
    pub individual_nodes: bool,
    /// Only these nodes, if given.
    pub only_nodes: Option<Vec<NodeIx>>,
    /// Only these resources and what is in them, if given.
    pub only_resources: Option<Vec<RscIx>>,
}

impl View {
    /// What the configuration says in words about its resources.
    pub fn descriptions(cib: &Element) -> BTreeMap<String, String> {
        let resources = cib.at(&["configuration", "resources"]).into_iter();
        let all = resources.flat_map(Element::descendants);
        all.filter_map(|e| Some((e.id()?.to_string(), e.attr("description")?.to_string())))
            .collect()
    }

    /// What is said about a resource, where newer releases show it.
    fn description(&self, cluster: &Cluster, rsc: RscIx) -> Option<&str> {
        let is_shown =
            cluster.release.shows_descriptions() && (self.described || self.without_nodes);
        self.descriptions.get(&*cluster[rsc].xml_id).filter(|_| is_shown).map(String::as_str)
    }

    /// What `crm_simulate` shows; pending operations only before the simulation (O-79).
    pub fn simulate(pending: bool) -> View {
        View { inactive: true, pending, ..View::default() }
    }

    /// Whether the node is to be shown.
    pub fn wants_node(&self, node: NodeIx) -> bool {
        self.only_nodes.as_ref().is_none_or(|nodes| nodes.contains(&node))
    }

    /// Whether a failure of what goes by this name is to be shown: only if it is asked for itself.
    pub fn wants_name(&self, cluster: &Cluster, name: &str) -> bool {
        let is = |rsc: &RscIx| *cluster[*rsc].id == *name || *cluster[*rsc].xml_id == *name;
        self.only_resources.as_ref().is_none_or(|wanted| wanted.iter().any(is))
    }

    /// Whether the history of a resource is to be shown. Who asks for one instance of a clone, or
    /// for a part of a bundle, gets that of all.
    pub fn wants_history(&self, cluster: &Cluster, rsc: RscIx) -> bool {
        let names = |wanted: &RscIx| {
            let is = |r: &RscIx| cluster[*r].xml_id == cluster[*wanted].xml_id;
            is(&rsc) || cluster.all_resources().any(|r| is(&r) && cluster.is_ancestor(r, rsc))
        };
        let top = cluster.outermost(rsc);
        let in_bundle = matches!(cluster[top].variant, Variant::Bundle(_));
        self.wants_resource(cluster, rsc)
            || in_bundle && self.wants_resource(cluster, top)
            || self.only_resources.as_ref().is_some_and(|wanted| wanted.iter().any(names))
    }

    /// Whether the resource is to be shown: it is asked for, or something above or below it is.
    pub fn wants_resource(&self, cluster: &Cluster, rsc: RscIx) -> bool {
        self.only_resources.as_ref().is_none_or(|wanted| {
            wanted
                .iter()
                .any(|&w| w == rsc || cluster.is_ancestor(w, rsc) || cluster.is_ancestor(rsc, w))
        })
    }
}

/// The status of a cluster as a list: nodes, then resources.
pub fn status_part(
    title: &str,
    cluster: &Cluster,
    view: &View,
    more: Vec<(&str, Vec<Part>)>,
) -> Part {
    let mut parts = Vec::new();
    let nodes = node_items(cluster, view);
    // The title stands there even if none of the nodes has a line.
    if !cluster.nodes.is_empty() {
        parts.push(Part::list("Node List", nodes));
        parts.push(Part::Space);
    }
    let mut resources = resource_items(cluster, view);
    if resources.is_empty() {
        resources.push(Part::item("No resources"));
    }
    parts.push(Part::list("Full List of Resources", resources));
    for (title, items) in more {
        parts.push(Part::Space);
        parts.push(Part::list(title, items));
    }
    Part::list(title, parts)
}
