//! Runs the scheduler on the thread pool, and enforces a deadline.

use std::sync::Arc;

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::{Input as SchedulerInput, schedule};
use crmd_core::controller::{Input, Planned};

use super::background::{Background, Completion};
use crate::panics;

/// After this many seconds, a missing plan is a critical problem.
const LATE_S: u32 = 30;
/// After this many, the daemon is replaced: its thread cannot be stopped, and another member then coordinates.
const DEADLINE_S: u32 = 120;

/// See the module's description.
pub struct Planner {
    background: Background,
    /// The generation, document and time of the newest run, until the controller decides whether to save them.
    last_input: Option<(u64, Element, u64)>,
    /// For each unfinished run: a token that it shares, and its age. Counting seconds leaves out a pause of the machine.
    runs: Vec<(Arc<()>, u32)>,
}

impl Planner {
    /// A planner without a run.
    pub fn new(background: Background) -> Planner {
        Planner { background, last_input: None, runs: Vec::new() }
    }

    /// Starts a run. The plan arrives as [`Input::Planned`].
    pub(super) fn start(&mut self, generation: u64, cib: Element, now_s: u64) {
        self.last_input = Some((generation, cib.clone(), now_s));
        let now = Moment::local(now_s.cast_signed());
        let token = Arc::new(());
        self.runs.push((Arc::clone(&token), 0));
        self.background.spawn_blocking(move || {
            let graph = panics::handled(|| schedule(&SchedulerInput::new(&cib, now)).graph);
            let graph = graph.map_err(|why| format!("the scheduler failed: {why}"));
            drop(token);
            Some(Completion::Input(Input::Planned(Planned { generation, graph })))
        });
    }

    /// A second has passed. Returns the problem of a late run.
    ///
    /// # Panics
    /// A run has missed its deadline. That [ends the daemon](panics).
    pub(super) fn every_second(&mut self) -> Option<Trouble> {
        self.runs.retain(|(token, _)| Arc::strong_count(token) > 1);
        self.runs.iter_mut().for_each(|(_, age_s)| *age_s += 1);
        let (_, age_s) = *self.runs.first()?;
        assert!(age_s < DEADLINE_S, "the scheduler has made no plan within {DEADLINE_S} s");
        (age_s >= LATE_S).then(|| Trouble::SchedulerFailed {
            error: format!("the scheduler has made no plan within {LATE_S} s"),
        })
    }

    /// The document and time of the run `generation`, if it is the newest.
    pub(super) fn take_input(&mut self, generation: u64) -> Option<(Element, u64)> {
        let (_, cib, now_s) = self.last_input.take_if(|input| input.0 == generation)?;
        Some((cib, now_s))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "no plan within 120 s")]
    fn a_plan_that_never_arrives_is_reported_and_then_ends_the_daemon() {
        let (mut planner, unfinished) = (Planner::new(Background::channel().0), Arc::new(()));
        planner.runs = vec![(Arc::new(()), LATE_S), (Arc::clone(&unfinished), 0)];
        for second in 1..=DEADLINE_S {
            assert_eq!(planner.every_second().is_some(), second >= LATE_S);
        }
    }
}
