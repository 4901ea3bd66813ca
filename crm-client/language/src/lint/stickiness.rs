//! Finds services that move back to a node as soon as it returns.

use crm_core::cib::Element;
use crm_core::scalar::step::Step;

use super::{Finding, Rule, finding};
use crate::Kind;
use crate::configuration::{Configuration, Object};

/// How many resources a finding names.
const NAMED: usize = 5;

/// Whether an element, or one of its sets of meta attributes, sets the stickiness. An explicit 0 is a decision.
fn sets_stickiness(element: &Element) -> bool {
    let sets = std::iter::once(element).chain(element.children_named("meta_attributes"));
    sets.flat_map(Element::children).any(|pair| pair.attr("name") == Some("resource-stickiness"))
}

pub(super) fn check(configuration: &Configuration) -> Option<Finding> {
    let objects = configuration.objects();
    let has_default =
        objects.iter().any(|o| o.kind == Kind::RscDefaults && sets_stickiness(o.element));
    if has_default || configuration.node_names().len() < 2 {
        return None;
    }
    // Instances of clones and bundles have a stickiness of 1, and nobody notices the move of a fence device.
    let is_loose = |primitive: &Element| {
        configuration.resolved(primitive).is_some_and(|resolved| {
            resolved.attr("class") != Some("stonith") && !sets_stickiness(&resolved)
        })
    };
    let may_move = |object: &&Object<'_>| match object.kind {
        Kind::Primitive => is_loose(object.element),
        Kind::Group => {
            !sets_stickiness(object.element)
                && object.element.children_named("primitive").all(is_loose)
        }
        _ => false,
    };
    let top = objects.iter().filter(|object| object.parent.is_none());
    let mut ids: Vec<&str> = top.filter(may_move).map(|object| object.id).collect();
    if ids.len() > NAMED {
        ids.splice(NAMED.., ["..."]);
    }
    let text = format!(
        "there is no resource-stickiness: {} may be stopped and moved whenever a node joins, for example after its reboot",
        ids.join(", ")
    );
    let steps = [
        Step::repair("crm configure rsc_defaults resource-stickiness=100"),
        Step::manual("set it to 0 to keep this behavior"),
    ];
    (!ids.is_empty()).then(|| finding(Rule::NoStickiness, "rsc_defaults", text, steps))
}
