//! Tasks: the runs of fence agents that this member has been ordered to do.
//!
//! The coordinator sends an *order* for each device that a *job* needs; see [`fencing`](super). The member that it
//! names waits for the order's delay, runs the agent, and gets a *verdict*. A task can be stopped in two ways:
//!
//! - *Canceling* keeps the agent from being started or retried, but lets a running agent finish. [`Tasks::check`] runs
//!   after every input, and cancels a task as soon as its fencing is no longer needed.
//! - *Killing* also ends a running agent.
//!
//! A task stays listed until its verdict. If a job orders the same device again, that job therefore has several tasks.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::devices::is_self_fencing;
use crm_lrm::FenceDevice;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::FenceOrder;
use crm_rules::fencing::WATCHDOG;

use super::devices::{local_device, may_cut_power};
use super::orders::Orders;
use super::power::ReportedOff;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, FenceTask, FenceVerdict};

/// A task that takes a node down.
#[derive(Clone, Debug)]
struct Task {
    job: u64,
    device: String,
    target: String,
    /// How the device was configured for this member when the order came.
    configured: Option<FenceDevice>,
    /// When the order's delay ends. None if there is no delay that could be cut short; see [`Tasks::check`].
    delayed_until: Option<Duration>,
    /// When the agent starts, after the delay. It may really start later, but never earlier.
    starts_at: Duration,
    is_canceled: bool,
    /// Killing the agent can still prevent the reset. False for SBD, whose message stays on the disk.
    is_interruptible: bool,
}

impl Task {
    /// The task that tracks a run of an agent.
    fn new(cx: &Context, run: &FenceTask) -> Task {
        let starts_at = cx.now.mono + run.delay;
        // The delay of SBD includes the time for which the target may still feed its watchdog, so it is never cut
        // short.
        let may_end_delay_early = !run.delay.is_zero() && !is_self_fencing(&run.kind);

        Task {
            job: run.job,
            device: run.device.clone(),
            target: run.target.clone(),
            configured: local_device(cx, &run.device),
            delayed_until: may_end_delay_early.then_some(starts_at),
            starts_at,
            is_canceled: false,
            is_interruptible: !is_self_fencing(&run.kind),
        }
    }

    fn is_for(&self, job: u64, device: &str) -> bool {
        self.job == job && self.device == device
    }

    fn cancel(&mut self, out: &mut Outbox) {
        if !self.is_canceled {
            self.is_canceled = true;
            out.push(Effect::CancelFence(self.job));
        }
        self.delayed_until = None;
    }
}

/// The tasks, oldest first. Runs that only power on or wait for a watchdog need no canceling, and are not listed.
#[derive(Clone, Debug, Default)]
pub(super) struct Tasks(Vec<Task>);

impl Tasks {
    /// An order has been delivered. It replaces any earlier one of its job, and the member that it names runs it.
    pub(super) fn on_order(
        &mut self,
        cx: &Context,
        order: FenceOrder,
        reported_off: &ReportedOff,
        out: &mut Outbox,
    ) {
        for replaced in self.0.iter_mut().filter(|task| task.job == order.job) {
            replaced.cancel(out);
        }
        if order.executor != cx.local().0 {
            return;
        }

        let run = FenceTask {
            job: order.job,
            cuts_power: order.action != "on" && may_cut_power(cx, &order.device),
            is_off: reported_off.is_confirmed_by(cx, &order.target, &order.device),
            device: order.device,
            kind: order.agent.map_or_else(String::new, |agent| agent.kind),
            params: order.params,
            // The target is this node itself.
            own: cx.node_named(&order.target) == Some(cx.local()),
            ends_reboot: order.spare,
            target: order.target,
            action: order.action,
            check: order.check,
            delay: Duration::from_millis(order.delay_ms),
            timeout: Duration::from_millis(order.timeout_ms),
        };

        if run.action != "on" && run.device != WATCHDOG {
            self.0.push(Task::new(cx, &run));
        }
        out.push(Effect::Fence(run));
    }

    /// Cancels the tasks whose device has been changed, so that it is ordered again with its new configuration.
    pub(super) fn on_commit(&mut self, cx: &Context, out: &mut Outbox) {
        for task in &mut self.0 {
            if task.configured != local_device(cx, &task.device) {
                task.cancel(out);
            }
        }
    }

    /// The nodes whose agents have been started, and could still be interrupted.
    pub(super) fn running_targets(&self, cx: &Context) -> Vec<NodeId> {
        let running =
            self.0.iter().filter(|task| task.is_interruptible && task.starts_at <= cx.now.mono);
        running.filter_map(|task| cx.node_named(&task.target)).collect()
    }

    /// Kills the agents for a target. A killed agent may leave a session open on its device, so this is only for cases
    /// in which a reset would be worse.
    pub(super) fn kill(&mut self, target: &str, out: &mut Outbox) {
        for task in self.0.iter_mut().filter(|task| task.target == target) {
            task.is_canceled = true;
            task.delayed_until = None;
            out.push(Effect::KillFence(task.job));
        }
    }

    /// Cancels the tasks that are no longer needed, and ends the delay of those whose target is off.
    pub(super) fn check(
        &mut self,
        cx: &Context,
        orders: &Orders,
        reported_off: &ReportedOff,
        out: &mut Outbox,
    ) {
        for task in &mut self.0 {
            if !orders.is_needed(task.job) {
                task.cancel(out);
            }

            let is_delayed = task.delayed_until.is_some_and(|until| cx.now.mono < until);
            if is_delayed && reported_off.contains(cx, &task.target) {
                task.delayed_until = None;
                task.starts_at = cx.now.mono;

                let text = format!("{} is off, so the fencing delay ends early", task.target);
                out.log("fencing", &task.target, &task.device, text);
                let is_off = reported_off.is_confirmed_by(cx, &task.target, &task.device);
                out.push(Effect::EndFenceDelay { job: task.job, is_off });
            }
        }
    }

    /// The absent nodes whose fencing is in its delay, and until when.
    pub(super) fn delayed(&self, cx: &Context) -> BTreeMap<NodeId, Duration> {
        let mut delayed = BTreeMap::new();
        for task in &self.0 {
            if let Some(until) = task.delayed_until
                && cx.now.mono < until
                && let Some(node) = cx.node_named(&task.target)
                && !cx.is_member(node)
            {
                delayed.insert(node, until);
            }
        }
        delayed
    }

    /// The earliest time at which an agent of this job and device has started.
    pub(super) fn earliest_start(&self, job: u64, device: &str) -> Option<Duration> {
        let tasks = self.0.iter().filter(|task| task.is_for(job, device));
        tasks.map(|task| task.starts_at).min()
    }

    /// A task has ended. Returns whether its verdict must be reported. The cancellation of a task that has been
    /// replaced is not reported, because it would be mistaken for the verdict of the replacement.
    pub(super) fn finish(&mut self, job: u64, device: &str, verdict: &FenceVerdict) -> bool {
        let Some(oldest) = self.0.iter().position(|task| task.is_for(job, device)) else {
            // Powering on and waiting for a watchdog have no task.
            return true;
        };
        let finished = self.0.remove(oldest);

        // A verdict names only its job and device, so the oldest agent may in fact still be running, and the verdict be
        // that of a later one. The remaining tasks therefore inherit the earliest start. Otherwise the oldest agent's
        // success could count as ending a boot of the target that began after that agent had started.
        let mut is_replaced = false;
        for later in self.0.iter_mut().filter(|task| task.is_for(job, device)) {
            later.starts_at = later.starts_at.min(finished.starts_at);
            is_replaced = true;
        }

        match verdict {
            FenceVerdict::Canceled => !is_replaced,
            _ => true,
        }
    }
}
