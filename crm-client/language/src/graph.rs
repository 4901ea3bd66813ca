//! The configuration as a graph in DOT: resources, containers, orders and location preferences.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use layout::gv::parser::ast::{Graph, Stmt};

use crate::configuration::Configuration;
use crate::{Kind, agent, is_member};

/// DOT text.
pub fn dot(configuration: &Configuration) -> String {
    let mut out = String::from(
        "digraph \"configuration\" {\n  compound=true;\n  node [shape=box, style=\"rounded,filled\", fillcolor=\"#e4e5e6\"];\n",
    );
    for object in configuration.objects() {
        match object.kind {
            Kind::Node => {
                let name = object.element.attr("uname").unwrap_or(object.id);
                out.push_str(&format!(
                    "  {} [shape=box, style=bold, color=\"#7ac142\"];\n",
                    quoted(name)
                ));
            }
            Kind::Primitive if object.parent.is_none_or(|p| p.name() != "group") => {
                out.push_str(&primitive(configuration, object.element, "  "));
            }
            Kind::Group => {
                out.push_str(&format!(
                    "  subgraph {} {{\n    label={};\n",
                    quoted(&format!("cluster_{}", object.id)),
                    quoted(object.id)
                ));
                for member in object.element.children().filter(|c| is_member(c)) {
                    out.push_str(&primitive(configuration, member, "    "));
                }
                out.push_str("  }\n");
            }
            Kind::Order => order(configuration, object.element, &mut out),
            Kind::Location => {
                if let (Some(node), Some(rsc)) =
                    (object.element.attr("node"), object.element.attr("rsc"))
                {
                    let score = object.element.attr("score").unwrap_or_default();
                    out.push_str(&format!(
                        "  {} -> {} [style=dashed, dir=none, label={}];\n",
                        quoted(node),
                        quoted(&first_of(configuration, rsc)),
                        quoted(score)
                    ));
                }
            }
            _ => {}
        }
    }
    out.push_str("}\n");
    out
}

fn primitive(configuration: &Configuration, e: &Element, pad: &str) -> String {
    let resolved = configuration.resolved(e).unwrap_or_else(|| e.clone());
    let id = e.id().unwrap_or_default();
    let style = if resolved.attr("class") == Some("stonith") { ", style=dashed" } else { "" };
    format!(
        "{pad}{} [label={}{style}];\n",
        quoted(id),
        quoted(&format!("{id}\n{}", agent(&resolved)))
    )
}

fn order(configuration: &Configuration, e: &Element, out: &mut String) {
    let mut chain: Vec<Vec<String>> = Vec::new();
    if let (Some(first), Some(then)) = (e.attr("first"), e.attr("then")) {
        chain = vec![vec![last_of(configuration, first)], vec![first_of(configuration, then)]];
    }
    for set in e.children().filter(|c| c.name() == "resource_set") {
        let members: Vec<String> =
            set.children().filter_map(Element::id).map(str::to_string).collect();
        if set.attr("sequential") == Some("false") {
            chain.push(members);
        } else {
            chain.extend(members.into_iter().map(|m| vec![m]));
        }
    }
    let label =
        e.attr("kind").filter(|k| *k != "Mandatory").map(|k| format!(" [label={}]", quoted(k)));
    for pair in chain.windows(2) {
        for a in &pair[0] {
            for b in &pair[1] {
                out.push_str(&format!(
                    "  {} -> {}{};\n",
                    quoted(a),
                    quoted(b),
                    label.as_deref().unwrap_or_default()
                ));
            }
        }
    }
}

fn leaf(configuration: &Configuration, id: &str, last: bool) -> String {
    let Some(object) = configuration.find_resource(id) else { return id.to_string() };
    let inward = std::iter::successors(Some(object.element), |outer| {
        let mut members = outer.children().filter(|c| is_member(c));
        if last { members.next_back() } else { members.next() }
    });
    inward.map_while(Element::id).last().unwrap_or(id).to_string()
}

fn first_of(configuration: &Configuration, id: &str) -> String {
    leaf(configuration, id, false)
}

fn last_of(configuration: &Configuration, id: &str) -> String {
    leaf(configuration, id, true)
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

/// Up to this many vertices and edge segments, crossings are minimized. That takes cubic time.
const MAX_OPTIMIZED: usize = 200;
/// The most vertices and edges of an SVG graph. Even the plain layout takes quadratic time.
const MAX_DRAWN: usize = 2000;
/// The most edge segments of an SVG graph. An edge has one for each row that it spans.
const MAX_SEGMENTS: usize = 10_000;

/// What determines the cost of a layout.
#[derive(Default)]
struct Shape<'a> {
    vertices: usize,
    edges: Vec<(&'a str, &'a str)>,
}

impl<'a> Shape<'a> {
    fn add(&mut self, graph: &'a Graph) {
        for statement in &graph.list.list {
            match statement {
                Stmt::Node(_) => self.vertices += 1,
                Stmt::Edge(edge) => {
                    self.edges.extend(edge.to.iter().map(|(to, _)| (&*edge.from.name, &*to.name)));
                }
                Stmt::SubGraph(inner) => self.add(inner),
                Stmt::Attribute(_) => {}
            }
        }
    }

    /// Estimates the edge segments, with each vertex in the row of the longest path to it. Cycles are ignored.
    fn segments(&self) -> usize {
        let mut successors: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        let mut waiting: BTreeMap<&str, usize> = BTreeMap::new();
        for &(from, to) in &self.edges {
            successors.entry(from).or_default().push(to);
            *waiting.entry(to).or_default() += 1;
        }
        let mut ready: Vec<&str> =
            successors.keys().copied().filter(|v| !waiting.contains_key(v)).collect();
        let mut rows: BTreeMap<&str, usize> = BTreeMap::new();
        while let Some(from) = ready.pop() {
            let next = rows.get(from).copied().unwrap_or(0) + 1;
            for &to in successors.get(from).into_iter().flatten() {
                rows.entry(to).and_modify(|row| *row = next.max(*row)).or_insert(next);
                if *waiting.entry(to).and_modify(|count| *count -= 1).or_default() == 0 {
                    ready.push(to);
                }
            }
        }
        let row = |vertex: &str| rows.get(vertex).copied().unwrap_or(0);
        self.edges.iter().map(|(from, to)| row(to).abs_diff(row(from)).max(1)).sum()
    }
}

/// A graph in DOT as SVG, without Graphviz.
///
/// # Errors
/// The text is no graph, or one that cannot be laid out.
pub fn svg(dot: &str) -> Result<String, String> {
    let mut parser = layout::gv::DotParser::new(dot);
    let graph = parser.process().map_err(|e| format!("the graph cannot be read: {e}"))?;
    let mut writer = layout::backends::svg::SVGWriter::new();
    let mut shape = Shape::default();
    shape.add(&graph);
    let (size, segments) = (shape.vertices + shape.edges.len(), shape.segments());
    if size == 0 {
        return Ok(writer.finalize());
    }
    if size > MAX_DRAWN || segments > MAX_SEGMENTS {
        return Err(format!(
            "the graph is too large for svg: it has {size} vertices and edges (limit {MAX_DRAWN}) and {segments} edge \
             segments (limit {MAX_SEGMENTS}); write it as dot and convert it with Graphviz: dot -Tsvg FILE"
        ));
    }
    let is_plain = shape.vertices + segments > MAX_OPTIMIZED;
    // The library gives up on graphs that it did not foresee by panicking.
    let draw = move || {
        let mut builder = layout::gv::GraphBuilder::new();
        builder.visit_graph(&graph);
        builder.get().do_it(false, is_plain, false, &mut writer);
        writer.finalize()
    };
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(draw))
        .map_err(|_| "the graph cannot be laid out; take it as dot".to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_graphs_are_drawn_plainly_or_refused() {
        let pairs = |count: usize| {
            let edges: String = (0..count).map(|n| format!("a{n} -> b{n};\n")).collect();
            svg(&format!("digraph g {{\n{edges}}}\n"))
        };
        assert!(pairs(MAX_OPTIMIZED + 1).unwrap().contains(&format!("b{MAX_OPTIMIZED}")));
        assert!(pairs(MAX_DRAWN + 1).unwrap_err().contains("dot -Tsvg"));
        // A chain with an edge from one vertex to each link: 200 + (1 + 2 + ... + 200) segments.
        let fan: String = (0..200).map(|n| format!("p{n} -> p{};\nn -> p{n};\n", n + 1)).collect();
        let refusal = svg(&format!("digraph g {{\n{fan}}}\n")).unwrap_err();
        assert!(refusal.contains("20300 edge segments"), "{refusal}");
    }
}
