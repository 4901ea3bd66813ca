//! The parts of the status that probes cannot rebuild after a cold start, in a file beside the configuration.
//!
//! [`Durable`] has their format.

use crm_core::model::status::saved::Durable;

use super::files::Files;

pub(super) const FILE: &str = "away.xml";
/// A larger file is not ours.
const MAX_BYTES: usize = 64 << 20;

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
pub(super) fn read(files: &(impl Files + ?Sized)) -> Result<Durable, String> {
    let bytes = files.read(FILE).map_err(|e| e.to_string())?;
    if bytes.is_empty() && !files.has(FILE) {
        return Ok(Durable::default());
    }
    if bytes.len() > MAX_BYTES {
        return Err("it is too large".into());
    }
    let text = std::str::from_utf8(&bytes).map_err(|e| e.to_string())?;
    Durable::parse(text).map_err(|e| e.to_string())
}
