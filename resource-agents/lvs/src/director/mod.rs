//! Who gets connections: decisions from the results of checks. No clock, no sockets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::{Check, Config, Coverage, Quorum, VirtualService};
use crate::probe::Weighed;
use crate::table::{Pool, Table};

mod event;
mod health;
pub mod report;
mod selector;

pub use event::{Change, Event};
pub use health::{Health, Verdict};
pub use selector::Selector;

/// Steps in which a server that comes back gets its share.
const STEPS: u32 = 10;
/// The largest weight that the kernel takes.
const HEAVIEST: u32 = 65_535;

/// A check of a real server of a service, by their places in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    service: usize,
    server: usize,
    check: usize,
}

/// A check that is due.
#[derive(Clone, Debug)]
pub struct Job {
    /// Of whom.
    pub target: Target,
    /// What is asked.
    pub check: Arc<Check>,
    /// A connection is enough this time.
    pub connect_only: bool,
}

/// What is known from one check of a real server.
struct Checked {
    check: Arc<Check>,
    health: Health,
    /// Checks by a mere connection since the last question.
    connects: u32,
    /// What it adds to the weight of the server.
    weight: i64,
}

/// What is known of a real server.
struct Watched {
    at: SocketAddr,
    /// Its configured weight.
    weight: u32,
    checks: Vec<Checked>,
    /// What follows from all of them.
    health: Health,
    /// Since when it has been taken out by hand.
    out: Option<Instant>,
    /// It came back then, and does not have its full share yet.
    back: Option<Instant>,
}

impl Watched {
    fn serves(&self) -> bool {
        self.health.verdict == Verdict::Up && self.out.is_none()
    }

    /// Its weight while it is up.
    fn full_weight(&self) -> u32 {
        let change = self.checks.iter().fold(0, |sum: i64, c| sum.saturating_add(c.weight));
        let weight = change.saturating_add(self.weight.into());
        u32::try_from(weight.clamp(0, i32::MAX.into())).unwrap_or(0)
    }
}

/// The state of all services.
pub struct Director {
    config: Config,
    watched: Vec<Vec<Watched>>,
    /// Services whose fallback server answers.
    sorry: BTreeSet<usize>,
    queue: BinaryHeap<Reverse<(Instant, Target)>>,
    /// For a check that is run, the targets in other services that share its results.
    sharing: BTreeMap<Target, Vec<Target>>,
    changed: BTreeSet<usize>,
    /// Services with servers that get more soon, and when.
    warming: BTreeMap<usize, Instant>,
}

impl Director {
    /// Begins with what the kernel has: servers that get connections go on until checks say otherwise.
    pub fn new(config: Config, present: &Table, now: Instant) -> Self {
        let mut director = Self {
            watched: Vec::new(),
            sorry: BTreeSet::new(),
            queue: BinaryHeap::new(),
            sharing: BTreeMap::new(),
            changed: (0..config.services.len()).collect(),
            warming: BTreeMap::new(),
            config,
        };
        let mut first_users = BTreeMap::new();
        for (at, service) in director.config.services.iter().enumerate() {
            let there = present.get(&service.id).map(|pool| &pool.servers);
            let serves = |at: &SocketAddr| {
                there.and_then(|servers| servers.get(at)).is_some_and(|server| server.weight > 0)
            };
            let watched = service.servers.iter().map(|real| Watched {
                at: real.at,
                weight: real.server.weight,
                checks: Vec::from_iter(real.checks.iter().map(|check| Checked {
                    check: Arc::clone(check),
                    health: Health::new(serves(&real.at), now),
                    connects: 0,
                    weight: 0,
                })),
                health: Health::new(serves(&real.at), now),
                out: None,
                back: None,
            });
            let watched: Vec<_> = watched.collect();
            let alone = !watched.iter().any(Watched::serves);
            if alone && service.fallback.is_some_and(|(at, _)| serves(&at)) {
                director.sorry.insert(at);
            }
            for (server, real) in service.servers.iter().enumerate() {
                for (check, shared) in real.checks.iter().enumerate() {
                    let target = Target { service: at, server, check };
                    match *first_users.entry(Arc::as_ptr(shared)).or_insert(target) {
                        first if first == target => director.queue.push(Reverse((now, target))),
                        first => director.sharing.entry(first).or_default().push(target),
                    }
                }
            }
            director.watched.push(watched);
        }
        director
    }

    /// What is configured.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The next check that is due. Its result has to come, or there is none of this server any more.
    pub fn due(&mut self, now: Instant) -> Option<Job> {
        let Reverse((when, target)) = *self.queue.peek()?;
        if when > now {
            return None;
        }
        self.queue.pop();
        let checked = self.checked(target)?;
        let check = Arc::clone(&checked.check);
        // After a failure only a whole question counts.
        let connect_only = checked.connects < check.connects && checked.health.is_clearly_up();
        checked.connects = if connect_only { checked.connects + 1 } else { 0 };
        Some(Job { target, check, connect_only })
    }

    fn checked(&mut self, target: Target) -> Option<&mut Checked> {
        self.watched.get_mut(target.service)?.get_mut(target.server)?.checks.get_mut(target.check)
    }

    /// When something is to be done again.
    pub fn next(&self) -> Option<Instant> {
        let check = self.queue.peek().map(|Reverse((when, _))| *when);
        check.into_iter().chain(self.warming.values().copied()).min()
    }

    /// Takes the result of a check: what it adds to the weight of the server, or why it failed.
    pub fn learn(&mut self, target: Target, outcome: &Weighed, now: Instant) -> Vec<Event> {
        let Some(checked) = self.checked(target) else { return Vec::new() };
        let is_first = checked.health.verdict == Verdict::Unknown;
        let mut events = self.record(target, outcome, now);
        for other in self.sharing.get(&target).cloned().unwrap_or_default() {
            events.extend(self.record(other, outcome, now));
        }
        if let Some(Checked { check, health, .. }) = self.checked(target) {
            let pause = if health.is_doubtful() { check.retry } else { check.interval };
            let pause = if is_first { Self::phase(target, pause) } else { pause };
            self.queue.push(Reverse((now + pause, target)));
        }
        events
    }

    fn record(&mut self, target: Target, outcome: &Weighed, now: Instant) -> Vec<Event> {
        let Target { service, server, check } = target;
        let watched = &mut self.watched[service][server];
        let (before, old_weight) = (watched.health.verdict, watched.full_weight());
        let checked = &mut watched.checks[check];
        checked.weight = *outcome.as_ref().unwrap_or(&checked.weight);
        checked.health.learn(
            outcome.clone().map(drop),
            checked.check.fall,
            checked.check.rise,
            now,
        );
        watched.health.combine(watched.checks.iter().map(|checked| &checked.health), now);
        let (at, weight) = (watched.at, watched.full_weight());
        let coverage = self.config.services[service].servers[server].coverage();
        let mut changes = Vec::new();
        match watched.health.verdict {
            verdict if verdict == before => {}
            Verdict::Up if coverage == Coverage::Checked => changes.push(Change::Up),
            Verdict::Up => changes.push(Change::Unchecked),
            _ => changes.push(Change::Down(watched.health.reason.clone().unwrap_or_default())),
        }
        if before == Verdict::Down && watched.health.verdict == Verdict::Up {
            self.welcome(service, server, now);
        }
        changes.extend((weight != old_weight).then_some(Change::Weight(weight)));
        let mut events: Vec<_> =
            changes.into_iter().map(|what| self.event(service, Some(at), what)).collect();
        if !events.is_empty() {
            events.extend(self.settle(service));
        }
        events
    }

    /// The first checks are all made at once; the later ones spread over the interval. Multiples of the
    /// golden ratio do that for any number of servers.
    fn phase(target: Target, pause: Duration) -> Duration {
        let number = (target.service * 7 + target.server + 1) as f64;
        pause.mul_f64((number * 0.618_034).fract())
    }

    /// Takes servers out by hand, or brings back those that are no longer named.
    pub fn set_out(&mut self, out: &[Selector], now: Instant) -> Vec<Event> {
        let mut events = Vec::new();
        for service in 0..self.watched.len() {
            let mut moved = false;
            for server in 0..self.watched[service].len() {
                let watched = &mut self.watched[service][server];
                let wanted = out.iter().any(|selector| selector.matches(watched.at));
                if watched.out.is_some() == wanted {
                    continue;
                }
                watched.out = wanted.then_some(now);
                moved = true;
                let at = watched.at;
                let what = if wanted { Change::Out } else { Change::In };
                events.push(self.event(service, Some(at), what));
                if !wanted {
                    self.welcome(service, server, now);
                }
            }
            if moved {
                events.extend(self.settle(service));
            }
        }
        events
    }

    /// A server is back: it gets its share slowly if that is wanted.
    fn welcome(&mut self, service: usize, server: usize, now: Instant) {
        let time = self.config.services[service].slow_start;
        let watched = &mut self.watched[service][server];
        if time > Duration::ZERO && watched.serves() {
            watched.back = Some(now);
            self.warming.insert(service, now + time / STEPS);
        }
    }

    /// Decides about the fallback server after something has changed.
    fn settle(&mut self, service: usize) -> Option<Event> {
        self.changed.insert(service);
        let (fallback, _) = self.config.services[service].fallback?;
        let all = &self.watched[service];
        let decided = all
            .iter()
            .all(|watched| watched.out.is_some() || watched.health.verdict != Verdict::Unknown);
        let was = self.sorry.contains(&service);
        let mut serving = all.iter().filter(|watched| watched.serves());
        let enough = match self.config.services[service].quorum {
            None => serving.next().is_some(),
            Some(Quorum { weight, hysteresis }) => {
                let needed = if was { weight + hysteresis } else { weight - hysteresis };
                serving.map(|watched| u64::from(watched.full_weight())).sum::<u64>() >= needed
            }
        };
        let now = !enough && (decided || was);
        if was == now {
            return None;
        }
        if now {
            self.sorry.insert(service);
        } else {
            self.sorry.remove(&service);
        }
        let what = match now {
            true if all.iter().any(Watched::serves) => Change::NoQuorum,
            true => Change::Sorry,
            false => Change::NotSorry,
        };
        Some(self.event(service, Some(fallback), what))
    }

    fn event(&self, service: usize, server: Option<SocketAddr>, what: Change) -> Event {
        Event { service: self.config.services[service].id, server, what }
    }

    /// Whether connections can be answered as well as is known by now.
    pub fn is_ready(&self) -> bool {
        self.watched.iter().all(|all| {
            let decided = |w: &Watched| w.out.is_some() || w.health.verdict != Verdict::Unknown;
            all.iter().any(Watched::serves) || all.iter().all(decided)
        })
    }

    /// All services are to be looked at again.
    pub fn doubt_all(&mut self) {
        self.changed = (0..self.watched.len()).collect();
    }

    /// How the services that have changed since the last call should be in the kernel.
    pub fn changes(&mut self, now: Instant) -> Table {
        let warmer: Vec<_> =
            self.warming.iter().filter(|(_, at)| **at <= now).map(|(s, _)| *s).collect();
        for service in warmer {
            self.warm(service, now);
        }
        let changed = std::mem::take(&mut self.changed);
        changed.into_iter().map(|at| (self.config.services[at].id, self.pool(at, now))).collect()
    }

    /// The next step of a service's slow starts.
    fn warm(&mut self, service: usize, now: Instant) {
        self.changed.insert(service);
        let time = self.config.services[service].slow_start;
        for watched in &mut self.watched[service] {
            watched.back = watched.back.filter(|back| watched.serves_since(*back, now) < time);
        }
        if self.watched[service].iter().any(|watched| watched.back.is_some()) {
            self.warming.insert(service, now + time / STEPS);
        } else {
            self.warming.remove(&service);
        }
    }

    fn pool(&self, at: usize, now: Instant) -> Pool {
        let service = &self.config.services[at];
        let all = &self.watched[at];
        let scale = scale(service, all);
        let mut servers = BTreeMap::new();
        for (real, watched) in service.servers.iter().zip(all) {
            let full = watched.full_weight().saturating_mul(scale);
            // Without a quorum the fallback server replaces the servers that are left.
            let replaced = self.sorry.contains(&at) && watched.serves() && full > 0;
            let weight = match watched.health.verdict {
                _ if replaced && !real.quiescent => continue,
                _ if replaced => 0,
                // What it has may end.
                Verdict::Up if watched.out.is_some() => 0,
                Verdict::Up => match watched.back {
                    Some(back) if full > 0 => {
                        let part = watched.serves_since(back, now).as_secs_f64()
                            / service.slow_start.as_secs_f64();
                        ((f64::from(full) * part.clamp(0.0, 1.0)) as u32).max(1)
                    }
                    _ => full,
                },
                _ if real.quiescent => 0,
                _ => continue,
            };
            servers.insert(real.at, crate::table::Server { weight, ..real.server });
        }
        match service.fallback {
            Some((address, server)) if self.sorry.contains(&at) => {
                servers.insert(address, server);
            }
            Some((address, server)) if service.fallback_quiescent => {
                servers.entry(address).or_insert(crate::table::Server { weight: 0, ..server });
            }
            _ => {}
        }
        Pool { service: service.service.clone(), servers }
    }
}

impl Watched {
    fn serves_since(&self, back: Instant, now: Instant) -> Duration {
        if self.serves() { now.saturating_duration_since(back) } else { Duration::MAX }
    }
}

/// While a server warms up all weights are ten times theirs, so that there is something to grow.
fn scale(service: &VirtualService, all: &[Watched]) -> u32 {
    let fits = service.servers.iter().all(|real| real.server.weight <= HEAVIEST / STEPS);
    if fits && all.iter().any(|watched| watched.back.is_some()) { STEPS } else { 1 }
}

#[cfg(test)]
#[path = "director_test.rs"]
mod tests;
