//! The director's log file.

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::PathBuf;

/// How many lines [`Log::write_once`] remembers. It then forgets them all, which bounds its memory.
const MAX_REMEMBERED: usize = 1000;

/// A log file. It is opened for each line, so that it can be rotated at any time.
pub struct Log {
    path: PathBuf,
    already_written: BTreeSet<String>,
}

impl Log {
    /// A log that appends to this file.
    pub fn new(path: PathBuf) -> Self {
        Self { path, already_written: BTreeSet::new() }
    }

    /// Appends a line with a timestamp.
    pub fn write(&mut self, text: &str) {
        let time = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ");
        let line = format!("{time} {}\n", text.replace(['\n', '\r'], " "));

        let file = OpenOptions::new().create(true).append(true).open(&self.path);
        // An error, such as a full disk, is ignored: the director has to keep its services running.
        let _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
    }

    /// Appends a line unless it is a repetition. This is for problems that would be logged every ten seconds.
    pub fn write_once(&mut self, text: &str) {
        if self.already_written.len() >= MAX_REMEMBERED {
            self.already_written.clear();
        }
        if self.already_written.insert(text.to_owned()) {
            self.write(text);
        }
    }
}
