//! Calls the notification scripts in their order, without holding up the election.
//!
//! keepalived waits for no script, so existing ones sleep, send mail and call APIs. Each therefore gets only a head start.

use std::fmt::Display;
use std::io::Write as _;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use super::track::Track;
use crate::check::Verdict;
use crate::declare::{Context, Failure};
use crate::program::Program;

const QUEUE: usize = 256;

/// The scripts of a router.
pub struct Notifier {
    /// The first two arguments of the general script.
    subject: [String; 2],
    general: Option<Program>,
    specific: Vec<(&'static str, Program)>,
    /// For a master that hears another one of lower priority.
    on_rival: Option<Program>,
    /// STOP has been reported for a stopped placeholder, and nothing else is until that runs again.
    is_paused: bool,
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
            for (program, arguments) in calls {
                call(program, arguments, limit);
            }
        });
        let kind = if context.is_true("sync_group") { "GROUP" } else { "INSTANCE" };
        let name = context.text("name").unwrap_or(context.resource());
        let general = Program::read(context, "notify")?;
        let on_rival = Program::read(context, "notify_master_rx_lower_pri")?;
        let subject = [kind.into(), name.into()];
        Ok(Self { subject, general, specific, on_rival, is_paused: false, queue, worker })
    }

    /// Reports a stopped placeholder as its daemon reported a stop. Returns whether one is stopped.
    pub fn pause(&mut self, tracks: &[Track], priority: u8) -> bool {
        let is_stopped = tracks.iter().any(|track| track.verdict == Some(Verdict::Stopped));
        if is_stopped {
            self.notify("STOP", priority);
        }
        self.is_paused = is_stopped;
        is_stopped
    }

    /// Queues the script for a master that has heard another one of lower priority.
    pub fn notify_of_rival(&self) {
        if let Some(program) = &self.on_rival {
            self.enqueue((program.clone(), Vec::new()), "a rival master");
        }
    }

    fn enqueue(&self, call: (Program, Vec<String>), cause: &str) {
        if !self.is_paused && self.queue.try_send(call).is_err() {
            crate::warn(&format!("{QUEUE} notifications are waiting; one for {cause} is dropped"));
        }
    }

    /// Queues the scripts for a new state.
    pub fn notify(&self, state: &str, priority: u8) {
        let specific = self.specific.iter().filter(|(own, _)| *own == state);
        let arguments = [&self.subject[..], &[state.to_owned(), priority.to_string()]].concat();
        let general = self.general.clone().map(|program| (program, arguments));
        for call in specific.map(|(_, program)| (program.clone(), Vec::new())).chain(general) {
            self.enqueue(call, state);
        }
    }

    /// Waits until the queued scripts have had their head starts.
    pub fn finish(self) {
        drop(self.queue);
        let _ = self.worker.join();
    }
}

/// Runs a script, and waits at most `limit` for its end. A failure is logged whenever it happens.
fn call(program: Program, arguments: Vec<String>, limit: Duration) {
    let report = |program: &Program, text: &dyn Display| {
        let _ = writeln!(std::io::stderr(), "{}: {text}", program.name());
    };
    let mut child = match program.spawn(&arguments, None) {
        Ok(child) => child,
        Err(error) => return report(&program, &error),
    };

    let (ended, end) = sync_channel(1);
    let _ = std::thread::Builder::new().spawn(move || {
        if let Some(status) = child.wait().ok().filter(|status| !status.success()) {
            report(&program, &status);
        }
        let _ = ended.send(());
    });
    let _ = end.recv_timeout(limit);
}
