//! Secret values in edited objects: which have changed, and which value a mask stands for.

use std::ops::Range;

use crm_core::cib::Element;
pub use crm_core::redact::mask;
use crm_core::redact::{declared, secret_parts, shown_value};

use crate::configuration::Configuration;
use crate::partners::partners;
use crate::{Kind, MASK, is_member};

fn value(element: &Element) -> &str {
    element.attr("value").unwrap_or_default()
}

/// What messages and variables call a pair or a recipient.
pub fn name(element: &Element) -> &str {
    element.attr("name").unwrap_or(element.name())
}

fn secrets<'a>(element: &'a Element, hidden: &[String]) -> Vec<&'a str> {
    secret_parts(element, hidden).into_iter().map(|part| &value(element)[part]).collect()
}

/// A value with the secrets of `former` for its masks. A secret inside a value is recognized by what stands around it, such
/// as the user and host of a URL, or else by its position.
fn restored(pair: &Element, former: Option<&Element>, hidden: &[String]) -> Option<String> {
    fn surroundings<'a>(text: &'a str, secret: &Range<usize>) -> [Option<&'a str>; 2] {
        let ends = |c: char| c.is_whitespace() || "/,;&".contains(c);
        [text[..secret.start].rsplit(ends).next(), text[secret.end..].split(ends).next()]
    }
    let (given, known) =
        (secret_parts(pair, hidden), former.map(|it| secret_parts(it, hidden)).unwrap_or_default());
    if value(pair) == MASK {
        return former.map(|it| value(it).into());
    }
    let (value, former) = (value(pair), former.map_or("", value));
    let (mut out, mut from) = (String::new(), 0);
    for (at, mask) in given.iter().enumerate().filter(|(_, it)| value[(*it).clone()] == *MASK) {
        let is_same = |it: &&Range<usize>| surroundings(former, it) == surroundings(value, mask);
        let in_place = known.get(at).filter(|_| known.len() == given.len());
        let source = in_place.filter(is_same).or(known.iter().find(is_same)).or(in_place)?;
        out.extend([&value[from..mask.start], &former[source.clone()]]);
        from = mask.end;
    }
    Some(out + &value[from..])
}

/// Visits the pairs that hold a secret, each with the value that it had before an edit, if that is certain.
struct Walk<'a> {
    before: &'a Configuration,
    hidden: &'a [String],
    visit: &'a mut dyn FnMut(&mut Element, Option<&Element>),
}

impl Walk<'_> {
    fn is_secret(&self, pair: &Element) -> bool {
        // A statement does not show that its mask stands for a declared secret.
        let is_mask = declared::has_value(pair) && value(pair) == MASK && !self.hidden.is_empty();
        is_mask || !secret_parts(pair, self.hidden).is_empty()
    }

    fn object(&mut self, kind: Kind, element: &mut Element) {
        let before = self.before;
        let old = match kind {
            Kind::Node => element.attr("uname").and_then(|name| before.find_node(name)),
            _ => element.id().or(kind.default_id()).and_then(|id| before.find(id)),
        };
        self.holder(element, old.filter(|old| old.kind == kind).map(|old| old.element), None);
    }

    /// `owner` is the original of the element that contains `new`.
    fn holder(&mut self, new: &mut Element, old: Option<&Element>, owner: Option<&Element>) {
        if !new.descendants().any(|it| self.is_secret(it)) {
            return;
        }
        let originals: Vec<&Element> = old.iter().flat_map(|old| old.children()).collect();
        let found = old.map(|old| partners(old, new, self.hidden)).unwrap_or_default();
        let tag = new.name().to_string();
        for (at, child) in new.children_mut().enumerate() {
            let partner = found.get(at).copied().flatten().map(|at| originals[at]);
            if let Some(kind) = Kind::from_element(child.name(), "").filter(|_| is_member(child)) {
                self.object(kind, child);
                continue;
            }
            if self.is_secret(child) {
                let former = partner
                    .filter(|it| it.attr("value").is_some())
                    .or_else(|| only_pair(owner?, &tag, child.attr("name")?));
                (self.visit)(child, former);
            }
            if child.children().next().is_some() {
                self.holder(child, partner, old);
            }
        }
    }
}

/// A pair, if all sets of one kind agree on its value.
fn only_pair<'a>(owner: &'a Element, tag: &str, name: &str) -> Option<&'a Element> {
    let pairs = owner.children().filter(|set| set.name() == tag).flat_map(Element::children);
    let mut pairs = pairs.filter(|it| it.attr("name") == Some(name) && it.attr("value").is_some());
    pairs.next().filter(|first| pairs.all(|it| value(it) == value(first)))
}

/// Replaces the masks in an object and its members with the values that they stand for in `before`.
///
/// # Errors
/// The name of a masked value that had none, or could have had several.
pub fn unmask(
    kind: Kind,
    element: &mut Element,
    before: &Configuration,
    hidden: &[String],
) -> Result<(), String> {
    let mut missing = None;
    let visit =
        &mut |pair: &mut Element, former: Option<&Element>| match restored(pair, former, hidden) {
            Some(value) => pair.set_attr("value", value),
            None => missing = Some(name(pair).to_string()),
        };
    Walk { before, hidden, visit }.object(kind, element);
    missing.map_or(Ok(()), Err)
}

/// Masks the secrets of an object and its members, except those that are new since `before`. These get the value that
/// `replace` returns for their name.
pub fn mask_unchanged(
    kind: Kind,
    element: &mut Element,
    before: &Configuration,
    hidden: &[String],
    replace: &mut dyn FnMut(&str) -> String,
) {
    let visit = &mut |pair: &mut Element, former: Option<&Element>| {
        if former.is_some_and(|old| secrets(old, hidden) == secrets(pair, hidden)) {
            let shown = shown_value(pair, hidden).unwrap_or_default().into_owned();
            return pair.set_attr("value", shown);
        }
        let value = replace(name(pair));
        pair.set_attr("value", value);
    };
    Walk { before, hidden, visit }.object(kind, element);
}
