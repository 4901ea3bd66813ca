//! What the coordinator has done about the services that could not serve on a node.

use crm_core::model::marks::{self, Kind, Mark};

use super::{Assessment, Code, Problem, steps};

/// The nodes that services are kept off.
pub(super) fn check(assessment: &Assessment) -> Vec<Problem> {
    let cluster = &*assessment.cluster;
    let marks = marks::all(&assessment.cib);
    let mut problems = Vec::new();

    for Mark { resource, node, fault, .. } in marks.iter().filter(|mark| mark.kind == Kind::Avoid) {
        let primitive = cluster.named(resource);
        let name =
            primitive.map_or(resource.as_str(), |leaf| &cluster[cluster.top_of(leaf)].xml_id);
        let text = format!(
            "{name} could not serve on {node} ({fault}), and runs there only if no other node can take it"
        );
        let step = steps::cleanup(resource).which("lets it return by itself");
        problems.push(Problem::new(Code::NodeAvoided, resource, text, [step]).with_nodes([node]));
    }
    problems
}
