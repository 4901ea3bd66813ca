//! Resources that wait for each other's start. The scheduler plans them all, and none ever starts.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::scalar::step::Step;
use petgraph::algo::tarjan_scc;
use petgraph::graph::{DiGraph, NodeIndex};

use super::{Finding, Rule, finding};
use crate::Kind;
use crate::configuration::Configuration;

/// The cycles among the orders and groups of a configuration.
pub fn check(configuration: &Configuration) -> Vec<Finding> {
    let objects = configuration.objects();
    let (mut graph, mut vertices) = (DiGraph::<&str, &str>::new(), BTreeMap::new());
    for object in &objects {
        let chains = match object.kind {
            Kind::Order => chains(object.element),
            Kind::Group => vec![members(object.element)],
            _ => continue,
        };
        for pair in chains.iter().flat_map(|chain| chain.windows(2)) {
            let [first, then] = [pair[0], pair[1]]
                .map(|id| *vertices.entry(id).or_insert_with(|| graph.add_node(id)));
            graph.add_edge(first, then, object.id);
        }
    }
    let report = |cycle: Vec<NodeIndex>| {
        let names: BTreeSet<&str> = cycle.iter().map(|vertex| graph[*vertex]).collect();
        let is_inside = |vertex: NodeIndex| names.contains(graph[vertex]);
        let edges =
            graph.raw_edges().iter().filter(|it| is_inside(it.source()) && is_inside(it.target()));
        let causes = Vec::from_iter(edges.map(|edge| edge.weight).collect::<BTreeSet<_>>());
        let names = Vec::from_iter(names.iter().copied()).join(", ");
        let text = format!("{names} wait for each other, and cannot start or move together");
        let help = format!("remove or reverse one of these orders: {}", causes.join(", "));
        Some(finding(Rule::OrderCycle, causes.first()?, text, [Step::manual(help)]))
    };
    tarjan_scc(&graph).into_iter().filter(|cycle| cycle.len() > 1).filter_map(report).collect()
}

/// The sequences of starts that an order requires.
fn chains(order: &Element) -> Vec<Vec<&str>> {
    let starts = |element: &Element, name| element.attr(name).is_none_or(|it| it == "start");
    if order.attr("kind") == Some("Serialize") {
        return Vec::new();
    }
    let pair = order.attr("first").zip(order.attr("then"));
    let pair = pair.filter(|_| starts(order, "first-action") && starts(order, "then-action"));
    let sets = order.children_named("resource_set");
    let sets = sets.filter(|set| starts(set, "action") && set.attr("sequential") != Some("false"));
    let sets = sets.map(members);
    pair.map(|(first, then)| vec![first, then]).into_iter().chain(sets).collect()
}

fn members(parent: &Element) -> Vec<&str> {
    parent.children().filter_map(Element::id).collect()
}
