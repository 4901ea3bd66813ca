//! Which levels of the fencing topology apply to a node. The levels are tried in order, and all devices of a level
//! have to succeed.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use regex::Regex;

/// Levels are numbered from 1 to this. Others are ignored.
const MAX_LEVEL: u32 = 9;

/// The device IDs of each level for `target`, by level number.
///
/// The levels that name the node take precedence. Without any, the first pattern or node attribute in the document that
/// matches the node selects the levels.
pub fn topology(cib: &Element, target: &str) -> BTreeMap<u32, Vec<String>> {
    let Some(section) = cib.at(&["configuration", "fencing-topology"]) else {
        return BTreeMap::new();
    };
    let levels: Vec<&Element> = section.children_named("fencing-level").collect();

    let selectors = || levels.iter().map(|level| Selector::of(level));
    let chosen = selectors()
        .find(|selector| selector.name == Some(target))
        .or_else(|| selectors().find(|selector| selector.matches_indirectly(cib, target)));
    let Some(chosen) = chosen else { return BTreeMap::new() };

    let mut devices_by_level = BTreeMap::new();
    for level in levels.iter().filter(|level| Selector::of(level) == chosen) {
        let index = level.attr("index").and_then(|index| index.parse().ok());
        let Some(index @ 1..=MAX_LEVEL) = index else { continue };
        let Some(devices) = level.attr("devices") else { continue };

        let ids = devices.split([',', ' ']).filter(|id| !id.is_empty());
        devices_by_level.insert(index, ids.map(str::to_string).collect());
    }
    devices_by_level
}

/// The attributes by which a level selects its targets.
#[derive(PartialEq, Eq)]
struct Selector<'a> {
    name: Option<&'a str>,
    pattern: Option<&'a str>,
    attribute: Option<&'a str>,
    value: Option<&'a str>,
}

impl<'a> Selector<'a> {
    fn of(level: &'a Element) -> Self {
        Selector {
            name: level.attr("target"),
            pattern: level.attr("target-pattern"),
            attribute: level.attr("target-attribute"),
            value: level.attr("target-value"),
        }
    }

    /// Whether this selects a node by a pattern or a node attribute, rather than by name.
    fn matches_indirectly(&self, cib: &Element, target: &str) -> bool {
        if self.name.is_some() {
            return false;
        }
        if let Some(pattern) = self.pattern {
            return Regex::new(pattern).is_ok_and(|regex| regex.is_match(target));
        }

        let Some(attribute) = self.attribute else { return false };
        let Some(value) = self.value else { return false };
        let Some(nodes) = cib.at(&["configuration", "nodes"]) else { return false };
        let node = nodes.children_named("node").find(|node| node.attr("uname") == Some(target));
        node.is_some_and(|node| value_of(node, attribute) == Some(value))
    }
}
