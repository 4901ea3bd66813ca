//! Decides from the results of health checks which real servers get connections, and with which weights.
//!
//! This module reads no clock and does no I/O. The caller runs the checks that are [due](Director::due), passes their
//! results to [`Director::record_result`], and writes the resulting [changes](Director::changes) to the kernel.
//!
//! - The *fallback server* of a service gets its connections while too few real servers are available.
//! - In a *slow start*, the weight of a server that has come back grows in steps.
//! - A *quiescent* server stays in the table with weight 0 while it is down, so that its connections can finish.
//! - A server's *verdict* is whether its checks show it as up or down; see [`Health`].
//! - A server is *out* if an administrator has taken it out of service. It *serves* if it is up and not out.
//! - The *quorum* of a service is the total weight that its serving servers must have. It is unrelated to the
//!   cluster's.
//!
//! Services, servers and checks are identified by their indexes in the configuration.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::{Check, Config, Coverage, Quorum, VirtualService};
use crate::probe::Weighed;
use crate::table::{Pool, Server, Table};

mod event;
mod health;
pub mod report;
mod selector;
mod server;

pub use event::{Change, Event};
pub use health::{Health, Verdict};
pub use selector::Selector;
use server::{CheckState, ServerState};

/// The number of steps in which a slow start raises a weight.
const SLOW_START_STEPS: u32 = 10;
/// The largest weight that the kernel accepts.
const MAX_WEIGHT: u32 = 65_535;
/// The fractional part of the golden ratio. Its multiples spread evenly over an interval, however many there are.
const GOLDEN_RATIO_FRACTION: f64 = 0.618_034;

/// Identifies one check of one real server of one service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    service: usize,
    server: usize,
    check: usize,
}

/// A check that is due.
#[derive(Clone, Debug)]
pub struct Job {
    /// Identifies the check when its result is passed to [`Director::record_result`].
    pub target: Target,
    /// The check to run.
    pub check: Arc<Check>,
    /// This run only has to open a connection.
    pub connect_only: bool,
}

/// The state of all services.
pub struct Director {
    config: Config,
    /// The real servers of each service.
    servers: Vec<Vec<ServerState>>,
    /// The services whose fallback server is in use.
    on_fallback: BTreeSet<usize>,
    /// The checks and when they are due, earliest first. A running check is not in the queue.
    queue: BinaryHeap<Reverse<(Instant, Target)>>,
    /// For a check that is run, the targets in other services that share its results.
    sharing: BTreeMap<Target, Vec<Target>>,
    /// The services that the next call of [`Director::changes`] returns.
    changed: BTreeSet<usize>,
    /// The services that have a server in a slow start, and the time of the next step.
    slow_start_steps: BTreeMap<usize, Instant>,
}

impl Director {
    /// Starts from the kernel's table: a server that gets connections there keeps them until its checks fail.
    pub fn new(config: Config, kernel_table: &Table, now: Instant) -> Self {
        let mut servers = Vec::new();
        let mut on_fallback = BTreeSet::new();
        for (index, service) in config.services.iter().enumerate() {
            let is_serving = |address| gets_connections(kernel_table, service, address);
            let states: Vec<_> = service
                .servers
                .iter()
                .map(|real| ServerState::new(real, is_serving(real.at), now))
                .collect();

            let has_real_server = states.iter().any(ServerState::serves);
            if !has_real_server && service.fallback.is_some_and(|(address, _)| is_serving(address))
            {
                on_fallback.insert(index);
            }
            servers.push(states);
        }

        let mut director = Self {
            servers,
            on_fallback,
            queue: BinaryHeap::new(),
            sharing: BTreeMap::new(),
            changed: (0..config.services.len()).collect(),
            slow_start_steps: BTreeMap::new(),
            config,
        };
        director.queue_first_checks(now);
        director
    }

    /// Makes every check due. A check that several targets share is run only for the first of them.
    fn queue_first_checks(&mut self, now: Instant) {
        let mut first_targets = BTreeMap::new();
        for (service, states) in self.servers.iter().enumerate() {
            for (server, state) in states.iter().enumerate() {
                for (check, check_state) in state.checks.iter().enumerate() {
                    let target = Target { service, server, check };
                    // Targets share a check if the configuration gives them the same `Arc`.
                    let identity = Arc::as_ptr(&check_state.check);
                    let first = *first_targets.entry(identity).or_insert(target);

                    if first == target {
                        self.queue.push(Reverse((now, target)));
                    } else {
                        self.sharing.entry(first).or_default().push(target);
                    }
                }
            }
        }
    }

    /// The configuration in force.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Takes the next check that is due. It is not scheduled again until its result is passed to [`Director::record_result`].
    pub fn due(&mut self, now: Instant) -> Option<Job> {
        let Reverse((due_at, target)) = *self.queue.peek()?;
        if due_at > now {
            return None;
        }
        self.queue.pop();

        let state = self.check_state(target)?;
        let check = Arc::clone(&state.check);
        // Between two full checks, up to `connects` runs only open a connection. After a failure, every run is full.
        let connect_only = state.connect_only_runs < check.connects && state.health.is_clearly_up();
        state.connect_only_runs = if connect_only { state.connect_only_runs + 1 } else { 0 };

        Some(Job { target, check, connect_only })
    }

    fn check_state(&mut self, target: Target) -> Option<&mut CheckState> {
        self.servers.get_mut(target.service)?.get_mut(target.server)?.checks.get_mut(target.check)
    }

    /// When the next check or the next step of a slow start is due.
    pub fn next(&self) -> Option<Instant> {
        let next_check = self.queue.peek().map(|Reverse((due_at, _))| *due_at);
        self.slow_start_steps.values().copied().chain(next_check).min()
    }

    /// Records the result of a check, and schedules its next run. The result is an adjustment of the server's weight,
    /// or the reason for the failure.
    pub fn record_result(&mut self, target: Target, outcome: &Weighed, now: Instant) -> Vec<Event> {
        let Some(state) = self.check_state(target) else { return Vec::new() };
        let is_first_result = state.health.verdict == Verdict::Unknown;

        let mut events = self.record(target, outcome, now);
        if let Some(sharing_targets) = self.sharing.get(&target).cloned() {
            for other in sharing_targets {
                events.extend(self.record(other, outcome, now));
            }
        }

        if let Some(CheckState { check, health, .. }) = self.check_state(target) {
            // A result that contradicts the verdict is followed up after the retry interval.
            let mut pause = if health.is_doubtful() { check.retry } else { check.interval };
            if is_first_result {
                pause = staggered(target, pause);
            }
            self.queue.push(Reverse((now + pause, target)));
        }
        events
    }

    /// Applies the result of a check to one server.
    fn record(&mut self, target: Target, outcome: &Weighed, now: Instant) -> Vec<Event> {
        let Target { service, server, check } = target;
        let state = &mut self.servers[service][server];
        let old_verdict = state.health.verdict;
        let old_weight = state.full_weight();

        state.record(check, outcome, now);
        let verdict = state.health.verdict;
        let weight = state.full_weight();
        let address = state.address;

        let mut events = Vec::new();
        if verdict != old_verdict {
            events.push(self.event(service, address, self.verdict_change(service, server)));
        }
        if weight != old_weight {
            events.push(self.event(service, address, Change::Weight(weight)));
        }

        if old_verdict == Verdict::Down && verdict == Verdict::Up {
            self.begin_slow_start(service, server, now);
        }
        if !events.is_empty() {
            self.reevaluate(service, &mut events);
        }
        events
    }

    /// Describes the new verdict on a server.
    fn verdict_change(&self, service: usize, server: usize) -> Change {
        let health = &self.servers[service][server].health;
        let coverage = self.config.services[service].servers[server].coverage();
        match health.verdict {
            Verdict::Up if coverage == Coverage::Checked => Change::Up,
            Verdict::Up => Change::Unchecked,
            _ => Change::Down(health.reason.clone().unwrap_or_default()),
        }
    }

    /// Takes the selected servers out of service, and restores all others.
    pub fn set_out(&mut self, out: &[Selector], now: Instant) -> Vec<Event> {
        let mut events = Vec::new();
        for service in 0..self.servers.len() {
            let mut has_changed = false;
            for server in 0..self.servers[service].len() {
                let state = &mut self.servers[service][server];
                let address = state.address;
                let is_selected = out.iter().any(|selector| selector.matches(address));
                if state.out_since.is_some() == is_selected {
                    continue;
                }

                has_changed = true;
                if is_selected {
                    state.out_since = Some(now);
                    events.push(self.event(service, address, Change::Out));
                } else {
                    state.out_since = None;
                    events.push(self.event(service, address, Change::In));
                    self.begin_slow_start(service, server, now);
                }
            }

            if has_changed {
                self.reevaluate(service, &mut events);
            }
        }
        events
    }

    /// Begins the slow start of a server that has come back, if the service has slow starts.
    fn begin_slow_start(&mut self, service: usize, server: usize, now: Instant) {
        let duration = self.config.services[service].slow_start;
        let state = &mut self.servers[service][server];
        if duration > Duration::ZERO && state.serves() {
            state.slow_start_since = Some(now);
            self.slow_start_steps.insert(service, now + duration / SLOW_START_STEPS);
        }
    }

    /// Marks a service as changed, and switches to or from its fallback server if necessary.
    fn reevaluate(&mut self, service: usize, events: &mut Vec<Event>) {
        self.changed.insert(service);
        let Some((fallback, _)) = self.config.services[service].fallback else { return };

        // The fallback server does not take over while a real server is still waiting for its first verdict.
        let servers = &self.servers[service];
        let uses_fallback = self.on_fallback.contains(&service);
        let needs_fallback = !self.has_enough_servers(service)
            && (uses_fallback || servers.iter().all(ServerState::is_decided));
        if needs_fallback == uses_fallback {
            return;
        }

        let change = if needs_fallback {
            self.on_fallback.insert(service);
            if servers.iter().any(ServerState::serves) { Change::NoQuorum } else { Change::Sorry }
        } else {
            self.on_fallback.remove(&service);
            Change::NotSorry
        };
        events.push(self.event(service, fallback, change));
    }

    /// Whether the serving real servers reach the service's quorum. Without a quorum, one server is enough.
    fn has_enough_servers(&self, service: usize) -> bool {
        let mut serving = self.servers[service].iter().filter(|server| server.serves());
        let Some(Quorum { weight, hysteresis }) = self.config.services[service].quorum else {
            return serving.next().is_some();
        };

        let uses_fallback = self.on_fallback.contains(&service);
        let needed = if uses_fallback { weight + hysteresis } else { weight - hysteresis };
        let available: u64 = serving.map(|server| u64::from(server.full_weight())).sum();
        available >= needed
    }

    fn event(&self, service: usize, server: SocketAddr, change: Change) -> Event {
        Event { service: self.config.services[service].id, server: Some(server), what: change }
    }

    /// Whether every service has a real server that is serving, or none whose first check is still outstanding.
    pub fn is_ready(&self) -> bool {
        self.servers.iter().all(|servers| {
            servers.iter().any(ServerState::serves) || servers.iter().all(ServerState::is_decided)
        })
    }

    /// Marks all services as changed, so that the next call of [`Director::changes`] returns them all.
    pub fn mark_all_changed(&mut self) {
        self.changed = (0..self.servers.len()).collect();
    }

    /// The wanted state in the kernel of the services that have changed since the last call.
    pub fn changes(&mut self, now: Instant) -> Table {
        let due_steps = self.slow_start_steps.iter().filter(|(_, due_at)| **due_at <= now);
        let due_services: Vec<usize> = due_steps.map(|(service, _)| *service).collect();
        for service in due_services {
            self.advance_slow_starts(service, now);
        }

        std::mem::take(&mut self.changed)
            .into_iter()
            .map(|service| (self.config.services[service].id, self.pool(service, now)))
            .collect()
    }

    /// Takes the next step of a service's slow starts.
    fn advance_slow_starts(&mut self, service: usize, now: Instant) {
        self.changed.insert(service);

        let duration = self.config.services[service].slow_start;
        for server in &mut self.servers[service] {
            server.end_slow_start_after(duration, now);
        }

        if has_slow_start(&self.servers[service]) {
            self.slow_start_steps.insert(service, now + duration / SLOW_START_STEPS);
        } else {
            self.slow_start_steps.remove(&service);
        }
    }

    /// The wanted state of a service in the kernel.
    fn pool(&self, service: usize, now: Instant) -> Pool {
        let config = &self.config.services[service];
        let states = &self.servers[service];
        let uses_fallback = self.on_fallback.contains(&service);
        let scale = weight_scale(config, states);

        let mut servers = BTreeMap::new();
        for (real, state) in config.servers.iter().zip(states) {
            let full_weight = state.full_weight().saturating_mul(scale);
            // When the quorum is lost, the fallback server replaces the real servers that are left.
            let is_replaced = uses_fallback && state.serves() && full_weight > 0;

            let weight = if is_replaced || state.health.verdict != Verdict::Up {
                if !real.quiescent {
                    continue;
                }
                0
            } else if state.out_since.is_some() {
                // The server stays in the table, so that its connections can finish.
                0
            } else {
                state.ramped_weight(full_weight, config.slow_start, now)
            };
            servers.insert(real.at, Server { weight, ..real.server });
        }

        if let Some((address, fallback)) = config.fallback {
            if uses_fallback {
                servers.insert(address, fallback);
            } else if config.fallback_quiescent {
                servers.entry(address).or_insert(Server { weight: 0, ..fallback });
            }
        }
        Pool { service: config.service.clone(), servers }
    }
}

/// Whether the table sends new connections of a service to the server at `address`.
fn gets_connections(table: &Table, service: &VirtualService, address: SocketAddr) -> bool {
    let server = table.get(&service.id).and_then(|pool| pool.servers.get(&address));
    server.is_some_and(|server| server.weight > 0)
}

/// Shortens the pause after the first run of a check. The first runs all start at once, and this spreads the later
/// ones over the interval.
fn staggered(target: Target, pause: Duration) -> Duration {
    let position = (target.service * 7 + target.server + 1) as f64;
    pause.mul_f64((position * GOLDEN_RATIO_FRACTION).fract())
}

fn has_slow_start(servers: &[ServerState]) -> bool {
    servers.iter().any(|server| server.slow_start_since.is_some())
}

/// The factor for all weights of a service. They are multiplied during a slow start, so that even a weight of 1 can
/// grow in steps, unless that would exceed the kernel's limit.
fn weight_scale(service: &VirtualService, servers: &[ServerState]) -> u32 {
    let largest_scalable = MAX_WEIGHT / SLOW_START_STEPS;
    let can_scale = service.servers.iter().all(|real| real.server.weight <= largest_scalable);
    if can_scale && has_slow_start(servers) { SLOW_START_STEPS } else { 1 }
}

#[cfg(test)]
#[path = "director_test.rs"]
mod tests;
