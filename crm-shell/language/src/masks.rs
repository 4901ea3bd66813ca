//! Which values are secret, and how they are shown.

use std::borrow::Cow;

use crm_core::cib::Element;
use crm_core::redact::{MASK, without_url_passwords};

/// A pattern with `*` and `?`.
pub fn matches_glob(pattern: &str, text: &str) -> bool {
    let (p, t): (Vec<char>, Vec<char>) = (pattern.chars().collect(), text.chars().collect());
    let (mut i, mut j) = (0, 0);
    let mut star: Option<(usize, usize)> = None;
    while j < t.len() {
        if i < p.len() && p[i] == '*' {
            star = Some((i, j));
            i += 1;
        } else if i < p.len() && (p[i] == '?' || p[i] == t[j]) {
            i += 1;
            j += 1;
        } else if let Some((si, sj)) = star {
            i = si + 1;
            j = sj + 1;
            star = Some((si, sj + 1));
        } else {
            return false;
        }
    }
    p[i..].iter().all(|c| *c == '*')
}

/// Whether a name matches one of the patterns, as it is or in lower case.
pub(crate) fn is_hidden(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|p| matches_glob(p, name) || matches_glob(p, &name.to_ascii_lowercase()))
}

/// The `value` of an element as it may be shown. Without patterns nothing is masked.
pub(crate) fn shown_value<'a>(element: &'a Element, hidden: &[String]) -> Option<Cow<'a, str>> {
    let value = element.attr("value")?;
    Some(match element.attr("name").filter(|_| element.name() == "nvpair" && !hidden.is_empty()) {
        Some(name) if is_hidden(hidden, name) => MASK.into(),
        Some(_) => without_url_passwords(value),
        None => value.into(),
    })
}

/// Masks the values whose names match a pattern, and the passwords in URLs, in an element and its descendants.
pub fn mask(element: &mut Element, hidden: &[String]) {
    if let Some(value) = shown_value(element, hidden).map(Cow::into_owned) {
        element.set_attr("value", value);
    }
    element.children_mut().for_each(|child| mask(child, hidden));
}
