//! Whether a user may lead a document from one state to another.

use std::collections::BTreeMap;

use super::commands::{PRIVILEGED, defined_values};
use super::{Policy, Rights};
use crate::cib::{Child, Element};
use crate::model::status;
use crate::xpath::Index;

/// What every commit changes at the root, whoever makes it.
const BOOKKEEPING: [&str; 7] = [
    "admin_epoch",
    "epoch",
    "num_updates",
    "cib-last-written",
    "update-origin",
    "update-client",
    "update-user",
];

/// Elements whose id refers to another object. Creating one is a change in itself.
const REFERENCES: [&str; 3] = ["resource_ref", "obj_ref", "role"];

/// A change that the user may not make.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("access control lists do not allow this user to change {path}")]
pub struct Denied {
    /// The element, from the root.
    pub path: String,
}

impl Policy {
    /// Whether the user may make `after` of `before`, whose lists this policy is from.
    ///
    /// # Errors
    /// The first element that he may not change.
    pub fn allows(&self, before: &Element, after: &Element) -> Result<(), Denied> {
        let (old, new) = (Index::new(before), Index::new(after));
        let (old, new) = (Rights::new(self, &old), Rights::new(self, &new));
        let change = Change { old, new };
        change.compare(0, 0)?;

        let has_new_value =
            |name: &&str| !defined_values(after, name).is_subset(&defined_values(before, name));
        if !may_define_resources(&change.old)
            && let Some(name) = PRIVILEGED.into_iter().find(has_new_value)
        {
            let path = format!("{name}, which takes write access to /cib/configuration/resources");
            return Err(Denied { path });
        }
        Ok(())
    }
}

struct Change<'a> {
    old: Rights<'a>,
    new: Rights<'a>,
}

fn denied(rights: &Rights<'_>, at: usize) -> Denied {
    let steps = std::iter::successors(Some(at), |at| rights.index.parent(*at));
    let step = |at| match rights.index.element(at) {
        e if e.id().is_some() => format!("/{}[@id='{}']", e.name(), e.id().unwrap_or_default()),
        e => format!("/{}", e.name()),
    };
    let mut steps: Vec<String> = steps.map(step).collect();
    steps.reverse();
    Denied { path: steps.concat() }
}

fn may_define_resources(rights: &Rights<'_>) -> bool {
    let index = rights.index;
    let child = |parent, name| index.children(parent).find(|&at| index.element(at).name() == name);
    let section = child(0, "configuration").and_then(|at| child(at, "resources"));
    section.is_some_and(|at| rights.writable[at])
}

fn text_and_comments(element: &Element) -> impl Iterator<Item = &Child> {
    element.nodes().iter().filter(|node| !matches!(node, Child::Element(_)))
}

/// The children by name and id. Of those that have the same, each has its number among them.
fn children<'a>(
    rights: &Rights<'a>,
    of: usize,
) -> BTreeMap<(&'a str, Option<&'a str>, usize), usize> {
    let mut all = BTreeMap::new();
    for at in rights.index.children(of) {
        let element = rights.index.element(at);
        let (name, id) = (element.name(), element.id());
        let same = (0..).find(|n| !all.contains_key(&(name, id, *n))).unwrap_or(0);
        all.insert((name, id, same), at);
    }
    all
}

impl Change<'_> {
    fn compare(&self, old: usize, new: usize) -> Result<(), Denied> {
        let (before, after) = (self.old.index.element(old), self.new.index.element(new));
        if before == after {
            return Ok(());
        }
        let counts = |name: &str| {
            old > 0 || !(BOOKKEEPING.contains(&name) || status::is_root_attribute(name))
        };
        let own = |e: &Element| -> BTreeMap<String, String> {
            let all = e.attrs().filter(|(name, _)| counts(name));
            all.map(|(name, value)| (name.to_string(), value.to_string())).collect()
        };
        let (was, is) = (children(&self.old, old), children(&self.new, new));
        let order =
            |rights: &Rights<'_>, of, mine: &BTreeMap<_, usize>, others: &BTreeMap<_, usize>| {
                let places: BTreeMap<usize, _> = mine.iter().map(|(key, at)| (*at, *key)).collect();
                let common = rights.index.children(of).filter_map(|at| places.get(&at).copied());
                common.filter(|key| others.contains_key(key)).collect::<Vec<_>>()
            };
        let same = own(before) == own(after)
            && text_and_comments(before).eq(text_and_comments(after))
            && order(&self.old, old, &was, &is) == order(&self.new, new, &is, &was);
        if !(same || self.old.writable[old] && self.new.writable[new]) {
            return Err(denied(&self.old, old));
        }
        for (key, &at) in &was {
            match is.get(key) {
                Some(&there) => self.compare(at, there)?,
                None => self.delete(at)?,
            }
        }
        is.iter()
            .filter(|(key, _)| !was.contains_key(*key))
            .try_for_each(|(_, &at)| self.create(at))
    }

    /// Names what was to go, and not what in it is denied: that may be hidden from the user.
    fn delete(&self, at: usize) -> Result<(), Denied> {
        let mut inside = at..self.old.index.end(at);
        let open = self.old.writable[at] && !inside.any(|inner| self.old.denied[inner]);
        if open { Ok(()) } else { Err(denied(&self.old, at)) }
    }

    /// An element that the user may not write can still be created as a container for one that the user may write:
    /// it must have nothing but an id, must not be empty, and must be outside the `acls` section.
    fn create(&self, at: usize) -> Result<(), Denied> {
        let index = self.new.index;
        let element = index.element(at);
        let mut ancestors = std::iter::successors(index.parent(at), |at| index.parent(*at));
        let is_container = element.attrs().all(|(name, _)| name == "id")
            && !REFERENCES.contains(&element.name())
            && index.children(at).next().is_some()
            && !ancestors.any(|at| index.element(at).name() == "acls");
        if !is_container && !self.new.writable[at] {
            return Err(denied(&self.new, at));
        }
        index.children(at).try_for_each(|child| self.create(child))
    }
}
