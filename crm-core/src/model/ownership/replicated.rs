//! The promotable clones whose instances may have copies of the same data, and the records about them.

use std::collections::BTreeSet;

use super::{Entry, Holder, Kind, PROPERTIES, recognize};
use crate::agents::Facts;
use crate::cib::Element;
use crate::model::change::tree::{primitives, resources};

/// The promotable clones of a `configuration` element, except those that are known to have no data.
pub fn clones(configuration: &Element) -> Vec<&Element> {
    let all = resources(configuration).into_values();
    all.filter(|resource| is_promotable(resource) && may_have_data(resource)).collect()
}

fn is_promotable(resource: &Element) -> bool {
    let enables = |pair: &Element| {
        pair.attr("name") == Some("promotable") && crate::scalar::is_true(pair.attr("value"))
    };
    let mut pairs = resource.children_named("meta_attributes").flat_map(Element::children);
    resource.name() == "master" || (resource.name() == "clone" && pairs.any(enables))
}

fn may_have_data(clone: &Element) -> bool {
    let has_no_data = |primitive: &Element| !Facts::of_element(primitive).may_have_data();
    !clone.descendants().filter(|part| part.name() == "primitive").all(has_no_data)
}

/// Whether two configurations record different things about a clone.
pub fn records_differ(one: &Element, other: &Element, clone: &Element) -> bool {
    let values = |configuration| -> BTreeSet<String> {
        let all = records(configuration, clone);
        all.iter().map(|entry| format!("{entry} {}", entry.element)).collect()
    };
    values(one) != values(other)
}

/// Gives `target` the records that `source` has about a clone, and no others. An agent's records make sense only together.
pub fn copy_records(source: &Element, target: &mut Element, clone: &Element) {
    if !records_differ(source, target, clone) {
        return;
    }

    let before = target.clone();
    for entry in records(&before, clone) {
        entry.remove(target);
    }
    for entry in records(source, clone) {
        entry.restore(target);
    }
}

/// The records about a clone. Those of an unknown agent are recognized by the ID of a resource in their names.
fn records<'a>(configuration: &'a Element, clone: &Element) -> Vec<Entry<'a>> {
    let ids: Vec<&str> = primitives(clone).chain(clone.id()).collect();
    let mut known = recognize::entries(configuration, &resources(configuration));
    let recognized: BTreeSet<_> = known.iter().map(Entry::key).collect();
    known.retain(|entry| {
        entry.describes_data() && entry.resource.is_some_and(|id| ids.contains(&id))
    });

    let words = |name: &str| format!("-{}-", name.replace(['_', '.'], "-"));
    let is_named_after_it = |entry: &Entry<'_>| {
        !recognized.contains(&entry.key())
            && ids.iter().any(|id| words(entry.name()).contains(&words(id)))
    };
    known.extend(pairs(configuration).into_iter().filter(is_named_after_it));
    known
}

/// The cluster properties and permanent node attributes that an agent could have written.
fn pairs(configuration: &Element) -> Vec<Entry<'_>> {
    let nodes = configuration.child("nodes").into_iter().flat_map(Element::children);
    let nodes = nodes.filter_map(|node| Some((Holder::Node(node.attr("uname")?), node)));
    let properties = configuration.child(PROPERTIES).map(|section| (Holder::Properties, section));

    let mut all = Vec::new();
    for (holder, parent) in properties.into_iter().chain(nodes) {
        let is_writable =
            |set: &Element| set.name() != "utilization" && set.child("rule").is_none();
        for set in recognize::children(parent).filter(|(_, set)| is_writable(set)) {
            all.extend(recognize::children(set.1).map(|(index, element)| Entry {
                kind: Kind::Record,
                holder,
                set: Some(set),
                index,
                element,
                resource: None,
                is_binding: true,
            }));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    fn configuration(kind: &str, properties: &[(&str, &str)], constraints: &str) -> Element {
        let pair = |(name, value): &(&str, &str)| {
            format!("<nvpair id='set-{name}' name='{name}' value='{value}'/>")
        };
        let pairs: String = properties.iter().map(pair).collect();
        parse(&format!(
            "<configuration><crm_config><cluster_property_set id='set'>{pairs}</cluster_property_set></crm_config>\
             <nodes/><resources><master id='ms'><primitive id='db' class='ocf' provider='crm' type='{kind}'/></master>\
             </resources><constraints>{constraints}</constraints></configuration>"
        ))
        .unwrap()
    }

    #[test]
    fn only_the_records_about_the_clone_are_copied() {
        let handler =
            "<rsc_location id='drbd-fence-by-handler-r0-ms' rsc='ms' node='n1' score='-INFINITY'/>";
        let source = configuration("drbd", &[("batch-limit", "1"), ("db-writer", "n1")], "");
        let mut target = configuration("drbd", &[("batch-limit", "2"), ("ms_last", "n2")], handler);
        let clone = clones(&source)[0];

        copy_records(&source, &mut target, clone);

        assert_eq!(target, configuration("drbd", &[("batch-limit", "2"), ("db-writer", "n1")], ""));
        assert!(!records_differ(&source, &target, clone));
    }

    #[test]
    fn a_director_has_no_data() {
        assert!(clones(&configuration("ipvs", &[], "")).is_empty());
    }
}
