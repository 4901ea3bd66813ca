//! `ldirectord.cf`: global lines, and blocks that begin with `virtual` and continue indented.

use crm_text::Text;

use super::block::{Block, Options};
use super::names::Names;
use super::text::without_comment;
use super::{Config, Note, Place};
use crate::probe::pattern::with_original_bytes;
use crate::table::Family;

/// Options of which ldirectord takes the first number in the value.
const NUMBERS: &[&str] = &[
    "checkcount",
    "checkinterval",
    "checkport",
    "checktimeout",
    "failurecount",
    "negotiatetimeout",
    "persistent",
];
/// Options of which it takes the first word.
const WORDS: &[&str] = &["checktype", "httpmethod", "protocol", "scheduler", "service"];

/// Whether a text has a virtual service in this format.
pub fn is_ldirectord(text: &str) -> bool {
    let mut keys = text.lines().filter_map(|line| line.split_once('='));
    keys.any(|(key, _)| matches!(key.trim(), "virtual" | "virtual6"))
}

/// Reads a file as ldirectord does.
pub fn read(text: &Text, names: &Names) -> Result<(Config, Vec<Note>), Note> {
    let mut global = Options::default();
    let mut blocks: Vec<Block> = Vec::new();
    let mut notes = Vec::new();
    for (number, line) in (1..).zip(text.as_str().lines()) {
        let place = Place::Line(number);
        let mut line = without_comment(line).to_owned();
        if line.trim().is_empty() {
            continue;
        }
        // A tab counts as four blanks.
        let indented = line.replace('\t', "    ").starts_with("    ");
        if text.is_legacy(number) && !line.is_ascii() {
            if line.trim_start().starts_with("receive") || line.trim_start().starts_with("real") {
                line = with_original_bytes(&line);
            } else {
                notes.push(place.note("this value is not UTF-8 and is read as Latin-1"));
            }
        }
        let (key, whole) = line.split_once('=').unwrap_or((&line, ""));
        let key = key.trim();
        let (value, ignored) = value(key, whole.trim());
        if !ignored.is_empty() {
            notes.push(place.note(format!("\"{ignored}\" after the value of {key} is ignored")));
        }
        if let "virtual" | "virtual6" = key {
            let family = if key == "virtual" { Family::V4 } else { Family::V6 };
            blocks.push(Block::new(place, family, value));
            continue;
        }
        let has_block = !blocks.is_empty();
        let options = match blocks.last_mut().filter(|_| indented) {
            Some(block) => &mut block.options,
            None => &mut global,
        };
        let of_service = indented && (has_block || !key.starts_with("real"));
        notes.extend(options.set(place, key, value, of_service)?);
    }
    let mut services = Vec::new();
    for block in blocks {
        services.push(block.finish(&global, names, &mut notes)?);
    }
    super::block::unique(&services)?;
    notes.sort();
    notes.dedup();
    let config = Config {
        services: services.into_iter().map(|(_, service)| service).collect(),
        clean_stop: global.clean_stop.is_none_or(|(_, clean)| clean),
        maintenance: global.maintenance.clone(),
        reload: global.reload,
        log: global.log.clone(),
        unused_parameters: Vec::new(),
    };
    Ok((config, notes))
}

/// The value that ldirectord takes from the text after `=`, and the rest that it ignores.
fn value<'a>(key: &str, text: &'a str) -> (&'a str, &'a str) {
    let is_list = matches!(key, "real" | "real6");
    let quoted = text.strip_prefix('"').and_then(|inner| inner.rsplit_once('"'));
    let end = |is_part: fn(char) -> bool| text.find(|c| !is_part(c)).filter(|end| *end > 0);
    let end = match quoted {
        // A command may consist of several quoted words.
        Some((_, rest)) if key == "fallbackcommand" && !rest.is_empty() => None,
        Some((inner, rest)) if !is_list => return (inner, rest.trim()),
        _ if NUMBERS.contains(&key) && super::block::time(text).is_none() => {
            end(|c| c.is_ascii_digit())
        }
        _ if key == "persistent" => end(|c| c.is_ascii_digit()),
        _ if WORDS.contains(&key) => end(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-'),
        _ if key.starts_with("virtual") && key != "virtualhost" => {
            end(|c| !c.is_whitespace() && c != ';')
        }
        _ => None,
    };
    let (value, rest) = text.split_at(end.unwrap_or(text.len()));
    (value, rest.trim())
}

#[cfg(test)]
#[path = "ldirectord_test.rs"]
mod tests;
