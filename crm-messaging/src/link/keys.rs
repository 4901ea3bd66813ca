//! The keys of a session, and decryption with them.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, UnboundKey};
use ring::hkdf::{self, HKDF_SHA256};

use super::header::{Header, Reject, SessionId};
use crate::config::{AuthKey, Keyring};
use crate::group::NodeId;

/// Decrypts a packet in place with whichever key authenticates it.
pub(super) fn decrypt<'a>(
    keys: &[LessSafeKey],
    header: &Header,
    head: &[u8],
    content: &'a mut [u8],
) -> Result<&'a [u8], Reject> {
    // A failed attempt overwrites the content. Outside a rotation there is no second attempt, and no copy.
    let sealed = (keys.len() > 1).then(|| content.to_vec());
    for key in keys {
        let opened = key.open_in_place(header.nonce(), Aad::from(head), content);
        if let Ok(length) = opened.map(|body| body.len()) {
            return Ok(&content[..length]);
        }
        if let Some(sealed) = &sealed {
            content.copy_from_slice(sealed);
        }
    }
    Err(Reject::Unauthentic(header.from))
}

pub(super) fn derive_all(
    secrets: &Keyring,
    cluster: &str,
    sender: NodeId,
    session: &SessionId,
) -> Vec<LessSafeKey> {
    secrets.all().filter_map(|secret| derive(secret, cluster, sender, session)).collect()
}

pub(super) fn derive(
    secret: &AuthKey,
    cluster: &str,
    sender: NodeId,
    session: &SessionId,
) -> Option<LessSafeKey> {
    let length = (cluster.len() as u64).to_le_bytes();
    let sender = sender.0.to_le_bytes();
    let info = [b"crm ring 1".as_slice(), &length, cluster.as_bytes(), &sender];
    let root = hkdf::Salt::new(HKDF_SHA256, &session.0).extract(secret.bytes());
    let key = root.expand(&info, &AES_256_GCM).ok()?;
    Some(LessSafeKey::new(UnboundKey::from(key)))
}
