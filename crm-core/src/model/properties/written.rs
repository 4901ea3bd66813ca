//! `crm_config` as it is written, for code that edits or lists it. [`Properties`](super::Properties) has the values
//! that count. `root` is a `cib` or a `configuration` element.

use std::collections::BTreeMap;

use super::{BOOTSTRAP, SECTION, SET, older_name, section};
use crate::cib::Element;
use crate::cib::attributes::{PairName, set_pair};

fn section_mut(root: &mut Element) -> &mut Element {
    let is_document = root.name() == "cib";
    let configuration = if is_document { root.child_or_insert("configuration") } else { root };
    configuration.child_or_insert(SECTION)
}

fn sets(root: &Element) -> impl Iterator<Item = &Element> {
    section(root).into_iter().flat_map(Element::children)
}

fn sets_mut(root: &mut Element) -> impl Iterator<Item = &mut Element> {
    let config = section(root).is_some().then(|| section_mut(root));
    config.into_iter().flat_map(Element::children_mut)
}

fn pair(pair: &Element) -> Option<(&str, &str)> {
    Some((pair.attr("name")?, pair.attr("value").unwrap_or_default()))
}

fn new_pair(set: &str, name: &str, value: &str) -> Element {
    let pair = Element::new("nvpair").with("id", format!("{set}-{name}"));
    pair.with("name", name).with("value", value)
}

/// The names and values in all sets, in document order, whether or not they count.
pub fn pairs(root: &Element) -> impl Iterator<Item = (&str, &str)> {
    sets(root).flat_map(Element::children).filter_map(pair)
}

/// The same with the element of each pair in place of its value.
pub fn elements(root: &Element) -> impl Iterator<Item = (&str, &Element)> {
    sets(root).flat_map(Element::children).filter_map(|pair| Some((pair.attr("name")?, pair)))
}

/// Whether an element is a set of properties.
pub fn is_set(element: &Element) -> bool {
    element.name() == SET
}

/// The name and value of the pair with this ID.
pub fn pair_with_id<'a>(root: &'a Element, id: &str) -> Option<(&'a str, &'a str)> {
    pair(section(root)?.find_id(id)?)
}

/// Keeps the selected names and values only.
pub fn retain(root: &mut Element, keeps: impl Fn(&str, &str) -> bool) {
    for set in sets_mut(root) {
        set.retain(|it| pair(it).is_none_or(|(name, value)| keeps(name, value)));
    }
}

/// Changes or deletes a property in the first set that has it. A new one goes into `cib-bootstrap-options`.
pub fn set(root: &mut Element, name: &str, value: Option<&str>) {
    let which = PairName { tag: SET, set: None, default_set: BOOTSTRAP, id: None, name };
    set_pair(section_mut(root), &which, value);
}

/// Changes or deletes a property in `cib-bootstrap-options`, which outranks all other sets.
pub fn set_first(root: &mut Element, name: &str, value: Option<&str>) {
    let which = PairName { tag: SET, set: Some(BOOTSTRAP), default_set: BOOTSTRAP, id: None, name };
    set_pair(section_mut(root), &which, value);
}

/// Writes a property that the cluster maintains into the set that comes first in the document, as Pacemaker does. An
/// existing value stays unless `replaces`.
pub fn maintain(root: &mut Element, name: &str, value: &str, replaces: bool) {
    let new = || Element::new(SET).with("id", BOOTSTRAP);
    let set = section_mut(root).find_child_or_push(|set| set.name() == SET, new);
    let new = new_pair(set.id().unwrap_or(BOOTSTRAP), name, value);
    let pair = set.find_child_or_push(|pair| pair.attr("name") == Some(name), || new);
    if replaces {
        pair.set_attr("value", value);
    }
}

/// The values in the set with this ID. Long-running commands record their progress in such a set.
pub fn values<'a>(root: &'a Element, id: &str) -> Option<BTreeMap<&'a str, &'a str>> {
    let set = sets(root).find(|set| set.id() == Some(id))?;
    Some(set.children().filter_map(pair).collect())
}

/// Replaces the set with this ID; without values, removes it.
pub fn replace_set(root: &mut Element, id: &str, values: &[(&str, &str)]) {
    let config = section_mut(root);
    config.retain(|set| set.id() != Some(id));
    if !values.is_empty() {
        let pairs = values.iter().filter(|(_, value)| !value.is_empty());
        let pairs = pairs.map(|(name, value)| new_pair(id, name, value));
        config.push(pairs.fold(Element::new(SET).with("id", id), Element::with_child));
    }
}

/// A set without IDs that has one property, as the configuration language parses it.
pub fn statement(name: &str, value: &str) -> Element {
    Element::new(SET).with_child(Element::new("nvpair").with("name", name).with("value", value))
}

/// Gives properties the names that every release of Pacemaker knows. Where both names are set, the newer one was in
/// force.
pub fn use_older_names(root: &mut Element) {
    let taken: Vec<&str> = pairs(root).filter_map(|(name, _)| older_name(name)).collect();
    retain(root, |name, _| !taken.contains(&name));
    for pair in sets_mut(root).flat_map(Element::children_mut) {
        if let Some(older) = pair.attr("name").and_then(older_name) {
            pair.set_attr("name", older);
        }
    }
}
