//! The shape of the document: known elements and attributes, their values, unique ids,
//! references that lead somewhere. What is allowed is said by the schema that the document names
//! ([`crm_core::cib::schema`]); here it gets the words of the configuration.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::cib::schema::{Schema, Violation};
use crm_core::model::properties::written;

use crate::configuration::Configuration;
use crate::legacy::today;
use crate::{SchemaVersion, World as _, is_reference};

use super::{About, Finding};

/// Everything that does not fit the schema.
pub fn check(configuration: &Configuration) -> Vec<Finding> {
    let root = configuration.root();
    let mut out = Vec::new();
    let mut ids = BTreeSet::new();
    for element in root.descendants().filter(|e| !is_reference(e.name())) {
        // A remote node may have the name of its connection.
        if let Some(id) = element.id()
            && !ids.insert(id)
            && element.name() != "node"
            && root.child("nodes").is_none_or(|n| n.children().all(|n| n.id() != Some(id)))
        {
            out.push(
                Finding::error(format!(
                    "schema: the id '{id}' is there more than once; <{}> cannot have it",
                    element.name()
                ))
                .about(id),
            );
        }
    }
    for object in configuration.objects() {
        for element in object.element.descendants() {
            references(object.id, element, &ids, &mut out);
        }
    }
    match Schema::named(configuration.schema_name()) {
        Some(schema) => {
            // What was said above in better words is not said again.
            let said = |v: &Violation| {
                let about = v.about.clone().map(About::Word);
                v.is_identity() && about.is_some() && out.iter().any(|f| f.about == about)
            };
            let fresh: Vec<Violation> =
                schema.check(&configuration.document()).into_iter().filter(|v| !said(v)).collect();
            let older = older_violations(configuration, &fresh);
            out.extend(fresh.iter().map(|v| {
                let finding = finding(v, configuration);
                let is_old_notation =
                    older.as_ref().is_some_and(|all| all.iter().all(|o| o.id != v.id));
                if is_old_notation && finding.help.is_none() {
                    finding.help(OLD_NOTATION)
                } else {
                    finding
                }
            }));
        }
        None => out
            .push(Finding::error(format!("there is no schema '{}'", configuration.schema_name()))),
    }
    out.dedup();
    out
}

const OLD_NOTATION: &str = "schema 4.0 has dropped this notation, and it has no automatic conversion. Rewrite it, or \
     use the older schema: 'configure schema pacemaker-3.9', or 'cluster init schema=pacemaker-3.9' for a new cluster";

/// What schema 3.9 would refuse; none unless a newer schema has refused something.
fn older_violations(configuration: &Configuration, found: &[Violation]) -> Option<Vec<Violation>> {
    if found.is_empty() || configuration.schema() < SchemaVersion(4, 0) {
        return None;
    }
    let mut document = configuration.document();
    document.set_attr("validate-with", "pacemaker-3.9");
    Some(Schema::named("pacemaker-3.9")?.check(&document))
}

fn finding(violation: &Violation, configuration: &Configuration) -> Finding {
    if let Some(finding) = old_property(violation, configuration) {
        return finding;
    }
    let owner = violation.id.as_deref().and_then(|id| owner_of(configuration, id));
    let text = match &owner {
        Some(owner) if violation.id.as_deref() == Some(&**owner) => {
            format!("{owner}: schema: {}", violation.text)
        }
        Some(owner) => format!("{owner}: schema: {violation}"),
        None => format!("schema: {violation}"),
    };
    let finding = Finding::error(text).at(owner.as_deref());
    match &violation.about {
        Some(about) => finding.about(about),
        None => finding,
    }
}

/// A property of old clusters, with what says it today.
fn old_property(violation: &Violation, configuration: &Configuration) -> Option<Finding> {
    let id = violation.id.as_deref()?;
    let (name, value) = written::pair_with_id(configuration.root(), id)?;
    let today = today(name, value)?;
    let set = owner_of(configuration, id).unwrap_or_default();
    let text = format!("{set}: schema: there is no property {name}={value} any more: {today}");
    let help = "leave it out; 'configure load' does that by itself";
    Some(Finding::error(text).at(Some(&set)).about_attribute(name).help(help))
}

/// The innermost object that contains the element of this id.
fn owner_of(configuration: &Configuration, id: &str) -> Option<String> {
    let objects = configuration.objects();
    let holds = |e: &Element| e.find_id(id).is_some();
    let found = objects.iter().rev().find(|o| holds(o.element));
    found.map(|o| o.id.to_string())
}

fn references(owner: &str, e: &Element, ids: &BTreeSet<&str>, out: &mut Vec<Finding>) {
    for name in ["rsc", "with-rsc", "first", "then"] {
        if e.name().starts_with("rsc_")
            && let Some(value) = e.attr(name).filter(|v| !ids.contains(v))
        {
            let text = format!("{owner}: {name} references an unknown ID '{value}'");
            out.push(Finding::error(text).at(Some(owner)).dangling(value));
        }
    }
    if let Some(reference) = e.attr("id-ref").filter(|r| !ids.contains(r)) {
        let text = format!("{owner}: $id-ref={reference}: '{reference}' not found");
        out.push(Finding::error(text).at(Some(owner)).about(reference));
    }
    if let Some(template) = e.attr("template").filter(|t| !ids.contains(t)) {
        let text = format!("{owner}: @{template} references an unknown ID '{template}'");
        out.push(Finding::error(text).at(Some(owner)).dangling(template));
    }
    if e.name() == "resource_ref"
        && let Some(id) = e.id().filter(|id| !ids.contains(id))
    {
        let text = format!("{owner}: the set references an unknown ID '{id}'");
        out.push(Finding::error(text).at(Some(owner)).dangling(id));
    }
}
