//! What is remembered of past commits, on disk: written with every snapshot, and continued by the log.
//!
//! A digest and the message that members send each other. It is for people who want to look back or go back,
//! so a damaged file is left out, and costs nothing else.

use crm_messaging::proto::peer;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::files::Files;
use crate::controller::replica::Chain;
use crate::revisions::Revisions;

/// The file's name.
const FILE: &str = "revisions";
/// Those of the snapshot in force, while the next one is written. That one may be of another partition's history.
const PREVIOUS: &str = "revisions.old";
const DIGEST: usize = 32;

/// Writes all of them in place of what is there.
pub(super) fn write(files: &(impl Files + ?Sized), revisions: &Revisions) -> std::io::Result<()> {
    let content = peer::Revisions { all: revisions.to_wire() }.encode_to_vec();
    let digest = Sha256::digest(&content);
    files.write("revisions.new", &[&digest[..], &content].concat())?;
    if !files.has(PREVIOUS) {
        files.rename(FILE, PREVIOUS)?;
    }
    files.rename("revisions.new", FILE)
}

/// The snapshot for which they were last written is durable.
pub(super) fn forget_previous(files: &(impl Files + ?Sized)) -> std::io::Result<()> {
    files.remove(PREVIOUS)
}

/// Reads those that lead to the snapshot with this digest; without a file there are none.
///
/// # Errors
/// In words, why they cannot be used.
pub(super) fn read(files: &(impl Files + ?Sized), chain: Chain) -> Result<Revisions, String> {
    let mut revisions = read_file(files, FILE)?;
    revisions.back_to(chain);
    let is_foreign = revisions.iter().next().is_none();
    if is_foreign { read_file(files, PREVIOUS) } else { Ok(revisions) }
}

fn read_file(files: &(impl Files + ?Sized), name: &str) -> Result<Revisions, String> {
    let file = files.place().join(name);
    let bytes = files.read(name).map_err(|e| format!("{} cannot be read: {e}", file.display()))?;
    if bytes.is_empty() {
        return Ok(Revisions::default());
    }
    let damaged =
        || format!("{} is damaged: the history of the configuration is lost", file.display());
    let (digest, content) = bytes.split_at_checked(DIGEST).ok_or_else(damaged)?;
    if Sha256::digest(content)[..] != *digest {
        return Err(damaged());
    }
    let revisions = peer::Revisions::decode(content).map_err(|_| damaged())?;
    Ok(Revisions::from_wire(revisions.all))
}
