//! The coordinator's fencing jobs.
//!
//! A job tries the attempts that [`devices`](super::devices) lists until one succeeds. If all fail, it is retried with
//! exponential backoff for as long as the plan needs it.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::{Agent, AskFence, FenceOrder, Fenced, FencingUnderWay};
use crm_rules::fencing::{Device, Step, TargetKind, Unfencing, Wanted, attempts, use_same_devices};

use super::orders::{Order, Orders, Outcome, time_allowed};
use super::records::new_record;
use super::round::Round;
use super::{SCHEDULER, same_purpose};
use crate::controller::context::Context;
use crate::controller::requests::Asker;
use crate::controller::watchdogs::Watchdogs;

/// The longest timeout for a device that a client can ask for: a day.
const MAX_DEVICE_TIMEOUT_MS: u64 = 24 * 3600 * 1000;
/// The wait after the first failure of a job. It doubles up to the maximum.
const BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// The pause after `stonith-max-attempts` failures.
const LONG_PAUSE: Duration = Duration::from_secs(5 * 60);

#[derive(Clone, Debug, PartialEq, Eq)]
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

/// Fencing or unfencing one node.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) id: u64,
    pub(super) target: String,
    pub(super) action: String,
    client: String,
    pub(super) askers: Vec<Asker>,
    /// The plan needs it, not only a client.
    pub(super) is_planned: bool,
    /// The plan needs a later incarnation of the target fenced than the one that the device was ordered for.
    pub(super) is_outdated: bool,
    /// The delay that the plan or the client asks for. None also disables the delays of the devices.
    pub(super) delay: Option<Duration>,
    /// The next order replaces one that was canceled in a delay, which would have ended at this time.
    pub(super) delay_ends: Option<Duration>,
    /// The longest timeout for a device that the clients ask for; 0 if one of them leaves it to `stonith-timeout`.
    device_timeout_ms: u64,
    unfencing: Unfencing,
    /// The target is not a node.
    pub(super) is_other_host: bool,
    /// The current round, or the last one.
    pub(super) round: Round,
    is_in_round: bool,
    /// The round consists of an order that the job has inherited.
    pub(super) is_adopted: bool,
    pub(super) state: State,
    /// Consecutive rounds in which all attempts have failed.
    failures: u32,
    /// A round has failed, so a wait is a backoff.
    has_failed: bool,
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
            delay_ends: None,
            device_timeout_ms: 0,
            unfencing: Unfencing::default(),
            is_other_host: false,
            round: Round::default(),
            is_in_round: false,
            is_adopted: false,
            state: State::Due,
            failures: 0,
            has_failed: false,
        }
    }

    /// The job that waits for the outcome of an order, and then powers the target on if its level has several devices.
    pub(super) fn adopt(cx: &Context, watchdogs: &Watchdogs, id: u64, order: &Order) -> Job {
        let mut job = Job::new(id, &order.target, &order.purpose, &order.client, None);
        let device = Device::running_on(&order.device, order.executor);
        let mut steps = vec![Step { device, action: order.action.clone(), optional: false }];
        let ends_with_order = |level: &Vec<Step>| {
            let last = level.iter().rfind(|step| !step.optional);
            last.is_some_and(|step| step.device.id == order.device && step.action == order.action)
        };
        let level = job.current_attempts(cx, watchdogs).into_iter().find(ends_with_order);
        steps.extend(level.into_iter().flatten().filter(|step| step.optional));
        job.round = Round::new(vec![steps]);
        Job { is_in_round: true, is_adopted: true, state: State::Running(order.deadline), ..job }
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
        !use_same_devices(&self.round.attempts, &self.current_attempts(cx, watchdogs))
    }

    pub(super) fn uses_device(&self, id: &str) -> bool {
        self.round.attempts.iter().flatten().any(|step| step.device.id == id)
    }

    pub(super) fn has_started(&self) -> bool {
        matches!(self.state, State::Running(_) | State::Ended)
    }

    /// Whether a device may be taking the target down right now.
    pub(super) fn is_fencing(&self) -> bool {
        self.has_started() && self.action != "on" && !self.round.is_powering_on()
    }

    /// A partition without quorum fences no node outside it.
    pub(super) fn is_permitted(&self, cx: &Context) -> bool {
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
        let executor =
            self.round.executor().filter(|_| self.has_started() && !self.round.is_powering_on())?;
        let (target, action, client) =
            (self.target.clone(), self.action.clone(), self.client.clone());
        Some(FencingUnderWay { target, action, client, executor: executor.0 })
    }

    pub(super) fn warning(&self) -> Option<Trouble> {
        let node = self.target.clone();
        matches!(self.state, State::Running(_)).then(|| match &self.round.slow_error {
            _ if self.round.is_powering_on() => Trouble::SwitchedOn { node },
            Some(error) => Trouble::FencingContinues { node, error: error.clone() },
            None => Trouble::BeingFenced { node, action: self.action.clone() },
        })
    }

    /// Continues in a new view. Returns false if no outcome can be expected for the current step.
    pub(super) fn resume(&mut self, view: &View, order: &Order) -> bool {
        let stays = |node: &NodeId| view.members.contains(node) && !view.joined.contains(node);
        if !self.round.is_powering_on() {
            return order.outcome == Outcome::Pending && stays(&order.executor);
        }
        // The order may not have reached anyone, and powering on twice does no harm.
        self.state = State::Due;
        self.round.retain_executors(stays);
        true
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

    pub(super) fn begin_round_if_due(&mut self, cx: &Context, watchdogs: &Watchdogs) {
        if !std::mem::replace(&mut self.is_in_round, true) {
            self.round = Round::new(self.current_attempts(cx, watchdogs));
            (self.is_outdated, self.is_adopted) = (false, false);
        }
    }

    pub(super) fn end_round(&mut self, next: State) {
        (self.is_in_round, self.state) = (false, next);
    }

    /// For how long the target may still have quorum, because a false power status has ended its failure timeout early.
    /// Until then it feeds its watchdog.
    fn quorum_left(&self, cx: &Context) -> Duration {
        let may_be_early = self
            .round
            .attempts
            .iter()
            .flatten()
            .any(|step| step.device.reports_power_of(&self.target));
        let node = cx.node_named(&self.target).filter(|_| may_be_early);
        node.map_or(Duration::ZERO, |node| cx.membership.timeout_left(node, cx.now.mono))
    }

    /// Marks a step as running, and returns the order for it. A target that `is_off` cannot race, so it gets no delay.
    /// Self-fencing counts only from the end of [`Job::quorum_left`].
    pub(super) fn start_step(
        &mut self,
        cx: &Context,
        step: Step,
        executor: NodeId,
        is_off: bool,
    ) -> FenceOrder {
        let Step { device, action, optional } = step;
        let mut device = device.on(executor);
        // The job's own delay applies once per round.
        let has_delayed = std::mem::replace(&mut self.round.has_delayed, true);
        let mut delay = match self.delay {
            _ if is_off || self.round.is_second_pass() => Duration::ZERO,
            None => Duration::ZERO,
            Some(_) if has_delayed => device.delay,
            Some(own) => device.delay + own,
        };
        if let Some(end) = self.delay_ends.take() {
            delay = delay.min(end.saturating_sub(cx.now.mono));
        }
        let quorum_left = self.quorum_left(cx);
        if device.is_self_fencing() && !device.wait_longer(quorum_left) {
            delay = delay.max(quorum_left);
        }
        // A client must not cut short a device that the plan depends on.
        let timeout_ms = match self.device_timeout_ms {
            asked if asked > 0 && !self.is_planned => asked.min(MAX_DEVICE_TIMEOUT_MS),
            _ => u64::try_from(cx.properties().fencing_timeout().as_millis()).unwrap_or(u64::MAX),
        };
        let order = FenceOrder {
            ring: cx.wire_ring(),
            job: self.id,
            executor: executor.0,
            target: self.target.clone(),
            purpose: self.action.clone(),
            client: self.client.clone(),
            last: self.round.is_last(),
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
        };
        self.state = State::Running(cx.now.mono + time_allowed(&order));
        order
    }

    /// All attempts have failed. Schedules the next round, and returns the reason.
    pub(super) fn back_off(&mut self, cx: &Context) -> String {
        let limit = cx.properties().max_fencing_attempts();
        let (target, errors) = (&self.target, self.round.errors.join("; "));
        // `legacy::fence_refusal` gives clients the cause by these beginnings.
        let mut message = if self.round.has_acted || (self.is_planned && !errors.is_empty()) {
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
        self.end_round(State::Waiting(cx.now.mono + wait));
        message
    }

    pub(super) fn record(&self, cx: &Context, orders: &Orders, success: bool) -> Fenced {
        Fenced {
            job: self.id,
            client: self.client.clone(),
            ..new_record(cx, orders, &self.target, &self.action, success)
        }
    }
}
