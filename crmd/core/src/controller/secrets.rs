//! Parameters that are kept out of the configuration, the same on every node.
//!
//! A change is an ordered message, as everything else; nodes that come into step tell what they
//! have, and the later one of two holds. The controller never shows a value.

use std::collections::BTreeMap;

use crm_api::proto::SecretUpdate;
use crm_lrm::secrets::{COUNT_MAX, DELETED_MAX, Hidden, Secret};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Secret as SecretMessage;
use crm_messaging::proto::peer::envelope::Body;

use super::clients::Waiting;
use super::features::Feature;
use super::{Controller, Effect, Refusal, Reply, RequestId};

/// What is known, by resource and parameter.
#[derive(Debug, Default)]
pub(super) struct Vault(BTreeMap<(String, String), Secret>);

impl Vault {
    /// Takes what is newer than what is there; true if it was.
    fn take(&mut self, secret: &Secret) -> bool {
        let key = (secret.resource.clone(), secret.parameter.clone());
        let is_newer = self.0.get(&key).is_none_or(|known| secret.replaces(known));
        let fits = secret.value.is_none() || self.has_room_for(&key);
        let news = secret.check().is_ok() && fits && is_newer;
        if news {
            self.0.insert(key, secret.clone());
            self.forget_oldest_deletion();
        }
        news
    }

    /// Whether this secret can be set. Deleted secrets do not count toward the limit.
    fn has_room_for(&self, key: &(String, String)) -> bool {
        let exists = |secret: &&Secret| secret.value.is_some();
        self.0.get(key).filter(exists).is_some()
            || self.0.values().filter(exists).count() < COUNT_MAX
    }

    fn forget_oldest_deletion(&mut self) {
        let deleted = self.0.iter().filter(|(_, secret)| secret.value.is_none());
        if deleted.clone().count() > DELETED_MAX
            && let Some(key) = deleted.min_by_key(|(_, s)| s.stamp_ms).map(|(key, _)| key.clone())
        {
            self.0.remove(&key);
        }
    }

    /// Everything, for those who come into step.
    pub(super) fn to_wire(&self) -> Vec<SecretMessage> {
        self.0.values().map(|s| message(s.clone(), 0)).collect()
    }
}

fn message(secret: Secret, request: u64) -> SecretMessage {
    SecretMessage {
        request,
        resource: secret.resource,
        parameter: secret.parameter,
        value: secret.value.map(|v| v.0),
        stamp_ms: secret.stamp_ms,
    }
}

fn from_message(message: &SecretMessage) -> Secret {
    Secret {
        resource: message.resource.clone(),
        parameter: message.parameter.clone(),
        stamp_ms: message.stamp_ms,
        value: message.value.clone().map(Hidden),
    }
}

impl Controller {
    /// What this node has on its disk when the daemon starts.
    #[must_use]
    pub fn with_secrets(mut self, secrets: Vec<Secret>) -> Controller {
        for secret in &secrets {
            self.vault.take(secret);
        }
        self
    }

    /// A client sets or deletes one.
    pub(super) fn update_secret(&mut self, id: RequestId, update: SecretUpdate) {
        let key = (update.resource.clone(), update.parameter.clone());
        let known = self.vault.0.get(&key);
        // Older releases count deleted secrets too, and would drop a new one without notice.
        let is_too_many = known.is_none() && self.vault.0.len() >= COUNT_MAX;
        if is_too_many && update.value.is_some() && !self.all_support(Feature::Release02) {
            let text = format!(
                "a node with an older release counts deleted secrets toward the limit of {COUNT_MAX}; upgrade it first"
            );
            return self.refuse(id, Refusal::NotNow, text);
        }
        if update.value.is_some() && !self.vault.has_room_for(&key) {
            let text = format!(
                "there are {COUNT_MAX} secrets already, which is the limit; delete one with 'crm resource secret \
                 RESOURCE delete PARAMETER'"
            );
            return self.refuse(id, Refusal::Invalid, text);
        }
        let secret = Secret {
            resource: update.resource,
            parameter: update.parameter,
            // Later than the one it replaces, whatever the clocks say.
            stamp_ms: self.now.wall_ms.max(known.map_or(0, |k| k.stamp_ms + 1)),
            value: update.value.map(Hidden),
        };
        if let Err(why) = secret.check() {
            return self.refuse(id, Refusal::Invalid, why);
        }
        if let Err(why) = self.commit_allowed() {
            return self.refuse(id, Refusal::NotNow, why);
        }
        let request = self.wait(Waiting::Secret(id));
        self.send(Body::Secret(message(secret, request)));
    }

    pub(super) fn deliver_secret(&mut self, from: NodeId, told: &SecretMessage) {
        let secret = from_message(told);
        self.take_secret(secret);
        if from == self.settings.local
            && let Some(Waiting::Secret(id)) = self.waiting.remove(&told.request)
        {
            self.reply(id, Reply::Done);
        }
    }

    /// What others have that this node lacks.
    pub(super) fn take_secrets(&mut self, told: &[SecretMessage]) {
        told.iter().map(from_message).for_each(|secret| self.take_secret(secret));
    }

    fn take_secret(&mut self, secret: Secret) {
        if self.vault.take(&secret) {
            self.out.push(Effect::KeepSecret(secret));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(number: usize, stamp_ms: u64, value: Option<&str>) -> Secret {
        let value = value.map(|text| Hidden(text.into()));
        Secret { resource: "r".into(), parameter: format!("p{number}"), stamp_ms, value }
    }

    #[test]
    fn only_existing_secrets_count_toward_the_limit() {
        let mut vault = Vault::default();
        assert!((0..COUNT_MAX).all(|n| vault.take(&secret(n, 1, Some("x")))));
        assert!(!vault.take(&secret(COUNT_MAX, 2, Some("x"))));
        assert!(vault.take(&secret(0, 2, Some("changed"))));
        assert!(vault.take(&secret(0, 3, None)));
        assert!(vault.take(&secret(COUNT_MAX, 4, Some("x"))));
        assert!(!vault.take(&secret(0, 5, Some("back"))));
        assert!((0..DELETED_MAX).all(|n| vault.take(&secret(5000 + n, 6, None))));
        assert_eq!(vault.0.len(), COUNT_MAX + DELETED_MAX);
        assert!(!vault.0.contains_key(&("r".into(), "p0".into())), "the oldest deletion is gone");
    }
}
