//! The transient attributes of a node, which end with its membership.
//!
//! Private attributes, and the markers of deleted ones, are stored with the others and share their lifetime. Readers of
//! the CIB, including the scheduler, get the document without them ([`published`](super::published)).

use std::collections::BTreeMap;

use super::StatusMut;
use super::nodes::{NodeState, NodeStateMut, node_state, node_states};
use crate::cib::Element;
use crate::cib::attributes::value_of;
use crate::model::attributes::{AttributeChange, node_id, set_attribute, set_utilization};

pub(super) const TAG: &str = "transient_attributes";
const UNWRITTEN: &str = "unwritten";

fn pair(element: &Element) -> Option<(&str, &str)> {
    Some((element.attr("name")?, element.attr("value").unwrap_or_default()))
}

/// All transient attributes of one node, as they are saved and sent to other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttributeSets(pub(super) Element);

impl AttributeSets {
    /// Their XML form.
    pub fn xml(&self) -> &Element {
        &self.0
    }

    /// Removes the attributes with these names.
    #[must_use]
    pub fn without(mut self, is_dropped: impl Fn(&str) -> bool) -> AttributeSets {
        for set in self.0.children_mut() {
            set.retain(|pair| !pair.attr("name").is_some_and(&is_dropped));
        }
        self
    }
}

impl<'a> NodeState<'a> {
    /// The element that contains the attribute sets, for readers that evaluate or address sets.
    pub fn attribute_owner(self) -> Option<&'a Element> {
        self.0.child(TAG)
    }

    /// A copy of all transient attributes.
    pub fn attribute_sets(self) -> Option<AttributeSets> {
        self.attribute_owner().cloned().map(AttributeSets)
    }

    /// The XML form of the state without any transient attributes.
    pub fn without_attributes(self) -> Element {
        let mut copy = self.0.clone();
        NodeStateMut(&mut copy).erase_attributes();
        copy
    }

    /// The value of a public attribute.
    pub fn attribute(self, name: &str) -> Option<&'a str> {
        value_of(self.attribute_owner()?, name)
    }

    /// The names and values of the public attributes, in document order.
    pub fn attributes(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.pairs(&["instance_attributes"])
    }

    /// The same for transient capacities.
    pub fn utilization(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.pairs(&["utilization"])
    }

    fn pairs(self, tags: &'static [&str]) -> impl Iterator<Item = (&'a str, &'a str)> {
        let sets = self.attribute_owner().into_iter().flat_map(Element::children);
        sets.filter(|set| tags.contains(&set.name())).flat_map(Element::children).filter_map(pair)
    }

    /// The public attributes and capacities, then the private and deleted attributes.
    fn all_pairs(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.pairs(&["instance_attributes", "utilization"]).chain(self.pairs(&[UNWRITTEN]))
    }

    /// All transient attributes and capacities, private ones too. The value of a deleted one is empty.
    pub fn known_attributes(self) -> BTreeMap<&'a str, &'a str> {
        let mut known = BTreeMap::new();
        self.all_pairs().for_each(|(name, value)| _ = known.entry(name).or_insert(value));
        known
    }

    /// One of the [`NodeState::known_attributes`].
    pub fn known_attribute(self, name: &str) -> Option<&'a str> {
        self.all_pairs().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    fn unwritten(self) -> Option<&'a Element> {
        self.attribute_owner()?.child(UNWRITTEN)
    }
}

/// Whether any node has or had this attribute.
pub fn is_known(cib: &Element, name: &str) -> bool {
    node_states(cib).any(|state| state.known_attribute(name).is_some())
}

/// Whether this attribute was private when it was first set. That holds for every node.
pub fn is_private(cib: &Element, name: &str) -> bool {
    let mut records = node_states(cib).filter_map(NodeState::unwritten).flat_map(Element::children);
    records.any(|record| record.attr("name") == Some(name) && record.attr("private").is_some())
}

/// True only if a change gives another value to an attribute that exists.
pub fn is_replaced_by(cib: &Element, change: &AttributeChange<'_>) -> bool {
    let old = || node_state(cib, &node_id(cib, change.node)?)?.attribute(change.name);
    change.delta.is_none()
        && change.set.is_empty()
        && old().is_some_and(|old| Some(old) != change.value)
}

impl NodeStateMut<'_> {
    /// Erases all transient attributes.
    pub fn erase_attributes(&mut self) {
        self.0.retain(|part| part.name() != TAG);
    }

    /// Replaces all transient attributes.
    pub fn set_attributes(&mut self, attributes: AttributeSets) {
        self.erase_attributes();
        self.0.push(attributes.0);
    }

    /// Erases the selected attributes.
    pub(super) fn erase_selected_attributes(&mut self, is_selected: impl Fn(&str) -> bool) {
        for set in self.0.child_mut(TAG).into_iter().flat_map(Element::children_mut) {
            set.retain(|pair| !pair.attr("name").is_some_and(&is_selected));
        }
    }
}

/// The methods that name a node by its name or ID return false, and change nothing, if that node is not known.
impl StatusMut<'_> {
    /// Sets or deletes a transient attribute.
    pub fn set_transient(&mut self, node: &str, name: &str, value: Option<&str>) -> bool {
        self.change_transient(&AttributeChange { node, name, value, ..Default::default() })
    }

    /// Changes a transient attribute, whatever the lifetime in `change` is.
    pub fn change_transient(&mut self, change: &AttributeChange<'_>) -> bool {
        set_attribute(self.cib, &AttributeChange { transient: true, ..change.clone() })
    }

    /// The same for a capacity.
    pub fn change_utilization(&mut self, change: &AttributeChange<'_>) -> bool {
        set_utilization(self.cib, &AttributeChange { transient: true, ..change.clone() })
    }

    /// Sets or deletes a private attribute.
    pub fn set_private(&mut self, node: &str, name: &str, value: Option<&str>) -> bool {
        let record = Element::new("attribute").with("name", name).with("private", "true");
        self.put_unwritten(node, value.into_iter().fold(record, |r, value| r.with("value", value)))
    }

    /// Records that a public attribute has existed.
    pub fn mark_deleted(&mut self, node: &str, name: &str) -> bool {
        self.put_unwritten(node, Element::new("attribute").with("name", name))
    }

    fn put_unwritten(&mut self, node: &str, record: Element) -> bool {
        let Some(id) = node_id(self.cib, node) else { return false };
        let Some(state) = self.existing_node(&id) else { return false };
        let owner = state.0.child_or_insert(TAG);
        owner.set_attr("id", &id);
        let records = owner.child_or_insert(UNWRITTEN);
        records.retain(|other| other.attr("name") != record.attr("name"));
        records.push(record);
        true
    }

    pub(super) fn erase_private_attributes(&mut self) {
        self.change_nodes(
            |state| state.unwritten().is_some(),
            |state| state.0.child_or_insert(TAG).retain(|set| set.name() != UNWRITTEN),
        );
    }
}
