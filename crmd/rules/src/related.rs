//! Which resources are related, so that an operation on one may matter to the others.
//!
//! A *tie* is a set of IDs that the configuration joins directly, such as the members of a group or the resources of a
//! constraint. Two resources are related if a chain of ties connects them.
//!
//! The coordinator uses this to plan while operations are still running: it omits the actions of their relatives, and
//! lets all other resources proceed.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;

/// The relatives of some resources: everything in the same group, clone or bundle, and everything
/// that an order or a colocation joins to one of them, directly or through others.
#[derive(Debug)]
pub struct Related {
    related: BTreeSet<String>,
    /// Every ID that occurs in a tie, which includes all configured resources.
    known: BTreeSet<String>,
}

impl Related {
    /// Finds the relatives of `resources`, which are named without instance numbers.
    pub fn new(cib: &Element, resources: &BTreeSet<String>) -> Related {
        let ties = ties(cib);
        let mut ties_of: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, tie) in ties.iter().enumerate() {
            for id in tie {
                ties_of.entry(id).or_default().push(index);
            }
        }

        let mut to_visit: Vec<&str> = resources.iter().map(String::as_str).collect();
        let has_unknown_id = to_visit.iter().any(|id| !ties_of.contains_key(id));
        if has_unknown_id {
            // An unknown ID may belong to any bundle: their containers and addresses are not in the configuration.
            let bundles = entries(cib, "resources").filter(|entry| entry.name() == "bundle");
            to_visit.extend(bundles.filter_map(Element::id));
        }

        let mut related: BTreeSet<String> = BTreeSet::new();
        let mut is_followed = vec![false; ties.len()];
        while let Some(id) = to_visit.pop() {
            if !related.insert(id.to_string()) {
                continue;
            }
            for &index in ties_of.get(id).into_iter().flatten() {
                if !is_followed[index] {
                    is_followed[index] = true;
                    to_visit.extend(&ties[index]);
                }
            }
        }

        let known = ties_of.keys().map(|id| (*id).to_string()).collect();
        Related { related, known }
    }

    /// Whether a resource, named without its instance number, is among the relatives. A resource that is not in the
    /// configuration is assumed to be.
    pub fn has(&self, resource: &str) -> bool {
        self.related.contains(resource) || !self.known.contains(resource)
    }
}

/// IDs that the configuration joins directly.
type Tie<'a> = Vec<&'a str>;

/// All ties of the configuration.
fn ties(cib: &Element) -> Vec<Tie<'_>> {
    let mut ties = Vec::new();
    for top_level in entries(cib, "resources") {
        let members = top_level.descendants().filter(|element| is_resource(element));
        ties.push(members.filter_map(Element::id).collect());

        for element in top_level.descendants() {
            add_template_and_guest_ties(element, &mut ties);
        }
    }

    for constraint in entries(cib, "constraints") {
        if matches!(constraint.name(), "rsc_order" | "rsc_colocation") {
            ties.push(constraint_tie(constraint));
        }
    }

    for tag in entries(cib, "tags") {
        let tagged = tag.children().filter_map(Element::id);
        ties.push(tag.id().into_iter().chain(tagged).collect());
    }
    ties
}

/// Ties a resource to its template, and to the connection of the guest node that it runs.
fn add_template_and_guest_ties<'a>(resource: &'a Element, ties: &mut Vec<Tie<'a>>) {
    let Some(id) = resource.id() else { return };

    // A constraint on a template applies to all resources that use it.
    if let Some(template) = resource.attr("template") {
        ties.push(vec![id, template]);
    }

    // The connection of a guest node is named after the node.
    for pair in resource.children_named("meta_attributes").flat_map(Element::children) {
        if pair.attr("name") == Some("remote-node")
            && let Some(guest) = pair.attr("value")
        {
            ties.push(vec![id, guest]);
        }
    }
}

/// The resources that a constraint names, directly or in resource sets.
fn constraint_tie(constraint: &Element) -> Tie<'_> {
    let attributes = ["rsc", "with-rsc", "first", "then"];
    let direct = attributes.iter().filter_map(|name| constraint.attr(name));
    let in_sets = constraint.descendants().filter(|element| element.name() == "resource_ref");
    direct.chain(in_sets.filter_map(Element::id)).collect()
}

/// The children of a section of the configuration.
fn entries<'a>(cib: &'a Element, section: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
    cib.at(&["configuration", section]).into_iter().flat_map(Element::children)
}

fn is_resource(element: &Element) -> bool {
    matches!(element.name(), "primitive" | "group" | "clone" | "master" | "bundle" | "template")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;

    #[test]
    fn relatives_are_found_through_containers_constraints_and_templates() {
        let cib = parse(
            "<cib><configuration><resources>\
             <group id='g'><primitive id='a'/><primitive id='b'/></group>\
             <clone id='c'><primitive id='d'/></clone><template id='t'/>\
             <primitive id='e' template='t'/><primitive id='f'/><primitive id='h'/><primitive id='i'/>\
             </resources><constraints>\
             <rsc_order id='o' first='g' then='c'/><rsc_location id='l' rsc='f' node='n'/>\
             <rsc_colocation id='s'><resource_set id='s1'><resource_ref id='t'/>\
             <resource_ref id='h'/></resource_set></rsc_colocation></constraints>\
             </configuration></cib>",
        )
        .unwrap();
        let of = |id: &str| {
            let related = Related::new(&cib, &[id.to_string()].into());
            let all = ["a", "b", "d", "e", "f", "h", "i"];
            all.into_iter().filter(|r| related.has(r)).collect::<String>()
        };
        assert_eq!((of("a"), of("d")), ("abd".into(), "abd".into()));
        assert_eq!((of("e"), of("f")), ("eh".into(), "f".into()));
        let gone = Related::new(&cib, &["gone".to_string()].into());
        assert!(gone.has("other") && gone.has("gone") && !gone.has("a"));
    }
}
