//! What storage needs of a file system. The simulation has one that forgets what was not synced.
//!
//! Nobody else may read what is here: the configuration has passwords of devices.

use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::{ErrorKind, Result, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, FileExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};

const FILE: u32 = 0o600;
const DIRECTORY: u32 = 0o700;

/// A directory that has files only.
pub trait Files {
    /// Where it is, for messages.
    fn place(&self) -> PathBuf;

    /// Makes the directory, or closes one that is there, with the files in it.
    fn prepare(&self) -> Result<()>;

    /// Whether there is a file of this name.
    fn has(&self, name: &str) -> bool;

    /// All of a file; nothing if it is missing.
    fn read(&self, name: &str) -> Result<Vec<u8>>;

    /// Opens a file to change it; makes it if it is missing.
    fn open(&self, name: &str) -> Result<Box<dyn OpenFile>>;

    /// Makes a file anew. Its content is on the disk then, and its name after [`Files::sync`].
    fn write(&self, name: &str, content: &[u8]) -> Result<()>;

    /// Gives a file another name, in place of what has it. One that is missing is no error, here and below.
    fn rename(&self, from: &str, to: &str) -> Result<()>;

    /// Gives a file one name more.
    fn link(&self, from: &str, to: &str) -> Result<()>;

    /// Takes a name away.
    fn remove(&self, name: &str) -> Result<()>;

    /// Makes changes of names durable.
    fn sync(&self) -> Result<()>;

    /// Moves all files but these into a directory below, in place of what is there.
    fn set_aside(&self, to: &str, but: &[&str]) -> Result<()>;
}

/// A file that is being changed.
pub trait OpenFile: Send {
    /// Writes at a place; on the disk it is after [`OpenFile::sync`].
    fn write_at(&mut self, at: u64, content: &[u8]) -> Result<()>;

    /// Cuts the file to a length.
    fn cut(&mut self, length: u64) -> Result<()>;

    /// Makes all of it durable.
    fn sync(&mut self) -> Result<()>;
}

impl OpenFile for File {
    fn write_at(&mut self, at: u64, content: &[u8]) -> Result<()> {
        self.write_all_at(content, at)
    }

    fn cut(&mut self, length: u64) -> Result<()> {
        self.set_len(length)
    }

    fn sync(&mut self) -> Result<()> {
        self.sync_data()
    }
}

fn ignore_missing(result: Result<()>) -> Result<()> {
    match result {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

fn close(path: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(DIRECTORY).create(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(DIRECTORY))
}

impl<P: AsRef<Path> + ?Sized> Files for P {
    fn place(&self) -> PathBuf {
        self.as_ref().to_path_buf()
    }

    fn prepare(&self) -> Result<()> {
        close(self.as_ref())?;
        for entry in std::fs::read_dir(self)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                std::fs::set_permissions(entry.path(), Permissions::from_mode(FILE))?;
            }
        }
        Ok(())
    }

    fn has(&self, name: &str) -> bool {
        self.as_ref().join(name).exists()
    }

    fn read(&self, name: &str) -> Result<Vec<u8>> {
        match std::fs::read(self.as_ref().join(name)) {
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            other => other,
        }
    }

    fn open(&self, name: &str) -> Result<Box<dyn OpenFile>> {
        let mut options = OpenOptions::new();
        options.create(true).read(true).write(true).truncate(false).mode(FILE);
        Ok(Box::new(options.open(self.as_ref().join(name))?))
    }

    fn write(&self, name: &str, content: &[u8]) -> Result<()> {
        let mut options = OpenOptions::new();
        options.create(true).write(true).truncate(true).mode(FILE);
        let mut file = options.open(self.as_ref().join(name))?;
        file.write_all(content)?;
        file.sync_all()
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        let directory = self.as_ref();
        ignore_missing(std::fs::rename(directory.join(from), directory.join(to)))
    }

    fn link(&self, from: &str, to: &str) -> Result<()> {
        let directory = self.as_ref();
        ignore_missing(std::fs::hard_link(directory.join(from), directory.join(to)))
    }

    fn remove(&self, name: &str) -> Result<()> {
        ignore_missing(std::fs::remove_file(self.as_ref().join(name)))
    }

    fn sync(&self) -> Result<()> {
        File::open(self)?.sync_all()
    }

    fn set_aside(&self, to: &str, but: &[&str]) -> Result<()> {
        let aside = self.as_ref().join(to);
        ignore_missing(std::fs::remove_dir_all(&aside))?;
        close(&aside)?;
        for entry in std::fs::read_dir(self)? {
            let entry = entry?;
            let stays = but.iter().any(|name| entry.file_name() == *name);
            if entry.file_type()?.is_file() && !stays {
                std::fs::rename(entry.path(), aside.join(entry.file_name()))?;
            }
        }
        Ok(())
    }
}
