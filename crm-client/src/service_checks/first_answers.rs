//! Waits for the first answer of the checked services that a change has started.

use std::time::{Duration, Instant};

use crm_core::checks::{self, Answer, Start};
use crm_core::cib::Element;

use super::checks_of;
use crate::client::Client;
use crate::error::{Error, Reason, Result};
use crate::outcome::{Before, Goal, Impairment};
use crm_serving::PUBLICATION_S;

/// After this time without one, a wait concludes that the node does not ask.
const UNASKED: Duration = Duration::from_secs(PUBLICATION_S);
const POLL: Duration = Duration::from_millis(100);
const SLOW_POLL: Duration = Duration::from_millis(500);
/// A wait that lasts longer is announced.
const QUIET: Duration = Duration::from_secs(3);

/// A checked service that runs on a node.
#[derive(PartialEq)]
struct Run {
    service: String,
    subject: String,
    node: String,
    start: Start,
}

/// The runs in a CIB whose start is recorded, each with its answer.
fn runs_of(cib: &Element) -> Vec<(Run, Option<Answer>)> {
    let mut runs = Vec::new();
    if !checks::are_configured(cib) {
        return runs;
    }
    let Some((cluster, checks)) = checks_of(cib) else { return runs };

    for check in checks {
        for node in check.hosts(&cluster) {
            let Some(start) = check.start_on(&cluster, node) else { continue };
            let run = Run {
                service: cluster[check.service(&cluster)].xml_id.to_string(),
                subject: check.subject.clone(),
                node: cluster[node].name.to_string(),
                start,
            };
            runs.push((run, check.answer_on(&cluster, node)));
        }
    }
    runs
}

impl Client<'_> {
    /// Waits for the first answer of each checked service that a change has started. Returns why one has given none.
    ///
    /// A service that did not answer before counts only if the change is about it.
    pub(crate) fn await_answers(&mut self, before: &Before, goal: &Goal) -> Result<Option<Reason>> {
        if !self.access.is_live() {
            return Ok(None);
        }

        let earlier = runs_of(before);
        for (run, _) in runs_of(&self.cib()?) {
            let is_new = earlier.iter().all(|(known, _)| *known != run);
            let counts = goal.concerns(&run.subject) || !before.was_impaired(&run.subject);
            if is_new && counts && !self.await_answer(&run)? {
                return Ok(Some(self.missing_answer(&run)));
            }
        }
        Ok(None)
    }

    /// Why a run has not passed its check, in the words of its node if that has reported any.
    fn missing_answer(&mut self, run: &Run) -> Reason {
        let mut text = format!("{} has not passed its check on {}", run.service, run.node);

        let impairments = Impairment::all(self.access);
        let own = impairments
            .iter()
            .find(|impairment| impairment.resource == run.subject && impairment.node == run.node);
        text.extend(own.map(|impairment| format!(": {}", impairment.text)));

        Reason::new(text).help("'crm status' shows what the cluster does about it")
    }

    /// Whether a run answers before its node gives it up.
    fn await_answer(&mut self, run: &Run) -> Result<bool> {
        let began = Instant::now();
        let mut is_announced = false;

        while !crate::sys::interrupted() {
            let runs = runs_of(&self.cib()?);
            let Some((_, answer)) = runs.iter().find(|(current, _)| current == run) else {
                return Ok(false);
            };
            match answer {
                Some(Answer::Good) => return Ok(true),
                Some(Answer::Missing) => return Ok(false),
                None if began.elapsed() > UNASKED => {
                    self.warn(format!("{} does not make the check of {}", run.node, run.service));
                    return Ok(true);
                }
                Some(Answer::Awaited) | None => {}
            }

            if began.elapsed() > QUIET && !is_announced {
                is_announced = true;
                self.note(format!(
                    "waiting for {} to pass its check on {}, at most for its start timeout; 'crm status' shows the replies",
                    run.service, run.node
                ));
            }
            std::thread::sleep(if is_announced { SLOW_POLL } else { POLL });
        }
        Err(Error::Interrupted)
    }
}
