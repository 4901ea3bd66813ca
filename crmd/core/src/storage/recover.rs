//! From what is on disk to the replica that a daemon starts with.

use std::collections::VecDeque;
use std::path::PathBuf;

use crate::controller::replica::{Chain, Replica, empty_cib};
use crate::replication::Mark;

use super::files::Files;
use super::log::{Digest, End, Record};
use super::{away, format1, log, revisions, snapshot};

/// Made by an operator: what is left after damage is all there is.
const ACCEPT: &str = "accept";
/// Where damaged files are kept.
const ASIDE: &str = "damaged";
/// What a log continues if there was no snapshot before it.
pub(super) const NOTHING: Digest = [0; 32];

/// The configuration on disk cannot be used as it is. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The system refuses.
    #[error("cannot use the state directory {path}: {source}")]
    Io {
        /// The directory.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// Something that was on disk is missing.
    #[error("the configuration in {path} is damaged: {reason}")]
    Damaged {
        /// The directory.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
}

/// What was found. Nothing has been changed yet.
struct Survey {
    replica: Replica,
    remarks: Vec<String>,
    /// Something that was on disk is missing from `replica`.
    damage: Option<String>,
    /// A release with store format 1 was the last to use the directory.
    old: bool,
    /// Length of the log that `replica` contains and that can be continued.
    log: u64,
}

/// Reads the configuration that a daemon starts with. A damaged one is set aside, and the daemon starts with what
/// is left: its mark says that something may be missing, so the node takes the configuration of others.
///
/// # Errors
/// The disk cannot be read or written.
pub fn open(files: &(impl Files + ?Sized)) -> Result<(Replica, Vec<String>), RecoverError> {
    let io = |source| RecoverError::Io { path: files.place(), source };
    let (mut replica, mut remarks) = match recover(files) {
        Err(RecoverError::Damaged { .. }) => salvage(files).map_err(io)?,
        other => other?,
    };
    if files.has(ACCEPT) {
        if !replica.mark().whole {
            replica.set_mark(Mark { whole: true, ..replica.mark() });
            replace(files, &replica).map_err(io)?;
            remarks.push(format!(
                "the damaged configuration is accepted as {}, because the file {ACCEPT} exists",
                replica.version()
            ));
        }
        files.remove(ACCEPT).map_err(io)?;
    }
    match away::read(files) {
        Ok(states) => replica.restore_status(states),
        Err(error) => remarks.push(format!(
            "{} cannot be used ({error}): if a daemon restarts just now, what runs on its node is not known here",
            files.place().join(away::FILE).display()
        )),
    }
    Ok((replica, remarks))
}

/// Reads the configuration from a directory, which is made if missing, and repairs what an interrupted write has
/// left. Also returns remarks for the log.
///
/// # Errors
/// See [`RecoverError`].
pub fn recover(files: &(impl Files + ?Sized)) -> Result<(Replica, Vec<String>), RecoverError> {
    let io = |source| RecoverError::Io { path: files.place(), source };
    files.prepare().map_err(io)?;
    let Survey { replica, remarks, damage, old, log } = survey(files).map_err(io)?;
    if let Some(reason) = damage {
        return Err(RecoverError::Damaged { path: files.place(), reason });
    }
    if old {
        replace(files, &replica).map_err(io)?;
    } else if files.read(log::FILE).is_ok_and(|bytes| bytes.len() as u64 > log) {
        log::cut(files, log).map_err(io)?;
    }
    if files.has(format1::FILE) {
        files.remove(format1::FILE).and_then(|()| files.sync()).map_err(io)?;
    }
    Ok((replica, remarks))
}

/// Folds the log into the snapshot. Nothing else may write to the directory meanwhile.
///
/// # Errors
/// See [`RecoverError`]. Snapshot and log still hold every commit then.
pub fn checkpoint(files: &(impl Files + ?Sized)) -> Result<(), RecoverError> {
    let io = |source| RecoverError::Io { path: files.place(), source };
    if log::read(files).map_err(io)?.records.is_empty() {
        return Ok(());
    }
    let (replica, _) = recover(files)?;
    replace(files, &replica).map_err(io)
}

/// Makes a snapshot the only thing that counts.
fn replace(files: &(impl Files + ?Sized), replica: &Replica) -> std::io::Result<()> {
    snapshot::write(files, replica)?;
    log::cut(files, 0)
}

/// Sets damaged files aside and keeps what could be read of them.
fn salvage(files: &(impl Files + ?Sized)) -> std::io::Result<(Replica, Vec<String>)> {
    let Survey { mut replica, mut remarks, damage, .. } = survey(files)?;
    files.set_aside(ASIDE, &[ACCEPT, away::FILE])?;
    replica.set_mark(Mark { whole: false, alone: false, ..replica.mark() });
    replace(files, &replica)?;
    remarks.push(format!(
        "the configuration on this disk is damaged ({}). The files are in {}; the node continues with {} and \
         fetches the configuration from other nodes",
        damage.unwrap_or_default(),
        files.place().join(ASIDE).display(),
        replica.version()
    ));
    Ok((replica, remarks))
}

fn survey(files: &(impl Files + ?Sized)) -> std::io::Result<Survey> {
    let mut remarks = Vec::new();
    let mut wrong = None;
    let mut found = None;
    let mut older = vec![NOTHING];
    for name in snapshot::names(files) {
        let file = files.place().join(&name);
        match snapshot::read(files, &name) {
            Ok(snapshot) if found.is_none() => found = Some(snapshot),
            Ok(snapshot) => older.push(snapshot.digest),
            Err(error) if found.is_none() => {
                remarks.push(format!("{} cannot be used: {error}", file.display()));
                wrong.get_or_insert(format!("{}: {error}", file.display()));
            }
            Err(_) => {}
        }
    }
    let (mut replica, digest, old) = match found {
        Some(s) => (s.replica, s.digest, s.old),
        None => {
            let empty = Replica::from_disk(empty_cib(), Chain::default(), VecDeque::new());
            (empty, NOTHING, false)
        }
    };
    let mut damage = if digest == NOTHING { wrong.clone() } else { None };
    match revisions::read(files, replica.chain()) {
        Ok(revisions) => replica.restore_revisions(revisions),
        Err(remark) => remarks.push(remark),
    }
    let content = log::read(files)?;
    // This release removes the log of format 1 at every start, so an older one has run since.
    if old || (files.has(format1::FILE) && damage.is_none()) {
        let mut converted = replica.clone();
        let outcome = format1::replay(files, &mut converted);
        let has_written = old || outcome.is_err() || converted.chain() != replica.chain();
        if has_written || content.records.is_empty() {
            let whole = converted.mark().whole && (old || wrong.is_none());
            // That release keeps no eras: the mark says nothing about what happened under it.
            converted.set_mark(Mark { whole, ..Mark::default() });
            let version = converted.version();
            remarks.push(format!(
                "configuration {version} is converted from an older release's format"
            ));
            let (replica, damage) = (converted, outcome.err());
            return Ok(Survey { replica, remarks, damage, old: true, log: 0 });
        }
    }
    let continues = content.base.is_none_or(|base| base == digest);
    if continues {
        for record in &content.records {
            match record {
                Record::Mark(mark) => replica.set_mark(**mark),
                Record::Commit(entry) => {
                    if let Err(error) = replica.replay(entry) {
                        let text = format!("commit {} of the log: {error}", entry.version);
                        damage.get_or_insert(text);
                        break;
                    }
                }
            }
        }
        match content.end {
            End::Whole => {}
            End::Torn => {
                remarks
                    .push("the log ended in a half-written commit, which is removed".to_string());
            }
            End::Damaged => {
                let text = format!("{} is damaged at byte {}", log::FILE, content.good);
                damage.get_or_insert(text);
            }
        }
    } else if !content.base.is_some_and(|base| older.contains(&base)) && wrong.is_none() {
        damage.get_or_insert(format!("{} continues a snapshot that is missing", log::FILE));
    }
    if wrong.is_some() && !(continues && content.base.is_some()) {
        // What the newest snapshot had beyond this one is not known.
        replica.set_mark(Mark { whole: false, alone: false, ..replica.mark() });
    }
    let log = if continues { content.good } else { 0 };
    Ok(Survey { replica, remarks, damage, old: false, log })
}
