//! Remembers on a replica that its primary's binary log has begun anew, as after `RESET MASTER`.
//!
//! The primary then uses GTIDs again that the replica already has. The replica skips those transactions, and looks current
//! once the primary's counter has passed its own. The note is in the data directory, so it lasts as long as this copy.

use std::io;
use std::path::Path;

use super::gtid::Position;

const NOTE: &str = ".crm-log-reset";

/// Notes it for a replica that has these transactions.
pub fn note(data: &Path, executed: &Position) -> io::Result<()> {
    crm_text::atomic::put(&data.join(NOTE), executed.to_string().as_bytes(), 0o644)
}

/// Whether it was noted. That ends if the administrator resets the replica's own position too.
pub fn is_noted(data: &Path, executed: &Position) -> io::Result<bool> {
    let text = match std::fs::read_to_string(data.join(NOTE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        other => other?,
    };

    let is_obsolete = Position::read(&text).is_some_and(|noted| !executed.holds(&noted));
    if is_obsolete {
        forget(data)?;
    }
    Ok(!is_obsolete)
}

/// Removes the note, if there is one.
pub fn forget(data: &Path) -> io::Result<()> {
    match std::fs::remove_file(data.join(NOTE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_note_lasts_until_the_replica_is_reset_too() {
        let data = tempfile::tempdir().unwrap();
        let at = |text| Position::read(text).unwrap();
        note(data.path(), &at("0-1-37")).unwrap();

        let positions = ["0-1-37", "0-1-73", "0-1-2", "0-1-73"];
        let found = positions.map(|text| is_noted(data.path(), &at(text)).unwrap());
        assert_eq!(found, [true, true, false, false]);
    }
}
