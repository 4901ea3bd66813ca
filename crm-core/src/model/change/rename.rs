//! Renames of resources, and how everything that refers to a resource follows one.

use std::collections::{BTreeMap, BTreeSet};

use super::tree::{is_resource, resources};
use crate::agents::DRBD_CONSTRAINT;
use crate::cib::{Element, requests, restart};

/// Resources that get other IDs at the same moment, so two of them can swap theirs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Renames(BTreeMap<String, String>);

impl Renames {
    /// A single rename.
    pub fn one(old: &str, new: &str) -> Renames {
        Renames::from_iter([(old, new)])
    }

    /// Whether nothing is renamed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each old ID with its new one.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(old, new)| (old.as_str(), new.as_str()))
    }

    /// The new IDs by the old ones, as a commit carries them.
    pub fn to_map(&self) -> BTreeMap<String, String> {
        self.0.clone()
    }

    /// Adds a rename.
    pub fn insert(&mut self, old: &str, new: &str) {
        self.0.insert(old.into(), new.into());
    }

    /// Whether the resource that had this ID is renamed.
    pub fn contains(&self, old: &str) -> bool {
        self.0.contains_key(old)
    }

    /// What an ID is afterwards.
    pub fn new_id<'a>(&'a self, id: &'a str) -> &'a str {
        self.0.get(id).map_or(id, String::as_str)
    }

    /// The renames that revert these.
    #[must_use]
    pub fn inverse(&self) -> Renames {
        self.iter().map(|(old, new)| (new, old)).collect()
    }

    /// Those that describe the change from one configuration to another.
    ///
    /// Both IDs must be part of the change. Otherwise a user who may not edit a resource could claim its secrets.
    #[must_use]
    pub fn between(&self, old: &Element, new: &Element) -> Renames {
        if self.is_empty() {
            return Renames::default();
        }
        let before = resources(old);
        let after = resources(new);
        let is_changed = |id: &str| before.get(id) != after.get(id);

        let mut taken = BTreeSet::new();
        let applies = |&(old_id, new_id): &(&str, &str)| {
            before.contains_key(old_id)
                && after.contains_key(new_id)
                && is_changed(old_id)
                && is_changed(new_id)
        };
        self.iter().filter(applies).filter(|(_, new_id)| taken.insert(*new_id)).collect()
    }

    /// A copy of an element after [`apply`](Self::apply).
    pub fn applied_to(&self, element: &Element) -> Element {
        let mut copy = element.clone();
        self.apply(&mut copy);
        copy
    }

    /// Renames the resources at or below an element, the references to them, and the constraints that are named after them.
    pub fn apply(&self, element: &mut Element) {
        if self.is_empty() {
            return;
        }

        let subject = element.attr("rsc").and_then(|id| self.0.get_key_value(id));
        if let Some(id) = subject.and_then(|(old, new)| constraint_id(element, old, new)) {
            element.set_attr("id", id);
        }

        for name in reference_attributes(element) {
            if let Some(ids) = element.attr(name) {
                let ids = Vec::from_iter(ids.split(',').map(|id| self.new_id(id))).join(",");
                element.set_attr(name, ids);
            }
        }
        element.children_mut().for_each(|child| self.apply(child));
    }
}

impl<S: AsRef<str>> FromIterator<(S, S)> for Renames {
    fn from_iter<I: IntoIterator<Item = (S, S)>>(pairs: I) -> Renames {
        let pairs = pairs.into_iter().filter(|(old, new)| old.as_ref() != new.as_ref());
        Renames(pairs.map(|(old, new)| (old.as_ref().into(), new.as_ref().into())).collect())
    }
}

/// The attributes of an element that name resources.
fn reference_attributes(element: &Element) -> &'static [&'static str] {
    match element.name() {
        _ if is_resource(element) => &["id", "template"],
        "resource_ref" | "obj_ref" => &["id"],
        "rsc_location" | "rsc_colocation" | "rsc_ticket" => &["rsc", "with-rsc"],
        "rsc_order" => &["first", "then"],
        "acl_permission" => &["reference"],
        "fencing-level" => &["devices"],
        _ => &[],
    }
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

/// The renames and deletions of a sequence of edits or commits, in their order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trail(Vec<Step>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Renamed(Renames),
    Deleted(String),
}

impl Trail {
    /// Resources have been renamed.
    pub fn rename(&mut self, renames: Renames) {
        if !renames.is_empty() {
            self.0.push(Step::Renamed(renames));
        }
    }

    /// A resource has been deleted, so a later one with its ID is another resource.
    pub fn delete(&mut self, id: &str) {
        self.0.push(Step::Deleted(id.into()));
    }

    /// Drops the steps of an earlier state of this trail.
    pub fn start_after(&mut self, earlier: &Trail) {
        if self.0.starts_with(&earlier.0) {
            self.0.drain(..earlier.0.len());
        }
    }

    /// The renames from before the first step to after the last.
    pub fn net(&self) -> Renames {
        // By current ID: the first ID, or none for a resource that did not exist then. Other IDs have not changed.
        let mut origins: BTreeMap<&str, Option<&str>> = BTreeMap::new();
        for step in &self.0 {
            match step {
                Step::Deleted(id) => _ = origins.insert(id, None),
                Step::Renamed(renames) => {
                    let mut moved = Vec::new();
                    for (old, new) in renames.iter() {
                        let origin = origins.insert(old, None).unwrap_or(Some(old));
                        moved.push((new, origin));
                    }
                    origins.extend(moved);
                }
            }
        }
        origins.into_iter().filter_map(|(id, origin)| Some((origin?, id))).collect()
    }
}
