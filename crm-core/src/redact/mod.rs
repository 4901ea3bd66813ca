//! Applies [the rule for secrets](crate::scalar::secret) to documents and texts, and prepares text for logs.

mod command;
pub mod declared;

use std::borrow::Cow;
use std::ops::Range;

pub use command::shell_command;

use crate::cib::Element;
use crate::scalar::secret::{self, STORED};
pub use crate::scalar::secret::{MASK, RULE, is_hidden, is_secret_name};

/// The secret parts of the value of a pair or a recipient. Without patterns there are none.
pub fn secret_parts(element: &Element, hidden: &[String]) -> Vec<Range<usize>> {
    let value =
        element.attr("value").filter(|_| !hidden.is_empty() && declared::has_value(element));
    let Some(value) = value.filter(|value| *value != STORED) else { return Vec::new() };
    let name = element.attr("name");
    if declared::is_secret(element) || name.is_some_and(|name| hides_value(hidden, name, value)) {
        return Vec::from_iter(Some(0..value.len()));
    }
    // The keys in the cluster's own maps are names of nodes.
    let is_map = name.is_some_and(|name| name.starts_with("pcmk_"));
    let mut parts = secret::find(value, |name| !is_map && is_hidden(hidden, name));
    if name.is_none() && parts.is_empty() {
        parts.extend(webhook_path(value));
    }
    parts
}

/// The rule spares the location of a secret. A pattern that the user has given does not.
fn hides_value(hidden: &[String], name: &str, value: &str) -> bool {
    let applies = |pattern: &&String| *pattern != RULE || !secret::is_location(name, value);
    hidden.iter().filter(applies).any(|pattern| is_hidden(std::slice::from_ref(pattern), name))
}

/// A webhook without other credentials has its secret in the path.
fn webhook_path(url: &str) -> Option<Range<usize>> {
    let (_, path) =
        url.strip_prefix("https://").or(url.strip_prefix("http://"))?.split_once('/')?;
    Some(url.len() - path.len()..url.len()).filter(|it| !it.is_empty())
}

/// The `value` of an element as it may be shown.
pub fn shown_value<'a>(element: &'a Element, hidden: &[String]) -> Option<Cow<'a, str>> {
    Some(secret::replace(element.attr("value")?, &secret_parts(element, hidden), || MASK.into()))
}

/// Masks the secrets in an element and its descendants.
pub fn mask(element: &mut Element, hidden: &[String]) {
    if let Some(Cow::Owned(value)) = shown_value(element, hidden) {
        element.set_attr("value", value);
    }
    element.children_mut().for_each(|child| mask(child, hidden));
}

/// A copy with masks.
pub fn masked(element: &Element, hidden: &[String]) -> Element {
    let mut copy = element.clone();
    mask(&mut copy, hidden);
    copy
}

/// Masks the secrets in free text, such as recorded commands and logs.
#[derive(Clone, Debug)]
pub struct Concealer {
    hidden: Vec<String>,
    values: Vec<String>,
}

impl Concealer {
    /// A shorter secret is probably a common word or number too.
    const SHORTEST: usize = 8;

    /// None without patterns.
    pub fn new(hidden: &[String]) -> Option<Concealer> {
        (!hidden.is_empty()).then(|| Concealer { hidden: hidden.to_vec(), values: Vec::new() })
    }

    /// Also masks the secrets of a document where they stand without a name.
    #[must_use]
    pub fn knowing(mut self, cib: &Element) -> Concealer {
        for (element, value) in cib.descendants().filter_map(|it| Some((it, it.attr("value")?))) {
            let parts = secret_parts(element, &self.hidden)
                .into_iter()
                .filter(|it| it.len() >= Self::SHORTEST);
            self.values.extend(parts.map(|it| value[it].to_string()));
        }
        self
    }

    /// The text with masks.
    pub fn conceal<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let masked = secret::conceal(text, |name| is_hidden(&self.hidden, name));
        let mut found =
            self.values.iter().map(String::as_str).filter(|it| masked.contains(it)).peekable();
        if found.peek().is_some() { secret::without_values(&masked, found).into() } else { masked }
    }
}

/// The text with control characters escaped (`\n`, `\u{1b}`), cut to at most `limit` bytes.
pub fn one_line(text: &str, limit: usize) -> Cow<'_, str> {
    const ELLIPSIS: char = '…';
    let is_special =
        |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{fffe}' | '\u{ffff}');
    if text.len() <= limit && !text.contains(is_special) {
        return Cow::Borrowed(text);
    }
    let mut line = String::new();
    for c in text.chars() {
        match is_special(c) {
            true => line.extend(c.escape_default()),
            false => line.push(c),
        }
        if line.len() > limit {
            line.truncate(line.floor_char_boundary(limit.saturating_sub(ELLIPSIS.len_utf8())));
            line.push(ELLIPSIS);
            break;
        }
    }
    Cow::Owned(line)
}

/// The value of a node attribute as events report it.
pub fn attribute_value<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    const MAX_BYTES: usize = 256;
    match secret::conceal(value, is_secret_name) {
        _ if is_secret_name(name) => Cow::Borrowed(MASK),
        Cow::Borrowed(value) => one_line(value, MAX_BYTES),
        Cow::Owned(value) => Cow::Owned(one_line(&value, MAX_BYTES).into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipients_and_option_strings_are_masked() {
        let document = |hush: &str| {
            let text = "<a><recipient value='https://pager:%@h/v1'/><recipient value='https://h/%'/><recipient value='root@h'/>\
                        <nvpair name='options' value='username=www,password=%'/><nvpair name='url' value='https://h/status'/></a>";
            crate::cib::parse(&text.replace('%', hush)).unwrap()
        };
        assert_eq!(masked(&document("hush"), &[RULE.into()]), document(MASK));
        assert_eq!(masked(&document("hush"), &[]), document("hush"));
        let concealer = Concealer::new(&[RULE.into()]).unwrap().knowing(&document("hush-hush"));
        assert_eq!(concealer.conceal("login with hush-hush failed"), "login with ****** failed");
    }

    #[test]
    fn text_becomes_one_bounded_line() {
        assert_eq!(one_line("x\nINFO forged\x1b\u{ffff}", 99), r"x\nINFO forged\u{1b}\u{ffff}");
        assert_eq!(one_line("ääää", 8), "ääää");
        assert_eq!(one_line("äääää", 8), "ää…");
        assert_eq!(attribute_value("a", &"x".repeat(65_000)).len(), 256);
        assert_eq!(attribute_value("db_passwd", "hush"), MASK);
    }
}
