//! The two machines: power, disk, runtime directory, the service, and the effects of their daemons.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use crm_core::rules::Moment;
use crm_core::scheduler::{self, schedule};
use crm_lrm::operation::{CallId, ExecutionStatus, ExitCode, Operation, OperationResult};
use crm_messaging::group::{Departure, NodeId};

use super::daemon::{Daemon, durable_part};
use super::devices::Agent;
use super::rings::Ring;
use super::{Bug, NODES, Pair, peer};
use crate::controller::replica::Replica;
use crate::controller::{
    Controller, Effect, FenceState, Input, LastRun, Now, Planned, Saved, Service, Settings,
};
use crate::simulation::world::Disk;
use crate::storage::{self, Job, Writer};

const SUCCESS: ExitCode = ExitCode(0);
const NOT_RUNNING: ExitCode = ExitCode(7);
const PROMOTED: ExitCode = ExitCode(8);

const WALL_CLOCK_MS: u64 = 1_795_000_000_000;
/// The time that a supervisor gives a new daemon to gain quorum, if there is no fencing.
const INHERITED_LEASE: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Host {
    pub is_on: bool,
    on_since: Duration,
    pub boots: u32,
    /// The replica at the last write that succeeded.
    pub disk: Arc<Replica>,
    /// Also on the disk. It is kept only for a device that switches off.
    fence_state: FenceState,
    pub has_failed_disk: bool,
    pub last_ring: u64,
    /// An instance of the service has been started.
    is_started: bool,
    /// It is promoted too, if it is promotable.
    pub serves: bool,
    runtime: Runtime,
    pub process: Option<Process>,
}

/// The files that do not survive a reboot.
#[derive(Clone, Default)]
struct Runtime {
    last_run: LastRun,
    running: BTreeMap<String, Service>,
    /// Each with the time at which it was written.
    saved: BTreeMap<&'static str, (String, Duration)>,
}

/// A daemon, and all that ends with it.
#[derive(Clone)]
pub struct Process {
    pub daemon: Daemon,
    pub ring: Ring,
    pub agents: Vec<Agent>,
    pub yields_vote: bool,
    calls: u64,
    is_leaving: bool,
}

impl Process {
    pub fn is_alone(&self) -> bool {
        self.ring.view.members.len() == 1
    }
}

impl Hash for Host {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.is_on, self.has_failed_disk, self.serves, self.runtime.last_run as u8).hash(state);
        (self.is_started, durable_part(&self.disk), self.fence_state.owes_power_on()).hash(state);
        if let Some(process) = &self.process {
            (process.daemon.summary(), &process.ring, &process.agents, process.yields_vote)
                .hash(state);
        }
    }
}

impl Host {
    /// Whether its daemon has recorded that no commit can have been made without it.
    pub fn is_current(&self) -> bool {
        self.process.is_some() && self.runtime.last_run == LastRun::Active
    }

    /// A machine that has booted with this disk.
    pub fn new(disk: Arc<Replica>) -> Host {
        Host {
            is_on: true,
            on_since: Duration::ZERO,
            boots: 0,
            last_ring: disk.mark().era.seq,
            disk,
            fence_state: FenceState::default(),
            has_failed_disk: false,
            is_started: false,
            serves: false,
            runtime: Runtime::default(),
            process: None,
        }
    }
}

/// What the real store keeps of a replica.
fn read_back(replica: &Arc<Replica>) -> Replica {
    let disk = Disk::default();
    Writer::open(disk.clone()).unwrap().write(vec![Job::Snapshot(Arc::clone(replica))]).unwrap();
    storage::open(&disk).unwrap().0
}

impl Pair {
    pub(super) fn process(&self, node: NodeId) -> &Process {
        self.host(node).process.as_ref().expect("the daemon runs")
    }

    pub(super) fn process_mut(&mut self, node: NodeId) -> &mut Process {
        self.host_mut(node).process.as_mut().expect("the daemon runs")
    }

    pub(super) fn start_daemon(&mut self, node: NodeId) {
        let (host, now) = (self.host(node), self.now);
        let settings = Settings {
            incarnation: format!("{:08}-0000-0000-0000-{:012}", node.0, now.as_millis()),
            boot: format!("boot-{node}-{}", host.boots),
            booted_by_ms: i64::try_from(host.on_since.as_millis()).ok(),
            last_run: host.runtime.last_run,
            ..Settings::new(&self.setup.conf(), node)
        };
        let replica = read_back(&host.disk);
        let skips_wait = replica.mark().is_last()
            && match self.setup.bug {
                Some(Bug::LastNodeDoesNotWait) => true,
                Some(Bug::LastNodeTrustsPowerStatus) => !self.host(peer(node)).is_on,
                _ => false,
            };
        let read = |name: &str| {
            let (text, at) = host.runtime.saved.get(name)?;
            Some(Saved { text: text.clone(), age: now - *at })
        };
        let controller = Controller::new(settings, replica)
            .with_running(host.runtime.running.clone())
            .with_saved(read)
            .with_fence_state(host.fence_state.clone())
            .with_lease(now + INHERITED_LEASE);
        let mut quorum = controller.initial_quorum();
        quorum.wait_for_all &= !skips_wait;
        self.host_mut(node).process = Some(Process {
            daemon: Daemon::new(controller),
            ring: Ring::new(node, quorum),
            agents: Vec::new(),
            yields_vote: false,
            calls: 0,
            is_leaving: false,
        });
        self.form(&[node], Departure::Lost);
    }

    pub(super) fn end_daemon(&mut self, node: NodeId) {
        self.host_mut(node).process = None;
        self.due.retain(|(to, _)| *to != node);
        self.vote.take_if(|holder| *holder == node);
    }

    pub(super) fn power_on(&mut self, node: NodeId) {
        if !std::mem::replace(&mut self.host_mut(node).is_on, true) {
            self.host_mut(node).on_since = self.now;
        }
    }

    pub(super) fn power_off(&mut self, node: NodeId) {
        self.end_daemon(node);
        self.note_power_loss(node);
        let host = self.host_mut(node);
        host.is_on = false;
        host.is_started = false;
        host.serves = false;
        host.has_failed_disk = false;
        host.runtime = Runtime::default();
        host.boots += 1;
    }

    /// Queues an input for a daemon.
    pub(super) fn post(&mut self, node: NodeId, input: Input) {
        self.due.push_back((node, input));
    }

    /// Handles all inputs that need neither time nor another step.
    pub(super) fn settle(&mut self) {
        loop {
            if let Some((node, input)) = self.due.pop_front() {
                let wall_ms = WALL_CLOCK_MS + u64::try_from(self.now.as_millis()).unwrap();
                let now = Now { mono: self.now, wall_ms };
                for effect in self.process_mut(node).daemon.handle(now, input) {
                    self.perform(node, effect);
                }
            } else if !self.order_message() && !self.finish_leaving() {
                break;
            }
        }
        let processes = self.hosts.iter_mut().filter_map(|host| host.process.as_mut());
        processes.for_each(|process| process.daemon.summarize());
    }

    /// Ends a daemon that has left, if there is one.
    fn finish_leaving(&mut self) -> bool {
        let is_leaving =
            |node: &NodeId| self.host(*node).process.as_ref().is_some_and(|it| it.is_leaving);
        let Some(node) = NODES.into_iter().find(is_leaving) else { return false };
        let (is_heard, restarts) = (self.are_together(), self.process(node).daemon.is_restarting());
        self.end_daemon(node);
        if is_heard {
            self.form(&[peer(node)], Departure::Left);
        }
        if restarts {
            self.start_daemon(node);
        }
        true
    }

    fn perform(&mut self, node: NodeId, effect: Effect) {
        let now = self.now;
        match effect {
            Effect::Send(message) => self.send(node, message),
            Effect::YieldVote(_) if self.setup.bug == Some(Bug::VoteIsNotYielded) => {}
            Effect::YieldVote(yields) => self.process_mut(node).yields_vote = yields,
            Effect::StopWaiting if self.setup.bug == Some(Bug::WaitsForever) => {}
            Effect::StopWaiting => self.stop_waiting(node),
            Effect::Execute(operation) => self.execute(node, *operation),
            Effect::Fence(task) => self.start_agent(node, task),
            Effect::CancelFence(job) => self.cancel_agent(node, job),
            Effect::KillFence(job) => self.kill_agent(node, job),
            Effect::EndFenceDelay { job, is_off } => self.end_delay(node, job, is_off),
            Effect::KeepFenceState(state) if self.setup.switches_off => {
                self.host_mut(node).fence_state = state;
            }
            Effect::QueryPower(query) => self.answer_query(node, *query),
            Effect::Store(_) | Effect::Mark(..) | Effect::Snapshot => self.write(node),
            Effect::Plan { generation, cib, now_s } => {
                let moment = Moment { epoch: i64::try_from(now_s).unwrap(), offset: 0 };
                let graph = schedule(&scheduler::Input::new(&cib, moment)).graph;
                self.post(node, Input::Planned(Planned { generation, graph: Ok(graph) }));
            }
            Effect::Reply(id, reply) => self.note_reply(node, id, &reply),
            Effect::RecordRun(run) => self.host_mut(node).runtime.last_run = run,
            Effect::KeepRunning { resource, service: Some(service) } => {
                self.host_mut(node).runtime.running.insert(resource, service);
            }
            Effect::KeepRunning { resource, service: None } => {
                self.host_mut(node).runtime.running.remove(&resource);
            }
            Effect::Save { name, text: Some(text) } => {
                self.host_mut(node).runtime.saved.insert(name, (text, now));
            }
            Effect::Save { name, text: None } => _ = self.host_mut(node).runtime.saved.remove(name),
            Effect::Leave => self.process_mut(node).is_leaving = true,
            Effect::GiveUp { reason, .. } => panic!("{node} gives up: {reason}"),
            Effect::Event(event) if self.is_logged => {
                println!("{now:>9.2?} {node}: {}", event.text)
            }
            // Records for people, hints for the ring, and features that this cluster does not use.
            _ => {}
        }
    }

    fn write(&mut self, node: NodeId) {
        let replica = Arc::new(self.process(node).daemon.replica().clone());
        let result = match self.host(node).has_failed_disk {
            true => Err("Input/output error".to_string()),
            false => Ok(Job::Snapshot(Arc::clone(&replica)).durable()),
        };
        if result.is_ok() && self.setup.bug != Some(Bug::WritesAreLost) {
            self.host_mut(node).disk = replica;
        }
        self.post(node, Input::Stored(result));
    }

    fn run_service_agent(&mut self, node: NodeId, action: &str) -> ExitCode {
        let is_promotable = self.setup.is_promotable;
        if action == if is_promotable { "promote" } else { "start" } {
            self.check_start(node);
            self.host_mut(node).serves = true;
        } else if matches!(action, "demote" | "stop") {
            self.check_stop(node);
            self.host_mut(node).serves = false;
        }

        let host = self.host_mut(node);
        match action {
            "start" | "stop" => host.is_started = action == "start",
            "monitor" if !host.is_started => return NOT_RUNNING,
            "monitor" if host.serves && is_promotable => return PROMOTED,
            _ => {}
        }
        SUCCESS
    }

    fn execute(&mut self, node: NodeId, operation: Operation) {
        let exit = match operation.agent.class.as_str() {
            "stonith" if operation.action == "monitor" => NOT_RUNNING,
            "stonith" => SUCCESS,
            _ => self.run_service_agent(node, &operation.action),
        };
        self.process_mut(node).calls += 1;
        let result = OperationResult {
            operation,
            call_id: CallId(self.process(node).calls),
            status: ExecutionStatus::Done,
            exit,
            exit_reason: String::new(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            queue_time: Duration::ZERO,
            metadata: None,
            exec_time: Duration::ZERO,
            implementation: None,
        };
        self.post(node, Input::Operation(Box::new(result)));
    }
}
