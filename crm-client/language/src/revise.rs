//! An edited object keeps whatever the edit did not touch: IDs, comments, the order of its parts, and attributes that
//! only repeat a default.

use crm_core::cib::{Child, Element};

use crate::is_member;
use crate::partners::{has_numbered_recipients, partners};
use crate::roundtrip::is_default;

/// How much of an object its editor has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen {
    /// Its text or its XML. What is missing has been deleted.
    Whole,
    /// The fields of a form, which has no comments and no empty sets.
    Fields,
}

/// `old` with the changes that make it say what `new` says. Added elements may lack IDs.
pub fn revised(old: &Element, new: &Element, seen: Seen) -> Element {
    if new.name() == "alert" && has_numbered_recipients(new) && !has_numbered_recipients(old) {
        let mut unnumbered = new.clone();
        let recipients = unnumbered.children_mut().filter(|it| it.name() == "recipient");
        recipients.for_each(|it| _ = it.remove_attr("id"));
        return merged(old, &unnumbered, seen);
    }
    merged(old, new, seen)
}

fn merged(old: &Element, new: &Element, seen: Seen) -> Element {
    let mut out = old.clone();
    for (name, value) in old.attrs().filter(|(name, _)| new.attr(name).is_none()) {
        let stays = if name == "id" { keeps_id(old, new) } else { is_default(old, name, value) };
        if !stays {
            out.remove_attr(name);
        }
    }
    new.attrs().for_each(|(name, value)| out.set_attr(name, value));
    *out.nodes_mut() = children(old, new, seen);
    if seen == Seen::Whole && !remarks(old).eq(remarks(new)) {
        out.nodes_mut().retain(|node| matches!(node, Child::Element(_)));
        for (at, node) in new.nodes().iter().enumerate() {
            if !matches!(node, Child::Element(_)) {
                let at = at.min(out.nodes().len());
                out.nodes_mut().insert(at, node.clone());
            }
        }
    }
    out
}

/// The automatic ID of an operation names its interval, and follows it.
fn keeps_id(old: &Element, new: &Element) -> bool {
    let ending = |op: &Element| Some(format!("-{}-{}", op.attr("name")?, op.attr("interval")?));
    let is_outdated = old.id().zip(ending(old)).is_some_and(|(id, ending)| id.ends_with(&ending))
        && ending(old) != ending(new);
    new.attr("id-ref").is_none() && !is_outdated
}

/// The comments and texts in an element, as far as they survive being printed and read.
fn remarks(element: &Element) -> impl Iterator<Item = String> {
    element.nodes().iter().filter_map(|node| match node {
        Child::Comment(text) | Child::Text(text) => {
            Some(text.replace("&apos;", "'").split_whitespace().collect::<Vec<_>>().join(" "))
        }
        Child::Element(_) => None,
    })
}

fn is_empty_set(element: &Element) -> bool {
    let is_set = matches!(
        element.name(),
        "instance_attributes" | "meta_attributes" | "utilization" | "operations"
    );
    is_set && element.children().next().is_none() && element.attr("id-ref").is_none()
}

/// The elements of one name take the places of their originals in their new order. An added one follows its
/// predecessor of that name.
fn children(old: &Element, new: &Element, seen: Seen) -> Vec<Child> {
    let originals: Vec<&Element> = old.children().collect();
    let found = partners(old, new, &[]);
    let mut is_kept = vec![false; originals.len()];
    found.iter().flatten().for_each(|at| is_kept[*at] = true);
    let mut waiting: Vec<(Element, bool)> = Vec::new();
    for (child, partner) in new.children().zip(found) {
        waiting.push(match partner {
            Some(at) if !is_member(child) => (merged(originals[at], child, seen), true),
            _ => (child.clone(), partner.is_some()),
        });
    }
    let (mut out, mut is_kept) = (Vec::new(), is_kept.into_iter());
    for node in old.nodes() {
        let Child::Element(original) = node else {
            out.push(node.clone());
            continue;
        };
        if is_kept.next() == Some(true) {
            let mut places = 0;
            let fits = |(child, has_place): &mut (Element, bool)| {
                let is_alike = child.name() == original.name();
                places += usize::from(is_alike && *has_place);
                is_alike && places <= 1
            };
            out.extend(waiting.extract_if(.., fits).map(|(child, _)| Child::Element(child.into())));
        } else if seen == Seen::Fields && is_empty_set(original) {
            out.push(node.clone());
        }
    }
    // The schema wants the rule of a set before its pairs.
    let (rules, others): (Vec<_>, Vec<_>) =
        waiting.into_iter().map(|(child, _)| child).partition(|child| child.name() == "rule");
    let is_pair = |node: &Child| matches!(node, Child::Element(it) if it.name() == "nvpair");
    let at = out.iter().position(is_pair).unwrap_or(out.len());
    out.splice(at..at, rules.into_iter().map(|rule| Child::Element(rule.into())));
    out.extend(others.into_iter().map(|child| Child::Element(child.into())));
    out
}
