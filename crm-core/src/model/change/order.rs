//! The order in which the primitives of a configuration start. They stop in the reverse order.

use std::collections::{BTreeMap, BTreeSet};

use super::tree::{Resources, primitives};
use crate::cib::Element;

/// Pairs of what starts first and what then, as far as they lead to or from `some`. Beside primitives they have
/// junctions, so that two sets need no pair for each combination of their members.
pub(super) fn around(
    configuration: &Element,
    all: &Resources<'_>,
    some: &BTreeSet<&str>,
) -> Vec<(String, String)> {
    let pairs = pairs(configuration, all);
    let mut kept = BTreeSet::new();
    for (from, to) in [(0, 1), (1, 0)] {
        let mut next: BTreeMap<&str, Vec<&[String; 2]>> = BTreeMap::new();
        pairs.iter().for_each(|pair| next.entry(&pair[from]).or_default().push(pair));
        let mut open = Vec::from_iter(some.iter().copied());
        while let Some(id) = open.pop() {
            for pair in next.remove(id).into_iter().flatten() {
                open.push(&pair[to]);
                kept.insert(pair);
            }
        }
    }
    kept.into_iter().map(|pair| pair.clone().into()).collect()
}

/// All pairs of what starts first and what then. The names of junctions begin with `#`.
pub(super) fn pairs(configuration: &Element, all: &Resources<'_>) -> Vec<[String; 2]> {
    let section = |name| configuration.child(name).into_iter().flat_map(Element::children);
    let mut pairs = Vec::new();
    for group in all.values().filter(|it| it.name() == "group") {
        pairs.extend(
            primitives(group)
                .zip(primitives(group).skip(1))
                .map(|(first, then)| [first.into(), then.into()]),
        );
    }
    let named = |id: &str| -> Vec<&str> {
        let resources: Vec<&&Element> = match all.get(id) {
            Some(it) if it.name() == "template" => {
                all.values().filter(|it| it.attr("template") == Some(id)).collect()
            }
            Some(it) => vec![it],
            None => section("tags")
                .filter(|tag| tag.id() == Some(id))
                .flat_map(Element::children)
                .filter_map(|it| all.get(it.id()?))
                .collect(),
        };
        resources.into_iter().flat_map(|it| primitives(it)).collect()
    };
    let orders = section("constraints")
        .filter(|it| it.name() == "rsc_order" && it.attr("kind") != Some("Serialize"));
    for steps in orders.map(steps) {
        for (one, other) in steps.iter().zip(steps.iter().skip(1)) {
            let (first, then) = match (one.stops, other.stops) {
                (false, false) => (one, other),
                (true, true) => (other, one),
                _ => continue,
            };
            let junction = format!("#{}", pairs.len());
            pairs.extend(
                first.ids.iter().flat_map(|id| named(id)).map(|id| [id.into(), junction.clone()]),
            );
            pairs.extend(
                then.ids.iter().flat_map(|id| named(id)).map(|id| [junction.clone(), id.into()]),
            );
        }
    }
    pairs
}

/// Resources that an order constraint lets act at the same time.
struct Step<'a> {
    ids: Vec<&'a str>,
    stops: bool,
}

fn steps(order: &Element) -> Vec<Step<'_>> {
    let step = |ids, action| Step { ids, stops: matches!(action, Some("stop" | "demote")) };
    if let Some((first, then)) = order.attr("first").zip(order.attr("then")) {
        let action = order.attr("first-action");
        return vec![
            step(vec![first], action),
            step(vec![then], order.attr("then-action").or(action)),
        ];
    }
    let mut all = Vec::new();
    for set in order.children_named("resource_set") {
        let ids = set.children().filter_map(Element::id);
        match set.attr("sequential").and_then(crate::scalar::parse_bool) {
            Some(false) => all.push(step(ids.collect(), set.attr("action"))),
            _ => all.extend(ids.map(|id| step(vec![id], set.attr("action")))),
        }
    }
    all
}
