//! Recognizing renamed resources, and renaming them with everything that refers to them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Identity, in_order, is_resource, primitives, resources};
use crate::agents::{Facts, IdUse};
use crate::cib::attributes::value_in;
use crate::cib::{Element, requests, restart};
use crate::model::ownership::DRBD_CONSTRAINT;

/// A resource that has got another ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rename {
    /// The ID that it had.
    pub old: String,
    /// The ID that it has.
    pub new: String,
    /// It is a primitive whose running instances can be taken over. Other primitives are stopped and started.
    pub keeps_running: bool,
}

/// The renames between two configurations, members before their containers.
///
/// A primitive is renamed if it is gone, and a new one has its [`Identity`]. Several equal ones are paired in document
/// order. A group or clone is renamed if it is gone, and a new one has one of its members. In `new`, a `resource_ref` may
/// stand for a member.
pub fn recognize(old: &Element, new: &Element) -> Vec<Rename> {
    let (before, after) = (resources(old), resources(new));
    let differs = |element: &Element, other: Option<&&Element>| {
        other.is_none_or(|it| it.name() != element.name())
    };
    let gone = Vec::from_iter(in_order(old).filter(|(id, it)| differs(it, after.get(id))));
    let added = Vec::from_iter(in_order(new).filter(|(id, _)| !before.contains_key(id)));
    if gone.is_empty() || added.is_empty() {
        return Vec::new();
    }
    let mut heirs: BTreeMap<Identity, VecDeque<&str>> = BTreeMap::new();
    for (id, identity) in added.iter().filter_map(|(id, it)| Some((id, Identity::of(it, &after)?)))
    {
        heirs.entry(identity).or_default().push_back(id);
    }
    let within = |tags: &[&str]| {
        BTreeSet::from_iter(
            before.values().filter(|it| tags.contains(&it.name())).flat_map(|it| primitives(it)),
        )
    };
    let (cloned, bundled) = (within(&["clone", "master"]), within(&["bundle"]));
    let mut all = Vec::new();
    for (id, element) in &gone {
        let Some(identity) = Identity::of(element, &before) else { continue };
        let Some(heir) = heirs.get_mut(&identity).and_then(VecDeque::pop_front) else { continue };
        let shares_id = match Facts::of(&identity.kind).id_use {
            IdUse::Local => false,
            IdUse::SharedInClone => cloned.contains(id),
            IdUse::Shared => true,
        };
        let is_bound = shares_id
            || bundled.contains(id)
            || value_in(element, "meta_attributes", "remote-node").is_some();
        all.push(Rename { old: (*id).into(), new: heir.into(), keeps_running: !is_bound });
    }
    for tags in [&["group"][..], &["clone", "master"]] {
        let is_meant = |(_, element): &&(&str, &Element)| tags.contains(&element.name());
        let containers = added.iter().filter(is_meant);
        let mut container_of = BTreeMap::from_iter(
            containers.flat_map(|(id, it)| members(it).map(move |member| (member, *id))),
        );
        for (id, element) in gone.iter().filter(is_meant) {
            if let Some(&heir) =
                members(element).find_map(|member| container_of.get(new_id(&all, member)))
            {
                container_of.retain(|_, container| *container != heir);
                all.push(Rename { old: (*id).into(), new: heir.into(), keeps_running: false });
            }
        }
    }
    all
}

fn members(container: &Element) -> impl Iterator<Item = &str> {
    container
        .children()
        .filter(|it| is_resource(it) || it.name() == "resource_ref")
        .filter_map(Element::id)
}

/// What an ID is after some renames.
pub fn new_id<'a>(renames: &'a [Rename], id: &'a str) -> &'a str {
    renames.iter().find(|it| it.old == id).map_or(id, |it| &it.new)
}

/// Renames resources at or below an element, the references to them, and the constraints that are named after them.
pub fn apply(element: &mut Element, renames: &[Rename]) {
    if renames.is_empty() {
        return;
    }
    let subject = renames.iter().find(|it| element.attr("rsc") == Some(&it.old));
    if let Some(id) = subject.and_then(|it| constraint_id(element, &it.old, &it.new)) {
        element.set_attr("id", id);
    }
    let attributes: &[&str] = match element.name() {
        _ if is_resource(element) => &["id", "template"],
        "resource_ref" | "obj_ref" => &["id"],
        "rsc_location" | "rsc_colocation" | "rsc_ticket" => &["rsc", "with-rsc"],
        "rsc_order" => &["first", "then"],
        "acl_permission" => &["reference"],
        "fencing-level" => &["devices"],
        _ => &[],
    };
    for name in attributes {
        if let Some(ids) = element.attr(name) {
            let ids = Vec::from_iter(ids.split(',').map(|id| new_id(renames, id))).join(",");
            element.set_attr(name, ids);
        }
    }
    element.children_mut().for_each(|child| apply(child, renames));
}

/// `resource clear` and DRBD's handler find their constraints by the ID.
pub(crate) fn constraint_id(constraint: &Element, old: &str, new: &str) -> Option<String> {
    let id = constraint.id()?;
    if requests::is_request(constraint) || restart::is_part_of_request(constraint) {
        let (verb, rest) = id.strip_prefix("cli-")?.split_once('-')?;
        return Some(format!("cli-{verb}-{new}{}", rest.strip_prefix(old)?));
    }
    Some(format!("{}{new}", id.strip_suffix(old).filter(|_| id.starts_with(DRBD_CONSTRAINT))?))
}
