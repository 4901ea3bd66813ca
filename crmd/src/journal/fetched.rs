//! The events that were fetched from other members. They are kept apart from this node's own, in a directory of
//! their own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crm_api::proto::{Event, EventQuery};

use super::{MAX_ANSWER, events};

/// How many full files are kept.
const KEPT: usize = 1;

pub(super) fn directory(history: &Path) -> PathBuf {
    history.join("fetched")
}

/// All of them, in the order of each recorder.
pub(super) fn read(history: &Path) -> Vec<Event> {
    events::read(&directory(history), &EventQuery::default(), MAX_ANSWER)
}

/// Appends the events of `recorder` that follow those in `stored`, and waits for the disk.
pub(super) fn append(
    history: &Path,
    recorder: &str,
    stored: &[Event],
    mut new: Vec<Event>,
) -> std::io::Result<()> {
    let stored: BTreeSet<(u64, u64)> = stored.iter().map(|event| (event.seq, event.id)).collect();
    let repeated = new.iter().rposition(|event| stored.contains(&(event.seq, event.id)));
    new.drain(..repeated.map_or(0, |at| at + 1));
    if new.is_empty() {
        return Ok(());
    }
    let directory = directory(history);
    std::fs::create_dir_all(&directory)?;
    let mut log = events::Log::keeping(&directory, KEPT)?;
    for event in new {
        log.append(&Event { recorder: recorder.into(), ..event })?;
    }
    log.write()?;
    log.sync()
}
