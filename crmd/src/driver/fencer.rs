//! Runs fence agents on this node.
//!
//! A *job* is one fencing of a node. A *task* is the part of a job that uses one fence device.

use crm_lrm::fencing::Switching;
use crm_lrm::operation::{AgentName, ExecutionStatus};
use crm_lrm::process::Abort;
use crm_lrm::{FenceAction, FenceDevice, FenceResult, Lrm};
use crmd_core::controller::{FenceTask, FenceVerdict, Input, PowerQuery, watchdog_wait};
use tokio::sync::{oneshot, watch};

use super::background::Background;

/// Lets the controller cancel a running task, or end its delay.
struct TaskHandle {
    job: u64,
    /// Closed once the task has finished.
    cancel: watch::Sender<Abort>,
    /// Sends the new value of [`FenceTask::is_off`]. `None` once it has been used.
    end_delay: Option<oneshot::Sender<bool>>,
}

/// Runs fencing tasks and power status queries in the background.
pub struct Fencer {
    lrm: Lrm,
    background: Background,
    tasks: Vec<TaskHandle>,
}

impl Fencer {
    /// Runs the agents through `lrm`.
    pub fn new(lrm: Lrm, background: Background) -> Fencer {
        Fencer { lrm, background, tasks: Vec::new() }
    }

    /// Runs one device, or waits for the target's watchdog. The result arrives as [`Input::FenceDone`].
    pub(super) fn start(&mut self, task: FenceTask) {
        let (cancel, canceled) = watch::channel(Abort::No);
        let (end_delay, delay_ended) = oneshot::channel();

        // Forget the tasks that have finished.
        self.tasks.retain(|handle| !handle.cancel.is_closed());
        self.tasks.push(TaskHandle { job: task.job, cancel, end_delay: Some(end_delay) });

        let lrm = self.lrm.clone();
        self.background.spawn(async move {
            let job = task.job;
            let device = task.device.clone();
            let verdict = match watchdog_wait(&task) {
                Some(wait) => {
                    tokio::time::sleep(wait).await;
                    FenceVerdict::Done(Switching::Unknown)
                }
                None => run_device(&lrm, task, canceled, delay_ended).await,
            };
            Input::FenceDone { job, device, verdict }
        });
    }

    /// Asks a device for the power status of a node. The answer arrives as [`Input::PowerStatus`].
    pub(super) fn query(&mut self, query: PowerQuery) {
        let PowerQuery { round, device, target, timeout } = query;
        let lrm = self.lrm.clone();
        self.background.spawn(async move {
            let status = lrm.power_status(&device, &target, timeout).await;
            Input::PowerStatus { round, device: device.id, status }
        });
    }

    /// Starts no further agent for a job.
    pub(super) fn cancel(&mut self, job: u64) {
        self.abort(job, Abort::Gently);
    }

    /// Starts no further agent for a job, and kills its running agent.
    pub(super) fn kill(&mut self, job: u64) {
        self.abort(job, Abort::AtOnce);
    }

    fn abort(&mut self, job: u64, how: Abort) {
        for handle in self.tasks.iter().filter(|handle| handle.job == job) {
            handle.cancel.send_replace(how);
        }
    }

    /// Runs the device of a job without the rest of its delay.
    pub(super) fn end_delay(&mut self, job: u64, is_off: bool) {
        let handles = self.tasks.iter_mut().filter(|handle| handle.job == job);
        for end_delay in handles.filter_map(|handle| handle.end_delay.take()) {
            // Sending fails if the delay has already expired.
            let _ = end_delay.send(is_off);
        }
    }
}

/// Checks that the task's device is suitable, waits for the task's delay, and runs the agent.
async fn run_device(
    lrm: &Lrm,
    task: FenceTask,
    mut canceled: watch::Receiver<Abort>,
    delay_ended: oneshot::Receiver<bool>,
) -> FenceVerdict {
    let mut device = FenceDevice {
        id: task.device,
        agent: AgentName { class: "stonith".into(), provider: None, kind: task.kind },
        params: task.params,
    };
    let action = match task.action.as_str() {
        "on" => FenceAction::On,
        "off" => FenceAction::Off,
        _ => FenceAction::Reboot,
    };

    if action == FenceAction::On && !lrm.knows(&device, action).await {
        return FenceVerdict::Unusable(format!("{} cannot power nodes on", device.agent));
    }
    if !task.own && lrm.acts_only_on_target(&device, action).await {
        let text = format!("{} acts only on the node that it is about", device.agent);
        return FenceVerdict::Unusable(text);
    }
    // Such a device would restore the node's access before the node has been reset.
    if task.ends_reboot && lrm.unfences_automatically(&device).await {
        return FenceVerdict::Unusable(format!("{} unfences a node when it is back", device.agent));
    }

    // Ask the device whether it can fence this target.
    if task.check {
        match lrm.can_fence(&device, &task.target, task.timeout).await {
            Ok(true) => {}
            Ok(false) => return FenceVerdict::NotMine,
            Err(reason) => {
                return FenceVerdict::Unusable(format!("it does not list its hosts: {reason}"));
            }
        }
    }

    // The delay comes after the checks. It gives the other partition a head start, which would be undone if a device
    // that declines also delayed the next one.
    let is_off = tokio::select! {
        Ok(_) = canceled.wait_for(|abort| *abort != Abort::No) => return FenceVerdict::Canceled,
        Ok(is_off) = delay_ended => is_off,
        () = tokio::time::sleep(task.delay) => task.is_off,
    };

    // A node that fences itself cannot power itself on afterwards.
    let switching = match task.cuts_power && !task.own {
        true => lrm.switching(&device).await,
        false => Switching::Unknown,
    };
    if switching == Switching::OffAndOn {
        if is_off {
            return FenceVerdict::Done(switching);
        }
        // This keeps the timeout and the retries that are configured for a reboot.
        device.params.insert("pcmk_reboot_action".into(), "off".into());
    }

    let result = lrm.fence_unless(&device, action, &task.target, task.timeout, canceled).await;
    verdict(result, switching)
}

/// Translates the result of a fence agent for the controller.
fn verdict(result: FenceResult, switching: Switching) -> FenceVerdict {
    if result.confirmed() {
        return FenceVerdict::Done(switching);
    }

    let may_repeat = result.is_retry_deferred;
    let was_slow = result.status == ExecutionStatus::Timeout || may_repeat;
    match result.status {
        ExecutionStatus::Cancelled => FenceVerdict::Canceled,
        ExecutionStatus::NotInstalled => FenceVerdict::Unusable(result.reason),
        _ if was_slow => FenceVerdict::FailedSlowly { reason: result.reason, may_repeat },
        _ => FenceVerdict::Failed(result.reason),
    }
}
