//! Runs the scheduler on the thread pool.

use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::{Input as SchedulerInput, schedule};
use crmd_core::controller::{Input, Planned};

use super::background::Background;

/// See the module's description.
pub struct Planner {
    background: Background,
    utc_offset_s: i32,
    /// The generation, document and time of the newest run, until the controller decides whether to save them.
    last_input: Option<(u64, Element, u64)>,
}

impl Planner {
    /// Date rules are evaluated in the time zone that is in effect now.
    pub fn new(background: Background) -> Planner {
        Planner { background, utc_offset_s: crate::clock::utc_offset_s(), last_input: None }
    }

    /// Starts a run. The plan arrives as [`Input::Planned`].
    pub(super) fn start(&mut self, generation: u64, cib: Element, now_s: u64) {
        self.last_input = Some((generation, cib.clone(), now_s));
        let now = Moment { epoch: i64::try_from(now_s).unwrap_or(0), offset: self.utc_offset_s };
        self.background.spawn(async move {
            let work = move || schedule(&SchedulerInput::new(&cib, now)).graph;
            let graph = tokio::task::spawn_blocking(work).await;
            let graph = graph.map_err(|e| format!("the scheduler failed: {e}"));
            Input::Planned(Planned { generation, graph })
        });
    }

    /// The document and time of the run `generation`, if it is the newest.
    pub(super) fn take_input(&mut self, generation: u64) -> Option<(Element, u64)> {
        let (_, cib, now_s) = self.last_input.take_if(|input| input.0 == generation)?;
        Some((cib, now_s))
    }
}
