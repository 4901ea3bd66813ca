//! Lines on their way to the log. A thread of its own writes them, because the ring and the controller must go on
//! when the disk of the log hangs, or when nobody reads standard error.

use std::io::Write;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::GATHER;

/// Bytes that may wait. Further lines are counted and dropped.
const MAX_WAITING: usize = 1 << 20;

/// Bytes of one message; a longer one is cut.
const MAX_MESSAGE: usize = 16 << 10;

/// A file, or standard error.
pub(super) type Output = Box<dyn Write + Send>;

#[derive(Default)]
struct Queue {
    lines: Vec<u8>,
    dropped: u64,
    /// Takes the place of the output before the next write.
    next_output: Option<Output>,
    /// The thread has written everything and waits to be woken.
    idle: bool,
}

/// See the module.
#[derive(Default)]
pub(super) struct Sink {
    queue: Mutex<Queue>,
    changed: Condvar,
}

impl std::fmt::Debug for Sink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sink").finish_non_exhaustive()
    }
}

impl Sink {
    pub(super) fn start(output: Output) -> std::io::Result<Arc<Sink>> {
        let sink = Arc::new(Sink::default());
        let own = Arc::clone(&sink);
        std::thread::Builder::new().name("log".into()).spawn(move || own.run(output))?;
        Ok(sink)
    }

    pub(super) fn switch_to(&self, output: Output) {
        self.lock().next_output = Some(output);
    }

    /// Waits until everything is written, at most for that time.
    pub(super) fn drain(&self, limit: Duration) {
        drop(self.changed.wait_timeout_while(self.lock(), limit, |queue| !queue.idle));
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&self, mut output: Output) {
        loop {
            let mut queue = self.lock();
            while queue.lines.is_empty() {
                queue.idle = true;
                self.changed.notify_all();
                queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
            }
            let Queue { lines, dropped, next_output, .. } = std::mem::take(&mut *queue);
            drop(queue);
            output = next_output.unwrap_or(output);
            // There is no other place to say that the log cannot be written.
            let _ = output.write_all(&lines);
            if dropped > 0 {
                let _ = writeln!(output, "{dropped} lines are missing here: the log was too slow");
            }
            std::thread::sleep(GATHER);
        }
    }
}

/// Appends a message of bounded length. Its further lines are indented, so that none can pass for a message.
fn append(lines: &mut Vec<u8>, message: &[u8]) {
    let text = String::from_utf8_lossy(message.strip_suffix(b"\n").unwrap_or(message));
    let kept = &text[..text.floor_char_boundary(MAX_MESSAGE)];
    lines.extend_from_slice(kept.replace('\r', "\\r").replace('\n', "\n    ").as_bytes());
    lines.extend_from_slice(if kept.len() < text.len() { "…\n" } else { "\n" }.as_bytes());
}

/// Each call is one message.
impl Write for &Sink {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let mut queue = self.lock();
        if queue.lines.len() < MAX_WAITING {
            append(&mut queue.lines, line);
        } else {
            queue.dropped += 1;
        }
        if std::mem::take(&mut queue.idle) {
            self.changed.notify_all();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};

    use super::*;

    #[test]
    fn a_log_that_hangs_holds_up_nobody_and_says_how_much_is_missing() {
        const LINES: usize = 10_000;
        let (reader, writer) = std::io::pipe().unwrap();
        let sink = Sink::start(Box::new(writer)).unwrap();
        let line = "x".repeat(1023) + "\n";
        (0..LINES).for_each(|_| (&*sink).write_all(line.as_bytes()).unwrap());
        let (mut written, mut missing) = (0, 0);
        let mut lines = BufReader::new(reader).lines();
        while written + missing < LINES {
            match lines.next().unwrap().unwrap().split_once(" lines are missing") {
                Some((count, _)) => missing += count.parse::<usize>().unwrap(),
                None => written += 1,
            }
        }
        assert_eq!(written + missing, LINES);
        assert!((1024..4096).contains(&written), "{written}");
    }

    #[test]
    fn a_message_is_bounded_and_cannot_forge_another() {
        let mut lines = Vec::new();
        append(&mut lines, b"a\n2026-01-01T00:00:00Z  INFO b\n");
        assert_eq!(lines, b"a\n    2026-01-01T00:00:00Z  INFO b\n");
        append(&mut lines, &vec![b'x'; 4 * MAX_MESSAGE]);
        assert!(lines.len() < MAX_MESSAGE + 64);
    }
}
