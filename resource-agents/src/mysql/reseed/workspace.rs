//! The directory for the copy and for the old files. It is inside the data directory, which may be a mount point.
//!
//! A *reseed* replaces a replica's data with a copy of the primary's. The directories' names show how far it has got,
//! so that the next start can complete it after an interruption:
//!
//! ```text
//! the copy:       scratch/copy -> ready -> arriving -> data directory
//! the old files:  data directory -> leaving -> old-TIME
//! ```
//!
//! The copy is received in `scratch/copy`. Once it is complete and on disk, it is *committed* by the rename to `ready`.
//! The *exchange* then has these steps:
//!
//! 1. Move the old files from the data directory into `leaving`.
//! 2. Rename `ready` to `arriving`, which records that all old files have left.
//! 3. Rename `leaving` to `old-TIME`.
//! 4. Move the files of `arriving` into the data directory, and remove `arriving`.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, Uid, setfsgid, setfsuid};

use crate::mysql::server::WORKSPACE;

/// Holds the copy while it is incomplete, and temporary files.
const SCRATCH: &str = "scratch";
/// The committed copy, while the old files move out.
const READY: &str = "ready";
/// The committed copy, while its files move in.
const ARRIVING: &str = "arriving";
/// The old files during the exchange.
const LEAVING: &str = "leaving";
/// The prefix of a directory with old files after the exchange.
const OLD: &str = "old-";
/// A file of a copy, with the GTID position that its server has yet to be given.
pub const POSITION: &str = "crm-reseed-position";

/// The unit in which the kernel reports the allocated size of a file.
const BLOCK_BYTES: u64 = 512;

/// The workspace within a data directory.
pub struct Workspace<'a> {
    /// The server's data directory.
    pub data: &'a Path,
}

/// Accesses files as the server's user, who could otherwise misdirect root with a symbolic link.
pub fn as_owner<T>((uid, gid): (Uid, Gid), work: impl FnOnce() -> T) -> T {
    let previous_gid = setfsgid(gid);
    let previous_uid = setfsuid(uid);

    let result = work();

    setfsuid(previous_uid);
    setfsgid(previous_gid);
    result
}

/// About how many bytes a copy of a data directory has. Binary and relay logs, and what cannot be read, do not count.
pub fn size(directory: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(directory) else { return 0 };
    entries.flatten().map(|entry| entry_size(&entry)).sum()
}

fn entry_size(entry: &fs::DirEntry) -> u64 {
    let Ok(metadata) = entry.metadata() else { return 0 };

    if metadata.is_dir() && entry.file_name() != WORKSPACE {
        size(&entry.path())
    } else if is_log(&entry.path()) {
        0
    } else {
        metadata.blocks() * BLOCK_BYTES
    }
}

/// Binary and relay logs have a number as their extension.
fn is_log(path: &Path) -> bool {
    let Some(extension) = path.extension() else { return false };
    extension.as_encoded_bytes().iter().all(u8::is_ascii_digit)
}

/// Whether a file belongs to this node rather than to the data: settings, certificates and the package's marks.
/// `auto.cnf` is no setting: it holds MySQL's server UUID, and leaves with the old data.
fn stays(name: &str) -> bool {
    let has_suffix = [".cnf", ".pem", ".flag"].iter().any(|suffix| name.ends_with(suffix));
    [WORKSPACE, "lost+found"].contains(&name) || (has_suffix && name != "auto.cnf")
}

fn create(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

/// Moves the entries of a directory, except those that [stay](stays), and syncs both directories.
fn move_data(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
        if !stays(&entry.file_name().to_string_lossy()) {
            fs::rename(entry.path(), to.join(entry.file_name()))?;
        }
    }

    File::open(from)?.sync_all()?;
    File::open(to)?.sync_all()
}

impl Workspace<'_> {
    /// The directory itself.
    pub fn root(&self) -> PathBuf {
        self.data.join(WORKSPACE)
    }

    /// A directory for temporary files.
    pub fn scratch(&self) -> PathBuf {
        self.root().join(SCRATCH)
    }

    /// Where the copy is to be created.
    pub fn copy(&self) -> PathBuf {
        self.scratch().join("copy")
    }

    /// Removes an incomplete copy.
    pub fn discard(&self) -> io::Result<()> {
        if let Err(error) = fs::remove_dir_all(self.scratch())
            && error.kind() != ErrorKind::NotFound
        {
            return Err(error);
        }

        // This removes the workspace only if it is empty.
        let _ = fs::remove_dir(self.root());
        Ok(())
    }

    /// Makes an empty [`Self::scratch`].
    pub fn prepare(&self) -> io::Result<()> {
        self.discard()?;
        create(&self.scratch())
    }

    /// Syncs the copy and marks it as complete. From then on, the next start replaces the data with it.
    pub fn commit(&self) -> io::Result<()> {
        nix::unistd::syncfs(File::open(self.copy())?)?;
        self.rename(&self.copy(), READY)
    }

    /// Durably renames a directory to `name` within the workspace.
    fn rename(&self, from: &Path, name: &str) -> io::Result<()> {
        fs::rename(from, self.root().join(name))?;
        File::open(self.root())?.sync_all()
    }

    /// Whether [`Self::exchange`] has work left.
    pub fn is_committed(&self) -> bool {
        [READY, ARRIVING].iter().any(|name| self.root().join(name).exists())
    }

    /// Whether a server on this directory must not take a role yet: the exchange is unfinished, or the server has not
    /// been given the copy's [`POSITION`].
    pub fn is_unsettled(&self) -> bool {
        self.is_committed() || self.data.join(POSITION).exists()
    }

    /// Replaces the data with the committed copy. No server may run.
    pub fn exchange(&self, time: &str) -> io::Result<()> {
        let ready = self.root().join(READY);
        let arriving = self.root().join(ARRIVING);
        let leaving = self.root().join(LEAVING);

        if ready.exists() {
            create(&leaving)?;
            move_data(self.data, &leaving)?;
            self.rename(&ready, ARRIVING)?;
        }
        if leaving.exists() {
            self.rename(&leaving, &format!("{OLD}{time}"))?;
        }

        move_data(&arriving, self.data)?;
        fs::remove_dir_all(arriving)
    }

    /// The directories with old files, the newest last.
    pub fn kept(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.root()).into_iter().flatten().flatten();
        let old = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(OLD));

        let mut directories: Vec<_> = old.map(|entry| entry.path()).collect();
        directories.sort();
        directories
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exchange_is_completed_from_any_stage() {
        for stage in [
            "a=old b=old @/ready/a=new @/ready/c=new @/ready/key.pem=foreign",
            "@/leaving/a=old b=old @/ready/a=new @/ready/c=new",
            "@/leaving/a=old @/leaving/b=old @/arriving/a=new @/arriving/c=new",
            "@/old-T/a=old @/old-T/b=old a=new @/arriving/c=new",
        ] {
            let data = tempfile::tempdir().unwrap();
            let file = |word: &'static str| {
                let (name, text) = word.split_once('=').unwrap();
                (data.path().join(name.replace('@', WORKSPACE)), text)
            };
            for (path, text) in stage.split(' ').chain(["key.pem=own"]).map(file) {
                create(path.parent().unwrap()).and_then(|()| fs::write(&path, text)).unwrap();
            }
            let workspace = Workspace { data: data.path() };
            assert!(workspace.is_unsettled());
            workspace.exchange("T").and_then(|()| workspace.discard()).unwrap();
            for (path, text) in
                "a=new b= c=new key.pem=own @/old-T/a=old @/old-T/b=old".split(' ').map(file)
            {
                assert_eq!(
                    fs::read_to_string(&path).unwrap_or_default(),
                    text,
                    "{stage}: {path:?}"
                );
            }
            assert!(!workspace.is_unsettled() && workspace.kept().len() == 1);
        }
    }
}
