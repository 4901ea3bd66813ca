//! Powers a node on again after this member's devices have switched it off for a reboot.
//!
//! The fencing is complete when the node is off, so nothing waits for this. The member that runs a device notes the
//! *duty* on its disk when it gets the order, because the node would otherwise stay off if this daemon ended meanwhile.
//!
//! No device may power the node on while a fencing of it continues: all devices of a level must be off at the same
//! time. A duty therefore waits for the record of success, or else until nothing is going to fence the node.

use std::time::Duration;

use crm_core::model::status::Standing;
use crm_lrm::stonith;
use crm_messaging::proto::peer::{FenceOrder, Fenced};
use crm_rules::fencing::{is_for_other_nodes, powers_on_in_reboot};

use super::devices::{local_device, unfences};
use super::orders::time_allowed;
use super::stored::Outlet;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, FenceTask, FenceVerdict};

/// How long a duty waits for a further order, after a failed fencing or the start of the daemon.
const SETTLING: Duration = Duration::from_secs(10);
/// The waits before the further tries. After those the node stays off, because someone may be repairing it by then.
const RETRIES: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(60)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The device is fencing the target for this job.
    SwitchingOff(u64),
    /// The device has switched the target off.
    Off,
    /// The target may be off: the duty is that of an earlier daemon, or a try has failed. Its return ends the duty.
    MayBeOff,
    /// The device is powering the target on, as this job.
    SwitchingOn(u64),
}

#[derive(Clone, Debug)]
struct Duty {
    outlet: Outlet,
    phase: Phase,
    /// The target is not powered on before this time. None until a restored duty is first looked at.
    not_before: Option<Duration>,
    failures: usize,
}

impl Duty {
    fn is_waiting(&self) -> bool {
        matches!(self.phase, Phase::Off | Phase::MayBeOff)
    }

    /// Kills the agent that is powering the target on, if there is one.
    fn interrupt(&mut self, out: &mut Outbox) {
        if let Phase::SwitchingOn(job) = self.phase {
            out.push(Effect::KillFence(job));
            self.phase = Phase::MayBeOff;
        }
    }
}

/// The duties of this member.
#[derive(Clone, Debug, Default)]
pub(super) struct PowerOn {
    duties: Vec<Duty>,
    /// The jobs whose agents have not ended, including those that are being killed.
    running: Vec<u64>,
}

impl PowerOn {
    /// Resumes the duties of an earlier daemon.
    pub(super) fn restore(outlets: Vec<Outlet>) -> PowerOn {
        let restore =
            |outlet| Duty { outlet, phase: Phase::MayBeOff, not_before: None, failures: 0 };
        PowerOn { duties: outlets.into_iter().map(restore).collect(), running: Vec::new() }
    }

    /// What the next daemon would have to power on.
    pub(super) fn outlets(&self) -> Vec<Outlet> {
        self.duties.iter().map(|duty| duty.outlet.clone()).collect()
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.duties.iter().filter(|duty| duty.is_waiting()).filter_map(|duty| duty.not_before).min()
    }

    /// Whether a device is completing a reboot of this host, which has just been confirmed as off.
    pub(super) fn is_completing_reboot(&self, target: &str) -> bool {
        self.duties.iter().any(|duty| {
            duty.outlet.target == target
                && duty.failures == 0
                && matches!(duty.phase, Phase::SwitchingOn(_))
        })
    }

    fn duties_for(&mut self, target: &str) -> impl Iterator<Item = &mut Duty> {
        self.duties.iter_mut().filter(move |duty| duty.outlet.target == target)
    }

    /// An order has been delivered, for any member.
    pub(super) fn on_order(&mut self, cx: &Context, order: &FenceOrder, out: &mut Outbox) {
        if order.action == "on" {
            return;
        }

        let not_before = Some(cx.now.mono + time_allowed(order));
        for duty in self.duties_for(&order.target) {
            duty.interrupt(out);
            duty.not_before = not_before;
        }

        let is_own_duty = order.purpose == "reboot"
            && order.executor == cx.local().0
            && cx.node_named(&order.target) != Some(cx.local())
            && !is_for_other_nodes(&order.params, &order.target)
            && local_device(cx, &order.device).is_some()
            && powers_on_in_reboot(&order.params, unfences(cx, &order.device));
        if is_own_duty {
            let outlet = Outlet { target: order.target.clone(), device: order.device.clone() };
            let phase = Phase::SwitchingOff(order.job);
            self.duties.push(Duty { outlet, phase, not_before, failures: 0 });
        }
    }

    /// A device of this member has ended its part in a fencing. `is_off` means that the target now waits for its `on`.
    pub(super) fn on_switched_off(&mut self, job: u64, device: &str, is_off: bool) {
        let is_ended =
            |duty: &Duty| duty.phase == Phase::SwitchingOff(job) && duty.outlet.device == device;
        let Some(index) = self.duties.iter().position(is_ended) else { return };

        let duty = self.duties.remove(index);
        if is_off {
            self.duties.retain(|earlier| earlier.outlet != duty.outlet || !earlier.is_waiting());
            self.duties.push(Duty { phase: Phase::Off, ..duty });
        }
    }

    /// A record has been delivered.
    pub(super) fn on_record(&mut self, cx: &Context, fenced: &Fenced, out: &mut Outbox) {
        match (fenced.action.as_str(), fenced.success) {
            ("on", _) => {}
            // Someone wants the target to stay off, or has confirmed that it is off.
            ("off", true) => {
                self.duties_for(&fenced.target).for_each(|duty| duty.interrupt(out));
                self.duties.retain(|duty| duty.outlet.target != fenced.target);
            }
            (_, success) => {
                let wait = if success { Duration::ZERO } else { SETTLING };
                for duty in self.duties_for(&fenced.target) {
                    duty.not_before = Some(cx.now.mono + wait);
                }
            }
        }
    }

    /// Starts the agents that are due. `last_job` is the job number that was used last.
    pub(super) fn start_due(&mut self, cx: &Context, last_job: &mut u64, out: &mut Outbox) {
        let now = cx.now.mono;

        self.duties.retain_mut(|duty| {
            let not_before = *duty.not_before.get_or_insert(now + SETTLING);
            if !duty.is_waiting() || now < not_before {
                return true;
            }

            let Outlet { target, device } = &duty.outlet;
            if !cx.is_in_sync() || awaits_fencing(cx, target) {
                duty.not_before = Some(now + SETTLING);
                return true;
            }

            let has_returned = cx.is_member_named(target) || cx.holder_of_node(target).is_some();
            if has_returned && duty.phase == Phase::MayBeOff {
                return false;
            }

            *last_job += 1;
            let Some(task) = task_for(cx, *last_job, &duty.outlet) else {
                let text = format!("{target} stays off, because {device} may no longer run here");
                out.log("fencing", target, device, text);
                return false;
            };

            let text = format!("{} asks {device} to power {target} on again", cx.local_name());
            out.log("fencing", target, device, text);
            duty.phase = Phase::SwitchingOn(task.job);
            self.running.push(task.job);
            out.push(Effect::Fence(task));
            true
        });
    }

    /// Whether this job powers a target on.
    pub(super) fn runs(&self, job: u64) -> bool {
        self.running.contains(&job)
    }

    /// An agent that [`PowerOn::start_due`] has started has ended.
    pub(super) fn on_verdict(
        &mut self,
        cx: &Context,
        job: u64,
        verdict: &FenceVerdict,
        out: &mut Outbox,
    ) {
        self.running.retain(|running| *running != job);
        let is_ended = |duty: &Duty| duty.phase == Phase::SwitchingOn(job);
        let Some(index) = self.duties.iter().position(is_ended) else { return };
        let duty = self.duties.remove(index);

        let (error, wait) = match verdict {
            FenceVerdict::Done(_) | FenceVerdict::NotMine | FenceVerdict::Canceled => return,
            FenceVerdict::Unusable(error) => (error, None),
            FenceVerdict::Failed(error) | FenceVerdict::FailedSlowly { reason: error, .. } => {
                (error, RETRIES.get(duty.failures))
            }
        };

        let Outlet { target, device } = &duty.outlet;
        let next_step = match wait {
            Some(wait) => format!("that is repeated in {} s", wait.as_secs()),
            None => "power it on by hand".to_string(),
        };
        let text =
            format!("{target} is off, but could not be powered on again: {error}; {next_step}");
        out.log("fencing", target, device, text);

        if let Some(wait) = wait {
            self.duties.push(Duty {
                phase: Phase::MayBeOff,
                not_before: Some(cx.now.mono + *wait),
                failures: duty.failures + 1,
                ..duty
            });
        }
    }
}

/// Whether this partition is going to fence a lost node, which would cut its power again.
fn awaits_fencing(cx: &Context, target: &str) -> bool {
    let standing = cx.node_named(target).and_then(|node| cx.standing(node));
    let may_fence = cx.is_fencing_enabled() && cx.may_act();
    may_fence && standing == Some(Standing::Lost)
}

/// The task that powers an outlet on; none if this member may not run its device.
fn task_for(cx: &Context, job: u64, outlet: &Outlet) -> Option<FenceTask> {
    let device = local_device(cx, &outlet.device)?;
    let reboot_timeout = stonith::timeout(&device.params, "reboot");

    Some(FenceTask {
        job,
        device: device.id,
        kind: device.agent.kind,
        params: device.params,
        target: outlet.target.clone(),
        own: false,
        ends_reboot: true,
        cuts_power: false,
        is_off: false,
        action: "on".into(),
        check: true,
        delay: Duration::ZERO,
        timeout: reboot_timeout.unwrap_or_else(|| cx.properties().fencing_timeout()),
    })
}
