//! What became of each line of the input.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};

use serde::Serialize;

use crm_scalar::secret::mentions_secret;

use crate::Refusal;

/// Directives of Heartbeat whose arguments include a secret without a name.
const SECRET: &[&str] = &["stonith_host", " md5 ", " sha1 "];
/// Options with which common clients take credentials.
const SECRET_OPTIONS: &[&str] = &[" -p", " -a ", " -u", " -w ", " --user", "authorization:"];
/// The most that is said about one line.
const LONGEST_DETAIL: usize = 2000;

/// A line of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct At {
    /// The file.
    pub file: String,
    /// The line, from 1.
    pub line: usize,
}

impl At {
    pub(crate) fn new(file: &str, line: usize) -> Self {
        Self { file: file.to_owned(), line }
    }

    pub(crate) fn refuse(&self, reason: impl Into<String>) -> Refusal {
        Refusal { at: self.clone(), reason: reason.into() }
    }
}

impl fmt::Display for At {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// What became of a line. Of several statements on one line, the one that is later in this order counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// A blank line, a comment, a brace or a closing tag.
    Syntax,
    /// It has no effect any more, and none is needed.
    NoEffect,
    /// It has the same effect as before.
    Translated,
    /// It had no effect in the old system either.
    Ignored,
    /// Its effect differs.
    Changed,
}

impl Fate {
    fn label(self) -> &'static str {
        match self {
            Self::Syntax => "comments or syntax",
            Self::NoEffect => "no effect",
            Self::Translated => "translated",
            Self::Ignored => "never had an effect",
            Self::Changed => "changed",
        }
    }
}

/// One line and its fate.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    /// Its number.
    pub line: usize,
    /// Its text, cut off before a secret.
    pub text: String,
    /// What became of it.
    pub fate: Fate,
    /// What it is now, or why.
    pub detail: String,
}

/// The lines of one file.
#[derive(Clone, Debug, Serialize)]
pub struct Listing {
    /// The file.
    pub file: String,
    /// Every line.
    pub lines: Vec<Line>,
}

/// A mistake in the original.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Mistake {
    /// Where.
    #[serde(flatten)]
    pub at: At,
    /// What is wrong, and its consequence.
    pub text: String,
}

/// What a difference from the old system costs, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Concern {
    /// Data may be harmed. `--apply` refuses unless the user accepts that.
    Data,
    /// A failure that the old system survived unattended is no longer survived. `--apply` refuses likewise.
    Failover,
    /// The cluster behaves otherwise in a way that its users or operators notice.
    Behaviour,
}

/// A difference that matters. The report begins with these.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// The line that causes it.
    #[serde(flatten)]
    pub at: At,
    /// What it costs.
    pub concern: Concern,
    /// What differs, and what to do about it.
    pub text: String,
}

/// The account of all files.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Account {
    /// The files.
    pub files: Vec<Listing>,
    /// The mistakes, by file and line.
    pub mistakes: Vec<Mistake>,
    /// The differences that matter, the worst first.
    pub differences: Vec<Difference>,
}

/// A line up to its first secret. With `hides_value`, an XML attribute `value` is one.
fn without_secret(line: &str, hides_value: bool) -> String {
    let line = line.trim().replace(char::is_control, " ");
    let lower = line.to_ascii_lowercase();
    let after = |mark: &str| Some(lower.find(mark)? + mark.len());
    let after_word = SECRET.iter().filter_map(|word| {
        let start = lower.find(word)? + 1;
        Some(start + lower[start..].find([' ', '=', '"'])?)
    });
    // A parameter of keepalived may be used as a password anywhere.
    let is_parameter = lower
        .split_whitespace()
        .find(|word| !word.starts_with('@'))
        .is_some_and(|word| word.starts_with('$'));
    let mut words = lower.split([' ', '=', '"']).zip(lower.match_indices([' ', '=', '"']));
    let others = [
        words.find(|(word, _)| mentions_secret(word)).map(|(_, (end, _))| end),
        lower.find('=').filter(|_| is_parameter),
        after("value=").filter(|_| hides_value),
        after("://").filter(|at| lower[*at..].contains('@')),
    ];
    // The options of a saved ipvsadm table have other meanings.
    let options = if lower.trim_start().starts_with("-a -") { &[] } else { SECRET_OPTIONS };
    let after_option = options.iter().filter_map(|option| after(option));
    match after_word.chain(after_option).chain(others.into_iter().flatten()).min() {
        Some(end) => format!("{} ******", &line[..end]),
        None => line,
    }
}

/// The numbers of the lines of XML tags that name a secret. Its value may be on any of them.
fn secret_tag_lines(text: &str) -> BTreeSet<usize> {
    let (mut lines, mut first) = (BTreeSet::new(), 1);
    for tag in text.to_ascii_lowercase().split('<') {
        if mentions_secret(tag) {
            lines.extend(first..=first + tag.trim_end().matches('\n').count());
        }
        first += tag.matches('\n').count();
    }
    lines
}

impl Account {
    pub(crate) fn has_file(&self, name: &str) -> bool {
        self.files.iter().any(|listing| listing.file == name)
    }

    pub(crate) fn add_file(&mut self, name: &str, text: &str) {
        let secret_tags = secret_tag_lines(text);
        let line = |(line, text)| Line {
            line,
            text: without_secret(text, secret_tags.contains(&line)),
            fate: Fate::Syntax,
            detail: String::new(),
        };
        if !self.has_file(name) {
            self.files.push(Listing {
                file: name.to_owned(),
                lines: (1..).zip(text.lines()).map(line).collect(),
            });
        }
    }

    fn line(&mut self, at: &At) -> Option<&mut Line> {
        let listing = self.files.iter_mut().find(|listing| listing.file == at.file)?;
        listing.lines.get_mut(at.line.checked_sub(1)?)
    }

    pub(crate) fn record(&mut self, at: &At, fate: Fate, detail: impl AsRef<str>) {
        let (Some(line), detail) = (self.line(at), detail.as_ref()) else { return };
        line.fate = line.fate.max(fate);
        if !line.detail.contains(detail) && line.detail.len() < LONGEST_DETAIL {
            let separator = if line.detail.is_empty() { "" } else { "; " };
            line.detail += &format!("{separator}{detail}");
        }
    }

    /// Records a fate for a line that has none yet.
    pub(crate) fn record_default(&mut self, at: &At, fate: Fate, detail: &str) {
        if self.line(at).is_some_and(|line| line.fate == Fate::Syntax) {
            self.record(at, fate, detail);
        }
    }

    pub(crate) fn translated(&mut self, at: &At, target: impl AsRef<str>) {
        self.record(at, Fate::Translated, target);
    }

    pub(crate) fn changed(&mut self, at: &At, how: impl AsRef<str>) {
        self.record(at, Fate::Changed, how);
    }

    /// A changed line whose new behaviour matters. `text` says what differs and what to do about it.
    pub fn matters(&mut self, at: &At, concern: Concern, text: impl Into<String>) {
        let text = text.into();
        self.changed(at, &text);
        self.differences.push(Difference { at: at.clone(), concern, text });
    }

    pub(crate) fn no_effect(&mut self, at: &At, why: impl AsRef<str>) {
        self.record(at, Fate::NoEffect, why);
    }

    /// A line that the old program ignored, probably against its author's intention.
    pub(crate) fn ignored(&mut self, at: &At, why: impl AsRef<str>) {
        self.record(at, Fate::Ignored, &why);
        self.mistake(at, why.as_ref());
    }

    pub(crate) fn mistake(&mut self, at: &At, text: impl Into<String>) {
        self.mistakes.push(Mistake { at: at.clone(), text: text.into() });
    }

    pub(crate) fn finish(&mut self) {
        self.mistakes.sort_by(|a, b| {
            (&a.at.file, a.at.line, &a.text).cmp(&(&b.at.file, b.at.line, &b.text))
        });
        self.mistakes.dedup();
        self.differences.sort_by(|a, b| {
            (a.concern, &a.at.file, a.at.line, &a.text)
                .cmp(&(b.concern, &b.at.file, b.at.line, &b.text))
        });
        self.differences.dedup();
    }

    /// The account for people: a summary of each file, then its lines from the fate `least` on.
    pub fn render(&self, least: Fate) -> String {
        let mut out = String::new();
        for Listing { file, lines } in &self.files {
            let fates =
                [Fate::Translated, Fate::Changed, Fate::NoEffect, Fate::Ignored, Fate::Syntax];
            let counts =
                fates.map(|fate| (lines.iter().filter(|line| line.fate == fate).count(), fate));
            let counts = counts.iter().filter(|(count, _)| *count > 0);
            let counts: Vec<_> =
                counts.map(|(count, fate)| format!("{count} {}", fate.label())).collect();
            let _ = writeln!(out, "{file}: {}", counts.join(", "));
            for Line { line, text, fate, detail } in lines.iter().filter(|line| line.fate >= least)
            {
                let mut shown: String = text.split_whitespace().collect::<Vec<_>>().join(" ");
                if let Some((end, _)) =
                    shown.char_indices().nth(37).filter(|_| shown.chars().count() > 40)
                {
                    shown.replace_range(end.., "...");
                }
                let _ = writeln!(out, "{line:>5}  {shown:<40}  {}: {detail}", fate.label());
            }
        }
        out
    }
}
