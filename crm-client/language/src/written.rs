//! Values as statements write them: with references to secrets, and with escapes for text that looks like one.
//!
//! | written | value |
//! | --- | --- |
//! | `${env:PIN}` | that of the variable |
//! | `$${env:PIN}` | the text `${env:PIN}` |
//! | `${env:PIN} (saved: 1234)` | `1234`, which stays [declared](crm_core::redact::declared) as `${env:PIN}` |

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use crm_core::cib::Element;
use crm_core::redact::declared;

const SAVED: &str = " (saved: ";

/// The comment of an XML document whose values are all literal. Other programs read such a document too, so it cannot
/// have escapes.
pub const LITERAL_DOCUMENT: &str = "<!-- crm: the values in this document are literal -->";

/// A value that a file only refers to, as `${env:NAME}` or `${file:PATH}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secret<'a> {
    /// An environment variable.
    Variable(&'a str),
    /// A file, relative to the one that refers to it.
    File(&'a str),
}

impl fmt::Display for Secret<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Secret::Variable(name) => write!(f, "${{env:{name}}}"),
            Secret::File(path) => write!(f, "${{file:{path}}}"),
        }
    }
}

impl Secret<'_> {
    /// A reference to a variable that is named after a value and its object, and is not among the `taken` ones yet.
    pub fn new_variable(object: &str, name: &str, taken: &mut BTreeSet<String>) -> String {
        let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
        let mut variable: String = format!("{object}_{name}").chars().map(plain).collect();
        while !taken.insert(variable.clone()) {
            variable.push('_');
        }
        Secret::Variable(&variable).to_string()
    }
}

/// The dollar signs before the first `{env:` or `{file:` that has any. Other capitalization is a mistyped reference.
fn opening(text: &str) -> Option<Range<usize>> {
    let is_kind = |kind: &str| ["env", "file"].iter().any(|known| known.eq_ignore_ascii_case(kind));
    let opens = |at: &usize| text[at + 2..].split_once(':').is_some_and(|(kind, _)| is_kind(kind));
    let last = text.match_indices("${").map(|(at, _)| at).find(opens)?;
    Some(text[..last].trim_end_matches('$').len()..last + 1)
}

/// Whether the value of an element has a reference or an escape, if it is taken as written.
pub fn has_syntax(element: &Element) -> bool {
    declared::has_value(element) && element.attr("value").and_then(opening).is_some()
}

/// Whether a written value has a reference, which may be malformed.
pub(crate) fn has_reference(written: &str) -> bool {
    substitute(written, |_| Err(String::new())).is_err()
}

/// The value that a text stands for.
///
/// # Errors
/// A reference is malformed, or cannot be read.
pub(crate) fn substitute<'a>(
    written: &'a str,
    mut read: impl FnMut(Secret<'a>) -> Result<String, String>,
) -> Result<String, String> {
    const MALFORMED: &str =
        "a secret is written ${env:NAME} or ${file:PATH}; for the text itself, double the $";

    let mut value = String::new();
    let mut rest = written;
    while let Some(dollars) = opening(rest) {
        value.push_str(&rest[..dollars.start + dollars.len() / 2]);
        rest = &rest[dollars.end..];
        if dollars.len() % 2 == 0 {
            continue;
        }

        let (reference, after) = rest.split_once('}').ok_or(MALFORMED)?;
        let secret = match reference.split_once(':') {
            Some(("{env", name)) => Secret::Variable(name),
            Some(("{file", path)) => Secret::File(path),
            _ => return Err(MALFORMED.into()),
        };
        value.push_str(&read(secret)?);
        rest = after;
    }
    Ok(value + rest)
}

/// The text that stands for a value.
pub(crate) fn escape(value: &str) -> String {
    let mut written = String::new();
    let mut rest = value;
    while let Some(dollars) = opening(rest) {
        written.extend([&rest[..dollars.end], &rest[dollars.clone()]]);
        rest = &rest[dollars.end..];
    }
    written + rest
}

/// Escapes the values in an element and its descendants.
pub fn escape_values(element: &mut Element) {
    if let Some(written) = element.attr("value").filter(|_| has_syntax(element)).map(escape) {
        element.set_attr("value", written);
    }
    element.children_mut().for_each(escape_values);
}

/// A declared secret together with its value.
pub(crate) struct Saved<'a> {
    pub declaration: &'a str,
    pub value: &'a str,
}

impl Saved<'_> {
    pub fn parse(written: &str) -> Option<Saved<'_>> {
        let (declaration, value) = written.strip_suffix(')')?.split_once(SAVED)?;
        has_reference(declaration).then_some(Saved { declaration, value })
    }
}

/// Where a line of statements has saved values: from the first one to the end of the last.
pub(crate) fn saved_values(line: &str) -> Option<Range<usize>> {
    let start = line.find(SAVED)? + SAVED.len();
    let end = line.rfind(")\"").filter(|end| *end >= start);
    Some(start..end.unwrap_or(line.len()))
}

/// The declaration of a secret. One that was stored before there were escapes may no longer read as a reference.
pub(crate) fn declaration(pair: &Element) -> Option<String> {
    let declaration = declared::declaration(pair).filter(|_| declared::is_secret(pair))?;
    (has_reference(&declaration) && !declaration.contains(SAVED)).then_some(declaration)
}

/// How a listing writes values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// They are in their written form already.
    Verbatim,
    Escaped,
    /// Declared secrets also have their declarations.
    Saved,
}

/// Whether [`write()`] can change an element.
pub(crate) fn is_affected(element: &Element) -> bool {
    let refers_to_marked = element.attr("id-ref").is_some_and(|id| declared::plain_id(id) != id);
    has_syntax(element) || declared::is_marked(element) || refers_to_marked
}

/// Gives the values in an element their written form, and removes the declarations from its IDs.
pub(crate) fn write(element: &mut Element, form: Form) {
    if declared::has_value(element) {
        write_value(element, form);
        declared::mark(element, None);
        if let Some(id) = element.attr("id-ref").map(|id| declared::plain_id(id).to_string()) {
            element.set_attr("id-ref", id);
        }
    }
    element.children_mut().for_each(|child| write(child, form));
}

fn write_value(pair: &mut Element, form: Form) {
    let Some(value) = pair.attr("value") else { return };
    let written = match form {
        Form::Verbatim => return,
        Form::Saved if declared::is_secret(pair) => {
            let substitute = || {
                Secret::new_variable(
                    "saved",
                    pair.attr("name").unwrap_or(pair.name()),
                    &mut BTreeSet::new(),
                )
            };
            format!("{}{SAVED}{value})", declaration(pair).unwrap_or_else(substitute))
        }
        Form::Saved | Form::Escaped => escape(value),
    };
    pair.set_attr("value", written);
}
