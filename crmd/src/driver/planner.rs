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
/// After this many seconds, the daemon exits and the supervisor starts a new one, because the scheduler's thread cannot
/// be stopped. Another member then coordinates.
const DEADLINE_S: u32 = 120;

/// Starts runs of the scheduler, and tracks how long they take.
pub struct Planner {
    background: Background,
    /// The input of the newest run, until the controller decides whether to save it.
    last_input: Option<RunInput>,
    /// The runs that may be unfinished, oldest first.
    runs: Vec<Run>,
}

/// What a run of the scheduler was started with.
struct RunInput {
    generation: u64,
    cib: Element,
    now_s: u64,
}

/// A run of the scheduler on another thread.
struct Run {
    /// That thread holds a second reference until it has finished.
    token: Arc<()>,
    /// Counted in ticks instead of being read from a clock, so that a pause of the machine does not count.
    age_s: u32,
}

impl Run {
    fn is_unfinished(&self) -> bool {
        Arc::strong_count(&self.token) > 1
    }
}

impl Planner {
    /// A planner without a run.
    pub fn new(background: Background) -> Planner {
        Planner { background, last_input: None, runs: Vec::new() }
    }

    /// Starts a run. The plan arrives as [`Input::Planned`].
    pub(super) fn start(&mut self, generation: u64, cib: Element, now_s: u64) {
        self.last_input = Some(RunInput { generation, cib: cib.clone(), now_s });
        let now = Moment::local(now_s.cast_signed());

        let token = Arc::new(());
        self.runs.push(Run { token: Arc::clone(&token), age_s: 0 });

        self.background.spawn_blocking(move || {
            let graph = panics::handled(|| schedule(&SchedulerInput::new(&cib, now)).graph);
            let graph = graph.map_err(|why| format!("the scheduler failed: {why}"));
            drop(token);
            Some(Completion::Input(Input::Planned(Planned { generation, graph })))
        });
    }

    /// Ages the unfinished runs by one second. Returns a problem if the oldest is late.
    ///
    /// # Panics
    /// A run has missed its deadline. That [ends the daemon](panics).
    pub(super) fn every_second(&mut self) -> Option<Trouble> {
        self.runs.retain(Run::is_unfinished);
        for run in &mut self.runs {
            run.age_s += 1;
        }

        let oldest = self.runs.first()?;
        assert!(oldest.age_s < DEADLINE_S, "the scheduler has made no plan within {DEADLINE_S} s");
        if oldest.age_s < LATE_S {
            return None;
        }

        let error = format!("the scheduler has made no plan within {LATE_S} s");
        Some(Trouble::SchedulerFailed { error })
    }

    /// Takes the CIB and the time with which the run `generation` was started, if that is the newest run.
    pub(super) fn take_input(&mut self, generation: u64) -> Option<(Element, u64)> {
        let input = self.last_input.take_if(|input| input.generation == generation)?;
        Some((input.cib, input.now_s))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "no plan within 120 s")]
    fn a_plan_that_never_arrives_is_reported_and_then_ends_the_daemon() {
        let (mut planner, unfinished) = (Planner::new(Background::channel().0), Arc::new(()));
        planner.runs = vec![
            Run { token: Arc::new(()), age_s: LATE_S },
            Run { token: Arc::clone(&unfinished), age_s: 0 },
        ];
        for second in 1..=DEADLINE_S {
            assert_eq!(planner.every_second().is_some(), second >= LATE_S);
        }
    }
}
