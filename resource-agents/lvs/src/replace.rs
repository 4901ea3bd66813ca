//! Atomic replacement of small run-time files.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{fs, io};

/// Writes `text` so that readers, and whoever follows a killed writer, see the old or the new text. A link or a device
/// is written in place, and so is a file in a directory that cannot be written.
pub fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    static WRITES: AtomicU32 = AtomicU32::new(0);
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return fs::write(path, text);
    }
    let number = WRITES.fetch_add(1, Ordering::Relaxed);
    let temporary = path.with_file_name(format!(".crm-{}-{number}.new", std::process::id()));
    let replaced = fs::write(&temporary, text).and_then(|()| fs::rename(&temporary, path));
    replaced.or_else(|error| {
        let _ = fs::remove_file(&temporary);
        match error.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::ResourceBusy => fs::write(path, text),
            _ => Err(error),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_keeps_the_old_text_and_a_link_stays() {
        let directory = tempfile::tempdir().unwrap();
        let (file, link) = (directory.path().join("file"), directory.path().join("link"));
        replace_file(&file, "old").unwrap();
        let reader = fs::File::open(&file).unwrap();
        replace_file(&file, "new").unwrap();
        assert_eq!(io::read_to_string(reader).unwrap(), "old");

        std::os::unix::fs::symlink(&file, &link).unwrap();
        replace_file(&link, "linked").unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "linked");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }
}
