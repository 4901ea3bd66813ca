//! Remote nodes that are known to be unreachable. The members probe them, and no plan starts their connections until
//! they answer.

use super::{Element, imply_meta, probe_parameters};

/// The attribute that marks the `node_state` of such a node.
pub const AWAITED: &str = "awaited";

/// The awaited nodes that the members probe.
pub fn names(cib: &Element) -> impl Iterator<Item = &str> {
    let states = cib.child("status").into_iter().flat_map(Element::children);
    let awaited = states.filter(|state| state.attr(AWAITED).is_some()).filter_map(Element::id);
    awaited.filter(|name| probe_parameters(cib, name).is_some())
}

/// Disables the connections of awaited nodes in the scheduler's input. Returns whether there are any.
pub fn keep_stopped(input: &mut Element) -> bool {
    let names: Vec<String> = names(input).map(String::from).collect();
    for name in &names {
        let resources = input.at_mut(&["configuration", "resources"]);
        if let Some(found) = resources.and_then(|all| all.find_child_mut(|r| r.id() == Some(name)))
        {
            let sets = found.children_mut().filter(|set| set.name() == "meta_attributes");
            sets.for_each(|set| set.retain(|pair| pair.attr("name") != Some("target-role")));
            imply_meta(found, "target-role", "Stopped");
        }
    }
    !names.is_empty()
}
