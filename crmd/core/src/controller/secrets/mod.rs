//! Resource parameters that are kept out of the configuration, and are the same on every node.
//!
//! A change is an ordered message. Members that synchronize send all their secrets, and the later of two values wins.
//! Each member confirms a change when its write has ended, and the client is answered when enough have.
//! The controller never shows a value.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::proto::SecretUpdate;
use crm_core::model::change::Renames;
use crm_lrm::secrets::{COUNT_MAX, DELETED_MAX, Hidden, Secret};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Receipt, Secret as SecretMessage};

use super::commits::COMMIT_TIMEOUT;
use super::context::Context;
use super::outbox::Outbox;
use super::receipts::{self, Receipts};
use super::{Effect, Refusal, Reply, RequestId};

/// The secrets, and the local clients whose changes are in flight.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    vault: Vault,
    clients: BTreeMap<u64, Client>,
    /// The changes whose write is awaited, by resource and parameter.
    unconfirmed: BTreeMap<(String, String), Vec<Unconfirmed>>,
}

/// The stamp that the disk must have, the sender of the change, and its request.
type Unconfirmed = (u64, NodeId, u64);

#[derive(Clone, Debug)]
struct Client {
    id: RequestId,
    message: SecretMessage,
    until: Duration,
    /// Set when the change has been delivered.
    receipts: Option<Receipts>,
}

impl Secrets {
    /// Loads what this node has on its disk.
    pub fn restore(&mut self, secrets: &[Secret]) {
        secrets.iter().for_each(|secret| _ = self.vault.take(secret));
    }

    /// How many clients are waiting.
    pub fn pending(&self) -> usize {
        self.clients.len()
    }

    /// All secrets, for a state transfer.
    pub fn to_wire(&self) -> Vec<SecretMessage> {
        self.vault.0.values().map(|secret| message(secret.clone(), 0)).collect()
    }

    /// Stores all secrets again, because the disk may have missed changes.
    pub fn store_all(&self, out: &mut Outbox) {
        self.vault.0.values().for_each(|secret| out.push(Effect::KeepSecret(secret.clone())));
    }

    /// A local client sets or deletes a secret.
    pub fn update(
        &mut self,
        cx: &Context,
        client: RequestId,
        update: SecretUpdate,
        out: &mut Outbox,
    ) {
        let key = (update.resource.clone(), update.parameter.clone());
        let known = self.vault.0.get(&key);
        if update.value.is_some() && !self.vault.has_room_for(&key) {
            let text = format!(
                "there are {COUNT_MAX} secrets already, which is the limit; delete one with 'crm resource secret \
                 RESOURCE delete PARAMETER'"
            );
            return out.refuse(client, Refusal::Invalid, text);
        }
        let secret = Secret {
            resource: update.resource,
            parameter: update.parameter,
            // Later than the one it replaces, even if the clocks disagree.
            stamp_ms: cx.now.wall_ms.max(known.map_or(0, |k| k.stamp_ms + 1)),
            value: update.value.map(Hidden),
        };
        if let Err(why) = secret.check() {
            return out.refuse(client, Refusal::Invalid, why);
        }
        if let Err(why) = cx.check_own_disk().and_then(|()| cx.check_accepts_changes()) {
            return out.refuse(client, Refusal::NotNow, why);
        }
        let request = out.next_request();
        let (message, until) = (message(secret, request), cx.now.mono + COMMIT_TIMEOUT);
        out.send(Body::Secret(message.clone()));
        self.clients.insert(request, Client { id: client, message, until, receipts: None });
    }

    /// A change has been delivered.
    pub fn on_change(
        &mut self,
        cx: &Context,
        from: NodeId,
        change: &SecretMessage,
        out: &mut Outbox,
    ) {
        if let Some(client) = self.clients.get_mut(&change.request).filter(|_| from == cx.local()) {
            client.receipts = Some(Receipts::new(cx.ring()));
        }
        self.vault.take(&from_message(change));
        let key = (change.resource.clone(), change.parameter.clone());
        let Some(newest) = self.vault.0.get(&key) else { return };
        // Also for a repeated message, whose sender waits for a new receipt.
        out.push(Effect::KeepSecret(newest.clone()));
        match cx.cib.disk_error() {
            // As with a commit, a failed disk of another member must not block the change.
            Some(_) if from != cx.local() => receipts::confirm(cx, from, change.request, out),
            _ => self.unconfirmed.entry(key).or_default().push((
                newest.stamp_ms,
                from,
                change.request,
            )),
        }
    }

    /// A write has ended. A member whose write has failed confirms from memory, and reports a problem.
    pub fn on_stored(
        &mut self,
        cx: &Context,
        secret: &Secret,
        error: Option<&str>,
        out: &mut Outbox,
    ) {
        let waiting = self
            .unconfirmed
            .entry((secret.resource.clone(), secret.parameter.clone()))
            .or_default();
        for (_, from, request) in waiting.extract_if(.., |(stamp, ..)| *stamp <= secret.stamp_ms) {
            match error
                .filter(|_| from == cx.local())
                .and_then(|error| Some((error, self.clients.remove(&request)?)))
            {
                Some((error, client)) => {
                    let text = format!(
                        "the secret is in use, but this node cannot store it: {error}. Repeat the command on another node"
                    );
                    out.refuse(client.id, Refusal::Unknown, text);
                }
                None => receipts::confirm(cx, from, request, out),
            }
        }
        self.unconfirmed.retain(|_, waiting| !waiting.is_empty());
    }

    pub fn on_receipt(&mut self, cx: &Context, from: NodeId, receipt: &Receipt) {
        if let Some(Client { receipts: Some(receipts), .. }) =
            self.clients.get_mut(&receipt.request)
        {
            receipts.add(cx, from, receipt);
        }
    }

    pub fn wake_at(&self) -> Option<Duration> {
        self.clients.values().map(|client| client.until).min()
    }

    /// Answers the clients whose changes are safe, and repeats changes that a new view has left unconfirmed.
    pub fn answer_clients(&mut self, cx: &Context, out: &mut Outbox) {
        self.clients.retain(|_, client| {
            if client.receipts.take_if(|receipts| receipts.ring() != cx.ring()).is_some() {
                out.send(Body::Secret(client.message.clone()));
            }
            match () {
                () if client.receipts.as_ref().is_some_and(|it| it.are_sufficient(cx)) => out.reply(client.id, Reply::Done),
                () if cx.now.mono < client.until => return true,
                () => out.refuse(client.id, Refusal::Unknown, "too few disks have confirmed the secret; check 'crm status', and repeat the command"),
            }
            false
        });
    }

    /// Copies the secrets of renamed resources. The old ones stay, because a stop may still need them.
    pub fn follow_renames(&mut self, renames: &Renames, time_ms: u64, out: &mut Outbox) {
        let mut copies = Vec::new();
        for secret in self.vault.existing().filter(|secret| renames.contains(&secret.resource)) {
            let resource = renames.new_id(&secret.resource).to_string();
            let replaced = self.vault.0.get(&(resource.clone(), secret.parameter.clone()));
            let stamp_ms = time_ms.max(replaced.map_or(0, |known| known.stamp_ms + 1));
            copies.push(message(Secret { resource, stamp_ms, ..secret.clone() }, 0));
        }
        self.merge(&copies, out);
    }

    /// Deletes the secrets of resources.
    pub fn forget(&mut self, resources: &[String], out: &mut Outbox) {
        if resources.is_empty() {
            return;
        }
        let own = self.vault.existing().filter(|secret| resources.contains(&secret.resource));
        let deletions = Vec::from_iter(own.map(|secret| {
            message(Secret { value: None, stamp_ms: secret.stamp_ms + 1, ..secret.clone() }, 0)
        }));
        self.merge(&deletions, out);
    }

    /// Adopts and stores those of the secrets that are newer than this node's.
    pub fn merge<'a>(
        &mut self,
        secrets: impl IntoIterator<Item = &'a SecretMessage>,
        out: &mut Outbox,
    ) {
        for secret in secrets.into_iter().map(from_message) {
            if self.vault.take(&secret) {
                out.push(Effect::KeepSecret(secret));
            }
        }
    }
}

/// Secrets and deletions, by resource and parameter.
#[derive(Clone, Debug, Default)]
struct Vault(BTreeMap<(String, String), Secret>);

impl Vault {
    fn existing(&self) -> impl Iterator<Item = &Secret> {
        self.0.values().filter(|secret| secret.value.is_some())
    }

    /// Adopts a secret if it is valid and newer than the known one. Returns whether it did.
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
