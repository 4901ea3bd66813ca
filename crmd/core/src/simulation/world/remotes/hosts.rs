//! A remote host: its power, its daemon and its agents.

use crm_remote::link::{Command, Event};

use super::*;
use crate::simulation::world::WATCHDOG;

/// The link that has ordered an operation: its member, and a number that is unique in the world.
pub(super) type Client = (NodeId, u64);

/// How long a slow start or stop takes.
const SLOW: Ms = 4_000;

struct Job {
    op: Box<Operation>,
    client: Client,
    /// The daemon that has started the agent. The agent survives it.
    daemon: u64,
    due: Ms,
    /// The last result of a recurring operation.
    last: Option<i32>,
}

/// One remote host or guest.
#[derive(Default)]
pub struct Host {
    /// The resource that runs a guest, and the member on which it runs.
    pub container: Option<String>,
    pub place: Option<NodeId>,
    is_on: bool,
    pub boots_at: Option<Ms>,
    /// Counts the starts of the daemon.
    pub(super) daemon: u64,
    /// Since when the daemon runs, if it does.
    pub(super) since: Option<Ms>,
    /// The daemon has been told to stop, and waits for its clients to disconnect.
    pub is_leaving: bool,
    /// The administrator starts the daemon again once it has stopped.
    pub is_restarted: bool,
    pub frozen_until: Ms,
    /// The members that cannot reach it.
    pub cut: BTreeSet<NodeId>,
    pub has_wrong_key: bool,
    pub is_slow: bool,
    pub stops_slowly: bool,
    pub cannot_stop: bool,
    /// What was running when the host last lost its power.
    pub killed: BTreeMap<String, bool>,
    /// How long the host may be without a holder, if it has a watchdog to enforce that.
    lease: Option<Ms>,
    /// When a holder was last heard.
    pub(super) renewed: Ms,
    /// The watchdog is no longer fed.
    resets_at: Option<Ms>,
    /// What runs, and whether it is promoted.
    pub services: BTreeMap<String, bool>,
    /// What ran when the host crashed. The cluster cannot know that it has stopped.
    pub(super) unconfirmed: BTreeMap<String, bool>,
    jobs: Vec<Job>,
}

impl Host {
    pub(super) fn new(container: Option<&str>) -> Host {
        let boots_at = container.is_none().then_some(0);
        Host { container: container.map(str::to_string), boots_at, ..Host::default() }
    }

    pub(super) fn is_responsive(&self, now: Ms) -> bool {
        self.is_on && now >= self.frozen_until
    }

    pub(super) fn power_off(&mut self) {
        self.kill_daemon();
        if self.is_on {
            self.killed = std::mem::take(&mut self.services);
        }
        self.jobs.clear();
        (self.is_on, self.boots_at, self.frozen_until) = (false, None, 0);
    }

    pub fn crash(&mut self) {
        if self.container.is_none() {
            self.unconfirmed.extend(self.services.clone());
        }
        self.power_off();
    }

    /// Agents that are running complete, and queued operations are lost.
    pub fn kill_daemon(&mut self) {
        (self.since, self.is_leaving) = (None, false);
        let mut busy = BTreeSet::new();
        self.jobs.retain(|job| job.op.interval.is_zero() && busy.insert(job.op.resource.clone()));
    }

    /// The daemon that was told to stop exits.
    pub(super) fn exit(&mut self, now: Ms) {
        self.kill_daemon();
        self.boots_at = self.boots_at.or(self.is_restarted.then_some(now + 1_000));
    }

    /// Powers the host on and starts its daemon, unless they run.
    pub fn start(&mut self, now: Ms) {
        (self.is_on, self.boots_at) = (self.container.is_none() || self.place.is_some(), None);
        if self.is_on && self.since.is_none() {
            self.since = Some(now);
            self.daemon += 1;
        }
    }

    /// Applies a value of `stonith-watchdog-timeout`, as `crm remoted` does.
    pub(super) fn arm(&mut self, value: &str) {
        let within = crm_core::scalar::milliseconds(value).filter(|ms| *ms > 0);
        self.lease = within.map(|ms| ms - WATCHDOG - 1_000);
    }

    /// Returns whether the watchdog resets the host now. A host that has crashed counts as reset at the same time.
    fn is_reset(&mut self, now: Ms) -> bool {
        let is_starting = self.jobs.iter().any(|job| job.op.action == "start");
        let is_active = is_starting || !(self.services.is_empty() && self.unconfirmed.is_empty());
        if is_active && self.lease.is_some_and(|lease| now >= self.renewed + lease) {
            self.resets_at.get_or_insert(now + WATCHDOG);
        }
        self.resets_at.take_if(|at| now >= *at).is_some()
    }

    /// A member has connected, and probes the host. The watchdog of a boot that has crashed cannot reset this one.
    pub(super) fn forget_crash(&mut self) {
        if !std::mem::take(&mut self.unconfirmed).is_empty() {
            self.resets_at = None;
        }
    }

    /// Ends every fault.
    pub fn repair(&mut self, now: Ms) {
        (self.frozen_until, self.has_wrong_key, self.is_slow, self.cannot_stop) =
            (0, false, false, false);
        self.cut.clear();
        self.start(now);
    }

    pub(super) fn cancel(&mut self, is_meant: impl Fn(&Operation) -> bool) {
        self.jobs.retain(|job| job.op.interval.is_zero() || !is_meant(&job.op));
    }

    /// Takes a command. `duration` is how long an agent will run.
    pub(super) fn obey(&mut self, client: Client, command: Command, now: Ms, duration: Ms) {
        match command {
            Command::Execute(op) => {
                let keeps_monitors = matches!(&*op.action, "monitor" | "notify");
                self.cancel(|old| {
                    let is_replaced = (&old.action, old.interval) == (&op.action, op.interval);
                    old.resource == op.resource && (is_replaced || !keeps_monitors)
                });
                let earlier = self.jobs.iter().filter(|job| {
                    job.op.resource == op.resource
                        && job.op.interval.is_zero()
                        && job.daemon == self.daemon
                });
                let is_slow = match op.action.as_str() {
                    "start" => self.is_slow,
                    action => action == "stop" && self.stops_slowly,
                };
                let duration = if is_slow { SLOW } else { duration };
                let due = earlier.map(|job| job.due).fold(now, Ms::max) + duration;
                self.jobs.push(Job { op, client, daemon: self.daemon, due, last: None });
            }
            Command::Cancel { resource, action, interval } => {
                self.cancel(|op| {
                    (&op.resource, &op.action, op.interval) == (&resource, &action, interval)
                });
            }
            Command::CancelAll { resource } | Command::Forget { resource } => {
                self.cancel(|op| op.resource == resource);
            }
            Command::CheckWatchdog(value) => self.arm(&value),
            Command::AnswerShutdown { accepted: false } => self.exit(now),
            _ => {}
        }
    }

    /// Runs an agent, and returns its exit status.
    fn run_agent(&mut self, op: &Operation) -> i32 {
        let role = self.services.get(&op.resource).copied();
        match (op.action.as_str(), role) {
            ("start", None) | ("demote", Some(_)) => {
                _ = self.services.insert(op.resource.clone(), false)
            }
            ("promote", Some(_)) => _ = self.services.insert(op.resource.clone(), true),
            ("stop", Some(_)) if self.cannot_stop => return 1,
            ("stop", _) => _ = self.services.remove(&op.resource),
            ("monitor", Some(true)) => return 8,
            ("monitor" | "promote" | "demote", None) => return 7,
            _ => {}
        }
        0
    }

    fn next_due(&mut self, now: Ms) -> Option<Job> {
        let due = self.jobs.iter().enumerate().filter(|(_, job)| job.due <= now);
        let (at, _) = due.min_by_key(|(_, job)| job.due).filter(|_| self.is_responsive(now))?;
        Some(self.jobs.remove(at))
    }
}

impl World {
    pub(super) fn run_hosts(&mut self) {
        let (now, mut due) = (self.now, Vec::new());
        for (name, host) in &mut self.remotes.hosts {
            if host.is_reset(now) {
                let boots_at = if host.is_on { Some(now + 3_000) } else { host.boots_at };
                host.power_off();
                host.unconfirmed.clear();
                (host.lease, host.boots_at) = (None, boots_at);
                self.seen.note("remote: host reset by its watchdog");
            }
            if host.boots_at.is_some_and(|at| at <= now) {
                host.start(now);
            }
            due.extend(std::iter::from_fn(|| host.next_due(now)).map(|job| (name.clone(), job)));
        }
        due.sort_by_key(|(_, job)| job.due);
        due.into_iter().for_each(|(name, job)| self.finish_job(&name, job));
    }

    fn finish_job(&mut self, name: &str, mut job: Job) {
        let host = self.remotes.hosts.get_mut(name).expect("the host exists");
        let rc = host.run_agent(&job.op);
        let is_heard = job.last.replace(rc) != Some(rc) && host.daemon == job.daemon;
        let (op, client) = (job.op.clone(), job.client);
        if op.interval.is_zero() {
            self.remotes.operations += 1;
            self.trace_host(
                name,
                format_args!("{} {} for {}: {rc}", op.action, op.resource, client.0),
            );
        } else {
            job.due = self.now + supervisors::ms(op.interval);
            host.jobs.push(job);
        }
        if op.action == "start" && !op.params.contains_key("CRM_meta_clone") {
            *self.starts.entry(op.resource.clone()).or_default() += 1;
        }
        if matches!(&*op.action, "start" | "promote") && rc == 0 {
            self.check_host_activation(name, &op);
        }
        if is_heard {
            let result = OperationResult {
                operation: *op,
                call_id: CallId(self.remotes.operations),
                status: ExecutionStatus::Done,
                exit: ExitCode(rc),
                exit_reason: String::new(),
                stdout: Vec::new(),
                stderr: Vec::new(),
                queue_time: Duration::ZERO,
                metadata: None,
                exec_time: Duration::from_millis(3),
                implementation: None,
            };
            self.remotes.reply(name, client, Event::Result(Box::new(result)));
        }
    }
}
