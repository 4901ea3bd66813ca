//! The controller: one state machine that holds the replica, comes into step with others, carries
//! out the coordinator's orders and, on one member, is the coordinator.
//!
//! Inputs: views and messages of the ring in their order, results of agents and of the disk,
//! requests of local clients, plans of the scheduler, and the time. Outputs: a list of
//! [`Effect`]s. No I/O, no clock, no randomness.
//!
//! Invariants: members in step that have applied the same messages have equal documents (C3); only
//! the coordinator of the current ring gives orders, and orders of another ring are refused (D1);
//! a start is ordered only by a plan made after the fencing it needed was confirmed (R2).

mod ahead;
mod alerts;
mod authority;
mod clients;
mod commits;
mod coordinator;
mod damping;
mod deliver;
mod departed;
mod describe;
mod devices;
mod effects;
mod ending;
mod features;
mod fencing;
mod handover;
pub mod history;
mod inquiry;
pub mod join;
pub(crate) mod leases;
mod load;
mod local;
mod membership;
mod nodes;
mod overdue;
mod plan_input;
mod private_attributes;
mod receipts;
mod related;
pub mod replica;
mod report;
mod restarts;
mod retention;
mod secrets;
mod silence;
#[cfg(test)]
mod simulation;
mod size;
pub mod status;
#[cfg(test)]
mod tests;
pub(crate) mod tickets;
mod transfer;
mod transition;
mod upkeep;
mod watchdogs;
pub mod wire;
mod yielded;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::proto::QuorumDevice;
use crm_core::cib::Version;
use crm_messaging::config::ClusterConf;
use crm_messaging::group::{NodeId, RingId, View};
use crm_messaging::proto::peer::AttributeChange;
use crm_messaging::proto::peer::envelope::Body;

use ahead::Ahead;
use authority::Authority;
pub use authority::LastRun;
use clients::Waiting;
use coordinator::Duty;
use damping::Damping;
pub use devices::watchdog_wait;
pub use effects::{
    AlertNews, Durable, Effect, FenceTask, FenceVerdict, Input, Listing, Now, Planned, Refusal,
    Reply, Request, RequestId, Saved, Series, Service, Watchdog,
};
use fencing::Witnessed;
pub use inquiry::{FENCE_TEST, command_limit};
use leases::Lease;
use local::Local;
use membership::{Delivered, Phase};
use nodes::Roster;
use replica::Replica;
use restarts::Restart;
use secrets::Vault;
use silence::Silence;
use upkeep::Upkeep;
pub use watchdogs::Health;
use watchdogs::Watchdogs;

use crate::replication::Member;

/// Who this member is, and whom it may meet.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The cluster's name.
    pub cluster_name: String,
    /// This node.
    pub local: NodeId,
    /// Every node of the node list.
    pub nodes: BTreeMap<NodeId, String>,
    /// Votes of those that do not have one.
    pub votes: BTreeMap<NodeId, u32>,
    /// Identifies this start of the daemon, as a UUID of 36 characters.
    pub incarnation: String,
    /// The kernel's boot id.
    pub boot: String,
    /// Version of the daemon.
    pub version: String,
    /// Seconds east of UTC, for rules with dates.
    pub utc_offset_s: i32,
    /// Number of the newest transition input that this node has kept.
    pub last_input: u64,
    /// cluster.conf, with the newest node list.
    pub conf: ClusterConf,
    /// How the previous daemon ended.
    pub last_run: LastRun,
}

impl Settings {
    /// What cluster.conf determines. The caller adds what describes this machine and this start.
    pub fn new(conf: &ClusterConf, local: NodeId) -> Settings {
        Settings {
            cluster_name: conf.totem.cluster_name.clone(),
            local,
            nodes: conf.nodes.iter().map(|node| (node.id, node.name.clone())).collect(),
            votes: conf.nodes.iter().map(|node| (node.id, node.votes)).collect(),
            incarnation: String::new(),
            boot: String::new(),
            version: String::new(),
            utc_offset_s: 0,
            last_input: 0,
            conf: conf.clone(),
            last_run: LastRun::default(),
        }
    }
}

/// The state machine.
#[derive(Debug)]
pub struct Controller {
    settings: Settings,
    replica: Replica,
    view: Option<View>,
    phase: Phase,
    /// Messages delivered while not in step; executed when in step again.
    held: Vec<Delivered>,
    transfer: transfer::Transfer,
    size: size::Size,
    /// Ring of the last time in step, and messages applied since. None: never in step.
    position: Option<(RingId, u64)>,
    /// Whether the ring of `position` had quorum.
    quorate: bool,
    /// Sequence number of the last ring in step with quorum.
    last_quorate: u64,
    coordinator: Option<NodeId>,
    /// Members that take no part: their history is forked, or they are silent.
    refused: BTreeSet<NodeId>,
    silence: Silence,
    /// The last ring in which this coordinator has handed over.
    handed_over: Option<RingId>,
    /// Members whose disk does not take commits.
    diskless: BTreeSet<NodeId>,
    /// Members that left cleanly since this one was last in step.
    left: BTreeSet<NodeId>,
    /// The newest configuration each member has on disk.
    stored: BTreeMap<NodeId, Version>,
    /// Which commits are kept.
    protocol: Member,
    /// Members that know eras, as they said when they last came into step.
    speakers: BTreeSet<NodeId>,
    /// All members of the view know eras. Else all decide as the version before did.
    eras: bool,
    /// Members that merge commits, as they said then.
    mergers: BTreeSet<NodeId>,
    /// All members of the view do.
    merges: bool,
    /// The same of what came after release 0.1: no member may write another status than the others.
    alike: bool,
    features: features::Features,
    storage_error: Option<String>,
    /// When a disk that refused is tried again.
    storage_retry: Option<Duration>,
    /// Since when the disk has not answered.
    storage_asked: Option<Duration>,
    /// When the mark is written because it names a newer acknowledged commit than the disk.
    mark_due: Option<Duration>,
    /// Why disks of other members do not take commits.
    disk_troubles: BTreeMap<NodeId, String>,
    local: Local,
    damping: Damping,
    vault: Vault,
    upkeep: Upkeep,
    ahead: Ahead,
    yielded: Option<yielded::Yielded>,
    /// Who has asked for the configuration, and which part, before this node could know it.
    early: Vec<(RequestId, String)>,
    /// What cluster.conf asks for and this daemon does not do, though it would protect something.
    unprotected: Vec<String>,
    /// What the quorum device says.
    device: Option<QuorumDevice>,
    duty: Option<Duty>,
    /// Fencing orders that were given and not yet recorded as done or failed.
    witnessed: BTreeMap<(NodeId, u64), Witnessed>,
    /// Jobs of this coordinator that go on while it agrees with new members.
    at_work: Vec<fencing::Job>,
    /// No member had been in step with others before this time: the cluster has just started.
    cold: bool,
    /// Number of the newest transition: none is used twice while anybody remembers it.
    transitions: u64,
    /// Number of the newest plan of this process.
    plans: u64,
    fence_jobs: u64,
    /// The size from which lost nodes are fenced before the plan is ready.
    large: usize,
    /// Clients' questions that this coordinator has answered by fencing.
    fenced_for: BTreeSet<(NodeId, u64)>,
    waiting: BTreeMap<u64, Waiting>,
    /// Changes of local clients that are sent together.
    attributes: Vec<AttributeChange>,
    requests: u64,
    /// Not before this time is anything planned: a cold start waits for stragglers.
    hold_until: Option<Duration>,
    /// Nodes that were away already when this partition got its quorum: they may be about to come
    /// back, and are not fenced before this time.
    grace: Option<(Duration, BTreeSet<NodeId>)>,
    /// Since when a clean stop has been asked for.
    stopping: Option<Duration>,
    /// This daemon ends without having handed over.
    gave_up: bool,
    /// Members that take only so many operations at a time.
    rooms: BTreeMap<NodeId, u32>,
    restart: Restart,
    tickets: tickets::Tickets,
    left_ring: bool,
    lease: Lease,
    watchdogs: Watchdogs,
    roster: Roster,
    authority: Authority,
    /// Stops that this node has begun without an order.
    own_stops: u64,
    now: Now,
    out: Vec<Effect>,
}

impl Controller {
    /// A controller that has what was on disk, and is alone.
    pub fn new(settings: Settings, mut replica: Replica) -> Controller {
        // This node is back.
        replica.forget_state(settings.local);
        let fence_jobs = fencing::before_first_job(&settings.incarnation);
        let votes = |n: &NodeId| (*n, settings.votes.get(n).copied().unwrap_or(1));
        let votes = settings.nodes.keys().map(votes).collect();
        let mut controller = Controller {
            roster: Roster::new(&settings.conf),
            authority: Authority::new(&settings.conf, settings.last_run),
            protocol: Member::start(settings.local, votes, &replica.mark()),
            speakers: BTreeSet::new(),
            eras: false,
            mergers: BTreeSet::new(),
            merges: false,
            alike: false,
            features: features::Features::default(),
            storage_asked: None,
            mark_due: None,
            disk_troubles: BTreeMap::new(),
            transitions: settings.last_input,
            settings,
            replica,
            view: None,
            phase: Phase::Waiting,
            held: Vec::new(),
            transfer: transfer::Transfer::default(),
            size: size::Size::default(),
            position: None,
            quorate: false,
            last_quorate: 0,
            coordinator: None,
            refused: BTreeSet::new(),
            silence: Silence::default(),
            handed_over: None,
            diskless: BTreeSet::new(),
            left: BTreeSet::new(),
            stored: BTreeMap::new(),
            storage_error: None,
            storage_retry: None,
            local: Local::default(),
            vault: Vault::default(),
            upkeep: Upkeep::default(),
            ahead: Ahead::default(),
            yielded: None,
            early: Vec::new(),
            unprotected: Vec::new(),
            device: None,
            damping: Damping::default(),
            duty: None,
            witnessed: BTreeMap::new(),
            at_work: Vec::new(),
            cold: false,
            plans: 0,
            fence_jobs,
            large: fencing::first::LARGE,
            fenced_for: BTreeSet::new(),
            waiting: BTreeMap::new(),
            attributes: Vec::new(),
            requests: 0,
            hold_until: None,
            grace: None,
            stopping: None,
            gave_up: false,
            rooms: BTreeMap::new(),
            restart: Restart::default(),
            tickets: tickets::Tickets::default(),
            left_ring: false,
            lease: Lease::default(),
            watchdogs: Watchdogs::default(),
            own_stops: 0,
            now: Now::default(),
            out: Vec::new(),
        };
        controller.resume();
        controller
    }

    /// Takes one input and returns what is to be done, in order.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Effect> {
        self.handle_all(now, [input])
    }

    /// Takes inputs that have come together, and looks only once at what follows from them.
    pub fn handle_all(&mut self, now: Now, inputs: impl IntoIterator<Item = Input>) -> Vec<Effect> {
        self.now = now;
        inputs.into_iter().for_each(|input| self.take(input));
        self.follow_up();
        std::mem::take(&mut self.out)
    }

    fn take(&mut self, input: Input) {
        match input {
            Input::View(view) => self.on_view(view),
            Input::Message { from, data } => {
                if let Some(body) = wire::decode(data) {
                    self.on_message(from, body);
                }
            }
            Input::Gap => self.on_gap(),
            Input::Operation(result) => self.on_operation(&result),
            Input::Client { id, request } => self.on_request(id, request),
            Input::Stored(result) => self.on_stored(result),
            Input::Planned(planned) => self.on_planned(planned),
            Input::FenceDone { job, device, verdict } => {
                let doubt = self.doubt_watchdog(job).filter(|_| device == devices::WATCHDOG);
                let verdict = doubt.map_or(verdict, |why| FenceVerdict::Failed(why.into()));
                self.on_fence_done(job, device, verdict);
            }
            Input::Found(finding) => self.on_found(*finding),
            Input::Watchdog(watchdog) => self.on_watchdog(watchdog),
            Input::Load { percent, cores } => self.on_load(percent, cores),
            Input::Counts(list) => self.on_counts(list),
            Input::News(conf) => self.on_news(&conf),
            Input::Stop => self.on_stop(),
            Input::Restart { within } => self.on_restart(within),
            Input::Tick => {}
        }
    }

    fn follow_up(&mut self) {
        self.send_attributes();
        self.follow_authority();
        self.watch_silence();
        self.check_lease();
        self.save_memory();
        self.follow_tickets();
        self.watch_disk();
        self.watch_size();
        self.give_up_waiting(false);
        self.pass_yielded();
        self.answer_early();
        self.settle_attributes();
        self.settle_inquiries();
        self.keep_up();
        self.tell_watchdog();
        self.follow_nodes();
        self.coordinate();
        self.restart();
        self.watch_stop();
        self.save_memory();
        self.instruct_guardian();
    }

    /// When [`Input::Tick`] is wanted, if nothing else comes before.
    pub fn wake_at(&self) -> Option<Duration> {
        let duty = self.duty.as_ref().and_then(|d| d.wake_at(self.hold_until));
        let damping = self.damping.wake_at().filter(|_| self.is_in_step());
        let inquiries = self.inquiries_wake_at();
        let commits = self.commits_wake_at();
        let restart = self.restart.wake_at(self.now.mono);
        let upkeep = self.upkeep_wakes_at();
        let (silence, stop) = (self.silence.wake_at(), self.stop_ends_at());
        let own = [duty, self.lease.wake_at(), restart, silence, stop, self.tickets.wake_at()];
        let others = [commits, damping, inquiries, upkeep, self.early_wakes_at()];
        own.into_iter().chain(others).flatten().min()
    }

    /// The replicated document.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Whether this member is in step with the others of its view.
    pub fn is_in_step(&self) -> bool {
        matches!(self.phase, Phase::InStep)
    }

    /// The coordinator, as far as this member knows.
    pub fn coordinator(&self) -> Option<NodeId> {
        self.coordinator
    }

    fn ring(&self) -> RingId {
        self.view.as_ref().map_or(RingId { seq: 0, representative: NodeId(0) }, |v| v.ring)
    }

    fn name_of(&self, node: NodeId) -> String {
        self.settings.nodes.get(&node).cloned().unwrap_or_else(|| format!("node{node}"))
    }

    fn node_named(&self, name: &str) -> Option<NodeId> {
        let by_name = self.settings.nodes.iter().find(|(_, n)| *n == name).map(|(&id, _)| id);
        by_name.or_else(|| {
            let id = NodeId(name.parse().ok()?);
            self.settings.nodes.contains_key(&id).then_some(id)
        })
    }

    fn is_coordinator(&self) -> bool {
        self.coordinator == Some(self.settings.local)
    }

    fn send(&mut self, body: Body) {
        self.out.push(Effect::Send(wire::encode(body)));
    }

    fn event(&mut self, kind: &'static str, node: &str, resource: &str, text: String) {
        self.tell(kind, node, resource, text, false);
    }

    /// As [`Controller::event`], for what may have failed.
    fn tell(&mut self, kind: &'static str, node: &str, resource: &str, text: String, bad: bool) {
        let (node, resource) = (node.to_string(), resource.to_string());
        self.out.push(Effect::Event { kind, node, resource, text, failed: bad, step: None });
    }

    fn on_stop(&mut self) {
        if self.stopping.is_some() {
            return;
        }
        self.stopping = Some(self.now.mono);
        self.event("membership", "", "", "clean stop requested".into());
        match self.phase {
            Phase::InStep if self.is_known() => self.ask_for_shutdown(),
            // Nothing has been ordered from this node, so there is nothing to move.
            _ if !self.is_active() => self.leave(),
            _ => {}
        }
    }

    /// Whether the configuration has this node. It has none before there was a quorum, and no plan
    /// is made for whom it does not have.
    fn is_known(&self) -> bool {
        let id = self.settings.local.to_string();
        let nodes = self.replica.cib().at(&["configuration", "nodes"]);
        nodes.is_some_and(|nodes| nodes.children().any(|n| n.id() == Some(&id)))
    }

    /// Tells the cluster that this node wants to stop; the plan moves its resources away and ends
    /// with an order to leave.
    fn ask_for_shutdown(&mut self) {
        let change = AttributeChange {
            request: 0,
            node: self.name_of(self.settings.local),
            name: "shutdown".into(),
            value: Some((self.now.wall_ms / 1000).to_string()),
            ..Default::default()
        };
        self.send(Body::Attribute(change));
    }

    /// Everything has been handed over.
    fn leave(&mut self) {
        if !std::mem::replace(&mut self.left_ring, true) {
            self.instruct_guardian();
            self.give_up_authority();
            self.out.push(Effect::Leave);
        }
    }
}
