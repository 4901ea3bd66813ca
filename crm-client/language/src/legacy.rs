//! Dumps of older clusters, brought to today's words.

use crm_core::cib::{Element, Fate, property_fate};

use crate::{Kind, Statement};

/// Properties that the cluster itself writes, or that are gone.
const DROPPED: &[(&str, &str)] = &[
    ("dc-version", "the cluster writes it"),
    ("cluster-infrastructure", "the cluster writes it"),
    ("cluster-name", "it is set in cluster.conf"),
    ("last-lrm-refresh", "the cluster writes it"),
    ("have-watchdog", "the cluster writes it"),
    ("stop-all-resources-on-quorum-loss", "use no-quorum-policy"),
    ("startup-fencing-default", "it is gone"),
    ("remove-after-stop", "it is gone"),
    ("short-resource-names", "it is gone"),
    ("transition-idle-timeout", "it is gone"),
];

const META: &[(&str, &str)] = &[
    ("master-max", "promoted-max"),
    ("master-node-max", "promoted-node-max"),
    ("master_max", "promoted-max"),
    ("master_node_max", "promoted-node-max"),
];

/// Translates statements in place; what was done, a line each.
pub fn translate<'a>(statements: impl Iterator<Item = &'a mut Statement>) -> Vec<String> {
    let mut said = Vec::new();
    for statement in statements {
        let id = statement.id.as_ref().map(|i| i.id.clone()).unwrap_or_default();
        if statement.kind == Kind::Property {
            properties(statement, &mut said);
        }
        if statement.kind == Kind::Master {
            statement.kind = Kind::Clone;
            make_promotable(&mut statement.element);
            said.push(format!("{id}: ms is a clone with promotable=true now"));
        }
        let mut changes = Vec::new();
        words(&mut statement.element, &mut changes);
        for inner in &mut statement.embedded {
            words(inner, &mut changes);
        }
        changes.sort();
        changes.dedup();
        said.extend(changes.into_iter().map(|c| format!("{id}: {c}")));
    }
    said
}

/// Turns a `master` element into a clone with `promotable=true`.
pub(crate) fn make_promotable(element: &mut Element) {
    element.rename("clone");
    for set in element.children_mut().filter(|c| c.name() == "meta_attributes") {
        set.retain(|pair| pair.attr("name") != Some("promotable"));
    }
    let pair = Element::new("nvpair").with("name", "promotable").with("value", "true");
    // A set that is shared, or that holds only under a rule, is no place for it.
    let is_plain = |set: &Element| {
        set.name() == "meta_attributes"
            && set.attr("id-ref").is_none()
            && set.child("rule").is_none()
    };
    match element.find_child_mut(is_plain) {
        Some(set) => set.push(pair),
        None => element.push(Element::new("meta_attributes").with_child(pair)),
    }
}

fn properties(statement: &mut Statement, said: &mut Vec<String>) {
    statement.element.retain(|pair| {
        let name = pair.attr("name").unwrap_or_default();
        let gone = DROPPED.iter().find(|(dropped, _)| *dropped == name);
        said.extend(gone.map(|(_, why)| format!("property {name} is left out: {why}")));
        gone.is_none()
    });
}

/// A default that an old property becomes: for resources or operations, its name and its value.
pub type Default = (Kind, String, String);

/// Brings the properties of old clusters to what they are today, as an upgrade of the CIB does: the
/// defaults that some have become, and what was done, a line each.
pub fn todays_properties<'a>(
    statements: impl Iterator<Item = &'a mut Statement>,
) -> (Vec<Default>, Vec<String>) {
    let (mut defaults, mut said) = (Vec::new(), Vec::new());
    for statement in statements.filter(|s| s.kind == Kind::Property) {
        for pair in statement.element.children_mut() {
            let name = pair.attr("name").unwrap_or_default();
            if let Fate::Rename(new) = property_fate(name, pair.attr("value").unwrap_or_default()) {
                said.push(format!("property {name} is {new} now"));
                pair.set_attr("name", new);
            }
        }
        statement.element.retain(|pair| {
            let name = pair.attr("name").unwrap_or_default();
            let value = pair.attr("value").unwrap_or_default();
            let Some(today) = today(name, value) else { return true };
            let fate = property_fate(name, value);
            let verb = if matches!(fate, Fate::Drop) { "left out" } else { "converted" };
            said.push(format!("property {name}={value} is {verb}: {today}"));
            match fate {
                Fate::ToResources(new, value) => {
                    defaults.push((Kind::RscDefaults, new.to_string(), value));
                }
                Fate::ToOperations(new) => {
                    defaults.push((Kind::OpDefaults, new.to_string(), value.to_string()));
                }
                Fate::Keep | Fate::Rename(_) | Fate::Drop => {}
            }
            false
        });
    }
    (defaults, said)
}

/// What says today what a property said that is gone; `None` for one that is not.
pub fn today(name: &str, value: &str) -> Option<String> {
    Some(match property_fate(name, value) {
        Fate::Keep => return None,
        Fate::Rename(new) => format!("it is called {new} now"),
        Fate::ToResources(new, value) => format!("it is 'rsc_defaults {new}={value}' now"),
        Fate::ToOperations(new) => format!("it is 'op_defaults {new}={value}' now"),
        Fate::Drop => match name {
            "cluster-infrastructure" => "the cluster writes it itself".into(),
            "expected-quorum-votes" => "votes are set in cluster.conf now".into(),
            "notification-agent" | "notification-recipient" => "use 'alert'".into(),
            _ => "it has no effect any more".into(),
        },
    })
}

/// The properties of a set that another setting has replaced, each with what says it today.
pub fn replaced_properties(set: &Element) -> impl Iterator<Item = (&str, String)> {
    set.children().filter_map(|pair| {
        let (name, value) = (pair.attr("name")?, pair.attr("value")?);
        let is_replaced = !matches!(property_fate(name, value), Fate::Keep | Fate::Drop);
        Some((
            name,
            today(name, value)
                .filter(|_| is_replaced && crate::properties::find(name).is_none())?,
        ))
    })
}

/// Roles and meta attributes in an element and everything in it.
fn words(element: &mut Element, said: &mut Vec<String>) {
    for attribute in ["role", "rsc-role", "with-rsc-role"] {
        let new = match element.attr(attribute) {
            Some("Master") => "Promoted",
            Some("Slave") => "Unpromoted",
            _ => continue,
        };
        let old = element.attr(attribute).unwrap_or_default().to_string();
        element.set_attr(attribute, new);
        said.push(format!("role {old} is {new} now"));
    }
    if element.name() == "nvpair" {
        let name = element.attr("name").unwrap_or_default().to_string();
        if let Some((_, new)) = META.iter().find(|(old, _)| *old == name) {
            element.set_attr("name", new);
            said.push(format!("{name} is {new} now"));
        }
        if name == "target-role" {
            let new = match element.attr("value") {
                Some("Master") => Some("Promoted"),
                Some("Slave") => Some("Unpromoted"),
                _ => None,
            };
            if let Some(new) = new {
                element.set_attr("value", new);
                said.push(format!("target-role is {new} now"));
            }
        }
    }
    element.children_mut().for_each(|c| words(c, said));
}
