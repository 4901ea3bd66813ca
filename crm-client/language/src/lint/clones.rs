//! Settings of clones that have no effect.

use crm_core::cib::Element;
use crm_core::scalar::step::Step;

use super::{Finding, Rule, edit, finding, operations};
use crate::configuration::{Configuration, Object};
use crate::meta;

/// Options of a clone that are written after `params`, where only its agents see them.
pub(super) fn misplaced_options(clone: &Object<'_>) -> Option<Finding> {
    let pairs = clone.element.children_named("instance_attributes").flat_map(Element::children);
    let names = pairs.filter_map(|pair| pair.attr("name"));
    let options: Vec<&str> =
        names.filter(|name| meta::CLONE.iter().any(|option| option.name == *name)).collect();

    (!options.is_empty()).then(|| {
        let text = format!(
            "the cluster ignores clone options among its parameters: {}",
            options.join(", ")
        );
        finding(
            Rule::CloneOptionIgnored,
            clone.id,
            text,
            [edit(clone.id, "lets you write them after 'meta'")],
        )
    })
}

/// What expects a promoted instance of a clone that is not promotable.
pub(super) fn expected_promotion(
    configuration: &Configuration,
    clone: &Object<'_>,
) -> Option<Finding> {
    let members = clone.element.descendants().filter(|part| part.name() == "primitive");
    let monitored = members.filter(|member| {
        let resolved = configuration.resolved(member);
        resolved
            .is_some_and(|primitive| operations(&primitive).any(|op| is_promotion(op.attr("role"))))
    });
    let mut users: Vec<String> =
        monitored.filter_map(Element::id).map(|id| format!("a monitor of {id}")).collect();

    let constraints =
        configuration.root().children_named("constraints").flat_map(Element::children);
    let dependent = constraints.filter(|constraint| needs_promotion(constraint, clone.id));
    users.extend(dependent.filter_map(Element::id).map(|id| format!("the constraint {id}")));

    (!users.is_empty()).then(|| {
        let text =
            format!("it is not promotable, but its promoted role is named by {}", users.join(", "));
        finding(Rule::NotPromotable, clone.id, text, [Step::manual("add: meta promotable=true")])
    })
}

fn is_promotion(role_or_action: Option<&str>) -> bool {
    matches!(role_or_action, Some("Promoted" | "Master" | "promote"))
}

fn needs_promotion(constraint: &Element, clone: &str) -> bool {
    const SIDES: [(&str, &str); 5] = [
        ("rsc", "role"),
        ("rsc", "rsc-role"),
        ("with-rsc", "with-rsc-role"),
        ("first", "first-action"),
        ("then", "then-action"),
    ];

    let is_side = SIDES.iter().any(|(resource, role)| {
        constraint.attr(resource) == Some(clone) && is_promotion(constraint.attr(role))
    });
    let is_in_rule = constraint.attr("rsc") == Some(clone)
        && constraint.children_named("rule").any(|rule| is_promotion(rule.attr("role")));
    let is_in_set = constraint.children_named("resource_set").any(|set| {
        (is_promotion(set.attr("role")) || is_promotion(set.attr("action")))
            && set.children().any(|member| member.id() == Some(clone))
    });
    is_side || is_in_rule || is_in_set
}
