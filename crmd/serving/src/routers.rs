//! The VRRP routers of a configuration, and the resources that they place.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::trouble::Trouble;
use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::model::status::history::base;
use crm_core::scheduler::model::Cluster;

/// The agent's condition for a failing check that only lowers the priority.
const CHECK_FAILED: &str = "check-failed";

/// The `vrrp` resources, by the attributes in which they publish their state.
pub fn by_state_attribute(cib: &Element) -> BTreeMap<String, &str> {
    let is_router = |element: &&Element| {
        element.name() == "primitive" && Facts::of_element(element).manages == Manages::Router
    };
    let resources = cib.at(&["configuration", "resources"]).into_iter();

    let mut all = BTreeMap::new();
    for router in resources.flat_map(Element::descendants).filter(is_router) {
        let id = router.id().unwrap_or_default();
        let pairs = router.descendants().filter(|pair| pair.attr("name") == Some("attribute"));
        let names = pairs.filter_map(|pair| pair.attr("value"));

        all.extend(names.map(|name| (format!("{name}-state"), id)));
        all.entry(format!("{id}-score-state")).or_insert(id);
    }
    all
}

/// The resources that are placed by a router which fails a weighted check on every node, each with that router.
pub(crate) fn doubted<'a>(
    cib: &'a Element,
    cluster: &Cluster,
    troubles: &[Trouble],
) -> BTreeMap<&'a str, &'a str> {
    let mut doubted = BTreeMap::new();

    for (state_attribute, router) in by_state_attribute(cib) {
        if fails_everywhere(cluster, router, troubles) {
            let attribute = state_attribute.strip_suffix("-state").unwrap_or_default();
            doubted.extend(placed_by(cib, attribute).map(|resource| (resource, router)));
        }
    }
    doubted
}

/// Whether the same check fails on every node. Different ones may do so by design, such as those for a primary and for a
/// replica. Equal conditions stand for the same check.
fn fails_everywhere(cluster: &Cluster, router: &str, troubles: &[Trouble]) -> bool {
    let mut failing: BTreeSet<(&str, &str)> = BTreeSet::new();
    for trouble in troubles {
        if let Trouble::Condition { resource, node, code, text, .. } = trouble
            && base(resource) == router
            && code == CHECK_FAILED
        {
            failing.insert((text, node));
        }
    }

    let instances = cluster.resources.iter().filter(|resource| *resource.xml_id == *router);
    let nodes = instances.flat_map(|instance| &instance.active_on).map(|&node| &cluster[node]);
    let online: Vec<&str> = nodes.filter(|node| node.online).map(|node| &*node.name).collect();

    failing.iter().any(|&(check, _)| online.iter().all(|&node| failing.contains(&(check, node))))
}

/// The resources whose location depends on a node attribute.
fn placed_by<'a>(cib: &'a Element, attribute: &str) -> impl Iterator<Item = &'a str> {
    let constraints = cib.at(&["configuration", "constraints"]).into_iter();
    let locations = constraints.flat_map(|all| all.children_named("rsc_location"));
    let uses_attribute = move |location: &&Element| {
        location.descendants().any(|expression| expression.attr("attribute") == Some(attribute))
    };
    locations.filter(uses_attribute).filter_map(|location| location.attr("rsc"))
}
