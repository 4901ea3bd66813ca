//! Runs fence agents on this node.

use crm_lrm::operation::{AgentName, ExecutionStatus};
use crm_lrm::process::Abort;
use crm_lrm::{FenceAction, FenceDevice, Lrm};
use crmd_core::controller::{FenceTask, FenceVerdict, Input, PowerQuery, watchdog_wait};
use tokio::sync::{oneshot, watch};

use super::background::Background;

/// See the module's description.
pub struct Fencer {
    lrm: Lrm,
    background: Background,
    /// The jobs whose device may still be in its delay.
    cancelable: Vec<(u64, oneshot::Sender<()>)>,
    /// The status queries that may still be running, with their rounds.
    queries: Vec<(u64, watch::Sender<Abort>)>,
}

impl Fencer {
    /// Runs the agents through `lrm`.
    pub fn new(lrm: Lrm, background: Background) -> Fencer {
        Fencer { lrm, background, cancelable: Vec::new(), queries: Vec::new() }
    }

    /// Runs one device, or waits for the target's watchdog. The result arrives as [`Input::FenceDone`].
    pub(super) fn start(&mut self, task: FenceTask) {
        let lrm = self.lrm.clone();
        let (cancel, canceled) = oneshot::channel();
        self.cancelable.retain(|(_, cancel)| !cancel.is_closed());
        self.cancelable.push((task.job, cancel));
        self.background.spawn(async move {
            let (job, device) = (task.job, task.device.clone());
            let verdict = match watchdog_wait(&task) {
                Some(wait) => {
                    tokio::time::sleep(wait).await;
                    FenceVerdict::Done
                }
                None => run_device(&lrm, task, canceled).await,
            };
            Input::FenceDone { job, device, verdict }
        });
    }

    /// Asks a device for the power status of a node. The answer arrives as [`Input::PowerStatus`].
    pub(super) fn query(&mut self, query: PowerQuery) {
        let PowerQuery { round, device, target, timeout } = query;
        let (lrm, (abort, aborted)) = (self.lrm.clone(), watch::channel(Abort::No));
        self.queries.retain(|(_, abort)| !abort.is_closed());
        self.queries.push((round, abort));
        self.background.spawn(async move {
            let status = lrm.power_status(&device, &target, timeout, aborted).await;
            Input::PowerStatus { round, device: device.id, status }
        });
    }

    /// Kills the agents of a round of queries.
    pub(super) fn cancel_queries(&mut self, round: u64) {
        for (_, abort) in self.queries.extract_if(.., |(id, _)| *id == round) {
            abort.send_replace(Abort::AtOnce);
        }
    }

    /// Ends a job's task unless its device has begun to fence.
    pub(super) fn cancel(&mut self, job: u64) {
        for (_, cancel) in self.cancelable.extract_if(.., |(id, _)| *id == job) {
            // The receiver is gone once the delay is over.
            let _ = cancel.send(());
        }
    }
}

async fn run_device(lrm: &Lrm, task: FenceTask, canceled: oneshot::Receiver<()>) -> FenceVerdict {
    let device = FenceDevice {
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
    // It would give the node its access back before the node has been reset.
    if task.ends_reboot && lrm.unfences_automatically(&device).await {
        return FenceVerdict::Unusable(format!("{} unfences a node when it is back", device.agent));
    }
    if task.check {
        match lrm.can_fence(&device, &task.target, task.timeout).await {
            Ok(true) => {}
            Ok(false) => return FenceVerdict::NotMine,
            Err(reason) => {
                return FenceVerdict::Unusable(format!("it does not list its hosts: {reason}"));
            }
        }
    }
    // After the checks: a device that declines must not delay the next one, which would undo the other side's head start.
    tokio::select! {
        biased;
        Ok(()) = canceled => return FenceVerdict::Canceled,
        () = tokio::time::sleep(task.delay) => {}
    }
    let result = lrm.fence(&device, action, &task.target, task.timeout).await;
    if result.confirmed() {
        FenceVerdict::Done
    } else if result.status == ExecutionStatus::NotInstalled {
        FenceVerdict::Unusable(result.reason)
    } else if result.reason.is_empty() {
        FenceVerdict::Failed(format!("it failed with {}", result.exit.0))
    } else {
        FenceVerdict::Failed(result.reason)
    }
}
