//! Private attributes, and the markers of deleted ones.
//!
//! They are stored in the replica with a node's other transient attributes, and share their lifetime. Readers of the
//! CIB, including the scheduler, get the document without them ([`published`]).

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::cib::attributes::node_id;

const TRANSIENT: &str = "transient_attributes";
const UNWRITTEN: &str = "unwritten";

/// The document as clients and the scheduler see it.
pub fn published(cib: &Element) -> Element {
    let mut cib = cib.clone();
    for section in [crate::controller::status::TICKET_CHANGES, crate::controller::facts::SECTION] {
        if cib.at(&["status", section]).is_some() {
            cib.child_or_insert("status").retain(|c| c.name() != section);
        }
    }
    let has = |state: &Element| state.at(&[TRANSIENT, UNWRITTEN]).is_some();
    while let Some(transient) = cib
        .child_mut("status")
        .and_then(|status| status.find_child_mut(has))
        .and_then(|state| state.child_mut(TRANSIENT))
    {
        transient.retain(|c| c.name() != UNWRITTEN);
    }
    cib
}

fn states(cib: &Element) -> impl Iterator<Item = &Element> {
    cib.child("status").into_iter().flat_map(|status| status.children_named("node_state"))
}

fn records(state: &Element) -> impl Iterator<Item = &Element> {
    state.at(&[TRANSIENT, UNWRITTEN]).into_iter().flat_map(Element::children)
}

/// Names and values of the attributes in the sets below `owner`; of two, the first counts.
pub fn pairs(owner: &Element) -> BTreeMap<&str, &str> {
    pairs_in(owner.children_named("instance_attributes"))
}

/// The sets of a node's transient attributes, capacities included.
fn sets(state: &Element) -> impl Iterator<Item = &Element> {
    let all = state.child(TRANSIENT).into_iter().flat_map(Element::children);
    all.filter(|set| matches!(set.name(), "instance_attributes" | "utilization"))
}

fn pairs_in<'a>(sets: impl Iterator<Item = &'a Element>) -> BTreeMap<&'a str, &'a str> {
    let pairs = sets.flat_map(Element::children);
    let named = pairs.filter_map(|p| Some((p.attr("name")?, p.attr("value").unwrap_or_default())));
    let mut found = BTreeMap::new();
    named.for_each(|(name, value)| _ = found.entry(name).or_insert(value));
    found
}

/// All transient attributes of a node, private ones too; the value of a deleted one is empty.
pub fn known(state: &Element) -> BTreeMap<&str, &str> {
    let mut known: BTreeMap<&str, &str> = records(state)
        .filter_map(|r| Some((r.attr("name")?, r.attr("value").unwrap_or_default())))
        .collect();
    known.extend(pairs_in(sets(state)));
    known
}

/// The value that one of them has, as in [`known`].
pub fn value<'a>(state: &'a Element, name: &str) -> Option<&'a str> {
    let is = |pair: &&Element| pair.attr("name") == Some(name);
    let found =
        sets(state).flat_map(Element::children).find(is).or_else(|| records(state).find(is));
    found.map(|pair| pair.attr("value").unwrap_or_default())
}

/// Whether any node has or had this transient attribute.
pub fn is_known(cib: &Element, name: &str) -> bool {
    states(cib).any(|state| value(state, name).is_some())
}

/// Whether this attribute was private when it was first set: that holds for every node.
pub fn is_private(cib: &Element, name: &str) -> bool {
    let mut records = states(cib).flat_map(records);
    records.any(|r| r.attr("name") == Some(name) && r.attr("private").is_some())
}

/// Records the value of a private attribute or, without a value, that the attribute has existed.
///
/// Returns false, and changes nothing, if the node is not known.
pub fn set(cib: &mut Element, node: &str, name: &str, private: bool, value: Option<&str>) -> bool {
    let id = node_id(cib, node);
    let is = |s: &Element| s.name() == "node_state" && s.id() == id.as_deref();
    let state = cib.child_mut("status").and_then(|status| status.find_child_mut(is));
    let (Some(id), Some(state)) = (&id, state) else { return false };
    let transient = state.child_or_insert(TRANSIENT);
    transient.set_attr("id", id);
    let records = transient.child_or_insert(UNWRITTEN);
    records.retain(|record| record.attr("name") != Some(name));
    let mut record = Element::new("attribute").with("name", name);
    if private {
        record.set_attr("private", "true");
    }
    if let Some(value) = value {
        record.set_attr("value", value);
    }
    records.push(record);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;

    #[test]
    fn private_values_are_known_and_not_published() {
        let plain = parse(
            "<cib><configuration><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>\
             </configuration><status><node_state id='1'><transient_attributes id='1'/></node_state>\
             <node_state id='2'><transient_attributes id='2'/></node_state></status></cib>",
        )
        .unwrap();
        let mut cib = plain.clone();
        assert!(set(&mut cib, "n1", "key", true, Some("secret")));
        assert!(set(&mut cib, "n2", "gone", false, None));
        assert!(!set(&mut cib, "n3", "key", true, Some("secret")));
        let known: Vec<_> = states(&cib).map(known).collect();
        assert_eq!(known, [[("key", "secret")].into(), [("gone", "")].into()]);
        let value = |name| states(&cib).map(|state| value(state, name)).collect::<Vec<_>>();
        assert_eq!(value("key"), [Some("secret"), None]);
        assert_eq!(value("gone"), [None, Some("")]);
        assert!(is_private(&cib, "key") && !is_private(&cib, "gone") && is_known(&cib, "gone"));
        assert_eq!(published(&cib), plain);
    }
}
