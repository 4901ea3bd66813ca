//! The order in which the components run after each batch of inputs.
//!
//! Each *step* lets a component act on what the inputs and the time have changed. The events that it raises are
//! dispatched before the next step. Effects are performed in the order in which they are pushed, so a step that writes
//! to disk comes before those that rely on the write.
//!
//! - This member is *in sync* if it has the same replica of the CIB as the other members of its view.
//! - A partition [*serves*](crate::controller::serving) if it runs services or may start them.
//! - It is [*stale*](crate::controller::authority) if it has quorum although an absent node may have newer commits.
//! - Without fencing, a node that loses quorum stops its resources within its [*lease*](crate::controller::leases). If
//!   the daemon dies, its parent process, the *supervisor*, does that.
//! - A *plan* is a result of the scheduler, and a *transition* executes one.

use crate::controller::Controller;
use crate::controller::coordinator::Round;

impl Controller {
    /// Runs all steps once.
    pub(in crate::controller) fn advance(&mut self) {
        // First, so that attribute changes precede the messages that later steps send.
        self.step(|this| this.attributes.send_batch(&mut this.out));

        self.advance_local_state();
        self.advance_recovery();
        self.answer_clients();

        // The cluster is idle only if the steps above have left nothing to do.
        self.step(Self::run_housekeeping);
        self.step(|this| this.watchdogs.publish(&this.context, &mut this.out));

        // Before the coordinator, which plans for the nodes that remain after a change of the node list.
        self.step(|this| this.reconfiguration.advance(&mut this.context.lists(), &mut this.out));

        // Before the coordinator too, so that the marks for a move are delivered before the orders for a restart.
        self.step(|this| this.unserved.advance(&this.context, &mut this.out));
        if self.context.is_in_sync() && self.coordination.is_active() {
            self.coordinate();
        }

        // Leaving comes after everything that this daemon still has to send.
        self.leave_if_due();

        // Last, so that the supervisor gets the final lease and list of running resources.
        self.step(Self::instruct_supervisor);
    }

    /// Updates what this member may do: the state of its disk, whether it serves, and whether it is synchronized.
    fn advance_local_state(&mut self) {
        // A disk that has timed out changes what the next steps record, and which commits can be acknowledged.
        self.step(Self::check_disk);

        // This may end a stale partition's wait for its peer, and so let this member act, which the next step records.
        self.step(Self::update_serving);

        self.step(|this| {
            this.record_activity();
            this.report_disk_failure();
        });

        // Excluding a silent member can complete the synchronization, on which most later steps depend.
        self.step(Self::check_sync_timeout);
        self.step(Self::advance_refusal);
    }

    fn check_disk(&mut self) {
        let (cib, env) = self.context.cib_mut();
        cib.check_disk(env, self.lifecycle.is_exiting(), &mut self.out);
    }

    fn update_serving(&mut self) {
        let is_planning_paused = self.coordination.is_paused(&self.context);
        self.serving.update(&mut self.context, &self.execution, is_planning_paused, &mut self.out);
    }

    /// Records in the runtime directory that this daemon has acted, or that its disk is behind. The next daemon reads
    /// from that record whether it may resume alone, so it is written before later steps act.
    fn record_activity(&mut self) {
        let cx = &mut self.context;
        let is_active = cx.is_in_sync() && !self.lifecycle.has_ended() && cx.may_act();
        if !is_active {
            return;
        }

        if cx.is_stale() {
            cx.authority.note_active_but_stale(&mut self.out);
        } else {
            cx.authority.note_active(cx.cib.is_disk_behind(), &mut self.out);
        }
    }

    /// Notifies the other members if the local disk has failed.
    fn report_disk_failure(&mut self) {
        let cx = &mut self.context;
        if cx.cib.disk_error().is_none() {
            return;
        }

        // Without a disk, this node can confirm commits only from memory, and a restart would lose them. That is safe
        // only if its next daemon would wait for its peer, instead of continuing alone with the outdated disk.
        // `can_alternate`: partitions without a common member can have quorum one after the other, as in a pair.
        let waits_for_peer = cx.can_alternate() && !cx.authority.would_resume();
        let (cib, env) = cx.cib_mut();
        cib.report_disk_failure(env, waits_for_peer, &mut self.out);
    }

    fn check_sync_timeout(&mut self) {
        let (membership, env) = self.context.membership_mut();
        membership.check_timeout(env, &mut self.out);
    }

    /// The parts of recovery that every member runs, with or without a coordinator.
    fn advance_recovery(&mut self) {
        // First, because the stops have a deadline.
        self.step(Self::enforce_lease);

        // Before clients are answered: the next daemon must find every ticket change that was acknowledged.
        self.step(Self::save_status);

        // These two depend on which nodes and devices are busy with fencing, which the delivered messages have decided.
        self.step(Self::advance_remotes_and_requests);
        self.step(Self::check_fence_devices);

        if !self.lifecycle.has_left() {
            self.step(|this| {
                this.addresses.announce(&this.context, &this.execution, &mut this.out)
            });
        }
    }

    fn enforce_lease(&mut self) {
        let cx = &self.context;
        let out = &mut self.out;

        // True if fencing relies on SBD or a watchdog, so that the others would assume that this node resets itself.
        let is_reset_assumed = self.watchdogs.is_reset_assumed(cx);
        self.leases.enforce(cx, &self.lifecycle, &self.execution, is_reset_assumed, out);
        self.takeover.update(cx, is_reset_assumed, out);
    }

    fn save_status(&mut self) {
        self.saved_status.save(&self.context, &self.lifecycle, &mut self.out);
    }

    fn advance_remotes_and_requests(&mut self) {
        let cx = &self.context;
        let is_being_fenced = |node: &str| self.fencing.is_being_fenced(cx, node);

        self.remotes.advance(cx, is_being_fenced, &mut self.out);
        if cx.is_in_sync() {
            // Fencing requests are repeated to a new coordinator, but not while their target is being fenced.
            // This sends those that have had to wait.
            self.requests.repeat_deferred(is_being_fenced, &mut self.out);
        }
    }

    /// Checks whether the waiting fence agents are still needed, and queries the free devices for power states.
    fn check_fence_devices(&mut self) {
        let cx = &self.context;
        let out = &mut self.out;

        self.fencing.check_tasks(cx, out);

        let is_device_busy = |device: &str| self.fencing.uses_device(cx, device);
        let delayed_targets = self.fencing.delayed_targets(cx);
        // Ask about nodes that the ring has stopped hearing from, to detect a failure early.
        self.suspicions.query_devices(cx, &delayed_targets, is_device_busy, out);

        let is_fencing_ordered = self.fencing.ordered_targets().next().is_some();
        let is_calm = !is_fencing_ordered && !self.lifecycle.is_exiting();
        // Ask about running nodes, to learn which devices report correctly.
        self.suspicions.check_devices(cx, is_calm, self.notices.external_timeout, out);
        self.fencing.keep_refusals(self.suspicions.refusals(), out);
    }

    /// Answers the local clients whose requests have completed or timed out, and applies the attribute changes whose
    /// dampening has expired.
    fn answer_clients(&mut self) {
        self.step(|this| this.tickets.answer_clients(&this.context, &mut this.out));
        self.step(|this| this.secrets.answer_clients(&this.context, &mut this.out));
        self.step(|this| this.commits.advance(&this.context, &this.lifecycle, &mut this.out));
        self.step(Self::answer_deferred_reads);
        self.step(|this| this.attributes.apply_dampened(&this.context, &mut this.out));
        self.step(|this| this.requests.finish_node_queries(&this.context, &mut this.out));
    }

    /// Answers the reads of the CIB that had to wait after commits were dropped in a synchronization.
    fn answer_deferred_reads(&mut self) {
        let readers_wait_until = self.commits.readers_wait_until(&self.context);
        self.requests.answer_deferred_reads(&self.context, readers_wait_until, &mut self.out);
    }

    /// Makes the commits that are due by time, such as reverting an unconfirmed commit or removing an expired ban.
    fn run_housekeeping(&mut self) {
        self.housekeeping.refresh(&self.context);

        let has_become_idle = self.housekeeping.awaits_idle() && self.is_idle();
        self.housekeeping.run(&self.context, &self.observations, has_become_idle, &mut self.out);
    }

    /// The steps that run on the coordinator only.
    fn coordinate(&mut self) {
        // A coordinator that hands over must start nothing new, so this is decided first.
        self.step(Self::hand_over_if_due);

        // These three can invalidate the current plan, so they precede its execution.
        self.step(Self::commit_cluster_facts);
        self.step(|this| this.leases.announce_expired(&this.context, &mut this.out));
        self.step(|this| this.coordination.check_timers(&this.context, &mut this.out));

        // A failover waits for fencing, so that is requested before the slow search for overdue results, which reads
        // every operation history.
        self.step(Self::fence_ahead_of_plan);
        self.step(|this| this.coordination.check_overdue(&this.context, &mut this.out));
        self.step(|this| this.fencing.run_jobs(&this.context, &this.watchdogs, &mut this.out));

        // True if this node has lost quorum, and its lease leaves it little time to stop its resources.
        let must_stop = self.leases.must_stop();
        self.start_actions(must_stop);

        // A transition that ends here may call for the plan that starts next.
        self.step(|this| this.coordination.end_transitions(&this.context, &mut this.out));
        self.step(|this| {
            // These nodes have rejoined while a device is fencing them, and may lose power at any moment.
            let to_evacuate = this.fencing.rejoined_targets(&this.context);
            this.coordination.start_planning(&this.context, must_stop, &to_evacuate, &mut this.out);
        });

        // Last, because a plan that has just started means that the cluster is not idle.
        if self.coordination.has_idle_waiters() && self.is_idle() {
            for (to, request) in self.coordination.take_idle_waiters() {
                self.send_state(to, request);
            }
        }
    }

    fn hand_over_if_due(&mut self) {
        let is_device_running = self.fencing.is_device_running(&self.context);
        self.coordination.hand_over(&self.context, is_device_running, &mut self.out);
    }

    /// Commits the node entries and the properties that the cluster maintains, such as `have-watchdog`.
    fn commit_cluster_facts(&mut self) {
        if self.context.may_commit() {
            let have_watchdog = self.watchdogs.check_all_armed(&self.context);
            self.coordination.commit_cluster_facts(&self.context, have_watchdog, &mut self.out);
        }
    }

    fn fence_ahead_of_plan(&mut self) {
        let ordered_targets = self.fencing.ordered_targets();
        self.coordination.fence_ahead_of_plan(&self.context, ordered_targets, &mut self.out);
    }

    /// Starts the actions that are ready in any transition. All transitions share the load limits of one round.
    fn start_actions(&mut self, must_stop: bool) {
        let mut round = Round::new(self.coordination.load_limits(&self.context, must_stop));

        // The coordinator returns at each fencing action, which another component runs, and then continues the round.
        while let Some(fencing_action) =
            self.coordination.start_actions(&self.context, &mut round, &mut self.out)
        {
            self.step(|this| this.fence_for_plan(&fencing_action));
        }
    }

    /// Ends the daemon if its restart is due, if it is stopping while excluded and runs nothing, or if its clean stop
    /// has timed out.
    fn leave_if_due(&mut self) {
        self.step(|this| {
            this.lifecycle.leave_for_restart(&this.context, &this.execution, &mut this.out)
        });
        self.step(|this| {
            this.lifecycle.leave_if_excluded(&this.context, &this.execution, &mut this.out)
        });
        self.step(|this| this.lifecycle.check_shutdown_timeout(&this.context, &mut this.out));

        // The status is saved again, because the daemon may have just left or given up, and then gets no further input.
        self.step(Self::save_status);
    }
}
