//! Resolving the names of resources, tags and nodes in a request.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use crm_language::vocabulary::{boolean, nearest};
use crm_language::{Kind, is_member};

use crate::error::{Error, Reason, Result};

/// The resources that a name means: itself, or those of a tag.
pub fn named(configuration: &Configuration, id: &str) -> Vec<String> {
    // Tags may name tags, also in a cycle.
    let (mut found, mut seen, mut open) = (Vec::new(), BTreeSet::new(), vec![id]);
    while let Some(id) = open.pop() {
        match configuration.find(id).filter(|_| seen.insert(id)) {
            Some(o) if o.kind == Kind::Tag => {
                open.extend(o.element.children().rev().filter_map(Element::id))
            }
            Some(o) if o.kind.is_resource() => found.push(id.to_string()),
            _ => {}
        }
    }
    found
}

/// Like [`named`], for a name that must exist.
///
/// # Errors
/// [`Error::NoSuchResource`].
pub fn targets(configuration: &Configuration, id: &str) -> Result<Vec<String>> {
    let ids = Some(named(configuration, id)).filter(|ids| !ids.is_empty());
    ids.ok_or_else(|| no_such_resource(configuration, id))
}

/// The error for an ID that is no resource, with the one that may have been meant.
pub fn no_such_resource(configuration: &Configuration, id: &str) -> Error {
    let objects = configuration.objects();
    let resources = objects.iter().filter(|object| object.kind.is_resource() && object.id != id);
    let nearest = nearest(id, resources.map(|object| object.id)).map(str::to_string);
    Error::NoSuchResource { id: id.into(), nearest }
}

/// Checks that `id` is one resource, as the command `verb` requires.
///
/// # Errors
/// It does not exist, or is a tag.
pub fn require_resource(configuration: &Configuration, id: &str, verb: &str) -> Result<()> {
    if configuration.find_resource(id).is_some() {
        return Ok(());
    }
    let help = format!("name one of {}", targets(configuration, id)?.join(", "));
    let reason = Reason::new(format!("{id} is a tag, and {verb} takes one resource"));
    Err(reason.help(help).about(id).into())
}

/// Checks that a member, remote or guest node has this name.
///
/// # Errors
/// [`Error::NoSuchNode`].
pub fn require_node(configuration: &Configuration, name: &str) -> Result<()> {
    if configuration.has_node(name) {
        return Ok(());
    }
    let names = configuration.all_node_names();
    let is_same_host = |it: &&str| it.split('.').next() == name.split('.').next();
    let names = || names.iter().map(String::as_str);
    let nearest = names().find(is_same_host).or_else(|| nearest(name, names())).map(str::to_string);
    Err(Error::NoSuchNode { name: name.into(), nearest })
}

/// The primitives in a resource or tag. A name that is not configured stands for itself.
pub fn primitives(cib: &Element, configuration: &Configuration, id: &str) -> Vec<String> {
    let ids = targets(configuration, id).unwrap_or_else(|_| vec![id.into()]);
    ids.iter().flat_map(|id| super::primitives(cib, id)).collect()
}

pub(crate) fn is_promotable(configuration: &Configuration, id: &str) -> bool {
    match configuration.find_resource(id).map(|object| object.kind) {
        Some(Kind::Master) => true,
        Some(Kind::Clone) => {
            configuration.value(id, "meta_attributes", "promotable").and_then(boolean) == Some(true)
        }
        Some(Kind::Bundle) => configuration.find_resource(id).is_some_and(|bundle| {
            let parts = || bundle.element.children();
            let most = parts().find_map(|part| part.attr("promoted-max").or(part.attr("masters")));
            parts().any(is_member)
                && most.and_then(|n| n.parse::<u32>().ok()).is_some_and(|n| n > 0)
        }),
        _ => false,
    }
}

/// The resource that carries the meta attributes and constraints of `id`: the clone or bundle around it, unless it is
/// a member of a group.
pub(crate) fn owner(configuration: &Configuration, id: &str) -> String {
    match configuration.find_resource(id).and_then(|object| object.parent) {
        Some(parent) if parent.name() != "group" => {
            owner(configuration, parent.id().unwrap_or_default())
        }
        _ => id.to_string(),
    }
}

/// Every resource inside a group, clone or bundle.
pub(crate) fn members(configuration: &Configuration, id: &str) -> Vec<String> {
    let element = configuration.find_resource(id).map(|object| object.element);
    let inside = element.into_iter().flat_map(|e| e.descendants().skip(1));
    inside.filter(|e| is_member(e)).filter_map(Element::id).map(str::to_owned).collect()
}

/// The top-level resource that is or contains a resource.
pub fn outermost(configuration: &Configuration, id: &str) -> String {
    match configuration.find_resource(id).and_then(|object| object.parent?.id()) {
        Some(parent) => outermost(configuration, parent),
        None => id.into(),
    }
}
