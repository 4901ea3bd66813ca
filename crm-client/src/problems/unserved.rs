//! What the coordinator has done about the services that could not serve on a node.

use crm_core::model::marks::{self, Kind, Mark};
use crm_core::scalar::condition::NO_ANSWER;

use super::{Assessment, Code, Problem};

/// Adds the nodes that services are kept off, and explains a failed check that a move has not ended.
pub(super) fn check(assessment: &Assessment, problems: &mut Vec<Problem>) {
    let cluster = &*assessment.cluster;
    let marks = marks::all(&assessment.cib);

    for problem in problems.iter_mut() {
        if let Some(mark) = earlier_move(problem, &marks) {
            let Mark { resource, node, .. } = mark;
            problem.help = format!(
                "it has failed on {node} too, so it stays: look for a common cause, such as a backend or a new \
                 release. If {node} is repaired, 'crm resource cleanup {resource}' lets it move again"
            );
        }
    }

    for Mark { resource, node, fault, .. } in marks.iter().filter(|mark| mark.kind == Kind::Avoid) {
        let primitive = cluster.named(resource);
        let name =
            primitive.map_or(resource.as_str(), |leaf| &cluster[cluster.top_of(leaf)].xml_id);
        let text = format!(
            "{name} could not serve on {node} ({fault}), and runs there only if no other node can take it"
        );
        let help = format!("'crm resource cleanup {resource}' lets it return by itself");
        problems.push(Problem::new(Code::NodeAvoided, resource, text, help));
    }
}

/// If a problem is a failed check: the record that its service has been moved away from another node.
fn earlier_move<'a>(problem: &Problem, marks: &'a [Mark]) -> Option<&'a Mark> {
    let condition = problem.condition.as_ref().filter(|condition| condition.code == NO_ANSWER)?;
    let subject = problem.subject.as_deref()?;

    let mut moves = marks.iter().filter(|mark| mark.kind == Kind::Moved);
    moves.find(|mark| mark.resource == subject && mark.node != condition.node)
}
