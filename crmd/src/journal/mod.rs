//! What a node remembers: events, and the documents that its transitions were planned from.
//!
//! Both are for people and for nothing else: no decision reads them, so nothing waits for the disk,
//! and a disk that is full or broken costs the record, never the service. One thread writes; what it
//! cannot take in time is counted and said. It synchronizes the file after events that a fencing may
//! follow. Everything is bounded:
//! events by the size of their files, inputs by `pe-input-series-max` and the like (as Pacemaker
//! 2.1 does) and by bytes. `/var/lib/crm/history` has both in forms that people can read:
//! `events.jsonl` (older: `events-1.jsonl`, ...) and `pe-input-N.xml`, `pe-warn-N.xml`,
//! `pe-error-N.xml`.

mod backlog;
mod events;
mod exchange;
mod fetched;
mod inputs;
mod missed;
mod observed;
mod series;
#[cfg(test)]
mod tests;

use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use crm_api::proto::{Event, EventQuery, InputInfo};
use crm_core::cib::Element;
use crmd_core::controller::Series;

use crate::account::BOOT_FILE;
use crate::logging::GATHER;
use backlog::Backlog;
use series::{Kind, Memory};

/// Jobs that may wait for the disk.
const QUEUE: usize = 4096;
/// How long after a job free memory is returned to the kernel, and therefore how often at most.
const TRIM_DELAY: Duration = Duration::from_secs(30);
/// How often, at most, the events are synchronized to the disk.
const SYNC_INTERVAL: Duration = Duration::from_millis(250);
/// How long the daemon's exit waits for the last synchronization.
const LAST_SYNC: Duration = Duration::from_millis(500);
/// Events that are kept in memory.
const RECENT: usize = 1000;
/// Events that one answer has at most.
const MAX_ANSWER: usize = 100_000;
/// Bytes of a text of an event; what is longer is cut.
pub(crate) const MAX_TEXT: usize = 4096;

/// Something to be written. It is small, because the queue allocates all its slots at once.
enum Job {
    Event(Kind, Box<Event>),
    Ledger(Box<(u64, Bytes)>),
    Boot(String),
    Input { series: Series, number: u64, now_s: u64, cib: Box<Element> },
}

/// Writes; the driver has it.
#[derive(Debug)]
pub struct Journal {
    /// None once it is being closed.
    jobs: Option<SyncSender<Job>>,
    /// The thread closes this channel when it ends.
    ended: Receiver<()>,
    archive: Archive,
    next: u64,
    last_input: u64,
    /// The serial number of the last ledger that was queued.
    last_ledger: u64,
    /// What the thread could not take since that was said last.
    dropped: u64,
}

/// Reads; for the server, which answers from other threads.
#[derive(Clone, Debug, Default)]
pub struct Archive {
    directory: PathBuf,
    recent: Arc<Mutex<Memory>>,
    backlog: Arc<Backlog>,
    /// Held while the files are searched for another member.
    replying: Arc<Mutex<()>>,
}

impl Journal {
    /// Opens what is in `directory` and starts the thread that writes.
    ///
    /// # Errors
    /// The directory cannot be made, or the thread is refused. A file that cannot be read is no
    /// error.
    pub fn start(directory: &Path) -> std::io::Result<Journal> {
        // The documents in it have passwords of fencing devices.
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        let recent = Memory::load(directory);
        let next = recent.last_number() + 1;
        let last_input = inputs::list(directory).last().map_or(0, |i| i.number);
        let (jobs, waiting) = sync_channel(QUEUE);
        let archive = Archive {
            directory: directory.to_path_buf(),
            recent: Arc::new(Mutex::new(recent)),
            ..Archive::default()
        };
        let (writer, backlog) =
            (Writer::new(directory.to_path_buf()), Arc::clone(&archive.backlog));
        let (running, ended) = sync_channel(0);
        std::thread::Builder::new().name("journal".into()).spawn(move || {
            writer.run(&waiting, &backlog);
            drop(running);
        })?;
        Ok(Journal {
            jobs: Some(jobs),
            ended,
            archive,
            next,
            last_input,
            last_ledger: 0,
            dropped: 0,
        })
    }

    /// What reads.
    pub fn archive(&self) -> Archive {
        self.archive.clone()
    }

    /// Number of the newest input that is kept.
    pub fn last_input(&self) -> u64 {
        self.last_input
    }

    /// Records an event, and returns it with its number.
    pub fn event(&mut self, mut event: Event) -> Event {
        event.seq = self.next;
        self.next += 1;
        cut(&mut event.text, MAX_TEXT);
        cut(&mut event.reason, MAX_TEXT);
        cut(&mut event.detail, 2 * MAX_TEXT);
        let entries = self.archive.memory().add(&event);
        entries.into_iter().for_each(|(kind, entry)| self.push(Job::Event(kind, Box::new(entry))));
        event
    }

    /// Keeps the coordinator's ledger for the next daemon, if its serial number has changed.
    pub fn ledger(&mut self, ledger: &(u64, Bytes)) {
        if std::mem::replace(&mut self.last_ledger, ledger.0) != ledger.0 {
            self.push(Job::Ledger(Box::new(ledger.clone())));
        }
    }

    /// Notes the kernel's boot ID for the next daemon.
    pub fn note_boot(&mut self, boot: String) {
        self.push(Job::Boot(boot));
    }

    /// Keeps the document that transition `number` was planned from, at `now_s`.
    pub fn input(&mut self, series: Series, number: u64, now_s: u64, cib: Element) {
        self.last_input = self.last_input.max(number);
        self.push(Job::Input { series, number, now_s, cib: Box::new(cib) });
    }

    fn push(&mut self, job: Job) {
        let Some(jobs) = &self.jobs else { return };
        match jobs.try_send(job) {
            Ok(()) => {
                self.archive.backlog.note_queued();
                if self.dropped > 0 {
                    tracing::warn!("{} entries of the history were not written", self.dropped);
                    self.dropped = 0;
                }
            }
            Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => self.dropped += 1,
        }
    }
}

/// What has been recorded is written before the daemon ends.
impl Drop for Journal {
    fn drop(&mut self) {
        self.jobs = None;
        self.archive.backlog.wait();
        // Either result means that there is nothing more to wait for.
        let _ = self.ended.recv_timeout(LAST_SYNC);
    }
}

impl Archive {
    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The directory, once it has what was recorded so far.
    fn files(&self) -> &Path {
        self.backlog.wait();
        &self.directory
    }

    /// The newest events without the routine ones, as many as are in memory, oldest first.
    pub fn recent(&self) -> Vec<Event> {
        self.memory().of(Kind::Main).iter().cloned().collect()
    }

    /// What was recorded after the event of this number, oldest first. Where events are missing in between, a
    /// [`gap`] comes first. Reads files if the memory does not go back so far.
    pub fn since(&self, number: u64) -> Vec<Event> {
        // The history was lost, and the numbers have begun anew.
        let is_reset = self.memory().last_number() < number;
        let after_seq = if is_reset { 0 } else { number };
        let mut known =
            self.events(&EventQuery { after_seq, recent_only: is_reset, ..EventQuery::default() });
        if is_reset
            || known.last().is_some_and(|last| last.seq.saturating_sub(number) > known.len() as u64)
        {
            known.insert(0, gap());
        }
        known
    }

    /// The events that fit, oldest first: the newest of them, if there are too many. Answered
    /// from memory if that has them all; else reads files, so not for an async task.
    pub fn events(&self, query: &EventQuery) -> Vec<Event> {
        let (limit, mut all) = (limit_of(query), Vec::new());
        for kind in Kind::ALL.into_iter().filter(|kind| kind.is_wanted_by(query)) {
            let found = self.memory().find(kind, query, limit);
            all.extend(
                found.unwrap_or_else(|| events::read(&kind.directory(self.files()), query, limit)),
            );
        }
        all.sort_by_key(|event| event.seq);
        all.dedup_by_key(|event| (event.seq, event.id));
        all.drain(..all.len().saturating_sub(limit));
        all
    }

    /// The kept inputs, by number. Reads the directory.
    pub fn inputs(&self) -> Vec<InputInfo> {
        inputs::list(self.files())
    }

    /// One of them.
    ///
    /// # Errors
    /// In words: there is no such input, or it cannot be read.
    pub fn input(&self, name: &str) -> Result<String, String> {
        inputs::read(self.files(), name)
    }
}

fn limit_of(query: &EventQuery) -> usize {
    match query.limit {
        0 => MAX_ANSWER,
        n => MAX_ANSWER.min(usize::try_from(n).unwrap_or(MAX_ANSWER)),
    }
}

/// Whether this node may be fenced, or lose power, soon after an event that only it has recorded.
fn must_survive(event: &Event) -> bool {
    event.failed
        || matches!(
            event.kind.as_str(),
            "daemon" | "suspicion" | "membership" | "quorum" | "fencing"
        )
}

/// Stands for events that a watcher does not get.
pub fn gap() -> Event {
    let text = "events before this are no longer kept".into();
    Event { kind: "lagged".into(), text, ..Event::default() }
}

/// Cuts a text to at most `limit` bytes, at a character.
fn cut(text: &mut String, limit: usize) {
    if text.len() > limit {
        text.truncate(text.floor_char_boundary(limit - '…'.len_utf8()));
        text.push('…');
    }
}

struct Writer {
    directory: PathBuf,
    /// One for each series.
    logs: [Option<events::Log>; 2],
    /// The last write failed; said once, until one succeeds.
    failing: bool,
    /// An event that must survive is not on the disk yet.
    needs_sync: bool,
    /// The file is not synchronized again before this time.
    next_sync: Instant,
    /// When to return what the cluster's latest activity has freed. Nothing urgent waits for this thread.
    trim_at: Option<Instant>,
}

impl Writer {
    fn new(directory: PathBuf) -> Writer {
        Writer {
            directory,
            logs: [None, None],
            failing: false,
            needs_sync: false,
            next_sync: Instant::now(),
            trim_at: None,
        }
    }

    fn run(mut self, jobs: &Receiver<Job>, backlog: &Backlog) {
        while let Some(first) = self.next_job(jobs) {
            // Lines that have come together are written together.
            let more = jobs.try_iter().take(QUEUE);
            let all: Vec<_> =
                std::iter::once(first).chain(more).map(|job| self.take(job)).collect();
            let count = all.len() as u64;
            let written = all
                .into_iter()
                .chain(Kind::ALL.map(|kind| self.log(kind, events::Log::write)))
                .collect::<std::io::Result<()>>();
            backlog.note_done(count);
            self.note(written);
            if self.needs_sync && Instant::now() >= self.next_sync {
                self.sync();
            }
            if self.trim_at.take_if(|at| Instant::now() >= *at).is_some() {
                crate::sys::release_free_memory();
            }
            self.trim_at.get_or_insert_with(|| Instant::now() + TRIM_DELAY);
            std::thread::sleep(GATHER);
        }
    }

    /// Waits for a job. Meanwhile it synchronizes the file and returns free memory, as those fall due. None when the
    /// journal is closed.
    fn next_job(&mut self, jobs: &Receiver<Job>) -> Option<Job> {
        if self.needs_sync {
            match jobs.recv_timeout(self.next_sync.saturating_duration_since(Instant::now())) {
                Ok(job) => return Some(job),
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => self.sync(),
            }
        }
        if let Some(at) = self.trim_at {
            match jobs.recv_timeout(at.saturating_duration_since(Instant::now())) {
                Ok(job) => return Some(job),
                Err(RecvTimeoutError::Disconnected) => return None,
                Err(RecvTimeoutError::Timeout) => crate::sys::release_free_memory(),
            }
            self.trim_at = None;
        }
        jobs.recv().ok()
    }

    fn sync(&mut self) {
        if let Err(error) = self.log(Kind::Main, events::Log::sync) {
            self.note(Err(error));
        }
        (self.needs_sync, self.next_sync) = (false, Instant::now() + SYNC_INTERVAL);
    }

    fn note(&mut self, written: std::io::Result<()>) {
        match written {
            Ok(()) => self.failing = false,
            Err(error) if !self.failing => {
                self.failing = true;
                tracing::warn!("the history in {}: {error}", self.directory.display());
            }
            Err(_) => {}
        }
    }

    fn take(&mut self, job: Job) -> std::io::Result<()> {
        match job {
            Job::Ledger(ledger) => observed::write_ledger(&self.directory, &ledger),
            Job::Event(kind, event) => {
                self.needs_sync |= must_survive(&event);
                self.log(kind, |log| log.append(&event))
            }
            Job::Boot(boot) => {
                let mut file = std::fs::File::create(self.directory.join(BOOT_FILE))?;
                file.write_all(boot.as_bytes())?;
                // The events before it should not wait for this disk.
                self.log(Kind::Main, events::Log::write)?;
                file.sync_data()
            }
            Job::Input { series, number, now_s, cib } => {
                inputs::write(&self.directory, series, number, now_s, *cib)
            }
        }
    }

    fn log(
        &mut self,
        kind: Kind,
        change: impl FnOnce(&mut events::Log) -> std::io::Result<()>,
    ) -> std::io::Result<()> {
        let slot = &mut self.logs[kind as usize];
        let log = match slot {
            Some(log) => log,
            None => slot.insert(kind.open(&self.directory)?),
        };
        let result = change(log);
        if result.is_err() {
            // Opened anew the next time: what is in the file then is known again.
            *slot = None;
        }
        result
    }
}
