//! Which resources are related, so that an operation on one may matter to the others.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;

/// The relatives of some resources: everything in the same group, clone or bundle, and everything
/// that an order or a colocation joins to one of them, directly or through others.
#[derive(Debug)]
pub struct Related {
    related: BTreeSet<String>,
    /// Everything in the configuration.
    known: BTreeSet<String>,
}

impl Related {
    /// The relatives of `some`, named without instance numbers.
    pub fn new(cib: &Element, some: &BTreeSet<String>) -> Related {
        let ties = ties(cib);
        let mut ties_of: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (at, tie) in ties.iter().enumerate() {
            tie.iter().for_each(|id| ties_of.entry(id).or_default().push(at));
        }
        let mut related: BTreeSet<String> = BTreeSet::new();
        let mut seen = vec![false; ties.len()];
        let mut open: Vec<&str> = some.iter().map(String::as_str).collect();
        if open.iter().any(|id| !ties_of.contains_key(id)) {
            // Containers and addresses of a bundle have names that the configuration does not have.
            let resources = cib.at(&["configuration", "resources"]);
            let bundles = resources.into_iter().flat_map(|r| r.children_named("bundle"));
            open.extend(bundles.filter_map(Element::id));
        }
        while let Some(id) = open.pop() {
            if !related.insert(id.to_string()) {
                continue;
            }
            for &at in ties_of.get(id).into_iter().flatten() {
                if !std::mem::replace(&mut seen[at], true) {
                    open.extend(&ties[at]);
                }
            }
        }
        Related { related, known: ties_of.keys().map(|id| (*id).to_string()).collect() }
    }

    /// Whether a resource, named without its instance number, is one of them. That has to be assumed
    /// of what the configuration does not have.
    pub fn has(&self, resource: &str) -> bool {
        self.related.contains(resource) || !self.known.contains(resource)
    }
}

/// Sets of ids that belong together.
fn ties(cib: &Element) -> Vec<Vec<&str>> {
    let part = |name: &str| cib.at(&["configuration", name]);
    let mut ties: Vec<Vec<&str>> = Vec::new();
    for top in part("resources").into_iter().flat_map(Element::children) {
        ties.push(top.descendants().filter(|e| is_resource(e)).filter_map(Element::id).collect());
        // A constraint on a template applies to all resources that use it.
        for made in top.descendants() {
            ties.extend(made.id().zip(made.attr("template")).map(|(id, from)| vec![id, from]));
            // The connection of a guest node is named after the node.
            let pairs = made.children_named("meta_attributes").flat_map(Element::children);
            let guests = pairs.filter(|pair| pair.attr("name") == Some("remote-node"));
            ties.extend(guests.filter_map(|pair| Some(vec![made.id()?, pair.attr("value")?])));
        }
    }
    for constraint in part("constraints").into_iter().flat_map(Element::children) {
        if !matches!(constraint.name(), "rsc_order" | "rsc_colocation") {
            continue;
        }
        let named = ["rsc", "with-rsc", "first", "then"];
        let plain = named.iter().filter_map(|name| constraint.attr(name));
        let in_sets = constraint.descendants().filter(|e| e.name() == "resource_ref");
        ties.push(plain.chain(in_sets.filter_map(Element::id)).collect());
    }
    for tag in part("tags").into_iter().flat_map(Element::children) {
        ties.push(tag.id().into_iter().chain(tag.children().filter_map(Element::id)).collect());
    }
    ties
}

fn is_resource(e: &Element) -> bool {
    matches!(e.name(), "primitive" | "group" | "clone" | "master" | "bundle" | "template")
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
