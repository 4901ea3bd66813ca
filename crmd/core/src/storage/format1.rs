//! The log of version 0.1 before eras (`cib.log`): read once, and replaced by a snapshot.

use crm_core::cib::Version;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::files::Files;
use super::log::End;
use crate::controller::replica::{Chain, LogEntry, Note, Replica};
use crate::replication::Mark;

/// The file's name.
pub(super) const FILE: &str = "cib.log";
/// Before the content: its length (4 bytes, little endian) and SHA-256.
const HEAD: usize = 4 + 32;
const MAX_RECORD: usize = 64 << 20;

#[derive(Deserialize)]
struct Record {
    version: (u64, u64),
    chain: String,
    time_ms: u64,
    author: String,
    command: String,
    patch: String,
}

/// Adds what the log has to the snapshot's replica.
///
/// # Errors
/// In words: something that was on disk is not there any more.
pub(super) fn replay(files: &(impl Files + ?Sized), replica: &mut Replica) -> Result<(), String> {
    let bytes = files.read(FILE).map_err(|e| format!("{FILE} cannot be read: {e}"))?;
    let (entries, end) = read(&bytes);
    let snapshot = replica.version().configuration();
    // It is emptied after a snapshot, so one that begins before has nothing newer.
    if entries.first().is_some_and(|first| first.version <= snapshot) {
        return Ok(());
    }
    for entry in &entries {
        replica.replay(entry).map_err(|e| format!("{FILE}, commit {}: {e}", entry.version))?;
    }
    match end {
        End::Damaged => Err(format!("{FILE} is damaged after commit {}", replica.version())),
        End::Whole | End::Torn => Ok(()),
    }
}

fn read(bytes: &[u8]) -> (Vec<LogEntry>, End) {
    let mut entries = Vec::new();
    let mut at = 0;
    while let Some((entry, next)) = record_at(bytes, at) {
        entries.push(entry);
        at = next;
    }
    let rest = &bytes[at..];
    let length = rest.get(..4).and_then(|l| Some(u32::from_le_bytes(l.try_into().ok()?)));
    let end = match length {
        _ if rest.is_empty() => End::Whole,
        Some(l) if rest.len() as u64 >= HEAD as u64 + u64::from(l) && l > 0 => End::Damaged,
        _ => End::Torn,
    };
    (entries, end)
}

fn record_at(bytes: &[u8], at: usize) -> Option<(LogEntry, usize)> {
    let head = bytes.get(at..at + HEAD)?;
    let length = u32::from_le_bytes(head[..4].try_into().ok()?);
    let length = usize::try_from(length).ok().filter(|l| *l <= MAX_RECORD)?;
    let content = bytes.get(at + HEAD..at + HEAD + length)?;
    if Sha256::digest(content)[..] != head[4..] {
        return None;
    }
    let record: Record = serde_json::from_slice(content).ok()?;
    let version =
        Version { admin_epoch: record.version.0, epoch: record.version.1, num_updates: 0 };
    let entry = LogEntry {
        version,
        chain: Chain::parse(&record.chain)?,
        patch: record.patch,
        note: Note {
            author: record.author,
            command: record.command,
            time_ms: record.time_ms,
            ..Note::default()
        },
        mark: Mark::default(),
    };
    Some((entry, at + HEAD + length))
}
