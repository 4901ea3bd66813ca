//! Constraints: one rule each, and no time for which they hold but in rules of locations.

use std::sync::Arc;

use crate::cib::{Child, Element};
use crate::rules::{Context, Rule, any_passes};

use super::{NEW_ID, Upgrade};

/// Nodes of type `ping` are members on which nothing runs and nothing is looked for.
pub(super) fn ping_nodes(configuration: &mut Element) {
    let nodes = configuration.child_mut("nodes");
    let mut names = Vec::new();
    for node in nodes.into_iter().flat_map(Element::children_mut) {
        if node.attr("type") == Some("ping") {
            node.set_attr("type", "member");
            names.push(node.attr("uname").unwrap_or_default().to_string());
        }
    }
    for name in names {
        let ban = Element::new("rsc_location")
            .with("id", format!("{NEW_ID}ping-node-ban-{name}"))
            .with("rsc-pattern", ".*")
            .with("node", name)
            .with("score", "-INFINITY")
            .with("resource-discovery", "never");
        configuration.child_or_insert("constraints").push(ban);
    }
}

/// Permissions follow what they refer to: a location that became several, or nothing if it is gone.
pub(super) fn permissions(configuration: &mut Element, old: &Element) {
    let ids: Vec<String> =
        configuration.descendants().filter_map(|e| e.id().map(String::from)).collect();
    let Some(acls) = configuration.child_mut("acls") else { return };
    for permission in acls.children_mut().flat_map(Element::children_mut) {
        let Some(target) = permission.attr("reference").map(String::from) else { continue };
        if ids.contains(&target) {
            continue;
        }
        let rules = old
            .descendants()
            .find(|e| e.name() == "rsc_location" && e.id() == Some(&target))
            .map_or(0, |location| location.children_named("rule").count());
        let parts: Vec<String> =
            (1..=rules).map(|n| format!("@id = '{NEW_ID}{target}-{n}'")).collect();
        let path = match parts.is_empty() {
            true => "/*[false()]".to_string(),
            false => format!("//*[{}]", parts.join(" or ")),
        };
        permission.remove_attr("reference");
        permission.set_attr("xpath", path);
    }
}

impl Upgrade<'_> {
    pub(super) fn constraints(&mut self, configuration: &mut Element) {
        self.moons(configuration);
        let Some(constraints) = configuration.child_mut("constraints") else { return };
        let mut new = Vec::new();
        for node in std::mem::take(constraints.nodes_mut()) {
            let Child::Element(constraint) = node else {
                new.push(node);
                continue;
            };
            let constraint = Arc::unwrap_or_clone(constraint);
            let changed = match constraint.name() {
                "rsc_location" => split(constraint).into_iter().map(combine).collect(),
                "rsc_colocation" | "rsc_order" => {
                    self.without_lifetime(constraint).into_iter().collect()
                }
                _ => vec![constraint],
            };
            new.extend(changed.into_iter().map(|constraint| Child::Element(Arc::new(constraint))));
        }
        *constraints.nodes_mut() = new;
    }

    /// A colocation or an order holds always today. One that does not hold now goes, so that it does
    /// not come into force.
    fn without_lifetime(&mut self, mut constraint: Element) -> Option<Element> {
        let Some(lifetime) = constraint.child("lifetime").cloned() else { return Some(constraint) };
        let resolve = |e| self.resolve(e);
        let rules: Vec<Rule> =
            lifetime.children_named("rule").map(|rule| Rule::parse(rule, &resolve)).collect();
        let context = Context { now: self.now, strict: true, ..Context::default() };
        let holds = any_passes(&rules, &context).holds;
        let id = constraint.id().unwrap_or_default();
        self.lost.push(match holds {
            true => format!(
                "constraint '{id}' had a lifetime, which schema 4.0 does not support: it holds until you \
                 remove it"
            ),
            false => format!(
                "constraint '{id}' is outside of its lifetime, which schema 4.0 does not support: it is removed"
            ),
        });
        constraint.retain(|child| child.name() != "lifetime");
        self.removed.push(lifetime);
        holds.then_some(constraint)
    }

    fn resolve<'e>(&'e self, element: &'e Element) -> Option<&'e Element> {
        let Some(id) = element.attr("id-ref") else { return Some(element) };
        self.old.descendants().find(|e| e.name() == element.name() && e.id() == Some(id))
    }

    /// A date that depends on the phase of the moon is never there any more, rather than always.
    fn moons(&mut self, element: &mut Element) {
        if element.name() == "date_spec" && element.remove_attr("moon").is_some() {
            let id = element.id().unwrap_or_default();
            self.lost.push(format!(
                "date '{id}' depends on the phase of the moon, which schema 4.0 does not support: it never holds \
                 from now on"
            ));
            element.set_attr("years", "1");
        }
        let has_moon = |e: &Element| e.descendants().any(|e| e.attr("moon").is_some());
        for child in element.children_mut() {
            if has_moon(child) {
                self.moons(child);
            }
        }
    }
}

/// A location has one rule; one with several becomes as many.
fn split(location: Element) -> Vec<Element> {
    let rules: Vec<&Element> = location.children_named("rule").collect();
    if rules.len() < 2 {
        return vec![location];
    }
    let id = location.id().unwrap_or_default();
    let one = |(at, rule): (usize, &&Element)| {
        let mut new = Element::new("rsc_location");
        location.attrs().for_each(|(name, value)| new.set_attr(name, value));
        new.set_attr("id", format!("{NEW_ID}{id}-{}", at + 1));
        for set in location.children_named("resource_set") {
            new.push(if at == 0 { set.clone() } else { reference(set) });
        }
        new.push((*rule).clone());
        for lifetime in location.children_named("lifetime") {
            let mut lifetime = lifetime.clone();
            if at > 0 {
                lifetime.children_mut().for_each(|rule| *rule = reference(rule));
            }
            new.push(lifetime);
        }
        new
    };
    rules.iter().enumerate().map(one).collect()
}

/// An element that says the same as another one.
fn reference(element: &Element) -> Element {
    let id = element.id().or(element.attr("id-ref")).unwrap_or_default();
    Element::new(element.name()).with("id-ref", id)
}

/// The time for which a location holds is a part of its rule. Other than in Pacemaker the score stays:
/// it belongs to the whole.
fn combine(mut location: Element) -> Element {
    let Some(lifetime) = location.child("lifetime").cloned() else { return location };
    let id = location.id().unwrap_or_default().to_string();
    let mut whole = Element::new("rule")
        .with("id", format!("{NEW_ID}{id}-lifetime-and-rule"))
        .with("boolean-op", "and");
    let place = match location.child("rule").cloned() {
        Some(mut rule) => {
            for name in ["score", "score-attribute", "role"] {
                if let Some(value) = rule.remove_attr(name) {
                    whole.set_attr(name, value);
                }
            }
            rule
        }
        None => {
            for name in ["score", "role"] {
                if let Some(value) = location.remove_attr(name) {
                    whole.set_attr(name, value);
                }
            }
            node_rule(&id, &location.remove_attr("node").unwrap_or_default())
        }
    };
    whole.push(place);
    let times: Vec<Element> = lifetime.children_named("rule").cloned().collect();
    let time = match times.len() {
        1 => times.into_iter().next(),
        _ => Some(
            times.into_iter().fold(
                Element::new("rule")
                    .with("id", format!("{NEW_ID}{id}-lifetime-or-rule"))
                    .with("boolean-op", "or"),
                Element::with_child,
            ),
        ),
    };
    time.into_iter().for_each(|time| whole.push(time));
    location.retain(|child| !matches!(child.name(), "rule" | "lifetime"));
    location.with_child(whole)
}

/// A rule that is true on one node.
fn node_rule(location: &str, node: &str) -> Element {
    let id = format!("{NEW_ID}{location}-node-score-rule");
    let expression = Element::new("expression")
        .with("id", format!("{id}-expr"))
        .with("attribute", "#uname")
        .with("operation", "eq")
        .with("value", node);
    Element::new("rule").with("id", id).with_child(expression)
}
