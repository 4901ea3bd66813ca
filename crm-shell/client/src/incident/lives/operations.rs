//! What the result of an operation means for its instance.

use crm_api::event::Code;

use super::{Doubt, Player};
use crate::incident::log::{Fact, LATENCY_MS};
use crate::incident::threads::Kind;
use crate::incident::types::Bounds;

impl Player<'_, '_> {
    /// The thread of an operation: that whose damage it repairs, or else that which has ordered it.
    fn attribute(&mut self, at: usize, part: usize) -> Option<usize> {
        let fact = &self.log.facts[at];
        let instance = *self.instance(fact.subject(), &fact.event.resource);
        let lives = &self.replay.lives;
        let is_down = self.parts[part]
            .open
            .iter()
            .all(|it| lives[*it].doubt.is_some_and(|it| !it.is_harmless));
        let own = self.threads.of_event(at);
        let is_vague = own.is_none_or(|it| self.threads.get(it).kind < Kind::Request);
        let outage = self.parts[part]
            .disturbed_by
            .filter(|it| is_down && (is_vague || self.threads.is_failure(*it)));
        let doubt = instance.life.and_then(|it| lives[it].doubt).filter(|it| !it.is_harmless);
        let damage = doubt.map(|it| it.thread).or(instance.blame).or(outage);
        if !fact.is_failed_operation() {
            damage.into_iter().for_each(|thread| self.threads.reassign(at, thread));
            return damage.or(own);
        }
        let own = own?;
        if self.threads.get(own).root == at && self.threads.get(own).ordered_by.is_some() {
            match damage.filter(|it| self.threads.is_failure(*it)) {
                // Another attempt to repair the same damage has failed.
                Some(earlier) => self.threads.append(own, earlier),
                None => {
                    let service = self.catalog.parts[part].service;
                    self.replay
                        .setbacks
                        .entry(service)
                        .or_default()
                        .push((self.log.operation_began(at), own));
                }
            }
        }
        Some(own)
    }

    pub(super) fn result(&mut self, at: usize) {
        let fact = &self.log.facts[at];
        let part =
            self.catalog.part_of(&fact.resource).filter(|it| self.catalog.parts[*it].is_needed);
        let Some(part) = part else { return };
        let Some(thread) = self.attribute(at, part) else {
            // A recurring monitor succeeds again.
            let life = self.instance(fact.subject(), &fact.event.resource).life;
            return match life {
                Some(life) if self.finds_active(fact, part) == Some(true) => {
                    self.confirm(life, fact.time)
                }
                None if self.finds_active(fact, part) == Some(true) => _ = self.discover(at, part),
                _ => {}
            };
        };
        match fact.is_failed_operation() && !fact.is_degraded() {
            true => self.failure(at, part, thread),
            false => self.success(at, part, thread),
        }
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
    fn discover(&mut self, at: usize, part: usize) -> usize {
        let fact = &self.log.facts[at];
        let (node, resource) = (fact.subject(), fact.event.resource.as_str());
        let earliest_ms = self
            .instance(node, resource)
            .inactive_at
            .unwrap_or(self.log.facts[0].time)
            .min(fact.time);
        self.open(node, resource, part, Bounds { earliest_ms, latest_ms: fact.latest() })
    }

    fn success(&mut self, at: usize, part: usize, thread: usize) {
        let fact = &self.log.facts[at];
        let (node, resource) = (fact.subject(), fact.event.resource.as_str());
        let (began, ended) = (self.log.operation_began(at), fact.latest());
        let (needs_promotion, life) =
            (self.catalog.needs_promotion(part), self.instance(node, resource).life);
        let action = fact.action.as_str();
        match action {
            "start" if needs_promotion => self.set_inactive(at, thread),
            "start" | "promote" | "migrate_from" if needs_promotion == (action == "promote") => {
                match life {
                    Some(life) if self.replay.lives[life].doubt.is_none() => return,
                    Some(life) => self.close(life, (began, ended), false, thread),
                    None => {}
                }
                let source = self.parts[part]
                    .open
                    .iter()
                    .copied()
                    .find(|it| action == "migrate_from" && self.is_migrating(*it, at));
                let earliest_ms =
                    if source.is_some() { ended } else { (began + fact.duration).min(ended) };
                source.into_iter().for_each(|it| self.close(it, (ended, ended), true, thread));
                let life =
                    self.open(node, resource, part, Bounds { earliest_ms, latest_ms: ended });
                let is_takeover = self.threads.get(thread).kind == Kind::Node;
                self.replay.lives[life].active_from = began;
                self.replay.lives[life].begun_by = Some(at);
                self.replay.lives[life].exposures.extend(is_takeover.then_some((began, thread)));
            }
            "migrate_to" => {
                let life = self.implied(node, resource, part);
                life.into_iter().for_each(|it| self.replay.lives[it].is_leaving = true);
            }
            "stop" | "demote" if action == "stop" || needs_promotion => {
                let is_proof = needs_promotion == (action == "demote");
                let life = if is_proof { self.implied(node, resource, part) } else { life };
                for life in self.with_guests(Vec::from_iter(life)) {
                    self.close(life, (began, ended), true, thread);
                }
                let instance = self.instance(node, resource);
                instance.inactive_at = Some(fact.time);
                instance.blame.take_if(|_| action == "stop");
            }
            "monitor" => match (self.finds_active(fact, part), life) {
                (Some(true), Some(life)) => self.confirm(life, fact.time),
                (Some(true), None) => {
                    let life = self.discover(at, part);
                    self.replay.lives[life].exposures.push((fact.time, thread));
                }
                (Some(false), _) => self.set_inactive(at, thread),
                (None, _) => {}
            },
            _ => {}
        }
    }

    /// Whether a life on another node has begun the migration that the event at `at` completes.
    fn is_migrating(&self, life: usize, at: usize) -> bool {
        let life = &self.replay.lives[life];
        life.is_leaving && life.resource == self.log.facts[at].resource
    }

    /// An operation shows that an instance does not count, without having ended it.
    fn set_inactive(&mut self, at: usize, thread: usize) {
        let fact = &self.log.facts[at];
        let (node, resource) = (fact.subject(), fact.event.resource.as_str());
        if let Some(life) = self.instance(node, resource).life {
            let seen = self.replay.lives[life].seen.min(fact.time);
            for life in self.with_guests(vec![life]) {
                self.close(life, (seen, fact.latest()), false, thread);
            }
        }
        self.instance(node, resource).inactive_at = Some(fact.time);
    }

    fn failure(&mut self, at: usize, part: usize, thread: usize) {
        let fact = &self.log.facts[at];
        let (node, resource) = (fact.subject(), fact.event.resource.as_str());
        let needs_promotion = self.catalog.needs_promotion(part);
        let is_check = matches!(fact.action.as_str(), "monitor" | "asyncmon");
        let was_active = match fact.action.as_str() {
            "demote" => needs_promotion,
            "monitor" if needs_promotion => fact.exit_code == Some(9),
            "monitor" => fact.interval > 0,
            "stop" | "asyncmon" | "migrate_to" => !needs_promotion,
            _ => false,
        };
        let life = if was_active {
            self.implied(node, resource, part)
        } else {
            self.instance(node, resource).life
        };
        let mut lives = Vec::from_iter(life);
        if fact.action == "migrate_from" {
            lives.extend(self.parts[part].open.iter().filter(|it| self.is_migrating(**it, at)));
        }
        let from = match fact.interval {
            0 => self.log.operation_began(at),
            _ if self.catalog.is_watched(part, node) && !fact.timed_out => fact.began(),
            // The previous run may have checked at its very beginning.
            interval => fact.began().saturating_sub(interval + fact.duration.min(LATENCY_MS)),
        };
        // A transition orders the first monitor after maintenance, during which the resource may have failed at any time.
        let is_first = is_check && self.log.cause(at, Code::TransitionBegun).is_some();
        let hold = self.unmonitored.map(|(_, span)| span).filter(|it| is_first && it.1 >= from);
        let from = hold.map_or(from, |(since, _)| since.saturating_sub(fact.interval).min(from));
        for life in self.with_guests(lives) {
            self.doubt(life, Doubt::new(from, is_check.then_some(fact.time), thread));
            if is_check && self.finds_active(fact, part) == Some(false) {
                self.close(life, (from, fact.latest()), false, thread);
            }
        }
        if self.parts[part].open.is_empty() {
            self.parts[part].disturbed_by = Some(thread);
        }
        let instance = self.instance(node, resource);
        instance.blame = Some(thread);
        // A probe that fails does not show that an instance has ever run.
        let is_unknown = fact.action == "monitor" && !was_active && life.is_none();
        if is_unknown || matches!(fact.action.as_str(), "start" | "promote" | "migrate_from") {
            instance.inactive_at = Some(fact.time);
        }
    }
}
