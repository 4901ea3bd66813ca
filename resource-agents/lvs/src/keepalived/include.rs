//! Which files an `include` names, and which of its failures are errors.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

/// The limit for the alternatives of a pattern with braces.
const MAX_ALTERNATIVES: usize = 1024;

/// A file that is skipped is an error.
pub const READABLE: u8 = 1;
/// A name without wildcards must exist.
const MATCH: u8 = 2;
/// A wildcard must match.
const WILDCARD: u8 = 4;
/// Each alternative in braces must match.
const BRACES: u8 = 8;
const ALL: u8 = READABLE | MATCH | WILDCARD | BRACES;

/// The checks that a form of `include` adds.
pub fn checks_of(keyword: &str) -> Option<u8> {
    Some(match keyword.strip_prefix("include")? {
        "" => 0,
        "r" => READABLE,
        "m" => READABLE | MATCH,
        "w" => READABLE | MATCH | WILDCARD,
        "b" => READABLE | BRACES,
        "a" => ALL,
        _ => return None,
    })
}

/// Whether a word is a form of `include`.
pub fn is_keyword(word: &str) -> bool {
    checks_of(word).is_some()
}

/// The checks that are in force after an `include_check` with these arguments.
pub fn with_settings(before: u8, arguments: &str) -> Result<u8, String> {
    let words: Vec<&str> = arguments.split_ascii_whitespace().collect();
    let Some(first) = words.first() else { return Ok(ALL) };
    let start = if first.starts_with(['+', '-']) { before } else { 0 };
    words.iter().try_fold(start, |checks, word| {
        let check = match word.trim_start_matches(['+', '-']) {
            "read" | "readable" => READABLE,
            "match" => MATCH,
            "wildcard_match" => WILDCARD,
            "brace_match" => BRACES,
            _ => return Err(format!("\"{word}\" is not an option of include_check")),
        };
        Ok(if word.starts_with('-') { checks & !check } else { checks | check })
    })
}

/// The paths that match a pattern, in order. With `legacy_encoding`, each of its characters stands for one byte.
///
/// # Errors
/// A directory cannot be read, or `checks` require a match that is missing.
pub fn matches(
    directory: &Path,
    pattern: &str,
    legacy_encoding: bool,
    checks: u8,
) -> Result<Vec<PathBuf>, String> {
    let escaped = directory
        .as_os_str()
        .as_bytes()
        .iter()
        .flat_map(|byte| b"\\*?[".contains(byte).then_some(b'\\').into_iter().chain([*byte]));
    let base = PathBuf::from(OsString::from_vec(escaped.collect()));
    let alternatives = without_braces(pattern)?;
    let mut found = Vec::new();
    for alternative in &alternatives {
        let bytes: Option<Vec<u8>> = alternative.chars().map(|c| c.try_into().ok()).collect();
        let bytes = bytes.filter(|_| legacy_encoding).unwrap_or_else(|| alternative.clone().into());
        let paths = crate::sys::glob(base.join(OsString::from_vec(bytes)).as_os_str().as_bytes())
            .map_err(|error| format!("cannot search for \"{alternative}\": {error}"))?;
        if paths.is_empty() {
            // A file in a directory that may not be searched is not a missing file.
            let plain = directory.join(alternative);
            if let Err(error) = plain.try_exists() {
                return Err(format!("cannot read {}: {error}", plain.display()));
            }
            if checks & BRACES != 0 && alternatives.len() > 1 {
                return Err(format!("no file matches \"{alternative}\""));
            }
        }
        found.extend(paths);
    }
    let required = if pattern.contains(['*', '?', '[']) { WILDCARD } else { MATCH };
    if found.is_empty() && checks & required != 0 {
        return Err(format!("no file matches \"{pattern}\""));
    }
    Ok(found)
}

/// The offsets of the first pair of braces to close, and of the commas between them. Escaped ones do not count.
fn innermost_braces(pattern: &str) -> Option<Vec<usize>> {
    let (mut marks, mut bytes) = (Vec::new(), pattern.bytes().enumerate());
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'{' => marks = vec![at],
            b',' | b'}' if !marks.is_empty() => {
                marks.push(at);
                if byte == b'}' {
                    return Some(marks);
                }
            }
            _ => {}
        }
    }
    None
}

/// Expands `a{b,c}` to `ab` and `ac`.
fn without_braces(pattern: &str) -> Result<Vec<String>, String> {
    let (mut pending, mut done) = (vec![pattern.to_owned()], Vec::new());
    while let Some(pattern) = pending.pop() {
        match innermost_braces(&pattern) {
            Some(marks) => {
                let (before, after) =
                    (&pattern[..marks[0]], &pattern[marks[marks.len() - 1] + 1..]);
                let choices = marks.windows(2).rev().map(|pair| &pattern[pair[0] + 1..pair[1]]);
                let choices = choices.take(MAX_ALTERNATIVES + 1);
                pending.extend(choices.map(|choice| format!("{before}{choice}{after}")));
            }
            None => done.push(pattern),
        }
        if pending.len() + done.len() > MAX_ALTERNATIVES {
            return Err(format!("the pattern has more than {MAX_ALTERNATIVES} alternatives"));
        }
    }
    // Nested braces yield their outer alternatives several times.
    let mut seen = std::collections::BTreeSet::new();
    done.retain(|pattern| seen.insert(pattern.clone()));
    Ok(done)
}
