//! Fencing: makes sure that a node is off before its resources are recovered.
//!
//! - A *job* is the coordinator's work of fencing or unfencing one *target*, for a plan or a client ([`jobs`]).
//! - An *order* (`FenceOrder`) asks one member, the *executor*, to run one device. All members track it ([`orders`]).
//! - A *task* is the executor's run of the fence agent ([`tasks`]). It ends with an *outcome* (`FenceOutcome`).
//! - A *record* (`Fenced`) is the result of a job, which every member writes into the status ([`records`]).
//!
//! A node counts as fenced only after a device's success or an operator's confirmation (invariant R3). Jobs run beside
//! transitions, so an abort does not wait for them. A job whose device is running outlives a view change and its
//! coordinator.
//!
//! Where a device can do that, a reboot is `off`, the record, and then `on`, for which nothing waits ([`power_on`]). The
//! boot with which the node returns shows whether the device has controlled the right machine ([`proofs`]).
//!
//! As a job, the action `on` *unfences* a node.
//! A *boot* of a node lasts from one start of its machine to the next.
//! An order is for one boot, so its success may prove nothing about a target that has returned; see [`orders`].
//!
//! A *grace period* is a short time ([`GRACE`]) after a partition gains quorum, in which plans do not fence the nodes
//! that are still absent, so that they can join too. It does not delay a fencing that a client has asked for.
//!
//! A view change calls, in this order:
//!
//! - [`Fencing::begin_view`], which notes the targets that have returned,
//! - [`Fencing::on_hellos`], when every member has introduced itself with a `Hello`, which names its boot, and
//! - [`Fencing::take_over`], when the members are in sync. The coordinator resumes the jobs that [`Fencing::step_down`]
//!   has suspended, and *adopts* the orders of its predecessor, by creating jobs for them.
//!
//! This file has the state, view changes, and the jobs of plans. [`clients`] handles the requests of clients, and
//! [`delivery`] the orders, outcomes and records.

mod clients;
mod delivery;
pub(super) mod devices;
mod jobs;
mod log;
mod orders;
mod power;
mod power_on;
mod proofs;
mod records;
mod round;
mod runner;
pub(super) mod selection;
pub(super) mod stored;
mod tasks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

use crm_api::proto::FenceRefusal;
use crm_api::trouble::Trouble;
use crm_core::scalar::milliseconds;
use crm_core::transition::Action;
use crm_messaging::group::{Departure, NodeId, Silence, View};
use crm_messaging::invariant;
use crm_messaging::proto::peer::remote_change::Kind;
use crm_messaging::proto::peer::{FencingUnderWay, Hello, RemoteChange};

use super::Effect;
use super::cib::replica::Chain;
use super::context::Context;
use super::outbox::Outbox;
use super::requests::{Asker, answer, refuse_fencing};
use super::watchdogs::Watchdogs;
pub use devices::{levels, local_devices, watchdog_wait};
use jobs::{Job, State};
pub use log::{log_need, log_record};
use orders::Orders;
use power::ReportedOff;
use power_on::PowerOn;
pub use records::{Recorded, as_ineffective, clean_up_history, declare_dead};
use runner::Runner;
pub use stored::FenceState;
use stored::{Machines, Proofs, Refusals};
use tasks::Tasks;

/// How long a partition that has just gained quorum waits before it fences nodes that were already absent.
const GRACE: Duration = Duration::from_secs(2);
/// How long a node that was paused past the failure timeout waits to be admitted again, before it fences its peers.
const READMISSION: Duration = Duration::from_secs(5);
/// The head start of a node with a working link over one without a carrier.
const HEAD_START: Duration = Duration::from_secs(5);
/// How many answered requests are remembered.
const MAX_ANSWERED: usize = 64;
/// The client of a job that a plan has started.
const SCHEDULER: &str = "scheduler";
/// The low bits of a daemon's first job number, which are cleared to leave room for counting.
const JOB_COUNTER_MASK: u64 = 0xf_ffff;

/// Whether two fencing actions serve the same request: `off` and `reboot` do, and neither serves a request for `on`.
pub fn same_purpose(action: &str, other_action: &str) -> bool {
    (action == "on") == (other_action == "on")
}

/// Why a device is disproved for a node.
pub fn not_reset(node: &str) -> String {
    format!("it has confirmed a fencing of {node} that did not reset that node")
}

/// The 64-bit FNV-1a hash.
fn fnv1a(text: &str) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;

    text.bytes().fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(PRIME))
}

/// The requests that this coordinator has answered. A member repeats its open requests in each view. A repetition that
/// crosses the answer must not start a new job, or the target would be fenced twice.
#[derive(Clone, Debug, Default)]
struct Answered(BTreeSet<Asker>);

impl Answered {
    fn contains(&self, asker: &Asker) -> bool {
        self.0.contains(asker)
    }

    /// Forgets the requests of nodes that have joined: a daemon that has restarted numbers its requests from the
    /// beginning.
    fn forget_requests_of(&mut self, joined: &BTreeSet<NodeId>) {
        self.0.retain(|(node, _)| !joined.contains(node));
    }

    /// Answers these requests, and remembers them.
    fn answer(&mut self, askers: Vec<Asker>, success: bool, message: &str, out: &mut Outbox) {
        self.remember(&askers);
        for asker in askers {
            answer(asker, success, message.into(), out);
        }
    }

    /// The same for requests that have failed because no device could be used.
    fn lack_device(&mut self, askers: Vec<Asker>, message: &str, out: &mut Outbox) {
        self.remember(&askers);
        for asker in askers {
            refuse_fencing(asker, FenceRefusal::NoDevice, message.into(), out);
        }
    }

    fn remember(&mut self, askers: &[Asker]) {
        // A request matters only while a repetition can be in flight, so the old ones are simply dropped together.
        if self.0.len() >= MAX_ANSWERED {
            self.0.clear();
        }
        self.0.extend(askers);
    }
}

/// A grace period: nodes that were already absent when this partition gained quorum may return without being fenced.
#[derive(Clone, Debug)]
struct Grace {
    until: Duration,
    absent: BTreeSet<NodeId>,
}

/// Caches the untested nodes. Every request for the state needs them, and finding them reads the whole configuration.
#[derive(Clone, Debug, Default)]
struct Untested {
    configuration: Chain,
    nodes: OnceLock<Vec<String>>,
}

impl Untested {
    fn forget_after_commit(&mut self, cx: &Context) {
        let configuration = cx.replica().chain();
        if self.configuration != configuration {
            *self = Untested { configuration, nodes: OnceLock::new() };
        }
    }
}

/// The fencing that is in progress.
#[derive(Clone, Debug)]
pub struct Fencing {
    orders: Orders,
    tasks: Tasks,
    reported_off: ReportedOff,
    power_on: PowerOn,
    proofs: Proofs,
    machines: Machines,
    untested: Untested,
    /// What was last written to the disk.
    kept: FenceState,
    is_coordinator: bool,
    /// Empty unless this member coordinates.
    jobs: Vec<Job>,
    /// Jobs whose devices keep running while the members synchronize.
    suspended: Vec<Job>,
    /// The job number that was used last.
    last_job: u64,
    answered: Answered,
    grace: Option<Grace>,
    /// Plans fence no absent node before this time, because the loss of contact may be this node's own fault: it was
    /// paused, or its links are dead.
    readmission_until: Duration,
}

impl Fencing {
    /// An outcome identifies its job only by number, so no two daemons may use the same numbers. Each daemon counts
    /// from a hash of `incarnation`, the ID of this run of the daemon.
    pub fn new(incarnation: &str) -> Fencing {
        Fencing {
            orders: Orders::default(),
            tasks: Tasks::default(),
            reported_off: ReportedOff::default(),
            power_on: PowerOn::default(),
            proofs: Proofs::default(),
            machines: Machines::new(),
            untested: Untested::default(),
            kept: FenceState::default(),
            is_coordinator: false,
            jobs: Vec::new(),
            suspended: Vec::new(),
            last_job: fnv1a(incarnation) & !JOB_COUNTER_MASK,
            answered: Answered::default(),
            grace: None,
            readmission_until: Duration::ZERO,
        }
    }

    /// Continues with what an earlier daemon has kept.
    pub fn restore(&mut self, state: FenceState) {
        self.proofs = state.proofs.clone();
        self.machines = state.machines.clone();
        self.power_on = PowerOn::restore(state.power_on.clone());
        self.kept = state;
    }

    /// Writes the state to the disk, if it has changed.
    fn keep_state(&mut self, out: &mut Outbox) {
        let power_on = self.power_on.outlets();
        let kept = &mut self.kept;
        if kept.proofs != self.proofs || kept.machines != self.machines || kept.power_on != power_on
        {
            kept.proofs = self.proofs.clone();
            kept.machines = self.machines.clone();
            kept.power_on = power_on;
            self.untested.nodes.take();
            out.push(Effect::KeepFenceState(self.kept.clone()));
        }
    }

    /// The same for the refusals, which share the file.
    pub fn keep_refusals(&mut self, refusals: &Refusals, out: &mut Outbox) {
        if self.kept.refusals != *refusals {
            self.kept.refusals = refusals.clone();
            out.push(Effect::KeepFenceState(self.kept.clone()));
        }
    }

    /// The devices that are disproved, as pairs of device ID and node name.
    pub fn disproved_devices(&self, cx: &Context) -> Vec<(String, String)> {
        self.proofs.disproved(cx)
    }

    /// The nodes that have devices, none of which has been proved for them.
    pub fn untested_nodes(&self, cx: &Context) -> Vec<String> {
        if !cx.is_fencing_enabled() {
            return Vec::new();
        }
        self.untested.nodes.get_or_init(|| self.proofs.untested_nodes(cx)).clone()
    }

    pub fn proofs_for_hello(&self) -> String {
        self.proofs.to_wire()
    }

    pub fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Whether a device is running, also for an earlier coordinator, or a job has an outcome that is not recorded yet.
    pub fn is_device_running(&self, cx: &Context) -> bool {
        self.jobs.iter().any(Job::has_started) || self.orders.awaits_outcome(cx)
    }

    /// The jobs that have started, as clients see them.
    pub fn in_progress(&self) -> Vec<FencingUnderWay> {
        self.jobs.iter().filter_map(Job::progress).collect()
    }

    pub fn warnings(&self, cx: &Context) -> impl Iterator<Item = Trouble> + '_ {
        let disproved = self.proofs.disproved(cx).into_iter();
        let disproved = disproved.map(|(device, node)| Trouble::DeviceDisproved { device, node });
        self.jobs.iter().filter_map(Job::warning).chain(disproved)
    }

    pub fn wake_at(&self) -> Option<Duration> {
        self.jobs.iter().filter_map(Job::wake_at).chain(self.power_on.wake_at()).min()
    }

    /// The targets of orders whose outcome is not recorded yet.
    pub fn ordered_targets(&self) -> impl Iterator<Item = &str> {
        self.orders.targets()
    }

    #[cfg(test)]
    pub fn superseded_orders(&self) -> Vec<bool> {
        self.orders.superseded()
    }

    /// Whether a device is fencing the node or has done so, and the record has yet to follow.
    pub fn is_being_fenced(&self, cx: &Context, node: &str) -> bool {
        self.orders.is_being_fenced(cx, node)
    }

    /// Whether some member is running a device.
    pub fn uses_device(&self, cx: &Context, device: &str) -> bool {
        self.orders.uses_device(cx, device)
    }

    /// The absent nodes whose fencing waits on this member for the end of a delay, and until when.
    pub fn delayed_targets(&self, cx: &Context) -> BTreeMap<NodeId, Duration> {
        self.tasks.delayed(cx)
    }

    /// Whether a device has been ordered to fence this node, and has not failed.
    pub fn targets_this_node(&self, cx: &Context) -> bool {
        self.orders.targets_this_node(cx)
    }

    /// The nodes that have rejoined while a device is fencing them. They may lose power at any moment. The end of the
    /// job leads to a new plan.
    pub fn rejoined_targets(&self, cx: &Context) -> Vec<&str> {
        let has_rejoined = |job: &&Job| {
            job.is_fencing()
                && self.orders.has_rejoined(cx, job.id)
                && !self.orders.is_withdrawn(job.id)
        };
        self.jobs.iter().filter(has_rejoined).map(|job| job.target.as_str()).collect()
    }

    // View changes.

    /// `view` is about to be installed.
    pub fn begin_view(&mut self, cx: &Context, view: &View) {
        self.orders.begin_view(cx, view);
        view.members.iter().for_each(|node| self.reported_off.forget(*node));
        self.answered.forget_requests_of(&view.joined);
        self.update_grace(cx, view);
    }

    /// Starts a grace period if `view` gains quorum, or has it only because of the nodes that have joined.
    fn update_grace(&mut self, cx: &Context, view: &View) {
        let had_quorum = cx.view().is_some_and(|previous| previous.quorate);
        let absent = cx.nodes().keys().copied().filter(|node| !view.members.contains(node));

        if view.quorate && !had_quorum {
            // The grace period is for nodes that have yet to join. A node that departs with this view had joined, and
            // is lost like any other. `cx` still has the previous view, in which such a node is a member.
            let already_absent = absent.filter(|node| !cx.is_member(*node)).collect();
            self.grace = Some(Grace { until: cx.now.mono + GRACE, absent: already_absent });
        } else if view.quorate && needs_joined_nodes_for_majority(cx, view) {
            // The previous view had quorum, but its remaining members are no majority, so this is a new quorum too.
            // Unlike above, nodes depart from a working quorum at the moment at which others join. They get the grace
            // period, because they may only be slower to admit the joining nodes, and then follow at once.
            self.grace = Some(Grace { until: cx.now.mono + GRACE, absent: absent.collect() });
        } else if let Some(grace) = &mut self.grace {
            // A node that has returned and departs again is lost like any other.
            grace.absent.retain(|node| !view.members.contains(node));
        }
    }

    /// For a `Hello`: the nodes against which this member is running an agent, or whose fencing it has yet to report.
    /// Such a node must not coordinate: after its reboot it does not know of the order, and would be fenced again.
    pub fn running_targets(&self, cx: &Context) -> Vec<NodeId> {
        let mut targets = self.tasks.running_targets(cx);
        targets.extend(self.orders.unreported_targets(cx));
        targets
    }

    /// The members of a view have introduced themselves. Two members that are fencing each other both kill their
    /// agents. Otherwise both agents could power off at the same moment, when the network returns, and neither would
    /// be left to power its target on again.
    pub fn on_hellos(&mut self, cx: &Context, hellos: &BTreeMap<NodeId, Hello>, out: &mut Outbox) {
        self.orders.identify_targets(cx, hellos);
        self.proofs.on_hellos(cx, hellos);

        for (&executor, hello) in hellos {
            for target in hello.fence_targets.iter().copied().map(NodeId) {
                let is_mutual = hellos
                    .get(&target)
                    .is_some_and(|of_target| of_target.fence_targets.contains(&executor.0));
                if is_mutual && target != executor {
                    self.end_mutual_fencing(cx, executor, target, out);
                }
            }
        }
    }

    /// Returns the members that have joined from another machine than before. Their devices are untested again.
    pub fn follow_machines(
        &mut self,
        cx: &Context,
        hellos: &BTreeMap<NodeId, Hello>,
    ) -> Vec<NodeId> {
        self.machines.retain(|node, _| cx.nodes().contains_key(&NodeId(*node)));

        let mut moved = Vec::new();
        // A node that is alone may not know of its latest proof, which the others would then bring back.
        if hellos.len() < 2 {
            return moved;
        }

        for (&node, hello) in hellos {
            let Some(machine) = &hello.machine else { continue };
            let earlier = self.machines.insert(node.0, machine.clone());
            if earlier.is_some_and(|earlier| earlier != *machine) {
                self.proofs.end_for(cx, node);
                moved.push(node);
            }
        }
        moved
    }

    fn end_mutual_fencing(
        &mut self,
        cx: &Context,
        executor: NodeId,
        target: NodeId,
        out: &mut Outbox,
    ) {
        let name = cx.name_of(target);
        self.orders.withdraw(&name);

        if executor == cx.local() {
            let text = format!(
                "{name} and this node are fencing each other, but have met again: the agents are stopped"
            );
            out.log("fencing", &name, "", text);
            self.tasks.kill(&name, out);
        }
    }

    /// A member has announced a change of a remote node. A node can be connected while it is being fenced: by a member
    /// that has joined since the order, or by a connection attempt that began before the order.
    pub fn on_remote_change(&mut self, change: &RemoteChange) {
        // The record of the fencing will state that the node has returned, so that it does not count as off.
        if matches!(change.kind(), Kind::Connected | Kind::Moved) {
            self.orders.note_connection(&change.node);
        }
    }

    /// A power status query has shown that a node is off; see [`power`].
    pub fn on_reported_off(&mut self, cx: &Context, node: NodeId, final_devices: Vec<String>) {
        self.reported_off.insert(node, final_devices, cx.now.mono);
    }

    /// The ring has heard a node, so it is not off.
    pub fn on_heard(&mut self, node: NodeId) {
        self.reported_off.forget(node);
    }

    /// A node that was paused is excluded by its healthy peers, and must not fence them for that.
    pub fn on_silence(&mut self, cx: &Context, silence: Silence) {
        if let Silence::Ended { node, .. } = silence {
            return self.on_heard(node);
        }
        let Silence::Paused { length, timeout, was_alone: false } = silence else { return };

        // The peers count the timeout from this node's last packet, which was sent some time before the pause. A pause
        // somewhat shorter than the timeout can therefore be enough.
        let may_be_excluded = length >= timeout * 3 / 4;
        if may_be_excluded {
            self.readmission_until = self.readmission_until.max(cx.now.mono + READMISSION);
        }
    }

    /// Called if no cluster link of this node has a carrier. The node probably cannot serve clients either, so it lets
    /// the other side fence first. If both sides yield, they wait equally long, and their order stays the same.
    pub fn yield_to_lost_nodes(&mut self, cx: &Context, view: &View, out: &mut Outbox) {
        let has_lost_node =
            view.departed.iter().any(|(_, departure)| *departure == Departure::Lost);
        // There is a race only if both sides may fence: in a pair, or if quorum is ignored.
        let is_race =
            has_lost_node && cx.is_fencing_enabled() && (cx.is_two_node() || cx.ignores_quorum());
        if !is_race {
            return;
        }

        let wait = devices::longest_delay(cx) + HEAD_START;
        self.readmission_until = cx.now.mono + wait;

        let node = cx.local_name();
        let text = format!(
            "no cluster link of {node} has a carrier, so it waits {} s longer before it fences",
            wait.as_secs()
        );
        out.log("membership", &node, "", text);
    }

    /// The configuration has changed, which may have repaired a device.
    pub fn on_commit(&mut self, cx: &Context, watchdogs: &Watchdogs, out: &mut Outbox) {
        self.tasks.on_commit(cx, out);
        self.reported_off.on_commit();
        for job in &mut self.jobs {
            job.retry_soon_if(cx.now.mono, |job| job.has_other_devices(cx, watchdogs));
        }
    }

    /// A secret of `resource` has changed, which may have repaired it if it is a device.
    pub fn on_secret_changed(&mut self, cx: &Context, resource: &str) {
        for job in &mut self.jobs {
            job.retry_soon_if(cx.now.mono, |job| job.uses_device(resource));
        }
    }

    /// This member stops coordinating, at least until the members are in sync again.
    pub fn step_down(&mut self) {
        if self.is_coordinator {
            self.is_coordinator = false;
            self.suspended = std::mem::take(&mut self.jobs);
            self.suspended.retain(|job| matches!(job.state, State::Running(_)));
        }
    }

    /// The coordinator has handed over within a view. Its successor adopts the running orders, so no job is resumed.
    pub fn drop_suspended_jobs(&mut self) {
        self.suspended.clear();
    }

    /// If this member coordinates, it resumes the jobs whose device may still answer, and adopts those of its
    /// predecessor. Running the device again would reboot a node that is already back.
    pub fn take_over(&mut self, cx: &Context, watchdogs: &Watchdogs, out: &mut Outbox) {
        let suspended = std::mem::take(&mut self.suspended);
        self.is_coordinator = cx.is_coordinator();
        self.orders.drop_unknown_to_coordinator(cx);
        if !self.is_coordinator {
            return;
        }
        let Some(view) = cx.view() else { return };

        self.jobs = suspended;
        self.jobs.retain(|job| {
            self.orders.get(job.id).is_some_and(|order| order.will_be_answered(view))
        });

        self.runner(cx, watchdogs, out).adopt_orders();
    }

    // Jobs, on the coordinator.

    /// Starts the fencing action of a plan, or joins the job that already serves it.
    pub fn fence_for_plan(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        action: &Action,
        out: &mut Outbox,
    ) {
        let target = action.node.as_ref().map_or("", |node| node.name.as_str());
        if !invariant!(!target.is_empty(), "the fencing action {} has no target", action.key) {
            return;
        }
        if !invariant!(self.is_coordinator, "D1: a member that does not coordinate fences {target}")
        {
            return;
        }

        let fence_action = action.meta("stonith_action").unwrap_or("reboot");
        let delay_ms = action.meta("priority_fencing_delay").and_then(milliseconds).unwrap_or(0);
        let delay = Duration::from_millis(delay_ms);
        // If the running device was ordered for an earlier boot, its success does not satisfy this plan. The job is
        // marked, so that `close_jobs` replaces it with a new one.
        let is_outdated =
            fence_action != "on" && self.is_fencing_earlier_boot(target, fence_action);

        let job = self.job_for(target, fence_action, SCHEDULER, Some(delay));
        job.is_planned = true;
        job.is_outdated |= is_outdated;

        self.allow_time_to_return(cx, target);
        self.run_jobs(cx, watchdogs, out);
    }

    /// Whether a job for this purpose has started, but its order may be for an earlier boot of the target.
    fn is_fencing_earlier_boot(&self, target: &str, action: &str) -> bool {
        self.jobs
            .iter()
            .filter(|job| job.serves(target, action) && job.has_started())
            .filter_map(|job| self.orders.get(job.id))
            .any(|order| order.is_superseded())
    }

    /// Postpones the fencing of a node during its grace period, and while this node waits to be admitted again.
    fn allow_time_to_return(&mut self, cx: &Context, target: &str) {
        let Some(node) = cx.node_named(target) else { return };

        if let Some(grace) = &self.grace
            && grace.absent.contains(&node)
            && cx.now.mono < grace.until
        {
            self.postpone(target, grace.until);
        }
        if !cx.is_member(node) && cx.now.mono < self.readmission_until {
            self.postpone(target, self.readmission_until);
        }
    }

    /// Delays the jobs for a target that have not started and that no client has asked for.
    fn postpone(&mut self, target: &str, until: Duration) {
        for job in &mut self.jobs {
            if job.target == target && job.state == State::Due && job.askers.is_empty() {
                job.state = State::Waiting(until);
            }
        }
    }

    /// The job that serves this purpose. It is created if there is none.
    fn job_for(
        &mut self,
        target: &str,
        action: &str,
        client: &str,
        delay: Option<Duration>,
    ) -> &mut Job {
        // A number is used up even if no job is created. Job numbers need only be unique.
        self.last_job += 1;
        let index = match self.jobs.iter().position(|job| job.serves(target, action)) {
            Some(index) => index,
            None => {
                self.jobs.push(Job::new(self.last_job, target, action, client, delay));
                self.jobs.len() - 1
            }
        };

        let job = &mut self.jobs[index];
        // An adopted job was created without a delay. If its order fails, the next round needs the caller's.
        if job.is_adopted {
            job.delay = delay;
        }
        job
    }

    /// Drops the jobs that neither the new plan nor a client wants, unless their device has been started. `planned` has
    /// the target and the action of each fencing in the plan.
    pub fn keep_planned(&mut self, planned: &[(String, String)]) {
        self.jobs.retain_mut(|job| {
            job.is_planned = planned.iter().any(|(target, action)| job.serves(target, action));
            job.is_planned || !job.askers.is_empty() || job.has_started()
        });
    }

    /// Advances every job as far as it can go.
    pub fn run_jobs(&mut self, cx: &Context, watchdogs: &Watchdogs, out: &mut Outbox) {
        self.runner(cx, watchdogs, out).run();
    }

    fn runner<'a>(
        &'a mut self,
        cx: &'a Context,
        watchdogs: &'a Watchdogs,
        out: &'a mut Outbox,
    ) -> Runner<'a> {
        let Fencing { jobs, orders, answered, reported_off, .. } = self;
        Runner { jobs, orders, answered, reported_off, cx, watchdogs, out }
    }
}

/// Whether nodes have joined `view`, and the members that remain from the previous view are no majority.
fn needs_joined_nodes_for_majority(cx: &Context, view: &View) -> bool {
    !view.joined.is_empty() && !cx.roster.is_majority(view.members.difference(&view.joined))
}

#[cfg(test)]
mod tests;
