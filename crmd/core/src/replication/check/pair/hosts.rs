//! The two machines: power, disk, runtime directory, the service, and the effects of their daemons.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::rc::Rc;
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
    Controller, Effect, Input, LastRun, Now, Planned, Saved, Service, Settings,
};
use crate::simulation::world::Disk;
use crate::storage::{self, Job, Writer};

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
    pub has_failed_disk: bool,
    pub last_ring: u64,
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
        durable_part(&self.disk).hash(state);
        self.process.as_ref().map(|it| (it.daemon.summary(), &it.ring, &it.agents)).hash(state);
    }
}

impl Host {
    /// A machine that has booted with this disk.
    pub fn new(disk: Arc<Replica>) -> Host {
        Host {
            is_on: true,
            on_since: Duration::ZERO,
            boots: 0,
            last_ring: disk.mark().era.seq,
            disk,
            has_failed_disk: false,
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
        let (replica, runtime) = (read_back(&host.disk), host.runtime.clone());
        let skips_wait = replica.mark().is_last()
            && match self.setup.bug {
                Some(Bug::LastNodeDoesNotWait) => true,
                Some(Bug::LastNodeTrustsPowerStatus) => !self.host(peer(node)).is_on,
                _ => false,
            };
        let create = move || {
            let read = |name: &str| {
                let (text, at) = runtime.saved.get(name)?;
                Some(Saved { text: text.clone(), age: now - *at })
            };
            Controller::new(settings.clone(), replica.clone())
                .with_running(runtime.running.clone())
                .with_saved(read)
                .with_lease(now + INHERITED_LEASE)
        };
        let controller = create();
        let mut quorum = controller.initial_quorum();
        quorum.wait_for_all &= !skips_wait;
        self.host_mut(node).process = Some(Process {
            daemon: Daemon::new(create, controller),
            ring: Ring::new(node, quorum),
            agents: Vec::new(),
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
        (host.is_on, host.serves, host.has_failed_disk) = (false, false, false);
        host.runtime = Runtime::default();
        host.boots += 1;
    }

    /// Queues an input for a daemon.
    pub(super) fn post(&mut self, node: NodeId, input: impl Fn() -> Input + 'static) {
        self.due.push_back((node, Rc::new(input)));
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
            Effect::Send(message) => self.process_mut(node).ring.unsent.push_back(message),
            Effect::StopWaiting if self.setup.bug == Some(Bug::WaitsForever) => {}
            Effect::StopWaiting => self.stop_waiting(node),
            Effect::Execute(operation) => self.execute(node, *operation),
            Effect::Fence(task) => self.start_agent(node, task),
            Effect::CancelFence(job) => self.cancel_agent(node, job),
            Effect::EndFenceDelay(job) => self.end_delay(node, job),
            Effect::QueryPower(query) => self.answer_query(node, *query),
            Effect::Store(_) | Effect::Mark(..) | Effect::Snapshot => self.write(node),
            Effect::Plan { generation, cib, now_s } => {
                let moment = Moment { epoch: i64::try_from(now_s).unwrap(), offset: 0 };
                let graph = schedule(&scheduler::Input::new(&cib, moment)).graph;
                self.post(node, move || {
                    Input::Planned(Planned { generation, graph: Ok(graph.clone()) })
                });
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
            Effect::Event(event) if crm_sim::seeds::is_replay() => {
                println!("{now:>9.2?} {node}: {}", event.text)
            }
            // Records for people, hints for the ring, and features that this cluster does not use.
            _ => {}
        }
    }

    fn write(&mut self, node: NodeId) {
        let replica = Arc::clone(self.process(node).daemon.replica());
        let result = match self.host(node).has_failed_disk {
            true => Err("Input/output error".to_string()),
            false => Ok(Job::Snapshot(Arc::clone(&replica)).durable()),
        };
        if result.is_ok() && self.setup.bug != Some(Bug::WritesAreLost) {
            self.host_mut(node).disk = replica;
        }
        self.post(node, move || Input::Stored(result.clone()));
    }

    fn execute(&mut self, node: NodeId, operation: Operation) {
        let is_service = operation.agent.class != "stonith";
        match operation.action.as_str() {
            "start" if is_service => {
                self.check_start(node);
                self.host_mut(node).serves = true;
            }
            "stop" if is_service => self.host_mut(node).serves = false,
            _ => {}
        }
        let is_stopped = operation.action == "monitor" && !(is_service && self.host(node).serves);
        self.process_mut(node).calls += 1;
        let result = OperationResult {
            operation,
            call_id: CallId(self.process(node).calls),
            status: ExecutionStatus::Done,
            exit: ExitCode(if is_stopped { 7 } else { 0 }),
            exit_reason: String::new(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            queue_time: Duration::ZERO,
            metadata: None,
            exec_time: Duration::ZERO,
            implementation: None,
        };
        self.post(node, move || Input::Operation(Box::new(result.clone())));
    }
}
