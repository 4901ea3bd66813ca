//! Renames of resources, and how everything that refers to a resource follows one.
//!
//! [`Renames`] are those of one step, such as a commit. A [`Trail`] collects several steps and reduces them to one: a →
//! b followed by b → c gives a → c.

use std::collections::{BTreeMap, BTreeSet};

use super::tree::{is_resource, resources};
use crate::agents::DRBD_CONSTRAINT;
use crate::cib::{Element, requests, restart};

/// A map from old to new IDs. All of these renames happen at the same moment, so two resources can swap their IDs.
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

    /// The ID after the renames. An ID that is not renamed is returned unchanged.
    pub fn new_id<'a>(&'a self, id: &'a str) -> &'a str {
        self.0.get(id).map_or(id, String::as_str)
    }

    /// The renames that revert these.
    #[must_use]
    pub fn inverse(&self) -> Renames {
        self.iter().map(|(old, new)| (new, old)).collect()
    }

    /// Keeps the renames that describe the change from one configuration to another, and at most one for each new ID.
    ///
    /// Both IDs must be part of the change. Secrets are copied to the new ID, so a user who may not edit a resource
    /// could otherwise obtain its secrets by stating that it has been renamed to a resource of their own.
    #[must_use]
    pub fn between(&self, old: &Element, new: &Element) -> Renames {
        if self.is_empty() {
            return Renames::default();
        }

        let before = resources(old);
        let after = resources(new);
        let is_changed = |id: &str| before.get(id) != after.get(id);

        let mut taken_ids = BTreeSet::new();
        let mut valid = Vec::new();
        for (old_id, new_id) in self.iter() {
            let both_exist = before.contains_key(old_id) && after.contains_key(new_id);
            let describes_change = both_exist && is_changed(old_id) && is_changed(new_id);
            if describes_change && taken_ids.insert(new_id) {
                valid.push((old_id, new_id));
            }
        }
        Renames::from_iter(valid)
    }

    /// A copy of an element after [`apply`](Self::apply).
    pub fn applied_to(&self, element: &Element) -> Element {
        let mut copy = element.clone();
        self.apply(&mut copy);
        copy
    }

    /// Renames the resources at or below an element, the references to them, and the constraints that are named after
    /// them.
    pub fn apply(&self, element: &mut Element) {
        if self.is_empty() {
            return;
        }

        // A constraint's ID comes first, while `rsc` still has the resource's old ID.
        if let Some(old) = element.attr("rsc")
            && let Some(new) = self.0.get(old)
            && let Some(id) = constraint_id(element, old, new)
        {
            element.set_attr("id", id);
        }

        for attribute in reference_attributes(element) {
            if let Some(old_ids) = element.attr(attribute) {
                // The `devices` of a fencing level are a comma-separated list. Any other value is a list of one.
                let new_ids: Vec<&str> = old_ids.split(',').map(|id| self.new_id(id)).collect();
                element.set_attr(attribute, new_ids.join(","));
            }
        }

        for child in element.children_mut() {
            self.apply(child);
        }
    }
}

/// Looks renames up backwards, from the new ID to the old one.
pub(super) struct OldIds(Renames);

impl OldIds {
    pub(super) fn new(renames: &Renames) -> OldIds {
        OldIds(renames.inverse())
    }

    /// Whether the resource with this ID had another one before the renames.
    pub(super) fn is_renamed(&self, new_id: &str) -> bool {
        self.0.contains(new_id)
    }

    /// The ID before the renames. An ID that is not the result of a rename is returned unchanged.
    pub(super) fn of<'a>(&'a self, new_id: &'a str) -> &'a str {
        self.0.new_id(new_id)
    }
}

/// Collects `(old ID, new ID)` pairs, except those whose IDs are equal.
impl<S: AsRef<str>> FromIterator<(S, S)> for Renames {
    fn from_iter<I: IntoIterator<Item = (S, S)>>(pairs: I) -> Renames {
        let pairs = pairs.into_iter().filter(|(old, new)| old.as_ref() != new.as_ref());
        Renames(pairs.map(|(old, new)| (old.as_ref().into(), new.as_ref().into())).collect())
    }
}

/// The attributes of an element that name resources.
fn reference_attributes(element: &Element) -> &'static [&'static str] {
    if is_resource(element) {
        return &["id", "template"];
    }

    match element.name() {
        "resource_ref" | "obj_ref" => &["id"],
        "rsc_location" | "rsc_colocation" | "rsc_ticket" => &["rsc", "with-rsc"],
        "rsc_order" => &["first", "then"],
        "acl_permission" => &["reference"],
        "fencing-level" => &["devices"],
        _ => &[],
    }
}

/// The new ID of a constraint whose resource is renamed from `old` to `new`, or `None` if it keeps its ID.
///
/// `resource clear` and DRBD's handler find their constraints by an ID that contains the resource's, so those follow.
pub(crate) fn constraint_id(constraint: &Element, old: &str, new: &str) -> Option<String> {
    let id = constraint.id()?;

    // A request is a constraint that a command such as `resource move`, `ban` or `restart` has created. Its ID is
    // `cli-VERB-RESOURCE`, possibly with a suffix.
    if requests::is_request(constraint) || restart::is_part_of_request(constraint) {
        let (verb, rest) = id.strip_prefix("cli-")?.split_once('-')?;
        let suffix = rest.strip_prefix(old)?;
        return Some(format!("cli-{verb}-{new}{suffix}"));
    }

    // The ID of DRBD's constraint ends with the resource's.
    if id.starts_with(DRBD_CONSTRAINT) {
        let prefix = id.strip_suffix(old)?;
        return Some(format!("{prefix}{new}"));
    }
    None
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
    /// Records that resources have been renamed.
    pub fn rename(&mut self, renames: Renames) {
        if !renames.is_empty() {
            self.0.push(Step::Renamed(renames));
        }
    }

    /// Records that a resource has been deleted. A later resource with its ID is a different one.
    pub fn delete(&mut self, id: &str) {
        self.0.push(Step::Deleted(id.into()));
    }

    /// Drops the steps that this trail had when it was `earlier`. Does nothing unless it begins with those steps.
    pub fn start_after(&mut self, earlier: &Trail) {
        if self.0.starts_with(&earlier.0) {
            self.0.drain(..earlier.0.len());
        }
    }

    /// The renames from before the first step to after the last.
    pub fn net(&self) -> Renames {
        // For each ID that a step has touched, where the resource that has it at this point comes from.
        let mut origins: BTreeMap<&str, Origin<'_>> = BTreeMap::new();

        for step in &self.0 {
            match step {
                Step::Deleted(id) => {
                    origins.insert(id, Origin::Vacated);
                }
                Step::Renamed(renames) => {
                    // Vacate all old IDs before assigning the new ones, because resources may swap their IDs.
                    let mut moved = Vec::new();
                    for (old, new) in renames.iter() {
                        let recorded_origin = origins.insert(old, Origin::Vacated);
                        // An ID that no step has touched is its own origin.
                        moved.push((new, recorded_origin.unwrap_or(Origin::Id(old))));
                    }
                    origins.extend(moved);
                }
            }
        }

        let renames = origins.into_iter().filter_map(|(id, origin)| match origin {
            Origin::Id(original_id) => Some((original_id, id)),
            Origin::Vacated => None,
        });
        renames.collect()
    }
}

/// Where the resource that has an ID comes from.
enum Origin<'a> {
    /// It had this ID before the first step.
    Id(&'a str),
    /// The ID is unused, or belongs to a resource that was created after the first step.
    Vacated,
}
