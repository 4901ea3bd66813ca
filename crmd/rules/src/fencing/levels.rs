//! Which fencing levels apply to a node.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use regex::Regex;

/// The devices of each level for `target`, by level: the levels that name it, or else those of the
/// first pattern or node attribute in the document that means it.
pub fn topology(cib: &Element, target: &str) -> BTreeMap<u32, Vec<String>> {
    let all: Vec<&Element> = cib
        .at(&["configuration", "fencing-topology"])
        .into_iter()
        .flat_map(|t| t.children_named("fencing-level"))
        .collect();
    let named = all.iter().find(|l| l.attr("target") == Some(target));
    let Some(chosen) = named.or_else(|| all.iter().find(|l| means(cib, l, target))) else {
        return BTreeMap::new();
    };
    let mut levels = BTreeMap::new();
    for level in all.iter().filter(|l| whom(l) == whom(chosen)) {
        let index = level.attr("index").and_then(|i| i.parse().ok());
        let (Some(index @ 1..=9), Some(devices)) = (index, level.attr("devices")) else { continue };
        let ids = devices.split([',', ' ']).filter(|d| !d.is_empty());
        levels.insert(index, ids.map(str::to_string).collect());
    }
    levels
}

/// The attributes by which a level selects its targets.
fn whom(level: &Element) -> [Option<&str>; 4] {
    ["target", "target-pattern", "target-attribute", "target-value"].map(|name| level.attr(name))
}

/// Whether a level selects this node by a pattern or an attribute.
fn means(cib: &Element, level: &Element, target: &str) -> bool {
    match whom(level) {
        [None, Some(pattern), ..] => Regex::new(pattern).is_ok_and(|r| r.is_match(target)),
        [None, None, Some(name), Some(value)] => {
            let node = cib.at(&["configuration", "nodes"]).and_then(|nodes| {
                nodes.children_named("node").find(|n| n.attr("uname") == Some(target))
            });
            node.is_some_and(|n| value_of(n, name) == Some(value))
        }
        _ => false,
    }
}
