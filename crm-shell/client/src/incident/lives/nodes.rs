//! What the events of a node mean for the instances on it.

use crm_api::event::{Code, PreviousEnd};

use super::{Bounds, Doubt, Instance, OPEN, Player};

impl<'a> Player<'_, 'a> {
    pub(super) fn play(&mut self, at: usize) {
        let (log, thread) = (self.log, self.threads.of_event(at));
        let fact = &log.facts[at];
        let node = fact.subject();
        match (fact.what, thread) {
            (Some(Code::Result), _) => self.result(at),
            (Some(Code::Unmonitored), _) => {
                self.unmonitored = Some((&fact.event.action, (fact.began(), OPEN)))
            }
            (Some(Code::StateEnded), _) => {
                let own = self.unmonitored.iter_mut().filter(|(name, _)| *name == fact.action);
                own.for_each(|(_, span)| span.1 = fact.time);
            }
            (Some(Code::Lost | Code::Unresponsive), Some(thread)) => self.doubt_node(at, thread),
            (Some(Code::Left), Some(thread)) if self.verdicts.contains_key(&thread) => {
                self.doubt_node(at, thread)
            }
            (Some(Code::Started), Some(thread)) => self.restart(at, thread),
            (Some(Code::FencingOrdered), _) => _ = self.orders.insert(node, fact.due()),
            (Some(Code::Fenced), Some(thread)) => {
                let ordered = self.orders.remove(node).unwrap_or(fact.began()).min(fact.time);
                for life in self.with_guests(self.lives_on(node)) {
                    self.close(life, (ordered, fact.latest()), false, thread);
                }
            }
            (Some(Code::LeaseExpired | Code::ConfirmedOff), _) => {
                self.change_doubts(node, |doubt| _ = doubt.presumed.get_or_insert(fact.latest()));
            }
            (Some(Code::Joined), _) if fact.is_witnessed() => {
                for life in self.with_guests(self.lives_on(node)) {
                    // The same daemon would have recorded a stop.
                    let has_survived = |it: Doubt| {
                        it.is_of_node
                            && !it.awaits_probe
                            && (it.presumed.is_none() || log.knows(node))
                    };
                    if self.replay.lives[life].doubt.is_some_and(has_survived) {
                        self.confirm(life, fact.time);
                    }
                }
            }
            (Some(Code::MultiplyActive), Some(thread)) => {
                let Some(part) = self.catalog.part_of(&fact.resource) else { return };
                for number in self.parts[part].open.clone() {
                    let life = &mut self.replay.lives[number];
                    life.duplicate_in = Some(thread);
                    let (node, resource) = (life.node, life.resource);
                    self.instance(node, resource).blame = Some(thread);
                }
            }
            _ => {}
        }
    }

    fn change_doubts(&mut self, node: &str, change: impl Fn(&mut Doubt)) {
        for life in self.with_guests(self.lives_on(node)) {
            self.replay.lives[life].doubt.iter_mut().for_each(&change);
        }
    }

    /// Doubts everything on the subject of an event, unless the verdict is that another side has failed.
    fn doubt_node(&mut self, at: usize, thread: usize) {
        let (log, fact) = (self.log, &self.log.facts[at]);
        let node = fact.subject();
        let verdict = self.verdicts.get(&thread).filter(|it| it.lost.contains(&node));
        let mut doubt =
            Doubt { is_of_node: true, ..Doubt::new(fact.began(), Some(fact.time), thread) };
        match (verdict, log.cause(at, Code::FencingOrdered)) {
            (Some(it), _) => {
                doubt = Doubt {
                    from: it.began,
                    presumed: it.dead_by,
                    is_harmless: it.is_harmless,
                    ..doubt
                }
            }
            (None, Some(order)) => {
                doubt = Doubt {
                    from: log.facts[order].due().min(fact.time),
                    presumed: log.cause(at, Code::Suspected).map(|it| log.facts[it].latest()),
                    noticed: None,
                    ..doubt
                }
            }
            (None, None) if log.cause(at, Code::RestartAnnounced).is_some() => {
                doubt.is_harmless = true
            }
            (None, None) => return,
        }
        for resource in &fact.event.active {
            let part =
                self.catalog.part_of(resource).filter(|it| self.catalog.parts[*it].is_needed);
            if let Some(part) = part
                .filter(|it| !self.catalog.needs_promotion(*it) || fact.promoted.contains(resource))
            {
                self.implied(node, resource, part);
                self.infer_missing_start(node, resource, part, doubt.from);
            }
        }
        for life in self.with_guests(self.lives_on(node)) {
            self.doubt(life, doubt);
            self.replay.lives[life].resumed = verdict.and_then(|it| it.resumed).unwrap_or(0);
        }
    }

    /// The status had an instance as active when its node failed at `failed_at`. If the history has the resource as stopped
    /// everywhere, it lacks the start, for example because the asked node was absent then.
    fn infer_missing_start(
        &mut self,
        node: &'a str,
        resource: &'a str,
        part: usize,
        failed_at: u64,
    ) {
        let Instance { life: None, inactive_at: Some(inactive_at), blame: None } =
            *self.instance(node, resource)
        else {
            return;
        };

        if inactive_at < failed_at && self.parts[part].open.is_empty() {
            self.open(
                node,
                resource,
                part,
                Bounds { earliest_ms: inactive_at, latest_ms: failed_at },
            );
        }
    }

    fn restart(&mut self, at: usize, thread: usize) {
        let fact = &self.log.facts[at];
        let node = fact.subject();
        self.doubt_node(at, thread);
        self.change_doubts(node, |doubt| doubt.awaits_probe = true);
        if PreviousEnd::named(&fact.action) == PreviousEnd::Reset {
            let ordered = self.orders.get(node).copied();
            for life in self.with_guests(self.lives_on(node)) {
                let earliest =
                    ordered.unwrap_or(0).max(self.replay.lives[life].seen).min(fact.time);
                self.close(life, (earliest, fact.latest()), false, thread);
            }
        }
    }
}
