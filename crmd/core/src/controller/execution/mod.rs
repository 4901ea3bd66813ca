//! Local execution: turns orders for this node into operations, tracks what runs here, and reports results.

pub(super) mod migrations;
pub(super) mod orders;
mod renames;

use std::collections::{BTreeMap, BTreeSet};

use crm_core::model::status::history;
use crm_lrm::operation::{ExecutionStatus, ExitCode, Operation, OperationResult, RELEASE};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Order, Result as OpResult};

use super::cib::calls;
use super::context::Context;
use super::events::{Event, ResourceEvent};
use super::operations::implementation;
use super::outbox::Outbox;
use super::{Effect, Service, recorder};
use orders::{
    ACTIVATING, aim_at, cancelled_operation, finds_running, is_probe, needs_running_service,
    operation_of, result_message, service_of,
};

const RELEASE_TIMEOUT_MS: u64 = 100_000;

/// How a loss of quorum changes the handling of results.
#[derive(Clone, Copy, Debug)]
pub struct StopPolicy<'a> {
    /// Running operations were just killed, and the coordinator still directs the stops.
    pub awaits_plan: bool,
    /// Resources whose stop is retried until it succeeds. Recording a failure would block them instead.
    pub retried: &'a BTreeSet<String>,
}

/// The operations and resources on this node.
#[derive(Clone, Debug, Default)]
pub struct Execution {
    /// Orders in progress, by transition key.
    orders: BTreeMap<String, Order>,
    /// What each resource runs with: the agent and parameters of its last start, reload or migration, or of the probe that found
    /// it. It is stopped with these, because its configuration may have changed or been deleted by then.
    running: BTreeMap<String, Service>,
    /// Resources whose parameters come from an earlier daemon. Their first probe uses those: with a configuration that
    /// has changed meanwhile, it would not find them.
    inherited: BTreeSet<String>,
    /// Probes that found nothing with the configured parameters, and are being repeated with those of the last start.
    /// By transition key: the original order and its result.
    first_probes: BTreeMap<String, (Order, OperationResult)>,
    /// How many operations this node has run without an order.
    unordered: u64,
}

impl Execution {
    /// Takes over the resources that an earlier daemon has left running.
    pub fn inherit(&mut self, running: BTreeMap<String, Service>) {
        self.inherited = running.keys().cloned().collect();
        self.running = running;
    }

    /// The resources that run here, or may.
    pub fn running(&self) -> &BTreeMap<String, Service> {
        &self.running
    }

    /// The non-recurring operations in progress.
    pub fn in_progress(&self) -> impl Iterator<Item = &Order> {
        self.orders.values().filter(|order| order.interval_ms == 0)
    }

    pub fn is_busy(&self) -> bool {
        self.in_progress().next().is_some()
    }

    /// Whether this node may have resources running, those of an earlier daemon included.
    pub fn may_run_resources(&self, cx: &Context) -> bool {
        self.is_busy()
            || !self.running.is_empty()
            || history::resources(cx.document(), cx.local()).next().is_some()
    }

    /// Executes an order of the coordinator.
    pub fn execute(&mut self, cx: &Context, order: Order, out: &mut Outbox) {
        match order.operation.as_str() {
            "do_shutdown" => out.raise(Event::ShutdownOrdered),
            // The source executes it, and the resource may run here from now on.
            "migrate_to" if order.node != cx.local().0 => {
                out.raise(Event::Resource(ResourceEvent::Settled(order.resource.clone())));
                self.set_running(&order.resource, Some(service_of(&order)), out);
            }
            "cancel" => {
                let (action, interval, operation_key) = cancelled_operation(&order);
                out.push(Effect::Cancel { resource: order.resource.clone(), action, interval });
                self.orders.retain(|_, other| other.operation_key != operation_key);
                report_done(cx, Order { operation_key, ..order }, out);
            }
            "delete" => {
                self.cancel_recurring(&order.resource, out);
                self.set_running(&order.resource, None, out);
                report_done(cx, order, out);
            }
            _ => self.run_agent(cx, order, out),
        }
    }

    fn run_agent(&mut self, cx: &Context, mut order: Order, out: &mut Outbox) {
        if !self.inherited.is_empty() && is_probe(&order) {
            self.follow_renames(cx, out);
        }
        self.address(&mut order);
        let probes_inherited = is_probe(&order) && self.inherited.contains(&order.resource);
        if let Some(known) = self.running.get(&order.resource)
            && (probes_inherited || needs_running_service(&order, known))
        {
            aim_at(&mut order, known);
        }
        if calls::ends_recurring(&order) {
            self.forget_recurring(&order.resource);
        }
        if ACTIVATING.contains(&order.operation.as_str()) {
            // This is recorded first, because the daemon may exit before the operation ends.
            out.raise(Event::Resource(ResourceEvent::Settled(order.resource.clone())));
            let known = self.running.get(&order.resource);
            let promoted = known.is_some_and(|service| service.promoted);
            let kept = known.filter(|service| service.agent == order.agent);
            let implementation = kept
                .and_then(|it| it.implementation)
                .or_else(|| implementation::chosen(cx, &order));
            let service = Service { promoted, implementation, ..service_of(&order) };
            self.set_running(&order.resource, Some(service), out);
        } else if order.operation == "promote" {
            self.set_role(&order.resource, true, out);
        }
        self.start(order, out);
    }

    /// Demotes or stops a resource without an order from the coordinator.
    pub fn execute_unordered(&mut self, cx: &Context, operation: Operation, out: &mut Outbox) {
        let resource = &operation.resource;
        self.unordered += 1;
        let order = Order {
            key: format!("{}:0:0:{}", self.unordered, cx.settings().incarnation),
            resource: resource.clone(),
            agent: self.running.get(resource).and_then(|service| service.agent.clone()),
            operation_key: history::operation_key(resource, &operation.action, 0),
            operation: operation.action,
            timeout_ms: u64::try_from(operation.timeout.as_millis()).unwrap_or(u64::MAX),
            params: operation.params,
            time_ms: cx.now.wall_ms,
            ..Order::default()
        };
        self.forget_recurring(resource);
        self.start(order, out);
    }

    fn start(&mut self, order: Order, out: &mut Outbox) {
        let known =
            self.running.get(&order.resource).filter(|service| service.agent == order.agent);
        let implementation = known
            .and_then(|service| service.implementation_for(&order.operation, order.interval_ms));
        out.push(Effect::Execute(Box::new(Operation { implementation, ..operation_of(&order) })));
        self.orders.insert(order.key.clone(), order);
    }

    /// Leaves a removed resource to the host: it is not stopped any more, and its unit gets its own settings back.
    pub fn release(&mut self, resource: &str, out: &mut Outbox) {
        let agent = self.running.get(resource).and_then(|service| service.agent.clone());
        self.set_running(resource, None, out);

        if agent.as_ref().is_some_and(|agent| agent.class == "systemd") {
            let order = Order {
                resource: resource.into(),
                agent,
                operation: RELEASE.into(),
                timeout_ms: RELEASE_TIMEOUT_MS,
                ..Order::default()
            };
            out.push(Effect::Execute(Box::new(operation_of(&order))));
        }
    }

    /// Cancels all recurring operations of a resource.
    pub fn cancel_recurring(&mut self, resource: &str, out: &mut Outbox) {
        out.push(Effect::CancelAll { resource: resource.to_string() });
        self.forget_recurring(resource);
    }

    fn forget_recurring(&mut self, resource: &str) {
        self.orders.retain(|_, order| order.interval_ms == 0 || order.resource != resource);
    }

    /// Records what a resource runs with, or that it does not run, also for the next daemon.
    fn set_running(&mut self, resource: &str, service: Option<Service>, out: &mut Outbox) {
        self.inherited.remove(resource);
        if self.running.get(resource) == service.as_ref() {
            return;
        }
        out.raise(Event::Resource(ResourceEvent::Changed));
        match service.clone() {
            Some(service) => self.running.insert(resource.to_string(), service),
            None => self.running.remove(resource),
        };
        out.push(Effect::KeepRunning { resource: resource.to_string(), service });
    }

    fn set_role(&mut self, resource: &str, promoted: bool, out: &mut Outbox) {
        if let Some(known) =
            self.running.get(resource).filter(|service| service.promoted != promoted)
        {
            self.set_running(resource, Some(Service { promoted, ..known.clone() }), out);
        }
    }

    /// An agent has finished.
    pub fn on_result(
        &mut self,
        cx: &Context,
        result: &OperationResult,
        policy: StopPolicy<'_>,
        out: &mut Outbox,
    ) {
        let key = &result.operation.key;
        let Some(order) = self.orders.get(key).cloned() else { return };
        let is_cancelled = result.status == ExecutionStatus::Cancelled;
        match self.first_probes.remove(key) {
            Some((order, first)) if !finds_running(result) && !is_cancelled => {
                self.conclude(cx, order, &first, policy, out);
            }
            None if self.probes_again(&order, result, out) => {}
            // It was killed with the starts. As a failure it would get a promoted instance stopped without a demotion.
            None if is_probe(&order) && is_cancelled && policy.awaits_plan => {
                self.start(order, out)
            }
            _ => self.conclude(cx, order, result, policy, out),
        }
    }

    /// A probe misses a resource whose agent or parameters were changed while its history was cleaned up. The resource
    /// would keep running unnoticed, so the probe is repeated with those of its start. Returns whether it is.
    fn probes_again(&mut self, order: &Order, result: &OperationResult, out: &mut Outbox) -> bool {
        let is_absent =
            result.status == ExecutionStatus::Done && result.exit == ExitCode::NOT_RUNNING;
        let differs = |known: &&Service| {
            is_probe(order)
                && is_absent
                && (known.agent != order.agent || known.parameters != service_of(order).parameters)
        };
        let Some(known) = self.running.get(&order.resource).filter(differs) else { return false };
        let mut again = order.clone();
        aim_at(&mut again, known);
        self.start(again, out);
        self.first_probes.insert(order.key.clone(), (order.clone(), result.clone()));
        true
    }

    /// Reports the final result of an order.
    fn conclude(
        &mut self,
        cx: &Context,
        order: Order,
        result: &OperationResult,
        policy: StopPolicy<'_>,
        out: &mut Outbox,
    ) {
        if order.interval_ms == 0 {
            self.orders.remove(&order.key);
            self.note_outcome(&order, result, out);
        } else if result.status == ExecutionStatus::Cancelled {
            self.orders.remove(&order.key);
            return;
        }
        if result.status != ExecutionStatus::Done || result.exit != ExitCode::OK {
            let (resource, operation) = (order.resource.clone(), order.operation.clone());
            out.raise(Event::Resource(ResourceEvent::Failed { resource, operation }));
            if order.operation == "stop" && policy.retried.contains(&order.resource) {
                return;
            }
        }
        if order.operation == "demote"
            && !self.running.contains_key(&order.resource)
            && self.unordered > 0
        {
            // This node stopped the resource by itself while the order was in flight, so it reports a stop.
            let operation_key = history::operation_key(&order.resource, "stop", 0);
            let stop = Order { operation: "stop".into(), operation_key, ..order };
            let stopped = OperationResult {
                status: ExecutionStatus::Done,
                exit: ExitCode::OK,
                ..result.clone()
            };
            return self.conclude(cx, stop, &stopped, policy, out);
        }
        let (node, message) =
            (calls::Host::Member(cx.local()), result_message(&order, result, cx.now.wall_ms));
        let Some(message) = calls::to_report(cx.document(), &node, &order, message) else {
            return;
        };
        if is_needless_demotion(&message, result) {
            let (name, resource) = (cx.local_name(), &order.resource);
            let text = format!("{resource} needs no demotion on {name}: it has stopped already");
            return out.log("operation", &name, resource, text);
        }
        if calls::is_failure(&message) && !calls::is_discovery(&message) {
            let event = recorder::result_id(&cx.local_name(), &message);
            out.push(Effect::LogOutput { result: Box::new(result.clone()), event });
        }
        out.send(Body::Result(message));
    }

    fn is_activating(&self, resource: &str) -> bool {
        self.in_progress().any(|order| {
            order.resource == resource && ACTIVATING.contains(&order.operation.as_str())
        })
    }

    /// Learns from a result what its resource runs with. An agent that could not run to its end does not show
    /// whether it runs.
    fn note_outcome(&mut self, order: &Order, result: &OperationResult, out: &mut Outbox) {
        let (resource, implementation) = (&order.resource, result.implementation);
        if let Some(known) = self.running.get(resource)
            && implementation.is_some()
            && ACTIVATING.contains(&order.operation.as_str())
        {
            self.set_running(resource, Some(Service { implementation, ..known.clone() }), out);
        }
        if result.status != ExecutionStatus::Done {
            return;
        }
        match (order.operation.as_str(), result.exit) {
            ("monitor", _) if finds_running(result) => {
                if !self.running.contains_key(resource) {
                    out.raise(Event::Resource(ResourceEvent::Adopted(resource.clone())));
                }
                let promoted = result.exit.undegraded() != ExitCode::OK;
                let service = Service { promoted, implementation, ..service_of(order) };
                self.set_running(resource, Some(service), out);
            }
            ("demote", ExitCode::OK) => self.set_role(resource, false, out),
            // A start that was queued behind this operation makes its result obsolete.
            ("monitor", ExitCode::NOT_RUNNING) | ("stop", ExitCode::OK)
                if !self.is_activating(resource) =>
            {
                out.raise(Event::Resource(ResourceEvent::Settled(resource.clone())));
                self.set_running(resource, None, out);
            }
            _ => {}
        }
    }
}

/// Whether a demotion without an order has found its resource stopped. That is no failure: `crmd release` may have
/// stopped it beside this daemon. The stop that follows is reported.
fn is_needless_demotion(message: &OpResult, result: &OperationResult) -> bool {
    message.operation == "demote"
        && recorder::ordered_by(message).is_none()
        && (result.status, result.exit) == (ExecutionStatus::Done, ExitCode::NOT_RUNNING)
}

/// Reports the success of an order that runs no agent.
fn report_done(cx: &Context, order: Order, out: &mut Outbox) {
    let Order { key, resource, agent, operation, operation_key, .. } = order;
    let last_change = cx.now.wall_ms / 1000;
    out.send(Body::Result(OpResult {
        key,
        resource,
        agent,
        operation,
        operation_key,
        last_change,
        ..OpResult::default()
    }));
}

#[cfg(test)]
mod tests;
