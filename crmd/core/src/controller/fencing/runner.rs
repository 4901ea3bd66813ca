//! Moves the coordinator's jobs from one device to the next: sends their orders, handles outcomes and timeouts, and
//! sends the record when a round has ended.
//!
//! A *job* fences one target, or unfences it with the action `on`. It works through a *round* of attempts, whose
//! *steps* each run one device ([`round`](super::round)). A step is sent as an *order* to a member, the *executor*,
//! which replies with an *outcome*. The *record* is the result for the status.
//!
//! [`Runner::order_step`] sends an order. Its outcome leads to [`Runner::step_done`] or [`Runner::step_failed`], which
//! order the next step. A job leaves that cycle in one of three ways:
//!
//! - It sends a record: of success, or of failure if no attempt is left.
//! - It *starts over* with a new round, if its order was canceled, proves nothing, or used devices that have changed.
//! - It is *abandoned* without a record, if the target has rejoined or this partition has lost quorum.
//!
//! # A target that returns before the outcome
//!
//! An order is for one *boot* of its target, which lasts from one start of the machine to the next. A fast target can
//! reboot and rejoin before the device reports its success. That success then proves nothing about the new boot: the
//! order is *superseded*. If a plan needs the new boot fenced too, the job cannot satisfy that plan: it is *outdated*.
//!
//! For example, with the outcome still pending:
//!
//! | Event | `has_returned` | `has_rejoined` | `is_superseded` | `is_lost_again` | `is_outdated` |
//! | --- | --- | --- | --- | --- | --- |
//! | 1. The order is sent for the lost node B. | no | no | no | no | no |
//! | 2. The device resets B, and B boots. | no | no | no | no | no |
//! | 3. B rejoins. | yes | yes | yes | no | no |
//! | 4. B is lost again. | yes | no | yes | yes | no |
//! | 5. A new plan needs B fenced. | yes | no | yes | yes | yes |
//!
//! So `has_returned` means "has been back since the order", and `has_rejoined` adds "and is still here". A success
//! after event 3 is recorded with `record.returned`, so that B does not count as down. After event 4 or 5, a success
//! makes the job start over instead.
//!
//! This concerns only a device after which B can boot again. Even then, B may turn out to have rejoined with a boot that
//! the device still ends. See [`orders`](super::orders) for the cases.

use crm_messaging::group::NodeId;
use crm_messaging::invariant;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{FenceOutcome, Fenced};

use super::Answered;
use super::jobs::{Job, State};
use super::orders::{Order, Orders, Outcome};
use super::power::ReportedOff;
use super::round::Failure;
use crate::controller::context::Context;
use crate::controller::events::{Change, Event};
use crate::controller::outbox::Outbox;
use crate::controller::watchdogs::Watchdogs;

fn find_job(jobs: &mut [Job], id: u64) -> Option<&mut Job> {
    jobs.iter_mut().find(|job| job.id == id)
}

/// The record of a job that has succeeded. `order` is that of its last device.
fn success_record(cx: &Context, job: &Job, orders: &Orders, order: &Order) -> Fenced {
    let success = true;
    let mut record = job.record(cx, orders, success);
    record.device = order.device.clone();
    record.executor = cx.name_of(order.executor);

    record.returned = job.action != "on" && order.is_superseded();
    if record.returned {
        // `unnoticed_in` holds the ID of the ring (the membership) in which the target is off but still a member. Every
        // member that writes the record in that ring then counts the target as off; see `records`. `job.record` sets it
        // if any order is for the target's present boot, but this success is for an earlier boot.
        record.unnoticed_in = None;
    }

    record.order = order.id.clone();
    record
}

/// Whether a job whose order was canceled starts over. Otherwise the cancellation counts as a failure of its step.
fn restarts_after_cancellation(cx: &Context, job: &Job, orders: &Orders) -> bool {
    if !job.is_permitted(cx) {
        return false;
    }
    // Clients such as DRBD and the lock manager need the fencing even if the node is back.
    if !job.askers.is_empty() {
        return true;
    }
    // A target that has returned and is lost again still has to be fenced.
    !orders.has_rejoined(cx, job.id)
}

/// Whether the attempt continues although the current device does not know the target.
fn may_skip_device(job: &Job) -> bool {
    // Only an unfencing can do without a device: the device then has nothing to undo.
    let is_unfencing =
        job.action == "on" && job.round.step().is_some_and(|step| step.device.unfences);
    // At least one device of the attempt must succeed: an earlier one has, or a later one still can.
    let can_attempt_succeed = job.round.has_progress || !job.round.is_last();

    is_unfencing && can_attempt_succeed
}

/// The parts of [`Fencing`](super::Fencing) and of the controller that advancing a job needs.
pub(super) struct Runner<'a> {
    pub(super) jobs: &'a mut Vec<Job>,
    pub(super) orders: &'a mut Orders,
    pub(super) answered: &'a mut Answered,
    pub(super) reported_off: &'a ReportedOff,
    pub(super) cx: &'a Context,
    pub(super) watchdogs: &'a Watchdogs,
    pub(super) out: &'a mut Outbox,
}

impl Runner<'_> {
    /// Fails the steps that have timed out, and starts those that are due.
    pub(super) fn run(&mut self) {
        let now = self.cx.now.mono;
        let mut timed_out = Vec::new();
        for job in self.jobs.iter_mut() {
            match job.state {
                State::Waiting(at) if now >= at => job.state = State::Due,
                State::Running(at) if now >= at => {
                    // A device that has not answered may have acted all the same.
                    job.round.has_acted = true;
                    timed_out.push(job.id);
                }
                _ => {}
            }
        }

        for id in timed_out {
            self.step_failed(id, "no answer in time".into(), Failure::Slow { may_repeat: false });
        }

        let due: Vec<u64> =
            self.jobs.iter().filter(|job| job.state == State::Due).map(|job| job.id).collect();
        for id in due {
            self.order_step(id);
        }
    }

    /// Creates a job for each order that can complete a fencing but has no job, because its coordinator was the target,
    /// was lost, or has started afresh. Plans and clients then join that job instead of running a device again.
    pub(super) fn adopt_orders(&mut self) {
        let cx = self.cx;
        let is_orphan = |id: &u64| !self.jobs.iter().any(|job| job.id == *id);
        let orphans: Vec<u64> = self.orders.decisive(cx).filter(is_orphan).collect();

        for id in orphans {
            let Some(order) = self.orders.get(id) else { continue };
            let has_succeeded = order.outcome == Outcome::Succeeded;
            // Plans and clients join the first job that serves them, so this one goes to the front.
            self.jobs.insert(0, Job::adopt(id, order));
            if has_succeeded {
                self.step_done(id);
            }
        }
    }

    /// Sends the order for the current step, or ends the round with a failure if no attempt is left.
    fn order_step(&mut self, id: u64) {
        let cx = self.cx;
        let Some(job) = find_job(self.jobs, id) else { return };
        job.begin_round_if_due(cx, self.watchdogs);

        let Some(step) = job.round.step().cloned() else {
            // No attempt is left. `back_off` schedules the next round, and returns why this one has failed.
            let failure_message = job.back_off(cx);
            let success = false;
            let record =
                Fenced { message: failure_message, ..job.record(cx, self.orders, success) };
            return self.out.send(Body::Fenced(record));
        };
        let Some(executor) = job.round.executor() else {
            let error = format!("{} cannot be run on any member", step.device.id);
            return self.step_failed(id, error, Failure::Everywhere);
        };

        // A node cannot confirm its own fencing, so it runs the device only if there is no other member.
        let is_target = cx.node_named(&job.target) == Some(executor);
        let may_run = !is_target || job.action == "on" || cx.members().len() == 1;
        if !invariant!(may_run, "{} is ordered to fence itself", job.target) {
            let error = format!("{} cannot be run on its target", step.device.id);
            return self.step_failed(id, error, Failure::Here);
        }

        let is_target_off = self.reported_off.contains(cx, &job.target);
        let order = job.start_step(cx, step, executor, is_target_off);
        self.out.send(Body::FenceOrder(order));
    }

    /// Begins a new round, if the job is still wanted.
    ///
    /// The last order is forgotten at once. Otherwise a plan that is made before the next order is delivered would
    /// consider the job outdated, and have the target fenced once more.
    pub(super) fn start_over(&mut self, id: u64) {
        self.orders.remove(id);
        let Some(job) = find_job(self.jobs, id) else { return };
        if !job.is_permitted(self.cx) {
            return self.abandon(id, "this partition has lost quorum".into());
        }
        if !job.is_planned && job.askers.is_empty() {
            return self.remove(id, "a fencing order has ended without a result".into());
        }

        job.end_round(State::Due);
        self.order_step(id);
    }

    /// Advances a job, if `outcome` is that of its current step.
    pub(super) fn on_outcome(&mut self, from: NodeId, outcome: &FenceOutcome) {
        let id = outcome.job;
        let Some(job) = find_job(self.jobs, id) else { return };
        let Some(step) = job.round.step() else { return };
        let is_expected = matches!(job.state, State::Running(_))
            && job.round.executor() == Some(from)
            && step.device.id == outcome.device;
        if !is_expected {
            return;
        }

        if outcome.canceled && restarts_after_cancellation(self.cx, job, self.orders) {
            // Unless the target has been back, this is still the same fence race, so the delay does not start again.
            // `order.begins` is when the canceled order's delay ends and its device may act. The next order waits no
            // longer than that.
            let order = self.orders.get(id).filter(|order| !order.has_returned());
            job.delay_ends = order.map(|order| order.begins);
            return self.start_over(id);
        }

        // `not_mine`: the device does not know the target.
        let is_skipped = outcome.not_mine && may_skip_device(job);

        // The target may have rejoined with a boot that the device has ended too. The caller has already passed this
        // outcome to `Orders::note_outcome`, which decides whether the order is still superseded. If it is not, this
        // success satisfies a plan that needs that boot fenced.
        let has_ended_latest_boot = (outcome.stays_off || outcome.covers_join.is_some())
            && self.orders.get(id).is_some_and(|order| !order.is_superseded());
        if has_ended_latest_boot {
            job.is_outdated = false;
        }
        job.round.has_progress |= outcome.success;
        job.round.has_acted |= !outcome.not_mine && !outcome.unusable;

        if outcome.success || is_skipped {
            return self.step_done(id);
        }
        if outcome.not_mine {
            let error = format!("{} does not know {}", outcome.device, job.target);
            return self.step_failed(id, error, Failure::Everywhere);
        }

        let failure = if outcome.slow {
            Failure::Slow { may_repeat: outcome.may_repeat }
        } else {
            Failure::Here
        };
        let error = format!("{} on {}: {}", outcome.device, self.cx.name_of(from), outcome.message);
        self.step_failed(id, error, failure);
    }

    /// Continues with the next step, or sends the record of success.
    fn step_done(&mut self, id: u64) {
        let cx = self.cx;
        let Some(job) = find_job(self.jobs, id) else { return };

        // Without the order, nothing shows which boot the device has ended.
        let Some(order) = self.orders.get(id) else { return self.start_over(id) };
        // The target has returned with a later boot and has been lost again, so that boot has to be fenced.
        if order.is_lost_again(cx) {
            return self.start_over(id);
        }
        // Only a confirmed fencing counts (invariant R3). An unfencing may have skipped its last device.
        let is_confirmed = order.outcome == Outcome::Succeeded || job.action == "on";
        if !invariant!(is_confirmed, "no device has confirmed the fencing of {}", job.target) {
            return self.start_over(id);
        }

        if job.round.next_step() {
            if !job.is_permitted(cx) {
                return self.abandon(id, "this partition has lost quorum".into());
            }
            return self.order_step(id);
        }

        job.state = State::Ended;
        let record = success_record(cx, job, self.orders, order);
        if job.action == "on" {
            // The router adds the node attributes that mark the target as unfenced, and then sends the record.
            self.out.raise(Event::Unfenced(Box::new(record)));
        } else {
            self.out.send(Body::Fenced(record));
        }
    }

    /// Continues with the next executor or attempt, if the fencing is still needed.
    fn step_failed(&mut self, id: u64, error: String, failure: Failure) {
        let Some(job) = find_job(self.jobs, id) else { return };
        if self.orders.has_rejoined(self.cx, id) {
            let reason =
                format!("{error}; {} has rejoined, so this attempt is not repeated", job.target);
            return self.abandon(id, reason);
        }
        if !job.is_permitted(self.cx) {
            return self.abandon(id, format!("{error}; this partition has lost quorum"));
        }

        // A job from `adopt_orders` has only the adopted order in its round, so the other attempts need a new round.
        if job.is_adopted {
            let text = format!("the order of an earlier coordinator has failed: {error}");
            self.out.log("fencing", &job.target, "", text);
            return self.start_over(id);
        }
        // The devices may have been repaired or replaced since the round began.
        if job.has_other_devices(self.cx, self.watchdogs) {
            let text = format!("{error}; the devices have changed, so all are tried again");
            self.out.log("fencing", &job.target, "", text);
            return self.start_over(id);
        }

        if matches!(failure, Failure::Slow { .. }) {
            self.out.log("fencing", &job.target, "", error.clone());
        }
        job.round.fail(&job.target, error, failure);
        self.order_step(id);
    }

    /// Drops a job like [`Self::remove`], and also logs it as a failed fencing.
    fn abandon(&mut self, id: u64, reason: String) {
        if let Some(job) = find_job(self.jobs, id) {
            super::log::log_abandoned(&job.target, &reason, self.out);
        }
        self.remove(id, reason);
    }

    /// Drops a job, and answers its clients with a failure. The next plan decides whether it is still needed.
    fn remove(&mut self, id: u64, reason: String) {
        let Some(index) = self.jobs.iter().position(|job| job.id == id) else { return };
        let Job { target, action, askers, .. } = self.jobs.remove(index);
        self.orders.remove(id);

        self.answered.answer(askers, false, &reason, self.out);
        self.out.changed(Change::FencingAbandoned { target, action, reason });
    }
}
