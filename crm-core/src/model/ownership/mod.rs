//! Who owns an entry of the `configuration` section.
//!
//! Most of it is *configuration*: what the administrator wants. Two other kinds of state are stored there too, where
//! Pacemaker's tools and agents expect them, and a file or an earlier revision must not overwrite them:
//!
//! - A *hold* is an operator's temporary instruction: standby, maintenance, a manual stop, move or ban.
//! - A *record* is what an agent, a fence handler or the cluster has noted, such as which database server has the newest data.
//!
//! The functions here match the resources of two configurations by ID and by [resemblance](resembling). A caller that knows
//! of other renames applies them to the current configuration first.

pub mod conflict;
pub mod drbd_bans;
mod loss;
mod purpose;
mod recognize;
pub mod replicated;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use self::loss::Loss;
pub use self::purpose::Purpose;
use super::change::rename;
use super::change::resemblance::resembling;
use super::change::tree::{primitives, resources};
use super::properties::{SECTION as PROPERTIES, name};
pub use crate::agents::DRBD_CONSTRAINT;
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

    /// Gives the hold of a dissolved group or clone to a former member, and describes the result.
    fn pass_to(&self, member: &str, configuration: &mut Element) -> Option<String> {
        if self.holder == Holder::Constraints {
            let id = rename::constraint_id(self.element, self.resource?, member)?;
            // The member's own request is more specific.
            if configuration.find_id_mut(&id).is_some() {
                return None;
            }
            let mut request = self.element.clone().with("rsc", member);
            assign_ids(&mut request, &id);
            let own = Entry { element: &request, ..self.clone() };
            own.restore(configuration);
            return Some(own.to_string());
        }
        let tag = self.set.filter(|_| matches!(self.holder, Holder::Resource(_)))?.1.name();
        let set = Element::new(tag).with("id", format!("{member}-{tag}"));
        let element = &self.element.clone().with("id", format!("{member}-{tag}-{}", self.name()));
        let own = Entry {
            holder: Holder::Resource(member),
            set: Some((usize::MAX, &set)),
            element,
            ..self.clone()
        };
        own.restore(configuration);
        Some(own.to_string())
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

fn assign_ids(element: &mut Element, id: &str) {
    element.set_attr("id", id);
    for (index, child) in element.children_mut().filter(|it| it.id().is_some()).enumerate() {
        assign_ids(child, &format!("{id}-{}-{index}", child.name()));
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

/// Gives each resource that `wanted` takes out of all groups and clones the holds, such as `target-role=Stopped`, that
/// it has had through them, unless it has its own value. Returns those holds.
pub fn pass_holds_to_former_members(current: &Element, wanted: &mut Element) -> Vec<String> {
    let given = wanted.clone();
    let top_level = given.child("resources").into_iter().flat_map(Element::children);
    let top_level: BTreeSet<&str> = top_level.filter_map(Element::id).collect();

    let own_entries = recognize::entries(&given, &resources(&given));
    let mut taken: BTreeSet<_> = own_entries.iter().map(Entry::key).collect();

    let current_resources = resources(current);
    let mut passed = Vec::new();
    for hold in recognize::entries(current, &current_resources) {
        let (Holder::Resource(holder), Kind::Hold, true) =
            (hold.holder, hold.kind, hold.is_binding)
        else {
            continue;
        };
        let Some(container) = current_resources.get(holder) else { continue };

        let parts = container.descendants().filter_map(Element::id);
        for member in parts.filter(|id| *id != holder && top_level.contains(id)) {
            if taken.insert((Holder::Resource(member), hold.name())) {
                passed.extend(hold.pass_to(member, wanted));
            }
        }
    }
    passed
}

/// Gives `wanted` the facts of `current`, and no others.
pub fn keep_facts(current: &Element, wanted: &mut Element) {
    keep(current, wanted, &[Kind::Fact], Kind::Fact);
}

/// Entries are restored in document order, so that each gets its position back.
fn keep(current: &Element, wanted: &mut Element, kinds: &[Kind], reported: Kind) -> Vec<String> {
    let given = wanted.clone();
    let current = &resembling(current, wanted).applied_to(current);
    let (ours, theirs) = (resources(current), resources(&given));
    let is_asked = |it: &Entry<'_>| kinds.contains(&it.kind);
    let is_shared = |it: &Entry<'_>| {
        it.resource.is_none_or(|id| ours.contains_key(id) && theirs.contains_key(id))
    };
    let offered = recognize::entries(&given, &theirs).into_iter().filter(is_asked);
    let mut offered: BTreeMap<_, _> = offered.map(|it| (it.key(), it)).collect();
    let (mut kept, mut homeless) = (Vec::new(), Vec::new());
    for entry in recognize::entries(current, &ours).into_iter().filter(is_asked) {
        if !is_shared(&entry)
            && !entry.set.is_some_and(|(_, set)| recognize::outlives_resources(set))
        {
            homeless.extend((entry.kind == Kind::Hold && entry.is_binding).then_some(entry));
            continue;
        }
        let other = offered.remove(&entry.key());
        if other.is_none_or(|other| entry.is_binding && !entry.has_value_of(&other)) {
            entry.restore(wanted);
            kept.extend((entry.is_binding && entry.kind == reported).then(|| entry.to_string()));
        }
    }
    for entry in homeless {
        let members =
            entry.resource.and_then(|id| ours.get(id)).into_iter().flat_map(|it| primitives(it));
        kept.extend(
            members.filter(|id| theirs.contains_key(id)).filter_map(|id| entry.pass_to(id, wanted)),
        );
    }
    // A file may set a hold. A record that is gone must not return.
    for entry in
        offered.values().filter(|it| is_shared(it) && it.is_binding && it.kind != Kind::Hold)
    {
        entry.remove(wanted);
    }
    kept
}

/// Repeats in `base` and `wanted` what has happened to holds between `base` and `current`, so that a merge of the three
/// sees no conflict in that. A hold that `wanted` has changed too is left out.
pub fn follow_holds(base: &mut Element, current: &Element, wanted: &mut Element) {
    let given = [base.clone(), current.clone(), wanted.clone()];
    let [old, new, own] = given.each_ref().map(|it| {
        let holds = recognize::entries(it, &resources(it))
            .into_iter()
            .filter(|it| it.kind == Kind::Hold && it.set.is_some());
        BTreeMap::from_iter(holds.map(|it| (it.key(), it)))
    });
    for (key, entry) in old.iter().chain(&new) {
        let [was, is, wants] =
            [&old, &new, &own].map(|it| it.get(key).map(|it| it.element.attr("value")));
        for configuration in
            [&mut *base, &mut *wanted].into_iter().filter(|_| was != is && was == wants)
        {
            match new.get(key) {
                Some(now) => now.restore(configuration),
                None => entry.remove(configuration),
            }
        }
    }
}

/// The holds of `current` that `wanted` expressly ends, as with `target-role=Started`, each with the command that does so.
pub fn contradicted_holds(current: &Element, wanted: &Element) -> Vec<(String, String)> {
    let [ours, theirs] = [current, wanted].map(|it| recognize::entries(it, &resources(it)));
    let ended = BTreeSet::from_iter(theirs.iter().filter(|it| !it.is_binding).map(Entry::key));
    let command = |it: &Entry<'_>| match it.key() {
        (Holder::Resource(id), "target-role") => format!("resource start {id}"),
        (Holder::Resource(id), "is-managed") => format!("resource manage {id}"),
        (Holder::Resource(id), _) => format!("resource maintenance {id} off"),
        (Holder::Node(node), "standby") => format!("node online {node}"),
        (Holder::Node(node), _) => format!("node ready {node}"),
        (_, name) => format!("configure property {name}=false"),
    };
    let holds = ours
        .iter()
        .filter(|it| it.kind == Kind::Hold && it.is_binding && ended.contains(&it.key()));
    holds.map(|it| (it.to_string(), format!("crm {}", command(it)))).collect()
}

/// Ends the holds that `current` has too. With `only_unmanaging`, just those that keep the cluster from acting: maintenance
/// and `is-managed`. Returns whether there were any.
pub fn end_holds(configuration: &mut Element, current: &Element, only_unmanaging: bool) -> bool {
    let given = configuration.clone();
    let renamed = resembling(current, configuration).applied_to(current);
    let [ours, theirs] = [&given, &renamed].map(|it| {
        let mut all = recognize::entries(it, &resources(it));
        all.retain(|it| it.kind == Kind::Hold && it.is_binding);
        all.retain(|it| {
            !only_unmanaging
                || [name::MAINTENANCE, "maintenance", "is-managed"].contains(&it.name())
        });
        BTreeMap::from_iter(all.into_iter().map(|it| (it.key(), it)))
    });
    let shared = Vec::from_iter(ours.values().filter(|it| theirs.contains_key(&it.key())));
    shared.iter().for_each(|it| it.remove(configuration));
    !shared.is_empty()
}

/// Whether a constraint is an operator's move or ban, or was written by the cluster or a fence handler.
pub fn is_hold_or_record(constraint: &Element) -> bool {
    recognize::of_element(Holder::Constraints, constraint).is_some()
}

/// Removes all entries of these kinds.
pub fn remove(configuration: &mut Element, kinds: &[Kind]) {
    let before = configuration.clone();
    for entry in recognize::entries(&before, &resources(&before)) {
        if kinds.contains(&entry.kind) {
            entry.remove(configuration);
        }
    }
}

#[cfg(test)]
mod tests;
