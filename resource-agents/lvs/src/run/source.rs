//! Reads a director's configuration, from a file or from the parameters of its resource.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::config::names::Names;
use crate::config::{Config, Note, from_parameters, read_file};

/// Where the configuration comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// From a file, which may change.
    File(PathBuf),
    /// From the parameters of a resource.
    Parameters(BTreeMap<String, String>),
}

impl Source {
    /// Reads the configuration. The notes name the settings that have no effect.
    pub fn read(&self) -> Result<(Config, Vec<Note>), String> {
        // A panic becomes an error, because a director must report every reload that fails.
        std::panic::catch_unwind(|| self.parse()).unwrap_or_else(|_| {
            Err("an internal error occurred while reading the configuration".to_owned())
        })
    }

    fn parse(&self) -> Result<(Config, Vec<Note>), String> {
        let names = Names::of_this_host();
        match self {
            Self::File(path) => read_file(path, &names),
            Self::Parameters(parameters) => {
                let get = |name: &str| parameters.get(name).map(String::as_str);
                from_parameters(get, &names).map_err(|note| note.to_string())
            }
        }
    }

    /// The configuration file, if there is one.
    pub(super) fn file(&self) -> Option<&Path> {
        match self {
            Self::File(path) => Some(path),
            Self::Parameters(_) => None,
        }
    }
}
