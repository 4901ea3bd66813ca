//! Waits for the first answer of the checked services that a change has started.

use std::time::{Duration, Instant};

use crm_core::checks::{self, Answer, Start};
use crm_core::cib::Element;

use super::checks_of;
use crate::client::Client;
use crate::error::{Reason, Result};
use crate::service::asking::PUBLICATION_S;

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
    /// Waits for the first answer of each checked service that has started since the CIB `before`. Returns why one has
    /// given none.
    pub(crate) fn await_answers(&mut self, before: &Element) -> Result<Option<Reason>> {
        if !self.access.is_live() {
            return Ok(None);
        }

        let earlier = runs_of(before);
        for (run, _) in runs_of(&self.cib()?) {
            let is_new = earlier.iter().all(|(known, _)| *known != run);
            if is_new && !self.await_answer(&run)? {
                let Run { service, node, .. } = run;
                let text = format!("{service} has not passed its check on {node}");
                let help = "'crm status' shows the answer, and what the cluster does about it";
                return Ok(Some(Reason::new(text).help(help)));
            }
        }
        Ok(None)
    }

    /// Whether a run answers before its node gives it up.
    fn await_answer(&mut self, run: &Run) -> Result<bool> {
        let began = Instant::now();
        let mut is_announced = false;

        while !crate::sys::interrupted() {
            let runs = runs_of(&self.cib()?);
            let Some((_, answer)) = runs.iter().find(|(current, _)| current == run) else { break };
            match answer {
                Some(Answer::Good) => return Ok(true),
                Some(Answer::Missing) => break,
                None if began.elapsed() > UNASKED => {
                    self.warn(format!("{} does not make the check of {}", run.node, run.service));
                    return Ok(true);
                }
                Some(Answer::Awaited) | None => {}
            }

            if began.elapsed() > QUIET && !is_announced {
                is_announced = true;
                self.note(format!("waiting for {} to pass its check on {}", run.service, run.node));
            }
            std::thread::sleep(if is_announced { SLOW_POLL } else { POLL });
        }
        Ok(false)
    }
}
