//! Calls the notification scripts one after the other, without holding up the election.

use std::io::Write as _;
use std::process::Child;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

use crate::declare::{Context, Failure};
use crate::program::Program;

const QUEUE: usize = 256;

/// The scripts of a router.
pub struct Notifier {
    /// The first two arguments of the general script.
    subject: [String; 2],
    general: Option<Program>,
    specific: Vec<(&'static str, Program)>,
    queue: SyncSender<(Program, Vec<String>)>,
    worker: JoinHandle<()>,
}

impl Notifier {
    /// Reads the parameters, and starts the thread that runs the scripts.
    pub fn new(context: &Context) -> Result<Self, Failure> {
        let mut specific = Vec::new();
        for state in ["MASTER", "BACKUP", "FAULT", "STOP"] {
            let program = Program::read(context, &format!("notify_{}", state.to_lowercase()))?;
            specific.extend(program.map(|program| (state, program)));
        }
        let (queue, calls) = sync_channel::<(Program, Vec<String>)>(QUEUE);
        let limit = context.time("notify_timeout");
        let worker = std::thread::spawn(move || {
            let mut slow: Vec<Child> = Vec::new();
            for (program, arguments) in calls {
                slow.retain_mut(|child| matches!(child.try_wait(), Ok(None)));
                slow.extend(call(&program, &arguments, limit));
            }
        });
        let kind = if context.is_true("sync_group") { "GROUP" } else { "INSTANCE" };
        let name = context.text("name").unwrap_or(context.resource());
        let general = Program::read(context, "notify")?;
        Ok(Self { subject: [kind.into(), name.into()], general, specific, queue, worker })
    }

    /// Queues the scripts for a new state.
    pub fn notify(&self, state: &str, priority: u8) {
        let specific = self.specific.iter().filter(|(own, _)| *own == state);
        let arguments = [&self.subject[..], &[state.to_owned(), priority.to_string()]].concat();
        let general = self.general.clone().map(|program| (program, arguments));
        for call in specific.map(|(_, program)| (program.clone(), Vec::new())).chain(general) {
            if self.queue.try_send(call).is_err() {
                crate::warn(&format!(
                    "{QUEUE} notifications are waiting; one for {state} is dropped"
                ));
            }
        }
    }

    /// Waits for the queued scripts.
    pub fn finish(self) {
        drop(self.queue);
        let _ = self.worker.join();
    }
}

/// Runs a script. One that outlasts `limit` is returned, still running.
fn call(program: &Program, arguments: &[String], limit: Duration) -> Option<Child> {
    let report = |text: String| _ = writeln!(std::io::stderr(), "{}: {text}", program.name());
    let mut child = program.spawn(arguments, None).map_err(|e| report(e.to_string())).ok()?;
    let begin = Instant::now();
    while begin.elapsed() < limit {
        match child.try_wait().ok()? {
            Some(status) if status.success() => return None,
            Some(status) => {
                report(status.to_string());
                return None;
            }
            None => sleep(Duration::from_millis(10)),
        }
    }
    report(format!("still running after {limit:?}; continuing with the next notification"));
    Some(child)
}
