//! The history of each service's state. It follows from the recorded events alone, whatever has caused them.
//!
//! | stage | module |
//! | --- | --- |
//! | what is known of lost, paused and restarted nodes | `absence` |
//! | when each instance has worked | `lives` |
//! | what the coordinator has recorded of whole services | `states`, `intent` |
//! | when a service was not simply up | `gaps` |
//! | when a primary may have waited for its replica | `stalls` |
//! | when a running instance served nobody | `unserved` |
//! | what was observed, and where services ran | `coverage` |
//! | one sequence of periods for each service, and its sums | `history` |

mod absence;
mod coverage;
mod gaps;
mod history;
mod intent;
mod lives;
mod stalls;
mod states;
mod unserved;

use std::collections::HashMap;

use crm_api::event::Code;

pub use absence::Nodes;
pub use coverage::Coverage;
pub use gaps::Gap;
pub use history::ServiceHistory;
pub use lives::Repair;
pub use states::{LAG_MS, State};

use self::intent::Intent;
use self::lives::Replay;
use super::log::Log;
use super::services::{Catalog, Running};
use super::spans::{self, OPEN, Span};
use super::types::{Outage, OutageKind};

/// What has happened to the services during one log.
pub struct Downtime<'a> {
    pub gaps: Vec<Gap<'a>>,
    pub states: Vec<State>,
    replay: Replay<'a>,
    intent: Intent,
}

impl<'a> Downtime<'a> {
    /// `initial` are the instances that were active when the log began.
    pub fn new(
        log: &Log<'a>,
        catalog: &'a Catalog,
        nodes: &Nodes<'_, 'a>,
        initial: &'a [Running],
    ) -> Downtime<'a> {
        let states = states::find(log, catalog);
        let intent = Intent::new(log, catalog, &states);
        let replay = Replay::run(log, catalog, nodes, &states, initial);

        let mut gaps = gaps::between_lives(log, catalog, nodes, &intent, &replay.lives);
        gaps.extend(stalls::find(log, catalog, nodes, &replay.lives));
        gaps.extend(unserved::find(log, catalog, nodes, &replay.lives));
        Downtime { gaps, states, replay, intent }
    }

    /// Adds the downtime that only a recorded state shows, and that is not in the `earlier` history either.
    pub fn add_states(&mut self, log: &Log<'a>, catalog: &Catalog, earlier: &ServiceHistory) {
        let mut known: HashMap<usize, Vec<Span>> = HashMap::new();
        for gap in self.gaps.iter().filter(|gap| gap.kind == OutageKind::Down) {
            known.entry(gap.service).or_default().push(gap.possible);
        }

        for state in self.states.iter().filter(|state| state.code == Code::ServiceDown) {
            let Some(&service) = state.services.first() else { continue };
            let archived = earlier.unplanned(&catalog.services[service].name);
            let current = known.get(&service).into_iter().flatten().copied();

            let refuted = self.served_by_other_side(log, catalog, state, service);

            let covered = spans::union(current.chain(archived).chain(refuted));
            self.gaps.extend(gaps::of_state(log, state, service, &covered));
        }
    }

    /// When a whole service ran on nodes that have not received its state. Both sides of a partition can keep quorum, and one
    /// that cannot start the service then records it as down.
    fn served_by_other_side(
        &self,
        log: &Log<'_>,
        catalog: &Catalog,
        state: &State,
        service: usize,
    ) -> Vec<Span> {
        let other_side = state.other_side(log);
        let is_on_other_side = |node: &str| other_side.contains(&node);

        let runs_of = |part: usize| {
            let lives = self
                .replay
                .lives
                .iter()
                .filter(|life| life.part == part && is_on_other_side(life.node));
            spans::union(lives.map(|life| {
                (life.up.latest_ms, life.end.as_ref().map_or(OPEN, |end| end.at.earliest_ms))
            }))
        };

        let parts = catalog.parts.iter().enumerate();
        let needed = parts.filter(|(_, part)| part.service == service && part.is_needed);
        let runs = needed.map(|(number, _)| runs_of(number));
        let together = runs.reduce(|all, own| spans::without(&all, &spans::without(&all, &own)));

        // A node that starts the service later may only have been absent when the state began.
        let began = log.facts[state.first].time;
        together
            .into_iter()
            .flatten()
            .filter(|(from, until)| (*from..*until).contains(&began))
            .collect()
    }

    /// The operations, each with the damage that it repairs.
    pub fn repairs(&self) -> &[Repair] {
        &self.replay.repairs
    }

    /// What is still active, as the `initial` instances of the next log.
    pub fn running(&self, catalog: &Catalog) -> Vec<Running> {
        self.replay.running(catalog)
    }

    pub fn coverage(&self, log: &Log<'_>, catalog: &Catalog) -> Coverage {
        Coverage::new(log, catalog, &self.replay.lives, &self.states)
    }

    /// When an outage has ended that was still open when the log began.
    pub fn end_of(&self, outage: &Outage, log: &Log<'_>, catalog: &Catalog) -> Option<u64> {
        if outage.kind == OutageKind::RanTwice {
            return Some(log.since);
        }

        let service = catalog.named(&outage.service);
        let mut returned_at = log.since;
        let mut lacks_disabled_part = service.is_none();

        let parts = catalog.parts.iter().enumerate();
        let was_member = |part: usize| Some(catalog.service_at(part, log.since)) == service;
        for (number, part) in parts.filter(|(number, _)| was_member(*number)) {
            let lives = self.replay.lives.iter().filter(|life| life.part == number);
            match lives.map(|life| life.up.latest_ms).min() {
                Some(time) => returned_at = returned_at.max(time),
                None if !part.is_needed => {}
                None if part.is_disabled => lacks_disabled_part = true,
                None => return None,
            }
        }

        let is_deleted = service.is_none_or(|service| catalog.is_deleted(service));
        match outage.kind {
            _ if !lacks_disabled_part => Some(returned_at),
            OutageKind::Disabled => is_deleted.then_some(log.since),
            _ => Some(self.intent.given_up_at(service, log.since).unwrap_or(log.since)),
        }
    }
}
