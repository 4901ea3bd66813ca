//! Routes the ordered messages of the ring to the components.
//!
//! Every member applies the same messages in the same order, so the code here may write the status section of the CIB.
//! Where a message concerns several components, the function for that message fixes the order in which they get it.
//!
//! - A *position* is a ring and the number of messages applied in it. It also counts the messages of an *excluded*
//!   member, which is in the view but not synchronized with the others, although those messages are ignored.
//! - An *order* is an action that the coordinator sends to a node.
//! - A [*receipt*](crate::controller::receipts) is a member's confirmation that it has received a message.
//! - The [`facts`] are the parts of the status that no probe can rebuild. [`changes`] tracks the resources that commits
//!   have removed or renamed. Their `follow` functions bring these records up to date with the rest of the status.
//! - Without fencing, a lost node's resources are recovered when its [*lease*](leases) expires, except for its *holds*:
//!   those that it may still run then.

use crm_core::cib::{Element, Version};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{
    Answer, Ask, AskState, Commit, Fenced, Forget, Result as OpResult, Stored, ask,
};

use crate::controller::events::FencedNode;
use crate::controller::fencing::Recorded;
use crate::controller::requests::{self, Answered};
use crate::controller::{
    Controller, Listing, Reply, changes, continuation, facts, fencing, housekeeping, leases,
    operations, remotes,
};

impl Controller {
    /// Applies one ordered message. Every member does the same at the same position.
    pub(in crate::controller) fn route_message(&mut self, from: NodeId, body: Body) {
        self.context.membership.advance_position();
        if self.context.membership.is_excluded(from) {
            return;
        }

        // All members attribute the resulting entries of the event history to this message.
        if let Some((ring, applied)) = self.context.membership.shared_position() {
            self.out.recorder.begin_shared(format_args!(
                "message {} {} {applied} {from}",
                ring.seq, ring.representative
            ));
        }

        // Any message proves that its sender has installed this view, which the timers of the leases wait for.
        self.leases.note_heard(from);
        self.remotes.observe(&self.context, from, &body, &mut self.out);
        self.step(|this| this.apply_message(from, body));

        // Any message may have changed the status, from which the facts and the tracked changes are derived.
        self.step(|this| facts::follow(&mut this.context.status(), &mut this.out));
        self.step(Self::follow_changes);
    }

    fn apply_message(&mut self, from: NodeId, body: Body) {
        let cx = &mut self.context;
        let out = &mut self.out;

        match body {
            Body::Commit(commit) => self.on_commit(from, commit),
            Body::Stored(stored) => self.on_stored(from, &stored),
            Body::Attribute(change) => {
                self.attributes.on_change(&mut cx.status(), from, &change, out);
                self.unserved.on_attribute(cx, &change);
            }
            Body::Settle(batch) => {
                self.attributes.on_batch(&mut cx.status(), from, &batch.changes, out)
            }
            Body::Ticket(change) => self.tickets.on_change(&mut cx.status(), from, &change, out),
            Body::Secret(secret) => {
                self.secrets.on_change(cx, from, &secret, out);
                self.fencing.on_secret_changed(cx, &secret.resource);
                self.suspicions.on_secret_changed(cx, &secret.resource);
            }
            Body::Order(order) => operations::on_order(&mut cx.status(), from, order, out),
            Body::Result(result) => self.on_operation_result(from, result),
            Body::Remote(change) => {
                self.fencing.on_remote_change(&change);
                self.remotes.on_change(&mut cx.status(), from, &change, out);
                facts::nodes::on_remote_change(&mut cx.status(), &change.node, out);
            }
            // `Forget` is a cleanup: of the fencing history, or of resources.
            Body::Forget(forget) if forget.fencing => {
                fencing::clean_up_history(&mut cx.status(), from, &forget, out)
            }
            Body::Forget(forget) => self.on_resource_cleanup(from, forget),
            Body::Failure(failure) => operations::on_failure(&mut cx.status(), from, &failure, out),
            // The executing member refuses a device that may control the wrong machine.
            Body::FenceOrder(order) => {
                let refusal = self.fencing.refusal(cx, &order);
                match refusal.or_else(|| self.suspicions.refusal(cx, &order)) {
                    Some(reason) => self.fencing.refuse_order(cx, from, &order, reason, out),
                    None => self.fencing.on_order(cx, from, order, out),
                }
            }
            Body::FenceOutcome(outcome) => {
                if from == cx.local()
                    && let Some(target) = self.fencing.failed_target(cx, &outcome)
                {
                    self.suspicions.on_failed_fencing(cx, target, &outcome);
                }
                self.fencing.on_outcome(cx, &self.watchdogs, from, &outcome, out)
            }
            Body::Fenced(fenced) => self.on_fenced(&fenced),
            Body::LeaseOver(expiry) => leases::on_expiry(&mut cx.status(), from, &expiry, out),
            Body::LeaseTerms(terms) => self.leases.on_terms(&mut cx.status(), from, &terms, out),
            // A receipt that names an order comes from the target of a migration, which can then begin.
            Body::Receipt(receipt) if !receipt.order.is_empty() => {
                self.waiting_migrations.on_receipt(&receipt, out)
            }
            Body::Receipt(receipt) => self.on_receipt(from, &receipt),
            // The sender announces a restart of its daemon.
            Body::Away(away) => {
                self.lifecycle.on_announcement(&mut cx.status(), from, away.seconds, out)
            }
            Body::Ask(ask) => self.on_ask(from, ask),
            Body::Answer(answer) => self.on_answer(&answer),
            Body::Inquiry(query) => requests::on_node_query(cx, from, query, out),
            Body::Finding(reply) => self.requests.on_node_reply(cx, from, reply, out),
            Body::Step(step) => self.coordination.on_step(cx, from, step, out),
            Body::Load(load) => self.coordination.on_load(from, &load),
            Body::Nodes(message) => {
                // The nodes that the list removes are recorded before the list can take effect.
                facts::nodes::on_node_list(&mut cx.status(), &Listing::from(&message), out);
                self.reconfiguration.on_list(&mut cx.lists(), &message, out);
            }
            Body::HandOver(order) => self.on_hand_over(from, &order),
            // `on_message` and the membership consume these, so they never get here.
            Body::Hello(_)
            | Body::State(_)
            | Body::Rejoin(_)
            | Body::Part(_)
            | Body::Silent(_)
            | Body::NodeTroubles(_)
            | Body::Observation(_)
            | Body::Note(_) => {}
        }
    }

    /// Completes the removals whose resources have stopped, and deletes the secrets of IDs that are no longer used.
    pub(in crate::controller) fn follow_changes(&mut self) {
        let unused_ids = changes::follow(&mut self.context.status(), &mut self.out);
        self.secrets.forget(&unused_ids, &mut self.out);
    }

    fn on_operation_result(&mut self, from: NodeId, result: OpResult) {
        self.addresses.on_reported(&self.context, &self.execution, from, &result);
        self.unserved.on_result(&self.context, &self.observations, from, &result, &mut self.out);

        let is_promotion = result.operation == "promote";
        operations::on_result(&mut self.context.status(), from, result, &mut self.out);

        if is_promotion {
            facts::promotions::follow(&mut self.context.status(), &mut self.out);
        }
    }

    fn on_resource_cleanup(&mut self, from: NodeId, forget: Forget) {
        let cx = &mut self.context;
        let out = &mut self.out;

        // An operator's cleanup of a failed stop also releases the hold for that resource.
        let released_holds = leases::clean_up_holds(&mut cx.status(), &forget, out);
        operations::on_cleanup(&mut cx.status(), from, &forget, released_holds, out);
        self.unserved.on_cleanup(cx, &forget, out);
    }

    /// Applies or rejects a delivered commit.
    fn on_commit(&mut self, from: NodeId, commit: Commit) {
        let before = self.context.document().clone();

        let (cib, env) = self.context.cib_mut();
        let outcome = cib.apply_commit(env, from, &commit, &mut self.out);
        if let Ok(version) = outcome {
            self.on_commit_applied(&before, &commit, version);
        }

        let other_requests = self.pending_beside_commits();
        self.commits.on_delivered(
            &self.context,
            from,
            commit,
            outcome,
            other_requests,
            &mut self.out,
        );

        // A remote node that was added with a disabled connection needs no startup fencing.
        remotes::on_commit(&mut self.context.status(), &before);
        // Requests to restart resources are ignored while the status marks them as abandoned. If this commit has
        // removed them, the mark is cleared, so that new requests take effect.
        housekeeping::forget_abandoned(&mut self.context.status());
    }

    /// Lets the components follow a commit that has turned the document `before` into `version`.
    fn on_commit_applied(&mut self, before: &Element, commit: &Commit, version: Version) {
        let cx = &mut self.context;
        let out = &mut self.out;

        let renames = changes::on_commit(&mut cx.status(), before, commit, out);
        self.secrets.follow_renames(&renames, commit.time_ms, out);
        let unused_ids = changes::unused(cx, renames.iter().map(|(old_id, _)| old_id));
        self.secrets.forget(&unused_ids, out);
        self.execution.follow_renames(cx, out);

        self.housekeeping.on_commit(cx, version, commit.trial_s);
        self.fencing.on_commit(cx, &self.watchdogs, out);
    }

    /// A member reports what is on its disk, or that its disk has failed.
    fn on_stored(&mut self, from: NodeId, stored: &Stored) {
        let has_disk_failed = !stored.trouble.is_empty();

        self.context.cib.on_stored(from, stored);
        if !has_disk_failed {
            // `away` lists the announced daemon restarts that are on the sender's disk. A restarting daemon waits for
            // that before it leaves.
            self.lifecycle.on_stored(&self.context, from, &stored.away);
        }

        self.acknowledge_commits();
        // With too few working disks, the waiting commits cannot become durable.
        if has_disk_failed && !self.context.cib.can_acknowledge() {
            self.commits.abandon_unconfirmed(&self.context, &mut self.out);
        }
    }

    /// The outcome of a fencing job has been delivered.
    fn on_fenced(&mut self, fenced: &Fenced) {
        // A success is recorded as a failure if the target has disarmed its watchdog and left resources running.
        let failure = fencing::as_ineffective(&self.context, fenced);
        let fenced = failure.as_ref().unwrap_or(fenced);

        let recorded = if self.reconfiguration.is_disputed(&self.context, &fenced.target) {
            // The node list is changing, and only some members may know the target. All must write the same status,
            // so all treat it as unknown.
            Recorded::UnknownNode
        } else {
            self.fencing.record(&mut self.context.status(), fenced)
        };
        match recorded {
            // The status has this outcome already, so its consequences must not be drawn twice.
            Recorded::Duplicate => {
                return self.fencing.on_duplicate(
                    &self.context,
                    &self.watchdogs,
                    fenced,
                    &mut self.out,
                );
            }
            Recorded::UnknownNode => {}
            Recorded::Node(target) => self.step(|this| this.route_fencing(&target, fenced)),
        }

        // Last, so that the plan continues only when the status shows all that follows from the fencing.
        self.fencing.close_jobs(&self.context, fenced, &mut self.out);
    }

    /// Passes a recorded fencing to every component that draws conclusions from it.
    fn route_fencing(&mut self, target: &FencedNode, fenced: &Fenced) {
        let cx = &mut self.context;
        let out = &mut self.out;

        self.remotes.on_fenced(&mut cx.status(), target, fenced.time_ms / 1000, out);
        facts::nodes::on_fenced(&mut cx.status(), target, out);

        // The CIB component comes first: the two calls after it ask it whether any absent node can still have newer
        // commits.
        cx.cib.on_fenced(cx.now.mono, target, out);
        cx.authority.on_fenced(&cx.cib, cx.membership.has_quorum(), target, out);
        continuation::on_fenced(cx, target, out);

        self.addresses.on_fenced(&self.execution, target);
        leases::on_fenced(&mut cx.status(), target, out);
        self.attributes.on_fenced(&mut cx.status(), target, &fenced.attributes, out);

        fencing::log_record(cx, &target.name, fenced, out);
        self.requests.on_fenced(cx, fenced, out);
        // The ring need not wait for the failure timeout of the target.
        fencing::declare_dead(target, out);

        // If the target is this node, its daemon exits, so this comes after the log entry and the replies.
        self.fencing.on_fenced(cx, target, out);
        self.lifecycle.on_fenced(cx, target, out);
    }

    /// A client of some member has a request for the coordinator.
    fn on_ask(&mut self, from: NodeId, ask: Ask) {
        let cx = &self.context;
        let out = &mut self.out;
        let asker = (from, ask.request);

        // An operator lets a minority continue without the absent nodes. Every member has to tell its ring, so this
        // is not for the coordinator alone.
        if matches!(&ask.what, Some(ask::What::Fence(fence)) if fence.continue_without_absent) {
            return continuation::on_request(cx, asker, self.coordination.is_active(), out);
        }
        if !self.coordination.is_active() {
            return;
        }

        match ask.what {
            Some(ask::What::Fence(fence)) => {
                self.fencing.fence_for_client(cx, &self.watchdogs, asker, &fence, out)
            }
            Some(ask::What::Nodes(wanted)) => self.reconfiguration.decide(cx, asker, &wanted, out),
            Some(ask::What::State(AskState { when_idle: true })) => {
                // If too many clients wait, the oldest is answered at once.
                if let Some((to, request)) = self.coordination.add_idle_waiter(asker) {
                    self.send_state(to, request);
                }
            }
            Some(ask::What::State(_)) => self.send_state(from, ask.request),
            None => {}
        }
    }

    /// The coordinator has answered a request, which may be that of a local client.
    fn on_answer(&mut self, answer: &Answer) {
        match self.requests.on_answer(&self.context, answer, &mut self.out) {
            Some(Answered::State(client)) => {
                let state = self.state_with_coordinator(answer);
                self.out.reply(client, Reply::State(Box::new(state)));
            }
            Some(Answered::NodeList(client)) => {
                self.reconfiguration.reply_when_in_effect(&self.context, client, &mut self.out);
            }
            None => {}
        }
    }
}
