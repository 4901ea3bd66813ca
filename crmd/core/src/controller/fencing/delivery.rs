//! What every member does when an order, an outcome or a record is delivered, and when one of its fence agents ends.
//!
//! One fencing takes three broadcasts, which all members receive in the same order:
//!
//! 1. The coordinator's *job* sends an *order*. The member that it names runs the device, as a *task*
//!    ([`Fencing::on_order`]).
//! 2. That member turns the agent's *verdict* into an *outcome* ([`Fencing::on_device_result`]). The coordinator then
//!    sends the next order, or the record ([`Fencing::on_outcome`]).
//! 3. The *record* (`Fenced`) is written into the status ([`Fencing::record`]), and ends the job
//!    ([`Fencing::close_jobs`]).
//!
//! The target may reboot and rejoin meanwhile. A success *covers* a boot if it proves that this boot has ended
//! ([`orders`](super::orders)). A record has `returned` set if the target has been back with a boot that may not be
//! covered. A job is *outdated* if the plan needs such a later boot fenced.

use std::collections::BTreeSet;

use crm_lrm::fencing::Switching;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{FenceOrder, FenceOutcome, Fenced};
use crm_rules::fencing::{WATCHDOG, is_for_other_nodes};

use super::jobs::{Job, State};
use super::records::{self, OPERATOR, Recorded};
use super::{Fencing, log, not_reset};
use crate::controller::context::{Context, StatusWriter};
use crate::controller::events::{Change, Event, FencedNode};
use crate::controller::outbox::Outbox;
use crate::controller::watchdogs::Watchdogs;
use crate::controller::{Effect, FenceVerdict};

/// What a delivered record means for one of the coordinator's jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JobFate {
    /// The record is for another target or purpose.
    Unrelated,
    /// Another job's record has ended an earlier boot, and this job's own order may end the present one.
    AwaitsOwnOrder,
    /// The job ends: it has served the plan, or only clients wanted it.
    Finished,
    /// The fencing has failed and the plan still needs it, so the job stays for its next round.
    Retried,
    /// The job is outdated: it has used its order on an earlier boot. A new job takes its place for the plan.
    Replaced,
    /// Another job's record has ended an earlier boot, and the plan needs the present one fenced. The job stays.
    StillPlanned,
}

impl JobFate {
    /// `with_open_order` has the jobs whose orders the record has not closed.
    fn of(job: &Job, fenced: &Fenced, with_open_order: &BTreeSet<u64>) -> JobFate {
        if !job.serves(&fenced.target, &fenced.action) {
            JobFate::Unrelated
        } else if with_open_order.contains(&job.id) {
            JobFate::AwaitsOwnOrder
        } else if !job.is_planned {
            JobFate::Finished
        } else if !fenced.success {
            JobFate::Retried
        } else if fenced.action == "on" {
            JobFate::Finished
        } else if job.is_outdated {
            JobFate::Replaced
        } else if fenced.returned && job.id != fenced.job {
            JobFate::StillPlanned
        } else {
            JobFate::Finished
        }
    }

    /// Whether the record is the answer for the job's clients.
    fn answers_clients(self) -> bool {
        !matches!(self, JobFate::Unrelated | JobFate::AwaitsOwnOrder)
    }
}

impl Fencing {
    /// An order to run a device has been delivered. The member that it names runs the device.
    pub fn on_order(&mut self, cx: &Context, from: NodeId, order: FenceOrder, out: &mut Outbox) {
        if !cx.is_from_coordinator(from, order.ring.as_ref()) {
            return;
        }

        self.orders.add(cx, &order);
        // A device whose host list lacks the target declines at once. Logging its order would look like a wiring error.
        if !is_for_other_nodes(&order.params, &order.target) {
            log::log_order(cx, &order, out);
        }

        if order.device == WATCHDOG && cx.node_named(&order.target) == Some(cx.local()) {
            out.raise(Event::SelfFencingOrdered { job: order.job });
        }
        self.power_on.on_order(cx, &order, out);
        // The write of the duty to power on begins before the agent does.
        self.keep_state(out);
        self.tasks.on_order(cx, order, &self.reported_off, out);
    }

    /// Why this member must not run the device of an order, if that device is disproved for the target.
    pub fn refusal(&self, cx: &Context, order: &FenceOrder) -> Option<String> {
        if order.executor != cx.local().0 || order.action == "on" || order.is_test {
            return None;
        }

        let outlet = (order.device.clone(), order.target.clone());
        let is_disproved = self.proofs.disproved(cx).contains(&outlet);
        is_disproved.then(|| format!("it is not used, because {}", not_reset(&order.target)))
    }

    /// Takes the place of [`Fencing::on_order`] if the order names this member, which knows that the device controls
    /// the wrong machine. Reports the device as unusable, without running it.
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
        let outcome = outcome_of(order.job, order.device.clone(), FenceVerdict::Unusable(message));
        out.send(Body::FenceOutcome(outcome));
    }

    /// The node that a device has tried to fence, if it has failed.
    pub fn failed_target(&self, cx: &Context, outcome: &FenceOutcome) -> Option<NodeId> {
        if outcome.success || outcome.not_mine || outcome.canceled {
            return None;
        }

        let order = self.orders.get(outcome.job)?;
        cx.node_named(&order.target)
    }

    /// Decides whether the agents that this member is about to start or to retry are still needed, and powers on the
    /// nodes that it has switched off for a reboot.
    pub fn check_tasks(&mut self, cx: &Context, out: &mut Outbox) {
        self.tasks.check(cx, &self.orders, &self.reported_off, out);
        self.power_on.start_due(cx, &mut self.last_job, out);
        self.keep_state(out);
        self.untested.forget_after_commit(cx);
    }

    /// A device on this node has finished. Broadcasts the outcome.
    pub fn on_device_result(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        job: u64,
        device: String,
        mut verdict: FenceVerdict,
        out: &mut Outbox,
    ) {
        if self.power_on.runs(job) {
            return self.power_on.on_verdict(cx, job, &verdict, out);
        }

        // In a level of several devices, the order is `off` for any kind of device.
        let was_ordered_off = self.orders.get(job).is_some_and(|order| order.action == "off");
        let is_off = match verdict {
            FenceVerdict::Done(switching) => switching == Switching::OffAndOn || was_ordered_off,
            _ => false,
        };
        self.power_on.on_switched_off(job, &device, is_off);

        // If the target has rejoined, a success ends that boot too if the target stays off, or if the boot began before
        // the agent started. Only this member knows when its agent ran, so it decides that, and reports it.
        let agent_start = self.tasks.earliest_start(job, &device);
        let covers_join = match verdict {
            FenceVerdict::Done(Switching::OffAndOn) => self.orders.last_join(job),
            _ => agent_start.and_then(|start| self.orders.covered_join(job, start)),
        };

        // This discards the task, and with it the start time that was read above.
        let must_report = self.tasks.finish(job, &device, &verdict);
        if !must_report {
            return;
        }

        // A watchdog and SBD rely on the target to reset itself, so they fail if there is a sign that it has not.
        if device == WATCHDOG
            && let Some(reason) = self.orders.doubt_watchdog(cx, job)
        {
            verdict = FenceVerdict::Failed(reason.into());
        } else if matches!(verdict, FenceVerdict::Done(_))
            && let Some(reason) =
                self.orders.doubt_sbd(cx, job, |node| watchdogs.ignores_sbd(cx, node))
        {
            verdict = FenceVerdict::Failed(reason.into());
        }

        let mut outcome = outcome_of(job, device, verdict);
        if outcome.success {
            outcome.covers_join = covers_join;
            self.orders.note_own_success(job);
            if is_off {
                self.stop_waiting_for_target(cx, job, out);
            }
        }
        out.send(Body::FenceOutcome(outcome));
    }

    /// The ring delivers nothing while a member is silent. The outcome that says why would thus wait for the failure
    /// timeout. If the target is heard after all, the ring keeps it.
    fn stop_waiting_for_target(&self, cx: &Context, job: u64, out: &mut Outbox) {
        let target = self.orders.get(job).and_then(|order| cx.node_named(&order.target));
        if let Some(node) = target.filter(|node| cx.is_member(*node) && *node != cx.local()) {
            out.push(Effect::PresumeDead(node));
        }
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
        if let Some(order) = self.orders.note_outcome(cx, from, outcome)
            && let Some(claim) = order.claim(cx, outcome)
        {
            self.proofs.claim(cx, &order.devices(), &claim);
        }

        if self.is_coordinator {
            let mut runner = self.runner(cx, watchdogs, out);
            runner.on_outcome(from, outcome);
            // A success counts even if its job has been abandoned.
            runner.adopt_orders();
        }
    }

    /// A record has been delivered whose order is already in the history. If a job of this member has sent it, the job
    /// starts over: the first record was written in another partition, and proves nothing about the target's state.
    pub fn on_duplicate(
        &mut self,
        cx: &Context,
        watchdogs: &Watchdogs,
        fenced: &Fenced,
        out: &mut Outbox,
    ) {
        let is_from_own_job =
            self.jobs.iter().any(|job| job.id == fenced.job && job.state == State::Ended);
        if is_from_own_job {
            self.runner(cx, watchdogs, out).start_over(fenced.job);
        } else if self.orders.get(fenced.job).is_some_and(|order| order.id == fenced.order) {
            // No other record will follow for this order, so it is closed here.
            self.orders.remove(fenced.job);
        }
    }

    /// Writes a delivered record into the status.
    pub fn record(&self, cx: &mut StatusWriter<'_>, fenced: &Fenced) -> Recorded {
        records::write(cx, &self.orders, fenced)
    }

    /// A record has been written. If it says that this node is dead, that disproves the device.
    pub fn on_fenced(&mut self, cx: &Context, target: &FencedNode, out: &mut Outbox) {
        if target.is_dead && target.member() == Some(cx.local()) {
            self.proofs.on_own_fencing(cx);
            self.keep_state(out);
        }
    }

    /// Ends the orders and jobs that a record answers, and answers their clients. The plan is notified, unless it still
    /// waits for a fencing of the target's present boot.
    ///
    /// For example, a device is ordered to reboot B. B boots, rejoins and fails a stop before the device reports its
    /// success. That success is for B's earlier boot, so the plan needs a new job.
    pub fn close_jobs(&mut self, cx: &Context, fenced: &Fenced, out: &mut Outbox) {
        let Fenced { target, action, success, .. } = fenced;
        let with_open_order = self.orders.close(cx, fenced);
        self.power_on.on_record(cx, fenced, out);
        if fenced.device == OPERATOR {
            // The operator has confirmed that the target is off, and may power it on at any time. An agent that is
            // still running could then reset it, although the record has closed that agent's order.
            self.tasks.kill(target, out);
        }
        if !self.is_coordinator {
            return;
        }

        let mut askers = Vec::new();
        let mut lacks_device = false;
        let mut plan_keeps_waiting = false;
        self.jobs.retain_mut(|job| {
            let fate = JobFate::of(job, fenced, &with_open_order);
            if fate.answers_clients() {
                askers.append(&mut job.askers);
                lacks_device |= job.lacks_device && !success;
            }

            match fate {
                JobFate::Unrelated | JobFate::Finished | JobFate::Retried => {}
                JobFate::AwaitsOwnOrder => plan_keeps_waiting |= job.is_planned,
                JobFate::StillPlanned => plan_keeps_waiting = true,
                JobFate::Replaced => {
                    self.last_job += 1;
                    *job = job.renewed(self.last_job);
                    plan_keeps_waiting = true;
                }
            }
            fate != JobFate::Finished
        });

        if lacks_device {
            self.answered.lack_device(askers, &fenced.message, out);
        } else {
            self.answered.answer(askers, *success, &fenced.message, out);
        }
        if !plan_keeps_waiting {
            out.changed(Change::FencingRecorded {
                target: target.clone(),
                action: action.clone(),
                success: *success,
            });
        }
    }
}

/// The message that reports the verdict of a device.
fn outcome_of(job: u64, device: String, verdict: FenceVerdict) -> FenceOutcome {
    let base = FenceOutcome { job, device, ..FenceOutcome::default() };
    match verdict {
        FenceVerdict::Done(switching) => FenceOutcome {
            success: true,
            ends_boot: switching != Switching::Unknown,
            stays_off: switching == Switching::OffAndOn,
            ..base
        },
        FenceVerdict::NotMine => FenceOutcome { not_mine: true, ..base },
        FenceVerdict::Failed(message) => FenceOutcome { message, ..base },
        FenceVerdict::FailedSlowly { reason, may_repeat } => {
            FenceOutcome { message: reason, slow: true, may_repeat, ..base }
        }
        FenceVerdict::Unusable(message) => FenceOutcome { message, unusable: true, ..base },
        FenceVerdict::Canceled => {
            let message = "canceled during its delay".into();
            FenceOutcome { message, canceled: true, ..base }
        }
    }
}
