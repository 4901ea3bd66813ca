//! Where a server keeps the files that a start or a crash recovery needs, according to its options. It performs no I/O.
//!
//! A [`Place`] is a file or directory that an option names. [`all`] lists them. [`misplaced`] finds one that rules out
//! a *reseed*, which replaces only the data directory with a copy from the primary.

use std::fmt;
use std::path::{Component, Path, PathBuf};

use super::options::Options;

/// The data directory of the distributions' servers, if no option names one.
const DEFAULT_DATA: &str = "/var/lib/mysql";

/// What is stored in a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// The binary log or its index. A crash recovery reads it to decide which transactions were committed.
    BinaryLog,
    /// The relay log or its index.
    RelayLog,
    /// Tables, or the logs of a storage engine.
    Engine,
    /// Other state, which a copy from another server does not have to replace.
    Auxiliary,
}

/// What the value of an option names.
#[derive(Clone, Copy)]
enum Shape {
    File,
    Directory,
}

const OPTIONS: [(&str, Shape, Content); 21] = [
    ("datadir", Shape::Directory, Content::Engine),
    ("log-bin", Shape::File, Content::BinaryLog),
    ("log-bin-index", Shape::File, Content::BinaryLog),
    ("relay-log", Shape::File, Content::RelayLog),
    ("relay-log-index", Shape::File, Content::RelayLog),
    ("innodb-data-file-path", Shape::File, Content::Engine),
    ("innodb-data-home-dir", Shape::Directory, Content::Engine),
    ("innodb-log-group-home-dir", Shape::Directory, Content::Engine),
    ("innodb-undo-directory", Shape::Directory, Content::Engine),
    ("aria-log-dir-path", Shape::Directory, Content::Engine),
    ("innodb-directories", Shape::Directory, Content::Auxiliary),
    ("innodb-doublewrite-dir", Shape::Directory, Content::Auxiliary),
    ("rocksdb-datadir", Shape::Directory, Content::Auxiliary),
    ("rocksdb-wal-dir", Shape::Directory, Content::Auxiliary),
    ("log-basename", Shape::File, Content::Auxiliary),
    ("log-tc", Shape::File, Content::Auxiliary),
    ("log-ddl-recovery", Shape::File, Content::Auxiliary),
    ("master-info-file", Shape::File, Content::Auxiliary),
    ("relay-log-info-file", Shape::File, Content::Auxiliary),
    ("keyring-file-data", Shape::File, Content::Auxiliary),
    ("keyring-encrypted-file-data", Shape::File, Content::Auxiliary),
];

/// A file or directory that an option names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    /// The option, with hyphens.
    pub option: &'static str,
    /// Its value, or one element of a list.
    pub value: &'a str,
    /// The directory that has the files. Symbolic links are not resolved.
    pub directory: PathBuf,
    /// What the files hold.
    pub content: Content,
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.option.replace('-', "_"), self.value)
    }
}

/// The names of all options that name a place.
pub fn option_names() -> impl Iterator<Item = &'static str> {
    OPTIONS.into_iter().map(|(name, ..)| name)
}

/// The data directory.
pub fn data_directory(options: &Options) -> &Path {
    Path::new(options.path("datadir").unwrap_or(DEFAULT_DATA))
}

/// All places that the options name. Every other file is in the data directory.
pub fn all(options: &Options) -> Vec<Place<'_>> {
    let data = data_directory(options);
    let mut places = Vec::new();

    for (option, shape, content) in OPTIONS {
        if content == Content::BinaryLog && options.is_negated("log-bin") {
            continue;
        }
        for value in options.path(option).into_iter().flat_map(|list| list.split(';')) {
            let path = Path::new(value);
            let directory = match shape {
                Shape::File if !value.ends_with('/') => path.parent().unwrap_or(path),
                Shape::File | Shape::Directory => path,
            };
            let directory = normalize(&data.join(directory));
            places.push(Place { option, value, directory, content });
        }
    }
    places
}

/// A place whose files must match the tables, but which a new copy of the data directory would not replace.
pub fn misplaced(options: &Options) -> Option<Place<'_>> {
    let data = normalize(data_directory(options));
    all(options)
        .into_iter()
        .find(|place| place.content != Content::Auxiliary && place.directory != data)
}

/// The settings that must be equal on all nodes that take turns with one data directory, for a comparison and for
/// messages.
pub fn summary(options: &Options) -> String {
    let places = all(options);
    let compared = places
        .iter()
        .filter(|place| place.option != "datadir" && place.content != Content::RelayLog);
    let mut settings: Vec<String> = compared.map(Place::to_string).collect();

    if options.value("log-bin") == Some("") {
        settings.push("log_bin".into());
    }
    if settings.is_empty() { "the default paths".into() } else { settings.join(", ") }
}

/// Resolves `..` without accessing the file system.
fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => _ = normal.pop(),
            other => normal.push(other),
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_outside_the_data_directory_are_found() {
        for (text, expected) in [
            ("--log_bin --relay_log=/db/relay --innodb_undo_directory=./", None),
            ("--log_bin=/var/log/bin --log_bin_index=/var/log/index --skip-log-bin", None),
            ("--log_bin=/var/log/bin --log-bin=bin", None),
            ("--keyring_file_data=/keys/ring", None),
            ("--log_bin=/var/log/bin", Some("/var/log")),
            ("--log_bin=/db/../my logs/bin --port=1", Some("/my logs")),
            ("--aria_log_dir_path=logs", Some("/db/logs")),
            ("--innodb_data_file_path=ibdata1:12M;/big/ibdata2:1G:autoextend", Some("/big")),
        ] {
            let options = Options(format!("--datadir=/db/ {text}"));
            let directory = misplaced(&options).map(|place| place.directory);
            assert_eq!(directory, expected.map(PathBuf::from), "{text}");
        }
    }
}
