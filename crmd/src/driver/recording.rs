//! Keeps this member's copy of the [record](crm_serving::record), and extends it while this member coordinates.
//!
//! Each version of the CIB is examined on the thread pool, because that runs the scheduler. A large or very busy cluster
//! would spend too much time on that, so a [`Budget`] lets it skip versions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crm_api::proto::{Event, ObservationReply};
use crm_api::trouble::Trouble;
use crm_core::cib::{Element, Version};
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input as SchedulerInput};
use crm_serving::record::{Observation, Record, Term, Times};
use crm_serving::{Facts, Intent, as_planned};
use crmd_core::controller::{Controller, Input};

use super::background::{Background, Completion};
use crate::{clock, panics};

/// The most versions that wait to be examined.
const MAX_WAITING: usize = 32;
/// In the long run, examinations take one part in so many of a processor.
const SHARE: u32 = 10;
/// So much processor time can be spent at once, which covers every step of a failover in a small cluster.
const BURST: Duration = Duration::from_millis(500);
/// For how many seconds after an event the state is examined again. A member's report of a condition follows its event,
/// and the wait for a first answer expires, without a new version of the CIB.
const AFTERMATH_S: u64 = crm_serving::PUBLICATION_S + 2;

/// The cluster at one moment.
struct Snapshot {
    cib: Element,
    troubles: Vec<Trouble>,
    term: Term,
    time_ms: u64,
    /// It follows a failure, which a quick recovery could hide from later snapshots.
    has_failure: bool,
}

/// The result of an examination.
pub struct Examined {
    /// None if the scheduler has failed, which the planner reports.
    observation: Option<Observation>,
    duration: Duration,
}

/// Limits the time that is spent on examinations.
#[derive(Default)]
struct Budget {
    /// When the time that has been spent will have been earned.
    repaid_at: Duration,
}

impl Budget {
    fn spend(&mut self, duration: Duration, now: Duration) {
        self.repaid_at = self.repaid_at.max(now) + duration * SHARE;
    }

    fn is_exhausted(&self, now: Duration) -> bool {
        self.repaid_at > now + BURST * SHARE
    }
}

/// See the module.
pub struct Recording {
    record: Record,
    background: Background,
    budget: Budget,
    waiting: VecDeque<Snapshot>,
    is_examining: bool,
    /// The version of the last snapshot; none if the next one is due whatever its version.
    taken: Option<Version>,
    has_new_failure: bool,
    aftermath_s: u64,
}

impl Recording {
    /// An empty record.
    pub fn new(background: Background) -> Recording {
        Recording {
            record: Record::default(),
            background,
            budget: Budget::default(),
            waiting: VecDeque::new(),
            is_examining: false,
            taken: None,
            has_new_failure: false,
            aftermath_s: 0,
        }
    }

    pub(super) fn on_event(&mut self, event: &Event) {
        self.record.follow(event, clock::wall_ms());

        if !event.is_routine() && !matches!(event.kind.as_str(), "record" | "service") {
            self.taken = None;
            self.has_new_failure |= event.failed;
            self.aftermath_s = AFTERMATH_S;
        }
    }

    pub(super) fn every_second(&mut self) {
        if self.aftermath_s > 0 {
            self.aftermath_s -= 1;
            self.taken = None;
        }
    }

    /// Takes a snapshot if something has changed, and starts the next examination. `now` is monotonic.
    pub(super) fn advance(&mut self, controller: &Controller, now: Duration) {
        if !controller.is_coordinator() {
            self.waiting.clear();
            return;
        }

        let version = controller.replica().version();
        let has_room = !self.budget.is_exhausted(now) && self.waiting.len() < MAX_WAITING;
        let is_urgent =
            self.has_new_failure && !self.waiting.iter().any(|snapshot| snapshot.has_failure);
        if self.taken != Some(version) && controller.is_in_sync() && (has_room || is_urgent) {
            self.taken = Some(version);
            let has_failure = std::mem::take(&mut self.has_new_failure);
            self.waiting.push_back(Snapshot::take(controller, has_failure));
        }

        if !self.is_examining
            && !self.budget.is_exhausted(now)
            && let Some(snapshot) = self.waiting.pop_front()
        {
            self.examine(snapshot);
        }
    }

    fn examine(&mut self, snapshot: Snapshot) {
        self.is_examining = true;
        let recorded = self.record.times(&snapshot.term.coordinator);

        self.background.spawn_blocking(move || {
            let began = Instant::now();
            let observation = panics::handled(|| snapshot.observe(&recorded)).ok();
            let examined = Examined { observation, duration: began.elapsed() };
            Some(Completion::Examined(Box::new(examined)))
        });
    }

    /// Returns the inputs that share the new part of the record. The next examination begins only after
    /// [`Recording::on_shared`], because it continues from these events.
    pub(super) fn on_examined(
        &mut self,
        examined: Examined,
        controller: &Controller,
        now: Duration,
    ) -> Vec<Input> {
        self.budget.spend(examined.duration, now);
        if self.budget.is_exhausted(now) {
            let first_failure = self.waiting.drain(..).find(|snapshot| snapshot.has_failure);
            self.waiting.extend(first_failure);
            self.taken = None;
        }

        let Some(observation) = examined.observation.filter(|_| controller.is_coordinator()) else {
            return Vec::new();
        };
        let events = self.record.extend(&observation, clock::wall_ms());
        events.into_iter().map(|event| Input::Share(Box::new(event))).collect()
    }

    pub(super) fn on_shared(&mut self, controller: &Controller, now: Duration) {
        self.is_examining = false;
        self.advance(controller, now);
    }

    /// Adds the beginnings of the recorded states to a reply.
    pub(super) fn add_times(&self, reply: &mut ObservationReply, coordinator: &str) {
        let Times { down, unknown } = self.record.times(coordinator);
        reply.down_since = down;
        reply.unknown_since = unknown;
    }
}

impl Snapshot {
    fn take(controller: &Controller, has_failure: bool) -> Snapshot {
        let state = controller.state_reply();
        let members = state.members.iter().filter(|member| member.online);

        Snapshot {
            cib: controller.replica().cib().clone(),
            troubles: state.typed_troubles(),
            term: Term {
                members: members.map(|member| member.name.clone()).collect(),
                coordinator: state.local_node,
                is_quorate: state.quorate,
                ring: state.ring_seq,
            },
            time_ms: clock::wall_ms(),
            has_failure,
        }
    }

    fn observe(self, recorded: &Times) -> Observation {
        let Snapshot { cib, troubles, term, time_ms, .. } = self;
        let now = (time_ms / 1000).cast_signed();

        let planned = as_planned(&cib, &troubles);
        let input =
            SchedulerInput { record: true, ..SchedulerInput::new(&planned, Moment::local(now)) };
        let cluster = Arc::new(scheduler::status(&input));
        let schedule = scheduler::decide(Arc::clone(&cluster), &input);

        let facts = Facts {
            cib: &cib,
            cluster: &cluster,
            schedule: &schedule,
            intent: &Intent::read(&cib, &cluster, &schedule.plan),
            troubles: &troubles,
            recorded,
            now,
        };
        Observation { term, time_ms, states: facts.states() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_free_and_steady_work_gets_a_tenth_of_a_processor() {
        let cost = Duration::from_millis(50);
        let mut budget = Budget::default();
        let mut examinations = Vec::new();

        for now in (0..2000).map(|step| cost * step) {
            if !budget.is_exhausted(now) {
                budget.spend(cost, now);
                examinations.push(now);
            }
        }

        assert_eq!(examinations[10], cost * 10);
        assert!((200..=212).contains(&examinations.len()), "{}", examinations.len());
    }
}
