//! Changes the text of a file in place. Comments, order and all other lines stay as they are.

use std::ops::Range;

use super::Entry;
use super::syntax::{self, Section, Setting};

const INDENT: &str = "    ";

/// Changes that refer to the original text, and are applied together. Each entry may be changed once.
pub struct Editor<'a> {
    text: &'a str,
    edits: Vec<(Range<usize>, String)>,
}

/// A path leads to this many nested sections, and none of them was selected.
#[derive(Debug, PartialEq, Eq)]
pub struct Ambiguous(pub usize);

impl<'a> Editor<'a> {
    /// An editor without changes. The text may have mistakes.
    pub fn new(text: &'a str) -> Editor<'a> {
        Editor { text, edits: Vec::new() }
    }

    /// Gives an entry of this text another value.
    pub fn replace(&mut self, entry: &Entry, value: &str) {
        self.replace_value(&entry.setting, value);
    }

    /// Removes the line of an entry.
    pub fn remove(&mut self, entry: &Entry) {
        self.delete(self.line(entry.setting.key_span.start));
    }

    /// Adds a setting below an entry. `path` is a key, which may be preceded by new sections to put it in.
    pub fn add_below(&mut self, entry: &Entry, path: &str, value: &str) {
        let at = entry.setting.key_span.start;
        let names: Vec<&str> = path.split('.').collect();
        self.insert(self.line(at).end, nested(self.indent(at), &names, value));
    }

    /// Adds a setting at the top of its section, and creates the sections that are missing. `index` selects one of
    /// several sections with the same path; at the top level the first is the default.
    ///
    /// # Errors
    /// No section is selected.
    pub fn add(&mut self, path: &str, value: &str, index: Option<usize>) -> Result<(), Ambiguous> {
        let root = syntax::parse_tolerantly(self.text).0;
        let names: Vec<&str> = path.split('.').collect();
        let (mut found, mut depth) = (vec![&root], 0);
        for name in &names[..names.len() - 1] {
            let inner: Vec<&Section> = found.iter().flat_map(|outer| outer.named(name)).collect();
            if inner.is_empty() {
                break;
            }
            (found, depth) = (inner, depth + 1);
        }
        let index = index.or((found.len() == 1 || depth == 1).then_some(0));
        let section = index.and_then(|at| found.get(at)).ok_or(Ambiguous(found.len()))?;
        let (at, indent) = match depth {
            0 => (self.text.len(), String::new()),
            _ => (self.line(section.span.start).end, self.indent_within(section)),
        };
        self.insert(at, nested(&indent, &names[depth..], value));
        Ok(())
    }

    /// The changed text.
    pub fn apply(mut self) -> String {
        // Insertions at one place keep their order, and precede the deletion of the next line.
        self.edits.sort_by_key(|(range, _)| (range.start, range.end));
        let mut text = String::with_capacity(self.text.len());
        let mut done = 0;
        for (range, new) in self.edits {
            text.push_str(self.text.get(done..range.start).unwrap_or_default());
            if new.ends_with('\n') && !text.is_empty() && !text.ends_with('\n') {
                text.push('\n');
            }
            text.push_str(&new);
            done = done.max(range.end);
        }
        text + &self.text[done..]
    }

    /// Gives a key its value, in its place or at the end of a closed section.
    pub(super) fn set(&mut self, section: &Section, key: &str, value: &str) {
        match section.setting(key) {
            Some(setting) => self.replace_value(setting, value),
            None => {
                let line = nested(&self.indent_within(section), &[key], value);
                self.insert(self.last_line(section), line);
            }
        }
    }

    pub(super) fn insert(&mut self, at: usize, lines: String) {
        self.edits.push((at..at, lines));
    }

    pub(super) fn delete(&mut self, lines: Range<usize>) {
        self.edits.push((lines, String::new()));
    }

    /// Where the line that closes a section begins.
    pub(super) fn last_line(&self, section: &Section) -> usize {
        let inside = &self.text[..section.lines.end].trim_end_matches('\n');
        inside.rfind('\n').map_or(0, |at| at + 1)
    }

    /// The line that contains a position, with its line break.
    pub(super) fn line(&self, at: usize) -> Range<usize> {
        let begin = self.text[..at].rfind('\n').map_or(0, |at| at + 1);
        let end = self.text[at..].find('\n').map_or(self.text.len(), |length| at + length + 1);
        begin..end
    }

    fn replace_value(&mut self, setting: &Setting, value: &str) {
        if setting.value != value {
            let space = if setting.value.is_empty() { " " } else { "" };
            self.edits.push((setting.value_span.clone(), format!("{space}{value}")));
        }
    }

    fn indent(&self, at: usize) -> &'a str {
        &self.text[self.line(at).start..at]
    }

    fn indent_within(&self, section: &Section) -> String {
        match section.settings.first() {
            Some(first) => self.indent(first.key_span.start).to_owned(),
            None => format!("{}{INDENT}", self.indent(section.span.start)),
        }
    }
}

/// The lines of a setting. The last name is its key, and the others are the sections around it.
fn nested(indent: &str, names: &[&str], value: &str) -> String {
    let Some((key, sections)) = names.split_last() else { return String::new() };
    let at = |depth: usize| format!("{indent}{}", INDENT.repeat(depth));
    let opening =
        sections.iter().enumerate().map(|(depth, name)| format!("{}{name} {{\n", at(depth)));
    let closing = (0..sections.len()).rev().map(|depth| format!("{}}}\n", at(depth)));
    opening.chain([format!("{}{key}: {value}\n", at(sections.len()))]).chain(closing).collect()
}

/// The text without the lines of some entries.
pub fn without(text: &str, is_removed: impl Fn(&Entry) -> bool) -> String {
    let mut editor = Editor::new(text);
    super::entries(text).iter().filter(|entry| is_removed(entry)).for_each(|it| editor.remove(it));
    editor.apply()
}

#[cfg(test)]
mod tests {
    use super::super::entries;
    use super::*;

    const TEXT: &str = "totem { # ours\n\ttoken: 1 # ms\n\tjoin:\n\tno colon\n}\n\
                        nodelist {\n node {\n  name: a\n }\n node {\n  name: b\n }\n}";

    fn added(path: &str, index: Option<usize>) -> Result<String, Ambiguous> {
        let mut editor = Editor::new(TEXT);
        editor.add(path, "7", index)?;
        Ok(editor.apply())
    }

    #[test]
    fn comments_indentation_and_mistakes_are_kept() {
        let (all, mut editor) = (entries(TEXT), Editor::new(TEXT));
        editor.replace(&all[0], "2");
        editor.replace(&all[1], "3");
        editor.remove(&all[2]);
        editor.add_below(&all[3], "nodeid", "4");
        let wanted =
            TEXT.replace("1 # ms\n\tjoin:", "2 # ms\n\tjoin: 3").replace("  name: a\n", "");
        assert_eq!(editor.apply(), wanted.replace("name: b\n", "name: b\n  nodeid: 4\n"));
    }

    #[test]
    fn a_new_setting_goes_into_its_section_which_is_created_if_needed() {
        assert_eq!(added("totem.x", None), Ok(TEXT.replace("ours\n", "ours\n\tx: 7\n")));
        let inner = "ours\n\ta {\n\t    x: 7\n\t}\n";
        assert_eq!(added("totem.a.x", None), Ok(TEXT.replace("ours\n", inner)));
        assert_eq!(added("system.x", None), Ok(format!("{TEXT}\nsystem {{\n    x: 7\n}}\n")));
        assert_eq!(added("nodelist.node.x", None), Err(Ambiguous(2)));
        assert_eq!(added("nodelist.node.x", Some(2)), Err(Ambiguous(2)));
        let second = TEXT.replace("  name: b", "  x: 7\n  name: b");
        assert_eq!(added("nodelist.node.x", Some(1)), Ok(second));
    }
}
