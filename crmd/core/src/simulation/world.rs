//! The simulated world: machines, disks, agents, devices and clients around real controllers.

mod agents;
mod bmcs;
mod clients;
mod corosync;
mod devices;
mod disks;
mod faults;
mod fence_agents;
mod invariants;
mod machines;
mod majority;
mod node_lists;
mod power;
mod promotions;
mod quorum_policy;
mod remotes;
mod rings;
mod safety;
mod saved;
mod self_fencing;
mod situations;
mod supervisors;
mod surroundings;
pub mod things;
mod trouble;
mod wires;
mod witness;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use crm_api::proto;
use crm_core::cib::{Element, Version};
use crm_core::rules::Moment;
use crm_core::scheduler::{Input as SchedulerInput, schedule};
use crm_lrm::operation::{CallId, ExecutionStatus, ExitCode, Operation, OperationResult};
use crm_lrm::secrets::Secret;
use crm_messaging::group::{Departure, NodeId, RingId, View};
use crm_sim::Generators;

use super::coverage::Coverage;
use super::digest::Digest;
use super::large::Meter;
use super::planted::{Bug, forget_pending};
use crate::controller::hooks::{Inspector, inspect, tamper};
use crate::controller::replica::Replica;
use crate::controller::{
    Controller, Effect, FenceState, FenceTask, FenceVerdict, Input, LastRun, Now, Planned, Reply,
    Request, RequestId, Service, Settings, watchdog_wait,
};
use crate::storage::{Job, Writer};
use crate::watch::End;
pub use agents::LONGEST_MIGRATION;
pub use bmcs::Model;
pub use corosync::Flaw;
use crm_messaging::proto::peer::Finding;
pub use devices::LOGIN_TIMEOUT;
pub use disks::Disk;
pub use node_lists::cluster_conf;
pub use power::Status;
pub use self_fencing::{MSGWAIT, WATCHDOG};
pub use situations::some_variant;
use supervisors::Supervisors;
pub use surroundings::Surroundings;

/// The success of an ideal device, which reboots in one request and declares nothing.
const DONE: FenceVerdict = FenceVerdict::Done(crm_lrm::fencing::Switching::Unknown);

/// Of an agent.
type Parameters = BTreeMap<String, String>;

fn own_parameters(op: &Operation) -> Parameters {
    let own = op.params.iter().filter(|(name, _)| !name.starts_with("CRM_meta_"));
    own.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Milliseconds of simulated time.
type Ms = u64;

#[derive(Debug)]
enum Later {
    Ended(Box<Operation>, u64),
    Recur(Box<Operation>, u64),
    Plan(u64, Box<Element>, u64),
    /// An ideal device finishes, or the agent of a BMC logs in. Its delay ends at the given time.
    Fenced(FenceTask, Ms),
    FenceStep(fence_agents::FenceAgent),
    PowerStatus(Box<crate::controller::PowerQuery>, Option<bmcs::Session>),
    Found(Box<Finding>),
    SecretStored(Box<Secret>),
    Confirmed(u64, String),
    FenceEnded(u64, String, FenceVerdict),
    /// The sender of a message on the sbd disk has waited long enough.
    Delivered(u64, String),
    /// The disk gets to this.
    Write(Box<Job>),
    /// The ring has noticed that this node is silent.
    Missed(NodeId),
    /// The agent was killed at its timeout.
    TimedOut(Box<Operation>, u64),
}

struct Node {
    controller: Controller,
    started_with: crm_messaging::config::ClusterConf,
    writer: Writer,
    /// The version that it has shown last.
    shown: (Version, crate::controller::replica::Chain),
    /// It has dropped the commit of that version, and has not passed the version yet.
    has_dropped: bool,
    /// Messages it has sent and the ring has not ordered.
    unsent: VecDeque<Bytes>,
    /// How much of its ring's order it has taken.
    taken: usize,
    ring: RingId,
    /// Whether that ring has quorum, whatever the controller has heard.
    quorate: bool,
    /// Since when the controller has known that it has none.
    inquorate_since: Option<Ms>,
    /// What the real ring has delivered and the main loop has not taken.
    heard: VecDeque<crm_messaging::totem::Effect>,
    /// Pending work, by time and a number that keeps the order.
    later: BTreeMap<(Ms, u64), Later>,
    /// Recurring operations that have not been cancelled, and their last exit code.
    recurring: BTreeMap<(String, String, Duration), (u64, Option<i32>)>,
    calls: u64,
    /// Executors run one operation at a time per resource.
    busy: BTreeMap<String, Ms>,
    records: promotions::Records,
}

impl Node {
    fn inspect(&self) -> Inspector<'_> {
        inspect(&self.controller)
    }
}

/// In the place of a sender: a message is missing from here on.
const GAP: NodeId = NodeId(0);

struct Ring {
    members: BTreeSet<NodeId>,
    order: Vec<(NodeId, Bytes)>,
}

/// The whole simulated cluster.
///
/// It has many fields, and methods in every file of `world/`, because it is a test fixture: each fault is a switch that
/// tests set directly, and the invariants compare the state of all its parts.
pub struct World {
    count: u32,
    generators: Generators,
    now: Ms,
    number: u64,
    nodes: BTreeMap<NodeId, Node>,
    disks: BTreeMap<NodeId, Disk>,
    rings: BTreeMap<RingId, Ring>,
    last_ring: u64,
    /// Which resources run on which machine, whoever knows it.
    active: BTreeSet<(NodeId, String)>,
    /// What each of them was started with: with other parameters an agent does not see it.
    works_with: BTreeMap<(NodeId, String), Parameters>,
    /// Resources that were started while they ran with other parameters, which nobody stopped.
    pub left_over: Vec<String>,
    /// What daemons have kept of what runs with what.
    kept: BTreeMap<NodeId, BTreeMap<String, Service>>,
    starts: BTreeMap<String, u64>,
    /// The files that daemons have saved, and when.
    saved: BTreeMap<(NodeId, String), (String, Ms)>,
    /// Every operation that was begun: when, where, and as `ACTION RESOURCE`.
    pub operations: Vec<(Ms, NodeId, String)>,
    pub fenced: BTreeSet<NodeId>,
    pub fencings: u64,
    /// Which device has switched on whom, and where it ran.
    pub unfenced: Vec<(String, NodeId, NodeId)>,
    pub fencing_works: bool,
    /// What was asked of each device, in order: the device, the action and the target.
    pub fence_calls: Vec<(String, String, NodeId)>,
    /// How long each of them had to wait before that.
    pub fence_delays: Vec<Duration>,
    /// Calls of devices that fail, by device and action.
    pub broken_calls: BTreeSet<(&'static str, &'static str)>,
    /// Devices whose login times out, as that of a BMC without power.
    pub dead_devices: BTreeSet<&'static str>,
    /// Calls of devices whose node dies of them before it can say so.
    pub deadly_call: Option<(&'static str, &'static str)>,
    /// A fenced node is back in the ring before its device has answered.
    pub reboots_at_once: bool,
    /// A fenced node is back, and its device has answered, before anybody notices: the ring stands
    /// Still until then.
    pub stands_still: bool,
    /// How long after its end a fenced node is missed by the ring.
    pub missed_after: Ms,
    /// How long after a reboot at once its device answers.
    pub answers_after: Ms,
    /// How often somebody who was in the ring has been called dead.
    pub called_dead: u64,
    /// The state of the fence devices on each disk.
    fence_states: BTreeMap<NodeId, FenceState>,
    /// The secrets on each disk.
    pub secrets: BTreeMap<NodeId, BTreeMap<String, Secret>>,
    /// How often each machine has lost its power.
    boots: BTreeMap<NodeId, u64>,
    /// The start of this one takes a minute.
    pub slow: Option<&'static str>,
    /// It never finds what it is to look up.
    pub mute: Option<NodeId>,
    pub replies: Vec<Reply>,
    /// Which requests were answered, and whether with success.
    pub answers: BTreeMap<u64, bool>,
    /// Each of two nodes is quorate alone once both were seen (`two_node`, `wait_for_all`).
    pub two_node: bool,
    /// Whether a node that has started needs both once.
    pub waits_for_all: bool,
    seen_all: BTreeSet<NodeId>,
    /// The documents of two members when they were last found equal.
    agreed: BTreeMap<(NodeId, NodeId), (Element, Element)>,
    /// Only one in so many chances to compare documents is taken. The copy that a comparison keeps makes a member copy
    /// the list of all nodes or resources at its next change, which would dominate a benchmark.
    pub compares_every: usize,
    chances_to_compare: usize,
    /// For a benchmark: the CPU time of the controllers and the scheduler, without that of the simulator and its checks.
    pub meter: Meter,
    /// Reads that were sent when a node dropped a commit: when, and the version that the node had shown.
    reads: BTreeMap<u64, (Ms, Version)>,
    /// The nodes that stand for an earlier release, with its feature level.
    pub levels: BTreeMap<NodeId, u32>,
    /// Disks that take nothing: an error, or no answer at all.
    pub full_disk: BTreeSet<NodeId>,
    pub hung_disk: BTreeSet<NodeId>,
    /// When each disk has taken what it was given.
    disk_busy: BTreeMap<NodeId, Ms>,
    /// Daemons that are in the ring and do nothing.
    pub frozen: BTreeSet<NodeId>,
    /// Disks and main loops fail, too.
    pub is_harsh: bool,
    /// The wall clock of every machine jumps all the time, years at once.
    pub clocks_jump: bool,
    /// What it shows at the beginning.
    wall: Ms,
    /// Something is wrong with every daemon.
    pub bug: Option<Bug>,
    /// Starts follow their order. Not so where a test breaks things in between.
    pub is_strict: bool,
    /// Nothing may be started or stopped.
    pub maintenance: bool,
    /// The start of this one fails after its service has come up.
    pub broken_start: Option<&'static str>,
    /// The recurring monitor of this one says that it does not run, though it does.
    pub lying_monitor: Option<&'static str>,
    /// This one cannot be stopped.
    pub broken_stop: Option<&'static str>,
    /// What each disk has said it has, where it is behind.
    behind: BTreeMap<NodeId, Job>,
    /// Daemons whose main loop goes round and that do nothing with what it brings.
    pub stuck: BTreeSet<NodeId>,
    /// A device says that it has fenced a node, which lives on.
    pub lies: bool,
    /// The most agents that have worked at the same time.
    pub at_once: usize,
    /// How often the scheduler was asked.
    pub plans: u64,
    /// A stop of this one takes so long.
    pub slow_stop: Option<(&'static str, Ms)>,
    /// The notifications after stops: where each has run, and the nodes that it names.
    pub stops_notified: Vec<(NodeId, String)>,
    /// The device of a node that is back at once says in the end that it has failed.
    pub denies: bool,
    /// Agents are killed at their time-outs, as the real executor does; else they have all the time.
    pub kills_agents: bool,
    /// What ran twice is noted, and the run goes on.
    pub twice: Option<Vec<String>>,
    /// The cluster counts as large, whatever its size: for every second seed.
    pub is_large: bool,
    /// A plan takes so much longer.
    pub slow_plan: Ms,
    /// The first run of every recurring operation takes this much longer.
    pub slow_monitor: Ms,
    /// The result of a start of this one never comes.
    pub lost_result: Option<&'static str>,
    /// Nodes that have had an input since the invariants were checked.
    touched: BTreeSet<NodeId>,
    supervisors: Supervisors,
    /// The real rings; without them messages go through an ordered channel.
    wires: Option<Box<crm_sim::ring::World>>,
    /// The Corosync engine, which then takes the place of those rings.
    corosync: Option<Box<corosync::Engine>>,
    /// Processes that are stopped, and until when.
    stopped: BTreeMap<NodeId, Ms>,
    files: BTreeMap<NodeId, node_lists::Files>,
    witness: Option<witness::Witness>,
    /// Nodes that do not reach the quorum device.
    pub no_witness: BTreeSet<NodeId>,
    pub self_fencing: self_fencing::SelfFencing,
    pub power: power::Power,
    surroundings: Surroundings,
    /// The fence device cuts a node off from network and storage, and leaves it running.
    pub is_fabric: bool,
    /// The nodes that it has cut off.
    isolated: BTreeSet<NodeId>,
    unplugged: BTreeSet<(NodeId, NodeId)>,
    /// A stop of this one does not end before its timeout.
    pub hanging_stop: Option<&'static str>,
    /// How often an operator has confirmed that a node is off.
    confirmations: u64,
    pub things: things::Things,
    pub safety: safety::Safety,
    quorum_policy: quorum_policy::QuorumPolicy,
    pub remotes: remotes::Remotes,
    pub seen: Coverage,
    /// Everything is told.
    log: bool,
    digest: Option<Digest>,
}

impl World {
    pub fn new(count: u32, seed: u64) -> World {
        World {
            count,
            generators: Generators::new(seed),
            now: 1_000,
            number: 0,
            nodes: BTreeMap::new(),
            disks: BTreeMap::new(),
            rings: BTreeMap::new(),
            last_ring: 0,
            active: BTreeSet::new(),
            works_with: BTreeMap::new(),
            left_over: Vec::new(),
            kept: BTreeMap::new(),
            starts: BTreeMap::new(),
            saved: BTreeMap::new(),
            operations: Vec::new(),
            fenced: BTreeSet::new(),
            fencings: 0,
            unfenced: Vec::new(),
            fencing_works: true,
            fence_calls: Vec::new(),
            fence_delays: Vec::new(),
            broken_calls: BTreeSet::new(),
            dead_devices: BTreeSet::new(),
            deadly_call: None,
            reboots_at_once: false,
            stands_still: false,
            missed_after: 0,
            answers_after: 400,
            called_dead: 0,
            fence_states: BTreeMap::new(),
            secrets: BTreeMap::new(),
            boots: BTreeMap::new(),
            slow: None,
            mute: None,
            replies: Vec::new(),
            answers: BTreeMap::new(),
            two_node: false,
            waits_for_all: true,
            seen_all: BTreeSet::new(),
            agreed: BTreeMap::new(),
            compares_every: 1,
            chances_to_compare: 0,
            meter: Meter::default(),
            reads: BTreeMap::new(),
            levels: BTreeMap::new(),
            full_disk: BTreeSet::new(),
            hung_disk: BTreeSet::new(),
            disk_busy: BTreeMap::new(),
            frozen: BTreeSet::new(),
            is_harsh: false,
            clocks_jump: false,
            wall: Surroundings::default().first_wall_time(),
            bug: None,
            is_strict: false,
            maintenance: false,
            broken_start: None,
            lying_monitor: None,
            broken_stop: None,
            behind: BTreeMap::new(),
            stuck: BTreeSet::new(),
            lies: false,
            at_once: 0,
            plans: 0,
            slow_stop: None,
            stops_notified: Vec::new(),
            denies: false,
            kills_agents: false,
            twice: None,
            is_large: seed % 2 == 1,
            slow_plan: 0,
            slow_monitor: 0,
            lost_result: None,
            touched: BTreeSet::new(),
            supervisors: Supervisors::default(),
            wires: None,
            corosync: None,
            stopped: BTreeMap::new(),
            files: BTreeMap::new(),
            witness: None,
            no_witness: BTreeSet::new(),
            self_fencing: Default::default(),
            power: Default::default(),
            surroundings: Surroundings::default(),
            is_fabric: false,
            isolated: BTreeSet::new(),
            unplugged: BTreeSet::new(),
            hanging_stop: None,
            confirmations: 0,
            things: Default::default(),
            safety: Default::default(),
            quorum_policy: Default::default(),
            remotes: Default::default(),
            seen: Coverage::default(),
            log: crm_sim::seeds::is_replay(),
            digest: Digest::from_env(seed),
        }
    }

    /// To be called before any node starts.
    pub fn set_surroundings(&mut self, surroundings: Surroundings) {
        (self.surroundings, self.wall) = (surroundings, surroundings.first_wall_time());
    }

    pub fn surroundings(&self) -> Surroundings {
        self.surroundings
    }

    /// A number below `bound`, for a test's choice of faults and work. The world itself uses [`World::draw`].
    pub fn random(&mut self, bound: u64) -> u64 {
        self.draw("script", bound)
    }

    /// From here on, [`World::random`] depends only on the seed and the name of this step.
    pub fn begin_step(&mut self, step: &str) {
        self.generators.restart("script", step);
    }

    /// A number below `bound` from the generator for one purpose, so that it shifts no draw for another.
    pub fn draw(&mut self, purpose: &'static str, bound: u64) -> u64 {
        self.generators.of(purpose).below(bound)
    }

    /// The coordinator alone, and the time.
    pub fn into_coordinator(mut self) -> (Controller, Now) {
        let node = self.coordinator_id();
        (self.nodes.remove(&node).unwrap().controller, self.clock())
    }

    fn name(node: NodeId) -> String {
        format!("n{node}")
    }

    fn member_named(&self, name: &str) -> Option<NodeId> {
        (1..=self.count).map(NodeId).find(|node| World::name(*node) == name)
    }

    /// A line of the log about what is done to a node.
    pub fn trace(&self, node: NodeId, what: std::fmt::Arguments<'_>) {
        if self.log {
            println!("{:>7} {node} ({what})", self.now);
        }
    }

    fn clock(&self) -> Now {
        Now { mono: Duration::from_millis(self.now), wall_ms: self.wall + self.now }
    }

    /// Whether the main loop of a daemon stands still.
    fn hangs(&self, node: NodeId) -> bool {
        self.frozen.contains(&node) || self.stopped.contains_key(&node)
    }

    pub(super) fn feed(&mut self, node: NodeId, input: Input) {
        if self.has_wires() && self.hangs(node) {
            // Nobody hears the client.
            return;
        }
        if self.clocks_jump {
            self.wall = 1_500_000_000_000 + self.draw("clocks", 600_000_000_000);
        }
        let now = self.clock();
        let offset = self.surroundings.utc_offset_s(now.wall_ms);
        let is_outdated =
            self.nodes.get(&node).is_some_and(|n| n.controller.utc_offset_s() != offset);
        if is_outdated && !self.clocks_jump && !matches!(input, Input::UtcOffset(_)) {
            self.feed(node, Input::UtcOffset(offset));
        }
        let input = self.with_level(node, input);
        let chance = if self.bug.is_some() { self.draw("planted bugs", 30) } else { 0 };
        let heard = match self.bug {
            Some(bug) => bug.hear(node, chance, input),
            None => Some(input),
        };
        if let Some(Input::View(view)) = &heard {
            self.note_view(node, view);
        }
        let (Some(input), Some(n)) = (heard, self.nodes.get_mut(&node)) else { return };
        let alone = match &input {
            Input::View(view) if self.bug == Some(Bug::MinorityCommits) => view.members.len() == 1,
            Input::View(_) if self.bug == Some(Bug::PendingForgotten) => {
                tamper(&mut n.controller).update_document(forget_pending);
                false
            }
            _ => false,
        };
        let effects = self.meter.handle(&mut n.controller, now, input);
        if let Some(digest) = &mut self.digest {
            effects.iter().for_each(|effect| digest.record(self.now, node, effect));
            digest.record(self.now, node, &n.controller.wake_at());
        }
        self.touched.insert(node);
        if alone {
            let others = (1..=self.count).map(NodeId).filter(|other| *other != node);
            others.for_each(|other| tamper(&mut n.controller).confirm_off(other));
        }
        let since = n.inquorate_since.or(Some(self.now));
        n.inquorate_since = since.filter(|_| !n.inspect().has_quorum());
        if self.bug == Some(Bug::TwoNodeReadOnce) && n.started_with.quorum.two_node {
            n.controller.follow_conf(&n.started_with);
        }
        self.note_configuration(node);
        effects.into_iter().for_each(|e| self.perform(node, e));
    }

    fn schedule_at(&mut self, node: NodeId, delay: Ms, what: Later) {
        self.number += 1;
        let key = (self.now + delay, self.number);
        if let Some(n) = self.nodes.get_mut(&node) {
            n.later.insert(key, what);
        }
    }

    fn perform(&mut self, node: NodeId, effect: Effect) {
        match effect {
            Effect::Send(m) => {
                self.note_sent(node, &m);
                self.send(node, m);
            }
            Effect::Execute(op) => {
                self.note_operation(node, &op);
                self.execute(node, op);
            }
            Effect::Cancel { resource, action, interval } => {
                if let Some(n) = self.nodes.get_mut(&node) {
                    n.recurring.remove(&(resource, action, interval));
                }
            }
            Effect::CancelAll { resource } => {
                if let Some(n) = self.nodes.get_mut(&node) {
                    n.recurring.retain(|(r, _, _), _| *r != resource);
                }
            }
            Effect::Fence(task) => {
                if !task.ends_reboot {
                    self.check_is_current(node, "fences", false);
                }
                if task.is_off && self.can_confirm_by_status() {
                    return self.confirm_by_status(node, task);
                }
                let device = 50 + self.draw("devices", 300) + self.device_busy_for(&task.device);
                let device = device + self.power.switching_time;
                let delay = watchdog_wait(&task).map_or(device, supervisors::ms);
                if !task.ends_reboot {
                    self.fence_delays.push(task.delay);
                }
                let wait = supervisors::ms(task.delay);
                self.schedule_at(node, wait + delay, Later::Fenced(task, self.now + wait));
            }
            Effect::CancelFence(job) => self.cancel_fence(node, job),
            Effect::KillFence(job) => self.kill_fence_agent(node, job),
            Effect::EndFenceDelay { job, is_off } => self.end_fence_delay(node, job, is_off),
            Effect::QueryPower(query) => self.query_power(node, *query),
            Effect::PresumeDead(other) => self.declare_dead(node, other),
            Effect::LookUp { to, inquiry } => {
                if self.mute == Some(node) {
                    return;
                }
                let finding = Finding {
                    to: to.0,
                    request: inquiry.request,
                    content: World::name(node).into_bytes().into(),
                    ..Finding::default()
                };
                let delay = 1 + self.draw("queries", 50);
                self.schedule_at(node, delay, Later::Found(Box::new(finding)));
            }
            Effect::Store(_) | Effect::Snapshot | Effect::Mark(..) => {
                self.write_disk(node, effect);
            }
            Effect::Plan { generation, mut cib, now_s } => {
                self.bug.iter().for_each(|bug| bug.show(&mut cib, &self.listed()));
                self.plans += 1;
                let delay = 1 + self.draw("plans", 5) + self.slow_plan;
                self.schedule_at(node, delay, Later::Plan(generation, Box::new(cib), now_s));
            }
            Effect::Reply(id, reply) if self.reads.contains_key(&id.0) => {
                self.check_read(id, &reply)
            }
            Effect::Reply(id, reply) => {
                let fenced = matches!(&reply, Reply::Fence(reply) if reply.success);
                let good = fenced
                    || matches!(reply, Reply::Done | Reply::Committed(_) | Reply::Provisional(..));
                self.trace(node, format_args!("request {} succeeds: {good}", id.0));
                self.check_fence_reply(id, &reply);
                if let Reply::Provisional(version, _) = reply {
                    self.note_provisional(node, id, version);
                }
                self.answers.insert(id.0, good);
                self.resume_promotion(node, id, good);
                self.replies.push(reply);
            }
            Effect::Leave => {
                // D6: nothing runs on a node that leaves, unless it has said that it comes back.
                // A device that is also started on a node in maintenance is left alone; no process runs for it.
                let stays = |(n, r): &&(NodeId, String)| {
                    *n == node
                        && (r != "fence" || (self.running(r) == 1 && !self.safety.checks_stack))
                };
                let mine: Vec<_> = self.active.iter().filter(stays).collect();
                let away =
                    self.nodes.get(&node).is_some_and(|n| n.inspect().has_announced_restart());
                assert!(
                    away || mine.is_empty() || self.maintenance || self.is_in_maintenance(node),
                    "{node} leaves with {mine:?}"
                );
                let back_within = self.nodes.get(&node).and_then(|n| n.controller.back_within());
                self.self_fencing.leave(node, back_within, self.now);
                if self.leave_ring(node) {
                    return;
                }
                while self.order_one(node) {}
                if let Some(gone) = self.nodes.remove(&node) {
                    self.reform(gone.ring, |n| n != node, &BTreeSet::from([node]));
                }
                self.daemon_ended(node, End::Exited(0));
            }
            Effect::GiveUp { .. } => {
                self.kill_daemon(node);
                self.daemon_ended(node, End::Exited(1));
            }
            Effect::Event(event) => {
                if self.log {
                    println!(
                        "{:>7} {node} {} {}: {}",
                        self.now, event.kind, event.node, event.text
                    );
                }
            }
            Effect::LogOutput { .. } => {}
            Effect::Warn(text) => {
                if self.log {
                    println!("{:>7} {node} WARN {text}", self.now);
                }
            }
            Effect::KeepRunning { resource, service } => {
                let kept = self.kept.entry(node).or_default();
                match service {
                    Some(service) => kept.insert(resource, service),
                    None => kept.remove(&resource),
                };
            }
            Effect::Save { name, text } => self.save(node, name, text),
            Effect::KeepFenceState(record) => _ = self.fence_states.insert(node, record),
            Effect::KeepSecret(secret) => {
                self.secrets
                    .entry(node)
                    .or_default()
                    .insert(secret.parameter.clone(), secret.clone());
                self.schedule_at(node, 0, Later::SecretStored(Box::new(secret)));
            }
            Effect::DeclareDead(other) => {
                let together =
                    self.nodes.get(&other).map(|n| n.ring) == Some(self.nodes[&node].ring);
                self.called_dead += u64::from(together);
                self.declare_dead(node, other);
            }
            Effect::EndStarts => self.end_starts(node),
            Effect::Guard(instruction) => self.instruct_supervisor(node, instruction),
            Effect::SetNodes(list) => self.set_nodes(node, &list),
            Effect::SetTakeover(takeover) => self.set_takeover(node, takeover),
            Effect::YieldVote(yields) => self.yield_vote(node, yields),
            Effect::StopWaiting => self.stop_waiting(node),
            Effect::ContinueWithout(off) => self.continue_without(node, off),
            Effect::RecordRun(LastRun::Left) if self.bug == Some(Bug::CleanStopForgotten) => {}
            Effect::RecordRun(run) => self.files.get_mut(&node).unwrap().last_run = run,
            // Records for people: nothing that the cluster decides depends on them.
            Effect::KeepInput { .. } => self.seen.note("transitions"),
            Effect::Alert(_) => self.seen.note("alerts"),
            Effect::Remote { node: name, command } => self.command_link(node, name, command),
        }
    }

    fn do_later(&mut self, node: NodeId, what: Later) {
        match what {
            Later::Ended(op, call) => self.ended(node, op, call),
            Later::Recur(op, call) => self.recur(node, op, call),
            Later::Plan(generation, cib, now_s) => {
                let offset = self.nodes[&node].controller.utc_offset_s();
                let now = Moment { epoch: i64::try_from(now_s).unwrap(), offset };
                let graph = self.meter.time(|| schedule(&SchedulerInput::new(&cib, now)).graph);
                if self.log {
                    for (_, a) in graph.included() {
                        let on = a.node.as_ref().map_or("", |n| &n.name);
                        println!("{:>7} {node}   plan: {} {on}", self.now, a.key);
                    }
                }
                self.feed(node, Input::Planned(Planned { generation, graph: Ok(graph) }));
            }
            Later::Fenced(task, _) => self.fence(node, &task),
            Later::FenceEnded(job, device, verdict) => {
                self.feed(node, Input::FenceDone { job, device, verdict });
            }
            Later::FenceStep(agent) => self.continue_fence_agent(node, agent),
            Later::PowerStatus(query, session) => self.answer_query(node, *query, session),
            Later::SecretStored(secret) => {
                self.feed(node, Input::SecretStored { secret, error: None })
            }
            Later::Found(finding) => self.feed(node, Input::Found(finding)),
            Later::Confirmed(job, device) => {
                let verdict = match self.denies {
                    true => FenceVerdict::Failed("it did not answer within 60s".into()),
                    false => DONE,
                };
                self.feed(node, Input::FenceDone { job, device, verdict });
            }
            Later::Delivered(job, device) => {
                self.fencings += 1;
                self.feed(node, Input::FenceDone { job, device, verdict: DONE });
            }
            Later::Write(job) => self.written(node, *job),
            Later::TimedOut(op, call) => self.timed_out(node, op, call),
            Later::Missed(target) => {
                let ring = self.nodes[&node].ring;
                self.reform(ring, |n| n != target, &BTreeSet::new());
            }
        }
    }

    /// One step of something; false if nothing is to be done before `until`.
    fn step(&mut self, until: Ms) -> bool {
        self.distribute();
        self.stopped.retain(|_, until| *until > self.now);
        let works = |n: &NodeId| {
            !self.frozen.contains(n) && !self.stuck.contains(n) && !self.stopped.contains_key(n)
        };
        let ids: Vec<NodeId> = self.nodes.keys().copied().filter(works).collect();
        let supervisor = self.supervisors.next().filter(|(at, _)| *at <= until);
        let goes_on = self.stopped.values().copied().min().filter(|at| *at <= until);
        if ids.is_empty() {
            let next = supervisor.map(|(at, _)| at).into_iter().chain(goes_on).min();
            while self.run_rings(next.unwrap_or(until)) {}
            self.now = self.now.max(next.unwrap_or(until));
            if let Some((_, node)) = supervisor.filter(|(at, _)| Some(*at) == next) {
                self.ask_supervisor(node);
            }
            return next.is_some();
        }
        let first = usize::try_from(self.draw("turns", ids.len() as u64)).unwrap();
        for i in 0..ids.len() {
            let node = ids[(first + i) % ids.len()];
            let order_first = self.draw("turns", 2) == 0 && self.order_one(node);
            let moved = order_first || self.take_one(node) || self.order_one(node);
            if moved {
                self.check();
                return true;
            }
        }
        let next = ids
            .iter()
            .filter_map(|n| {
                let n_ = &self.nodes[n];
                let tick = n_
                    .controller
                    .wake_at()
                    .map(|w| (u64::try_from(w.as_millis()).unwrap() + 1).max(self.now));
                let work = n_.later.first_key_value().map(|(k, _)| k.0);
                Some((tick.into_iter().chain(work).min()?, *n))
            })
            .min();
        let first = next.iter().chain(&supervisor).map(|(at, _)| *at).chain(goes_on).min();
        let first = first.unwrap_or(until).min(until).max(self.now);
        if self.run_rings(first) {
            return true;
        }
        if goes_on == Some(first) {
            self.now = first;
            return true;
        }
        if let Some((at, node)) = supervisor.filter(|g| next.is_none_or(|n| g.0 <= n.0)) {
            self.now = self.now.max(at);
            self.ask_supervisor(node);
            return true;
        }
        let Some((at, node)) = next.filter(|(at, _)| *at <= until) else {
            self.now = until;
            return false;
        };
        self.now = self.now.max(at);
        let n = self.nodes.get_mut(&node).unwrap();
        let due = n.later.first_key_value().map(|(k, _)| *k).filter(|k| k.0 <= self.now);
        match due.and_then(|k| n.later.remove(&k)) {
            Some(what) => self.do_later(node, what),
            None => self.feed(node, Input::Tick),
        }
        self.check();
        true
    }

    pub fn run_for(&mut self, ms: Ms) {
        let end = self.now + ms;
        // How often the parts beside the controllers look at what has happened.
        let slice = match (&self.witness, &self.wires) {
            _ if !self.remotes.hosts.is_empty() => remotes::SLICE,
            (Some(_), _) => 20,
            (None, Some(_)) => 100,
            (None, None) => ms,
        };
        let mut steps = 0;
        loop {
            let until = end.min(self.now + slice);
            while self.step(until) {
                steps += 1;
                assert!(
                    steps < 2_000_000,
                    "no rest within {ms} ms: the cluster is busy with itself"
                );
            }
            self.run_witness();
            self.run_watchdogs();
            self.finish_boots();
            self.run_remotes();
            self.follow_lists();
            self.check_quorum_policy();
            if until == end {
                break;
            }
        }
        if let Some(digest) = &mut self.digest {
            for (id, node) in &self.nodes {
                digest.record(self.now, *id, &node.controller.state_reply());
            }
        }
    }

    /// Runs while something holds, at most for so long.
    pub fn run_while(&mut self, limit: Ms, holds: impl Fn(&World) -> bool) {
        let end = self.now + limit;
        while self.now < end && holds(self) {
            self.run_for(20);
        }
    }

    /// Runs until every coordinator is idle and nothing is on its way.
    pub fn rest(&mut self) {
        self.rest_unless(|_| false);
    }

    /// The same, unless something happens first.
    fn rest_unless(&mut self, happens: impl Fn(&World) -> bool) {
        for _ in 0..600 {
            self.run_for(500);
            let quiet = self.nodes.values().all(|n| {
                let state = n.controller.state_reply();
                let members = n.inspect().view().into_iter().flat_map(|view| &view.members);
                n.unsent.is_empty()
                    // Whoever has just ended is about to be missed.
                    && members.into_iter().all(|member| self.nodes.contains_key(member))
                    && n.controller.is_in_sync()
                    && state.controller != "S_STARTING"
                    && (!n.inspect().is_coordinating() || state.idle)
            });
            if quiet || happens(self) {
                return;
            }
        }
        let state = |n: &Node| {
            let state = n.controller.state_reply();
            format!("{} {}, {:?}", state.local_node, state.controller, state.troubles)
        };
        let states: Vec<_> = self.nodes.values().map(state).collect();
        panic!("the cluster does not come to rest: {}", states.join("; "));
    }
}
