//! Regular expressions in Perl's syntax, which ldirectord and keepalived (PCRE) use.
//!
//! They are translated for the `regex` crate and match bytes. Look-around, back references and
//! recursion have no translation and are errors.

use std::fmt::{self, Write as _};

use regex::bytes::{Regex, RegexBuilder};

/// The options of a pattern, by their names in PCRE.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// Case does not matter.
    pub caseless: bool,
    /// `.` also matches a line feed.
    pub dotall: bool,
    /// `^` and `$` match at every line.
    pub multiline: bool,
    /// Blanks and `#` comments in the pattern are ignored.
    pub extended: bool,
    /// Quantifiers are lazy by default.
    pub ungreedy: bool,
    /// `$` does not match before a final line feed.
    pub dollar_endonly: bool,
    /// Pattern and subject are UTF-8.
    pub utf: bool,
}

/// A compiled pattern. It is displayed as it was written.
#[derive(Clone, Debug)]
pub struct Pattern {
    source: String,
    flags: Flags,
    regex: Regex,
}

impl Pattern {
    /// Compiles a pattern without options.
    pub fn new(source: &str) -> Result<Self, String> {
        Self::with_flags(source, Flags::default())
    }

    /// Compiles a pattern.
    pub fn with_flags(source: &str, flags: Flags) -> Result<Self, String> {
        let wrong = |why: &str| format!("the pattern \"{source}\" cannot be used: {why}");
        let translated = translate(source, flags).map_err(wrong)?;
        let regex = RegexBuilder::new(&translated)
            .unicode(flags.utf)
            .case_insensitive(flags.caseless)
            .dot_matches_new_line(flags.dotall)
            .multi_line(flags.multiline)
            .ignore_whitespace(flags.extended)
            .swap_greed(flags.ungreedy)
            .build()
            .map_err(|error| {
                // The lines before the last show the translation, which the user never wrote.
                let text = error.to_string();
                wrong(text.lines().last().unwrap_or_default().trim_start_matches("error: "))
            })?;
        Ok(Self { source: source.to_owned(), flags, regex })
    }

    /// Its options.
    pub fn flags(&self) -> Flags {
        self.flags
    }

    /// Whether it matches anywhere.
    pub fn is_match(&self, subject: impl AsRef<[u8]>) -> bool {
        self.regex.is_match(subject.as_ref())
    }

    /// Where the first match at or after `start` begins.
    pub fn find_from(&self, subject: &[u8], start: usize) -> Option<usize> {
        let found = (start <= subject.len()).then(|| self.regex.find_at(subject, start));
        found.flatten().map(|found| found.start())
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)
    }
}

/// A pattern from a line that was not UTF-8, changed so that it matches the bytes of the file.
pub fn with_original_bytes(latin1: &str) -> String {
    let escape = |c: char| match c.is_ascii() {
        true => c.to_string(),
        false => format!("\\x{:02x}", u32::from(c)),
    };
    latin1.chars().map(escape).collect()
}

fn translate(source: &str, flags: Flags) -> Result<String, &'static str> {
    let mut out = String::new();
    let mut rest = source;
    // Whether a quantifier may follow, and whether one has just ended.
    let (mut repeatable, mut repeated) = (false, false);
    while let Some(c) = next(&mut rest) {
        let after_quantifier = std::mem::take(&mut repeated);
        let after_atom = std::mem::replace(&mut repeatable, !matches!(c, '(' | '|' | '^'));
        match c {
            '\\' => escape(&mut rest, &mut out, false, flags)?,
            '[' => class(&mut rest, &mut out, flags)?,
            '$' if !flags.dollar_endonly => out.push_str(r"(?:$|\n\z)"),
            '+' if after_quantifier => return Err("possessive quantifiers are not supported"),
            '*' | '+' | '?' => {
                repeated = after_atom;
                out.push(c);
            }
            '{' => match count(&mut rest, after_atom) {
                Some(count) => {
                    repeated = true;
                    out.push_str(&count);
                }
                None => literal(c, &mut out, flags),
            },
            '(' if rest.starts_with("?#") => {
                rest = rest.split_once(')').ok_or("a comment is not closed")?.1;
            }
            '(' if ["?=", "?!", "?<=", "?<!"].iter().any(|form| rest.starts_with(form)) => {
                return Err("look-ahead and look-behind are not supported");
            }
            '}' | ']' => literal(c, &mut out, flags),
            _ if c.is_ascii() => out.push(c),
            _ => literal(c, &mut out, flags),
        }
    }
    Ok(out)
}

fn next(rest: &mut &str) -> Option<char> {
    let c = rest.chars().next()?;
    *rest = &rest[c.len_utf8()..];
    Some(c)
}

/// Writes a character so that it has no special meaning.
fn literal(c: char, out: &mut String, flags: Flags) {
    if flags.utf && !c.is_ascii() {
        return out.push(c);
    }
    for byte in c.encode_utf8(&mut [0; 4]).bytes() {
        // Writing to a string cannot fail.
        let _ = write!(out, "\\x{byte:02x}");
    }
}

/// The quantifier that follows a `{`, if it is one.
fn count(rest: &mut &str, after_atom: bool) -> Option<String> {
    let (inner, after) = rest.split_once('}').filter(|_| after_atom)?;
    let (least, most) = inner.split_once(',').unwrap_or((inner, inner));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits(least) || !digits(most) || (least.is_empty() && most.is_empty()) {
        return None;
    }
    *rest = after;
    Some(format!("{{{},{most}}}", if least.is_empty() { "0" } else { least }))
}

/// Translates what follows a backslash.
fn escape(
    rest: &mut &str,
    out: &mut String,
    in_class: bool,
    flags: Flags,
) -> Result<(), &'static str> {
    let c = next(rest).ok_or("it ends with a backslash")?;
    let mut code = |rest: &mut &str, radix: u32| {
        let braced = rest.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let length = rest.chars().take(2).take_while(|c| c.is_digit(radix)).count();
        let (digits, after) = braced.filter(|_| radix == 16).unwrap_or(rest.split_at(length));
        *rest = after;
        match u32::from_str_radix(digits, radix).unwrap_or(0) {
            byte @ ..0x100 => out.push_str(&format!("\\x{byte:02x}")),
            wide => literal(char::from_u32(wide).unwrap_or('\0'), out, flags),
        }
    };
    match c {
        'x' => code(rest, 16),
        '0' => code(rest, 8),
        '1'..='9' | 'g' | 'k' => return Err("back references are not supported"),
        'Q' => {
            let (quoted, after) = rest.split_once("\\E").unwrap_or((rest, ""));
            quoted.chars().for_each(|c| literal(c, out, flags));
            *rest = after;
        }
        'E' | 'K' => {}
        'b' if in_class => out.push_str(r"\x08"),
        'e' => out.push_str(r"\x1b"),
        'h' => out.push_str(r"[\t\x20]"),
        'H' => out.push_str(r"[^\t\x20]"),
        'v' => out.push_str(r"[\n-\r]"),
        'V' => out.push_str(r"[^\n-\r]"),
        'N' => out.push_str(r"[^\n]"),
        'R' => out.push_str(r"(?:\r\n|[\n-\r])"),
        'Z' => out.push_str(r"(?:\n?\z)"),
        // Perl passes an unknown escape through as its letter.
        'i' | 'j' | 'm' | 'q' | 'y' | 'F' | 'I' | 'J' | 'M' | 'O' | 'T' | 'Y' => out.push(c),
        _ if c.is_ascii_alphabetic() => out.extend(['\\', c]),
        _ => literal(c, out, flags),
    }
    Ok(())
}

/// Translates what follows a `[`. Perl has no nested classes and no set operators.
fn class(rest: &mut &str, out: &mut String, flags: Flags) -> Result<(), &'static str> {
    out.push('[');
    if let Some(after) = rest.strip_prefix('^') {
        out.push('^');
        *rest = after;
    }
    let start = out.len();
    // Whether the last item is a single character, which can begin a range.
    let (mut single, mut in_range) = (false, false);
    loop {
        let c = next(rest).ok_or("a '[' is not closed")?;
        let is_set = |text: &str| text.starts_with(['d', 'D', 'w', 'W', 's', 'S', 'h', 'v']);
        let named = rest.strip_prefix(':').and_then(|inner| inner.split_once(":]"));
        let ends_range = std::mem::take(&mut in_range);
        let could_begin_range = std::mem::replace(&mut single, !ends_range);
        match (c, named) {
            (']', _) if out.len() > start => break,
            ('[', Some((name, after))) => {
                out.push_str(&format!("[:{name}:]"));
                (*rest, single) = (after, false);
            }
            ('\\', _) => {
                single &= !is_set(rest);
                escape(rest, out, true, flags)?;
            }
            ('-', _)
                if could_begin_range
                    && !rest.starts_with(']')
                    && !rest.strip_prefix('\\').is_some_and(is_set) =>
            {
                out.push('-');
                (in_range, single) = (true, false);
            }
            _ => literal(c, out, flags),
        }
    }
    out.push(']');
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are those of Perl 5.36.
    #[test]
    fn patterns_match_as_in_perl() {
        for (pattern, subject, matches) in [
            ("^OK$", "OK\n", true),
            ("^OK$", "OK\n\n", false),
            ("^OK$", "NOT\nOK", false),
            ("(?m)^OK$", "NOT\nOK\nx", true),
            (r"OK\Z", "OK\n", true),
            (r"OK\z", "OK\n", false),
            (r#"{"status":"UP"}"#, r#"{"status":"UP"}"#, true),
            (r#""a":{"b":1}"#, r#""a":{"b":1}"#, true),
            ("^a{2}b{1,}c{,1}$", "aabbb", true),
            ("^a{2}$", "a", false),
            (r"\<html\>It works\!\<\/html\>", "<html>It works!</html>", true),
            (r"\<b\>", "a b c", false),
            (r"^[][a&&b~~]+$", "][&~ab", true),
            (r"^[\w-.]+$", "a-b.c", true),
            (r"^[a-c-e]+$", "b-e", true),
            (r"^[a-c-e]+$", "d", false),
            (r"^[^[:digit:]]\h\x41\040\Q.*\E$", "x A .*", true),
            ("(?i)caf\u{e9}(?#why)s*?", "CAF\u{e9}", true),
            ("^.$", "\u{e9}", false),
        ] {
            assert_eq!(Pattern::new(pattern).unwrap().is_match(subject), matches, "{pattern}");
        }
        assert!(Pattern::new("a.b").unwrap().is_match(b"a\xffb"));
        assert!(Pattern::new(&with_original_bytes("\u{d6}\u{d0}")).unwrap().is_match(b"\xd6\xd0"));
    }

    #[test]
    fn what_cannot_be_translated_is_refused() {
        for pattern in ["^(?!.*down)", r"(a)\1", "a++", "(", "[a", "\\"] {
            let error = Pattern::new(pattern).unwrap_err();
            assert!(error.contains("cannot be used") && !error.contains('\n'), "{error}");
        }
    }
}
