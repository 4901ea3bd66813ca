//! Secret values in edited objects: which have changed, and which value a mask stands for.

use std::ops::Range;

use crm_core::cib::Element;
use crm_core::redact::url_passwords;

use crate::configuration::Configuration;
use crate::masks::is_hidden;
pub use crate::masks::mask;
use crate::partners::partners;
use crate::{Kind, MASK, is_member};

/// The secret parts of a value that a pair of this name has.
fn secrets<'a>(name: &str, value: &'a str, hidden: &[String]) -> Vec<&'a str> {
    match is_hidden(hidden, name) {
        true => vec![value],
        false if hidden.is_empty() => Vec::new(),
        false => url_passwords(value).map(|range| &value[range]).collect(),
    }
}

/// A value with the passwords of `former` for the masks in its URLs. A URL is recognized by its user and host, or else
/// by its position.
fn with_url_passwords(value: &str, former: &str) -> Option<String> {
    fn account<'a>(text: &'a str, password: &Range<usize>) -> [Option<&'a str>; 2] {
        let ends = |c: char| c.is_whitespace() || "/,;".contains(c);
        [text[..password.start].rsplit('/').next(), text[password.end..].split(ends).next()]
    }
    let (given, known): (Vec<_>, Vec<_>) =
        (url_passwords(value).collect(), url_passwords(former).collect());
    let (mut out, mut from) = (String::new(), 0);
    for (at, mask) in given.iter().enumerate().filter(|(_, it)| value[(*it).clone()] == *MASK) {
        let is_same = |it: &&Range<usize>| account(former, it) == account(value, mask);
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
    visit: &'a mut dyn FnMut(&mut Element, Option<&str>),
}

impl Walk<'_> {
    fn is_secret(&self, pair: &Element) -> bool {
        let named = pair.attr("name").zip(pair.attr("value")).filter(|_| pair.name() == "nvpair");
        named.is_some_and(|(name, value)| !secrets(name, value, self.hidden).is_empty())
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
            } else if self.is_secret(child) {
                let former = partner.and_then(|pair| pair.attr("value"));
                let former = former.or_else(|| only_value(owner?, &tag, child.attr("name")));
                (self.visit)(child, former);
            } else {
                self.holder(child, partner, old);
            }
        }
    }
}

/// The value of a pair, if all sets of one kind agree on it.
fn only_value<'a>(owner: &'a Element, tag: &str, name: Option<&str>) -> Option<&'a str> {
    let pairs = owner.children().filter(|set| set.name() == tag).flat_map(Element::children);
    let mut values = pairs.filter(|it| it.attr("name") == name).filter_map(|it| it.attr("value"));
    values.next().filter(|first| values.all(|value| value == *first))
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
    let visit = &mut |pair: &mut Element, former: Option<&str>| {
        let [name, value] = ["name", "value"].map(|it| pair.attr(it).unwrap_or_default());
        let restored = match is_hidden(hidden, name) {
            true if value == MASK => former.map(str::to_string),
            true => return,
            false => with_url_passwords(value, former.unwrap_or_default()),
        };
        match restored {
            Some(value) => pair.set_attr("value", value),
            None => missing = Some(name.to_string()),
        }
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
    let visit = &mut |pair: &mut Element, former: Option<&str>| {
        let [name, value] = ["name", "value"].map(|it| pair.attr(it).unwrap_or_default());
        if former.is_some_and(|old| secrets(name, old, hidden) == secrets(name, value, hidden)) {
            return mask(pair, hidden);
        }
        let value = replace(name);
        pair.set_attr("value", value);
    };
    Walk { before, hidden, visit }.object(kind, element);
}
