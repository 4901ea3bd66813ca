//! Replays the operations, to find when each instance has provided its service.
//!
//! The cluster learns of most changes late, so the beginning and the end of a *life* have bounds. From the first sign of
//! a failure until it is certain, a life is in *doubt*.

use std::collections::{BTreeMap, HashMap};

use crm_api::event::{Code, PreviousEnd};

use super::log::{Fact, LATENCY_MS, Log};
use super::loss::Verdicts;
use super::services::Catalog;
use super::spans::OPEN;
use super::threads::{Kind, Threads};
use super::types::Bounds;

/// The status may be this much newer than the history, or older.
const STATUS_LAG_MS: u64 = 60_000;

/// A period in which an instance was active on a node or, if its service is promotable, promoted.
pub struct Life<'a> {
    pub part: usize,
    pub node: &'a str,
    resource: &'a str,
    pub up: Bounds,
    /// The start or promotion.
    pub begun_by: Option<usize>,
    pub end: Option<End>,
    /// The thread through which it may have run beside another instance.
    pub rival: Option<usize>,
    /// It was frozen by a pause of its node until then.
    pub resumed: u64,
    doubt: Option<Doubt>,
    /// When it was last seen working.
    seen: u64,
    /// `migrate_to` has succeeded.
    is_leaving: bool,
}

/// How a life has ended.
#[derive(Clone, Copy)]
pub struct End {
    pub at: Bounds,
    /// Until when it was certainly active, although clients may not have reached it.
    pub active_until: u64,
    /// When the cluster noticed a failure.
    pub noticed: Option<u64>,
    pub thread: usize,
}

#[derive(Clone, Copy)]
struct Doubt {
    from: u64,
    noticed: Option<u64>,
    thread: usize,
    /// Its node is lost; otherwise an operation has failed.
    is_of_node: bool,
    /// If the instance turns out to be active, it has worked all the time.
    is_harmless: bool,
    /// Since when it is taken for stopped. Later events may disprove that.
    presumed: Option<u64>,
    /// The node has a new daemon, which probes it.
    awaits_probe: bool,
}

#[derive(Clone, Copy, Default)]
struct Instance {
    life: Option<usize>,
    /// When it was last known to be inactive.
    inactive_at: Option<u64>,
    /// The thread whose failure has to be repaired by stopping it.
    blame: Option<usize>,
}

#[derive(Clone, Default)]
struct PartState {
    open: Vec<usize>,
    /// The thread that has last disturbed it.
    disturbed_by: Option<usize>,
}

/// The result of the replay.
#[derive(Default)]
pub struct Replay<'a> {
    pub lives: Vec<Life<'a>>,
    /// For each service, the failed operations that begin a thread: when each began, and the thread.
    pub setbacks: HashMap<usize, Vec<(u64, usize)>>,
}

impl<'a> Replay<'a> {
    /// Also moves operations to the thread whose damage they repair, whatever has finally allowed that.
    pub fn run(
        log: &Log<'a>,
        catalog: &'a Catalog,
        threads: &mut Threads<'a>,
        verdicts: &Verdicts<'a>,
    ) -> Replay<'a> {
        let mut player = Player {
            log,
            catalog,
            threads,
            verdicts,
            replay: Replay::default(),
            instances: HashMap::new(),
            parts: vec![PartState::default(); catalog.parts.len()],
            orders: HashMap::new(),
        };
        (0..log.facts.len()).for_each(|at| player.play(at));
        player.finish()
    }
}

struct Player<'p, 'a> {
    log: &'p Log<'a>,
    catalog: &'a Catalog,
    threads: &'p mut Threads<'a>,
    verdicts: &'p Verdicts<'a>,
    replay: Replay<'a>,
    /// By node and resource.
    instances: HashMap<&'a str, BTreeMap<&'a str, Instance>>,
    parts: Vec<PartState>,
    /// When the fencing of each node was last ordered.
    orders: HashMap<&'a str, u64>,
}

impl Doubt {
    fn new(from: u64, noticed: Option<u64>, thread: usize) -> Doubt {
        Doubt {
            from,
            noticed,
            thread,
            is_of_node: false,
            is_harmless: false,
            presumed: None,
            awaits_probe: false,
        }
    }
}

impl<'a> Player<'_, 'a> {
    fn instance(&mut self, node: &'a str, resource: &'a str) -> &mut Instance {
        self.instances.entry(node).or_default().entry(resource).or_default()
    }

    fn lives_on(&self, node: &str) -> Vec<usize> {
        self.instances
            .get(node)
            .into_iter()
            .flat_map(BTreeMap::values)
            .filter_map(|it| it.life)
            .collect()
    }

    /// Adds the lives on the guest nodes that these lives contain.
    fn with_guests(&self, mut lives: Vec<usize>) -> Vec<usize> {
        let guests =
            lives.iter().filter_map(|it| self.catalog.guest_in(self.replay.lives[*it].resource));
        let inner: Vec<usize> = guests.flat_map(|guest| self.lives_on(guest)).collect();
        lives.extend(inner);
        lives
    }

    fn open(&mut self, node: &'a str, resource: &'a str, part: usize, up: Bounds) -> usize {
        let number = self.replay.lives.len();
        let seen = up.latest_ms;
        let life = Life {
            part,
            node,
            resource,
            up,
            begun_by: None,
            end: None,
            rival: None,
            resumed: 0,
            doubt: None,
            seen,
            is_leaving: false,
        };
        self.replay.lives.push(life);
        self.parts[part].open.push(number);
        *self.instance(node, resource) = Instance { life: Some(number), ..Instance::default() };
        number
    }

    /// The life of an instance that an event shows to have been active. If nothing is known of it, it is older than the history.
    fn implied(&mut self, node: &'a str, resource: &'a str, part: usize) -> Option<usize> {
        match *self.instance(node, resource) {
            Instance { life: None, inactive_at: None, .. } => {
                Some(self.open(node, resource, part, Bounds::default()))
            }
            Instance { life, .. } => life,
        }
    }

    fn doubt(&mut self, life: usize, doubt: Doubt) {
        let life = &mut self.replay.lives[life];
        // A failure of the resource itself outweighs a harmless one of its daemon.
        if life.end.is_none() && life.doubt.is_none_or(|it| it.is_harmless && !doubt.is_of_node) {
            life.doubt = Some(doubt);
            life.rival = doubt.is_of_node.then_some(doubt.thread).or(life.rival);
            self.parts[life.part].disturbed_by = Some(doubt.thread);
        }
    }

    /// Ends a life between `earliest` and `latest`, or when its doubt says. `was_active`: it ran until `earliest`.
    fn close(
        &mut self,
        number: usize,
        (earliest, latest): (u64, u64),
        was_active: bool,
        thread: usize,
    ) {
        let life = &mut self.replay.lives[number];
        if life.end.is_some() {
            return;
        }
        let doubt = life.doubt.take();
        let is_disproved = was_active && doubt.is_some_and(|it| !it.awaits_probe);
        let presumed = doubt.and_then(|it| it.presumed).filter(|_| !is_disproved);
        let earliest_ms = doubt.map_or(earliest, |it| it.from).max(life.up.latest_ms);
        let at = Bounds {
            earliest_ms,
            latest_ms: presumed.map_or(latest, |it| it.min(latest)).max(earliest_ms),
        };
        let active_until = if is_disproved && doubt.is_some_and(|it| it.is_of_node) {
            earliest.max(earliest_ms)
        } else {
            earliest_ms
        };
        let thread = doubt.map_or(thread, |it| it.thread);
        life.end = Some(End { at, active_until, noticed: doubt.and_then(|it| it.noticed), thread });
        let (node, resource, part) = (life.node, life.resource, &mut self.parts[life.part]);
        part.open.retain(|it| *it != number);
        part.disturbed_by = Some(thread);
        let instance = self.instance(node, resource);
        (instance.life, instance.inactive_at) = (None, Some(earliest_ms));
    }

    /// An instance turns out to work at `time`. Unless its doubt was harmless, clients may have missed it until then.
    fn confirm(&mut self, number: usize, time: u64) {
        let life = &mut self.replay.lives[number];
        life.seen = time;
        let Some(doubt) = life.doubt.filter(|it| !it.is_harmless) else {
            life.doubt = None;
            return;
        };
        life.doubt = Some(Doubt { presumed: None, awaits_probe: false, ..doubt });
        let (node, resource, part, rival) = (life.node, life.resource, life.part, life.rival);
        self.close(number, (time, time), true, doubt.thread);
        let next = self.open(node, resource, part, Bounds { earliest_ms: time, latest_ms: time });
        self.replay.lives[next].rival = rival;
    }

    fn play(&mut self, at: usize) {
        let (log, thread) = (self.log, self.threads.of_event(at));
        let fact = &log.facts[at];
        let node = fact.subject();
        match (fact.what, thread) {
            (Some(Code::Result), _) => self.result(at),
            (Some(Code::Lost | Code::Unresponsive), Some(thread)) => self.doubt_node(at, thread),
            (Some(Code::Started), Some(thread)) => self.restart(at, thread),
            (Some(Code::FencingOrdered), _) => {
                _ = self.orders.insert(node, fact.began() + fact.duration)
            }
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
                    life.rival = Some(thread);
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
                    from: log.facts[order].began() + log.facts[order].duration,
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
            }
        }
        for life in self.with_guests(self.lives_on(node)) {
            self.doubt(life, doubt);
            self.replay.lives[life].resumed = verdict.and_then(|it| it.resumed).unwrap_or(0);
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

    fn result(&mut self, at: usize) {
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
                let earliest_ms = if source.is_some() { ended } else { began };
                source.into_iter().for_each(|it| self.close(it, (ended, ended), true, thread));
                let life =
                    self.open(node, resource, part, Bounds { earliest_ms, latest_ms: ended });
                let is_takeover = self.threads.get(thread).kind == Kind::Node;
                self.replay.lives[life].begun_by = Some(at);
                self.replay.lives[life].rival = is_takeover.then_some(thread);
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
                    self.replay.lives[life].rival = Some(thread);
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
        // The previous run may have checked at its very beginning.
        let from = match fact.interval {
            0 => self.log.operation_began(at),
            interval => fact.began().saturating_sub(interval + fact.duration.min(LATENCY_MS)),
        };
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
        if matches!(fact.action.as_str(), "start" | "promote" | "migrate_from") {
            instance.inactive_at = Some(fact.time);
        }
    }

    fn finish(mut self) -> Replay<'a> {
        let (now, catalog) = (self.log.now, self.catalog);
        for running in &catalog.running {
            let part = catalog.part_of(&running.resource).filter(|it| catalog.parts[*it].is_needed);
            let Some(part) = part.filter(|it| running.is_promoted || !catalog.needs_promotion(*it))
            else {
                continue;
            };
            // The history lacks its start, for example because an older release has recorded that.
            if let Instance { life: None, inactive_at: Some(earliest_ms), blame: None } =
                *self.instance(&running.node, &running.resource)
                && earliest_ms + STATUS_LAG_MS < now
            {
                self.open(
                    &running.node,
                    &running.resource,
                    part,
                    Bounds { earliest_ms, latest_ms: now },
                );
            }
            self.implied(&running.node, &running.resource, part);
        }
        for life in 0..self.replay.lives.len() {
            let doubt =
                self.replay.lives[life].doubt.filter(|it| !it.is_harmless || it.presumed.is_some());
            doubt.into_iter().for_each(|it| self.close(life, (it.from, OPEN), false, it.thread));
        }
        self.replay
    }
}
