//! Permanent and transient node attributes: where they are in the document, and how they are changed.

use std::collections::{BTreeMap, BTreeSet};

use super::status::remote_state;
use crate::cib::attributes::{PairName, set_pair, value_in};
use crate::cib::{Element, remote};

/// The two kinds of sets that a node has.
const INSTANCE: &str = "instance_attributes";
const UTILIZATION: &str = "utilization";

/// One change of one attribute of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AttributeChange<'a> {
    /// The node's name or id.
    pub node: &'a str,
    /// The attribute.
    pub name: &'a str,
    /// The new value; none (and no `delta`): delete.
    pub value: Option<&'a str>,
    /// Add this to an integer instead.
    pub delta: Option<i64>,
    /// Transient attributes end with the node's membership.
    pub transient: bool,
    /// Which set; empty for the default one.
    pub set: &'a str,
}

/// The node attributes on which the scheduler's decisions for one configuration depend.
#[derive(Debug)]
pub struct Decisive<'a>(BTreeSet<&'a str>);

impl<'a> Decisive<'a> {
    /// Finds those that the rules and colocations of a `cib` element read.
    pub fn of(cib: &'a Element) -> Decisive<'a> {
        let elements = cib.child("configuration").into_iter().flat_map(Element::descendants);
        let named = elements.filter_map(|element| match element.name() {
            "expression" => element.attr("attribute"),
            "rule" => element.attr("score-attribute"),
            "rsc_colocation" => element.attr("node-attribute"),
            _ => None,
        });
        let built_in =
            ["standby", "maintenance", "terminate", "resource-discovery-enabled", "site-name"];
        Decisive(named.chain(built_in).collect())
    }

    /// Whether a new value of this attribute can make a plan wrong.
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains(name) || name.starts_with("#health") || promoted_resource(name).is_some()
    }
}

/// The resource whose promotion score an attribute is.
pub fn promoted_resource(attribute: &str) -> Option<&str> {
    attribute.strip_prefix("master-")
}

/// Makes a change in a `cib` element.
///
/// Permanent attributes are `configuration/nodes/node/instance_attributes`, transient ones
/// `status/node_state/transient_attributes/instance_attributes`, with the ids that Pacemaker's
/// tools give them. Returns false, and changes nothing, if the node is not known. A member of a new
/// cluster has a state before it is in the configuration: its transient attributes can be set.
pub fn set_attribute(cib: &mut Element, change: &AttributeChange<'_>) -> bool {
    set_in(cib, change, INSTANCE)
}

/// As [`set_attribute`], for a capacity of the node. A transient attribute that is there stays of the kind that it is.
pub fn set_utilization(cib: &mut Element, change: &AttributeChange<'_>) -> bool {
    set_in(cib, change, UTILIZATION)
}

fn set_in(cib: &mut Element, change: &AttributeChange<'_>, wanted: &'static str) -> bool {
    let known = cib.child("status").filter(|_| change.transient);
    let node_id = node_id(cib, change.node).or_else(|| id_among(known?, change.node));
    let Some(node_id) = node_id else { return false };
    // A remote node gets an entry in `nodes` with its first permanent attribute.
    if !change.transient && entry_id(cib, change.node).is_none() {
        if change.value.is_none() && change.delta.is_none() {
            return true;
        }
        remote::add_entry(cib.child_or_insert("configuration"), &node_id);
    }
    let owner = if change.transient {
        cib.child_or_insert("status")
            .find_child_mut(|s| s.name() == "node_state" && s.id() == Some(&node_id))
            .map(|state| {
                let transient = state.child_or_insert("transient_attributes");
                transient.set_attr("id", &node_id);
                transient
            })
    } else {
        cib.at_mut(&["configuration", "nodes"])
            .and_then(|n| n.find_child_mut(|c| c.id() == Some(&node_id)))
    };
    let Some(owner) = owner else { return false };
    let kind = if change.transient { "status" } else { "nodes" };
    let other = if wanted == INSTANCE { UTILIZATION } else { INSTANCE };
    let is_other = change.transient && value_in(owner, other, change.name).is_some();
    let tag = if is_other { other } else { wanted };
    let default_set =
        format!("{kind}-{node_id}{}", if tag == UTILIZATION { "-utilization" } else { "" });
    let value = match change.delta {
        None => change.value.map(str::to_string),
        Some(delta) => Some(increased(value_in(owner, tag, change.name), delta)),
    };
    let pair = PairName {
        tag,
        set: Some(change.set).filter(|s| !s.is_empty()),
        default_set: &default_set,
        id: None,
        name: change.name,
    };
    set_pair(owner, &pair, value.as_deref());
    true
}

/// The permanent attributes in a `<node>` entry. Of two with one name, the first counts.
pub fn permanent(entry: &Element) -> BTreeMap<&str, &str> {
    let pairs = entry.children_named(INSTANCE).flat_map(Element::children).rev();
    pairs.filter_map(|p| Some((p.attr("name")?, p.attr("value").unwrap_or_default()))).collect()
}

/// The id of a node by its name (an id is accepted too). The id of a remote or guest node is its name.
pub fn node_id(cib: &Element, name: &str) -> Option<String> {
    entry_id(cib, name).or_else(|| remote_state::is_node(cib, name).then(|| name.to_string()))
}

fn entry_id(cib: &Element, name: &str) -> Option<String> {
    id_among(cib.at(&["configuration", "nodes"])?, name)
}

fn id_among(nodes: &Element, name: &str) -> Option<String> {
    let found = nodes.children().find(|n| n.attr("uname") == Some(name) || n.id() == Some(name));
    found.and_then(Element::id).map(str::to_string)
}

/// `old` plus `delta`; INFINITY stays, what is no number counts as 0, as in attrd.
fn increased(old: Option<&str>, delta: i64) -> String {
    match old {
        Some(infinite @ ("INFINITY" | "+INFINITY")) => infinite.to_string(),
        old => {
            let old = old.and_then(|v| v.parse::<i64>().ok()).unwrap_or(0);
            old.saturating_add(delta).to_string()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    #[test]
    fn attributes_that_constraints_read_are_decisive() {
        let cib = parse(
            "<cib><configuration><constraints><rsc_colocation node-attribute='rack'/><rsc_location>\
             <rule score-attribute='weight'><expression attribute='pingd'/></rule></rsc_location>\
             </constraints></configuration></cib>",
        );
        let cib = cib.unwrap();
        let decisive = Decisive::of(&cib);
        assert!(["rack", "weight", "pingd"].iter().all(|name| decisive.contains(name)));
        assert!(!decisive.contains("mood"));
    }

    fn cib() -> Element {
        parse(
            "<cib><configuration><nodes><node id='1' uname='n1'/></nodes></configuration>\
             <status><node_state id='1' uname='n1'/></status></cib>",
        )
        .unwrap()
    }

    fn value<'a>(cib: &'a Element, id: &str) -> Option<&'a str> {
        cib.find_id(id)?.attr("value")
    }

    #[test]
    fn permanent_and_transient_attributes_get_pacemakers_ids() {
        let mut c = cib();
        let standby = AttributeChange {
            node: "n1",
            name: "standby",
            value: Some("on"),
            ..AttributeChange::default()
        };
        assert!(set_attribute(&mut c, &standby));
        let count =
            AttributeChange { name: "fail-count-a#monitor_10", transient: true, ..standby.clone() };
        assert!(set_attribute(&mut c, &count));
        assert_eq!(value(&c, "nodes-1-standby"), Some("on"));
        assert_eq!(value(&c, "status-1-fail-count-a.monitor_10"), Some("on"));
        assert!(set_attribute(&mut c, &AttributeChange { value: None, ..standby }));
        assert!(c.find_id("nodes-1-standby").is_none());
    }

    #[test]
    fn a_delta_counts_from_zero_and_infinity_stays() {
        let mut c = cib();
        let plus = AttributeChange {
            node: "1",
            name: "f",
            delta: Some(2),
            transient: true,
            ..AttributeChange::default()
        };
        assert!(set_attribute(&mut c, &plus) && set_attribute(&mut c, &plus));
        assert_eq!(value(&c, "status-1-f"), Some("4"));
        let infinite = AttributeChange { value: Some("INFINITY"), delta: None, ..plus.clone() };
        assert!(set_attribute(&mut c, &infinite) && set_attribute(&mut c, &plus));
        assert_eq!(value(&c, "status-1-f"), Some("INFINITY"));
    }

    #[test]
    fn a_member_that_is_not_configured_yet_has_transient_attributes_only() {
        let mut c = parse("<cib><status><node_state id='2' uname='n2'/></status></cib>").unwrap();
        let change = AttributeChange {
            node: "n2",
            name: "a",
            value: Some("1"),
            transient: true,
            ..AttributeChange::default()
        };
        assert!(set_attribute(&mut c, &change));
        assert_eq!(value(&c, "status-2-a"), Some("1"));
        let before = c.clone();
        assert!(!set_attribute(&mut c, &AttributeChange { transient: false, ..change }));
        assert_eq!(c, before);
    }

    #[test]
    fn an_unknown_node_changes_nothing() {
        let mut c = cib();
        let before = c.clone();
        let change = AttributeChange { node: "n9", name: "a", ..AttributeChange::default() };
        assert!(!set_attribute(&mut c, &change));
        assert_eq!(c, before);
    }
}
