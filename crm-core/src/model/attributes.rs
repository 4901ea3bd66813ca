//! Permanent and transient node attributes: where they are in the document, and how they are changed.

use std::collections::{BTreeMap, BTreeSet};

use super::status::{failures, remote_state};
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

/// The attributes that the scheduler reads by name, whatever the configuration.
const READ_BY_NAME: [&str; 7] = [
    "maintenance",
    "probe_complete",
    "resource-discovery-enabled",
    "shutdown",
    "site-name",
    "standby",
    "terminate",
];

/// The node attributes on which the scheduler's decisions for one configuration may depend.
///
/// The scheduler reads an attribute only if a rule or colocation names it, if it is a promotion score or records a failure,
/// if it begins with `#`, or if it is in [`READ_BY_NAME`]. A test looks for other names in the scheduler's source.
#[derive(Debug)]
pub struct Decisive<'a> {
    names: BTreeSet<&'a str>,
    /// The text before the first `%` of names into which `rsc-pattern` inserts parts of a resource's name.
    prefixes: BTreeSet<&'a str>,
}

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
        let names: BTreeSet<&str> = named.chain(READ_BY_NAME).collect();
        let prefixes = names.iter().filter_map(|name| Some(name.split_once('%')?.0));
        Decisive { prefixes: prefixes.chain(["#"]).collect(), names }
    }

    /// Whether a new value of this attribute can make a plan wrong.
    pub fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
            || self.prefixes.iter().any(|prefix| name.starts_with(prefix))
            || resource_of(name).is_some()
    }
}

/// The resource whose promotion score or failures an attribute records.
pub fn resource_of(attribute: &str) -> Option<&str> {
    attribute.strip_prefix("master-").or_else(|| Some(failures::Name::parse(attribute)?.resource))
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
             <rule score-attribute='weight'><expression attribute='pingd'/>\
             <expression attribute='runs-%1'/></rule></rsc_location>\
             </constraints></configuration></cib>",
        );
        let cib = cib.unwrap();
        let decisive = Decisive::of(&cib);
        for name in ["rack", "weight", "pingd", "runs-web", "fail-count-a#start_0", "#digests-all"]
        {
            assert!(decisive.contains(name), "{name}");
        }
        assert!(!decisive.contains("mood"));
    }

    /// The names in `NODE.attr("NAME")` and `attributes.get("NAME")`, in all files below a directory.
    fn names_read_in(path: &std::path::Path, names: &mut BTreeSet<String>) {
        if path.is_dir() {
            let entries = std::fs::read_dir(path).unwrap();
            return entries.for_each(|entry| names_read_in(&entry.unwrap().path(), names));
        }
        let text = std::fs::read_to_string(path).unwrap();
        let nodes = ["[node]", "[n]", " n", " node", " guest", " state"];
        let calls = nodes.map(|node| format!("{node}.attr(\""));
        for call in calls.iter().map(String::as_str).chain(["attributes.get(\""]) {
            let arguments = text.split(call).skip(1).filter_map(|rest| rest.split_once('"'));
            names.extend(arguments.map(|(name, _)| name.to_string()));
        }
    }

    #[test]
    fn attributes_that_the_scheduler_reads_by_name_are_decisive() {
        let mut names = BTreeSet::new();
        names_read_in(concat!(env!("CARGO_MANIFEST_DIR"), "/src/scheduler").as_ref(), &mut names);
        names.retain(|name| !name.starts_with('#'));
        assert_eq!(Vec::from_iter(names), READ_BY_NAME);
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
