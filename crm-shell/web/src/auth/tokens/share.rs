//! Synchronizes this node's tokens with the cluster's records.

use super::store::State;
use super::vault::{Records, Vault, sign, verify};
use super::{KEY, TOKEN, Token, Tokens, USED, id_of};
use crate::auth::{digest, new_secret};
use crate::lock;

/// How long an expired token stays in the list, in seconds.
const EXPIRED_KEPT: i64 = 30 * 24 * 3600;

type Result<T> = std::result::Result<T, String>;

impl Tokens {
    /// Shares revocations, keys, new tokens and times of use, in this order. It stops at the first failure, and the
    /// next call continues. Without changes it writes nothing.
    pub fn synchronize(&self, now: i64) -> Result<()> {
        let _alone = lock(&self.synchronizing);
        let records = self.records();
        let tokens = lock(&self.store).note(|state| adopt(state, &records));
        let is_old = |token: &Token| token.expires.is_some_and(|time| time < now - EXPIRED_KEPT);
        self.withdraw(&Vec::from_iter(tokens.into_iter().filter(is_old)))?;
        let Some(vault) = self.vault.as_deref() else { return Ok(()) };
        for id in self.snapshot().ledger.revoked {
            vault.write(&format!("{TOKEN}{id}"), None)?;
            lock(&self.store).update(|state| state.ledger.revoked.remove(&id))?;
        }
        let Some(key) = self.share_keys(vault, &records)? else { return Ok(()) };
        for token in self.snapshot().unshared {
            let name = format!("{TOKEN}{}", token.id());
            vault.write(&name, Some(&sign(key.as_bytes(), &name, &token)?))?;
            lock(&self.store).update(|state| state.unshared.retain(|other| *other != token))?;
        }
        self.share_uses(vault, &key, &records)
    }

    fn snapshot(&self) -> State {
        lock(&self.store).state().clone()
    }

    /// Signs each trusted key with the cluster's current key, so that a node that has not seen it yet can trust it,
    /// also after a rotation. Returns the key to sign with; none as long as there has never been a token.
    fn share_keys(&self, vault: &dyn Vault, records: &Records) -> Result<Option<String>> {
        let State { unshared, ledger } = self.snapshot();
        let mut keys = ledger.keys;
        if keys.is_empty() && unshared.is_empty() {
            return Ok(None);
        }
        let cluster_key = vault.cluster_key()?;
        if keys.is_empty() {
            let key = new_secret().map_err(|refusal| refusal.to_string())?;
            lock(&self.store).update(|state| state.ledger.keys.insert(key.clone()))?;
            keys.insert(key);
        }
        for key in &keys {
            let name = format!("{KEY}{}", id_of(&digest(key)));
            let record = records.get(&name).and_then(Option::as_ref);
            if record.and_then(|it| verify::<String>(cluster_key.bytes(), &name, it)).is_none() {
                vault.write(&name, Some(&sign(cluster_key.bytes(), &name, key)?))?;
            }
        }
        Ok(keys.pop_first())
    }

    /// If two nodes write at once, the one whose times were lost writes again next time.
    fn share_uses(&self, vault: &dyn Vault, key: &str, records: &Records) -> Result<()> {
        let state = self.snapshot();
        let (shared, tokens) = (state.shared_uses(records), state.tokens(records));
        let (own, ids) = (&state.ledger.used, || tokens.iter().map(Token::id));
        if ids().all(|id| own.get(id) <= shared.get(id)) {
            return Ok(());
        }
        let latest =
            ids().filter_map(|id| Some((id.to_string(), *own.get(id).max(shared.get(id))?)));
        let latest: super::Uses = latest.collect();
        vault.write(USED, Some(&sign(key.as_bytes(), USED, &latest)?))
    }
}

/// Follows what other nodes have created and revoked, and returns all tokens.
fn adopt(state: &mut State, records: &Records) -> Vec<Token> {
    let deleted = records.iter().filter(|(_, record)| record.is_none());
    for id in deleted.filter_map(|(name, _)| name.strip_prefix(TOKEN)) {
        // It was shared without this node's having recorded that.
        state.unshared.retain(|token| token.id() != id);
        state.ledger.forget(id);
    }
    let tokens = state.tokens(records);
    for token in &tokens {
        state.ledger.bind(token);
    }
    tokens
}
