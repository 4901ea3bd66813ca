//! Copies what the scheduler needs in order to stop a removed resource: its agent, its parameters, and the operations
//! that are part of a stop.
//!
//! The new configuration no longer has that definition, nor perhaps the template, the referenced sets and the defaults
//! that it relied on. [`of_removed`] therefore makes self-contained copies. They are kept in the status until the
//! resources have stopped, and are added to the scheduler's input. A copy is *disabled*: it has the target role
//! `Stopped`.

use super::identity::Identity;
use super::tree::{Resources, is_resource, primitives, section, template_of};
use crate::cib::attributes::value_in;
use crate::cib::remote::is_connection_agent;
use crate::cib::{Element, References};
use crate::scalar::milliseconds;

/// The meta attribute that marks a removed resource in the scheduler's input.
pub const REMOVED: &str = "crm-removed";

/// Meta attributes that are not copied, because they would keep a resource from stopping, or would define a guest node.
const DROPPED_META_ATTRIBUTES: [&str; 5] =
    ["target-role", "is-managed", "maintenance", "multiple-active", "remote-node"];

/// Whether an element is a primitive other than a fence device or a connection to a remote node. Those two run within
/// the daemon, so their stop needs no timeout and no order.
pub(super) fn needs_orderly_stop(primitive: &Element, resources: &Resources<'_>) -> bool {
    let Some(Identity { class, provider, kind, .. }) = Identity::of(primitive, resources) else {
        return false;
    };
    class != "stonith" && !is_connection_agent(&class, &provider, &kind)
}

/// A `resources` section with the removed primitives, disabled, in their containers. It refers to nothing outside
/// itself.
///
/// `before` and `after` are the resources of the configurations `old` and `new`.
pub(super) fn of_removed(
    old: &Element,
    new: &Element,
    before: &Resources<'_>,
    after: &Resources<'_>,
) -> Element {
    let copier = Copier {
        references: References::new(old),
        lost_default_timeout: lost_default_timeout(old, new),
        before,
        after,
    };

    let mut definitions = Element::new("resources");
    for resource in section(old, "resources") {
        // A removed bundle is not recorded. The scheduler stops it as an orphan.
        if resource.name() != "bundle" && copier.has_removed_primitive(resource) {
            definitions.push(copier.disabled_copy(resource));
        }
    }
    definitions
}

/// The old default timeout of operations, if the change edits or removes `op_defaults`.
fn lost_default_timeout<'a>(old: &'a Element, new: &Element) -> Option<&'a str> {
    let old_defaults = old.child("op_defaults")?;
    if new.child("op_defaults") == Some(old_defaults) {
        return None;
    }
    value_in(old_defaults, "meta_attributes", "timeout")
}

/// Makes self-contained copies of resources of the old configuration.
struct Copier<'a> {
    /// Resolves `id-ref` in the old configuration.
    references: References<'a>,
    /// See [`lost_default_timeout`].
    lost_default_timeout: Option<&'a str>,
    before: &'a Resources<'a>,
    after: &'a Resources<'a>,
}

impl<'a> Copier<'a> {
    /// Whether a resource is, or contains, a primitive that the change removes and that needs an orderly stop.
    fn has_removed_primitive(&self, resource: &Element) -> bool {
        primitives(resource).any(|id| {
            !self.after.contains_key(id)
                && self
                    .before
                    .get(id)
                    .is_some_and(|primitive| needs_orderly_stop(primitive, self.before))
        })
    }

    /// A disabled copy of a resource, with its template merged in. A container keeps only its removed members.
    fn disabled_copy(&self, original: &'a Element) -> Element {
        let id = original.id().unwrap_or_default();
        let template = template_of(original, self.before);
        let mut copy = Element::new(original.name()).with_child(disabling_meta_attributes(id));

        // The resource's own attributes come last, so they overwrite those of its template.
        for (name, value) in template.into_iter().chain([original]).flat_map(Element::attrs) {
            if name != "template" {
                copy.set_attr(name, value);
            }
        }

        // Its own children come first, because the first operation of each name is the one that is kept.
        let inherited_children = template.into_iter().flat_map(Element::children);
        let mut operations = Element::new("operations");
        for child in original.children().chain(inherited_children) {
            if is_resource(child) && self.has_removed_primitive(child) {
                copy.push(self.disabled_copy(child));
            } else if matches!(child.name(), "instance_attributes" | "meta_attributes") {
                copy.push(self.resolved_copy(child));
            } else if child.name() == "operations" {
                for operation in self.resolved_copy(child).children() {
                    add_if_needed_for_stop(&mut operations, operation.clone());
                }
            }
        }

        if original.name() == "primitive" {
            self.add_default_timeout(id, &mut operations);
            copy.push(operations);
        }
        copy
    }

    /// A copy of an attribute set or a list of operations, in which references are replaced by their targets. It lacks
    /// the [`DROPPED_META_ATTRIBUTES`].
    fn resolved_copy(&self, list: &'a Element) -> Element {
        let list = self.references.resolve(list).unwrap_or(list);
        let mut copy = list.clone();
        copy.nodes_mut().clear();

        for child in list.children() {
            let mut entry = self.references.resolve(child).unwrap_or(child).clone();
            // A reference may use its target's value under another name.
            if let Some(name) = child.attr("name") {
                entry.set_attr("name", name);
            }

            let is_dropped = list.name() == "meta_attributes"
                && entry.attr("name").is_some_and(|name| DROPPED_META_ATTRIBUTES.contains(&name));
            if !is_dropped {
                copy.push(entry);
            }
        }
        copy
    }

    /// Writes a lost default timeout into the operations of the primitive `id`. Adds `stop` and `demote` if they are
    /// missing.
    fn add_default_timeout(&self, id: &str, operations: &mut Element) {
        let Some(timeout) = self.lost_default_timeout else { return };

        for name in ["stop", "demote"] {
            let operation = Element::new("op")
                .with("id", format!("{id}-{name}-0"))
                .with("name", name)
                .with("interval", "0");
            add_if_needed_for_stop(operations, operation);
        }

        for operation in operations.children_mut() {
            if operation.attr("timeout").is_none() {
                operation.set_attr("timeout", timeout);
            }
        }
    }
}

/// The set of meta attributes that stops the resource `id`, and marks it as removed.
fn disabling_meta_attributes(id: &str) -> Element {
    let mut set = Element::new("meta_attributes").with("id", format!("{id}-{REMOVED}"));
    for (name, value) in [("target-role", "Stopped"), (REMOVED, "true")] {
        let pair = Element::new("nvpair")
            .with("id", format!("{id}-{REMOVED}-{name}"))
            .with("name", name)
            .with("value", value);
        set = set.with_child(pair);
    }
    set
}

/// Adds an operation if a stop involves it, and none of its name is there yet. Other operations are left out because
/// the `on-fail` of an earlier start or monitor could block the stop.
fn add_if_needed_for_stop(operations: &mut Element, operation: Element) {
    let name = operation.attr("name");
    let is_part_of_stop = matches!(name, Some("stop" | "demote" | "notify"));
    let is_recurring = operation.attr("interval").and_then(milliseconds).is_some_and(|ms| ms != 0);
    let is_duplicate = operations.children().any(|existing| existing.attr("name") == name);

    if is_part_of_stop && !is_recurring && !is_duplicate {
        operations.push(operation);
    }
}
