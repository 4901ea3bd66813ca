//! Failures that must survive a crash of the daemon, which erases its node's operation history.
//!
//! The next daemon reports such a failure as the result of its probe. If a stop has failed, so does the stop that the
//! cluster then orders, even if the agent finds nothing left to stop. The node is thus fenced as without the crash (R8).

use std::collections::BTreeMap;

use crate::calls;
use crate::leftover::{Failure, Note};
use crate::operation::{ExecutionStatus, ExitCode, Operation};
use crate::schedule::RunEnd;

#[derive(Debug)]
enum Stage {
    /// An action of the previous daemon has failed.
    Unreported(Failure),
    /// It was a stop, and a probe has reported it.
    Probed(Failure),
    /// A stop of this daemon has failed. Its note stays for the next daemon, in case this one dies before the fencing.
    Own(Note),
}

/// By resource.
#[derive(Debug, Default)]
pub(super) struct Failures(BTreeMap<String, Stage>);

impl Failures {
    pub(super) fn inherit(&mut self, resource: String, failure: Failure) {
        self.0.insert(resource, Stage::Unreported(failure));
    }

    /// Adjusts the result of a run, and removes the notes that are no longer needed. `note` is that of the run.
    pub(super) fn conclude(
        &mut self,
        operation: &Operation,
        note: Option<Note>,
        end: RunEnd,
    ) -> RunEnd {
        let is_probe = operation.action == "monitor" && operation.interval.is_zero();
        if end.status == ExecutionStatus::Cancelled || !(is_probe || note.is_some()) {
            note.iter().for_each(Note::remove);
            return end;
        }
        let failed = |exit, failure: &Failure| {
            calls::immediate(ExecutionStatus::Done, exit, failure.reason.clone())
        };
        let resource = &operation.resource;
        match self.0.remove(resource) {
            Some(Stage::Unreported(failure)) if is_probe => {
                let changes_role = matches!(failure.action.as_str(), "promote" | "demote");
                let end = failed(
                    if changes_role { ExitCode::FAILED_PROMOTED } else { ExitCode::ERROR },
                    &failure,
                );
                match failure.note.is_for_stop() {
                    true => _ = self.0.insert(resource.clone(), Stage::Probed(failure)),
                    false => failure.note.remove(),
                }
                return end;
            }
            Some(Stage::Probed(failure)) if operation.action == "stop" => {
                failure.note.remove();
                return failed(ExitCode::ERROR, &failure);
            }
            // A further probe follows a cleanup.
            Some(Stage::Probed(Failure { note, .. }) | Stage::Own(note)) if is_probe => {
                note.remove()
            }
            _ => {}
        }
        match note {
            Some(note) if note.is_for_stop() && end.exit != ExitCode::OK => {
                self.0.insert(resource.clone(), Stage::Own(note));
            }
            note => note.iter().for_each(Note::remove),
        }
        end
    }

    /// The daemon exits on purpose, so the cluster has seen the failures of its own stops.
    pub(super) fn forget_own(&mut self) {
        for stage in self.0.values() {
            if let Stage::Own(note) = stage {
                note.remove();
            }
        }
    }
}
