//! The parts of the status that probes cannot rebuild after a cold start, in a file beside the configuration.
//!
//! These are the states of nodes in an announced restart, the holds, the facts, and ticket revocations. A release
//! ignores the sections that it does not know.

use crm_core::cib::{Element, parse};

use super::files::Files;
use crate::controller::{facts, holds, status, ticket_records};

pub(super) const FILE: &str = "away.xml";
/// A larger file is not ours.
const MAX_BYTES: usize = 64 << 20;

/// The sections that are stored whole.
const SECTIONS: [&str; 2] = [holds::SECTION, facts::SECTION];

/// The file's text; empty if there is nothing to remember.
pub(super) fn text(cib: &Element) -> String {
    let mut status = Element::new("status");
    status::away(cib).for_each(|state| status.push(state.clone()));
    let whole = SECTIONS.into_iter().filter_map(|name| cib.at(&["status", name]).cloned());
    whole.chain(ticket_records::revocations(cib)).for_each(|section| status.push(section));
    if status.children().next().is_none() { String::new() } else { status.to_pretty() }
}

/// Replaces the file, or removes it.
pub(super) fn write(files: &(impl Files + ?Sized), text: &str) -> std::io::Result<()> {
    if text.is_empty() {
        files.remove(FILE)?;
    } else {
        files.write("away.xml.new", text.as_bytes())?;
        files.rename("away.xml.new", FILE)?;
    }
    files.sync()
}

/// The states in the file.
///
/// # Errors
/// In words, what is wrong with it.
pub(super) fn read(files: &(impl Files + ?Sized)) -> Result<Vec<Element>, String> {
    let bytes = files.read(FILE).map_err(|e| e.to_string())?;
    if bytes.is_empty() && !files.has(FILE) {
        return Ok(Vec::new());
    }
    if bytes.len() > MAX_BYTES {
        return Err("it is too large".into());
    }
    let text = std::str::from_utf8(&bytes).map_err(|e| e.to_string())?;
    let status = parse(text).map_err(|e| e.to_string())?;
    let is_known = |e: &&Element| {
        SECTIONS.contains(&e.name()) || matches!(e.name(), "node_state" | ticket_records::SECTION)
    };
    Ok(status.children().filter(is_known).cloned().collect())
}
