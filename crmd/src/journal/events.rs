//! Events as lines of JSON, in a file that is set aside when it is large.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use crm_api::proto::{Event, EventQuery};

/// The file that is written.
const FILE: &str = "events.jsonl";
/// It is set aside at this size.
const MAX_BYTES: u64 = 4 << 20;
/// How many are set aside; `events-1.jsonl` is the newest of them.
const KEPT: usize = 4;
/// Bytes that wait for more lines at most.
const MAX_LINES: usize = 64 << 10;
/// A line that is longer was not written by us.
const MAX_LINE: usize = 256 << 10;

/// The open file.
pub(super) struct Log {
    directory: PathBuf,
    file: File,
    /// With what is still to be written.
    bytes: u64,
    lines: Vec<u8>,
    /// How many full files are kept.
    kept: usize,
    /// The directory has been synchronized since the file was opened.
    is_linked: bool,
}

impl Log {
    /// Opens that of this node's own events.
    pub(super) fn open(directory: &Path) -> std::io::Result<Log> {
        Log::keeping(directory, KEPT)
    }

    /// Opens one, and ends a line that a crash or a full disk has cut off.
    pub(super) fn keeping(directory: &Path, kept: usize) -> std::io::Result<Log> {
        let path = directory.join(FILE);
        let mut file = OpenOptions::new().create(true).read(true).append(true).open(path)?;
        let mut bytes = file.seek(SeekFrom::End(0))?;
        if bytes > 0 {
            let mut last = [0];
            file.seek(SeekFrom::Start(bytes - 1))?;
            file.read_exact(&mut last)?;
            if last != [b'\n'] {
                file.write_all(b"\n")?;
                bytes += 1;
            }
        }
        Ok(Log {
            directory: directory.to_path_buf(),
            file,
            bytes,
            lines: Vec::new(),
            kept,
            is_linked: false,
        })
    }

    /// Adds a line, which is in the file after [`Log::write`].
    pub(super) fn append(&mut self, event: &Event) -> std::io::Result<()> {
        if self.bytes >= MAX_BYTES {
            self.write()?;
            self.file.sync_data()?;
            set_aside(&self.directory, self.kept)?;
            *self = Log::keeping(&self.directory, self.kept)?;
        }
        let before = self.lines.len();
        serde_json::to_writer(&mut self.lines, event)?;
        self.lines.push(b'\n');
        self.bytes += (self.lines.len() - before) as u64;
        if self.lines.len() >= MAX_LINES { self.write() } else { Ok(()) }
    }

    pub(super) fn write(&mut self) -> std::io::Result<()> {
        let lines = std::mem::take(&mut self.lines);
        self.file.write_all(&lines)
    }

    /// Waits until what was written is on the disk.
    pub(super) fn sync(&mut self) -> std::io::Result<()> {
        self.file.sync_data()?;
        if !std::mem::replace(&mut self.is_linked, true) {
            File::open(&self.directory)?.sync_all()?;
        }
        Ok(())
    }
}

fn old(directory: &Path, n: usize) -> PathBuf {
    directory.join(format!("events-{n}.jsonl"))
}

fn set_aside(directory: &Path, kept: usize) -> std::io::Result<()> {
    for n in (1..kept).rev() {
        match std::fs::rename(old(directory, n), old(directory, n + 1)) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(e),
            _ => {}
        }
    }
    std::fs::rename(directory.join(FILE), old(directory, 1))
}

/// Whether an event is older than those that are asked for.
pub(super) fn precedes(query: &EventQuery, event: &Event) -> bool {
    event.time_ms < query.since_ms || (1..=query.after_seq).contains(&event.seq)
}

/// Whether the directory's newest file was written at or after a time.
pub(super) fn is_written_since(directory: &Path, time_ms: u64) -> bool {
    let written = directory.join(FILE).metadata().and_then(|file| file.modified());
    written.is_ok_and(|time| {
        time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() >= time_ms.into()
    })
}

/// Whether an event is asked for.
pub(super) fn fits(query: &EventQuery, event: &Event) -> bool {
    let among =
        |wanted: &[String], value: &str| wanted.is_empty() || wanted.iter().any(|w| w == value);
    !precedes(query, event)
        && (query.until_ms == 0 || event.time_ms <= query.until_ms)
        && among(&query.kinds, &event.kind)
        && among(&query.nodes, &event.node)
        && among(&query.resources, &event.resource)
}

/// The newest `limit` events that fit, oldest first. Lines that cannot be read are left out.
pub(super) fn read(directory: &Path, query: &EventQuery, limit: usize) -> Vec<Event> {
    let newest_first =
        std::iter::once(directory.join(FILE)).chain((1..=KEPT).map(|n| old(directory, n)));
    let mut found: Vec<Event> = Vec::new();
    for path in newest_first {
        let Ok(file) = File::open(path) else { continue };
        let (mut fitting, begins_before) = read_file(file, query, limit - found.len());
        fitting.append(&mut found);
        found = fitting;
        if found.len() >= limit || begins_before {
            break;
        }
    }
    found
}

/// The newest events of a file that fit, and whether it begins before the time that is asked for.
fn read_file(file: File, query: &EventQuery, limit: usize) -> (Vec<Event>, bool) {
    let mut fitting = VecDeque::new();
    let mut begins_before = false;
    let mut reader = BufReader::new(file);
    let mut line = Vec::new();
    loop {
        line.clear();
        match (&mut reader).take(MAX_LINE as u64).read_until(b'\n', &mut line) {
            Ok(0) | Err(_) => break,
            Ok(_) => {}
        }
        let Some(event) = Event::from_stored(&line) else { continue };
        // A routine cause is written later than the events that have followed it.
        begins_before |= precedes(query, &event) && !event.is_routine();
        if fits(query, &event) {
            if fitting.len() >= limit {
                fitting.pop_front();
            }
            fitting.push_back(event);
        }
    }
    (fitting.into(), begins_before)
}
