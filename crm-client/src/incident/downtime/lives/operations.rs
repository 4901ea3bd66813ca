//! What the result of an operation means for its instance.

use crm_api::event::Code;

use super::{Doubt, Exposure, Player, Repair};
use crate::incident::log::{Fact, LATENCY_MS};
use crate::incident::types::Bounds;

impl Player<'_, '_> {
    pub(super) fn result(&mut self, at: usize) {
        let fact = &self.log.facts[at];
        let part = self.catalog.part_of(&fact.resource);
        let Some(part) = part.filter(|part| self.catalog.parts[*part].is_needed) else { return };

        self.note_repair(at, part);
        match fact.is_failed_operation() && !fact.is_degraded() {
            true => self.failure(at, part),
            false => self.success(at, part),
        }
    }

    fn note_repair(&mut self, at: usize, part: usize) {
        let fact = &self.log.facts[at];
        let instance = *self.instance(fact.subject(), &fact.event.resource);
        let doubt_of =
            |life: usize| self.replay.lives[life].doubt.filter(|doubt| !doubt.is_harmless);

        let state = &self.parts[part];
        let is_down = state.open.iter().all(|life| doubt_of(*life).is_some());

        // Then the part was not down: the history lacks the start of this instance.
        let ending = if self.catalog.needs_promotion(part) { "demote" } else { "stop" };
        let shows_life = fact.action == ending && self.may_lack_start(instance, part);

        let repair = Repair {
            result: at,
            service: self.catalog.service_at(part, fact.time),
            of_instance: instance
                .life
                .and_then(doubt_of)
                .map(|doubt| doubt.sign)
                .or(instance.blame),
            of_part: state.disturbed_by.filter(|_| is_down && !shows_life),
        };
        self.replay.repairs.push(repair);
    }

    /// Whether a monitor has found an instance that counts; none if it cannot tell.
    fn finds_active(&self, fact: &Fact<'_>, part: usize) -> Option<bool> {
        match fact.exit_code.filter(|_| !fact.timed_out)? {
            8 | 191 => Some(true),
            0 | 190 => Some(!self.catalog.needs_promotion(part)),
            7 => Some(false),
            5 if fact.interval == 0 => Some(false),
            _ => None,
        }
    }

    /// A monitor has found an instance that the cluster has not started.
    fn discover(&mut self, at: usize, part: usize) {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        let resource = fact.event.resource.as_str();
        let inactive_at = self.instance(node, resource).inactive_at.max(self.parts[part].vacant_at);
        let earliest_ms = inactive_at.unwrap_or(self.log.facts[0].time).min(fact.time);
        let life =
            self.open(node, resource, part, Bounds { earliest_ms, latest_ms: fact.latest() });

        // The cluster orders a recurring monitor only where it runs the resource, so the history lacks that start.
        match fact.interval {
            0 => self.replay.lives[life].exposures.push(Exposure {
                time: fact.time,
                sign: at,
                is_failure: false,
            }),
            _ => self.supersede(life, at),
        }
    }

    fn success(&mut self, at: usize, part: usize) {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        let resource = fact.event.resource.as_str();
        let needs_promotion = self.catalog.needs_promotion(part);
        let life = self.instance(node, resource).life;

        match fact.action.as_str() {
            "start" if needs_promotion => self.set_inactive(at),
            "start" | "migrate_from" if !needs_promotion => self.activation(at, part),
            "promote" if needs_promotion => self.activation(at, part),
            "stop" => self.deactivation(at, part),
            "demote" if needs_promotion => self.deactivation(at, part),
            "migrate_to" => {
                if let Some(life) = self.implied(node, resource, part, self.log.operation_began(at))
                {
                    self.replay.lives[life].is_leaving = true;
                }
            }
            "monitor" => match (self.finds_active(fact, part), life) {
                (Some(true), Some(life)) => self.confirm(life, fact.time),
                (Some(true), None) => self.discover(at, part),
                // A later run of the monitor for the unpromoted role may have overlapped with the promotion.
                (Some(false), _) if !fact.causes.is_empty() => self.set_inactive(at),
                _ => {}
            },
            _ => {}
        }
    }

    /// An instance has been started, promoted or migrated here.
    fn activation(&mut self, at: usize, part: usize) {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        let resource = fact.event.resource.as_str();
        let began = self.log.operation_began(at);
        let ended = fact.latest();

        if let Some(number) = self.instance(node, resource).life {
            let life = &self.replay.lives[number];
            if life.doubt.is_none() && life.superseded.is_none() {
                return;
            }
            self.close(number, (began, ended), false, at);
        }

        let mut others = self.parts[part].open.iter().copied();
        let source =
            others.find(|other| fact.action == "migrate_from" && self.is_migrating(*other, at));
        let mut earliest_ms = (began + fact.duration).min(ended);
        if let Some(source) = source {
            self.close(source, (ended, ended), true, at);
            earliest_ms = ended;
        }

        let life = self.open(node, resource, part, Bounds { earliest_ms, latest_ms: ended });
        self.replay.lives[life].active_from = began;
        self.replay.lives[life].begun_by = Some(at);
        self.supersede(life, at);
    }

    /// An instance has been stopped or demoted.
    fn deactivation(&mut self, at: usize, part: usize) {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        let resource = fact.event.resource.as_str();
        let began = self.log.operation_began(at);

        // An instance that is stopped need not have been promoted.
        let is_proof = self.catalog.needs_promotion(part) == (fact.action == "demote");
        let life = match is_proof {
            true => self.implied(node, resource, part, began),
            false => self.instance(node, resource).life,
        };
        for life in self.with_guests(Vec::from_iter(life)) {
            if !is_proof {
                self.close_superseded(life);
            }
            self.close(life, (began, fact.latest()), true, at);
        }

        let instance = self.instance(node, resource);
        instance.inactive_at = Some(fact.time);
        instance.blame.take_if(|_| fact.action == "stop");
    }

    /// Whether a life on another node has begun the migration that the event at `at` completes.
    fn is_migrating(&self, life: usize, at: usize) -> bool {
        let life = &self.replay.lives[life];
        life.is_leaving && life.resource == self.log.facts[at].resource
    }

    /// An operation shows that an instance does not count, without having ended it.
    fn set_inactive(&mut self, at: usize) {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        let resource = fact.event.resource.as_str();
        if let Some(life) = self.instance(node, resource).life {
            let seen = self.replay.lives[life].seen.min(fact.time);
            for life in self.with_guests(vec![life]) {
                self.close(life, (seen, fact.latest()), false, at);
            }
        }
        self.instance(node, resource).inactive_at = Some(fact.time);
    }

    /// The earliest time of the failure that an operation reports.
    fn earliest_failure(&self, at: usize, part: usize) -> u64 {
        let fact = &self.log.facts[at];
        let from = match fact.interval {
            0 => self.log.operation_began(at),
            _ if self.catalog.is_watched(part, fact.subject()) && !fact.timed_out => fact.began(),
            _ => fact.previous_run_began(),
        };

        // A transition orders the first monitor after maintenance, during which the resource may have failed at any time.
        let is_check = matches!(fact.action.as_str(), "monitor" | "asyncmon");
        if !is_check || self.log.cause(at, Code::TransitionBegun).is_none() {
            return from;
        }

        let service = self.catalog.service_at(part, fact.time);
        let earlier = &self.states[..self.states.partition_point(|state| state.first < at)];
        let hold = earlier.iter().rfind(|state| {
            let is_concerned = state.services.is_empty() || state.services.contains(&service);
            state.code == Code::Unmonitored && is_concerned
        });
        match hold.filter(|state| state.span.1 >= from) {
            Some(state) => state.span.0.saturating_sub(fact.interval + LATENCY_MS).min(from),
            None => from,
        }
    }

    fn failure(&mut self, at: usize, part: usize) {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        let resource = fact.event.resource.as_str();
        let needs_promotion = self.catalog.needs_promotion(part);
        let is_check = matches!(fact.action.as_str(), "monitor" | "asyncmon");
        let was_active = match fact.action.as_str() {
            "demote" => needs_promotion,
            "monitor" if needs_promotion => fact.exit_code == Some(9),
            "monitor" => fact.interval > 0,
            "stop" | "asyncmon" | "migrate_to" => !needs_promotion,
            _ => false,
        };

        let from = self.earliest_failure(at, part);
        let life = if was_active {
            self.implied(node, resource, part, from)
        } else {
            self.instance(node, resource).life
        };
        let mut lives = Vec::from_iter(life);
        if fact.action == "migrate_from" {
            let open = self.parts[part].open.iter();
            lives.extend(open.filter(|other| self.is_migrating(**other, at)));
        }

        for life in self.with_guests(lives) {
            self.replay.lives[life].superseded.take_if(|_| was_active);
            self.doubt(life, Doubt::of_operation(from, is_check.then_some(fact.time), at));
            if is_check && self.finds_active(fact, part) == Some(false) {
                self.close(life, (from, fact.latest()), false, at);
            }
        }

        if self.parts[part].open.is_empty() {
            self.parts[part].disturbed_by = Some(at);
        }
        let instance = self.instance(node, resource);
        instance.blame = Some(at);

        // A probe that fails does not show that an instance has ever run.
        let is_unknown = fact.action == "monitor" && !was_active && life.is_none();
        if is_unknown || matches!(fact.action.as_str(), "start" | "promote" | "migrate_from") {
            instance.inactive_at = Some(fact.time);
        }
    }
}
