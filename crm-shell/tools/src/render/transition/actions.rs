//! The Transition Summary as text and XML (O-90 to O-97).

use crm_client::summary::{Line, Summary};
use crm_core::cib::Element;

use crate::render::report::Part;

/// The lines as list items, aligned as O-93 has it.
pub fn summary_items(summary: &Summary) -> Vec<Part> {
    let (mut wide, mut deep) = (5, 5);
    for line in &summary.lines {
        if let Line::Resource(line) = line {
            if line.resource.len() > wide {
                wide = line.resource.len() + 2;
            }
            deep = deep.max(line.details.len());
        }
    }
    let text = |line: &Line| match line {
        Line::Node(line) => format!("{} {} '{}'", line.task, line.node, line.reason),
        Line::Resource(line) => {
            let suffix = line.suffix.as_ref().map_or(String::new(), |s| format!("  {s}"));
            let (verb, rsc, details) = (line.verb, &line.resource, &line.details);
            format!("{verb:<8}   {rsc:<wide$}   ( {details:>deep$} ){suffix}")
        }
    };
    summary.lines.iter().map(|line| Part::item(text(line))).collect()
}

/// The element `actions`.
pub fn actions_element(summary: &Summary) -> Element {
    let mut list = Element::new("actions");
    for line in &summary.lines {
        list.push(match line {
            Line::Node(line) => Element::new("node_action")
                .with("task", &line.task)
                .with("node", &line.node)
                .with("reason", &line.reason),
            Line::Resource(line) => {
                let mut element = Element::new("rsc_action")
                    .with("action", line.verb.to_lowercase())
                    .with("resource", &line.resource);
                for (name, value) in &line.attributes {
                    element.set_attr(name, value);
                }
                element
            }
        });
    }
    list
}
