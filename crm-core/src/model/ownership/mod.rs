//! Who owns an entry of the `configuration` section.
//!
//! Most of it is *configuration*: what the administrator wants. Two other kinds of state are stored there too, where
//! Pacemaker's tools and agents expect them, and a file or an earlier revision must not overwrite them:
//!
//! - A *hold* is an operator's temporary instruction: standby, maintenance, a manual stop, move or ban.
//! - A *record* is what an agent, a fence handler or the cluster has noted, such as which database server has the newest data.

pub mod conflict;
mod purpose;
mod recognize;

use std::collections::BTreeMap;
use std::fmt;

pub use self::purpose::Purpose;
pub use self::recognize::DRBD_CONSTRAINT;
use self::recognize::Resources;
use super::properties::SECTION as PROPERTIES;
use crate::cib::{Child, Element};

/// The property set in which `cluster roll` records its progress.
pub const ROLL: &str = "crm-roll";
/// The same for `node rename`.
pub const RENAME: &str = "crm-rename";

/// What is not configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An operator's instruction, or the value that has ended one.
    Hold,
    /// What an agent or a handler has noted about a resource's data, or the progress of a command.
    Record,
    /// A property that describes the cluster itself, such as `dc-version`.
    Fact,
}

/// What contains an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Holder<'a> {
    Properties,
    Constraints,
    /// By name.
    Node(&'a str),
    Resource(&'a str),
}

/// A hold, a record or a fact.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    kind: Kind,
    holder: Holder<'a>,
    /// The set that contains a pair, and its index in the holder. Other entries are children of the holder.
    set: Option<(usize, &'a Element)>,
    /// The index in its parent.
    index: usize,
    element: &'a Element,
    /// The resource with which it ends.
    resource: Option<&'a str>,
    /// It also prevails over a configuration that has another value for it.
    is_binding: bool,
}

impl<'a> Entry<'a> {
    /// The name of a pair, or else the ID.
    fn name(&self) -> &'a str {
        self.set.and_then(|_| self.element.attr("name")).or(self.element.id()).unwrap_or_default()
    }

    fn key(&self) -> (Holder<'a>, &'a str) {
        (self.holder, self.name())
    }

    fn has_value_of(&self, other: &Entry<'_>) -> bool {
        match self.set {
            Some(_) => self.element.attr("value") == other.element.attr("value"),
            None => self.element == other.element,
        }
    }

    /// Whether it is what an agent or a handler has noted about a resource's data.
    fn describes_data(&self) -> bool {
        self.kind == Kind::Record && !recognize::is_progress(self.element)
    }

    fn is_in(&self, set: &Element) -> bool {
        self.set.is_some_and(|(_, own)| own.name() == set.name())
            && set.child("rule").is_none()
            && !recognize::is_progress(set)
    }

    /// Puts it into a configuration, in the position that it has in its own.
    fn restore(&self, configuration: &mut Element) {
        let Some(holder) = holder_in(configuration, self.holder) else { return };
        let Some((set_index, set)) = self.set else {
            holder.retain(|it| it.id() != self.element.id());
            return insert(holder, self.index, self.element.clone());
        };
        let mut pairs =
            holder.children_mut().filter(|it| self.is_in(it)).flat_map(Element::children_mut);
        if let Some(pair) = pairs.find(|pair| pair.attr("name") == Some(self.name())) {
            return pair.set_attr("value", self.element.attr("value").unwrap_or_default());
        }
        drop(pairs);
        if holder.position(|it| it.id() == set.id()).is_none() {
            let mut empty = set.clone();
            empty.retain(|it| it.name() != "nvpair");
            insert(holder, set_index, empty);
        }
        if let Some(own) = holder.find_child_mut(|it| it.id() == set.id()) {
            insert(own, self.index, self.element.clone());
        }
    }

    /// A handler's constraint, for the clone that has taken over the primitive of a deleted one. The handler finds it by an
    /// ID that ends with that of the clone.
    fn for_renamed_clone(&self, old: &Resources<'_>, new: &Resources<'_>) -> Option<Element> {
        let clone = self
            .resource
            .filter(|_| (self.kind, self.holder) == (Kind::Record, Holder::Constraints))?;
        let primitive = old.get(clone)?.child("primitive")?.id();
        let (heir, _) = new
            .iter()
            .find(|(_, it)| it.child("primitive").is_some_and(|it| it.id() == primitive))?;
        let stem = self.element.id()?.strip_suffix(clone)?;
        Some(self.element.clone().with("id", format!("{stem}{heir}")).with("rsc", heir))
    }

    /// Takes it out of a configuration, together with a set that has nothing else.
    fn remove(&self, configuration: &mut Element) {
        let Some(holder) = holder_in(configuration, self.holder) else { return };
        let Some((_, set)) = self.set else {
            return holder.retain(|it| it.id() != self.element.id());
        };
        if let Some(own) = holder.find_child_mut(|it| it.id() == set.id()) {
            own.retain(|pair| pair.attr("name") != Some(self.name()));
        }
        holder.retain(|it| it.id() != set.id() || it.child("nvpair").is_some());
    }
}

impl fmt::Display for Entry<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, value) = (self.name(), self.element.attr("value").unwrap_or_default());
        match (self.holder, self.set) {
            (Holder::Constraints, _) => write!(f, "location {name}"),
            (Holder::Properties, Some(_)) => write!(f, "property {name}={value}"),
            (Holder::Node(node), _) => write!(f, "{name}={value} of the node {node}"),
            (Holder::Resource(id), Some(_)) => write!(f, "{name}={value} of {id}"),
            (Holder::Properties | Holder::Resource(_), None) => f.write_str(name),
        }
    }
}

fn holder_in<'a>(configuration: &'a mut Element, holder: Holder<'_>) -> Option<&'a mut Element> {
    match holder {
        Holder::Properties => Some(configuration.child_or_insert(PROPERTIES)),
        Holder::Constraints => Some(configuration.child_or_insert("constraints")),
        Holder::Node(name) => {
            configuration.child_mut("nodes")?.find_child_mut(|it| it.attr("uname") == Some(name))
        }
        Holder::Resource(id) => configuration.child_mut("resources")?.find_id_mut(id),
    }
}

fn insert(parent: &mut Element, index: usize, element: Element) {
    let index = index.min(parent.nodes().len());
    parent.nodes_mut().insert(index, Child::Element(element.into()));
}

/// Gives `wanted` the records and facts of `current`, the configuration in force, and no others. Those of a resource that
/// only one of the two has are left as they are, except that the newest record of a database always stays. Returns the records that `wanted` would have changed.
pub fn keep_records(current: &Element, wanted: &mut Element) -> Vec<String> {
    keep(current, wanted, &[Kind::Record, Kind::Fact], Kind::Record)
}

/// As [`keep_records`], and also gives `wanted` the holds. A value that has ended a hold, such as `standby=off`, is kept only if `wanted`
/// has none. Returns the holds that `wanted` would have ended.
pub fn keep_holds_and_records(current: &Element, wanted: &mut Element) -> Vec<String> {
    keep(current, wanted, &[Kind::Hold, Kind::Record, Kind::Fact], Kind::Hold)
}

/// Entries are restored in document order, so that each gets its position back.
fn keep(current: &Element, wanted: &mut Element, kinds: &[Kind], reported: Kind) -> Vec<String> {
    let given = wanted.clone();
    let (ours, theirs) = (recognize::resources(current), recognize::resources(&given));
    let is_asked = |it: &Entry<'_>| kinds.contains(&it.kind);
    let is_shared = |it: &Entry<'_>| {
        it.resource.is_none_or(|id| ours.contains_key(id) && theirs.contains_key(id))
    };
    let offered = recognize::entries(&given, &theirs).into_iter().filter(is_asked);
    let mut offered: BTreeMap<_, _> = offered.map(|it| (it.key(), it)).collect();
    let mut kept = Vec::new();
    for entry in recognize::entries(current, &ours).into_iter().filter(is_asked) {
        if !is_shared(&entry)
            && !entry.set.is_some_and(|(_, set)| recognize::outlives_resources(set))
        {
            if let Some(renamed) = entry.for_renamed_clone(&ours, &theirs) {
                Entry { element: &renamed, ..entry }.restore(wanted);
            }
            continue;
        }
        let other = offered.remove(&entry.key());
        if other.is_none_or(|other| entry.is_binding && !entry.has_value_of(&other)) {
            entry.restore(wanted);
            kept.extend((entry.is_binding && entry.kind == reported).then(|| entry.to_string()));
        }
    }
    // A file may set a hold. A record that is gone must not return.
    for entry in
        offered.values().filter(|it| is_shared(it) && it.is_binding && it.kind != Kind::Hold)
    {
        entry.remove(wanted);
    }
    kept
}

/// Removes all entries of these kinds.
pub fn remove(configuration: &mut Element, kinds: &[Kind]) {
    let before = configuration.clone();
    for entry in recognize::entries(&before, &recognize::resources(&before)) {
        if kinds.contains(&entry.kind) {
            entry.remove(configuration);
        }
    }
}

#[cfg(test)]
mod tests;
