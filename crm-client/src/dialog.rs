//! What a procedure of several steps, such as a setup or a repair, needs from the front end that runs it.

use std::time::{Duration, Instant};

use crm_api::proto::StateReply;
use crm_core::cib::Element;
use crm_language::message::Message;

use crate::access::Access;
use crate::commit::Terms;
use crate::failure::{Failure, Outcome};

const POLL: Duration = Duration::from_millis(200);

/// The cluster, and the administrator who has started the procedure.
pub trait Dialog {
    /// The cluster.
    fn access(&mut self) -> &mut dyn Access;

    /// Prints a message.
    fn say(&mut self, message: &Message);

    /// Prints a note.
    fn note(&mut self, text: String) {
        self.say(&Message::info(text));
    }

    /// Prints a warning.
    fn warn(&mut self, text: String) {
        self.say(&Message::warning(text));
    }

    /// Asks a question. If nobody is there to answer, the answer is no.
    fn ask(&mut self, question: &str) -> bool;

    /// Whether the administrator has asked to override the guards.
    fn is_forced(&self) -> bool;

    /// Shows what is being waited for, until the result is dropped.
    fn progress(&self, text: String) -> Box<dyn ProgressLine>;

    /// The state of the cluster, after the front end's pending commits.
    ///
    /// # Errors
    /// It cannot be read, or the partition has no quorum.
    fn quorate_state(&mut self) -> Result<StateReply, Failure>;

    /// Commits a change of the CIB.
    ///
    /// # Errors
    /// The commit has failed.
    fn commit(&mut self, change: &mut dyn FnMut(&mut Element)) -> Outcome;

    /// Announces an action, so that the front end discards its copy of the configuration. Returns the terms of its commit.
    fn begin_action(&mut self) -> Terms;

    /// Waits until the cluster is idle.
    ///
    /// # Errors
    /// The wait has timed out, or was interrupted.
    fn wait_idle(&mut self) -> Outcome;
}

/// A line on the terminal that says what is being waited for.
pub trait ProgressLine {
    /// False without a terminal.
    fn is_shown(&self) -> bool;

    /// Replaces its text.
    fn say(&self, text: &str);
}

/// Waits until `check` has a result. `what` completes "waiting for".
///
/// # Errors
/// That of `check`, an interruption, or the timeout.
pub fn wait_for<D: Dialog + ?Sized, T>(
    dialog: &mut D,
    what: &str,
    timeout: Duration,
    mut check: impl FnMut(&mut D) -> Result<Option<T>, Failure>,
) -> Result<T, Failure> {
    let _line = dialog.progress(format!("waiting for {what}"));
    let begin = Instant::now();
    loop {
        if let Some(result) = check(dialog)? {
            return Ok(result);
        }
        if crate::sys::interrupted() {
            return Err(format!("interrupted while waiting for {what}").into());
        }
        if begin.elapsed() >= timeout {
            return Err(
                format!("timed out after {} s waiting for {what}", timeout.as_secs()).into()
            );
        }
        std::thread::sleep(POLL);
    }
}
