//! The order in which the primitives of a configuration start. They stop in the reverse order.
//!
//! The order is a directed graph. Its vertices are primitives and *junctions*. A junction stands between two sets of
//! primitives, so that they need no edge for each combination of their members.
//!
//! A removed resource loses its group and its constraints, but still has to stop in order. A removal therefore keeps
//! the part of the old graph [`around`] the removed primitives. For example, the constraint "group (a, b), then c"
//! gives the edges a → #1, b → #1 and #1 → c, in addition to the group's own a → b.

use std::collections::{BTreeMap, BTreeSet};

use super::tree::{Resources, primitives, section};
use crate::cib::Element;
use crate::scalar::parse_bool;

/// The name of a junction is this character and a number.
pub(super) const JUNCTION_PREFIX: char = '#';

/// `first` starts before `then`. Each is the ID of a primitive or the name of a junction.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge {
    pub first: String,
    pub then: String,
}

impl Edge {
    pub(super) fn new(first: &str, then: &str) -> Edge {
        Edge { first: first.into(), then: then.into() }
    }
}

#[derive(Clone, Copy)]
enum Direction {
    /// Towards what starts later.
    Forward,
    /// Towards what starts earlier.
    Backward,
}

/// The edges on all paths that lead to or from the primitives `ids`, as sorted `(first, then)` pairs.
pub(super) fn around(
    configuration: &Element,
    resources: &Resources<'_>,
    ids: &BTreeSet<&str>,
) -> Vec<(String, String)> {
    let edges = edges(configuration, resources);

    let mut connected = reachable(&edges, ids, Direction::Forward);
    connected.extend(reachable(&edges, ids, Direction::Backward));
    connected.into_iter().map(|edge| (edge.first.clone(), edge.then.clone())).collect()
}

/// The edges that can be reached from the vertices `origins` in one direction.
fn reachable<'a>(
    edges: &'a [Edge],
    origins: &BTreeSet<&str>,
    direction: Direction,
) -> BTreeSet<&'a Edge> {
    // For each vertex that has not been visited: the edges that leave it, each with the vertex at its other end.
    let mut unvisited: BTreeMap<&str, Vec<(&Edge, &str)>> = BTreeMap::new();
    for edge in edges {
        let (from, to) = match direction {
            Direction::Forward => (&edge.first, &edge.then),
            Direction::Backward => (&edge.then, &edge.first),
        };
        unvisited.entry(from).or_default().push((edge, to));
    }

    let mut reached = BTreeSet::new();
    let mut to_visit: Vec<&str> = origins.iter().copied().collect();
    while let Some(vertex) = to_visit.pop() {
        let Some(outgoing) = unvisited.remove(vertex) else { continue };
        for (edge, neighbour) in outgoing {
            reached.insert(edge);
            to_visit.push(neighbour);
        }
    }
    reached
}

/// All edges that the groups and order constraints of a configuration define.
pub(super) fn edges(configuration: &Element, resources: &Resources<'_>) -> Vec<Edge> {
    let mut edges = Vec::new();

    for group in resources.values().filter(|resource| resource.name() == "group") {
        let members: Vec<&str> = primitives(group).collect();
        edges.extend(members.windows(2).map(|pair| Edge::new(pair[0], pair[1])));
    }

    for constraint in section(configuration, "constraints") {
        // `Serialize` only keeps actions from overlapping, and does not define which comes first.
        if constraint.name() != "rsc_order" || constraint.attr("kind") == Some("Serialize") {
            continue;
        }

        for adjacent in steps(constraint).windows(2) {
            let Some((first, then)) = in_start_order(&adjacent[0], &adjacent[1]) else { continue };

            // The name is unique, because the list has grown with every junction that is in it.
            let junction = format!("{JUNCTION_PREFIX}{}", edges.len());
            for primitive in first.primitives(configuration, resources) {
                edges.push(Edge::new(primitive, &junction));
            }
            for primitive in then.primitives(configuration, resources) {
                edges.push(Edge::new(&junction, primitive));
            }
        }
    }
    edges
}

/// Resources that an order constraint lets act at the same time.
struct Step<'a> {
    /// IDs of resources, templates or tags.
    ids: Vec<&'a str>,
    /// The action is a stop or a demotion.
    stops: bool,
}

impl<'a> Step<'a> {
    fn new(ids: Vec<&'a str>, action: Option<&str>) -> Step<'a> {
        Step { ids, stops: matches!(action, Some("stop" | "demote")) }
    }

    /// The primitives that the step's IDs stand for.
    fn primitives<'r>(&self, configuration: &Element, resources: &Resources<'r>) -> Vec<&'r str> {
        let named = self.ids.iter().flat_map(|id| resources_named(id, configuration, resources));
        named.flat_map(primitives).collect()
    }
}

/// The steps of an order constraint, in the order in which it lists them.
fn steps(constraint: &Element) -> Vec<Step<'_>> {
    if let (Some(first), Some(then)) = (constraint.attr("first"), constraint.attr("then")) {
        let first_action = constraint.attr("first-action");
        let then_action = constraint.attr("then-action").or(first_action);
        return vec![Step::new(vec![first], first_action), Step::new(vec![then], then_action)];
    }

    let mut steps = Vec::new();
    for set in constraint.children_named("resource_set") {
        let ids = set.children().filter_map(Element::id);
        let action = set.attr("action");
        let is_sequential = set.attr("sequential").and_then(parse_bool).unwrap_or(true);

        if is_sequential {
            steps.extend(ids.map(|id| Step::new(vec![id], action)));
        } else {
            steps.push(Step::new(ids.collect(), action));
        }
    }
    steps
}

/// Puts two adjacent steps of a constraint in start order, which is the reverse of an order of stops. Returns `None` if
/// one step starts and the other stops.
fn in_start_order<'s, 'a>(
    earlier: &'s Step<'a>,
    later: &'s Step<'a>,
) -> Option<(&'s Step<'a>, &'s Step<'a>)> {
    match (earlier.stops, later.stops) {
        (false, false) => Some((earlier, later)),
        (true, true) => Some((later, earlier)),
        _ => None,
    }
}

/// The resources that an ID in a constraint stands for: the users of a template, one resource, or the members of a tag.
fn resources_named<'a>(
    id: &str,
    configuration: &Element,
    resources: &Resources<'a>,
) -> Vec<&'a Element> {
    match resources.get(id).copied() {
        Some(template) if template.name() == "template" => resources
            .values()
            .copied()
            .filter(|resource| resource.attr("template") == Some(id))
            .collect(),
        Some(resource) => vec![resource],
        None => section(configuration, "tags")
            .filter(|tag| tag.id() == Some(id))
            .flat_map(Element::children)
            .filter_map(|member| resources.get(member.id()?).copied())
            .collect(),
    }
}
