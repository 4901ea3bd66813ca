//! The log file: one record for each commit and for each era that begins.
//!
//! A record is a head of 80 bytes and a content of JSON. The head has `CRM2`, the content's length, the length of
//! the file that was on disk for sure when the record was written, the digest of the record before (of the
//! snapshot, for the first), and the record's own digest. So a log belongs to one snapshot, none of its records can
//! be missing or changed unnoticed, and a write that was cut off can be told from damage.
//!
//! Zeros follow the last record: room that the file system has given already. A record that is written there needs
//! no change of the file system's own, and `fdatasync` waits for the record alone.

use std::collections::BTreeMap;

use crm_core::cib::Version;
use crm_messaging::group::{NodeId, RingId};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::files::{Files, OpenFile};
use crate::controller::replica::{Chain, LogEntry, Note, head};
use crate::replication::{Head, Mark, Parting};

/// The file's name.
pub(super) const FILE: &str = "commits.log";
const MAGIC: &[u8; 4] = b"CRM2";
const HEAD: usize = 4 + 4 + 8 + 32 + 32;
/// A record is no larger than a message of the ring.
const MAX_RECORD: usize = 64 << 20;
/// So many bytes of records are written without waiting for the end of their batch.
const MAX_UNWRITTEN: usize = 64 << 10;
/// A disk writes at least so much in one step. What of a record lies in one sector is never all zeros: it has the
/// record's first bytes, a part of its content (JSON has no zeros), or both.
const SECTOR: usize = 512;
/// The room that is made for more records: as much as there are, within these bounds.
const ROOM: std::ops::RangeInclusive<u64> = 32 << 10..=1 << 20;

/// Of a record or of a snapshot.
pub(super) type Digest = [u8; 32];

/// One record: a commit, or only a new mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record {
    Commit(Box<LogEntry>),
    Mark(Box<Mark>),
}

/// How the file ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum End {
    Whole,
    /// The last write was cut off; it was never reported as done.
    Torn,
    /// Something that was on disk is not there any more.
    Damaged,
}

/// The content of a file.
#[derive(Debug)]
pub(super) struct Content {
    /// What the log continues.
    pub(super) base: Option<Digest>,
    pub(super) records: Vec<Record>,
    /// Digest of the last record.
    pub(super) last: Option<Digest>,
    /// Length up to the end of the last record.
    pub(super) good: u64,
    pub(super) end: End,
}

#[derive(Serialize, Deserialize)]
struct WireMark {
    era: WireRing,
    alone: bool,
    whole: bool,
    acknowledged: WireHead,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    branch: Option<WireHead>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    provisional: Option<WireHead>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    parting: Option<(WireRing, WireHead)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    served_at_ms: Option<u64>,
}

type WireRing = (u64, u32);
type WireHead = (u64, u64, String);

fn ring_to_wire(ring: RingId) -> WireRing {
    (ring.seq, ring.representative.0)
}

fn ring_from_wire((seq, representative): WireRing) -> RingId {
    RingId { seq, representative: NodeId(representative) }
}

fn head_to_wire(head: Head) -> WireHead {
    (head.index.0, head.index.1, Chain(head.digest).to_string())
}

fn head_from_wire((admin_epoch, epoch, digest): WireHead) -> Option<Head> {
    Some(head((version((admin_epoch, epoch)), Chain::parse(&digest)?)))
}

/// A release that lacks a field ignores it, and a record of an older one goes without.
#[derive(Serialize, Deserialize)]
struct WireCommit {
    version: (u64, u64),
    chain: String,
    time_ms: u64,
    author: String,
    command: String,
    patch: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    node: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    reason: String,
    #[serde(default, skip_serializing_if = "is_zero")]
    trial_s: u32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    awaited: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settles: Option<(u64, u64)>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    renames: BTreeMap<String, String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it so")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

#[derive(Serialize, Deserialize)]
struct WireRecord {
    mark: WireMark,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    commit: Option<WireCommit>,
}

fn version((admin_epoch, epoch): (u64, u64)) -> Version {
    Version { admin_epoch, epoch, num_updates: 0 }
}

impl WireRecord {
    fn new(record: &Record) -> WireRecord {
        let (mark, commit) = match record {
            Record::Mark(mark) => (&**mark, None),
            Record::Commit(entry) => {
                let note = entry.note.clone();
                let commit = WireCommit {
                    version: (entry.version.admin_epoch, entry.version.epoch),
                    chain: entry.chain.to_string(),
                    time_ms: note.time_ms,
                    author: note.author,
                    command: note.command,
                    patch: entry.patch.clone(),
                    node: note.node,
                    reason: note.reason,
                    trial_s: note.trial_s,
                    awaited: note.awaited,
                    settles: note.settles.map(|v| (v.admin_epoch, v.epoch)),
                    renames: note.renames,
                };
                (&entry.mark, Some(commit))
            }
        };
        let parting = |Parting { ring, head }| (ring_to_wire(ring), head_to_wire(head));
        WireRecord {
            mark: WireMark {
                era: ring_to_wire(mark.era),
                alone: mark.alone,
                whole: mark.whole,
                acknowledged: head_to_wire(mark.acknowledged),
                branch: mark.branch.map(head_to_wire),
                provisional: mark.provisional.map(head_to_wire),
                parting: mark.parting.map(parting),
                served_at_ms: Some(mark.served_at_ms).filter(|time| *time > 0),
            },
            commit,
        }
    }

    fn read(self) -> Option<Record> {
        let WireMark {
            era,
            alone,
            whole,
            acknowledged,
            branch,
            provisional,
            parting,
            served_at_ms,
        } = self.mark;
        let read_parting = |(ring, head)| {
            Some(Parting { ring: ring_from_wire(ring), head: head_from_wire(head)? })
        };
        let mark = Mark {
            era: ring_from_wire(era),
            alone,
            whole,
            acknowledged: head_from_wire(acknowledged)?,
            branch: branch.and_then(head_from_wire),
            provisional: provisional.and_then(head_from_wire),
            parting: parting.and_then(read_parting),
            served_at_ms: served_at_ms.unwrap_or(0),
        };
        let Some(commit) = self.commit else { return Some(Record::Mark(Box::new(mark))) };
        Some(Record::Commit(Box::new(LogEntry {
            version: version(commit.version),
            chain: Chain::parse(&commit.chain)?,
            patch: commit.patch,
            note: Note {
                author: commit.author,
                node: commit.node,
                command: commit.command,
                reason: commit.reason,
                time_ms: commit.time_ms,
                trial_s: commit.trial_s,
                awaited: commit.awaited,
                settles: commit.settles.map(version),
                renames: commit.renames,
            },
            mark,
        })))
    }
}

/// The open log.
pub(super) struct Log {
    file: Box<dyn OpenFile>,
    records: usize,
    /// Records that wait for the end of their batch.
    unwritten: Vec<u8>,
    /// Length of what is known to be good; a failed write is cut back to it.
    good: u64,
    /// Length of the file, with the zeros that records will take the place of.
    room: u64,
    /// Length of what is on disk for sure.
    synced: u64,
    /// Digest of the last record, or of the snapshot.
    last: Digest,
}

impl Log {
    /// Opens the log to continue what [`read`] has found.
    pub(super) fn open(
        files: &(impl Files + ?Sized),
        content: &Content,
        base: Digest,
    ) -> std::io::Result<Log> {
        Ok(Log {
            file: files.open(FILE)?,
            records: content.records.len(),
            unwritten: Vec::new(),
            good: content.good,
            room: content.good,
            synced: content.good,
            last: content.last.unwrap_or(base),
        })
    }

    pub(super) fn records(&self) -> usize {
        self.records
    }

    pub(super) fn bytes(&self) -> u64 {
        self.good
    }

    /// Adds a record; it is on disk after [`Log::sync`]. After an error of either, only [`Log::restart`] makes the
    /// log whole again.
    pub(super) fn append(&mut self, record: &Record) -> std::io::Result<()> {
        let content = serde_json::to_vec(&WireRecord::new(record))?;
        let length = u32::try_from(content.len()).map_err(std::io::Error::other)?;
        let (begin, bytes) = (self.unwritten.len(), &mut self.unwritten);
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(&self.synced.to_le_bytes());
        bytes.extend_from_slice(&self.last);
        self.last = digest(&bytes[begin..], &content);
        bytes.extend_from_slice(&self.last);
        bytes.extend_from_slice(&content);
        self.records += 1;
        if bytes.len() >= MAX_UNWRITTEN { self.write() } else { Ok(()) }
    }

    /// Hands the records that have been added to the file, in one call.
    fn write(&mut self) -> std::io::Result<()> {
        let bytes = std::mem::take(&mut self.unwritten);
        if bytes.is_empty() {
            return Ok(());
        }
        let end = self.good + bytes.len() as u64;
        if end > self.room {
            self.make_room(end);
        }
        if let Err(error) = self.file.write_at(self.good, &bytes) {
            // Best effort: recovery cuts a torn tail off as well.
            let _ = self.file.cut(self.good);
            self.room = self.good;
            return Err(error);
        }
        self.good = end;
        Ok(())
    }

    /// Writes zeros for the records after the one that ends at `end`. Where that fails the log does without.
    fn make_room(&mut self, end: u64) {
        let more = end.clamp(*ROOM.start(), *ROOM.end());
        let zeros = vec![0; usize::try_from(more).unwrap_or_default()];
        self.room = match self.file.write_at(end, &zeros) {
            Ok(()) => end + more,
            Err(_) => end,
        };
    }

    pub(super) fn sync(&mut self) -> std::io::Result<()> {
        self.write()?;
        self.file.sync()?;
        self.synced = self.good;
        Ok(())
    }

    /// Forgets all records: this snapshot has them.
    pub(super) fn restart(&mut self, snapshot: Digest) -> std::io::Result<()> {
        self.unwritten.clear();
        self.file.cut(0)?;
        (self.good, self.room, self.synced, self.records, self.last) = (0, 0, 0, 0, snapshot);
        self.file.sync()
    }
}

fn digest(head: &[u8], content: &[u8]) -> Digest {
    Sha256::new().chain_update(head).chain_update(content).finalize().into()
}

/// A record where it stands in the file.
struct Found {
    record: Record,
    before: Digest,
    own: Digest,
    synced: u64,
    end: usize,
}

fn record_at(bytes: &[u8], at: usize) -> Option<Found> {
    let head = bytes.get(at..at + HEAD)?;
    let length = u32::from_le_bytes(head[4..8].try_into().ok()?);
    let length = usize::try_from(length).ok().filter(|l| *l <= MAX_RECORD)?;
    let end = at + HEAD + length;
    let content = bytes.get(at + HEAD..end)?;
    let own: Digest = head[48..].try_into().ok()?;
    if head[..4] != MAGIC[..] || digest(&head[..48], content) != own {
        return None;
    }
    let record = serde_json::from_slice::<WireRecord>(content).ok()?.read()?;
    Some(Found {
        record,
        before: head[16..48].try_into().ok()?,
        own,
        synced: u64::from_le_bytes(head[8..16].try_into().ok()?),
        end,
    })
}

/// Reads the log as far as it is whole.
pub(super) fn read(files: &(impl Files + ?Sized)) -> std::io::Result<Content> {
    let bytes = files.read(FILE)?;
    let mut content =
        Content { base: None, records: Vec::new(), last: None, good: 0, end: End::Whole };
    let mut at = 0;
    while let Some(found) = record_at(&bytes, at) {
        if content.last.is_some_and(|last| last != found.before) {
            break;
        }
        content.base.get_or_insert(found.before);
        content.last = Some(found.own);
        content.records.push(found.record);
        at = found.end;
    }
    content.good = at as u64;
    content.end = end(&bytes, at);
    Ok(content)
}

/// What it means that no record continues the log at `at`.
fn end(bytes: &[u8], at: usize) -> End {
    let rest = &bytes[at..];
    if rest.iter().all(|byte| *byte == 0) {
        return End::Whole;
    }
    // Something later was written when this was on disk already.
    let starts = rest.windows(MAGIC.len()).enumerate().filter(|(_, w)| *w == MAGIC);
    let later = starts.filter_map(|(i, _)| record_at(bytes, at + i));
    if later.into_iter().any(|found| found.synced > at as u64) {
        return End::Damaged;
    }
    let length = rest.get(4..8).and_then(|l| Some(u32::from_le_bytes(l.try_into().ok()?)));
    let length = length.and_then(|l| HEAD.checked_add(usize::try_from(l).ok()?));
    let Some(record) = length.and_then(|length| rest.get(..length)) else { return End::Torn };
    // What was never written reads as zeros.
    let (first, others) = record.split_at(record.len().min(SECTOR - at % SECTOR));
    let mut sectors = std::iter::once(first).chain(others.chunks(SECTOR));
    let unwritten = record.ends_with(&[0]) || sectors.any(|s| s.iter().all(|byte| *byte == 0));
    if unwritten { End::Torn } else { End::Damaged }
}

/// Cuts the file to `length`.
pub(super) fn cut(files: &(impl Files + ?Sized), length: u64) -> std::io::Result<()> {
    let mut file = files.open(FILE)?;
    file.cut(length)?;
    file.sync()
}
