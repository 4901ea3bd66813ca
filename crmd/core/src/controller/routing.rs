//! Which component gets each input, request, message and event, and in which order they then advance.

use crm_core::transition::Action;
use crm_messaging::group::{NodeId, Silence};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Answer, Ask, AskState, Commit, Fenced, Stored, ask};

use super::cib::calls::Host;
use super::cib::reunion;
use super::continuation;
use super::coordinator::Round;
use super::events::{Event, FencedNode};
use super::fencing::Recorded;
use super::membership::Capability;
use super::remotes::{self, Remotes};
use super::requests::{self, Answered};
use super::{
    Controller, Effect, Input, LastRun, Listing, Refusal, Reply, Request, RequestId, changes,
    facts, fencing, housekeeping, leases, operations, wire,
};

/// Requests of local clients that may be in progress.
const MAX_WAITING: usize = 4096;

impl Controller {
    /// The next events of the history follow from something that only this daemon sees.
    pub(super) fn begin_local(&mut self) {
        self.out.recorder.begin_local(&self.context.settings().incarnation, self.context.now.mono);
    }

    pub(super) fn route_input(&mut self, input: Input) {
        self.begin_local();
        let (cx, out) = (&self.context, &mut self.out);
        match input {
            Input::View(view) => self.on_view(view),
            Input::Message { from, data } => {
                if let Some(body) = wire::decode(data) {
                    self.on_message(from, body);
                }
            }
            Input::Gap => self.on_gap(),
            Input::Silence(Silence::Restarted { node, remaining }) => {
                self.coordination.hold_for_new_daemon(cx, node, remaining);
            }
            Input::Silence(silence) => {
                self.fencing.on_silence(cx, silence);
                self.suspicions.on_silence(cx, silence, out);
            }
            Input::PowerStatus { round, device, status } => {
                if let Some(node) = self.suspicions.on_status(cx, round, &device, status, out) {
                    self.fencing.on_reported_off(cx, node);
                }
            }
            Input::DevicesTested => self.suspicions.repeat_sightings(cx),
            Input::Operation(result) => {
                self.execution.on_result(cx, &result, self.leases.stop_policy(), out);
            }
            Input::Remote { node, link, event } => {
                self.remotes.on_event(cx, &node, link, event, out)
            }
            Input::Client { id, request } => self.route_request(id, request),
            Input::Stored(result) => {
                let (cib, env) = self.context.cib_mut();
                cib.on_written(env, result, out);
                self.leases.on_written(&self.context, out);
            }
            Input::Planned(planned) => self.coordination.on_planned(cx, planned, out),
            Input::FenceDone { job, device, verdict } => {
                self.fencing.on_device_result(cx, &self.watchdogs, job, device, verdict, out);
            }
            Input::Found(finding) => out.send(Body::Finding(*finding)),
            Input::Observed(own) => self.observations.publish(cx.local(), *own, out),
            Input::Share(event) => out.share(*event),
            Input::Troubles(troubles) => self.node_troubles.set_own(troubles, out),
            Input::Watchdog(watchdog) => self.watchdogs.on_report(cx, watchdog, out),
            Input::Load { percent, cores } => {
                self.coordination.publish_load(cx, percent, cores, out)
            }
            Input::Counts(list) => {
                self.reconfiguration.on_counted(&mut self.context.lists(), list, out);
            }
            Input::News(conf) => {
                self.reconfiguration.on_foreign_conf(&mut self.context.lists(), &conf, out);
            }
            Input::Stop => self.lifecycle.stop(cx, &self.execution, out),
            Input::Restart { within } => self.lifecycle.restart(cx, &self.execution, within, out),
            Input::SecretStored { secret, error } => {
                self.secrets.on_stored(cx, &secret, error.as_deref(), out)
            }
            Input::UtcOffset(offset) => {
                self.context.utc_offset_s = offset;
                out.replan("the local time has changed");
            }
            Input::Tick => {}
        }
        self.dispatch();
    }

    /// Lets each component act on what the inputs and the time have changed. Effects are performed in the
    /// order in which they are pushed, so a step that writes to disk comes before those that rely on the write.
    pub(super) fn advance(&mut self) {
        // First, so that attribute changes precede the messages that later steps send.
        self.step(|c| c.attributes.send_batch(&mut c.out));
        // A disk that has timed out changes what the next step records, and which commits can be acknowledged.
        self.step(|c| {
            let (cib, env) = c.context.cib_mut();
            cib.check_disk(env, c.lifecycle.is_exiting(), &mut c.out);
        });
        // It may end the wait for a peer, on which the next step depends.
        self.step(|c| {
            let awaits_nodes = c.coordination.is_on_hold(&c.context);
            c.serving.update(&mut c.context, &c.execution, awaits_nodes, &mut c.out);
        });
        // The runtime directory records that this daemon has acted, or that its disk is behind, before anything relies on that.
        self.step(|c| {
            if c.context.is_in_sync() && !c.lifecycle.has_ended() && c.context.may_act() {
                match c.context.is_stale() {
                    true => c.context.authority.note_active_but_stale(&mut c.out),
                    false => {
                        c.context.authority.note_active(c.context.cib.is_disk_behind(), &mut c.out)
                    }
                }
            }
            if c.context.cib.disk_error().is_some() {
                let waits_for_peer =
                    c.context.can_alternate() && !c.context.authority.would_resume();
                let (cib, env) = c.context.cib_mut();
                cib.report_disk_failure(env, waits_for_peer, &mut c.out);
            }
        });
        // Excluding a silent member can complete the synchronization, on which most later steps depend.
        self.step(|c| {
            let (membership, env) = c.context.membership_mut();
            membership.check_timeout(env, &mut c.out);
        });
        // Stops have a deadline, and run on every member, with or without a coordinator.
        self.step(|c| {
            let is_reset_assumed = c.watchdogs.is_reset_assumed(&c.context);
            c.leases.enforce(&c.context, &c.lifecycle, &c.execution, is_reset_assumed, &mut c.out);
            c.takeover.update(&c.context, is_reset_assumed, &mut c.out);
        });
        // The next daemon must find a ticket change that is acknowledged below.
        self.step(|c| c.saved_status.save(&c.context, &c.lifecycle, &mut c.out));
        // These two ask which nodes and devices are busy with fencing, which delivered messages have decided.
        self.step(|c| {
            let is_being_fenced = |node: &str| c.fencing.is_being_fenced(&c.context, node);
            c.remotes.advance(&c.context, is_being_fenced, &mut c.out);
            if c.context.is_in_sync() {
                c.requests.repeat_rest(is_being_fenced, &mut c.out);
            }
        });
        self.step(|c| {
            c.fencing.check_tasks(&c.context, &mut c.out);
            let is_fencing = |device: &str| c.fencing.uses_device(&c.context, device);
            let delayed = c.fencing.delayed_targets(&c.context);
            c.suspicions.query_devices(&c.context, &delayed, is_fencing, &mut c.out);
            let is_calm = c.fencing.ordered_targets().next().is_none() && !c.lifecycle.is_exiting();
            c.suspicions.check_devices(&c.context, is_calm, c.notices.external_timeout, &mut c.out);
        });
        self.step(|c| c.tickets.answer_clients(&c.context, &mut c.out));
        self.step(|c| c.secrets.answer_clients(&c.context, &mut c.out));
        self.step(|c| c.commits.advance(&c.context, &c.lifecycle, &mut c.out));
        self.step(|c| {
            let readers_wait = c.commits.readers_wait_until(&c.context);
            c.requests.answer_deferred_reads(&c.context, readers_wait, &mut c.out);
        });
        self.step(|c| c.attributes.apply_dampened(&c.context, &mut c.out));
        self.step(|c| c.requests.finish_node_queries(&c.context, &mut c.out));
        // The cluster is idle only if the steps above have left nothing to do.
        self.step(|c| {
            c.housekeeping.refresh(&c.context);
            let is_idle = c.housekeeping.awaits_idle() && c.is_idle();
            c.housekeeping.run(&c.context, &c.observations, is_idle, &mut c.out);
        });
        self.step(|c| c.watchdogs.publish(&c.context, &mut c.out));
        // The coordinator plans for the nodes that are left after this.
        self.step(|c| c.reconfiguration.advance(&mut c.context.lists(), &mut c.out));
        if self.context.is_in_sync() && self.coordination.is_active() {
            self.coordinate();
        }
        // Leaving comes after everything that this daemon still has to send.
        self.step(|c| c.lifecycle.leave_for_restart(&c.context, &c.execution, &mut c.out));
        self.step(|c| c.lifecycle.leave_if_excluded(&c.context, &c.execution, &mut c.out));
        self.step(|c| c.lifecycle.check_shutdown_timeout(&c.context, &mut c.out));
        // Again, because the daemon may have just left or given up, and then gets no further input.
        self.step(|c| c.saved_status.save(&c.context, &c.lifecycle, &mut c.out));
        // Last, so that the supervisor gets the final lease and list of running resources.
        self.step(Controller::instruct_supervisor);
    }

    /// The part of [`Controller::advance`] that runs on the coordinator only.
    fn coordinate(&mut self) {
        // A coordinator that hands over must start nothing new, so this is decided first.
        self.step(|c| {
            c.coordination.hand_over(
                &c.context,
                c.fencing.is_device_running(&c.context),
                &mut c.out,
            )
        });
        // These three can invalidate the current plan, so they precede its execution.
        self.step(|c| {
            if c.context.may_commit() {
                let have_watchdog = c.watchdogs.check_all_armed(&c.context);
                c.coordination.commit_cluster_facts(&c.context, have_watchdog, &mut c.out);
            }
        });
        self.step(|c| c.leases.announce_expired(&c.context, &mut c.out));
        self.step(|c| c.coordination.check_timers(&c.context, &mut c.out));
        // Fencing is on the path of a failover. It comes before the search for overdue results, which reads every history.
        self.step(|c| {
            c.coordination.fence_ahead_of_plan(&c.context, c.fencing.ordered_targets(), &mut c.out)
        });
        self.step(|c| c.coordination.check_overdue(&c.context, &mut c.out));
        self.step(|c| c.fencing.run_jobs(&c.context, &c.watchdogs, &mut c.out));
        // All transitions share the limits of one round. It returns at each fencing action, and then continues.
        let must_stop = self.leases.must_stop();
        let mut round = Round::new(self.coordination.load_limits(&self.context, must_stop));
        while let Some(action) =
            self.coordination.start_actions(&self.context, &mut round, &mut self.out)
        {
            self.step(|c| c.fence_for_plan(&action));
        }
        // A transition that ends here may call for the plan that starts next.
        self.step(|c| c.coordination.end_transitions(&c.context, &mut c.out));
        self.step(|c| {
            let to_evacuate = c.fencing.rejoined_targets(&c.context);
            c.coordination.start_planning(&c.context, must_stop, &to_evacuate, &mut c.out);
        });
        // Last, because a plan that has just started means that the cluster is not idle.
        if self.coordination.has_idle_waiters() && self.is_idle() {
            for (to, request) in self.coordination.take_idle_waiters() {
                self.send_state(to, request);
            }
        }
    }

    fn fence_for_plan(&mut self, action: &Action) {
        fencing::log_need(action, self.coordination.causes(), &mut self.out);
        self.fencing.fence_for_plan(&self.context, &self.watchdogs, action, &mut self.out);
    }

    /// Runs one step, and dispatches the events that it raises.
    pub(super) fn step(&mut self, step: impl FnOnce(&mut Controller)) {
        step(self);
        self.dispatch();
    }

    /// Dispatches the raised events depth first. No event leads back to itself, so the recursion is shallow.
    fn dispatch(&mut self) {
        for event in self.out.take_events() {
            self.route_event(event);
            self.dispatch();
        }
    }

    fn route_event(&mut self, event: Event) {
        let (cx, out) = (&self.context, &mut self.out);
        match event {
            Event::Changed(change) => self.coordination.on_change(cx, change, out),
            Event::ClusterCommit { patch, note } => self.commits.send_own(cx, &patch, *note, out),
            Event::OwnReceipt(receipt) => {
                self.leases.on_receipt(cx, cx.local(), &receipt);
                self.tickets.on_receipt(cx, cx.local(), &receipt);
                self.secrets.on_receipt(cx, cx.local(), &receipt);
            }
            Event::HelloDue => self.send_hello(),
            Event::BranchesComplete { holders, branches } => {
                let merged = reunion::merge(cx, &holders, &branches, out);
                self.context.membership.send_state(&merged, &self.secrets.to_wire(), out);
            }
            Event::DiskRecovered => self.secrets.store_all(out),
            Event::Readmitted(node) => self.on_readmitted(node),
            Event::HellosComplete(hellos) => self.on_hellos(hellos),
            Event::ExchangeComplete(exchange) => self.on_exchange(&exchange),
            Event::DurabilityAwaited => self.acknowledge_commits(),
            Event::AskCoordinator { client, what } => self.requests.ask(client, what, out),
            Event::RemovedFromCluster => self.lifecycle.stop(cx, &self.execution, out),
            Event::Ordered(order) => self.held_migrations.admit(cx, order, out),
            // Messages still arrive until the ring has let this node go. The others then assume that nothing runs here.
            Event::OrderDue(_) if self.lifecycle.has_left() => {}
            Event::OrderDue(order) if Remotes::executes(cx, &order) => {
                self.remotes.execute(cx, *order, out);
            }
            Event::OrderDue(order) => self.execution.execute(cx, *order, out),
            Event::HistoryErased { node, resource } => {
                if node == Host::Member(cx.local()) {
                    self.execution.cancel_recurring(&resource, out);
                    if changes::is_released(cx, &resource) {
                        self.execution.release(&resource, out);
                    }
                }
                self.remotes.on_erased(cx, &node, &resource, out);
                operations::on_erased(node, resource, out);
            }
            Event::CleanedUp { request, cleaned } => {
                self.requests.on_cleaned_up(request, cleaned, out)
            }
            Event::FailureRecorded { request, outcome } => {
                self.requests.on_failure_recorded(request, outcome, out)
            }
            Event::Resource(event) => self.leases.on_resource(cx, event),
            Event::ShutdownOrdered => self.lifecycle.on_shutdown_order(cx, &self.execution, out),
            Event::ReadyToLeave => self.leave(),
            Event::Aborted { reason, reboot } => {
                self.context.authority.record(LastRun::Left, out);
                out.push(Effect::GiveUp { reason, reboot });
            }
            Event::FencingNeeded(action) => self.fence_for_plan(&action),
            Event::FencingPlanned(planned) => self.fencing.keep_planned(&planned),
            Event::SelfFencingOrdered { job } => self.watchdogs.fence_self(cx, job, out),
            Event::Unfenced(mut record) => {
                record.attributes = self.coordination.unfencing_attributes(cx, &record.target);
                out.send(Body::Fenced(*record));
            }
            Event::LeaseStarted => self.coordination.release_hold(),
            Event::StopDue(operation) => self.execution.execute_unordered(cx, *operation, out),
        }
    }

    fn route_request(&mut self, id: RequestId, request: Request) {
        let others = self.pending_beside_commits();
        let (cx, out) = (&self.context, &mut self.out);
        if others + self.commits.pending() + self.requests.deferred_reads() >= MAX_WAITING {
            return out.refuse(id, Refusal::NotNow, "too many requests are waiting");
        }
        if let Err(why) = self.commits.admit_status_change(cx, &request, others) {
            return out.refuse(id, Refusal::Invalid, why);
        }
        match request {
            Request::QueryCib { section } => {
                self.requests.read_cib(cx, id, section, self.commits.readers_wait_until(cx), out);
            }
            Request::Observations => {
                out.reply(id, Reply::Observations(Box::new(self.observations.reply(cx))))
            }
            Request::Past => out.reply(id, Reply::Past(Box::new(cx.replica().past()))),
            Request::State
                if cx.is_in_sync()
                    && cx.membership.coordinator().is_some_and(|dc| dc != cx.local()) =>
            {
                self.requests.ask(id, ask::What::State(AskState { when_idle: false }), out);
            }
            Request::State => {
                let state = self.state_reply();
                self.out.reply(id, Reply::State(Box::new(state)));
            }
            Request::WaitIdle => {
                self.requests.ask(id, ask::What::State(AskState { when_idle: true }), out)
            }
            Request::Commit(request) => {
                match cx
                    .check_accepts_changes()
                    .and_then(|()| housekeeping::check_confirmation(cx, &request))
                {
                    Ok(()) => self.commits.submit(cx, id, request, others, out),
                    Err(why) => out.refuse(id, Refusal::NotNow, why),
                }
            }
            Request::UpdateAttribute(update) if update.transient => {
                self.attributes.update(cx, id, update, out)
            }
            Request::UpdateAttribute(update) => {
                self.commits.submit_attribute(cx, id, update, others, out)
            }
            Request::QueryAttributes(query) => {
                out.reply(id, Reply::Attributes(self.attributes.query(cx, &query)))
            }
            Request::UpdateTicket(update) => self.tickets.update(cx, id, update, out),
            Request::UpdateSecret(update) => self.secrets.update(cx, id, update, out),
            Request::ChangeNodes(text) => self.reconfiguration.request(cx, id, &text, out),
            Request::Cleanup(request) => self.requests.clean_up(cx, id, request, out),
            Request::Fail(request) => self.requests.fail(cx, id, request, out),
            Request::Fence(request) => self.requests.fence(id, request, out),
            Request::ReadFile(query) => {
                self.requests.query_nodes(cx, id, requests::read_file(query), out)
            }
            Request::QueryNodes(topic, nodes, author) => {
                self.requests.query_nodes(cx, id, requests::ask_nodes(*topic, nodes, author), out)
            }
            Request::GiveFile(file, author) => {
                self.requests.query_nodes(cx, id, requests::write_file(cx, file, author), out);
            }
            Request::RunCommand(command, author) => {
                self.requests.query_nodes(cx, id, requests::run_command(command, author), out);
            }
            Request::Reload(request) => {
                self.requests.query_nodes(cx, id, requests::reload(request), out)
            }
        }
    }

    /// How many requests of local clients are waiting for the cluster, apart from commits and tickets.
    fn pending_beside_commits(&self) -> usize {
        self.requests.pending() + self.attributes.pending() + self.secrets.pending()
    }

    /// Applies one ordered message. Every member does the same at the same position.
    pub(super) fn route_message(&mut self, from: NodeId, body: Body) {
        self.context.membership.advance_position();
        if self.context.membership.is_excluded(from) {
            return;
        }
        if let Some((ring, applied)) = self.context.membership.shared_position() {
            self.out.recorder.begin_shared(format_args!(
                "message {} {} {applied} {from}",
                ring.seq, ring.representative
            ));
        }
        self.leases.note_heard(from);
        self.remotes.observe(&self.context, from, &body, &mut self.out);
        let (cx, out) = (&mut self.context, &mut self.out);
        match body {
            Body::Commit(commit) => self.on_commit(from, commit),
            Body::Stored(stored) => self.on_stored(from, &stored),
            Body::Attribute(change) => {
                self.attributes.on_change(&mut cx.status(), from, &change, out)
            }
            Body::Settle(batch) => {
                self.attributes.on_batch(&mut cx.status(), from, &batch.changes, out)
            }
            Body::Ticket(change) => self.tickets.on_change(&mut cx.status(), from, &change, out),
            Body::Secret(secret) => {
                self.secrets.on_change(cx, from, &secret, out);
                self.fencing.on_secret_changed(cx, &secret.resource);
            }
            Body::Order(order) => operations::on_order(&mut cx.status(), from, order, out),
            Body::Result(result) => {
                let is_promotion = result.operation == "promote";
                operations::on_result(&mut cx.status(), from, result, out);
                if is_promotion {
                    facts::promotions::follow(&mut cx.status(), out);
                }
            }
            Body::Remote(change) => {
                self.fencing.on_remote_change(cx, &change);
                self.remotes.on_change(&mut cx.status(), from, &change, out);
                facts::nodes::on_remote_change(&mut cx.status(), &change.node, out);
            }
            Body::Forget(forget) if forget.fencing => {
                fencing::clean_up_history(&mut cx.status(), from, &forget, out)
            }
            Body::Forget(mut forget) => {
                if !cx.all_support(Capability::Release03) {
                    forget.others.clear();
                }
                let released = leases::clean_up_holds(&mut cx.status(), &forget, out);
                operations::on_cleanup(&mut cx.status(), from, &forget, released, out);
            }
            Body::Failure(failure) => operations::on_failure(&mut cx.status(), from, &failure, out),
            Body::FenceOrder(order) => match self.suspicions.refusal(cx, &order) {
                Some(reason) => self.fencing.refuse_order(cx, from, &order, reason, out),
                None => self.fencing.on_order(cx, from, order, out),
            },
            Body::FenceOutcome(outcome) => {
                self.fencing.on_outcome(cx, &self.watchdogs, from, &outcome, out)
            }
            Body::Fenced(fenced) => self.on_fenced(&fenced),
            Body::LeaseOver(expiry) => leases::on_expiry(&mut cx.status(), from, &expiry, out),
            Body::LeaseTerms(terms) => self.leases.on_terms(&mut cx.status(), from, &terms, out),
            Body::Receipt(receipt) if !receipt.order.is_empty() => {
                self.held_migrations.on_receipt(&receipt, out)
            }
            Body::Receipt(receipt) => {
                self.leases.on_receipt(cx, from, &receipt);
                self.tickets.on_receipt(cx, from, &receipt);
                self.secrets.on_receipt(cx, from, &receipt);
            }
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
                // The nodes that it removes are recorded before it can take effect.
                facts::nodes::on_node_list(&mut cx.status(), &Listing::from(&message), out);
                self.reconfiguration.on_list(&mut cx.lists(), &message, out);
            }
            Body::HandOver(order) => self.on_hand_over(from, &order),
            // These are consumed before they get here.
            Body::Hello(_)
            | Body::State(_)
            | Body::Rejoin(_)
            | Body::Part(_)
            | Body::Silent(_)
            | Body::NodeTroubles(_)
            | Body::Observation(_)
            | Body::Note(_) => {}
        }
        self.dispatch();
        self.step(|c| facts::follow(&mut c.context.status(), &mut c.out));
        self.step(Self::follow_changes);
    }

    pub(super) fn follow_changes(&mut self) {
        let unused = changes::follow(&mut self.context.status(), &mut self.out);
        self.secrets.forget(&unused, &mut self.out);
    }

    fn on_commit(&mut self, from: NodeId, mut commit: Commit) {
        let before = self.context.document().clone();
        let (cib, env) = self.context.cib_mut();
        let outcome = cib.apply_commit(env, from, &mut commit, &mut self.out);
        if let Ok(version) = outcome {
            let renames =
                changes::on_commit(&mut self.context.status(), &before, &commit, &mut self.out);
            self.secrets.follow_renames(&renames, commit.time_ms, &mut self.out);
            let unused = changes::unused(&self.context, renames.iter().map(|(old, _)| old));
            self.secrets.forget(&unused, &mut self.out);
            self.execution.follow_renames(&self.context, &mut self.out);
            self.housekeeping.on_commit(&self.context, version, commit.trial_s);
            self.fencing.on_commit(&self.context, &self.watchdogs, &mut self.out);
        }
        let others = self.pending_beside_commits();
        self.commits.on_delivered(&self.context, from, commit, outcome, others, &mut self.out);
        remotes::on_commit(&mut self.context.status(), &before);
        housekeeping::forget_abandoned(&mut self.context.status());
    }

    fn on_stored(&mut self, from: NodeId, stored: &Stored) {
        self.context.cib.on_stored(from, stored);
        if stored.trouble.is_empty() {
            self.lifecycle.on_stored(&self.context, from, &stored.away);
        }
        self.acknowledge_commits();
        if !stored.trouble.is_empty() && !self.context.cib.has_enough_disks() {
            self.commits.abandon_unconfirmed(&self.context, &mut self.out);
        }
    }

    fn acknowledge_commits(&mut self) {
        let (cib, env) = self.context.cib_mut();
        if let Some(durable) = cib.acknowledge(env) {
            self.commits.on_durable(&self.context, durable, &mut self.out);
        }
    }

    /// A new coordinator does not know the requests that were sent to the previous one.
    pub(super) fn repeat_requests(&mut self) {
        let is_being_fenced = |node: &str| self.fencing.is_being_fenced(&self.context, node);
        self.requests.repeat(is_being_fenced, &mut self.out);
        self.acknowledge_commits();
    }

    /// The outcome of a fencing job has been delivered.
    fn on_fenced(&mut self, fenced: &Fenced) {
        let failure = fencing::as_ineffective(&self.context, fenced);
        let fenced = failure.as_ref().unwrap_or(fenced);
        let recorded = match self.reconfiguration.is_disputed(&self.context, &fenced.target) {
            true => Recorded::UnknownNode,
            false => self.fencing.record(&mut self.context.status(), fenced),
        };
        match recorded {
            Recorded::Duplicate => {
                return self.fencing.on_duplicate(
                    &self.context,
                    &self.watchdogs,
                    fenced,
                    &mut self.out,
                );
            }
            Recorded::UnknownNode => {}
            Recorded::Node(target) => self.step(|c| c.route_fencing(&target, fenced)),
        }
        // Last, so that the plan continues only when the status shows all that follows from the fencing.
        self.fencing.close_jobs(&self.context, fenced, &mut self.out);
    }

    fn route_fencing(&mut self, target: &FencedNode, fenced: &Fenced) {
        let (cx, out) = (&mut self.context, &mut self.out);
        self.remotes.on_fenced(&mut cx.status(), target, fenced.time_ms / 1000, out);
        facts::nodes::on_fenced(&mut cx.status(), target, out);
        // The next two need to know whether this was the last absent node that could have newer commits.
        cx.cib.on_fenced(cx.now.mono, target, out);
        cx.authority.on_fenced(&cx.cib, cx.membership.has_quorum(), target, out);
        continuation::on_fenced(cx, target, out);
        leases::on_fenced(&mut cx.status(), target, out);
        self.attributes.on_fenced(&mut cx.status(), target, &fenced.attributes, out);
        fencing::log_record(cx, &target.name, fenced, out);
        self.requests.on_fenced(cx, fenced, out);
        fencing::declare_dead(target, out);
        // If the target is this node, its daemon exits, so the record is logged and clients are answered before.
        self.lifecycle.on_fenced(cx, target, out);
    }

    /// A client of some member has a request for the coordinator.
    fn on_ask(&mut self, from: NodeId, ask: Ask) {
        let (cx, out, asker) = (&self.context, &mut self.out, (from, ask.request));
        if matches!(&ask.what, Some(ask::What::Fence(fence)) if fence.continue_without_absent) {
            return continuation::on_request(cx, asker, self.coordination.is_active(), out);
        }
        match ask.what.filter(|_| self.coordination.is_active()) {
            Some(ask::What::Fence(fence)) => {
                self.fencing.fence_for_client(cx, &self.watchdogs, asker, &fence, out)
            }
            Some(ask::What::Nodes(wanted)) => self.reconfiguration.decide(cx, asker, &wanted, out),
            Some(ask::What::State(AskState { when_idle: true })) => {
                if let Some((to, request)) = self.coordination.add_idle_waiter(asker) {
                    self.send_state(to, request);
                }
            }
            Some(ask::What::State(_)) => self.send_state(from, ask.request),
            None => {}
        }
    }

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

    fn send_state(&mut self, to: NodeId, request: u64) {
        let answer = self.state_answer(to, request);
        self.out.send(Body::Answer(answer));
    }

    fn instruct_supervisor(&mut self) {
        self.leases.instruct_supervisor(
            &self.context,
            &self.lifecycle,
            &self.execution,
            &mut self.out,
        );
    }

    fn leave(&mut self) {
        if self.lifecycle.leave() {
            self.instruct_supervisor();
            let is_restarting = self.lifecycle.restart_timeout().is_some();
            let acts_alone = self.context.members().len() == 1 && self.context.has_quorum();
            self.context.authority.note_leaving(is_restarting, acts_alone, &mut self.out);
            self.out.push(Effect::Leave);
        }
    }
}
