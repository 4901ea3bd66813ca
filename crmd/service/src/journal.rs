//! Logging to systemd's journal, with priorities and [structured fields](crate::fields).
//!
//! Sending to journald blocks while its socket is full. A thread therefore sends the entries from a bounded queue, and
//! the threads that log never wait.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use tracing::field::{Field, Value};
use tracing::{Event, Level, Metadata, Subscriber};
pub use tracing_journald::Priority;
use tracing_journald::PriorityMappings;
use tracing_subscriber::Layer;
use tracing_subscriber::layer::{Context, SubscriberExt as _};

use crate::fields::Fields;

/// The target of `INFO` entries that get the priority `info`. All others get `notice`.
pub const ROUTINE: &str = "crm_service::routine";

/// Entries that may wait. Only warnings and errors may use the second half.
const QUEUE: usize = 4096;
/// Fields of an entry, including its text.
const MAX_FIELDS: usize = 12;

#[derive(Debug)]
struct Entry {
    metadata: &'static Metadata<'static>,
    fields: Fields,
}

#[derive(Debug)]
enum Job {
    Send(Entry),
    Flush(Sender<()>),
}

#[derive(Debug, Default)]
struct Counts {
    waiting: AtomicUsize,
    dropped: AtomicUsize,
}

/// A layer that queues every entry for the journal.
#[derive(Clone, Debug)]
pub struct Journal {
    jobs: Sender<Job>,
    counts: Arc<Counts>,
}

impl Journal {
    /// Starts the thread that sends entries with this `SYSLOG_IDENTIFIER`.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(identifier: &'static str) -> io::Result<Journal> {
        let mut connection = None;
        Journal::with_output(move |entry| {
            if connection.is_none() {
                connection = Connection::open(identifier).ok();
            }
            match &connection {
                Some(connection) => connection.send(entry),
                // A sandbox may hide the socket.
                None => print(priority(entry.metadata), &entry.fields.text),
            }
        })
    }

    fn with_output(mut output: impl FnMut(&Entry) + Send + 'static) -> io::Result<Journal> {
        let (jobs, queue) = channel();
        let journal = Journal { jobs, counts: Arc::default() };
        let counts = Arc::clone(&journal.counts);
        std::thread::Builder::new().name("journald".into()).spawn(move || {
            for job in queue {
                match job {
                    Job::Send(entry) => output(&entry),
                    Job::Flush(done) => _ = done.send(()),
                }
                if counts.waiting.fetch_sub(1, Ordering::Relaxed) == 1
                    && let dropped @ 1.. = counts.dropped.swap(0, Ordering::Relaxed)
                {
                    tracing::warn!("{dropped} log entries were dropped: the journal was too slow");
                }
            }
        })?;
        Ok(journal)
    }

    /// Waits until all entries are sent, at most for `limit`.
    pub fn flush(&self, limit: Duration) {
        let (done, wait) = channel();
        self.queue(Job::Flush(done));
        let _ = wait.recv_timeout(limit);
    }

    fn queue(&self, job: Job) {
        self.counts.waiting.fetch_add(1, Ordering::Relaxed);
        // The thread runs as long as there is a sender.
        let _ = self.jobs.send(job);
    }
}

impl<S: Subscriber> Layer<S> for Journal {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let room = if *metadata.level() <= Level::WARN { QUEUE } else { QUEUE / 2 };
        if self.counts.waiting.load(Ordering::Relaxed) < room {
            self.queue(Job::Send(Entry { metadata, fields: Fields::of(event) }));
        } else {
            self.counts.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn priority(metadata: &Metadata<'_>) -> Priority {
    match *metadata.level() {
        Level::ERROR => Priority::Error,
        Level::WARN => Priority::Warning,
        Level::INFO if metadata.target() == ROUTINE => Priority::Informational,
        Level::INFO => Priority::Notice,
        _ => Priority::Debug,
    }
}

/// Writes a line to standard error; with its priority if that leads to the journal.
pub fn print(priority: Priority, text: &str) {
    let prefix = match crate::manager::has_journal() {
        true => format!("<{}>", char::from(priority as u8)),
        false => String::new(),
    };
    let lines: String = text.lines().map(|line| [&prefix, line, "\n"].concat()).collect();
    // There is no other place to report a failure.
    let _ = io::stderr().write_all(lines.as_bytes());
}

/// Two senders, because `tracing_journald` maps each level to only one priority.
struct Connection {
    notable: Box<dyn Subscriber + Send>,
    routine: Box<dyn Subscriber + Send>,
}

impl Connection {
    fn open(identifier: &str) -> io::Result<Connection> {
        let sender = |info| -> io::Result<Box<dyn Subscriber + Send>> {
            let priorities =
                PriorityMappings { info, debug: Priority::Debug, ..PriorityMappings::new() };
            let layer = tracing_journald::layer()?
                .with_syslog_identifier(identifier.into())
                .with_field_prefix(None)
                .with_priority_mappings(priorities);
            Ok(Box::new(tracing_subscriber::registry().with(layer)))
        };
        Ok(Connection {
            notable: sender(Priority::Notice)?,
            routine: sender(Priority::Informational)?,
        })
    }

    fn send(&self, Entry { metadata, fields }: &Entry) {
        let Some(message) = metadata.fields().field("message") else {
            return print(priority(metadata), &fields.text);
        };
        let mut values: [(&Field, Option<&dyn Value>); MAX_FIELDS] = [(&message, None); MAX_FIELDS];
        let structured = fields.structured.iter().map(|(field, value)| (field, value));
        let all = std::iter::once((&message, &fields.text)).chain(structured);
        for (slot, (field, value)) in values.iter_mut().zip(all) {
            *slot = (field, Some(value));
        }
        let is_routine = priority(metadata) == Priority::Informational;
        let sender = if is_routine { &self.routine } else { &self.notable };
        sender.event(&Event::new(metadata, &metadata.fields().value_set(&values)));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, sync_channel};

    use super::*;

    type Sent = (Priority, String, Vec<String>);

    /// Logs while the output is stalled, and returns what it sends afterwards.
    fn stalled(log: impl FnOnce()) -> (Receiver<Sent>, usize) {
        let (sender, sent) = sync_channel(0);
        let journal = Journal::with_output(move |Entry { metadata, fields }| {
            let structured =
                fields.structured.iter().map(|(name, value)| format!("{name}={value}"));
            sender.send((priority(metadata), fields.text.clone(), structured.collect())).unwrap();
        })
        .unwrap();
        let counts = Arc::clone(&journal.counts);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(journal), log);
        (sent, counts.dropped.load(Ordering::Relaxed))
    }

    #[test]
    fn entries_have_priorities_and_structured_fields() {
        let (sent, _) = stalled(|| {
            tracing::error!(crm.node = "n1", crm.resource = "", crm.rc = 7, "failed\u{1b}[0m");
            tracing::warn!(pid = 5, "still running");
            tracing::info!("started");
            tracing::info!(target: ROUTINE, "probed");
        });
        let fields = vec!["crm.node=n1".into(), "crm.rc=7".into()];
        let expected: [Sent; 4] = [
            (Priority::Error, "failed\\u{1b}[0m".into(), fields),
            (Priority::Warning, "still running pid=5".into(), vec![]),
            (Priority::Notice, "started".into(), vec![]),
            (Priority::Informational, "probed".into(), vec![]),
        ];
        assert_eq!(sent.iter().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_stalled_journal_blocks_nobody_and_keeps_room_for_errors() {
        let (sent, dropped) = stalled(|| {
            (0..QUEUE).for_each(|_| tracing::info!("started"));
            tracing::error!("fenced");
        });
        let texts: Vec<String> = sent.iter().map(|(_, text, _)| text).collect();
        assert_eq!((texts.len(), dropped), (QUEUE / 2 + 1, QUEUE / 2));
        assert_eq!(texts.last().unwrap(), "fenced");
    }
}
