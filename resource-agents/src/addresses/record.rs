//! The list that a set last established on this node. It exists for as long as the resource is active here.

use std::fs::{self, File};
use std::path::PathBuf;

use super::entry::Entry;
use crate::declare::{Context, Failure};
use crate::ipaddr2::with_step;
use crate::state::{self, StateFile};

const PREFIX: &str = "addresses-";
const SUFFIX: &str = ".list";

/// The record of this resource. Whoever holds it may change the addresses.
pub struct Record {
    file: StateFile,
    _lock: File,
}

/// A run-time file of this resource.
pub fn path(context: &Context, extension: &str) -> PathBuf {
    state::directory(context).join(format!("{PREFIX}{}.{extension}", context.resource()))
}

fn file(context: &Context, resource: &str) -> StateFile {
    StateFile::in_place(context, &format!("{PREFIX}{resource}{SUFFIX}"))
}

fn parse(text: &str) -> Vec<Entry> {
    text.lines().filter_map(|word| Entry::parse(word, "").ok()).collect()
}

/// The addresses of a set, if it is active on this node.
pub fn of(context: &Context, resource: &str) -> Option<Vec<Entry>> {
    file(context, resource).read().ok()?.as_deref().map(parse)
}

/// The addresses of all sets that are active on this node, except for the resource of `context`.
pub fn of_others(context: &Context) -> Vec<Entry> {
    let files = fs::read_dir(state::directory(context)).into_iter().flatten().flatten();
    let names = files.filter_map(|file| file.file_name().into_string().ok());
    let read = |name: String| {
        let resource = name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?;
        of(context, Some(resource).filter(|it| *it != context.resource())?)
    };
    names.filter_map(read).flatten().collect()
}

impl Record {
    /// Waits until no other process of this resource is changing addresses.
    pub fn lock(context: &Context) -> Result<Self, Failure> {
        let path = path(context, "lock");
        let lock = || {
            fs::create_dir_all(state::directory(context))?;
            // Closing a file that was opened for writing would wake every router on the node.
            let file = File::open(&path).or_else(|_| File::create(&path))?;
            file.lock().map(|()| file)
        };
        let lock = with_step(lock(), || format!("locking {}", path.display()))?;
        Ok(Self { file: file(context, context.resource()), _lock: lock })
    }

    /// The list, if the resource is active.
    pub fn read(&self) -> Result<Option<Vec<Entry>>, Failure> {
        Ok(self.file.read()?.as_deref().map(parse))
    }

    /// Replaces it.
    pub fn write<'a>(&self, entries: impl IntoIterator<Item = &'a Entry>) -> Result<(), Failure> {
        let lines: Vec<String> = entries.into_iter().map(Entry::to_string).collect();
        self.file.write(&lines.join("\n"))
    }

    /// Marks the resource as stopped.
    pub fn remove(&self) -> Result<(), Failure> {
        self.file.remove()
    }
}
