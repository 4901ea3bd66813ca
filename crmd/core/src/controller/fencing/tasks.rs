//! The fence agents that this member has been ordered to run, and the check before each of their starts.
//!
//! The executor starts an agent, or retries it, only while its task is not canceled. [`Tasks::check`] runs after every
//! input, so that is always the current answer to whether the fencing is still needed.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::devices::is_self_fencing;
use crm_lrm::FenceDevice;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::FenceOrder;
use crm_rules::fencing::WATCHDOG;

use super::devices::local_devices;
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
    /// The end of a delay that a report of the target as off would make unnecessary.
    delayed_until: Option<Duration>,
    /// The earliest time at which the agent starts.
    starts_at: Duration,
    is_canceled: bool,
    /// Killing the agent prevents what it has not done yet. That does not hold for a message on an sbd disk.
    is_interruptible: bool,
}

impl Task {
    fn cancel(&mut self, out: &mut Outbox) {
        if !std::mem::replace(&mut self.is_canceled, true) {
            out.push(Effect::CancelFence(self.job));
        }
        self.delayed_until = None;
    }
}

fn configured(cx: &Context, id: &str) -> Option<FenceDevice> {
    local_devices(cx).into_iter().find(|device| device.id == id)
}

/// Oldest first. Powering on and waiting for a watchdog need no check, and are not listed.
#[derive(Clone, Debug, Default)]
pub(super) struct Tasks(Vec<Task>);

impl Tasks {
    /// An order has been delivered. It replaces any earlier one of its job, and the member that it names runs it.
    pub(super) fn on_order(&mut self, cx: &Context, order: FenceOrder, out: &mut Outbox) {
        self.0.iter_mut().filter(|task| task.job == order.job).for_each(|task| task.cancel(out));
        if order.executor != cx.local().0 {
            return;
        }
        let task = FenceTask {
            job: order.job,
            device: order.device,
            kind: order.agent.map(|agent| agent.kind).unwrap_or_default(),
            params: order.params,
            own: cx.node_named(&order.target) == Some(cx.local()),
            ends_reboot: order.spare,
            target: order.target,
            action: order.action,
            check: order.check,
            delay: Duration::from_millis(order.delay_ms),
            timeout: Duration::from_millis(order.timeout_ms),
        };
        if task.action != "on" && task.device != WATCHDOG {
            // The delay of sbd includes the time for which the target may still feed its watchdog.
            let may_end_early = !task.delay.is_zero() && !is_self_fencing(&task.kind);
            self.0.push(Task {
                job: task.job,
                device: task.device.clone(),
                target: task.target.clone(),
                configured: configured(cx, &task.device),
                delayed_until: may_end_early.then(|| cx.now.mono + task.delay),
                starts_at: cx.now.mono + task.delay,
                is_canceled: false,
                is_interruptible: !is_self_fencing(&task.kind),
            });
        }
        out.push(Effect::Fence(task));
    }

    /// Cancels the tasks whose device has been changed, so that it is ordered again as it is now.
    pub(super) fn on_commit(&mut self, cx: &Context, out: &mut Outbox) {
        for task in self.0.iter_mut().filter(|it| it.configured != configured(cx, &it.device)) {
            task.cancel(out);
        }
    }

    /// The nodes whose agents have been started, and could still be interrupted.
    pub(super) fn running_targets(&self, cx: &Context) -> Vec<NodeId> {
        let running =
            self.0.iter().filter(|task| task.is_interruptible && task.starts_at <= cx.now.mono);
        running.filter_map(|task| cx.node_named(&task.target)).collect()
    }

    /// Kills the agents for a target, where a reset would be worse than the session that a killed agent leaves open.
    pub(super) fn kill(&mut self, target: &str, out: &mut Outbox) {
        for task in self.0.iter_mut().filter(|task| task.target == target) {
            (task.is_canceled, task.delayed_until) = (true, None);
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
                (task.delayed_until, task.starts_at) = (None, cx.now.mono);
                let text = format!("{} is off, so the fencing delay ends early", task.target);
                out.log("fencing", &task.target, &task.device, text);
                out.push(Effect::EndFenceDelay(task.job));
            }
        }
    }

    /// The absent nodes whose fencing is in its delay, and until when.
    pub(super) fn delayed(&self, cx: &Context) -> BTreeMap<NodeId, Duration> {
        let delayed = |task: &Task| {
            let until = task.delayed_until.filter(|until| cx.now.mono < *until)?;
            Some((cx.node_named(&task.target).filter(|node| !cx.is_member(*node))?, until))
        };
        self.0.iter().filter_map(delayed).collect()
    }

    /// The earliest time at which an agent of this job and device has started.
    pub(super) fn earliest_start(&self, job: u64, device: &str) -> Option<Duration> {
        let tasks = self.0.iter().filter(|task| task.job == job && task.device == device);
        tasks.map(|task| task.starts_at).min()
    }

    /// A task has ended. Returns false if its verdict must not be sent, because it would be taken for that of the task
    /// which has replaced it.
    pub(super) fn finish(&mut self, job: u64, device: &str, verdict: &FenceVerdict) -> bool {
        let is_it = |task: &Task| task.job == job && task.device == device;
        let Some(at) = self.0.iter().position(is_it) else { return true };
        let finished = self.0.remove(at);
        // The verdict may be that of a later task, so the first agent may still be running.
        for task in self.0.iter_mut().filter(|task| is_it(task)) {
            task.starts_at = task.starts_at.min(finished.starts_at);
        }
        *verdict != FenceVerdict::Canceled || !self.0.iter().any(is_it)
    }
}
