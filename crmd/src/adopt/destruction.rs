//! Completes `pcs cluster destroy`, which does not know our state directory.
//!
//! pcs deletes every file named `cib.*` below /var/lib/pacemaker, and no directory. The daemon keeps such a file in a
//! directory of its own there, so that directory without the file is evidence of the command. A missing directory is not.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crm_sbd::trial;

const PACEMAKER: &str = "var/lib/pacemaker";
const DIRECTORY: &str = "crm";
const MARKER: &str = "cib.marker";
/// The prefix of the directories, in the state directory, that hold the state of destroyed clusters.
const FORMER: &str = "former";

/// Whether the cluster was destroyed since the marker was placed.
pub(super) fn has_happened(root: &Path) -> bool {
    let directory = root.join(PACEMAKER).join(DIRECTORY);
    fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none())
}

/// Creates the marker and its directory in one step, so that a crash cannot leave the directory empty.
pub(super) fn place_marker(root: &Path) -> Result<(), String> {
    let parent = root.join(PACEMAKER);
    let marker = parent.join(DIRECTORY).join(MARKER);
    if marker.exists() {
        return Ok(());
    }
    let place = || {
        fs::create_dir_all(&parent)?;
        let new = tempfile::tempdir_in(&parent)?;
        File::create_new(new.path().join(MARKER))?.sync_all()?;
        File::open(&new)?.sync_all()?;
        fs::rename(&new, parent.join(DIRECTORY))?;
        File::open(&parent)?.sync_all()
    };
    place().map_err(|error| {
        format!("cannot create {}, which detects 'pcs cluster destroy': {error}", marker.display())
    })
}

/// Moves the cluster's state into a new directory, and returns that.
pub(super) fn set_aside(state: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(state)?;
    let (mut former, mut number) = (state.join(FORMER), 1);
    while let Err(error) = fs::create_dir(&former) {
        if error.kind() != ErrorKind::AlreadyExists {
            return Err(error);
        }
        number += 1;
        former.set_extension(number.to_string());
    }
    for entry in fs::read_dir(state)?.collect::<io::Result<Vec<_>>>()? {
        let name = entry.file_name();
        // The result of a watchdog trial belongs to the machine, not to its cluster.
        if name != trial::NAME && !name.to_string_lossy().starts_with(FORMER) {
            fs::rename(entry.path(), former.join(name))?;
        }
    }
    File::open(&former)?.sync_all()?;
    File::open(state)?.sync_all()?;
    Ok(former)
}
