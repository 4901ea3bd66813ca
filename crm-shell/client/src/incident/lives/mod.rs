//! Replays the operations, to find when each instance has provided its service.
//!
//! The cluster learns of most changes late, so the beginning and the end of a *life* have bounds. From the first sign of
//! a failure until it is certain, a life is in *doubt*.

mod nodes;
mod operations;

use std::collections::{BTreeMap, HashMap};

use super::log::Log;
use super::loss::Verdicts;
use super::services::{Catalog, Running};
use super::spans::{OPEN, Span};
use super::threads::Threads;
use super::types::Bounds;

/// The status may be this much newer than the history, or older.
const STATUS_LAG_MS: u64 = 60_000;

/// A period in which an instance was active on a node or, if its service is promotable, promoted.
pub struct Life<'a> {
    pub part: usize,
    pub node: &'a str,
    resource: &'a str,
    /// When its start or promotion was complete.
    pub up: Bounds,
    /// When that may have begun.
    pub active_from: u64,
    /// The start or promotion.
    pub begun_by: Option<usize>,
    pub end: Option<End>,
    /// Since when which threads may have let it run beside another instance.
    pub exposures: Vec<(u64, usize)>,
    /// The thread in which the coordinator has found it beside another instance.
    pub duplicate_in: Option<usize>,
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
        initial: &'a [Running],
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
            unmonitored: None,
        };
        for Running { node, resource, .. } in initial {
            let Some(part) = catalog.part_of(resource) else { continue };
            let life = player.open(node, resource, part, Bounds::default());
            player.replay.lives[life].seen = log.since;
        }
        (0..log.facts.len()).for_each(|at| player.play(at));
        player.finish()
    }

    /// What is still active, as the `initial` instances of a later replay.
    pub fn running(&self, catalog: &Catalog) -> Vec<Running> {
        let running = |life: &Life<'_>| Running {
            node: life.node.into(),
            resource: life.resource.into(),
            is_promoted: catalog.needs_promotion(life.part),
        };
        self.lives.iter().filter(|life| life.end.is_none()).map(running).collect()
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
    /// The last period in which some services were not monitored, with the name of that state.
    unmonitored: Option<(&'a str, Span)>,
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
            active_from: up.earliest_ms,
            begun_by: None,
            end: None,
            exposures: Vec::new(),
            duplicate_in: None,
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
            life.exposures.extend(doubt.is_of_node.then_some((doubt.from, doubt.thread)));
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
        // A stop may have begun before the operation whose failure has raised the doubt.
        let doubted = doubt.map(|it| if was_active { it.from.min(earliest) } else { it.from });
        let earliest_ms = doubted.unwrap_or(earliest).max(life.up.latest_ms);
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
        let (node, resource, part) = (life.node, life.resource, life.part);
        self.close(number, (time, time), true, doubt.thread);
        let next = self.open(node, resource, part, Bounds { earliest_ms: time, latest_ms: time });
        self.replay.lives[next].exposures.push((time, doubt.thread));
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
