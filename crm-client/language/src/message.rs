//! Messages to the person at the keyboard: one line that says what is wrong and where, the line of
//! the source with a mark under the word, and what to do next.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::ops::Range;
use std::rc::{Rc, Weak};

use crm_core::scalar::secret;

use crate::token::words;
use crate::vocabulary::nearest;
use crate::written::saved_values;

/// How bad it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// For information.
    Info,
    /// Suspicious, but carried out.
    Warning,
    /// Not carried out.
    Error,
}

/// A text that statements come from.
#[derive(Debug, Default)]
pub struct Source {
    /// The file, if it has a name worth showing.
    pub name: Option<String>,
    /// Its whole text.
    pub text: String,
}

/// A place in a source, in bytes.
#[derive(Clone, Debug)]
pub struct Place {
    /// The source.
    pub source: Rc<Source>,
    /// The bytes.
    pub span: Range<usize>,
}

impl Place {
    /// Line and column, both from 1; the column counts characters.
    pub fn line_and_column(&self) -> (usize, usize) {
        thread_local! {
            /// The place that was located last. Messages mostly come in source order, so counting resumes there.
            static LAST: RefCell<(Weak<Source>, usize, (usize, usize))> = RefCell::default();
        }
        let text = &self.source.text;
        let at = text.floor_char_boundary(self.span.start);
        LAST.with_borrow_mut(|last| {
            let resumes = std::ptr::eq(last.0.as_ptr(), &*self.source) && last.1 <= at;
            let (from, start) = if resumes { (last.1, last.2) } else { (0, (1, 1)) };
            let step =
                |(line, column), c| if c == '\n' { (line + 1, 1) } else { (line, column + 1) };
            *last = (Rc::downgrade(&self.source), at, text[from..at].chars().fold(start, step));
            last.2
        })
    }

    /// The physical line with marks under the place. Of a long line only the part around the place is shown.
    fn drawing(&self) -> Option<String> {
        /// Bytes shown on each side of the start of the place.
        const CONTEXT: usize = 200;
        let (before, after) = self.source.text.split_at_checked(self.span.start)?;
        let near = &before[before.ceil_char_boundary(before.len().saturating_sub(CONTEXT))..];
        let left = near.rsplit('\n').next().unwrap_or_default();
        let right = after[..after.floor_char_boundary(CONTEXT)].lines().next().unwrap_or_default();
        if left.trim().is_empty() && right.trim().is_empty() {
            return None;
        }
        let is_cut = |next: Option<char>| next.is_some_and(|c| c != '\n' && c != '\r');
        let ellipsis = |next| if is_cut(next) { "..." } else { "" };
        let left =
            format!("{}{left}", ellipsis(before[..before.len() - left.len()].chars().next_back()));
        let end = ellipsis(after[right.len()..].chars().next());
        let width = right[..right.floor_char_boundary(self.span.len())].chars().count();
        let lead: String = left.chars().map(|c| if c == '\t' { '\t' } else { ' ' }).collect();
        let marks = "~".repeat(width.saturating_sub(1));
        let line = without_secrets(&format!("{left}{right}"));
        Some(format!("  {line}{end}\n  {lead}^{marks}"))
    }
}

/// A line of source with an asterisk for each character of a secret, which keeps the marks below it in place.
fn without_secrets(line: &str) -> String {
    // The error may be that the name of a secret is misspelled.
    let is_secret = |name: &str| {
        secret::is_secret_name(name) || nearest(name, ["password", "passwd"]).is_some()
    };
    let mut parts = secret::find(line, is_secret);
    parts.retain(|part| !line[part.clone()].starts_with("${"));
    parts.extend(saved_values(line));

    // Or that a space separates it from its value.
    for (at, _) in line.match_indices("= ") {
        let name = line[..at].split_whitespace().next_back().unwrap_or_default();
        if is_secret(name) {
            let following = words(&line[at + 1..], at + 1);
            parts.extend(match following {
                Ok(words) => words.first().map(|word| word.span.clone()),
                Err(_) => Some(at + 2..line.len()),
            });
        }
    }

    let is_masked = |at: usize| parts.iter().any(|part| part.contains(&at));
    line.char_indices().map(|(at, c)| if is_masked(at) { '*' } else { c }).collect()
}

/// One message.
#[derive(Clone, Debug)]
pub struct Message {
    /// How bad it is.
    pub severity: Severity,
    /// What it says, one line.
    pub text: String,
    /// Where, if it is about a text.
    pub place: Option<Place>,
    /// What to do next.
    pub help: Option<String>,
}

impl Message {
    /// An error.
    pub fn error(text: impl Into<String>) -> Message {
        Message { severity: Severity::Error, text: text.into(), place: None, help: None }
    }

    /// A warning.
    pub fn warning(text: impl Into<String>) -> Message {
        Message { severity: Severity::Warning, ..Message::error(text) }
    }

    /// A note.
    pub fn info(text: impl Into<String>) -> Message {
        Message { severity: Severity::Info, ..Message::error(text) }
    }

    /// The same message about a place.
    #[must_use]
    pub fn at(mut self, place: Option<Place>) -> Message {
        self.place = place;
        self
    }

    /// The same message with advice.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Message {
        self.help = Some(help.into());
        self
    }

    /// The message as it is printed.
    pub fn render(&self, colour: bool) -> String {
        let (word, code) = match self.severity {
            Severity::Info => ("INFO", "32"),
            Severity::Warning => ("WARNING", "33"),
            Severity::Error => ("ERROR", "31"),
        };
        let mut out =
            if colour { format!("\x1b[{code}m{word}\x1b[0m: ") } else { format!("{word}: ") };
        if let Some(place) = &self.place
            && let Some(name) = &place.source.name
        {
            let (line, column) = place.line_and_column();
            let _ = write!(out, "{name}:{line}:{column}: ");
        }
        out.push_str(&self.text);
        if self.severity != Severity::Info
            && let Some(drawing) = self.place.as_ref().and_then(Place::drawing)
        {
            let _ = write!(out, "\n{drawing}");
        }
        if let Some(help) = &self.help {
            let _ = write!(out, "\n  help: {help}");
        }
        out
    }

    /// The message as a JSON object.
    pub fn to_json(&self) -> serde_json::Value {
        let mut out = serde_json::json!({
            "severity": match self.severity {
                Severity::Info => "info",
                Severity::Warning => "warning",
                Severity::Error => "error",
            },
            "message": self.text,
        });
        if let Some(place) = &self.place {
            let (line, column) = place.line_and_column();
            out["line"] = line.into();
            out["column"] = column.into();
            if let Some(name) = &place.source.name {
                out["file"] = name.as_str().into();
            }
        }
        if let Some(help) = &self.help {
            out["help"] = help.as_str().into();
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_points_at_the_word() {
        let source =
            Rc::new(Source { name: Some("web.crm".into()), text: "one\n\tlocatin x\n".into() });
        let message = Message::error("no such thing").at(Some(Place { source, span: 5..12 }));
        assert_eq!(
            message.render(false),
            "ERROR: web.crm:2:2: no such thing\n  \tlocatin x\n  \t^~~~~~~"
        );
        assert_eq!(message.to_json()["column"], 2);
    }

    #[test]
    fn a_misspelled_password_is_not_quoted() {
        let source = Rc::new(Source { name: None, text: "path=/a pasword=abc".into() });
        let shown = Message::error("no").at(Some(Place { source, span: 8..15 })).render(false);
        assert!(shown.contains("path=/a pasword=***\n"), "{shown}");
    }

    #[test]
    fn only_a_part_of_a_long_line_is_quoted() {
        let text = format!("first\n{0}wrong{0}\n", "ä ".repeat(5000));
        let at = text.find("wrong").unwrap();
        let source = Rc::new(Source { name: None, text });
        let place = |at: usize| Place { source: source.clone(), span: at..at + 5 };
        let shown = Message::error("no").at(Some(place(at))).render(false);
        let lines: Vec<Vec<char>> = shown.lines().map(|line| line.chars().collect()).collect();
        assert!(
            shown.len() < 1000 && shown.contains("\n  ...") && shown.ends_with("^~~~~"),
            "{shown}"
        );
        assert_eq!(lines[1][lines[2].len() - 5], 'w');
        let places = [0, at, at + 1, 6].map(|at| place(at).line_and_column());
        assert_eq!(places, [(1, 1), (2, 10_001), (2, 10_002), (2, 1)]);
    }
}
