//! What one node keeps about tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::vault::{self, Records};
use super::{KEY, Token};
use crate::auth::users;

/// Release 0.2.0 kept all tokens in this file.
const UNSHARED: &str = "tokens.json";
const LEDGER: &str = "token-ledger.json";
/// No user has this number.
const NO_USER: u32 = u32::MAX;

/// Times of last use by token ID, in seconds of the epoch.
pub type Uses = BTreeMap<String, i64>;

#[derive(Clone, Default, PartialEq)]
pub struct State {
    /// Tokens that the other nodes do not have yet.
    pub unshared: Vec<Token>,
    pub ledger: Ledger,
}

#[derive(Clone, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub struct Ledger {
    /// The keys that sign records. A key stays trusted when the cluster's key changes.
    pub keys: BTreeSet<String>,
    /// The IDs of revoked tokens that the other nodes may still have.
    pub revoked: BTreeSet<String>,
    /// The IDs of the tokens that were created on this node.
    pub created: BTreeSet<String>,
    /// By token ID, the number of its user here. It may differ between nodes.
    pub uids: BTreeMap<String, u32>,
    pub used: Uses,
}

impl Ledger {
    /// Trusts the keys that are signed with the cluster's key.
    pub fn learn_keys(&mut self, records: &Records, cluster_key: &[u8]) {
        let keys = records.iter().filter(|(name, _)| name.starts_with(KEY));
        let verified = |(name, record): (&String, &Option<String>)| {
            vault::verify::<String>(cluster_key, name, record.as_ref()?)
        };
        self.keys.extend(keys.filter_map(verified));
    }

    /// The content of a record that is signed with a trusted key.
    pub fn verify<T: DeserializeOwned>(&self, name: &str, record: &str) -> Option<T> {
        self.keys.iter().find_map(|key| vault::verify(key.as_bytes(), name, record))
    }

    /// The number that a token's user had when this node first saw the token.
    pub fn bind(&mut self, token: &Token) -> u32 {
        let current = || users::uid_of(&token.user).or(token.uid).unwrap_or(NO_USER);
        *self.uids.entry(token.id().into()).or_insert_with(current)
    }

    pub fn forget(&mut self, id: &str) {
        self.created.remove(id);
        self.uids.remove(id);
        self.used.remove(id);
    }
}

#[derive(Default)]
pub struct Store {
    /// None: the tokens end with the process.
    directory: Option<PathBuf>,
    state: State,
}

fn read<T: DeserializeOwned + Default>(file: &Path, remedy: &str) -> Result<T, String> {
    let content = match std::fs::read(file) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| error.to_string()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(T::default()),
        Err(error) => Err(error.to_string()),
    };
    content.map_err(|error| format!("{}: {error}; {remedy}", file.display()))
}

fn write<T: PartialEq + Serialize>(file: &Path, old: &T, new: &T) -> Result<(), String> {
    let write = || crm_client::files::replace(file, &serde_json::to_vec_pretty(new)?, true);
    if old == new {
        Ok(())
    } else {
        write().map_err(|error| format!("{}: {error}", file.display()))
    }
}

impl Store {
    pub fn open(directory: &Path) -> Result<Store, String> {
        let unshared = read(
            &directory.join(UNSHARED),
            "removing the file revokes the tokens that only this node has",
        )?;
        let ledger =
            read(&directory.join(LEDGER), "remove the file, then check 'crm web token list'")?;
        Ok(Store { directory: Some(directory.into()), state: State { unshared, ledger } })
    }

    pub fn state(&self) -> &State {
        &self.state
    }

    /// Makes a change, unless it cannot be stored.
    pub fn update<T>(&mut self, change: impl FnOnce(&mut State) -> T) -> Result<T, String> {
        let mut new = self.state.clone();
        let outcome = change(&mut new);
        if let Some(directory) = &self.directory {
            write(&directory.join(LEDGER), &self.state.ledger, &new.ledger)?;
            write(&directory.join(UNSHARED), &self.state.unshared, &new.unshared)?;
        }
        self.state = new;
        Ok(outcome)
    }

    /// Makes a change that applies even if the disk is full.
    pub fn note<T>(&mut self, change: impl Fn(&mut State) -> T) -> T {
        self.update(&change).unwrap_or_else(|error| {
            crate::log(&error);
            change(&mut self.state)
        })
    }
}
