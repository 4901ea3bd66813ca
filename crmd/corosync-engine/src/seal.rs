//! Encryption and authentication of frames with the cluster key.
//!
//! A sealed frame is a version byte, a 16-byte ID, and the AES-256-GCM ciphertext. The ID is an HMAC of the sender and
//! the plaintext, and the frame's key is derived from it. No key is therefore used for two different frames, even by a
//! virtual machine that is restored from a snapshot.

use bytes::Bytes;
use crm_messaging::config::{AuthKey, Keyring};
use prost::Message as _;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hmac::{self, HMAC_SHA256};

use crate::Process;
use crate::wire::Frame;

const VERSION: u8 = 1;
const ID: usize = 16;

struct Key {
    for_ids: hmac::Key,
    for_keys: hmac::Key,
}

impl Key {
    fn new(key: &AuthKey, cluster: &str) -> Key {
        let master = hmac::Key::new(HMAC_SHA256, key.bytes());
        let derive = |purpose: &str| {
            let label = format!("crm cpg {VERSION} {purpose} {cluster}");
            hmac::Key::new(HMAC_SHA256, hmac::sign(&master, label.as_bytes()).as_ref())
        };
        Key { for_ids: derive("id"), for_keys: derive("key") }
    }

    fn cipher(&self, id: &[u8]) -> Option<LessSafeKey> {
        UnboundKey::new(&AES_256_GCM, hmac::sign(&self.for_keys, id).as_ref())
            .ok()
            .map(LessSafeKey::new)
    }
}

/// Each key seals one frame.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

/// The keys of this node.
pub struct Seal {
    cluster: String,
    current: Key,
    others: Vec<Key>,
}

impl Seal {
    pub fn new(keys: &Keyring, cluster: &str) -> Seal {
        Seal {
            cluster: cluster.to_owned(),
            current: Key::new(&keys.current, cluster),
            others: keys.others.iter().map(|key| Key::new(key, cluster)).collect(),
        }
    }

    pub fn set_keys(&mut self, keys: &Keyring) {
        *self = Seal::new(keys, &self.cluster);
    }

    /// Fails only for a frame far larger than any that the adapter makes.
    pub fn seal(&self, from: Process, frame: &Frame) -> Option<Bytes> {
        let (sender, mut body) = (from.packed().to_be_bytes(), frame.encode_to_vec());
        let mut id = hmac::Context::with_key(&self.current.for_ids);
        id.update(&sender);
        id.update(&body);
        let id = id.sign();
        let id = id.as_ref().get(..ID)?;
        self.current
            .cipher(id)?
            .seal_in_place_append_tag(nonce(), Aad::from(sender), &mut body)
            .ok()?;
        Some([&[VERSION], id, &body].concat().into())
    }

    /// The frame and a hash that identifies it, if `from` has sealed it with one of the keys.
    pub fn open(&self, from: Process, sealed: &[u8]) -> Option<(Frame, u64)> {
        let (id, ciphertext) = sealed.strip_prefix(&[VERSION])?.split_first_chunk::<ID>()?;
        let plain = std::iter::once(&self.current).chain(&self.others).find_map(|key| {
            let (mut body, sender) = (ciphertext.to_vec(), Aad::from(from.packed().to_be_bytes()));
            let length = key.cipher(id)?.open_in_place(nonce(), sender, &mut body).ok()?.len();
            body.truncate(length);
            Some(Bytes::from(body))
        })?;
        Some((Frame::decode(plain).ok()?, u64::from_be_bytes(*id.first_chunk()?)))
    }
}
