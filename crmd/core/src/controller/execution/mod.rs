//! Local execution: turns orders for this node into operations, tracks what runs here, and reports results.
//!
//! For each resource that may be running, this node keeps a [`Service`]: the agent and parameters that the resource
//! *runs with*. They can differ from the configuration, which may have changed since the start. A *probe* is a single
//! monitor that finds out whether a resource runs.
//!
//! An *order* is the coordinator's request for one operation. [`Execution::execute`] hands it to the executor, and
//! [`Execution::on_result`] updates what runs here and broadcasts the result.
//!
//! - An *activation* is a start, a reload, or the arrival of a live migration.
//! - An *unordered* operation is a demotion or stop that this node runs by itself, as after a loss of quorum.
//! - The *implementation* of a resource is its installed agent or the built-in substitute ([`implementation`]).
//! - [`ResourceEvent`]s notify the components that stop resources without the coordinator. `Settled` means that no
//!   earlier stop of the resource is outstanding, because it has stopped or is being started again.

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
    ACTIVATING, Cancelled, cancelled_operation, finds_running, is_probe, needs_running_service,
    operation_of, result_message, service_of, use_running_service,
};

/// The timeout of the operation that gives a systemd unit its own settings back.
const RELEASE_TIMEOUT_MS: u64 = 100_000;

/// How a loss of quorum changes the handling of results.
#[derive(Clone, Copy, Debug)]
pub struct StopPolicy<'a> {
    /// This node has lost quorum and has killed its running operations. It leaves the stops to the coordinator's plan,
    /// and does not run them unordered.
    pub awaits_plan: bool,
    /// Resources whose stop is retried until it succeeds. Recording a failure would block them instead.
    pub retried: &'a BTreeSet<String>,
}

/// A probe that has not found its resource with the configured agent and parameters. Its result is withheld during a
/// second probe; see [`Execution::second_probe`].
#[derive(Clone, Debug)]
struct MissedProbe {
    order: Order,
    result: OperationResult,
}

/// The operations and resources on this node.
#[derive(Clone, Debug, Default)]
pub struct Execution {
    /// Orders in progress, by transition key.
    orders: BTreeMap<String, Order>,
    /// What each resource runs with: the agent and parameters of its last start, reload or migration, or of the probe
    /// that found it. It is stopped with these, because its configuration may have changed or been deleted by then.
    running: BTreeMap<String, Service>,
    /// The entries of `running` that come from an earlier daemon, and that nothing has confirmed since. Such a resource
    /// is probed with the parameters that it runs with: the configured ones may have changed, and would not find it.
    inherited: BTreeSet<String>,
    /// By transition key, which the second probe shares.
    missed_probes: BTreeMap<String, MissedProbe>,
    /// How many operations this node has run without an order.
    unordered_count: u64,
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
            // The order is for another node, so this one is the migration's target. It runs nothing, but notes that the
            // resource may arrive.
            "migrate_to" if order.node != cx.local().0 => {
                out.raise(Event::Resource(ResourceEvent::Settled(order.resource.clone())));
                self.set_running(&order.resource, Some(service_of(&order)), out);
            }
            "cancel" => {
                let Cancelled { action, interval, operation_key } = cancelled_operation(&order);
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
        // An inherited resource may have been renamed while no daemon ran. The probe must find it under its new name.
        if !self.inherited.is_empty() && is_probe(&order) {
            self.follow_renames(cx, out);
        }
        self.add_rename_params(&mut order);

        let probes_inherited = is_probe(&order) && self.inherited.contains(&order.resource);
        if let Some(known) = self.running.get(&order.resource)
            && (probes_inherited || needs_running_service(&order, known))
        {
            use_running_service(&mut order, known);
        }

        if calls::ends_recurring(&order) {
            self.forget_recurring(&order.resource);
        }

        // The new state is recorded first, because the daemon may exit before the operation ends.
        if is_activation(&order) {
            self.note_activation(cx, &order, out);
        } else if order.operation == "promote" {
            self.set_promoted(&order.resource, true, out);
        }
        self.submit(order, out);
    }

    /// Records that a resource may run with the parameters of `order`. It keeps its role, and also its implementation
    /// unless the agent has changed.
    fn note_activation(&mut self, cx: &Context, order: &Order, out: &mut Outbox) {
        out.raise(Event::Resource(ResourceEvent::Settled(order.resource.clone())));

        let promoted = self.running.get(&order.resource).is_some_and(|service| service.promoted);
        let implementation = self
            .service_with_same_agent(order)
            .and_then(|service| service.implementation)
            .or_else(|| implementation::chosen(cx, order));
        let service = Service { promoted, implementation, ..service_of(order) };
        self.set_running(&order.resource, Some(service), out);
    }

    /// What the resource of an order runs with, unless that is another agent than the order's.
    fn service_with_same_agent(&self, order: &Order) -> Option<&Service> {
        self.running.get(&order.resource).filter(|service| service.agent == order.agent)
    }

    /// Demotes or stops a resource without an order from the coordinator.
    pub fn execute_unordered(&mut self, cx: &Context, operation: Operation, out: &mut Outbox) {
        let resource = &operation.resource;
        self.unordered_count += 1;
        let order = Order {
            // A transition key with transition 0, which marks the operation as unordered.
            key: format!("{}:0:0:{}", self.unordered_count, cx.settings().incarnation),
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
        self.submit(order, out);
    }

    /// Hands an order to the executor, and tracks it until its result.
    fn submit(&mut self, order: Order, out: &mut Outbox) {
        let implementation = self
            .service_with_same_agent(&order)
            .and_then(|service| service.implementation_for(&order.operation, order.interval_ms));
        let operation = Operation { implementation, ..operation_of(&order) };

        out.push(Effect::Execute(Box::new(operation)));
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

    /// Records what a resource runs with, or that it does not run. [`Effect::KeepRunning`] saves that for the next
    /// daemon.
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

    fn set_promoted(&mut self, resource: &str, promoted: bool, out: &mut Outbox) {
        if let Some(known) = self.running.get(resource)
            && known.promoted != promoted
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
        // A recurring operation that has been canceled or forgotten has no order any more.
        let Some(order) = self.orders.get(key).cloned() else { return };
        let is_cancelled = result.status == ExecutionStatus::Cancelled;

        if let Some(first) = self.missed_probes.remove(key) {
            // This is the second probe. If it has not found the resource either, the first result is reported.
            if finds_running(result) || is_cancelled {
                self.conclude(cx, order, result, policy, out);
            } else {
                self.conclude(cx, first.order, &first.result, policy, out);
            }
        } else if let Some(second_probe) = self.second_probe(&order, result) {
            self.submit(second_probe, out);
            let first = MissedProbe { order, result: result.clone() };
            self.missed_probes.insert(first.order.key.clone(), first);
        } else if is_probe(&order) && is_cancelled && policy.awaits_plan {
            // The loss of quorum has killed the probe, so it is run again. If it were reported as failed, the plan
            // would stop a promoted instance without demoting it.
            self.submit(order, out);
        } else {
            self.conclude(cx, order, result, policy, out);
        }
    }

    /// The repetition of a probe that may have missed its resource, with the agent and parameters of the last start.
    ///
    /// A probe misses a resource whose agent or parameters were changed while its history was cleaned up. The resource
    /// would keep running unnoticed.
    fn second_probe(&self, order: &Order, result: &OperationResult) -> Option<Order> {
        if !is_probe(order) || !exited_with(result, ExitCode::NOT_RUNNING) {
            return None;
        }

        let known = self.running.get(&order.resource)?;
        if known.agent == order.agent && known.parameters == service_of(order).parameters {
            return None;
        }

        let mut probe = order.clone();
        use_running_service(&mut probe, known);
        Some(probe)
    }

    /// Handles the final result of an order, and reports it.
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
            // A recurring operation keeps its order from run to run. Its cancellation ends that, and is not reported.
            self.orders.remove(&order.key);
            return;
        }

        if !exited_with(result, ExitCode::OK) {
            out.raise(Event::Resource(ResourceEvent::Failed {
                resource: order.resource.clone(),
                operation: order.operation.clone(),
            }));
            // This stop will be retried, so its failure is not reported.
            if order.operation == "stop" && policy.retried.contains(&order.resource) {
                return;
            }
        }

        if self.is_overtaken_by_own_stop(&order) {
            // The result of a demotion cannot show that the resource has stopped, so a successful stop is reported.
            let operation_key = history::operation_key(&order.resource, "stop", 0);
            let stop = Order { operation: "stop".into(), operation_key, ..order };
            let stopped = OperationResult {
                status: ExecutionStatus::Done,
                exit: ExitCode::OK,
                ..result.clone()
            };
            return self.conclude(cx, stop, &stopped, policy, out);
        }

        report_result(cx, &order, result, out);
    }

    /// Whether this is a demotion of a resource that this node has stopped by itself while the order was in flight.
    /// That is assumed if the resource no longer runs, and this daemon has run any unordered operation.
    fn is_overtaken_by_own_stop(&self, order: &Order) -> bool {
        order.operation == "demote"
            && !self.running.contains_key(&order.resource)
            && self.unordered_count > 0
    }

    fn is_activating(&self, resource: &str) -> bool {
        self.in_progress().any(|order| order.resource == resource && is_activation(order))
    }

    /// Learns from a result whether its resource runs, and with what.
    fn note_outcome(&mut self, order: &Order, result: &OperationResult, out: &mut Outbox) {
        let resource = &order.resource;
        let implementation = result.implementation;

        // Even a failed activation shows which implementation has been used.
        if let Some(known) = self.running.get(resource)
            && implementation.is_some()
            && is_activation(order)
        {
            self.set_running(resource, Some(Service { implementation, ..known.clone() }), out);
        }

        // An agent that could not run to its end does not show whether the resource runs.
        if result.status != ExecutionStatus::Done {
            return;
        }

        match (order.operation.as_str(), result.exit) {
            ("monitor", _) if finds_running(result) => {
                if !self.running.contains_key(resource) {
                    out.raise(Event::Resource(ResourceEvent::Adopted(resource.clone())));
                }
                // Among the codes of a running resource, only OK and its degraded form mean unpromoted.
                let promoted = result.exit.undegraded() != ExitCode::OK;
                let service = Service { promoted, implementation, ..service_of(order) };
                self.set_running(resource, Some(service), out);
            }
            ("demote", ExitCode::OK) => self.set_promoted(resource, false, out),
            ("monitor", ExitCode::NOT_RUNNING) | ("stop", ExitCode::OK) => {
                // A start that was queued behind this operation has already recorded the resource as running.
                if self.is_activating(resource) {
                    return;
                }
                out.raise(Event::Resource(ResourceEvent::Settled(resource.clone())));
                self.set_running(resource, None, out);
            }
            _ => {}
        }
    }
}

/// Whether the resource may run with the parameters of this order afterwards, whatever its result.
fn is_activation(order: &Order) -> bool {
    ACTIVATING.contains(&order.operation.as_str())
}

/// Whether the agent has run to its end, and has returned `exit`.
fn exited_with(result: &OperationResult, exit: ExitCode) -> bool {
    result.status == ExecutionStatus::Done && result.exit == exit
}

/// Broadcasts the result of an agent, unless it needs no report. For a failure, the agent's output is logged.
fn report_result(cx: &Context, order: &Order, result: &OperationResult, out: &mut Outbox) {
    let node = calls::Host::Member(cx.local());
    let message = result_message(order, result, cx.now.wall_ms);
    // A lasting failure that the history already shows is not reported again.
    let Some(message) = calls::to_report(cx.document(), &node, order, message) else { return };

    if is_needless_demotion(&message, result) {
        let name = cx.local_name();
        let resource = &order.resource;
        let text = format!("{resource} needs no demotion on {name}: it has stopped already");
        return out.log("operation", &name, resource, text);
    }

    if calls::is_failure(&message) && !calls::is_discovery(&message) {
        let event = recorder::result_id(&cx.local_name(), &message);
        out.push(Effect::LogOutput { result: Box::new(result.clone()), event });
    }
    out.send(Body::Result(message));
}

/// Whether a demotion without an order has found its resource stopped. That is no failure: `crmd release`, which the
/// supervisor runs when a daemon has died, may have stopped the resource. The stop that follows is reported.
fn is_needless_demotion(message: &OpResult, result: &OperationResult) -> bool {
    message.operation == "demote"
        && recorder::ordered_by(message).is_none()
        && exited_with(result, ExitCode::NOT_RUNNING)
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
