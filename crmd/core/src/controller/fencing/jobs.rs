//! The coordinator's fencing jobs. A job fences or unfences one target.
//!
//! An *attempt* is one way to fence the target: a list of *steps*, each of which runs a device. In a [`Round`], the job
//! tries its attempts until one succeeds. If all fail, it begins another round after an exponential backoff, for as
//! long as the plan needs it.
//!
//! A round has two passes. The *first pass* tries each attempt in turn. After a *slow failure*, such as a timeout,
//! further tries of that attempt are postponed to the *second pass*, so that they do not hold up the other attempts.
//!
//! This file has a job's data and decisions; [`runner`](super::runner) drives it. Each step is sent as an *order* to
//! the member that runs the device ([`orders`](super::orders)), and a round ends with a *record* for the status.
//! [`Job`] describes the lifecycle.
//!
//! - The action `on` *unfences* the target. That differs from [powering it on](super::power_on) after a reboot's `off`,
//!   which is no part of a job.
//! - In a *fence race*, both sides of a partition fence each other. Delays decide which side is first.
//! - A *self-fencing* device (SBD or a watchdog) only waits until the target must have reset itself.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Agent, AskFence, FenceOrder, Fenced, FencingUnderWay};
use crm_rules::fencing::{
    Device, FenceRequest, Step, TargetKind, Unfencing, attempts, use_same_devices,
};

use super::orders::{Order, Orders, time_allowed};
use super::records::new_record;
use super::round::Round;
use super::{SCHEDULER, same_purpose};
use crate::controller::context::Context;
use crate::controller::requests::Asker;
use crate::controller::watchdogs::Watchdogs;

/// The longest timeout for a device that a client can ask for: a day.
const MAX_DEVICE_TIMEOUT_MS: u64 = 24 * 3600 * 1000;
/// In place of a timeout for a device: the cluster's `stonith-timeout` applies.
const USE_CLUSTER_TIMEOUT: u64 = 0;
/// The wait after the first failure of a job. It doubles up to the maximum.
const BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// After this many doublings, the backoff has reached its maximum.
const MAX_DOUBLINGS: u32 = 6;
/// The pause after `stonith-max-attempts` failures.
const LONG_PAUSE: Duration = Duration::from_secs(5 * 60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The next device has to be ordered.
    Due,
    /// Nothing is ordered before this time. The job either gives the target time to return, or backs off after a failed
    /// round. A client's request ends both waits; a repair shortens the wait only if some round has failed.
    Waiting(Duration),
    /// A device is running, at most until this time.
    Running(Duration),
    /// The record has been sent and not delivered yet.
    Ended,
}

/// The device timeout of a job that two clients share: the longer one, unless either leaves it to the cluster.
fn shared_timeout_ms(first: u64, second: u64) -> u64 {
    if first == USE_CLUSTER_TIMEOUT || second == USE_CLUSTER_TIMEOUT {
        return USE_CLUSTER_TIMEOUT;
    }
    first.max(second)
}

/// Fencing or unfencing one node.
///
/// A new job is `Due`, and its `state` then changes as follows:
///
/// | Event                                   | From             | To        | Round                           |
/// |-----------------------------------------|------------------|-----------|---------------------------------|
/// | The target gets time to return          | `Due`            | `Waiting` |                                 |
/// | A step is ordered                       | `Due`, `Running` | `Running` | begins, unless `is_in_round`    |
/// | An attempt has succeeded                | `Running`        | `Ended`   |                                 |
/// | No attempt is left                      | `Due`, `Running` | `Waiting` | ends, and counts as a failure   |
/// | The wait expires, or a client asks      | `Waiting`        | `Due`     |                                 |
/// | The runner starts over                  | `Running`        | `Due`     | ends, without counting          |
///
/// An [adopted](Job::adopt) job begins as `Running` instead, in the middle of a round.
///
/// `is_adopted` and `is_outdated` describe one round, and are cleared when the next begins. `failures` and `has_failed`
/// span the rounds, and control the backoff.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) id: u64,
    pub(super) target: String,
    /// What the job as a whole does: `off`, `reboot` or `on`. An order calls this its `purpose`. The order's own
    /// `action` is that of one step, and may differ: a `reboot` through several devices has an `off` for each.
    pub(super) action: String,
    client: String,
    /// The requests of clients that wait for the result.
    pub(super) askers: Vec<Asker>,
    /// A client has asked for a real test, which also uses disproved devices.
    is_test: bool,
    /// The plan needs it, not only a client.
    pub(super) is_planned: bool,
    /// The target has rebooted and rejoined since the order, and the plan needs that later boot fenced. The success of
    /// the running device then does not satisfy the plan.
    pub(super) is_outdated: bool,
    /// The delay that the plan or the client asks for, in addition to those of the devices. None disables all delays,
    /// whereas zero leaves those of the devices in force.
    pub(super) delay: Option<Duration>,
    /// When the delay of a canceled order would have ended. The order that replaces it waits no longer than that.
    pub(super) delay_ends: Option<Duration>,
    /// The longest timeout for a device that the clients ask for, or [`USE_CLUSTER_TIMEOUT`].
    device_timeout_ms: u64,
    /// The devices that a client has named for an unfencing.
    unfencing: Unfencing,
    /// The target is a machine outside the cluster, which a client has named.
    pub(super) is_other_host: bool,
    /// The current round, or the last one.
    pub(super) round: Round,
    /// `round` is the current round. Otherwise the next order begins a new one.
    is_in_round: bool,
    /// The round consists of an order that was given before the job was created: see [`Job::adopt`].
    pub(super) is_adopted: bool,
    pub(super) state: State,
    /// The failed rounds since the backoff last started afresh.
    failures: u32,
    /// Some round has failed, so `Waiting` is a backoff, which a repair may shorten. Before that, `Waiting` gives the
    /// target time to return. Unlike `failures`, this is never reset.
    has_failed: bool,
    /// The last round has failed because no device could be used.
    pub(super) lacks_device: bool,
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
            is_test: false,
            is_planned: false,
            is_outdated: false,
            delay,
            delay_ends: None,
            device_timeout_ms: USE_CLUSTER_TIMEOUT,
            unfencing: Unfencing::default(),
            is_other_host: false,
            round: Round::default(),
            is_in_round: false,
            is_adopted: false,
            state: State::Due,
            failures: 0,
            has_failed: false,
            lacks_device: false,
        }
    }

    /// Creates a job for an order that has none, such as an order of an earlier coordinator. The job waits for the
    /// order's outcome.
    pub(super) fn adopt(id: u64, order: &Order) -> Job {
        let mut job = Job::new(id, &order.target, &order.purpose, &order.client, None);

        let device = Device::running_on(&order.device, order.executor);
        job.round = Round::new(vec![vec![Step { device, action: order.action.clone() }]]);
        Job { is_in_round: true, is_adopted: true, state: State::Running(order.deadline), ..job }
    }

    /// A new job for the same need of the plan.
    pub(super) fn renewed(&self, id: u64) -> Job {
        Job { is_planned: true, ..Job::new(id, &self.target, &self.action, SCHEDULER, self.delay) }
    }

    /// Whether this job satisfies a request for `action` on `target`.
    pub(super) fn serves(&self, target: &str, action: &str) -> bool {
        self.target == target && same_purpose(&self.action, action)
    }

    /// Adds a client's request, which may be a repetition after a view change. A client does not wait for the backoff.
    pub(super) fn add_asker(&mut self, asker: Asker, ask: &AskFence) {
        self.device_timeout_ms = if self.askers.is_empty() {
            ask.device_timeout_ms
        } else {
            shared_timeout_ms(self.device_timeout_ms, ask.device_timeout_ms)
        };

        self.is_test |= ask.is_test;

        let names_devices = !ask.automatic_devices.is_empty() || !ask.on_target_devices.is_empty();
        if self.action == "on" && names_devices {
            self.unfencing = Unfencing {
                automatic: ask.automatic_devices.clone(),
                on_target: ask.on_target_devices.clone(),
            };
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
        self.has_started() && self.action != "on"
    }

    /// Whether this partition may run the job. A partition without quorum fences no node outside it.
    pub(super) fn is_permitted(&self, cx: &Context) -> bool {
        // Unfencing takes no node down.
        if self.action == "on" || cx.has_quorum() || cx.ignores_quorum() {
            return true;
        }

        match cx.node_named(&self.target) {
            Some(node) => cx.is_member(node),
            // A remote node is inside while a member, its holder, is connected to it.
            None => cx.holder_of_node(&self.target).is_some(),
        }
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        match self.state {
            State::Waiting(at) | State::Running(at) => Some(at),
            State::Due | State::Ended => None,
        }
    }

    /// What clients see of a started job.
    pub(super) fn progress(&self) -> Option<FencingUnderWay> {
        if !self.has_started() {
            return None;
        }

        let executor = self.round.executor()?;
        Some(FencingUnderWay {
            target: self.target.clone(),
            action: self.action.clone(),
            client: self.client.clone(),
            executor: executor.0,
        })
    }

    /// The warning in the cluster's status while a device is running.
    pub(super) fn warning(&self) -> Option<Trouble> {
        if !matches!(self.state, State::Running(_)) {
            return None;
        }

        let node = self.target.clone();
        Some(match &self.round.slow_error {
            Some(error) => Trouble::FencingContinues { node, error: error.clone() },
            None => Trouble::BeingFenced { node, action: self.action.clone() },
        })
    }

    fn target_kind(&self, cx: &Context) -> TargetKind {
        let is_alone = cx.members().len() == 1 && cx.is_member_named(&self.target);
        // Without quorum, fencing the only member is left to the majority.
        let may_fence_itself = is_alone && (cx.has_quorum() || cx.ignores_quorum());

        if self.is_other_host {
            TargetKind::OtherHost
        } else if may_fence_itself {
            TargetKind::OnlyMember
        } else {
            TargetKind::Node
        }
    }

    /// The attempts that are possible with the current devices and members.
    fn current_attempts(&self, cx: &Context, watchdogs: &Watchdogs) -> Vec<Vec<Step>> {
        let kind = self.target_kind(cx);
        let members: BTreeMap<NodeId, String> =
            cx.membership.active_members().map(|node| (node, cx.name_of(node))).collect();
        // In a fence race, this side is first if it has a lower node number than the target. There is no race against a
        // target that is not a cluster node.
        let has_lowest_node = cx
            .node_named(&self.target)
            .is_none_or(|target| members.keys().any(|node| *node <= target));

        // A side that `priority-fencing-delay` holds back is never first. Otherwise it would wait for that delay while
        // the other side waits for `pcmk_delay_max`, and the two delays could cancel out.
        let is_held_back = self.delay.is_some_and(|delay| !delay.is_zero());

        let request = FenceRequest {
            target: &self.target,
            kind,
            action: &self.action,
            unfencing: &self.unfencing,
            members: &members,
            local: cx.local(),
            // The side that is first waits only `pcmk_delay_base`.
            is_first: has_lowest_node && !is_held_back,
            now: cx.moment(),
            watchdog: watchdogs.reset_time(cx, &self.target),
        };
        attempts(cx.document(), &request)
    }

    pub(super) fn begin_round_if_due(&mut self, cx: &Context, watchdogs: &Watchdogs) {
        if self.is_in_round {
            return;
        }

        self.is_in_round = true;
        self.round = Round::new(self.current_attempts(cx, watchdogs));
        self.is_outdated = false;
        self.is_adopted = false;
    }

    pub(super) fn end_round(&mut self, next: State) {
        self.is_in_round = false;
        self.state = next;
    }

    /// For how long the target may still have quorum, and feed its watchdog.
    ///
    /// Normally that is zero: this partition excludes a node after the failure timeout, and by then the node has lost
    /// its quorum too. However, a node is excluded earlier if a device reports it as off. Should that report be false,
    /// the node keeps its quorum for the rest of the failure timeout.
    fn quorum_left(&self, cx: &Context) -> Duration {
        let mut steps = self.round.attempts.iter().flatten();
        let may_be_excluded_early = steps.any(|step| step.device.reports_power_of(&self.target));

        match cx.node_named(&self.target) {
            Some(node) if may_be_excluded_early => cx.membership.timeout_left(node, cx.now.mono),
            _ => Duration::ZERO,
        }
    }

    /// The delay before `device` runs. This uses up the job's own delay for the round, and `delay_ends`.
    fn take_delay(&mut self, cx: &Context, device: &Device, is_target_off: bool) -> Duration {
        let delay = match self.delay {
            // All delays are disabled, even the device's. A job delay of zero would leave that one in force.
            None => Duration::ZERO,
            // A target that is reported as off cannot race.
            Some(_) if is_target_off => Duration::ZERO,
            // The device is being retried after a slow failure, and had its delay the first time.
            Some(_) if self.round.is_second_pass() => Duration::ZERO,
            // The job's own delay applies once per round.
            Some(_) if self.round.has_delayed => device.delay,
            Some(job_delay) => device.delay + job_delay,
        };
        self.round.has_delayed = true;

        match self.delay_ends.take() {
            Some(end) => delay.min(end.saturating_sub(cx.now.mono)),
            None => delay,
        }
    }

    fn timeout_ms(&self, cx: &Context) -> u64 {
        // A client must not cut short a device that the plan depends on.
        if self.device_timeout_ms != USE_CLUSTER_TIMEOUT && !self.is_planned {
            return self.device_timeout_ms.min(MAX_DEVICE_TIMEOUT_MS);
        }
        u64::try_from(cx.properties().fencing_timeout().as_millis()).unwrap_or(u64::MAX)
    }

    /// Marks a step as running, and returns the order for it.
    pub(super) fn start_step(
        &mut self,
        cx: &Context,
        step: Step,
        executor: NodeId,
        is_target_off: bool,
    ) -> FenceOrder {
        let Step { device, action: step_action } = step;
        let mut device = device.on(executor);
        let mut delay = self.take_delay(cx, &device, is_target_off);

        // Self-fencing counts only from the time at which the target has lost quorum. If the device cannot wait that
        // much longer, it starts later instead.
        let quorum_left = self.quorum_left(cx);
        if device.is_self_fencing() {
            let has_extended_wait = device.wait_longer(quorum_left);
            if !has_extended_wait {
                delay = delay.max(quorum_left);
            }
        }

        let timeout_ms = self.timeout_ms(cx);
        let order = FenceOrder {
            ring: cx.wire_ring(),
            job: self.id,
            executor: executor.0,
            target: self.target.clone(),
            // `purpose` is the message's name for the action of the whole job.
            purpose: self.action.clone(),
            client: self.client.clone(),
            last: self.round.is_last(),
            action: step_action,
            spare: false,
            // A plan must not rely on a disproved device, even if a test shares its job.
            is_test: self.is_test && !self.is_planned,
            device: device.id,
            agent: Some(Agent {
                class: "stonith".into(),
                provider: String::new(),
                kind: device.kind,
            }),
            params: device.params.into_iter().collect(),
            timeout_ms,
            delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
            // The executor first checks whether the device knows the target.
            check: true,
        };
        self.state = State::Running(cx.now.mono + time_allowed(&order));
        order
    }

    /// All attempts have failed. Schedules the next round, and returns the reason for the record.
    pub(super) fn back_off(&mut self, cx: &Context) -> String {
        let mut message = self.failure_message();
        let mut wait =
            BACKOFF.saturating_mul(1 << self.failures.min(MAX_DOUBLINGS)).min(MAX_BACKOFF);
        self.failures += 1;
        self.has_failed = true;
        self.lacks_device = !self.round.has_acted;

        let limit = cx.properties().max_fencing_attempts();
        if self.failures >= limit {
            self.failures = 0;
            wait = LONG_PAUSE;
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

    /// Why the round has failed.
    fn failure_message(&self) -> String {
        let target = &self.target;
        let errors = self.round.errors.join("; ");

        if self.round.has_acted {
            return errors;
        }

        // No device could be used. The report of a planned fencing already says that, and only needs the errors.
        if self.is_planned && !errors.is_empty() {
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
        }
    }

    /// The record of this job's result. The caller adds the device or the error message.
    pub(super) fn record(&self, cx: &Context, orders: &Orders, success: bool) -> Fenced {
        Fenced {
            job: self.id,
            client: self.client.clone(),
            ..new_record(cx, orders, &self.target, &self.action, success)
        }
    }
}
