//! The hash chain over all commits, by which replicas detect that their histories differ.
//!
//! Two replicas can reach the same version by different commits. A [`Link`] therefore identifies a commit by its
//! version and its [`Chain`] digest. The [commit rule](crate::replication) calls the same pair a [`Head`].

use crm_core::cib::Version;
use sha2::{Digest, Sha256};

use crate::replication::{Head, Index};

/// The SHA-256 digest of a commit and all commits before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Chain(pub [u8; 32]);

impl Chain {
    /// The digest after a further commit, which leads to `version` by `patch`.
    #[must_use]
    pub fn after(&self, version: Version, patch: &str) -> Chain {
        let mut hash = Sha256::new();
        hash.update(self.0);
        hash.update(version.admin_epoch.to_le_bytes());
        hash.update(version.epoch.to_le_bytes());
        hash.update(patch.as_bytes());
        Chain(hash.finalize().into())
    }

    /// Reads the 64 hexadecimal digits that [`Display`](std::fmt::Display) writes.
    pub fn parse(text: &str) -> Option<Chain> {
        if text.len() != 64 || !text.is_ascii() {
            return None;
        }

        let mut digest = [0; 32];
        for (index, byte) in digest.iter_mut().enumerate() {
            let digits = &text[index * 2..index * 2 + 2];
            *byte = u8::from_str_radix(digits, 16).ok()?;
        }
        Some(Chain(digest))
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Chain> {
        bytes.try_into().ok().map(Chain)
    }
}

impl std::fmt::Display for Chain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (halves, _) = self.0.as_chunks();
        for half in halves {
            write!(f, "{:032x}", u128::from_be_bytes(*half))?;
        }
        Ok(())
    }
}

/// Abbreviates the digest to its first four bytes.
impl std::fmt::Debug for Chain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for byte in &self.0[..4] {
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

/// Identifies a commit: the version of the configuration after it, and the chain digest up to it.
pub type Link = (Version, Chain);

/// The entry of the replicated log that a link stands for.
pub fn head((version, chain): Link) -> Head {
    Head { index: Index(version.admin_epoch, version.epoch), digest: chain.0 }
}

/// The version of the configuration that ends with this entry.
pub fn version_at(Index(admin_epoch, epoch): Index) -> Version {
    Version { admin_epoch, epoch, num_updates: 0 }
}
