//! Fencing: the coordinator's jobs, the orders to devices as every member sees them, and the records of the outcome.
//!
//! Only a device's success or an operator's confirmation counts (R3). Jobs run beside transitions, so an abort does not
//! wait for them, and a job whose device is running outlives a view change and its coordinator.

pub(super) mod devices;
mod jobs;
mod log;
mod orders;
mod power;
mod records;
mod round;
mod runner;
mod tasks;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::model::status::{self, NodeState, remote_state};
use crm_core::scalar::milliseconds;
use crm_core::transition::Action;
use crm_messaging::group::{Departure, NodeId, Silence, View};
use crm_messaging::invariant;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::remote_change::Kind;
use crm_messaging::proto::peer::{
    AskFence, FenceOrder, FenceOutcome, Fenced, FencingUnderWay, Hello, RemoteChange,
};
use crm_rules::fencing::{WATCHDOG, is_for_other_nodes};
use crm_rules::nodes::node_entries;

use super::FenceVerdict;
use super::context::{Context, StatusWriter};
use super::events::{Change, Event};
use super::membership::Capability;
use super::outbox::Outbox;
use super::requests::{Asker, answer};
use super::roster::removed::find_node;
use super::watchdogs::Watchdogs;
pub use devices::{levels, local_devices, watchdog_wait};
use jobs::{Job, State};
pub use log::{log_need, log_record};
use orders::Orders;
use power::ReportedOff;
use records::{OPERATOR, new_record};
pub use records::{Recorded, as_ineffective, clean_up_history, declare_dead};
use runner::Runner;
use tasks::Tasks;

/// How long a partition that has just gained quorum waits before it fences nodes that were already absent.
const GRACE: Duration = Duration::from_secs(2);
/// How long a node that has been paused past the failure timeout waits for the others to admit it again, before it fences them.
const READMISSION: Duration = Duration::from_secs(5);
/// The head start of a node with a working link over one without a carrier.
const HEAD_START: Duration = Duration::from_secs(5);
/// How many answered requests are remembered. They matter only for a moment.
const MAX_ANSWERED: usize = 64;
/// The longest name of a host that is not a node, as in the DNS.
const MAX_HOST_NAME: usize = 253;
/// The client of a job that a plan has started.
const SCHEDULER: &str = "scheduler";

/// Whether two fencing actions serve the same request: `off` and `reboot` do, and neither serves one for `on`.
pub fn same_purpose(one: &str, other: &str) -> bool {
    (one == "on") == (other == "on")
}

/// Requests that this coordinator has answered. One that is repeated before its answer arrives must not start a new job.
#[derive(Clone, Debug, Default)]
struct Answered(BTreeSet<Asker>);

impl Answered {
    fn answer(&mut self, askers: Vec<Asker>, success: bool, message: &str, out: &mut Outbox) {
        if self.0.len() >= MAX_ANSWERED {
            self.0.clear();
        }
        self.0.extend(&askers);
        askers.into_iter().for_each(|asker| answer(asker, success, message.into(), out));
    }
}

/// The fencing that is in progress.
#[derive(Clone, Debug)]
pub struct Fencing {
    orders: Orders,
    tasks: Tasks,
    reported_off: ReportedOff,
    is_coordinator: bool,
    /// Empty unless this member coordinates.
    jobs: Vec<Job>,
    /// Jobs whose devices keep running while the members synchronize.
    suspended: Vec<Job>,
    last_job: u64,
    answered: Answered,
    /// Nodes that were already absent when this partition gained quorum, and until when they may return unfenced.
    grace: Option<(Duration, BTreeSet<NodeId>)>,
    /// Until then, a loss of contact may be the result of this node's own pause or dead link.
    readmission_until: Duration,
}

impl Fencing {
    /// Outcomes name only the number of their job, so no two daemons may use the same numbers. Each counts from a hash of
    /// its incarnation.
    pub fn new(incarnation: &str) -> Fencing {
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        Fencing {
            orders: Orders::default(),
            tasks: Tasks::default(),
            reported_off: ReportedOff::default(),
            is_coordinator: false,
            jobs: Vec::new(),
            suspended: Vec::new(),
            last_job: incarnation.bytes().fold(0xcbf2_9ce4_8422_2325, mix) & !0xf_ffff,
            answered: Answered::default(),
            grace: None,
            readmission_until: Duration::ZERO,
        }
    }

    pub fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Whether a device is running, also for an earlier coordinator, or a job has an outcome that is not recorded yet.
    pub fn is_device_running(&self, cx: &Context) -> bool {
        self.jobs.iter().any(Job::has_started) || self.orders.awaits_outcome(cx)
    }

    /// Those jobs, for clients.
    pub fn in_progress(&self) -> Vec<FencingUnderWay> {
        self.jobs.iter().filter_map(Job::progress).collect()
    }

    pub fn warnings(&self) -> impl Iterator<Item = Trouble> + '_ {
        self.jobs.iter().filter_map(Job::warning)
    }

    pub fn wake_at(&self) -> Option<Duration> {
        self.jobs.iter().filter_map(Job::wake_at).min()
    }

    /// The targets of orders whose outcome is not recorded yet.
    pub fn ordered_targets(&self) -> impl Iterator<Item = &str> {
        self.orders.targets()
    }

    /// Whether a device is fencing the node or has done so, and the record will follow.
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
        self.reported_off.forget(&view.members);
        // A daemon that has restarted numbers its requests from the beginning.
        self.answered.0.retain(|(asker, _)| !view.joined.contains(asker));
        if view.quorate && !cx.view().is_some_and(|before| before.quorate) {
            let is_absent = |node: &&NodeId| !cx.is_member(**node) && !view.members.contains(node);
            self.grace =
                Some((cx.now.mono + GRACE, cx.nodes().keys().filter(is_absent).copied().collect()));
        } else if view.quorate
            && !view.joined.is_empty()
            && !cx.roster.is_majority(view.members.difference(&view.joined))
        {
            // The previous ring has lost its majority. A survivor that was slower to admit the newcomers follows at once.
            let absent = cx.nodes().keys().filter(|node| !view.members.contains(node));
            self.grace = Some((cx.now.mono + GRACE, absent.copied().collect()));
        } else if let Some((_, absent)) = &mut self.grace {
            // A node that has returned and departs again is lost like any other.
            absent.retain(|node| !view.members.contains(node));
        }
    }

    /// For a `Hello`: the nodes against which this member is running an agent.
    pub fn running_targets(&self, cx: &Context) -> Vec<NodeId> {
        self.tasks.running_targets(cx)
    }

    /// The members of a view have introduced themselves. Two that are fencing each other both stop: their devices may have
    /// become reachable together, and no agent would be left to power them on again.
    pub fn on_hellos(&mut self, cx: &Context, hellos: &BTreeMap<NodeId, Hello>, out: &mut Outbox) {
        self.orders.identify_targets(cx, hellos);

        let is_fencing = |executor: NodeId, target: NodeId| {
            hellos.get(&executor).is_some_and(|hello| hello.fence_targets.contains(&target.0))
        };
        for (&executor, hello) in hellos {
            let targets = hello.fence_targets.iter().map(|target| NodeId(*target));
            for target in
                targets.filter(|target| *target != executor && is_fencing(*target, executor))
            {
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
        }
    }

    /// A member has announced a change of a remote node. A node can be connected during its fencing: by a member that has
    /// joined since the order, or by an attempt that began before it.
    pub fn on_remote_change(&mut self, cx: &Context, change: &RemoteChange) {
        let is_new_link = matches!(change.kind(), Kind::Connected | Kind::Moved);
        // Older members would mark the node as off, whatever the record says.
        if is_new_link && cx.all_support(Capability::Release04) {
            self.orders.note_connection(&change.node);
        }
    }

    /// All devices of a level have reported a node as off.
    pub fn on_reported_off(&mut self, cx: &Context, node: NodeId) {
        self.reported_off.insert(node, cx.now.mono);
    }

    /// A node that has stood still is excluded by healthy peers, and must not fence them for that.
    pub fn on_silence(&mut self, cx: &Context, silence: Silence) {
        // The peers count from its last packet, which was sent some time before the pause.
        if matches!(silence, Silence::Paused { length, timeout, was_alone: false } if length >= timeout * 3 / 4)
        {
            self.readmission_until = self.readmission_until.max(cx.now.mono + READMISSION);
        }
    }

    /// This node has no carrier, so it probably cannot serve clients either, and lets the other side fence first. If both
    /// sides do that, their order stays the same.
    pub fn yield_to_lost_nodes(&mut self, cx: &Context, view: &View, out: &mut Outbox) {
        let has_lost_node = view.departed.iter().any(|(_, how)| *how == Departure::Lost);
        if has_lost_node && cx.is_fencing_enabled() && (cx.is_two_node() || cx.ignores_quorum()) {
            let (node, wait) = (cx.local_name(), devices::longest_delay(cx) + HEAD_START);
            self.readmission_until = cx.now.mono + wait;
            let text = format!(
                "no cluster link of {node} has a carrier, so it waits {} s longer before it fences",
                wait.as_secs()
            );
            out.log("membership", &node, "", text);
        }
    }

    /// The configuration has changed, which may have repaired a device.
    pub fn on_commit(&mut self, cx: &Context, watchdogs: &Watchdogs, out: &mut Outbox) {
        self.tasks.on_commit(cx, out);
        for job in &mut self.jobs {
            job.retry_soon_if(cx.now.mono, |job| job.has_other_devices(cx, watchdogs));
        }
    }

    /// The same for a secret of this resource.
    pub fn on_secret_changed(&mut self, cx: &Context, resource: &str) {
        for job in &mut self.jobs {
            job.retry_soon_if(cx.now.mono, |job| job.uses_device(resource));
        }
    }

    /// This member stops coordinating, at least until the members are in sync again.
    pub fn step_down(&mut self) {
        if std::mem::take(&mut self.is_coordinator) {
            self.suspended = std::mem::take(&mut self.jobs);
            self.suspended.retain(|job| matches!(job.state, State::Running(_)));
        }
    }

    pub fn drop_suspended_jobs(&mut self) {
        self.suspended.clear();
    }

    /// If this member coordinates, it resumes the jobs whose device may still answer, and adopts those of its predecessor.
    /// Running the device again would reboot a node that is already back.
    pub fn take_over(&mut self, cx: &Context, watchdogs: &Watchdogs, out: &mut Outbox) {
        let mut jobs = std::mem::take(&mut self.suspended);
        self.is_coordinator = cx.is_coordinator();
        self.orders.drop_unknown_to_coordinator(cx);
        if let Some(view) = cx.view().filter(|_| self.is_coordinator) {
            jobs.retain_mut(|job| self.orders.get(job.id).is_some_and(|it| job.resume(view, it)));
            self.jobs = jobs;
            self.runner(cx, watchdogs, out).adopt_orders();
        }
    }

    // Jobs, on the coordinator.

    /// Starts the fencing action of a plan.
    pub fn fence_for_plan(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        action: &Action,
        out: &mut Outbox,
    ) {
        let target = action.node.as_ref().map_or("", |node| node.name.as_str());
        if !invariant!(!target.is_empty(), "the fencing action {} has no target", action.key)
            || !invariant!(
                self.is_coordinator,
                "D1: a member that does not coordinate fences {target}"
            )
        {
            return;
        }
        let what = action.meta("stonith_action").unwrap_or("reboot");
        let delay = action.meta("priority_fencing_delay").and_then(milliseconds).unwrap_or(0);
        let is_overtaken = |job: &Job| {
            let order = self.orders.get(job.id).filter(|_| job.serves(target, what));
            what != "on" && job.has_started() && order.is_some_and(|order| order.is_superseded())
        };
        let is_outdated = self.jobs.iter().any(is_overtaken);
        let job = self.job_for(target, what, SCHEDULER, Some(Duration::from_millis(delay)));
        job.is_planned = true;
        job.is_outdated |= is_outdated;
        if let (Some((until, absent)), Some(node)) = (&self.grace, cx.node_named(target))
            && absent.contains(&node)
            && cx.now.mono < *until
        {
            self.postpone(target, *until);
        }
        let is_absent = cx.node_named(target).is_some_and(|node| !cx.is_member(node));
        if is_absent && cx.now.mono < self.readmission_until {
            self.postpone(target, self.readmission_until);
        }
        self.run_jobs(cx, watchdogs, out);
    }

    /// Delays the jobs for a target that have not started and that no client has asked for.
    fn postpone(&mut self, target: &str, until: Duration) {
        let is_unstarted = |job: &&mut Job| {
            job.target == target && job.state == State::Due && job.askers.is_empty()
        };
        self.jobs.iter_mut().filter(is_unstarted).for_each(|job| job.state = State::Waiting(until));
    }

    /// A client wants a node fenced, or confirms that it is off.
    pub fn fence_for_client(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        asker: Asker,
        ask: &AskFence,
        out: &mut Outbox,
    ) {
        if self.answered.0.contains(&asker) {
            return;
        }
        if !invariant!(
            self.is_coordinator,
            "D1: a member that does not coordinate answers a fence request"
        ) {
            return answer(asker, false, "the coordinator has changed; try again".into(), out);
        }
        let is_other_host = !ask.confirm && is_other_host(cx, &ask.node);
        let (name, is_present) = match find_target(cx, ask) {
            Ok(target) => target,
            Err(_) if is_other_host => (ask.node.clone(), false),
            Err(why) => return answer(asker, false, why, out),
        };
        if ask.confirm && is_present {
            return answer(asker, false, format!("{name} is in the cluster: it is not off"), out);
        }
        if ask.confirm {
            let message = "an operator has confirmed that it is off".to_string();
            let mut record = new_record(cx, &self.orders, &name, "off", true);
            if !ask.client.is_empty() {
                record.client.clone_from(&ask.client);
            }
            out.send(Body::Fenced(Fenced { device: OPERATOR.into(), message, ..record }));
            return answer(asker, true, String::new(), out);
        }
        if !cx.has_quorum() {
            return answer(
                asker,
                false,
                "this partition has no quorum and may not fence".into(),
                out,
            );
        }
        if let Some(why) = cx.outdated_warning().filter(|_| cx.is_outdated()) {
            return answer(asker, false, format!("{name} is not fenced, and {why}"), out);
        }
        let action = if ask.action.is_empty() { "reboot" } else { &ask.action };
        // After a short partition, DLM or DRBD on each node wants the other one fenced. The first request wins.
        let origin = cx.name_of(asker.0);
        let is_losing = self.jobs.iter().any(|job| job.target == origin && job.is_fencing());
        if is_losing && is_present && name != origin && action != "on" {
            let why = format!(
                "{name} is not fenced, because {origin}, which has asked for it, is being fenced itself"
            );
            return self.answered.answer(vec![asker], false, &why, out);
        }
        let client = if ask.client.is_empty() { cx.name_of(asker.0) } else { ask.client.clone() };
        let delay = u64::try_from(ask.delay_s).ok().map(Duration::from_secs);
        // A request is repeated in each view, and one for a node that is being fenced changes nothing.
        if !self.jobs.iter().any(|job| job.serves(&name, action)) {
            log::log_request(&name, action, &client, out);
        }
        let job = self.job_for(&name, action, &client, delay);
        job.is_other_host = is_other_host;
        job.add_asker(asker, ask);
        self.run_jobs(cx, watchdogs, out);
    }

    /// The job that serves this purpose. It is created if there is none.
    fn job_for(
        &mut self,
        target: &str,
        action: &str,
        client: &str,
        delay: Option<Duration>,
    ) -> &mut Job {
        self.last_job += 1;
        let at = self.jobs.iter().position(|job| job.serves(target, action)).unwrap_or_else(|| {
            self.jobs.push(Job::new(self.last_job, target, action, client, delay));
            self.jobs.len() - 1
        });
        let job = &mut self.jobs[at];
        if job.is_adopted {
            job.delay = delay;
        }
        job
    }

    /// Drops the jobs that neither the new plan nor a client wants, unless their device has been started.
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

    // Orders and outcomes, on every member.

    /// An order to run a device has been delivered. The member that it names runs it.
    pub fn on_order(&mut self, cx: &Context, from: NodeId, order: FenceOrder, out: &mut Outbox) {
        if !cx.is_from_coordinator(from, order.ring.as_ref()) {
            return;
        }
        self.orders.add(cx, &order);
        // A device for other nodes declines at once. Naming it would look like a wiring error.
        if !is_for_other_nodes(&order.params, &order.target) {
            log::log_order(cx, &order, out);
        }
        if order.device == WATCHDOG && cx.node_named(&order.target) == Some(cx.local()) {
            out.raise(Event::SelfFencingOrdered { job: order.job });
        }
        self.tasks.on_order(cx, order, out);
    }

    /// An order has been delivered that this member would have to run, and must not.
    pub fn refuse_order(
        &mut self,
        cx: &Context,
        from: NodeId,
        order: &FenceOrder,
        message: String,
        out: &mut Outbox,
    ) {
        if !cx.is_from_coordinator(from, order.ring.as_ref()) {
            return;
        }

        self.orders.add(cx, order);
        out.send(Body::FenceOutcome(FenceOutcome {
            job: order.job,
            device: order.device.clone(),
            message,
            unusable: true,
            ..FenceOutcome::default()
        }));
    }

    /// Decides whether the agents that this member is about to start or to retry are still needed.
    pub fn check_tasks(&mut self, cx: &Context, out: &mut Outbox) {
        self.tasks.check(cx, &self.orders, &self.reported_off, out);
    }

    /// A device on this node has finished. Broadcasts the outcome.
    pub fn on_device_result(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        job: u64,
        device: String,
        verdict: FenceVerdict,
        out: &mut Outbox,
    ) {
        let agent_start = self.tasks.earliest_start(job, &device);
        let covers_join = agent_start.and_then(|start| self.orders.covered_join(job, start));
        if !self.tasks.finish(job, &device, &verdict) {
            return;
        }
        let doubt = self.orders.doubt_watchdog(cx, job).filter(|_| device == WATCHDOG);
        let sbd_doubt = self.orders.doubt_sbd(cx, job, |node| watchdogs.ignores_sbd(cx, node));
        let doubt = doubt.or(sbd_doubt.filter(|_| verdict == FenceVerdict::Done));
        let verdict = doubt.map_or(verdict, |why| FenceVerdict::Failed(why.into()));
        let failed = FenceOutcome { job, device, ..FenceOutcome::default() };
        out.send(Body::FenceOutcome(match verdict {
            FenceVerdict::Done => FenceOutcome { success: true, covers_join, ..failed },
            FenceVerdict::NotMine => FenceOutcome { not_mine: true, ..failed },
            FenceVerdict::Failed(message) => FenceOutcome { message, ..failed },
            FenceVerdict::FailedSlowly { reason, may_repeat } => {
                FenceOutcome { message: reason, slow: true, may_repeat, ..failed }
            }
            FenceVerdict::Unusable(message) => FenceOutcome { message, unusable: true, ..failed },
            FenceVerdict::Canceled => {
                let message = crm_api::legacy::FENCING_CANCELED.into();
                FenceOutcome { message, canceled: true, ..failed }
            }
        }));
    }

    /// The outcome of an order has been delivered. The coordinator advances its job.
    pub fn on_outcome(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        from: NodeId,
        outcome: &FenceOutcome,
        out: &mut Outbox,
    ) {
        self.orders.note_outcome(cx, from, outcome);
        if self.is_coordinator {
            let mut runner = self.runner(cx, watchdogs, out);
            runner.on_outcome(from, outcome);
            // A success counts even if its job has been given up.
            runner.adopt_orders();
        }
    }

    /// A record has been delivered whose order is in the history already. If a job has sent it, the first record was in a
    /// partition that this member was not in, and says nothing about the target now.
    pub fn on_duplicate(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        fenced: &Fenced,
        out: &mut Outbox,
    ) {
        if self.jobs.iter().any(|job| job.id == fenced.job && job.state == State::Ended) {
            self.runner(cx, watchdogs, out).start_over(fenced.job);
        } else if self.orders.get(fenced.job).is_some_and(|order| order.id == fenced.order) {
            self.orders.remove(fenced.job);
        }
    }

    /// Writes a delivered record into the status.
    pub fn record(&self, cx: &mut StatusWriter<'_>, fenced: &Fenced) -> Recorded {
        records::write(cx, &self.orders, fenced)
    }

    /// Ends the orders and jobs that a record answers. A failed job stays if the plan needs it.
    pub fn close_jobs(&mut self, cx: &Context, fenced: &Fenced, out: &mut Outbox) {
        let Fenced { target, action, success, .. } = fenced;
        let continuing = self.orders.close(cx, fenced);
        if fenced.device == OPERATOR {
            // The operator may power it on at any time, and no order would account for a reset after that.
            self.tasks.kill(target, out);
        }
        if !self.is_coordinator {
            return;
        }
        let (mut askers, mut is_still_needed) = (Vec::new(), false);
        self.jobs.retain_mut(|job| {
            if !job.serves(target, action) {
                return true;
            }
            if continuing.contains(&job.id) {
                is_still_needed |= job.is_planned;
                return true;
            }

            askers.append(&mut job.askers);
            // The device has ended an earlier incarnation, which says nothing about what runs there now.
            let is_later = job.is_outdated || (fenced.returned && job.id != fenced.job);
            let is_uncovered = *success && job.is_planned && action != "on" && is_later;
            if is_uncovered && job.is_outdated {
                self.last_job += 1;
                *job = job.renewed(self.last_job);
            }
            is_still_needed |= is_uncovered;
            job.is_planned && (!success || is_uncovered)
        });
        self.answered.answer(askers, *success, &fenced.message, out);
        if is_still_needed {
            return;
        }
        out.changed(Change::FencingRecorded {
            target: target.clone(),
            action: action.clone(),
            success: *success,
        });
    }
}

/// Whether a name can only mean a host that is not a node. Devices ignore case, so a node's name in another case would
/// take that node down unrecorded.
fn is_other_host(cx: &Context, name: &str) -> bool {
    let cib = cx.document();
    let listed = cx.nodes().values().map(String::as_str);
    let configured = node_entries(cib).filter_map(|entry| entry.attr("uname"));
    let mut known =
        listed.chain(configured).chain(status::node_states(cib).filter_map(NodeState::name));
    let is_host_name = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
    (1..=MAX_HOST_NAME).contains(&name.len())
        && name.chars().all(is_host_name)
        && cx.all_support(Capability::Release03)
        && find_node(cx, name).is_none()
        && !cx.is_remote_node(name)
        && !known.any(|node| node.eq_ignore_ascii_case(name))
}

/// The name of the node that a client means, and whether it is in the cluster.
fn find_target(cx: &Context, ask: &AskFence) -> Result<(String, bool), String> {
    let name = &ask.node;
    if let Some((node, name)) = find_node(cx, name) {
        return Ok((name, cx.is_member(node)));
    }
    if !cx.is_remote_node(name) {
        return Err(format!("there is no node '{name}'"));
    }
    match remote_state::find(cx.document(), name).and_then(|state| state.container()) {
        Some(container) if !ask.confirm => Err(format!(
            "{name} is a guest node, which no device fences: run 'crm resource restart {container}'"
        )),
        _ => Ok((name.clone(), cx.holder_of_node(name).is_some())),
    }
}

#[cfg(test)]
mod tests;
