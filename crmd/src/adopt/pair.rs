//! One file under two paths, ours and Corosync's. They are linked until a tool replaces one of them.
//!
//! While they are linked, the digest of their content is recorded. It later shows which path was replaced, whatever the
//! modification times are.
//!
//! After an import from Pacemaker, ours is a copy instead, because a purge of Corosync's package deletes the other file.

use std::fs::{self};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crmd_core::files;

/// Which of the two files has to take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Theirs,
    Own,
    /// Both have changed, or it is not known which has.
    Unclear,
}

pub(super) struct Pair {
    pub(super) own: PathBuf,
    pub(super) theirs: PathBuf,
    /// The file with the digest.
    pub(super) record: PathBuf,
    /// The file with the digest that Corosync's file had when it was imported, or last equal to ours.
    pub(super) imported: PathBuf,
}

impl Pair {
    pub(super) fn is_linked(&self) -> bool {
        let inode = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
        inode(&self.own).is_some_and(|own| Some(own) == inode(&self.theirs))
    }

    pub(super) fn differs(&self) -> bool {
        files::digest(&self.own) != files::digest(&self.theirs)
    }

    /// Whether Corosync's path is a file of its own.
    pub(super) fn is_split(&self) -> bool {
        fs::symlink_metadata(&self.theirs).is_ok_and(|it| it.is_file()) && !self.is_linked()
    }

    pub(super) fn is_theirs_newer(&self) -> bool {
        let written = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
        self.is_split() && written(&self.theirs) > written(&self.own)
    }

    /// None unless the two were linked, and no longer are.
    pub(super) fn replaced(&self) -> Option<Source> {
        let recorded = self.is_split().then(|| fs::read_to_string(&self.record).ok())??;
        let is_unchanged =
            |path: &Path| files::digest(path).is_none_or(|digest| digest == recorded);
        Some(match (is_unchanged(&self.own) || !self.differs(), is_unchanged(&self.theirs)) {
            (true, _) => Source::Theirs,
            (false, true) => Source::Own,
            (false, false) => Source::Unclear,
        })
    }

    pub(super) fn is_copy(&self) -> bool {
        self.imported.exists() && !self.record.exists()
    }

    /// None unless ours is a copy, and its original has changed.
    pub(super) fn changed_original(&self) -> Option<Source> {
        let recorded = fs::read_to_string(&self.imported).ok()?;
        if !self.is_copy() || !self.differs() || files::digest(&self.theirs)? == recorded {
            return None;
        }
        let is_unchanged = files::digest(&self.own)? == recorded;
        Some(if is_unchanged { Source::Theirs } else { Source::Unclear })
    }

    /// Begins to follow an original that `was_imported`, or records that the copy has caught up with it.
    pub(super) fn remember_original(&self, was_imported: impl FnOnce() -> bool) {
        if !self.is_split() || self.record.exists() {
            return;
        }
        let Some(digest) = files::digest(&self.theirs) else { return };

        let is_due = match fs::read_to_string(&self.imported) {
            Ok(recorded) => recorded != digest && !self.differs(),
            Err(_) => was_imported(),
        };
        if is_due {
            let _ = crm_text::atomic::put(&self.imported, digest.as_bytes(), 0o600);
        }
    }

    /// Brings the record up to date. With an outdated one, a later replacement is [`Source::Unclear`].
    pub(super) fn remember(&self) {
        if let Some(digest) = files::digest(&self.own).filter(|_| self.is_linked())
            && fs::read_to_string(&self.record).ok().as_ref() != Some(&digest)
        {
            let _ = crm_text::atomic::put(&self.record, digest.as_bytes(), 0o600);
        }
    }
}

/// Replaces `path` in one step by the link that `make` makes.
pub(super) fn link(path: &Path, make: impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("/"));
    // Dropped, it removes the name that a rename between two links of one file leaves.
    let new = tempfile::Builder::new().make_in(directory, make)?;
    fs::rename(new.path(), path)?;
    fs::File::open(directory)?.sync_all()
}
