//! The operations that an agent advises, added to a new primitive where the settings `has_ra_advised_op` and, for
//! fence devices, `has_fa_advised_op` ask for it.

use crm_core::cib::Element;
use crm_language::agents::Metadata;

use crate::session::Session;

const ADVISED: [&str; 5] = ["monitor", "start", "stop", "promote", "demote"];

/// Completes what was typed for a primitive; leaves everything else as it is.
pub fn follow(session: &mut Session, element: &mut Element) {
    let (Some(class), Some(kind)) = (element.attr("class"), element.attr("type")) else { return };
    let is_wanted = session.options.is_set("has_ra_advised_op")
        && (class != "stonith" || session.options.is_set("has_fa_advised_op"));
    // Operations that are another resource's cannot be added to.
    let is_own = element.child("operations").is_none_or(|all| all.attr("id-ref").is_none());
    if !is_wanted || !is_own || element.name() != "primitive" {
        return;
    }
    if let Some(metadata) = session.agents.metadata(class, element.attr("provider"), kind) {
        complete(element.child_or_insert("operations"), &metadata);
        element.retain(|child| {
            child.name() != "operations" || child.attrs().len() + child.nodes().len() > 0
        });
    }
}

/// What was typed wins: an operation that is there only gets the times that it lacks.
fn complete(operations: &mut Element, metadata: &Metadata) {
    let typed: Vec<String> =
        operations.children().filter_map(|op| op.attr("name")).map(str::to_string).collect();
    for op in operations.children_mut() {
        let name = op.attr("name").filter(|name| ADVISED.contains(name));
        let Some(advice) = name.and_then(|name| metadata.operation(name, op.attr("role"), None))
        else {
            continue;
        };
        for (name, time) in [("timeout", &advice.timeout), ("interval", &advice.interval)] {
            if let (None, Some(time)) = (op.attr(name), time) {
                op.set_attr(name, time);
            }
        }
    }
    let lacking = metadata
        .operations
        .iter()
        .filter(|advice| ADVISED.contains(&&*advice.name) && !typed.contains(&advice.name));
    for advice in lacking {
        let interval = advice.interval.as_deref().unwrap_or("0s");
        // Name and interval identify an operation; agents may advise several depths with one interval.
        if operations.children().any(|op| {
            op.attr("name") == Some(&advice.name) && op.attr("interval") == Some(interval)
        }) {
            continue;
        }
        let mut op = Element::new("op").with("name", &advice.name).with("interval", interval);
        for (name, value) in [("timeout", &advice.timeout), ("role", &advice.role)] {
            value.iter().for_each(|value| op.set_attr(name, value));
        }
        operations.push(op);
    }
}
