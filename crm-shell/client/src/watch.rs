//! Commits whose outcome is awaited, and that may be rolled back if their services do not come up.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_language::Kind;
use crm_language::diff::{Change, Fate};
use crm_language::message::Message;

use crate::action::Action;
use crate::client::{Client, WAIT};
use crate::commit::{Commit, Terms};
use crate::error::{Reason, Result};
use crate::predict::Outlook;

/// The part of the time for a rollback that is left for the confirmation.
const CONFIRMATION: Duration = Duration::from_secs(15);

/// What follows a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// Nothing.
    No,
    /// Waiting until the cluster is idle and the expected resources are up.
    Wait,
    /// The same for at most this time; the commit is reverted if that fails.
    RollBack(Duration),
}

/// What has become of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watched {
    /// It stays.
    InForce,
    /// It was reverted. The reason is among the messages.
    RolledBack,
}

/// The resources that are predicted to run, and the new ones, which may have nowhere to run.
pub fn expected_to_run(changes: &[Change], outlook: &Outlook) -> BTreeSet<String> {
    let placed = outlook.placement.iter().filter(|it| !it.after.is_empty()).map(|it| &it.resource);
    let is_new = |it: &&Change| {
        it.change == Fate::Added
            && [Kind::Primitive, Kind::Clone].iter().any(|kind| kind.keyword() == it.kind)
    };
    placed.chain(changes.iter().filter(is_new).map(|it| &it.id)).cloned().collect()
}

/// The refusal of a change that [disturbs](Outlook::disturbs) running resources.
pub fn disruption(outlook: &Outlook) -> Message {
    let disruptive = outlook.effects.iter().filter(|effect| effect.disturbs);
    let disruptive: Vec<String> =
        disruptive.map(|it| format!("{} {}", it.action, it.subject)).collect();
    let why = match disruptive.is_empty() {
        true => "its effects cannot be predicted".to_string(),
        false => format!("it would {}", disruptive.join(", ")),
    };
    Message::error(format!("not applied: {why}"))
}

impl Client<'_> {
    /// Commits a configuration without checking it, and watches the `expected` resources.
    ///
    /// # Errors
    /// Those of [`commit`](Self::commit) and [`await_services`](Self::await_services). A rollback is refused while
    /// another commit awaits its confirmation.
    pub fn commit_watched(
        &mut self,
        commit: Commit<'_>,
        mut terms: Terms,
        watch: Watch,
        expected: &BTreeSet<String>,
    ) -> Result<Watched> {
        let Watch::RollBack(time) = watch else {
            self.commit(commit, &terms)?;
            if watch == Watch::Wait {
                self.await_services(commit.base, expected, WAIT)?;
            }
            return Ok(Watched::InForce);
        };
        if self.access.is_live() && !self.access.state(None)?.trials.is_empty() {
            let reason = Reason::new("not applied: an earlier commit awaits its confirmation");
            return Err(reason
                .help("run 'crm configure confirm' or 'crm configure undo' first")
                .into());
        }
        let settling = Terms { expected: None, note: terms.note.clone() };
        terms.note.trial = Some(time.saturating_add(CONFIRMATION));
        terms.note.awaited = expected.iter().cloned().collect();
        self.commit(commit, &terms)?;
        let Err(error) = self.await_services(commit.base, expected, time) else {
            return self.apply(&Action::Confirm, settling).map(|_| Watched::InForce);
        };
        self.report(error.to_message());
        // If this fails too, the daemon reverts the commit when its time is up.
        let trial = self.access.state(None)?.trials.first().and_then(|trial| trial.version);
        if trial.is_some() {
            self.apply(&Action::Undo(trial), settling)?;
        }
        Ok(Watched::RolledBack)
    }
}
