//! The directory for the copy and for the old files. It is inside the data directory, which may be a mount point.
//!
//! The copy is renamed at each stage, so that the next start can complete an exchange that was interrupted.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, Uid, setfsgid, setfsuid};

use crate::mysql::server::WORKSPACE;

/// Holds the copy while it is incomplete, and temporary files.
const SCRATCH: &str = "scratch";
/// The copy while the old files move out, and while its own move in.
const READY: &str = "ready";
const ARRIVING: &str = "arriving";
/// The old files during the exchange, and the beginning of their name afterwards.
const LEAVING: &str = "leaving";
const OLD: &str = "old-";
/// A file of a copy, with the GTID position that its server has yet to be given.
pub const POSITION: &str = "crm-reseed-position";

/// That of a data directory.
pub struct Workspace<'a>(pub &'a Path);

/// Accesses files as the server's user, who could otherwise misdirect root with a symbolic link.
pub fn as_owner<T>((uid, gid): (Uid, Gid), work: impl FnOnce() -> T) -> T {
    let before = (setfsgid(gid), setfsuid(uid));
    let result = work();
    setfsuid(before.1);
    setfsgid(before.0);
    result
}

/// About how many bytes a copy of a data directory has: binary and relay logs, which are numbered, do not count.
pub fn size(directory: &Path) -> u64 {
    let is_log = |path: &Path| {
        path.extension().is_some_and(|it| it.as_encoded_bytes().iter().all(u8::is_ascii_digit))
    };
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() && entry.file_name() != WORKSPACE => size(&entry.path()),
        Ok(found) if !is_log(&entry.path()) => found.blocks() * 512,
        _ => 0,
    };
    fs::read_dir(directory).into_iter().flatten().flatten().map(bytes).sum()
}

/// Whether a file belongs to this node rather than to the data: settings, certificates and the package's marks.
fn stays(name: &str) -> bool {
    let has_suffix = [".cnf", ".pem", ".flag"].iter().any(|suffix| name.ends_with(suffix));
    [WORKSPACE, "lost+found"].contains(&name) || has_suffix && name != "auto.cnf"
}

fn create(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

fn move_data(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
        if !stays(&entry.file_name().to_string_lossy()) {
            fs::rename(entry.path(), to.join(entry.file_name()))?;
        }
    }
    [from, to].into_iter().try_for_each(|directory| File::open(directory)?.sync_all())
}

impl Workspace<'_> {
    /// The directory itself.
    pub fn root(&self) -> PathBuf {
        self.0.join(WORKSPACE)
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
        match fs::remove_dir_all(self.scratch()) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            // It stays unless it is empty.
            _ => drop(fs::remove_dir(self.root())),
        }
        Ok(())
    }

    /// Makes an empty [`Self::scratch`].
    pub fn prepare(&self) -> io::Result<()> {
        self.discard().and_then(|()| create(&self.scratch()))
    }

    /// Decides that the copy replaces the data.
    pub fn commit(&self) -> io::Result<()> {
        nix::unistd::syncfs(File::open(self.copy())?)?;
        self.rename(&self.copy(), READY)
    }

    fn rename(&self, from: &Path, name: &str) -> io::Result<()> {
        fs::rename(from, self.root().join(name))?;
        File::open(self.root())?.sync_all()
    }

    /// Whether [`Self::exchange`] has work left.
    pub fn is_committed(&self) -> bool {
        [READY, ARRIVING].iter().any(|name| self.root().join(name).exists())
    }

    /// Whether a server on this directory must not take a role yet.
    pub fn is_unsettled(&self) -> bool {
        self.is_committed() || self.0.join(POSITION).exists()
    }

    /// Replaces the data with the committed copy. No server may run.
    pub fn exchange(&self, time: &str) -> io::Result<()> {
        let [ready, arriving, leaving] = [READY, ARRIVING, LEAVING].map(|it| self.root().join(it));
        if ready.exists() {
            create(&leaving)?;
            move_data(self.0, &leaving)?;
            self.rename(&ready, ARRIVING)?;
        }
        if leaving.exists() {
            self.rename(&leaving, &format!("{OLD}{time}"))?;
        }
        move_data(&arriving, self.0)?;
        fs::remove_dir_all(arriving)
    }

    /// The directories with old files, the newest last.
    pub fn kept(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.root()).into_iter().flatten().flatten();
        let old = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(OLD));
        let mut all: Vec<_> = old.map(|entry| entry.path()).collect();
        all.sort();
        all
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
            let workspace = Workspace(data.path());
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
