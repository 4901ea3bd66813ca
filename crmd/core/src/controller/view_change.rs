//! The order in which components learn of a new view, of each phase of synchronization, and of a new coordinator.
//!
//! A view that no node has joined needs no synchronization: [`Controller::on_view`] leads straight to
//! [`Controller::enter_sync`]. That is the path of a failover. Otherwise [`Controller::on_hellos`] and
//! [`Controller::on_exchange`] come in between.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::trouble::Trouble;
use crm_messaging::group::{Departure, NodeId, RingId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{HandOver, Hello};

use super::membership::{self, Agreement, Exchange, Held, Introduction, Next};
use super::roster::removed;
use super::{Controller, Listing, changes, cib, coordinator, facts, lifecycle, remotes};
use crate::replication::Word;

impl Controller {
    pub(super) fn on_view(&mut self, view: View) {
        let local = self.context.local();
        self.begin_view_events(view.ring);
        let cx = &mut self.context;
        membership::log_view(cx, &view, self.notices.external_timeout, &mut self.out);
        if self.notices.is_unplugged && !self.suspicions.has_proof() {
            self.fencing.yield_to_lost_nodes(cx, &view, &mut self.out);
        }
        self.node_troubles.begin_view(&view, &mut self.out);
        self.observations.begin_view(local, &view, &mut self.out);
        let early = self.suspicions.begin_view(cx, &view);
        cx.membership.note_early_exclusions(&view, early);
        for (node, _) in &view.departed {
            cx.cib.forget_disk_of(*node);
            self.coordination.forget_load_of(*node);
            self.attributes.forget_node(&cx.name_of(*node));
        }
        let next = cx.membership.next_step(&view, cx.local());
        for held in cx.membership.close_view(&view) {
            self.apply_held(held);
        }

        self.begin_view_events(view.ring);
        let (cx, out) = (&mut self.context, &mut self.out);
        cx.membership.drop_departed(&view);
        self.held_migrations.abandon(cx, out);
        self.leases.begin_view(&view, cx.now.mono);
        self.commits.begin_view();
        cx.cib.end_era(&view.members, &view.joined);
        for (node, how) in &view.departed {
            // A node that has restarted is back already.
            if *how == Departure::Left && !view.members.contains(node) {
                cx.cib.rule_out(cx.now.mono, *node, Word::Ended, out);
            }
        }
        self.fencing.begin_view(cx, &view);
        self.watchdogs.note_timeouts(cx);
        if !view.quorate {
            // The lease does not wait for synchronization, because a member may hang.
            self.step(|c| {
                c.leases.on_quorum(
                    &c.context,
                    &c.execution,
                    c.context.has_quorum(),
                    false,
                    &mut c.out,
                )
            });
        }

        let (membership, env) = self.context.membership_mut();
        membership.install(view);
        match next {
            Next::StayInSync => {
                let agreement = membership.agree_without_exchange(env);
                self.enter_sync(&agreement);
            }
            Next::StayExcluded if membership.is_silent(env.roster.local()) => self.send_hello(),
            Next::StayExcluded => {}
            Next::Synchronize => {
                membership.collect_hellos(env);
                self.step_down();
                self.send_hello();
            }
        }
    }

    /// The next events of the history follow from a view or its synchronization.
    fn begin_view_events(&mut self, ring: RingId) {
        self.out.recorder.begin_shared(format_args!("view {} {}", ring.seq, ring.representative));
    }

    /// Applies a message at once, or holds it until this member is in sync.
    pub(super) fn on_message(&mut self, from: NodeId, body: Body) {
        if let Body::Note(note) = body {
            if from != self.context.local() {
                self.out.record_note(note);
            }
            return;
        }
        if let Body::Observation(message) = &body {
            if from != self.context.local() {
                self.observations.accept(from, message);
            }
            return;
        }
        if let Body::NodeTroubles(message) = &body {
            return self.node_troubles.on_message(&self.context, from, message);
        }
        if !self.context.is_in_sync() {
            self.begin_view_events(self.context.ring());
        }
        let (membership, env) = self.context.membership_mut();
        if let Some(body) = membership.receive(env, from, body, &mut self.out) {
            let bytes = body.encoded_len();
            self.route_message(from, body);
            self.commits.note_delivered(&self.context, from, bytes);
        }
    }

    pub(super) fn on_gap(&mut self) {
        match self.context.is_in_sync() {
            true => self.apply_held(Held::Gap),
            false => self.context.membership.hold_gap(),
        }
    }

    fn apply_held(&mut self, held: Held) {
        match held {
            Held::Message(from, body) => self.route_message(from, *body),
            Held::Gap => {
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
        };
        self.out.send(Body::Hello(membership::hello(cx, introduction)));
    }

    pub(super) fn on_readmitted(&mut self, node: NodeId) {
        let cx = &mut self.context;
        cx.cib.end_era(cx.membership.members(), &BTreeSet::from([node]));
        self.step_down();
    }

    /// Every member computes the same resolution from these, and starts the state transfer if one is needed.
    pub(super) fn on_hellos(&mut self, hellos: BTreeMap<NodeId, Hello>) {
        let resolution = self.context.membership.compare(&hellos);
        // All members must count by the same node list when they decide whether the view opens an era.
        let lists = hellos.values().filter_map(|hello| hello.effective_list.as_ref());
        if let Some(list) = lists.map(Listing::from).max_by_key(|list| list.id) {
            self.reconfiguration.adopt_effective(&mut self.context.lists(), list, &mut self.out);
        }
        let cx = &mut self.context;
        cx.cib.compare(&hellos);
        facts::on_releases_known(&mut cx.status());
        changes::on_releases_known(&mut cx.status());
        self.coordination.forget_loads();
        self.reconfiguration.on_hellos(&hellos);
        self.fencing.on_hellos(cx, &hellos, &mut self.out);
        for node in resolution.excluded.iter().map(|node| cx.name_of(*node)) {
            self.out.log_failure(
                "membership",
                &node,
                "",
                Trouble::Forked { node: node.clone() }.to_string(),
            );
        }
        if resolution.excluded.contains(&cx.local()) {
            cx.authority.note_fork(&mut self.out);
            return cx.membership.exclude_self(resolution.coordinator);
        }
        let (membership, env) = cx.membership_mut();
        membership.begin_exchange(env, hellos, resolution, &self.secrets.to_wire(), &mut self.out);
    }

    /// Adopts the winning replica, and merges in what only the other members know.
    pub(super) fn on_exchange(&mut self, exchange: &Exchange) {
        let (cx, out) = (&mut self.context, &mut self.out);
        let before = cx.replica().clone();
        let adopts = exchange.resolution.adopts(cx.local());
        if let Some(state) = exchange.state.as_ref().filter(|_| adopts) {
            if let Err(error) = cx.cib.adopt(state) {
                // A holder wrote it, so it was damaged in transit in a way that the ring did not detect.
                out.warn(format!("the cluster's CIB cannot be read: {error}"));
                return cx.membership.exclude_self(cx.membership.coordinator());
            }
            self.commits.note_replaced(cx, state.cib.len());
        }
        if !exchange.resolution.branches.is_empty() {
            cib::reunion::log(cx, &before, out);
        }
        if exchange.resolution.branches.contains(&cx.local())
            && cib::reunion::includes(cx.replica(), &before)
        {
            self.commits.note_merged(cx, out);
        } else {
            cib::log_dropped_commits(cx, &before, out);
        }
        self.commits.note_dropped(cx, &before);
        let local = cx.local();
        cx.authority.note_synchronized(local, &exchange.hellos, |node| cx.cib.is_listed(node));
        let forgotten = facts::nodes::forgotten(cx, &exchange.hellos);
        let kept = removed::still_active(cx, &exchange.hellos, forgotten);
        cx.roster.keep_without_vote(kept);
        let agreement = cx.membership.finish_exchange(exchange, adopts);
        cx.cib.finish_exchange(exchange, &cx.membership, cx.roster.local());
        self.coordination.hold_for_silent_members(cx, exchange);
        lifecycle::recall_restarts(&mut cx.status(), exchange);
        super::saved_status::merge(&mut cx.status(), exchange, out);
        membership::merge_node_states(&mut cx.status(), exchange);
        remotes::forget_diverged(&mut cx.status(), exchange);
        self.secrets.merge(exchange.secrets(), out);
        self.enter_sync(&agreement);
    }

    /// All members have the same replica from here on. The status follows the view, and the coordinator starts afresh.
    fn enter_sync(&mut self, agreement: &Agreement) {
        let Some(view) = self.context.view().cloned() else { return };
        let (cx, out) = (&mut self.context, &mut self.out);
        let had_quorum = cx.has_quorum();
        // The last node gains its first quorum only from a witness or an operator.
        let is_resumed = cx.membership.last_quorate() == 0 && cx.replica().mark().is_last();
        let left = membership::write_node_states(&mut cx.status(), &view, agreement);
        cx.membership.enter_sync(&cx.roster, &view, agreement.coordinator, out);
        self.coordination.hold_after_view(cx, had_quorum, agreement.is_cold_start);
        self.step(|c| {
            c.leases.on_quorum(&c.context, &c.execution, had_quorum, view.quorate, &mut c.out)
        });
        let (cib, env) = self.context.cib_mut();
        cib.begin_era(env, &view, agreement.is_adopted, &mut self.out);
        self.coordination.hold_if_stale(&self.context, had_quorum);
        super::housekeeping::abandon_if_read_only(&mut self.context.status());

        self.step_down();
        self.step(|c| {
            facts::nodes::on_view(&mut c.context.status(), &left, &mut c.out);
            facts::promotions::follow(&mut c.context.status(), &mut c.out);
            facts::follow(&mut c.context.status(), &mut c.out);
            c.follow_changes();
            facts::migrations::on_view(&mut c.context.status(), &mut c.out);
        });
        self.step(|c| c.remotes.on_sync(&mut c.context.status(), &mut c.out));
        self.attributes.on_sync();
        let changes = self.out.recorder.end_view_change();
        self.coordination.take_over_after_view(
            &self.context,
            agreement.is_cold_start || is_resumed,
            changes,
        );
        self.fencing.take_over(&self.context, &self.watchdogs, &mut self.out);

        for held in self.context.membership.take_held() {
            self.apply_held(held);
        }
        self.reconfiguration.share(&self.context, &mut self.out);
        self.repeat_requests();
        self.lifecycle.repeat_announcements(&self.context, &mut self.out);
    }

    /// Another member coordinates from this position in the message order on (D1).
    pub(super) fn on_hand_over(&mut self, from: NodeId, order: &HandOver) {
        let Some(successor) =
            coordinator::accept_hand_over(&mut self.context.status(), from, order, &mut self.out)
        else {
            return;
        };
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
