//! What the scheduler needs of a removed resource in order to stop it.

use super::identity::Identity;
use super::tree::{Resources, is_resource, primitives};
use crate::cib::attributes::value_in;
use crate::cib::remote::is_connection_agent;
use crate::cib::{Element, References};
use crate::scalar::milliseconds;

/// The meta attribute that marks a removed resource in the scheduler's input.
pub const REMOVED: &str = "crm-removed";

/// Meta attributes that would keep a resource from stopping, or would imply a node.
const DROPPED: [&str; 5] =
    ["target-role", "is-managed", "maintenance", "multiple-active", "remote-node"];

/// Fence devices and connections run within the daemon, so they need no timeout and no order.
pub(super) fn is_service(primitive: &Element, all: &Resources<'_>) -> bool {
    Identity::of(primitive, all).is_some_and(|it| {
        it.class != "stonith" && !is_connection_agent(&it.class, &it.provider, &it.kind)
    })
}

/// A `resources` section with the removed primitives, disabled, in their containers. It refers to nothing outside itself.
pub(super) fn of_removed(
    old: &Element,
    new: &Element,
    before: &Resources<'_>,
    after: &Resources<'_>,
) -> Element {
    let is_removed = |id: &str| {
        !after.contains_key(id) && before.get(id).is_some_and(|it| is_service(it, before))
    };
    let lost_defaults = old.child("op_defaults").filter(|it| new.child("op_defaults") != Some(it));
    let copier = Copier {
        references: References::new(old),
        is_removed: &is_removed,
        timeout: lost_defaults.and_then(|it| value_in(it, "meta_attributes", "timeout")),
        before,
    };
    let mut section = Element::new("resources");
    let tops = old.child("resources").into_iter().flat_map(Element::children);
    for top in tops.filter(|it| it.name() != "bundle" && primitives(it).any(is_removed)) {
        section.push(copier.resource(top));
    }
    section
}

struct Copier<'a> {
    references: References<'a>,
    is_removed: &'a dyn Fn(&str) -> bool,
    /// The default for operations, if it ends with this change.
    timeout: Option<&'a str>,
    before: &'a Resources<'a>,
}

impl<'a> Copier<'a> {
    fn resource(&self, original: &'a Element) -> Element {
        let id = original.id().unwrap_or_default();
        let pair = |name: &str, value| {
            Element::new("nvpair")
                .with("id", format!("{id}-{REMOVED}-{name}"))
                .with("name", name)
                .with("value", value)
        };
        let set = Element::new("meta_attributes").with("id", format!("{id}-{REMOVED}"));
        let mut copy = Element::new(original.name()).with_child(
            set.with_child(pair("target-role", "Stopped")).with_child(pair(REMOVED, "true")),
        );
        let template = original.attr("template").and_then(|id| self.before.get(id).copied());
        let attributes = template.into_iter().chain([original]).flat_map(Element::attrs);
        attributes
            .filter(|(name, _)| *name != "template")
            .for_each(|(name, value)| copy.set_attr(name, value));
        let mut operations = Element::new("operations");
        for child in original.children().chain(template.into_iter().flat_map(Element::children)) {
            match child.name() {
                _ if is_resource(child) && primitives(child).any(self.is_removed) => {
                    copy.push(self.resource(child))
                }
                "instance_attributes" | "meta_attributes" => copy.push(self.resolved(child)),
                "operations" => self
                    .resolved(child)
                    .children()
                    .for_each(|op| add_operation(&mut operations, op.clone())),
                _ => {}
            }
        }
        if original.name() == "primitive" {
            self.add_default_timeout(id, &mut operations);
            copy.push(operations);
        }
        copy
    }

    /// A set or a list of operations, with what it and its children refer to.
    fn resolved(&self, list: &'a Element) -> Element {
        let list = self.references.resolve(list).unwrap_or(list);
        let mut copy = list.clone();
        copy.nodes_mut().clear();
        for child in list.children() {
            let mut own = self.references.resolve(child).unwrap_or(child).clone();
            child.attr("name").into_iter().for_each(|name| own.set_attr("name", name));
            if list.name() != "meta_attributes"
                || own.attr("name").is_none_or(|it| !DROPPED.contains(&it))
            {
                copy.push(own);
            }
        }
        copy
    }

    fn add_default_timeout(&self, id: &str, operations: &mut Element) {
        let Some(timeout) = self.timeout else { return };
        for name in ["stop", "demote"] {
            add_operation(
                operations,
                Element::new("op")
                    .with("id", format!("{id}-{name}-0"))
                    .with("name", name)
                    .with("interval", "0"),
            );
        }
        operations
            .children_mut()
            .filter(|op| op.attr("timeout").is_none())
            .for_each(|op| op.set_attr("timeout", timeout));
    }
}

/// Only what a stop involves is kept: the `on-fail` of an earlier start or monitor could block it.
fn add_operation(operations: &mut Element, op: Element) {
    let is_needed = matches!(op.attr("name"), Some("stop" | "demote" | "notify"))
        && op.attr("interval").and_then(milliseconds).is_none_or(|ms| ms == 0);
    if is_needed && operations.children().all(|it| it.attr("name") != op.attr("name")) {
        operations.push(op);
    }
}
