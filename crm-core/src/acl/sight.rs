//! What a user sees of a document, and what he means if he changes that and gives it back.

use std::collections::BTreeMap;

use super::{Policy, Rights};
use crate::cib::{Child, Element};
use crate::xpath::Index;

impl Policy {
    /// What the user may see of a document; none if that is nothing. What only leads to something visible has its
    /// name and its id, and nothing else.
    pub fn visible(&self, cib: &Element) -> Option<Element> {
        let index = Index::new(cib);
        let rights = Rights::new(self, &index);
        let hidden: Vec<usize> = (0..index.count()).filter(|at| !rights.readable[*at]).collect();
        if hidden.is_empty() {
            return Some(cib.clone());
        }
        part(&rights, &hidden, 0)
    }

    /// The whole document after a change that the user has made to what he sees of it: what is hidden from him stays.
    pub fn completed(&self, cib: &Element, changed: &Element) -> Element {
        let seen = self.visible(cib).unwrap_or_else(|| scaffold(cib));
        graft(cib, &seen, changed)
    }
}

/// `hidden` has the numbers of all elements that are not readable, in their order.
fn part(rights: &Rights<'_>, hidden: &[usize], at: usize) -> Option<Element> {
    let (element, end) = (rights.index.element(at), rights.index.end(at));
    let next = hidden.partition_point(|h| *h < at);
    if hidden.get(next).is_none_or(|h| *h >= end) {
        return Some(element.clone());
    }
    let readable = rights.readable[at];
    let mut shown = if readable { element.clone() } else { scaffold(element) };
    shown.nodes_mut().clear();
    let mut inside = rights.index.children(at);
    for node in element.nodes() {
        match node {
            Child::Element(_) => {
                if let Some(part) = inside.next().and_then(|child| part(rights, hidden, child)) {
                    shown.push(part);
                }
            }
            Child::Comment(_) | Child::Text(_) if readable => shown.nodes_mut().push(node.clone()),
            Child::Comment(_) | Child::Text(_) => {}
        }
    }
    (readable || !shown.nodes().is_empty()).then_some(shown)
}

/// An element with nothing but its name and id.
fn scaffold(element: &Element) -> Element {
    let bare = Element::new(element.name());
    match element.id() {
        Some(id) => bare.with("id", id),
        None => bare,
    }
}

type Key<'a> = (&'a str, Option<&'a str>);

fn key(element: &Element) -> Key<'_> {
    (element.name(), element.id())
}

fn by_key(element: &Element) -> BTreeMap<Key<'_>, &Element> {
    element.children().map(|c| (key(c), c)).collect()
}

/// Applies to `full` the changes that lead from `seen`, the visible part of it, to `wanted`.
pub fn graft(full: &Element, seen: &Element, wanted: &Element) -> Element {
    if seen == wanted {
        return full.clone();
    }
    let mut out = full.clone();
    for (name, _) in seen.attrs().filter(|(name, _)| wanted.attr(name).is_none()) {
        out.remove_attr(name);
    }
    for (name, value) in wanted.attrs().filter(|(name, value)| seen.attr(name) != Some(value)) {
        out.set_attr(name, value);
    }
    let (all, shown, kept) = (by_key(full), by_key(seen), by_key(wanted));
    let changed = |new: &Element| match all.get(&key(new)) {
        None => new.clone(),
        Some(old) => match shown.get(&key(new)) {
            Some(before) => graft(old, before, new),
            None => graft(old, &scaffold(old), new),
        },
    };
    out.nodes_mut().clear();
    if full.nodes().len() == seen.nodes().len() {
        // Nothing is hidden here, and the order is the user's.
        for node in wanted.nodes() {
            out.nodes_mut().push(match node {
                Child::Element(new) => Child::Element(changed(new).into()),
                other => other.clone(),
            });
        }
        return out;
    }
    for node in full.nodes() {
        match node {
            Child::Element(old) => match (kept.get(&key(old)), shown.contains_key(&key(old))) {
                (Some(new), _) => out.push(changed(new)),
                (None, true) => {}
                (None, false) => out.push(Element::clone(old)),
            },
            other => out.nodes_mut().push(other.clone()),
        }
    }
    wanted
        .children()
        .filter(|new| !all.contains_key(&key(new)))
        .for_each(|new| out.push(new.clone()));
    out
}
