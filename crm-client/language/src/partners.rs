//! Which child of an edited element stands for which child of the original.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::redact::declared::plain_id;
use crm_core::redact::shown_value;

use crate::ids::recipient_id;
use crate::roundtrip::is_default;
use crate::{is_member, is_reference};

/// Whether the ID of an element is part of what it says.
fn is_named(element: &Element) -> bool {
    is_member(element) || is_reference(element.name())
}

/// Whether the recipients of an alert have the IDs that the grammar gives them, which only count them.
pub fn has_numbered_recipients(alert: &Element) -> bool {
    let mut recipients = alert.children_named("recipient").enumerate();
    recipients
        .all(|(index, recipient)| recipient.id().map(plain_id) == Some(&recipient_id(alert, index)))
}

/// What an element says, without IDs, defaults and hidden values.
fn content(element: &Element, hidden: &[String]) -> String {
    if is_named(element) {
        return format!("{:?}", element.id());
    }
    let value = shown_value(element, hidden);
    let mut own: Vec<(&str, &str)> = element.attrs().collect();
    own.retain(|(name, value)| {
        !matches!(*name, "id" | "value") && !is_default(element, name, value)
    });
    own.sort_unstable();
    let mut children: Vec<&Element> = element.children().collect();
    children.sort_by_key(|child| child.name());
    let children: String = children.iter().map(|child| content(child, hidden)).collect();
    format!("{}({own:?} {value:?} {children})", element.name())
}

/// What tells an element from its siblings, even after an edit.
fn identity(element: &Element) -> String {
    let names: &[&str] = match element.name() {
        _ if is_named(element) => &["id"],
        "nvpair" | "attribute" => &["name", "id-ref"],
        "op" => &["name", "interval", "role"],
        "recipient" => &["value"],
        "expression" => &["attribute"],
        "fencing-level" => {
            &["target", "target-pattern", "target-attribute", "target-value", "index"]
        }
        "rule" => &["id-ref"],
        _ => &["score", "id-ref"],
    };
    let is_condition = |child: &&Element| element.name() == "rule" || child.name() == "rule";
    let conditions: String =
        element.children().filter(is_condition).map(|child| content(child, &[])).collect();
    let values: Vec<Option<&str>> = names.iter().map(|name| element.attr(name)).collect();
    format!("{values:?} {conditions} {}", element.children().next().is_some())
}

/// What an element has in common with one that has taken its place.
fn family(element: &Element) -> String {
    match element.name() {
        _ if is_named(element) => identity(element),
        "nvpair" | "attribute" => identity(element),
        "op" => element.attr("name").unwrap_or_default().into(),
        _ => String::new(),
    }
}

/// The key by which elements are paired, if an element has one.
type Criterion<'a> = &'a dyn Fn(&Element) -> Option<String>;

/// For each child element of `new`, the index of its original among the child elements of `old`. Ever looser
/// criteria are tried on those that remain. Several elements that fit one are paired in order, but only if there are
/// as many on both sides: otherwise it is unknown which were added or deleted.
pub fn partners(old: &Element, new: &Element, hidden: &[String]) -> Vec<Option<usize>> {
    let counts = has_numbered_recipients(new);
    let id = |it: &Element| {
        it.id().filter(|_| !(counts && it.name() == "recipient")).map(str::to_string)
    };
    let criteria: [Criterion<'_>; 4] =
        [&id, &|it| Some(content(it, hidden)), &|it| Some(identity(it)), &|it| Some(family(it))];
    let mut found = vec![None; new.children().count()];
    let mut is_taken = vec![false; old.children().count()];
    for key in criteria {
        let mut groups: BTreeMap<(&str, String), [Vec<usize>; 2]> = BTreeMap::new();
        let olds = old.children().enumerate().filter(|(at, _)| !is_taken[*at]).map(|it| (0, it));
        let news = new.children().enumerate().filter(|(at, _)| found[*at].is_none());
        for (side, (at, child)) in olds.chain(news.map(|it| (1, it))) {
            if let Some(key) = key(child) {
                groups.entry((child.name(), key)).or_default()[side].push(at);
            }
        }
        for [olds, news] in groups.into_values().filter(|[olds, news]| olds.len() == news.len()) {
            for (old, new) in olds.into_iter().zip(news) {
                (found[new], is_taken[old]) = (Some(old), true);
            }
        }
    }
    found
}
