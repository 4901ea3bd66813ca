//! API tokens. Only their digests are stored.
//!
//! A change first takes effect on this node ([`store`]), and is then shared with the cluster ([`vault`]). If the
//! daemon is down or has no quorum, [`Tokens::synchronize`] shares it later.

mod share;
mod store;
#[cfg(test)]
mod tests;
mod vault;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

use crm_client::describe::offset_time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::accounts::Account;
use super::{Refusal, Result, digest, new_secret, users};
use crate::{lock, log};
use store::{State, Store, Uses};
pub use vault::DaemonVault;
use vault::{Records, Vault};

const PER_USER: usize = 64;
/// Tokens count toward the daemon's limit of secrets, most of which is left to resources.
const TOTAL: usize = 256;
/// The longest lifetime, in seconds.
const LONGEST: u64 = 100 * 365 * 24 * 3600;
/// The precision of the time of last use, in seconds.
const USE_PRECISION: i64 = 60;

/// The name of a token's record is this and its ID.
const TOKEN: &str = "token-";
/// The prefix of the records that hold signing keys.
const KEY: &str = "key-";
/// The record with the times of last use.
const USED: &str = "used";

#[derive(Clone, Deserialize, PartialEq, Serialize)]
struct Token {
    name: String,
    user: String,
    /// The user's number where the token was created. Release 0.2.0 did not record it.
    uid: Option<u32>,
    read_only: bool,
    /// In seconds of the epoch.
    created: i64,
    expires: Option<i64>,
    sha256: String,
}

fn id_of(sha256: &str) -> &str {
    sha256.get(..32).unwrap_or(sha256)
}

impl Token {
    fn id(&self) -> &str {
        id_of(&self.sha256)
    }
}

/// A request for a token.
#[derive(Deserialize, Serialize)]
pub struct Wanted {
    pub name: String,
    pub read_only: bool,
    pub lifetime_s: Option<u64>,
}

#[derive(Deserialize, Serialize)]
pub struct Created {
    pub secret: String,
    pub expires: Option<i64>,
    pub warning: Option<String>,
}

/// An API token, without its secret. Times are in seconds of the epoch.
#[derive(Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "Token")]
pub struct Listed {
    pub name: String,
    pub user: String,
    pub read_only: bool,
    pub created: i64,
    pub expires: Option<i64>,
    /// On any node, to the minute.
    pub last_used: Option<i64>,
    /// It is valid on all nodes.
    pub shared: bool,
}

#[derive(Default)]
pub struct Tokens {
    /// Never locked while the daemon is asked.
    store: Mutex<Store>,
    /// None: the tokens are valid only in this console.
    vault: Option<Box<dyn Vault>>,
    synchronizing: Mutex<()>,
}

impl State {
    /// The valid and the expired tokens.
    fn tokens(&self, records: &Records) -> Vec<Token> {
        let shared = records.iter().filter(|(name, _)| name.starts_with(TOKEN));
        let shared = shared.filter_map(|(name, record)| self.ledger.verify(name, record.as_ref()?));
        let mut all: Vec<Token> = self.unshared.iter().cloned().chain(shared).collect();
        all.retain(|token| !self.ledger.revoked.contains(token.id()));
        all.sort_by_key(|token| (token.created, token.name.clone(), token.sha256.clone()));
        all.dedup_by(|a, b| a.sha256 == b.sha256);
        all
    }

    /// The times of last use that the nodes have shared.
    fn shared_uses(&self, records: &Records) -> Uses {
        let record = records.get(USED).and_then(Option::as_ref);
        record.and_then(|record| self.ledger.verify(USED, record)).unwrap_or_default()
    }
}

/// `own` are the IDs of the tokens that were created on this node.
fn check(wanted: &Wanted, user: &str, all: &[Token], own: &BTreeSet<String>) -> Result<()> {
    let Wanted { name, lifetime_s, .. } = wanted;
    let invalid = |text: String| Err(Refusal::Invalid(text));
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    if name.len() > 64 || !name.starts_with(char::is_alphanumeric) || !name.chars().all(is_plain) {
        let rule = "a token's name has up to 64 letters, digits, '_', '-' and '.', and starts with a letter or digit";
        return invalid(rule.into());
    }
    if lifetime_s.is_some_and(|seconds| !(1..=LONGEST).contains(&seconds)) {
        return invalid("a token's lifetime is between a second and 100 years".into());
    }
    // A script that sets up each node alike may create a user's token under the same name on each.
    if all.iter().any(|it| it.name == *name && (it.user != user || own.contains(it.id()))) {
        return Err(Refusal::Exists(format!("a token named {name} exists; choose another name")));
    }
    if all.iter().filter(|token| token.user == user).count() >= PER_USER {
        return invalid(format!("{user} has {PER_USER} tokens; revoke one first"));
    }
    if all.len() >= TOTAL {
        return invalid(format!("the cluster has {TOTAL} tokens; revoke one first"));
    }
    Ok(())
}

impl Tokens {
    pub fn open(
        directory: &Path,
        vault: Option<Box<dyn Vault>>,
    ) -> std::result::Result<Tokens, String> {
        let mut store = Store::open(directory)?;
        // Tokens of release 0.2.0 are not in the ledger yet.
        store.note(|State { unshared, ledger }| {
            for token in unshared {
                let uid = ledger.bind(token);
                token.uid.get_or_insert(uid);
                ledger.created.insert(token.id().into());
            }
        });
        Ok(Tokens { store: store.into(), vault, synchronizing: Mutex::default() })
    }

    /// The cluster's records as this node has them. Their signing keys are trusted from now on.
    fn records(&self) -> Records {
        let Some(vault) = &self.vault else { return Records::new() };
        let records = vault.all();
        // `synchronize` reports a missing key.
        if let Ok(key) = vault.cluster_key() {
            lock(&self.store).note(|state| state.ledger.learn_keys(&records, key.bytes()));
        }
        records
    }

    /// `author` is for the log.
    pub fn create(
        &self,
        author: &str,
        owner: &Account,
        wanted: &Wanted,
        now: i64,
    ) -> Result<Created> {
        let secret = format!("crm_{}", new_secret()?);
        let token = Token {
            name: wanted.name.clone(),
            user: owner.name.clone(),
            uid: Some(owner.uid),
            read_only: wanted.read_only,
            created: now,
            expires: wanted.lifetime_s.map(|seconds| now.saturating_add_unsigned(seconds)),
            sha256: digest(&secret),
        };
        let records = self.records();
        let add = |state: &mut State| -> Result<bool> {
            let all = state.tokens(&records);
            check(wanted, &owner.name, &all, &state.ledger.created)?;
            state.ledger.uids.insert(token.id().into(), owner.uid);
            state.ledger.created.insert(token.id().into());
            state.unshared.push(token.clone());
            Ok(all.iter().any(|other| other.name == token.name))
        };
        let is_repeated = lock(&self.store).update(add).map_err(Refusal::Internal)??;
        log(&format!("{author} created the token {} for {}", token.name, token.user));
        let failure = self.synchronize(now).err();
        let is_unshared = lock(&self.store).state().unshared.contains(&token);
        let warning = failure.filter(|_| is_unshared).map(|why| {
            format!("the token is valid only on this node until it can be shared: {why}")
        });
        let repeated = "a token of this name was already created on another node, and is valid here too; revoking the \
                        name revokes both";
        let warning = warning.or(is_repeated.then(|| repeated.into()));
        Ok(Created { secret, expires: token.expires, warning })
    }

    /// The user's own tokens; all for an administrator.
    pub fn visible_to(&self, user: &str) -> Vec<Listed> {
        let records = self.records();
        let state = lock(&self.store).state().clone();
        let uses = state.shared_uses(&records);
        let listed = |token: Token| Listed {
            last_used: uses.get(token.id()).max(state.ledger.used.get(token.id())).copied(),
            shared: !state.unshared.contains(&token),
            name: token.name,
            user: token.user,
            read_only: token.read_only,
            created: token.created,
            expires: token.expires,
        };
        state.tokens(&records).into_iter().filter(|it| may_manage(user, it)).map(listed).collect()
    }

    /// Revokes every token of this name that the user may see. Returns a warning if other nodes may still accept one.
    pub fn revoke(&self, name: &str, user: &str, now: i64) -> Result<Option<String>> {
        let records = self.records();
        let mut meant = lock(&self.store).state().tokens(&records);
        meant.retain(|token| token.name == name && may_manage(user, token));
        if meant.is_empty() {
            return Err(Refusal::NotFound(format!("there is no token named {name}")));
        }
        self.withdraw(&meant).map_err(Refusal::Internal)?;
        log(&format!("{user} revoked the token {name}"));
        let failure = self.synchronize(now).err();
        let is_unshared = !lock(&self.store).state().ledger.revoked.is_empty();
        Ok(failure.filter(|_| is_unshared).map(|why| {
            format!("other nodes accept the token until this node can share its revocation: {why}")
        }))
    }

    fn withdraw(&self, tokens: &[Token]) -> std::result::Result<(), String> {
        lock(&self.store).update(|state| {
            for token in tokens {
                state.unshared.retain(|other| other.id() != token.id());
                state.ledger.forget(token.id());
                state.ledger.revoked.extend(self.vault.is_some().then(|| token.id().into()));
            }
        })
    }

    /// The owner of a valid token, and whether it is read-only.
    pub fn find(&self, secret: &str, now: i64) -> Result<(Account, bool)> {
        let sha256 = digest(secret);
        let name = format!("{TOKEN}{}", id_of(&sha256));
        let record = || self.vault.as_ref()?.read(&name);
        // The record is read under the lock: a token leaves `unshared` and `revoked` only after the record has changed.
        let look_up = || {
            let store = lock(&self.store);
            let State { unshared, ledger } = store.state();
            let own = unshared.iter().find(|token| token.sha256 == sha256).cloned();
            let token: Token = own.or_else(|| ledger.verify(&name, &record()?))?;
            (token.sha256 == sha256 && !ledger.revoked.contains(token.id())).then_some(token)
        };
        let with_new_keys = || {
            record()?;
            self.records();
            look_up()
        };
        let token = look_up().or_else(with_new_keys).ok_or_else(Refusal::no_credential)?;
        if let Some(time) = token.expires.filter(|time| *time <= now) {
            let (name, time) = (token.name, offset_time(time));
            return Err(Refusal::Unauthorized(format!(
                "the token {name} expired at {time}; create a new one"
            )));
        }
        let mut store = lock(&self.store);
        let bound = store.state().ledger.uids.get(token.id()).copied();
        let uid = bound.unwrap_or_else(|| store.note(|state| state.ledger.bind(&token)));
        Ok((Account { name: token.user, uid }, token.read_only))
    }

    pub fn record_use(&self, secret: &str, now: i64) {
        let sha256 = digest(secret);
        let (id, mut store) = (id_of(&sha256), lock(&self.store));
        if store.state().ledger.used.get(id).is_none_or(|last| now - last >= USE_PRECISION) {
            store.note(|state| state.ledger.used.insert(id.into(), now));
        }
    }
}

fn may_manage(user: &str, token: &Token) -> bool {
    token.user == user || users::is_administrator(user)
}
