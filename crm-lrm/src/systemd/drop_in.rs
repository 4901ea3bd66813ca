//! The drop-in that a unit has while the cluster runs it.

use std::io;
use std::path::{Path, PathBuf};

use super::files::unit_type;

/// Drop-ins apply in the order of their names, and this one must override the `override.conf` of `systemctl edit`.
const OURS: &str = "zz-crm.conf";

/// Units that were running during a migration still have this one. It orders them before an alias of the daemon.
const PACEMAKERS: &str = "50-pacemaker.conf";

/// The drop-in directory of one unit.
pub(super) struct DropIn<'a> {
    unit: &'a str,
    directory: PathBuf,
}

impl<'a> DropIn<'a> {
    pub(super) fn of(units: &Path, unit: &'a str) -> Self {
        Self { unit, directory: units.join(format!("{unit}.d")) }
    }

    /// Whether one of a unit's `DropInPaths` is ours.
    pub(super) fn is_among(paths: &[String]) -> bool {
        paths.iter().any(|path| Path::new(path).ends_with(OURS))
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.join(OURS)
    }

    /// Orders the unit before the `later` ones, and keeps systemd from restarting or isolating it. An unchanged file is left alone, because
    /// systemd would ask for a reload. Returns whether it has changed.
    pub(super) fn write(&self, later: &[&str]) -> io::Result<bool> {
        let mut text = format!(
            "# Written by crm while this unit belongs to the cluster.\n[Unit]\nIgnoreOnIsolate=yes\nBefore={}\n",
            later.join(" ")
        );
        if unit_type(self.unit) == "service" {
            text.push_str("\n[Service]\nRestart=no\n");
        }
        if std::fs::read(self.path()).is_ok_and(|present| present == text.as_bytes()) {
            return Ok(false);
        }
        std::fs::create_dir_all(&self.directory)?;
        std::fs::write(self.path(), text)?;
        self.remove_file(PACEMAKERS)?;
        Ok(true)
    }

    /// Returns whether there was a file to remove.
    pub(super) fn remove(&self) -> io::Result<bool> {
        let mut removed = false;
        for name in [OURS, PACEMAKERS] {
            removed |= self.remove_file(name)?;
        }
        if removed {
            // This fails if the administrator has other drop-ins there.
            let _ = std::fs::remove_dir(&self.directory);
        }
        Ok(removed)
    }

    fn remove_file(&self, name: &str) -> io::Result<bool> {
        match std::fs::remove_file(self.directory.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            removed => removed.map(|()| true),
        }
    }
}
