//! The coordinator's fencing jobs.
//!
//! A job tries the attempts that [`devices`](super::devices) lists until one succeeds. If all fail, it is retried with
//! exponential backoff for as long as the plan needs it.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::legacy;
use crm_api::trouble::Trouble;
use crm_core::scalar::milliseconds;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{
    Agent, AskFence, FenceOrder, FenceOutcome, Fenced, FencingUnderWay,
};

use super::devices::{Step, TargetKind, Unfencing, Wanted, attempts, use_same_devices};
use super::orders::Orders;
use super::records::new_record;
use super::{Answered, SCHEDULER, same_purpose};
use crate::controller::context::Context;
use crate::controller::events::{Change, Event};
use crate::controller::membership::Capability;
use crate::controller::outbox::Outbox;
use crate::controller::requests::Asker;
use crate::controller::watchdogs::Watchdogs;

/// How long after a device's timeout its outcome may still arrive.
const OUTCOME_MARGIN: Duration = Duration::from_secs(5);
/// The longest timeout for a device that a client can ask for: a day.
const MAX_DEVICE_TIMEOUT_MS: u64 = 24 * 3600 * 1000;
/// The wait after the first failure of a job. It doubles up to the maximum.
const BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// The pause after `stonith-max-attempts` failures.
const LONG_PAUSE: Duration = Duration::from_secs(5 * 60);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The next device has to be ordered.
    Due,
    /// The job is postponed, or backs off, until this time.
    Waiting(Duration),
    /// A device is running, at most until this time.
    Running(Duration),
    /// The record has been sent and not delivered yet.
    Ended,
}

/// Where a job is in its attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cursor {
    attempt: usize,
    step: usize,
    /// Among the members that may run the step's device.
    executor: usize,
}

/// Fencing or unfencing one node.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) id: u64,
    pub(super) target: String,
    action: String,
    client: String,
    pub(super) askers: Vec<Asker>,
    /// The plan needs it, not only a client.
    pub(super) is_planned: bool,
    /// The plan needs a later incarnation of the target fenced than the one that the device was ordered for.
    pub(super) is_outdated: bool,
    /// The delay that the plan or the client asks for. None also disables the delays of the devices.
    delay: Option<Duration>,
    /// The longest timeout for a device that the clients ask for; 0 if one of them leaves it to `stonith-timeout`.
    device_timeout_ms: u64,
    unfencing: Unfencing,
    /// The target is not a node.
    pub(super) is_other_host: bool,
    attempts: Vec<Vec<Step>>,
    at: Cursor,
    /// A device has been ordered in this round, so the job's own delay is over.
    has_delayed: bool,
    /// A device has been asked to act in this round.
    has_acted: bool,
    /// A device of the current attempt has succeeded.
    has_progress: bool,
    pub(super) state: State,
    /// Consecutive rounds in which all attempts have failed.
    failures: u32,
    /// A round has failed, so a wait is a backoff.
    has_failed: bool,
    errors: Vec<String>,
}

impl Job {
    pub(super) fn new(
        id: u64,
        target: &str,
        action: &str,
        client: &str,
        delay: Option<Duration>,
    ) -> Job {
        Job {
            id,
            target: target.to_string(),
            action: action.to_string(),
            client: client.to_string(),
            askers: Vec::new(),
            is_planned: false,
            is_outdated: false,
            delay,
            device_timeout_ms: 0,
            unfencing: Unfencing::default(),
            is_other_host: false,
            attempts: Vec::new(),
            at: Cursor::default(),
            has_delayed: false,
            has_acted: false,
            has_progress: false,
            state: State::Due,
            failures: 0,
            has_failed: false,
            errors: Vec::new(),
        }
    }

    /// A new job for the same need of the plan.
    pub(super) fn renewed(&self, id: u64) -> Job {
        Job { is_planned: true, ..Job::new(id, &self.target, &self.action, SCHEDULER, self.delay) }
    }

    pub(super) fn serves(&self, target: &str, action: &str) -> bool {
        self.target == target && same_purpose(&self.action, action)
    }

    /// A client does not wait for the backoff. It repeats its request after a view change.
    pub(super) fn add_asker(&mut self, asker: Asker, ask: &AskFence) {
        self.device_timeout_ms = match (self.device_timeout_ms, ask.device_timeout_ms) {
            (_, asked) if self.askers.is_empty() => asked,
            (0, _) | (_, 0) => 0,
            (before, asked) => before.max(asked),
        };
        let (automatic, on_target) = (ask.automatic_devices.clone(), ask.on_target_devices.clone());
        if self.action == "on" && !(automatic.is_empty() && on_target.is_empty()) {
            self.unfencing = Unfencing { automatic, on_target };
        }
        if !self.askers.contains(&asker) {
            self.askers.push(asker);
        }
        if matches!(self.state, State::Waiting(_)) {
            self.state = State::Due;
        }
    }

    /// Starts the backoff afresh if the cause of the failures may have been repaired.
    pub(super) fn retry_soon_if(&mut self, now: Duration, is_repaired: impl FnOnce(&Job) -> bool) {
        if self.has_failed && is_repaired(self) {
            self.failures = 0;
            if let State::Waiting(at) = &mut self.state {
                *at = (now + BACKOFF).min(*at);
            }
        }
    }

    /// Whether the configured devices differ from those of the last round.
    pub(super) fn has_other_devices(&self, cx: &Context, watchdogs: &Watchdogs) -> bool {
        !use_same_devices(&self.attempts, &self.current_attempts(cx, watchdogs))
    }

    pub(super) fn uses_device(&self, id: &str) -> bool {
        self.attempts.iter().flatten().any(|step| step.device.id == id)
    }

    pub(super) fn has_started(&self) -> bool {
        matches!(self.state, State::Running(_) | State::Ended)
    }

    /// Whether a device may be taking the target down right now.
    pub(super) fn is_fencing(&self) -> bool {
        self.has_started() && self.action != "on" && !self.is_powering_on()
    }

    /// A partition without quorum fences no node outside it.
    fn is_permitted(&self, cx: &Context) -> bool {
        let is_outside = match cx.node_named(&self.target) {
            Some(node) => !cx.is_member(node),
            None => cx.holder_of_node(&self.target).is_none(),
        };
        cx.has_quorum() || cx.ignores_quorum() || !is_outside || self.action == "on"
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        match self.state {
            State::Waiting(at) | State::Running(at) => Some(at),
            State::Due | State::Ended => None,
        }
    }

    /// What clients see of a started job. Powering the target on again does not count as fencing.
    pub(super) fn progress(&self) -> Option<FencingUnderWay> {
        let executor = self.executor().filter(|_| self.has_started() && !self.is_powering_on())?;
        let (target, action, client) =
            (self.target.clone(), self.action.clone(), self.client.clone());
        Some(FencingUnderWay { target, action, client, executor: executor.0 })
    }

    pub(super) fn warning(&self) -> Option<Trouble> {
        matches!(self.state, State::Running(_)).then(|| match self.is_powering_on() {
            true => Trouble::SwitchedOn { node: self.target.clone() },
            false => {
                Trouble::BeingFenced { node: self.target.clone(), action: self.action.clone() }
            }
        })
    }

    /// Continues in a new view. Returns false if the member that runs the device has departed.
    pub(super) fn resume(&mut self, view: &View) -> bool {
        let stays = |node: &NodeId| view.members.contains(node) && !view.joined.contains(node);
        if !self.is_powering_on() {
            return self.executor().is_some_and(|node| stays(&node));
        }
        // The order may not have reached anyone, and powering on twice does no harm.
        self.state = State::Due;
        let step =
            self.attempts.get_mut(self.at.attempt).and_then(|steps| steps.get_mut(self.at.step));
        step.into_iter().for_each(|step| step.device.executors.retain(stays));
        self.at.executor = 0;
        true
    }

    /// The steps of the current attempt.
    fn steps(&self) -> &[Step] {
        self.attempts.get(self.at.attempt).map_or(&[], Vec::as_slice)
    }

    fn step(&self) -> Option<&Step> {
        self.steps().get(self.at.step)
    }

    /// Whether no later device of this attempt has to succeed.
    fn is_last(&self) -> bool {
        self.steps().iter().skip(self.at.step + 1).all(|step| step.optional)
    }

    /// Whether the target is already off, whatever the outcome of the current step.
    fn is_powering_on(&self) -> bool {
        self.step().is_some_and(|step| step.optional)
    }

    fn executor(&self) -> Option<NodeId> {
        self.step()?.device.executors.get(self.at.executor).copied()
    }

    /// The attempts with the devices and members that there are now.
    fn current_attempts(&self, cx: &Context, watchdogs: &Watchdogs) -> Vec<Vec<Step>> {
        let is_alone = cx.members().len() == 1 && cx.is_member_named(&self.target);
        let kind = match self.is_other_host {
            true => TargetKind::OtherHost,
            // Without quorum, fencing it is up to the majority.
            false if is_alone && (cx.has_quorum() || cx.ignores_quorum()) => TargetKind::OnlyMember,
            false => TargetKind::Node,
        };
        let members: BTreeMap<NodeId, String> =
            cx.membership.active_members().map(|node| (node, cx.name_of(node))).collect();
        let has_lowest_node = cx
            .node_named(&self.target)
            .is_none_or(|target| members.keys().any(|node| *node <= target));
        let wanted = Wanted {
            target: &self.target,
            kind,
            action: &self.action,
            unfencing: &self.unfencing,
            members: &members,
            local: cx.local(),
            // The side that `priority-fencing-delay` holds back also waits `pcmk_delay_max`, or the two could cancel out.
            is_first: has_lowest_node && self.delay.is_none_or(|delay| delay.is_zero()),
            now: cx.moment(),
            watchdog: watchdogs.reset_time(cx, &self.target),
        };
        attempts(cx.document(), &wanted)
    }

    fn begin_round(&mut self, cx: &Context, watchdogs: &Watchdogs) {
        self.attempts = self.current_attempts(cx, watchdogs);
        self.has_acted = false;
        (self.has_progress, self.has_delayed, self.is_outdated) = (false, false, false);
        self.errors.clear();
    }

    /// For how long the target may still have quorum, because a false power status has ended its failure timeout early.
    /// Until then it feeds its watchdog.
    fn quorum_left(&self, cx: &Context) -> Duration {
        let may_be_early =
            self.attempts.iter().flatten().any(|step| step.device.reports_power_of(&self.target));
        let node = cx.node_named(&self.target).filter(|_| may_be_early);
        node.map_or(Duration::ZERO, |node| cx.membership.timeout_left(node, cx.now.mono))
    }

    /// Marks a step as running, and returns the order for it. Self-fencing counts only from the end of `quorum_left`.
    fn start_step(
        &mut self,
        cx: &Context,
        step: Step,
        executor: NodeId,
        quorum_left: Duration,
    ) -> FenceOrder {
        let Step { device, action, optional } = step;
        let mut device = device.on(executor);
        // The job's own delay applies once per round.
        let own = self.delay.map(|delay| if self.has_delayed { Duration::ZERO } else { delay });
        self.has_delayed = true;
        let mut delay = own.map_or(Duration::ZERO, |own| device.delay + own);
        if device.is_self_fencing() && !device.wait_longer(quorum_left) {
            delay = delay.max(quorum_left);
        }
        // A client must not cut short a device that the plan depends on.
        let timeout_ms = match self.device_timeout_ms {
            asked if asked > 0 && !self.is_planned => asked.min(MAX_DEVICE_TIMEOUT_MS),
            _ => u64::try_from(cx.properties().fencing_timeout().as_millis()).unwrap_or(u64::MAX),
        };
        let configured = |action: &str| {
            device
                .params
                .get(&format!("pcmk_{action}_timeout"))
                .and_then(|text| milliseconds(text))
                .unwrap_or(0)
        };
        // A device that cannot reboot powers off, with its timeout for that.
        let fallback = if action == "reboot" { "off" } else { &action };
        let longest =
            Duration::from_millis(timeout_ms.max(configured(&action)).max(configured(fallback)));
        self.state = State::Running(cx.now.mono + delay + longest + OUTCOME_MARGIN);
        FenceOrder {
            ring: cx.wire_ring(),
            job: self.id,
            executor: executor.0,
            target: self.target.clone(),
            purpose: self.action.clone(),
            client: self.client.clone(),
            last: self.is_last(),
            action,
            spare: optional,
            device: device.id,
            agent: Some(Agent {
                class: "stonith".into(),
                provider: String::new(),
                kind: device.kind,
            }),
            params: device.params.into_iter().collect(),
            timeout_ms,
            delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
            check: true,
        }
    }

    /// All attempts have failed. Schedules the next round, and returns the reason.
    fn back_off(&mut self, cx: &Context) -> String {
        let limit = cx.properties().max_fencing_attempts();
        let (target, errors) = (&self.target, self.errors.join("; "));
        // `legacy::fence_refusal` gives clients the cause by these beginnings.
        let mut message = if self.has_acted || (self.is_planned && !errors.is_empty()) {
            errors
        } else if self.is_other_host {
            let details = if errors.is_empty() { errors } else { format!(" ({errors})") };
            format!(
                "there is no node '{target}', and no device can be used for such a host{details}"
            )
        } else if errors.is_empty() {
            format!("no fencing device is configured that could fence {target}")
        } else {
            format!("no fencing device can be used for {target}: {errors}")
        };
        let mut wait = BACKOFF.saturating_mul(1 << self.failures.min(6)).min(MAX_BACKOFF);
        self.failures += 1;
        self.has_failed = true;
        if self.failures >= limit {
            (self.failures, wait) = (0, LONG_PAUSE);
            let minutes = LONG_PAUSE.as_secs() / 60;
            message.push_str(&format!(
                "; retries are suspended for {minutes} minutes after {limit} attempts, 'crm node fence {}' retries \
                 immediately",
                self.target
            ));
        }
        (self.at, self.state) = (Cursor::default(), State::Waiting(cx.now.mono + wait));
        message
    }

    fn record(&self, cx: &Context, orders: &Orders, success: bool) -> Fenced {
        Fenced {
            job: self.id,
            client: self.client.clone(),
            ..new_record(cx, orders, &self.target, &self.action, success)
        }
    }
}

fn find(jobs: &mut [Job], id: u64) -> Option<&mut Job> {
    jobs.iter_mut().find(|job| job.id == id)
}

/// Moves jobs from one device to the next.
pub(super) struct Runner<'a> {
    pub(super) jobs: &'a mut Vec<Job>,
    pub(super) orders: &'a mut Orders,
    pub(super) answered: &'a mut Answered,
    pub(super) cx: &'a Context,
    pub(super) watchdogs: &'a Watchdogs,
    pub(super) out: &'a mut Outbox,
}

impl Runner<'_> {
    /// Fails the steps that have timed out, and starts those that are due.
    pub(super) fn run(&mut self) {
        let now = self.cx.now.mono;
        let mut late = Vec::new();
        for job in self.jobs.iter_mut() {
            match job.state {
                State::Waiting(at) if now >= at => job.state = State::Due,
                State::Running(at) if now >= at => {
                    job.has_acted = true;
                    late.push(job.id);
                }
                _ => {}
            }
        }
        late.into_iter().for_each(|id| self.step_failed(id, "no answer in time".into(), false));
        let due: Vec<u64> =
            self.jobs.iter().filter(|job| job.state == State::Due).map(|job| job.id).collect();
        due.into_iter().for_each(|id| self.order_step(id));
    }

    /// Sends the order for the current step, or ends the round if no attempt is left.
    fn order_step(&mut self, id: u64) {
        let Some(job) = find(self.jobs, id) else { return };
        if job.at == Cursor::default() {
            job.begin_round(self.cx, self.watchdogs);
        }
        match (job.step().cloned(), job.executor()) {
            (Some(step), Some(executor)) => {
                let left = job.quorum_left(self.cx);
                self.out.send(Body::FenceOrder(job.start_step(self.cx, step, executor, left)))
            }
            (Some(step), None) => self.step_failed(
                id,
                format!("{} cannot be run on any member", step.device.id),
                true,
            ),
            (None, _) => {
                let message = job.back_off(self.cx);
                self.out.send(Body::Fenced(Fenced {
                    message,
                    ..job.record(self.cx, self.orders, false)
                }));
            }
        }
    }

    fn move_to(&mut self, id: u64, at: Cursor) {
        if let Some(job) = find(self.jobs, id) {
            (job.at, job.state) = (at, State::Due);
            self.order_step(id);
        }
    }

    /// Begins a new round. The last order is forgotten at once, or a plan that is made before the next one is delivered
    /// would take the job for outdated, and have the target fenced once more.
    fn start_over(&mut self, id: u64) {
        self.orders.remove_own(self.cx, id);
        self.move_to(id, Cursor::default());
    }

    pub(super) fn on_outcome(&mut self, from: NodeId, outcome: &FenceOutcome) {
        let id = outcome.job;
        let Some(job) = find(self.jobs, id) else { return };
        let is_expected = matches!(job.state, State::Running(_)) && job.executor() == Some(from);
        let Some(step) = job.step().filter(|step| is_expected && step.device.id == outcome.device)
        else {
            return;
        };
        if outcome.success && self.orders.is_lost_again(self.cx, id) {
            return self.start_over(id);
        }
        // DRBD and the lock manager need the node fenced even if it is back. A node that is lost again needs it, too.
        if (outcome.canceled || outcome.message == legacy::FENCING_CANCELED)
            && job.is_permitted(self.cx)
            && !(job.askers.is_empty() && self.orders.has_rejoined(self.cx, id))
        {
            return self.start_over(id);
        }
        // An unfencing device that does not know the target has nothing to do.
        let is_unconcerned = outcome.not_mine && job.action == "on" && step.device.unfences;
        job.has_progress |= outcome.success;
        job.has_acted |= !outcome.not_mine && !outcome.unusable;
        if outcome.success || (is_unconcerned && (job.has_progress || !job.is_last())) {
            return self.step_done(id);
        }
        let error = match outcome.not_mine {
            true => format!("{} does not know {}", outcome.device, job.target),
            false => {
                format!("{} on {}: {}", outcome.device, self.cx.name_of(from), outcome.message)
            }
        };
        self.step_failed(id, error, outcome.not_mine);
    }

    /// Continues with the next step, or sends the record of success.
    fn step_done(&mut self, id: u64) {
        let cx = self.cx;
        let Some(job) = find(self.jobs, id) else { return };
        if job.at.step + 1 < job.steps().len() {
            let next = Cursor { step: job.at.step + 1, executor: 0, ..job.at };
            return self.move_to(id, next);
        }
        job.state = State::Ended;
        let mut record = job.record(cx, self.orders, true);
        // The record names the last device that powered off, not one that powered on again.
        record.device = job
            .steps()
            .iter()
            .rfind(|step| !step.optional)
            .map(|step| step.device.id.clone())
            .unwrap_or_default();
        match self.orders.own(cx, id) {
            Some(order) => {
                record.executor = order.executor.clone();
                // Members from before eras do not keep it.
                if cx.all_support(Capability::Eras) {
                    record.order = order.id.clone();
                }
            }
            None => {
                record.executor = job.executor().map(|node| cx.name_of(node)).unwrap_or_default()
            }
        }
        match job.action.as_str() {
            "on" => self.out.raise(Event::Unfenced(Box::new(record))),
            _ => self.out.send(Body::Fenced(record)),
        }
    }

    /// Continues with the next executor, or with the next attempt if the device `fails_everywhere`.
    fn step_failed(&mut self, id: u64, error: String, fails_everywhere: bool) {
        let Some(job) = find(self.jobs, id) else { return };
        if let Some(step) = job.step().filter(|step| step.optional) {
            if self.orders.is_lost_again(self.cx, id) {
                return self.start_over(id);
            }
            let text = format!("{} is off, but could not be powered on again: {error}", job.target);
            self.out.log("fencing", &job.target, &step.device.id, text);
            return self.step_done(id);
        }
        if self.orders.has_rejoined(self.cx, id) {
            let reason =
                format!("{error}; {} has rejoined, so this attempt is not repeated", job.target);
            return self.abandon(id, reason);
        }
        if !job.is_permitted(self.cx) {
            return self.abandon(id, format!("{error}; this partition has lost quorum"));
        }
        // The devices may have been repaired or replaced since the round began.
        if job.has_other_devices(self.cx, self.watchdogs) {
            let text = format!("{error}; the devices have changed, so all are tried again");
            self.out.log("fencing", &job.target, "", text);
            return self.start_over(id);
        }
        job.errors.push(error);
        let executors = job.step().map_or(0, |step| step.device.executors.len());
        let next = match !fails_everywhere && job.at.executor + 1 < executors {
            true => Cursor { executor: job.at.executor + 1, ..job.at },
            false => Cursor { attempt: job.at.attempt + 1, ..Cursor::default() },
        };
        job.has_progress &= next.step > 0;
        self.move_to(id, next);
    }

    /// Drops a job whose device has failed. The next plan decides whether it is still needed.
    fn abandon(&mut self, id: u64, reason: String) {
        let Some(at) = self.jobs.iter().position(|job| job.id == id) else { return };
        let Job { target, action, askers, .. } = self.jobs.remove(at);
        self.orders.remove_own(self.cx, id);
        super::log::log_abandoned(&target, &reason, self.out);
        self.answered.answer(askers, false, &reason, self.out);
        self.out.changed(Change::FencingAbandoned { target, action, reason });
    }
}
