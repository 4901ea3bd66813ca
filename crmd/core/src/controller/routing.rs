//! Routes each input, client request and event to the component that handles it.
//!
//! Components do not call each other. They raise events in the outbox, and the router *dispatches* these when the
//! component has returned. `messages.rs` routes the ordered messages of the ring, and `advance.rs` has the order in
//! which the components run after each batch of inputs.
//!
//! The three tables here are [`Controller::route_input`], [`Controller::route_event`] and
//! [`Controller::route_request`]. [`Input`], [`Event`] and [`Request`] document their variants. An `Event` is internal
//! to the controller, and is not an entry of the event history.
//!
//! - An *order* is an action that the coordinator sends to a node.
//! - A [*receipt*](super::receipts) is a member's confirmation that it has received a change of the status.
//! - The *supervisor* is the process that starts this daemon. Without fencing, it stops the resources if the daemon
//!   dies, as [`leases`](super::leases) has instructed it.

mod advance;
mod messages;

use crm_api::proto::CommitRequest;
use crm_core::transition::Action;
use crm_messaging::group::{NodeId, Silence};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AskState, Order, Receipt, ask};

use super::cib::calls::Host;
use super::cib::reunion;
use super::events::Event;
use super::remotes::Remotes;
use super::{
    Controller, Effect, Input, LastRun, Refusal, Reply, Request, RequestId, changes, fencing,
    housekeeping, operations, requests, unserved, wire,
};

/// How many requests of local clients may be in progress at a time.
const MAX_WAITING: usize = 4096;

impl Controller {
    /// Attributes the next entries of the event history to a cause that only this daemon sees.
    pub(super) fn begin_local(&mut self) {
        self.out.recorder.begin_local(&self.context.settings().incarnation, self.context.now.mono);
    }

    /// Passes an input to its component, and dispatches the resulting events.
    pub(super) fn route_input(&mut self, input: Input) {
        self.begin_local();

        let cx = &self.context;
        let out = &mut self.out;
        match input {
            Input::View(view) => self.on_view(view),
            Input::Message { from, data } => {
                if let Some(body) = wire::decode(data) {
                    self.on_message(from, body);
                }
            }
            Input::Gap => self.on_gap(),
            // The ring has heard a new daemon on `node`, so the next view drops the old one. Planning pauses until
            // then, so that the node is not fenced early.
            Input::Silence(Silence::Restarted { node, remaining }) => {
                self.coordination.pause_for_new_daemon(cx, node, remaining);
                self.fencing.on_heard(node);
            }
            // The ring has not heard from a member for a while, or has heard from it again.
            Input::Silence(silence) => {
                self.fencing.on_silence(cx, silence);
                self.suspicions.on_silence(cx, silence, out);
            }
            Input::PowerStatus { round, device, status } => {
                if let Some(proof) = self.suspicions.on_status(cx, round, &device, status, out) {
                    self.fencing.on_reported_off(cx, proof.node, proof.final_devices);
                }
            }
            // Check again soon which fence devices report the power state of the members correctly.
            Input::DevicesTested => self.suspicions.repeat_sightings(cx),
            Input::Operation(result) => {
                self.addresses.on_result(&result, out);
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
            Input::Observed(observation) => {
                self.observations.publish(cx.local(), *observation, out)
            }
            Input::Share(event) => out.share(*event),
            Input::Troubles(troubles) => self.node_troubles.set_own(troubles, out),
            Input::Answers(answers) => unserved::publish_answers(cx, &answers, out),
            Input::Watchdog(watchdog) => self.watchdogs.on_report(cx, watchdog, out),
            Input::Load { percent, cores } => {
                self.coordination.publish_load(cx, percent, cores, out)
            }
            Input::ListInForce(list) => {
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
            // Timeouts are handled by the steps in `advance.rs`.
            Input::Tick => {}
        }

        self.dispatch();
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
        let cx = &self.context;
        let out = &mut self.out;
        match event {
            Event::Changed(change) => self.coordination.on_change(cx, change, out),
            Event::ClusterCommit { patch, note } => self.commits.send_own(cx, &patch, *note, out),
            Event::OwnReceipt(receipt) => self.on_receipt(self.local_id(), &receipt),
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
            // This raises `OrderDue` at once, except for a migration, which first waits for a receipt from its target.
            Event::Ordered(order) => self.waiting_migrations.admit(cx, order, out),
            Event::OrderDue(order) => self.execute_order(*order),
            Event::HistoryErased { node, resource } => self.on_history_erased(node, resource),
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
            // This node has to stop its resources, so a pause in which planning waits for absent nodes must end.
            Event::LeaseStarted => self.coordination.end_pause(),
            Event::StopDue(operation) => self.execution.execute_unordered(cx, *operation, out),
        }
    }

    /// Runs an order on this node, or on a remote node whose connection runs here.
    fn execute_order(&mut self, order: Order) {
        // Orders can still arrive after this daemon has begun to leave the ring. It must not run them, because the
        // other members take a clean departure to mean that nothing runs here.
        if self.lifecycle.has_left() {
            return;
        }

        if Remotes::executes(&order) {
            self.remotes.execute(&self.context, order, &mut self.out);
        } else {
            self.execution.execute(&self.context, order, &mut self.out);
        }
    }

    /// The operation history of a resource on a node has been erased, for example by a cleanup.
    fn on_history_erased(&mut self, node: Host, resource: String) {
        let cx = &self.context;
        let out = &mut self.out;

        if node == Host::Member(cx.local()) {
            self.execution.cancel_recurring(&resource, out);
            // If the resource was deleted and could not be stopped yet, a cleanup abandons it: it is left running.
            if changes::is_released(cx, &resource) {
                self.execution.release(&resource, out);
            }
        }

        self.remotes.on_erased(cx, &node, &resource, out);
        operations::on_erased(node, resource, out);
    }

    /// Passes a receipt to each component that may be waiting for it.
    fn on_receipt(&mut self, from: NodeId, receipt: &Receipt) {
        self.leases.on_receipt(&self.context, from, receipt);
        self.tickets.on_receipt(&self.context, from, receipt);
        self.secrets.on_receipt(&self.context, from, receipt);
    }

    /// Logs why the plan needs this fencing action, and starts it.
    fn fence_for_plan(&mut self, action: &Action) {
        fencing::log_need(action, self.coordination.causes(), &mut self.out);
        self.fencing.fence_for_plan(&self.context, &self.watchdogs, action, &mut self.out);
    }

    /// Passes the request of a local client to its component, unless it exceeds a limit.
    fn route_request(&mut self, client: RequestId, request: Request) {
        let other_requests = self.pending_beside_commits();
        let cx = &self.context;
        let out = &mut self.out;

        let waiting = other_requests + self.commits.pending() + self.requests.deferred_reads();
        if waiting >= MAX_WAITING {
            return out.refuse(client, Refusal::NotNow, "too many requests are waiting");
        }
        // A request that adds to the status section is subject to the size limit of the CIB.
        if let Err(why) = self.commits.admit_status_change(cx, &request, other_requests) {
            return out.refuse(client, Refusal::Invalid, why);
        }

        match request {
            Request::QueryCib { section } => {
                let readers_wait_until = self.commits.readers_wait_until(cx);
                self.requests.read_cib(cx, client, section, readers_wait_until, out);
            }
            Request::Observations => {
                out.reply(client, Reply::Observations(Box::new(self.observations.reply(cx))))
            }
            Request::Past => out.reply(client, Reply::Past(Box::new(cx.replica().past()))),
            Request::State => self.request_state(client),
            Request::WaitIdle => {
                self.requests.ask(client, ask::What::State(AskState { when_idle: true }), out)
            }
            Request::Commit(request) => self.request_commit(client, request, other_requests),
            Request::UpdateAttribute(update) if update.transient => {
                self.attributes.update(cx, client, update, out)
            }
            Request::UpdateAttribute(update) => {
                self.commits.submit_attribute(cx, client, update, other_requests, out)
            }
            Request::QueryAttributes(query) => {
                out.reply(client, Reply::Attributes(self.attributes.query(cx, &query)))
            }
            Request::UpdateTicket(update) => self.tickets.update(cx, client, update, out),
            Request::UpdateSecret(update) => self.secrets.update(cx, client, update, out),
            Request::ChangeNodes(text) => self.reconfiguration.request(cx, client, &text, out),
            Request::Cleanup(request) => self.requests.clean_up(cx, client, request, out),
            Request::Fail(request) => self.requests.fail(cx, client, request, out),
            Request::Fence(request) => self.requests.fence(client, request, out),
            Request::ReadFile(query) => {
                self.requests.query_nodes(cx, client, requests::read_file(query), out)
            }
            Request::QueryNodes(topic, nodes, author) => {
                let query = requests::ask_nodes(*topic, nodes, author);
                self.requests.query_nodes(cx, client, query, out);
            }
            Request::GiveFile(file, author) => {
                self.requests.query_nodes(cx, client, requests::write_file(cx, file, author), out);
            }
            Request::RunCommand(command, author) => {
                self.requests.query_nodes(cx, client, requests::run_command(command, author), out);
            }
            Request::Reload(request) => {
                self.requests.query_nodes(cx, client, requests::reload(request), out)
            }
        }
    }

    /// Asks the coordinator for the state of the cluster if another member coordinates, and otherwise answers at once.
    fn request_state(&mut self, client: RequestId) {
        let cx = &self.context;
        let is_coordinated_elsewhere = cx.is_in_sync()
            && cx.membership.coordinator().is_some_and(|coordinator| coordinator != cx.local());

        if is_coordinated_elsewhere {
            let question = ask::What::State(AskState { when_idle: false });
            self.requests.ask(client, question, &mut self.out);
        } else {
            let state = self.state_reply();
            self.out.reply(client, Reply::State(Box::new(state)));
        }
    }

    fn request_commit(
        &mut self,
        client: RequestId,
        request: Box<CommitRequest>,
        other_requests: usize,
    ) {
        let cx = &self.context;
        let out = &mut self.out;

        if let Err(why) = cx.check_accepts_changes() {
            return out.refuse(client, Refusal::NotNow, why);
        }
        if let Err(why) = housekeeping::check_confirmation(cx, &request) {
            return out.refuse(client, Refusal::NotNow, why);
        }

        self.commits.submit(cx, client, request, other_requests, out);
    }

    /// How many requests of local clients are waiting for the cluster, apart from commits. Ticket changes are not
    /// counted: their component has a limit of its own.
    fn pending_beside_commits(&self) -> usize {
        self.requests.pending() + self.attributes.pending() + self.secrets.pending()
    }

    /// Answers the clients whose commits have become *durable*: enough disks have them.
    fn acknowledge_commits(&mut self) {
        let (cib, env) = self.context.cib_mut();
        if let Some(durable) = cib.acknowledge(env) {
            self.commits.on_durable(&self.context, durable, &mut self.out);
        }
    }

    /// Sends the clients' requests again, because a new coordinator does not know those that were sent to the previous
    /// one. Also answers the commits that have become durable meanwhile.
    pub(super) fn repeat_requests(&mut self) {
        let is_being_fenced = |node: &str| self.fencing.is_being_fenced(&self.context, node);
        self.requests.repeat(is_being_fenced, &mut self.out);
        self.acknowledge_commits();
    }

    /// Answers the request of another member, or of this one, with the state of the cluster.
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

    /// Leaves the ring. The supervisor and the next daemon learn this daemon's final state first.
    fn leave(&mut self) {
        let is_first_call = self.lifecycle.leave();
        if !is_first_call {
            return;
        }

        self.instruct_supervisor();

        // The next daemon reads from this record whether it may resume without meeting a peer.
        let is_restarting = self.lifecycle.restart_timeout().is_some();
        let acts_alone = self.context.members().len() == 1 && self.context.has_quorum();
        self.context.authority.note_leaving(is_restarting, acts_alone, &mut self.out);
        self.out.push(Effect::Leave);
    }
}
