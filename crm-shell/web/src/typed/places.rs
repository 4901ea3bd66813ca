//! Where an element keeps the value of a field.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crm_core::cib::{Child, Element, restart};
use crm_core::model::properties::{names_of, written};
use crm_core::scalar::parse_bool;
use crm_language::{is_member, numeric_score};

use super::Part;

/// Names and their values.
pub type Values = BTreeMap<String, String>;

pub trait Place<T> {
    fn read(&self, element: &Element) -> T;

    /// Changes only what differs.
    fn write(&self, value: &T, element: &mut Element);
}

fn put(element: &mut Element, name: &str, value: Option<&str>) {
    match value {
        Some(value) => element.set_attr(name, value),
        None => drop(element.remove_attr(name)),
    }
}

/// The name of the element.
pub struct Tag;

/// The name of an object, which a request has in its path.
pub struct Id;

impl Place<Option<String>> for Id {
    fn read(&self, element: &Element) -> Option<String> {
        element.attr("uname").or(element.id()).map(String::from)
    }

    fn write(&self, _: &Option<String>, _: &mut Element) {}
}

/// An attribute.
pub struct Attr(pub &'static str);

impl Place<Option<String>> for Attr {
    fn read(&self, element: &Element) -> Option<String> {
        element.attr(self.0).map(String::from)
    }

    fn write(&self, value: &Option<String>, element: &mut Element) {
        put(element, self.0, value.as_deref());
    }
}

impl Place<String> for Attr {
    fn read(&self, element: &Element) -> String {
        element.attr(self.0).unwrap_or_default().into()
    }

    fn write(&self, value: &String, element: &mut Element) {
        if element.attr(self.0).unwrap_or_default() != value {
            element.set_attr(self.0, value);
        }
    }
}

impl Place<Option<bool>> for Attr {
    fn read(&self, element: &Element) -> Option<bool> {
        element.attr(self.0).and_then(parse_bool)
    }

    fn write(&self, value: &Option<bool>, element: &mut Element) {
        if element.attr(self.0).and_then(parse_bool) != *value {
            put(element, self.0, value.map(|value| value.to_string()).as_deref());
        }
    }
}

/// The attribute `score`, which may be given as `inf`.
pub struct Score;

impl Place<Option<String>> for Score {
    fn read(&self, element: &Element) -> Option<String> {
        element.attr("score").map(String::from)
    }

    fn write(&self, value: &Option<String>, element: &mut Element) {
        if element.attr("score") != value.as_deref() {
            let spelled_out = value.as_deref().and_then(numeric_score);
            put(element, "score", spelled_out.as_deref().or(value.as_deref()));
        }
    }
}

/// The interval of an operation, which the schema requires.
pub struct Interval;

impl Place<Option<String>> for Interval {
    fn read(&self, op: &Element) -> Option<String> {
        op.attr("interval").map(String::from)
    }

    fn write(&self, value: &Option<String>, op: &mut Element) {
        let is_new = op.id().is_none();
        if is_new || op.attr("interval") != value.as_deref() {
            op.set_attr("interval", value.as_deref().unwrap_or("0"));
        }
    }
}

/// The attributes `class`, `provider` and `type`.
pub struct Agent;

impl Place<Option<String>> for Agent {
    fn read(&self, element: &Element) -> Option<String> {
        let parts = ["class", "provider", "type"].into_iter().filter_map(|name| element.attr(name));
        Some(parts.collect::<Vec<_>>().join(":")).filter(|name| !name.is_empty())
    }

    fn write(&self, name: &Option<String>, element: &mut Element) {
        if self.read(element) == *name {
            return;
        }
        let parts: Vec<&str> = name.iter().flat_map(|name| name.splitn(3, ':')).collect();
        let values = match parts[..] {
            [kind] | ["ocf", kind] => [Some("ocf"), Some("heartbeat"), Some(kind)],
            [class, kind] => [Some(class), None, Some(kind)],
            [class, provider, kind] => [class, provider, kind].map(Some),
            _ => [None; 3],
        };
        for (name, value) in ["class", "provider", "type"].into_iter().zip(values) {
            put(element, name, value);
        }
    }
}

fn named_value(pair: &Element) -> Option<(&str, &str)> {
    pair.attr("name").zip(pair.attr("value")).filter(|_| pair.name() == "nvpair")
}

/// Changes and removes the pairs of a set that differ between the `old` values and the `new`.
fn update_pairs(set: &mut Element, old: &Values, new: &Values) {
    set.retain(|pair| named_value(pair).is_none_or(|(name, _)| new.contains_key(name)));
    for pair in set.children_mut().filter(|pair| pair.name() == "nvpair") {
        let name = pair.attr("name").unwrap_or_default();
        if let Some(value) = new.get(name).filter(|value| old.get(name) != Some(value)) {
            pair.remove_attr("id-ref");
            pair.set_attr("value", value);
        }
    }
}

fn add_pairs<'a>(set: &mut Element, pairs: impl Iterator<Item = (&'a String, &'a String)>) {
    pairs.for_each(|(name, value)| {
        set.push(Element::new("nvpair").with("name", name).with("value", value))
    });
}

/// The pairs of the element, which is a set.
pub struct OwnPairs;

impl Place<Values> for OwnPairs {
    fn read(&self, set: &Element) -> Values {
        // The first of two pairs counts.
        set.children().rev().filter_map(named_value).map(|(n, v)| (n.into(), v.into())).collect()
    }

    fn write(&self, values: &Values, set: &mut Element) {
        let (old, mut new) = (self.read(set), values.clone());
        if written::is_set(set) {
            // A property that has two names is set by the one that is added.
            for added in values.keys().filter(|name| !old.contains_key(*name)) {
                new.retain(|name, _| {
                    name == added
                        || !old.contains_key(name)
                        || !names_of(added).any(|it| it == name)
                });
            }
        }
        update_pairs(set, &old, &new);
        let present = self.read(set);
        add_pairs(set, new.iter().filter(|(name, _)| !present.contains_key(*name)));
    }
}

/// The pairs in the sets of this name that always apply.
pub struct Pairs(pub &'static str);

pub const PARAMETERS: Pairs = Pairs("instance_attributes");
pub const META: Pairs = Pairs("meta_attributes");
pub const UTILIZATION: Pairs = Pairs("utilization");

impl Pairs {
    fn holds(&self, set: &Element) -> bool {
        set.name() == self.0
            && set.child("rule").is_none()
            && set.attr("id-ref").is_none()
            && !restart::is_part_of_request(set)
    }
}

impl Place<Values> for Pairs {
    fn read(&self, element: &Element) -> Values {
        let rank = |set: &Element| match set.attr("score").unwrap_or("0") {
            "INFINITY" | "+INFINITY" => i64::MAX,
            score => score.parse().unwrap_or(i64::MIN),
        };
        let mut sets: Vec<&Element> = element.children().filter(|set| self.holds(set)).collect();
        sets.sort_by_key(|set| Reverse(rank(set)));
        sets.into_iter().rev().flat_map(|set| OwnPairs.read(set)).collect()
    }

    fn write(&self, values: &Values, element: &mut Element) {
        let old = self.read(element);
        if old == *values {
            return;
        }
        let mut emptied = Vec::new();
        for set in element.children_mut().filter(|set| self.holds(set)) {
            let was_empty = set.nodes().is_empty();
            update_pairs(set, &old, values);
            emptied.extend(
                set.id().filter(|_| !was_empty && set.nodes().is_empty()).map(String::from),
            );
        }
        let present = self.read(element);
        let mut added = values.iter().filter(|(name, _)| !present.contains_key(*name)).peekable();
        if added.peek().is_some() {
            if !element.children().any(|set| self.holds(set)) {
                element.push(Element::new(self.0));
            }
            if let Some(set) = element.find_child_mut(|set| self.holds(set)) {
                add_pairs(set, added);
            }
        }
        element.retain(|set| {
            !(set.nodes().is_empty() && emptied.iter().any(|id| set.id() == Some(id)))
        });
    }
}

/// Puts `children` in the places of those that are `wanted`. Further ones follow the last.
fn replace_children(
    element: &mut Element,
    wanted: impl Fn(&Element) -> bool,
    children: Vec<Element>,
) {
    let is_place = |node: &Child| matches!(node, Child::Element(child) if wanted(child));
    let mut left = element.nodes().iter().filter(|node| is_place(node)).count();
    let mut children = children.into_iter().map(|child| Child::Element(child.into()));
    let mut nodes = Vec::new();
    for node in element.nodes() {
        if is_place(node) {
            left -= 1;
            nodes.extend(children.by_ref().take(if left == 0 { usize::MAX } else { 1 }));
        } else {
            nodes.push(node.clone());
        }
    }
    nodes.extend(children);
    *element.nodes_mut() = nodes;
}

/// The children of this name. The second field names the attributes that tell one from the others.
pub struct List(pub &'static str, pub &'static [&'static str]);

impl<T: Part> Place<Vec<T>> for List {
    fn read(&self, element: &Element) -> Vec<T> {
        element.children_named(self.0).map(T::read).collect()
    }

    /// An item changes the child that equals it, or has its key, or is left over in its position.
    fn write(&self, items: &Vec<T>, element: &mut Element) {
        let written = |item: &T, mut child: Element| {
            item.write(&mut child);
            child
        };
        let fresh: Vec<Element> =
            items.iter().map(|it| written(it, Element::new(self.0))).collect();
        let mut free: Vec<(T, &Element)> =
            element.children_named(self.0).map(|it| (T::read(it), it)).collect();
        let mut found: Vec<Option<&Element>> = vec![None; items.len()];
        for pass in 0..3 {
            let is_even = free.len() == found.iter().filter(|it| it.is_none()).count();
            for (at, place) in found.iter_mut().enumerate().filter(|(_, it)| it.is_none()) {
                let fits = |(old, child): &(T, &Element)| match pass {
                    0 => *old == items[at],
                    1 => {
                        !self.1.is_empty()
                            && self.1.iter().all(|key| child.attr(key) == fresh[at].attr(key))
                    }
                    _ => is_even && child.attr("name") == fresh[at].attr("name"),
                };
                *place = free.iter().position(fits).map(|at| free.remove(at).1);
            }
        }
        let children = items.iter().zip(fresh).zip(found);
        let children = children
            .map(|((item, fresh), old)| old.map_or(fresh, |old| written(item, old.clone())));
        let children = children.collect();
        replace_children(element, |child| child.name() == self.0, children);
    }
}

/// The only child of this name.
pub struct One(pub &'static str);

impl<T: Part> Place<Option<T>> for One {
    fn read(&self, element: &Element) -> Option<T> {
        element.child(self.0).map(T::read)
    }

    fn write(&self, value: &Option<T>, element: &mut Element) {
        match value {
            Some(value) => value.write(element.child_or_insert(self.0)),
            None => element.retain(|child| child.name() != self.0),
        }
    }
}

/// A place in the child of this name, which exists only while it has content.
pub struct Within<P>(pub &'static str, pub P);

impl<T: Default + PartialEq, P: Place<T>> Place<T> for Within<P> {
    fn read(&self, element: &Element) -> T {
        element.child(self.0).map(|child| self.1.read(child)).unwrap_or_default()
    }

    fn write(&self, value: &T, element: &mut Element) {
        if self.read(element) != *value {
            let child = element.child_or_insert(self.0);
            child.remove_attr("id-ref");
            self.1.write(value, child);
            element.retain(|child| child.name() != self.0 || !child.nodes().is_empty());
        }
    }
}

/// Whether there is a child of this name.
pub struct Flag(pub &'static str);

impl Place<bool> for Flag {
    fn read(&self, element: &Element) -> bool {
        element.child(self.0).is_some()
    }

    fn write(&self, value: &bool, element: &mut Element) {
        match value {
            true => _ = element.child_or_insert(self.0),
            false => element.retain(|child| child.name() != self.0),
        }
    }
}

/// One attribute of each child of a name.
pub struct Names(pub &'static str, pub &'static str);

/// The IDs of the members of a container.
pub const MEMBERS: Names = Names("primitive", "id");

impl Names {
    fn holds(&self, child: &Element) -> bool {
        child.name() == self.0 || self.0 == MEMBERS.0 && is_member(child)
    }
}

impl Place<Vec<String>> for Names {
    fn read(&self, element: &Element) -> Vec<String> {
        let children = element.children().filter(|child| self.holds(child));
        children.filter_map(|child| child.attr(self.1)).map(String::from).collect()
    }

    fn write(&self, names: &Vec<String>, element: &mut Element) {
        let old: BTreeMap<&str, &Element> = element
            .children()
            .filter(|child| self.holds(child))
            .filter_map(|child| Some((child.attr(self.1)?, child)))
            .collect();
        let child = |name: &String| {
            old.get(name.as_str())
                .map_or_else(|| Element::new(self.0).with(self.1, name), |it| (*it).clone())
        };
        let children = names.iter().map(child).collect();
        replace_children(element, |child| self.holds(child), children);
    }
}

impl Place<Option<String>> for Names {
    fn read(&self, element: &Element) -> Option<String> {
        Place::<Vec<String>>::read(self, element).into_iter().next()
    }

    fn write(&self, name: &Option<String>, element: &mut Element) {
        self.write(&Vec::from_iter(name.clone()), element);
    }
}

impl Place<String> for Names {
    fn read(&self, element: &Element) -> String {
        Place::<Option<String>>::read(self, element).unwrap_or_default()
    }

    fn write(&self, name: &String, element: &mut Element) {
        self.write(&vec![name.clone()], element);
    }
}
