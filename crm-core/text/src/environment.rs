//! Environment files, such as those in `/etc/default` and `/etc/sysconfig`.
//!
//! They are read both by systemd and by shell scripts, so this accepts what either does with a plain assignment: quotes,
//! backslashes, continued lines, `export` and a trailing comment. Nothing is expanded, and other lines are ignored.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;

/// Values by name.
pub type Variables = BTreeMap<String, String>;

struct Assignment<'a> {
    name: &'a str,
    value: String,
    /// Its whole lines in the text.
    lines: Range<usize>,
}

/// The variables that a text assigns. The last assignment counts.
pub fn parse(text: &str) -> Variables {
    assignments(text).into_iter().map(|it| (it.name.to_owned(), it.value)).collect()
}

/// The variables of those files that exist. A later file overrides an earlier one.
///
/// # Errors
/// A file exists and cannot be read; the error names it.
pub fn read(files: impl IntoIterator<Item = impl AsRef<Path>>) -> io::Result<Variables> {
    let mut variables = Variables::new();
    for file in files {
        let file = file.as_ref();
        let text = crate::read_optional(file).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot read {}: {error}", file.display()))
        })?;
        variables.extend(parse(text.unwrap_or_default().as_str()));
    }
    Ok(variables)
}

/// The text with a variable set in place of its first assignment, or removed. Everything else stays.
pub fn with_variable(text: &str, name: &str, value: Option<&str>) -> String {
    let mut new = value.map(|value| format!("{name}={}\n", quoted(value)));
    let (mut out, mut copied) = (String::new(), 0);
    for old in assignments(text).into_iter().filter(|it| it.name == name) {
        out.push_str(&text[copied..old.lines.start]);
        out.push_str(&new.take().unwrap_or_default());
        copied = old.lines.end;
    }
    out.push_str(&text[copied..]);
    if !out.is_empty() && !out.ends_with('\n') {
        out.push('\n');
    }
    out + &new.unwrap_or_default()
}

/// The characters that a backslash escapes between double quotes.
const ESCAPED: [char; 4] = ['"', '\\', '$', '`'];

fn quoted(value: &str) -> String {
    let escaped =
        value.chars().flat_map(|c| ESCAPED.contains(&c).then_some('\\').into_iter().chain([c]));
    format!("\"{}\"", escaped.collect::<String>())
}

fn assignments(text: &str) -> Vec<Assignment<'_>> {
    let (mut all, mut rest) = (Vec::new(), text);
    while !rest.is_empty() {
        let start = text.len() - rest.len();
        match split_name(rest) {
            Some((name, after)) => {
                let (value, after) = split_value(after);
                rest = next_line(after);
                all.push(Assignment { name, value, lines: start..text.len() - rest.len() });
            }
            None => rest = next_line(rest),
        }
    }
    all
}

fn next_line(text: &str) -> &str {
    text.split_once('\n').map_or("", |(_, rest)| rest)
}

fn skip_blanks(text: &str) -> &str {
    text.trim_start_matches([' ', '\t'])
}

/// The name at the start of a line, and what follows its `=`.
fn split_name(text: &str) -> Option<(&str, &str)> {
    let text = skip_blanks(text);
    let text = text.strip_prefix("export ").map_or(text, skip_blanks);
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?;
    let (name, rest) = text.split_at(end);
    Some((name, skip_blanks(rest).strip_prefix('=')?)).filter(|_| !name.is_empty())
}

/// A value, and the text from its end on.
fn split_value(text: &str) -> (String, &str) {
    let (mut value, mut rest) = (String::new(), text);
    while let Some((inside, after)) = split_quoted(skip_blanks(rest)) {
        value.push_str(&inside);
        rest = after;
    }
    // Blanks count only between other characters.
    let (mut blanks, mut has_word) = (String::new(), false);
    let mut chars = rest.chars();
    loop {
        let at = chars.as_str();
        let c = match chars.next() {
            None | Some('\n') => return (value, at),
            Some('#') if !blanks.is_empty() => return (value, at),
            Some(blank @ (' ' | '\t' | '\r')) => {
                blanks.push(blank);
                continue;
            }
            Some('\\') => match chars.next() {
                None | Some('\n') => continue,
                Some(c) => c,
            },
            Some(c) => c,
        };
        if has_word {
            value.push_str(&blanks);
        }
        blanks.clear();
        value.push(c);
        has_word = true;
    }
}

/// The content of the quotes with which a text begins, and what follows them. None if they are never closed.
fn split_quoted(text: &str) -> Option<(String, &str)> {
    if let Some(rest) = text.strip_prefix('\'') {
        return rest.split_once('\'').map(|(inside, after)| (inside.to_owned(), after));
    }
    let (mut inside, mut chars) = (String::new(), text.strip_prefix('"')?.chars());
    loop {
        match chars.next()? {
            '"' => return Some((inside, chars.as_str())),
            '\\' => match chars.next()? {
                '\n' => {}
                c if ESCAPED.contains(&c) => inside.push(c),
                c => inside.extend(['\\', c]),
            },
            c => inside.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_without_expansion() {
        for (text, value) in [
            ("A=1\n#A=2\nAB=3\nif x; then A=4; fi", "1"),
            ("A=0\n export A=\"/x y\" # comment", "/x y"),
            ("A = two  words \t# comment", "two  words"),
            ("A=a#b", "a#b"),
            ("A= # nothing", ""),
            ("A='$HOME \\'", "$HOME \\"),
            ("A=\"say \\\"x\\\" \\d\"", "say \"x\" \\d"),
            ("A=\"one \\\ntwo\nA=three\"", "one two\nA=three"),
            ("A=one,\\\ntwo", "one,two"),
            ("A=\"open\nB=1", "\"open"),
        ] {
            assert_eq!(parse(text)["A"], value, "{text}");
        }
    }

    #[test]
    fn a_variable_changes_and_the_rest_stays() {
        let text = "# disks\nA=\"one \\\ntwo\"\nexport B=\"-W\"\nA=3";
        assert_eq!(with_variable(text, "A", Some("x")), "# disks\nA=\"x\"\nexport B=\"-W\"\n");
        assert_eq!(with_variable(text, "B", None), "# disks\nA=\"one \\\ntwo\"\nA=3\n");
        let value = "a \"b\" \\ $c `d`\n'e'";
        assert_eq!(parse(&with_variable("B=1", "A", Some(value)))["A"], value);
    }
}
