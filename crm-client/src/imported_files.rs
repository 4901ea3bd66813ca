//! The files that `crm import --apply` has translated on this host. They stay in place and look effective, so a later
//! change of them must be applied or reported.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crm_lvs::keepalived;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::files;

/// In the state directory.
const RECORD: &str = "imported-files.json";

/// A file as it was imported.
#[derive(Debug, Serialize, Deserialize)]
pub struct File {
    path: PathBuf,
    /// For a keepalived.conf: the host name that selects its conditional lines.
    keepalived_host: Option<String>,
    /// It covers the included files.
    digest: String,
}

impl File {
    /// Takes the digest of a file as it is now.
    ///
    /// # Errors
    /// It cannot be read, or one that it includes.
    pub fn read(path: PathBuf, keepalived_host: Option<String>) -> Result<File, String> {
        let read = |path: &Path| {
            crm_text::read(path).map_err(|error| format!("{}: {error}", path.display()))
        };
        let text = read(&path)?;
        let mut hash = Sha256::new_with_prefix(text.as_str());

        if let Some(host) = &keepalived_host {
            let tree = keepalived::parse(&text, Some(&path), host).map_err(|note| note.text)?;
            for included in &tree.included {
                hash.update([0]);
                hash.update(read(included)?.as_str());
            }
        }

        let digest = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(File { path, keepalived_host, digest })
    }

    /// A file that was deleted no longer looks effective.
    fn change(&self) -> Option<String> {
        if matches!(self.path.try_exists(), Ok(false)) {
            return None;
        }
        let path = self.path.display();
        let included = self.keepalived_host.as_ref().map_or("", |_| " or a file that it includes");

        match File::read(self.path.clone(), self.keepalived_host.clone()) {
            Ok(now) if now.digest == self.digest => None,
            Ok(_) => Some(format!(
                "{path}{included} has changed since its import, which has no effect yet"
            )),
            Err(error) => Some(format!("{path} cannot be compared with its import: {error}")),
        }
    }
}

/// The last successful import from one system.
#[derive(Debug, Serialize, Deserialize)]
pub struct Imported {
    /// The arguments of `crm import` that repeat it.
    pub arguments: Vec<String>,
    /// The files that take effect only through an import.
    pub files: Vec<File>,
    /// What the translation has learned about the host's programs and users. Release 0.5 did not record it.
    pub host: Option<BTreeSet<String>>,
}

impl Imported {
    /// The imports of this host, by the name of their system.
    ///
    /// # Errors
    /// The record is unreadable.
    pub fn all(state: &Path) -> Result<BTreeMap<String, Imported>, String> {
        let path = state.join(RECORD);
        let all = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(BTreeMap::new()),
            read => read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
        };
        all.map_err(|error| format!("{} cannot be read: {error}", path.display()))
    }

    /// Replaces the last import from this system, or a damaged record.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn store(self, system: String, state: &Path) -> Result<(), String> {
        let mut all = Imported::all(state).unwrap_or_default();
        all.insert(system, self);

        let path = state.join(RECORD);
        let write = || files::replace(&path, &serde_json::to_vec_pretty(&all)?, true);
        write().map_err(|error| format!("{}: {error}", path.display()))
    }

    /// Whether any of its files is still in place.
    pub fn has_files(&self) -> bool {
        self.files.iter().any(|file| file.path.exists())
    }

    /// Describes the first file that is no longer as it was imported.
    pub fn change(&self) -> Option<String> {
        self.files.iter().find_map(File::change)
    }

    /// The command that repeats it, for messages.
    pub fn command(&self) -> String {
        let quoted = |word: &String| match word.contains(' ') {
            true => format!("\"{word}\""),
            false => word.clone(),
        };
        let words: Vec<String> = self.arguments.iter().map(quoted).collect();
        format!("crm import {}", words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn included_files_count_and_a_deleted_file_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        fs::write(path("keepalived.conf"), "include *.inc\n").unwrap();
        fs::write(path("a.inc"), "$PRIORITY=100\n").unwrap();
        let file = File::read(path("keepalived.conf"), Some("lb1".into())).unwrap();

        fs::write(path("a.inc"), "$PRIORITY=150\n").unwrap();
        assert!(file.change().is_some());
        fs::write(path("a.inc"), "$PRIORITY=100\n").unwrap();
        assert_eq!(file.change(), None);

        fs::write(path("b.inc"), "global_defs {\n}\n").unwrap();
        assert!(file.change().is_some());
        fs::remove_file(path("keepalived.conf")).unwrap();
        assert_eq!(file.change(), None);
    }
}
