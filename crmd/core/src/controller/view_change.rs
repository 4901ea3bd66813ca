//! The order in which components learn of a new view, of each phase of synchronization, and of a new coordinator.
//!
//! A view that no node has joined needs no synchronization: [`Controller::on_view`] leads straight to
//! [`Controller::enter_sync`]. That is the path of a failover. Otherwise [`Controller::on_hellos`] and
//! [`Controller::on_exchange`] come in between.
//!
//! - A *view* is the set of members of one ring. A member is *in sync* once it has the same replica of the CIB as the
//!   others. Until then, [`membership`] queues the ordered messages.
//! - Each member reports its replica in a `Hello`. In the *exchange*, one of the *holders* of the winning replica sends
//!   it, and the others adopt it. A losing replica whose commits are merged into the winning one is a *branch*.
//! - The members continue without an *excluded* member: one that is *silent* (it has not synchronized in time) or cannot
//!   receive the state.
//! - An *era* is a period in which one view may commit, like a term in Raft. See [`cib`].
//! - Without fencing, a node that loses quorum stops its resources within its [*lease*](super::leases).
//! - The [`facts`] are the parts of the status that safety depends on and that no probe can rebuild.
//! - A *pause* is a period in which the coordinator plans nothing, because it waits for absent nodes.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::{Departure, NodeId, RingId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{HandOver, Hello};

use super::cib::replica::Replica;
use super::context::Context;
use super::membership::{self, Agreement, Exchange, Introduction, Next, Queued};
use super::roster::removed;
use super::{
    Controller, Listing, cib, coordinator, facts, leases, lifecycle, node_troubles, remotes,
};
use crate::replication::DownEvidence;

impl Controller {
    /// Ends the previous view, installs the new one, and starts a synchronization if a node has joined.
    pub(super) fn on_view(&mut self, view: View) {
        self.begin_view_events(view.ring);
        self.note_membership_changes(&view);

        let next = self.context.membership.next_step(&view, self.context.local());
        for queued in self.context.membership.close_view(&view) {
            self.apply_queued(queued);
        }

        // Applying a message makes it the cause of the next history events. From here on, the view is the cause again.
        self.begin_view_events(view.ring);
        self.prepare_components_for(&view);

        if !view.quorate {
            let had_quorum = self.context.has_quorum();
            // A loss of quorum starts the lease at once, because a hung member may delay the synchronization. Regained
            // quorum ends it only in `enter_sync`.
            self.update_lease(had_quorum, view.quorate);
        }

        let (membership, env) = self.context.membership_mut();
        membership.install(view);
        match next {
            Next::StayInSync => {
                let agreement = membership.agree_without_exchange(env);
                self.enter_sync(&agreement);
            }
            // A `Hello` would only make the others wait for this member again.
            Next::StayExcluded if membership.has_refused_member() => {}
            // A silent member is readmitted by its `Hello`, which has to name the new ring.
            Next::StayExcluded if membership.is_silent(env.roster.local()) => self.send_hello(),
            // Any other exclusion lasts until the next synchronization.
            Next::StayExcluded => {}
            Next::Synchronize => {
                membership.collect_hellos(env);
                self.step_down();
                self.send_hello();
            }
        }
    }

    /// Logs the nodes that have joined or departed, and forgets what the departed ones had reported.
    fn note_membership_changes(&mut self, view: &View) {
        let cx = &mut self.context;
        let out = &mut self.out;

        membership::log_view(cx, view, self.notices.external_timeout, out);

        // A node whose links have no carrier probably cannot serve clients, so it lets the other side fence first.
        // There is no point in that if a fence device has reported the lost node as off.
        if self.notices.is_unplugged && !self.suspicions.has_proof() {
            self.fencing.yield_to_lost_nodes(cx, view, out);
        }
        self.node_troubles.begin_view(view, out);
        self.unserved.begin_view(cx, view);
        self.observations.begin_view(cx.local(), view, out);

        // The ring drops a node before its failure timeout if a fence device reports it as off. The wait for its lease
        // still has to include the rest of that timeout.
        let dropped_early = self.suspicions.begin_view(cx, view);
        cx.membership.note_early_exclusions(view, dropped_early);

        for (node, _) in &view.departed {
            cx.cib.forget_disk_of(*node);
            self.coordination.forget_load_of(*node);
            self.attributes.forget_node(&cx.name_of(*node));
        }
    }

    /// Ends what the components were doing in the previous view, before `view` is installed.
    fn prepare_components_for(&mut self, view: &View) {
        let cx = &mut self.context;
        let out = &mut self.out;

        cx.membership.drop_departed(view);
        // These migrations wait for a confirmation from their target, which may never come in the new view.
        self.waiting_migrations.abandon(cx, out);
        self.leases.begin_view(view, cx.now.mono);
        self.commits.begin_view();

        cx.cib.end_era(&view.members, &view.joined);
        for (node, departure) in &view.departed {
            // A node that has restarted can depart and join in the same view.
            let is_back = view.members.contains(node);
            if *departure == Departure::Left && !is_back {
                // It has left cleanly, so it cannot have newer commits than the members.
                cx.cib.rule_out(cx.now.mono, *node, DownEvidence::LeftOrFenced, out);
            }
        }

        self.addresses.begin_view(cx, &self.execution, view);
        self.fencing.begin_view(cx, view);
        // A node's published watchdog timeout ends with its membership, but is needed to fence it.
        self.watchdogs.note_timeouts(cx);
    }

    /// In a cluster that relies on leases, starts this node's lease if quorum is lost, and ends it if quorum is back.
    fn update_lease(&mut self, had_quorum: bool, has_quorum: bool) {
        self.step(|controller| {
            let Controller { leases, context, execution, out, .. } = controller;
            leases.on_quorum(context, execution, had_quorum, has_quorum, out);
        });
    }

    /// Attributes the next events in the history to the view of this ring, or to its synchronization.
    fn begin_view_events(&mut self, ring: RingId) {
        self.out.recorder.begin_shared(format_args!("view {} {}", ring.seq, ring.representative));
    }

    /// Applies a message at once, or queues it until this member is in sync.
    pub(super) fn on_message(&mut self, from: NodeId, body: Body) {
        let is_from_peer = from != self.context.local();
        match body {
            // These three do not change the replica, so they are handled on delivery, even during a synchronization.
            Body::Note(note) => {
                if is_from_peer {
                    self.out.record_note(note);
                }
            }
            Body::Observation(message) => {
                if is_from_peer {
                    self.observations.accept(from, &message);
                }
            }
            Body::NodeTroubles(message) => {
                let troubles = node_troubles::decode(&message);
                self.unserved.on_troubles(&self.context, from, &troubles);
                if is_from_peer {
                    self.node_troubles.set_of_peer(from, troubles);
                }
            }
            body => self.apply_or_queue(from, body),
        }
    }

    /// Passes a message through the membership, which consumes it, queues it, or returns it to be applied.
    fn apply_or_queue(&mut self, from: NodeId, body: Body) {
        if !self.context.is_in_sync() {
            // Only synchronization messages are handled in this phase, and their events belong to the view.
            self.begin_view_events(self.context.ring());
        }

        let (membership, env) = self.context.membership_mut();
        if let Some(body) = membership.receive(env, from, body, &mut self.out) {
            let bytes = body.encoded_len();
            self.route_message(from, body);
            self.commits.count_message(&self.context, from, bytes);
        }
    }

    /// Handles the ring's report that this member has missed messages.
    pub(super) fn on_gap(&mut self) {
        if self.context.is_in_sync() {
            self.apply_queued(Queued::Gap);
        } else {
            self.context.membership.queue_gap();
        }
    }

    fn apply_queued(&mut self, queued: Queued) {
        match queued {
            Queued::Message(from, body) => self.route_message(from, *body),
            Queued::Gap => {
                let cx = &mut self.context;
                cx.cib.note_gap();
                cx.membership.note_gap(cx.roster.local());
            }
        }
    }

    pub(super) fn send_hello(&mut self) {
        self.context.membership.cancel_transfer();

        let cx = &self.context;
        let introduction = Introduction {
            is_fresh: self.saved_status.is_fresh(cx),
            memory: self.saved_status.for_hello(cx),
            is_exiting: self.lifecycle.is_exiting(),
            is_restarting: self.lifecycle.restart_timeout().is_some(),
            activity: self.serving.activity(cx.now.mono),
            fence_targets: self.fencing.running_targets(cx),
            fence_proofs: self.fencing.proofs_for_hello(),
        };
        self.out.send(Body::Hello(membership::hello(cx, introduction)));
    }

    /// Ends the current era and coordination, because a member that was excluded for its silence synchronizes again.
    pub(super) fn on_readmitted(&mut self, node: NodeId) {
        let cx = &mut self.context;
        cx.cib.end_era(cx.membership.members(), &BTreeSet::from([node]));
        self.step_down();
    }

    /// Compares the `Hello`s, and starts the state transfer if one is needed. All members reach the same resolution.
    pub(super) fn on_hellos(&mut self, hellos: BTreeMap<NodeId, Hello>) {
        let resolution = self.context.membership.compare(&hellos);
        if self.context.membership.has_refused_member() {
            self.context.membership.refuse(self.context.now.mono);
            self.lifecycle.repeat_announcements(&self.context, &mut self.out);
            return;
        }
        self.adopt_newest_node_list(&hellos);

        let cx = &mut self.context;
        cx.cib.compare(&hellos);
        self.coordination.forget_loads();
        self.reconfiguration.on_hellos(&hellos);
        self.fencing.on_hellos(cx, &hellos, &mut self.out);
        for node in self.fencing.follow_machines(cx, &hellos) {
            self.suspicions.on_new_machine(cx, node);
        }

        let (membership, env) = cx.membership_mut();
        membership.begin_exchange(env, hellos, resolution, &self.secrets.to_wire(), &mut self.out);
    }

    /// Reports the members that are refused, and keeps the others waiting if this node would otherwise come to harm.
    pub(super) fn advance_refusal(&mut self) {
        let cx = &mut self.context;
        self.node_troubles.set_refusals(membership::refusals(cx), &mut self.out);
        if !cx.membership.is_refusing() {
            return;
        }

        let runs_resources = !self.execution.running().is_empty();
        let would_be_fenced = cx.is_fencing_enabled() && !cx.authority.is_newcomer();
        // In these two cases the resources have to stop anyway, and waiting would only delay their recovery.
        let must_hand_over = self.lifecycle.is_stopping() || leases::is_recovered_after_lease(cx);

        let is_needed = (runs_resources || would_be_fenced) && !must_hand_over;
        cx.membership.keep_others_waiting(cx.now.mono, is_needed, &mut self.out);
    }

    /// Adopts the newest node list that is in effect on any member.
    ///
    /// All members must count votes by the same node list when they decide whether the view opens an era.
    fn adopt_newest_node_list(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        let lists = hellos.values().filter_map(|hello| hello.effective_list.as_ref());
        if let Some(list) = lists.map(Listing::from).max_by_key(|list| list.id) {
            self.reconfiguration.adopt_effective(&mut self.context.lists(), list, &mut self.out);
        }
    }

    /// Adopts the winning replica, and merges in what only the other members know.
    pub(super) fn on_exchange(&mut self, exchange: &Exchange) {
        let cx = &mut self.context;
        let previous_replica = cx.replica().clone();

        let adopts = exchange.resolution.adopts(cx.local());
        if adopts && let Some(state) = &exchange.state {
            if let Err(error) = cx.cib.adopt(state) {
                // A holder wrote this CIB, so it was damaged in transit in a way that the ring did not detect.
                self.out.warn(format!("the cluster's CIB cannot be read: {error}"));
                cx.membership.exclude_self(cx.membership.coordinator());
                return;
            }
            self.commits.note_replaced(cx, state.cib.len());
        }
        self.report_merged_and_dropped_commits(exchange, &previous_replica);

        let cx = &mut self.context;
        let local = cx.local();
        // All members have the winning replica, so if any of them knew that no absent node has a newer configuration,
        // this node knows it too.
        cx.authority.note_synchronized(local, &exchange.hellos, |node| cx.cib.is_listed(node));

        // A node that has been removed from the node list stays known, without a vote, while it may run resources.
        let forgotten_nodes = facts::nodes::forgotten(cx, &exchange.hellos);
        let removed_but_active = removed::still_active(cx, &exchange.hellos, forgotten_nodes);
        cx.roster.keep_without_vote(removed_but_active);

        let agreement = cx.membership.finish_exchange(exchange, adopts);
        cx.cib.finish_exchange(exchange, &cx.membership, cx.roster.local());
        self.coordination.pause_for_silent_members(cx, exchange);

        self.merge_member_reports(exchange);
        self.enter_sync(&agreement);
    }

    /// Reports what has become of the commits in the replica that this member had before the exchange.
    fn report_merged_and_dropped_commits(&mut self, exchange: &Exchange, previous: &Replica) {
        let cx = &mut self.context;
        let out = &mut self.out;
        let branches = &exchange.resolution.branches;

        if !branches.is_empty() {
            cib::reunion::log(cx, previous, out);
        }

        let is_merged =
            branches.contains(&cx.local()) && cib::reunion::includes(cx.replica(), previous);
        if is_merged {
            self.commits.abandon_merged(cx, out);
        } else {
            cib::log_dropped_commits(cx, previous, out);
        }
        self.commits.detect_dropped_versions(cx, previous);
    }

    /// Merges what the members have sent during the exchange into the status and the secrets.
    fn merge_member_reports(&mut self, exchange: &Exchange) {
        let cx = &mut self.context;
        let out = &mut self.out;

        lifecycle::recall_restarts(&mut cx.status(), exchange);
        super::saved_status::merge(&mut cx.status(), exchange, out);
        membership::merge_node_states(&mut cx.status(), exchange);
        remotes::forget_diverged(&mut cx.status(), exchange);
        self.secrets.merge(exchange.secrets(), out);
    }

    /// Completes a view change, once all members have the same replica: writes the view into the status, starts a new
    /// coordinator, and applies the queued messages.
    fn enter_sync(&mut self, agreement: &Agreement) {
        let Some(view) = self.context.view().cloned() else { return };
        let cx = &mut self.context;
        let had_quorum = cx.has_quorum();
        // Read before `Membership::enter_sync` records the quorum of this view.
        let is_resuming_alone = is_resuming_alone(cx);

        let left = membership::write_node_states(&mut cx.status(), &view, agreement);
        cx.membership.enter_sync(&cx.roster, &view, agreement.coordinator, &mut self.out);
        self.coordination.pause_after_view(cx, had_quorum, agreement.is_cold_start);
        self.update_lease(had_quorum, view.quorate);

        let (cib, env) = self.context.cib_mut();
        cib.begin_era(env, &view, agreement.is_adopted, &mut self.out);
        // A partition is *stale* if an absent node may have newer commits. `begin_era` has just decided that.
        self.coordination.pause_if_stale(&self.context, had_quorum);
        // A partition that cannot commit abandons the resource restarts that are in progress.
        super::housekeeping::abandon_if_read_only(&mut self.context.status());

        // Even a coordinator that stays steps down here, and takes over again below, once the status is complete.
        self.step_down();
        self.step(|controller| controller.update_facts_for_view(&left));
        self.step(|controller| {
            controller.remotes.on_sync(&mut controller.context.status(), &mut controller.out);
        });
        self.attributes.on_sync();

        let view_events = self.out.recorder.end_view_change();
        // In a cold start, no member has had quorum since its daemon started. The coordinator treats both cases alike.
        let is_cold_start = agreement.is_cold_start || is_resuming_alone;
        // Every member calls the two `take_over` methods, but only the coordinator takes over.
        self.coordination.take_over_after_view(&self.context, is_cold_start, view_events);
        self.fencing.take_over(&self.context, &self.watchdogs, &mut self.out);

        for queued in self.context.membership.take_queued() {
            self.apply_queued(queued);
        }

        // Repeat what a member that has just joined, or a new coordinator, does not know yet.
        self.reconfiguration.share(&self.context, &mut self.out);
        self.repeat_requests();
        self.lifecycle.repeat_announcements(&self.context, &mut self.out);
    }

    /// Updates the durable facts for a new view, in which the nodes in `left` have just left cleanly.
    fn update_facts_for_view(&mut self, left: &[NodeId]) {
        facts::nodes::on_view(&mut self.context.status(), left, &mut self.out);
        facts::promotions::follow(&mut self.context.status(), &mut self.out);
        facts::follow(&mut self.context.status(), &mut self.out);
        self.follow_changes();
        facts::migrations::on_view(&mut self.context.status(), &mut self.out);
    }

    /// Makes another member the coordinator. All members switch at the same position in the message order, so that
    /// there is only one coordinator at a time (invariant D1).
    pub(super) fn on_hand_over(&mut self, from: NodeId, order: &HandOver) {
        let successor =
            coordinator::accept_hand_over(&mut self.context.status(), from, order, &mut self.out);
        let Some(successor) = successor else { return };

        self.context.membership.set_coordinator(successor);
        self.step_down();
        self.fencing.drop_suspended_jobs();

        self.coordination.take_over_after_hand_over(&self.context, self.out.recorder.current());
        self.fencing.take_over(&self.context, &self.watchdogs, &mut self.out);
        self.repeat_requests();
    }

    /// Ends everything that only the coordinator does.
    fn step_down(&mut self) {
        self.coordination.step_down();
        self.fencing.step_down();
        self.leases.step_down();
    }
}

/// Whether this daemon has not had quorum yet, and its node was the only member of its last era. Unless other nodes
/// join, it gains quorum only from a witness or an administrator.
fn is_resuming_alone(cx: &Context) -> bool {
    let has_had_quorum = cx.membership.last_quorate() != 0;
    !has_had_quorum && cx.replica().mark().is_last()
}
