//! What the configuration records after two partitions have changed the same objects.
//!
//! A property set lists the conflicts. A clone whose records disagree also gets a constraint that restricts its
//! promotion. Both stay until an administrator deletes them.

use std::collections::BTreeSet;

use super::recognize;
use crate::cib::Element;
use crate::model::change::resources;
use crate::model::properties::written;

/// The ID of the property set. Those of the constraints begin with it.
pub const MARKER: &str = "crm-conflict";
const BAN: &str = "crm-conflict-promotion-";
const REVISION: &str = "revision-";
/// How many conflicts the set lists. The oldest are dropped.
const LISTED: usize = 20;

pub(super) fn is_marker(element: &Element) -> bool {
    element.id().is_some_and(|id| id == MARKER || id.starts_with(BAN))
}

/// The unresolved conflicts, oldest first: the revision that has replaced the losing version, and what differed.
pub fn listed(root: &Element) -> Vec<(&str, &str)> {
    let own = written::values(root, MARKER).unwrap_or_default();
    let pairs = written::pairs(root).filter(|(name, _)| own.contains_key(name));
    pairs.filter_map(|(name, what)| Some((name.strip_prefix(REVISION)?, what))).collect()
}

/// Adds a conflict to that list.
pub fn record(configuration: &mut Element, revision: &str, what: &str) {
    let before = configuration.clone();
    let all = listed(&before).into_iter().chain([(revision, what)]);
    let all: Vec<_> = all.map(|(revision, what)| (format!("{REVISION}{revision}"), what)).collect();
    let newest = all.iter().skip(all.len().saturating_sub(LISTED));
    let pairs: Vec<_> = newest.map(|(name, what)| (name.as_str(), *what)).collect();
    written::replace_set(configuration, MARKER, &pairs);
}

/// The promotable clones of `ours` about which the two configurations record different things.
pub fn disputed_clones<'a>(ours: &'a Element, theirs: &Element) -> Vec<&'a Element> {
    let clones = resources(ours).into_values().filter(|it| is_promotable(it));
    clones.filter(|clone| records(ours, clone) != records(theirs, clone)).collect()
}

fn is_promotable(resource: &Element) -> bool {
    let sets = resource.children().filter(|it| it.name() == "meta_attributes");
    let enables = |pair: &Element| {
        pair.attr("name") == Some("promotable") && crate::scalar::is_true(pair.attr("value"))
    };
    resource.name() == "master"
        || (resource.name() == "clone" && sets.flat_map(Element::children).any(enables))
}

/// The IDs of the primitives in a clone.
pub fn primitives(clone: &Element) -> impl Iterator<Item = &str> {
    clone.descendants().filter(|it| it.name() == "primitive").filter_map(Element::id)
}

/// The records about a clone, as XML. Those of an unknown agent are recognized by the resource's ID in their names.
fn records(configuration: &Element, clone: &Element) -> BTreeSet<String> {
    let ids: Vec<&str> = primitives(clone).chain(clone.id()).collect();
    let entries = recognize::entries(configuration, &resources(configuration));
    let known = entries
        .iter()
        .filter(|it| it.describes_data() && it.resource.is_some_and(|id| ids.contains(&id)));
    let words = |name: &str| format!("-{}-", name.replace(['_', '.'], "-"));
    let is_named_after_it = |pair: &&Element| {
        pair.attr("name").is_some_and(|name| ids.iter().any(|id| words(name).contains(&words(id))))
    };
    let sections =
        [super::PROPERTIES, "nodes"].into_iter().filter_map(|name| configuration.child(name));
    let named = sections.flat_map(Element::descendants).filter(is_named_after_it);
    known.map(|it| it.element).chain(named).map(ToString::to_string).collect()
}

/// Forbids the promotion of a clone, except on these nodes.
pub fn restrict_promotion(configuration: &mut Element, clone: &str, role: &str, allowed: &[&str]) {
    let id = format!("{BAN}{clone}");
    let expression = |number: usize, operation: &str| {
        let element = Element::new("expression").with("id", format!("{id}-expression-{number}"));
        element.with("attribute", "#uname").with("operation", operation)
    };
    let rule = Element::new("rule").with("id", format!("{id}-rule"));
    let mut rule = rule.with("role", role).with("score", "-INFINITY");
    for (number, node) in allowed.iter().enumerate() {
        rule.push(expression(number, "ne").with("value", *node));
    }
    if allowed.is_empty() {
        rule.push(expression(0, "defined"));
    }
    let constraints = configuration.child_or_insert("constraints");
    constraints.retain(|it| it.id() != Some(&id));
    constraints
        .push(Element::new("rsc_location").with("id", &id).with("rsc", clone).with_child(rule));
}

/// The clones of a CIB whose promotion is restricted, each with the ID of its constraint.
pub fn restricted(cib: &Element) -> impl Iterator<Item = (&str, &str)> {
    let all = cib.at(&["configuration", "constraints"]).into_iter().flat_map(Element::children);
    all.filter(|it| is_marker(it)).filter_map(|it| it.attr("rsc").zip(it.id()))
}
