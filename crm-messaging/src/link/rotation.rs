//! Replacing the cluster key while the cluster runs: the requests that a client sends to all daemons.
//!
//! 1. [`Step::Offer`]: each daemon returns a fresh X25519 public key.
//! 2. [`Step::Stage`]: each daemon receives the new key, encrypted to that public key, and accepts packets under
//!    both keys. Someone who has the old key and records the network therefore does not learn the new one.
//! 3. [`Step::Switch`]: each daemon sends with the new key.
//! 4. [`Step::Retire`]: each daemon stops accepting the old key.
//!
//! If the key files have been replaced by other means, [`Step::Load`] takes the place of the first two.
//! A step begins only when every node has completed the one before, so any two nodes always share a key.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::agreement::{EphemeralPrivateKey, UnparsedPublicKey, X25519, agree_ephemeral};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::SystemRandom;

use crate::config::AuthKey;

/// What a daemon is asked to do. Every step is answered with a [`Status`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Step {
    /// Change nothing.
    Status = 0,
    /// Create a key pair for receiving the new key.
    Offer = 1,
    /// Store the new key and accept it.
    Stage = 2,
    /// Send with the new key.
    Switch = 3,
    /// Accept only the new key.
    Retire = 4,
    /// Accept the key that the key file holds now.
    Load = 5,
}

/// One step of a rotation.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Request {
    /// The step.
    #[prost(enumeration = "Step", tag = "1")]
    pub step: i32,
    /// [`AuthKey::id`] of the new key.
    #[prost(bytes = "vec", tag = "2")]
    pub key_id: Vec<u8>,
    /// For [`Step::Stage`]: the new key, once for each node.
    #[prost(message, repeated, tag = "3")]
    pub envelopes: Vec<Envelope>,
}

/// The keys of one daemon.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Status {
    /// [`AuthKey::id`] of the key that it sends with.
    #[prost(bytes = "vec", tag = "1")]
    pub key_id: Vec<u8>,
    /// It still accepts the key that it used before a switch.
    #[prost(bool, tag = "2")]
    pub accepts_previous: bool,
    /// Why the key file does not hold the key in use; empty if it does.
    #[prost(string, tag = "3")]
    pub file_problem: String,
    /// Its public key, after [`Step::Offer`].
    #[prost(bytes = "vec", tag = "4")]
    pub offer: Vec<u8>,
    /// [`AuthKey::id`] of the key in the key file. It is empty if that cannot be read.
    #[prost(bytes = "vec", tag = "5")]
    pub file_key_id: Vec<u8>,
}

/// A cluster key, encrypted for one [`Recipient`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Envelope {
    #[prost(bytes = "vec", tag = "1")]
    recipient: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    sender: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    sealed: Vec<u8>,
}

impl Request {
    /// The request as the content of a file.
    pub fn to_bytes(&self) -> Vec<u8> {
        prost::Message::encode_to_vec(self)
    }
}

impl Status {
    /// The status in the content of an answer.
    pub fn from_bytes(bytes: &[u8]) -> Option<Status> {
        prost::Message::decode(bytes).ok().filter(|status: &Status| !status.key_id.is_empty())
    }
}

impl Envelope {
    /// Encrypts a key to a public key. `None` if that is invalid, or the system has no random bytes.
    pub fn seal(key: &AuthKey, recipient: &[u8]) -> Option<Envelope> {
        let Recipient { private, public: sender } = Recipient::new()?;
        let mut sealed = key.bytes().to_vec();
        let cipher = cipher(private, recipient, [recipient, &sender])?;
        cipher.seal_in_place_append_tag(only_nonce(), Aad::empty(), &mut sealed).ok()?;
        Some(Envelope { recipient: recipient.to_vec(), sender, sealed })
    }
}

/// A key pair that opens one envelope.
#[derive(Debug)]
pub struct Recipient {
    private: EphemeralPrivateKey,
    public: Vec<u8>,
}

impl Recipient {
    /// A new key pair. `None` if the system has no random bytes.
    pub fn new() -> Option<Recipient> {
        let private = EphemeralPrivateKey::generate(&X25519, &SystemRandom::new()).ok()?;
        let public = private.compute_public_key().ok()?.as_ref().to_vec();
        Some(Recipient { private, public })
    }

    /// The public key.
    pub fn offer(&self) -> &[u8] {
        &self.public
    }

    /// The key in the envelope for this recipient, if there is an authentic one.
    pub fn open(self, envelopes: &[Envelope]) -> Option<AuthKey> {
        let envelope = envelopes.iter().find(|envelope| envelope.recipient == self.public)?;
        let cipher = cipher(self.private, &envelope.sender, [&self.public, &envelope.sender])?;
        let mut sealed = zeroize::Zeroizing::new(envelope.sealed.clone());
        AuthKey::new(cipher.open_in_place(only_nonce(), Aad::empty(), &mut sealed).ok()?.to_vec())
    }
}

fn cipher(own: EphemeralPrivateKey, peer: &[u8], both: [&[u8]; 2]) -> Option<LessSafeKey> {
    let derive = |shared: &[u8]| {
        let root = Salt::new(HKDF_SHA256, b"crm key rotation 1").extract(shared);
        let key = root.expand(&both, &AES_256_GCM).ok()?;
        Some(LessSafeKey::new(UnboundKey::from(key)))
    };
    agree_ephemeral(own, &UnparsedPublicKey::new(&X25519, peer), derive).ok()?
}

/// Each cipher encrypts exactly one message.
fn only_nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recipient_opens_an_unchanged_envelope() {
        let key = AuthKey::new(vec![7; 64]).unwrap();
        let [one, other, third] = [(); 3].map(|()| Recipient::new().unwrap());
        let mut envelopes = [&one, &other].map(|to| Envelope::seal(&key, to.offer()).unwrap());
        assert!(!envelopes[0].sealed.windows(32).any(|part| part == [7; 32]));
        envelopes[1].sealed[0] ^= 1;
        assert_eq!(one.open(&envelopes).unwrap().bytes(), key.bytes());
        assert!(other.open(&envelopes).is_none() && third.open(&envelopes).is_none());
        assert!(Envelope::seal(&key, b"short").is_none());
    }
}
