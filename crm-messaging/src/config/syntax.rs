//! The syntax of corosync.conf: nested `section { }` blocks of `key: value` lines.
//!
//! Turns text into a tree with spans and knows no key. Limits: a file of [`MAX_BYTES`], sections
//! [`MAX_DEPTH`] deep.

use std::ops::Range;

use super::Diagnostic;

/// The largest file that is read.
pub const MAX_BYTES: usize = 1 << 20;
const MAX_DEPTH: usize = 8;

/// A `key: value` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// What stands before the colon.
    pub key: String,
    /// Bytes of the key in the text.
    pub key_span: Range<usize>,
    /// What stands after the colon, trimmed.
    pub value: String,
    /// Bytes of the value in the text; where it is empty, the end of the line.
    pub value_span: Range<usize>,
}

/// A `name { ... }` block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    /// What stands before the brace; empty for the whole file.
    pub name: String,
    /// Bytes of the name in the text.
    pub span: Range<usize>,
    /// Bytes of its lines in the text, from the one that opens it to the one that closes it.
    pub lines: Range<usize>,
    /// Its settings, in order.
    pub settings: Vec<Setting>,
    /// Its sections, in order.
    pub sections: Vec<Section>,
}

impl Section {
    /// The last setting of that key: a repeated key overrides, as in corosync.
    pub fn setting(&self, key: &str) -> Option<&Setting> {
        self.settings.iter().rev().find(|setting| setting.key == key)
    }

    /// The sections of that name.
    pub fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Section> + 'a {
        self.sections.iter().filter(move |section| section.name == name)
    }
}

/// Keys whose value may have a `#` in it; elsewhere a comment begins there.
const VERBATIM: &[&str] = &["cluster_name", "founded_as", "logfile", "keyfile", "key"];

/// A line without the comment at its end: ` #` begins one.
fn without_comment(line: &str) -> &str {
    let begin = |(at, _): &(usize, _)| line[..*at].ends_with(char::is_whitespace);
    let comment = line.match_indices('#').find(begin);
    comment.map_or(line, |(at, _)| line[..at].trim_end())
}

/// Reads a file's text.
///
/// # Errors
/// The first place that is neither a comment, a setting nor a section's begin or end.
pub fn parse(text: &str) -> Result<Section, Diagnostic> {
    match parse_tolerantly(text) {
        (root, None) => Ok(root),
        (_, Some(error)) => Err(error),
    }
}

/// Reads what it can of a file, and returns the first error too. An invalid line is skipped, and the end of the file
/// closes all open sections.
pub(super) fn parse_tolerantly(text: &str) -> (Section, Option<Diagnostic>) {
    if text.len() > MAX_BYTES {
        let error = Diagnostic::error(0..0, "the file is too large to be a cluster configuration");
        return (Section::default(), Some(error));
    }
    let (mut open, mut first_error) = (vec![Section::default()], None);
    let mut offset = 0;
    for raw in text.split_inclusive('\n') {
        let begin_of_line = offset;
        let start = offset + (raw.len() - raw.trim_start().len());
        let line = raw.trim();
        offset += raw.len();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let key = line.split(':').next().unwrap_or_default().trim_end();
        let line = if VERBATIM.contains(&key) { line } else { without_comment(line) };
        let span = start..start + line.len();
        let error = if line == "}" {
            (!close(&mut open, offset)).then(|| {
                Diagnostic::error(span, "this brace closes nothing")
                    .help("remove it, or open a section before it")
            })
        } else if let Some(name) = line.strip_suffix('{').map(str::trim_end) {
            let error = check_opening(name, span, open.len()).err();
            if open.len() <= MAX_DEPTH {
                let (span, lines) = (start..start + name.len(), begin_of_line..offset);
                open.push(Section { name: name.to_owned(), span, lines, ..Section::default() });
            }
            error
        } else {
            let add = |setting| open.last_mut().map(|section| section.settings.push(setting));
            setting(line, span).map(add).err()
        };
        first_error = first_error.or(error);
    }
    if let [_, .., unclosed] = &open[..] {
        let message = format!("section `{}` is never closed", unclosed.name);
        let error = Diagnostic::error(unclosed.span.clone(), message);
        first_error.get_or_insert(error.help("add a line with `}` at its end"));
    }
    while close(&mut open, offset) {}
    (open.pop().unwrap_or_default(), first_error)
}

/// Moves the innermost section into its parent. Returns false if no section is open.
fn close(open: &mut Vec<Section>, end: usize) -> bool {
    let [.., parent, section] = &mut open[..] else { return false };
    section.lines.end = end;
    parent.sections.push(std::mem::take(section));
    open.pop().is_some()
}

fn check_opening(name: &str, span: Range<usize>, depth: usize) -> Result<(), Diagnostic> {
    if name.is_empty() {
        return Err(Diagnostic::error(span, "a section needs a name before its brace"));
    }
    if name.contains([':', '{', '}']) || name.contains(char::is_whitespace) {
        return Err(Diagnostic::error(span, "this is neither `key: value` nor `section {`"));
    }
    if depth > MAX_DEPTH {
        return Err(Diagnostic::error(span, "sections are nested too deeply"));
    }
    Ok(())
}

fn setting(line: &str, span: Range<usize>) -> Result<Setting, Diagnostic> {
    let Some((key, value)) = line.split_once(':') else {
        return Err(Diagnostic::error(span, "this is neither `key: value` nor `section {`").help(
            "write a setting as `key: value`, and end the first line of a section with `{`",
        ));
    };
    let key = key.trim_end();
    if key.is_empty() || key.contains(char::is_whitespace) {
        return Err(Diagnostic::error(span, "a key is one word before the colon"));
    }
    let value = value.trim();
    Ok(Setting {
        key: key.to_owned(),
        key_span: span.start..span.start + key.len(),
        value: value.to_owned(),
        value_span: span.end - value.len()..span.end,
    })
}
