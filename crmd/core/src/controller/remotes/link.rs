//! The connection that this member holds to one node, and the operations that run through it.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::scheduler::digest::recorded;
use crm_lrm::operation::{ExecutionStatus, ExitCode, OperationResult};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::remote_change::Kind;
use crm_messaging::proto::peer::{Order, RemoteChange, Result as OpResult};
use crm_remote::link::{Command, Target};

use super::minority::Minority;
use crate::controller::cib::calls;
use crate::controller::context::Context;
use crate::controller::execution::orders::{
    ACTIVATING, Cancelled, cancelled_operation, finds_running, is_probe, needs_running_service,
    operation_of, result_message, sent, service_of, use_running_service,
};
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, Service};

/// The parameters of a connection whose change needs a new link.
const ADDRESSING: [&str; 5] = ["addr", "fingerprint", "identity", "port", "server"];

#[derive(Clone, Debug)]
pub(super) enum Stage {
    /// This start or `migrate_from` waits until a fence device has finished with the node.
    Deferred(Box<Order>),
    /// It waits for the connection.
    Connecting(Box<Order>),
    /// The announcement of the connection is on its way through the ring.
    Announced,
    /// The status names this member as the holder.
    Up,
    /// The node's daemon has closed the connection for this reason, and has a moment to come back.
    Reconnecting(String),
}

#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) target: Target,
    pub(super) stage: Stage,
    /// The name under which this member has announced the link.
    pub(super) holder: String,
    /// This member has no quorum, and keeps the link only to stop the node's services.
    pub(super) minority: Option<Minority>,
    /// The resource that runs a guest.
    pub(super) container: Option<String>,
    /// The order of the connection's recurring monitor, under which a loss is reported.
    pub(super) monitor: Option<Order>,
    /// Another member is about to take over.
    pub(super) expects_takeover: bool,
    /// The guest may be silent until this time, because it is being migrated.
    pub(super) migrates_until: Option<Duration>,
    /// Operations in progress on the node, by transition key.
    orders: BTreeMap<String, Order>,
    /// What each resource there was started with. It is stopped with the same parameters.
    running: BTreeMap<String, Service>,
}

impl Link {
    pub(super) fn new(target: Target, order: Order) -> Link {
        Link {
            target,
            container: order.params.get("CRM_meta_container").cloned(),
            stage: Stage::Deferred(Box::new(order)),
            holder: String::new(),
            minority: None,
            monitor: None,
            expects_takeover: false,
            migrates_until: None,
            orders: BTreeMap::new(),
            running: BTreeMap::new(),
        }
    }

    /// Whether the connection resource counts as running here.
    pub(super) fn is_started(&self) -> bool {
        !matches!(self.stage, Stage::Deferred(_) | Stage::Connecting(_))
    }

    /// Whether it waits for something that no message announces: the end of a fencing, or a time.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.stage, Stage::Deferred(_))
            || self.migrates_until.is_some()
            || self.minority.is_some()
    }

    /// Whether a non-recurring operation is in progress on the node.
    pub(super) fn is_busy(&self) -> bool {
        self.busy_resources().next().is_some()
    }

    /// The resources of those operations.
    pub(super) fn busy_resources(&self) -> impl Iterator<Item = &str> {
        let once = self.orders.values().filter(|order| order.interval_ms == 0);
        once.map(|order| order.resource.as_str())
    }

    /// Records what a resource was started with, possibly through another holder.
    pub(super) fn note_running(&mut self, resource: &str, service: Service) {
        self.running.insert(resource.to_string(), service);
    }

    pub(super) fn command(&self, wanted: Command, out: &mut Outbox) {
        command(&self.target.node, wanted, out);
    }

    /// Connects, in place of the present connection if there is one.
    pub(super) fn connect(&mut self, stage: Stage, last_link: &mut u64, out: &mut Outbox) {
        *last_link += 1;
        (self.target.link, self.stage) = (*last_link, stage);
        self.orders.clear();
        self.command(Command::Connect(Box::new(self.target.clone())), out);
    }

    /// Executes an order for a resource on the node.
    pub(super) fn execute(&mut self, cx: &Context, mut order: Order, out: &mut Outbox) {
        let resource = order.resource.clone();
        match order.operation.as_str() {
            "cancel" => {
                let Cancelled { action, interval, operation_key } = cancelled_operation(&order);
                self.orders.retain(|_, other| other.operation_key != operation_key);
                self.command(Command::Cancel { resource, action, interval }, out);
                return out.send(Body::Result(done(cx, &Order { operation_key, ..order })));
            }
            "delete" => {
                self.forget_recurring(&resource);
                self.running.remove(&resource);
                self.command(Command::Forget { resource }, out);
                return out.send(Body::Result(done(cx, &order)));
            }
            operation if ACTIVATING.contains(&operation) => {
                self.running.insert(resource.clone(), service_of(&order));
            }
            // After a move of the connection, this may be the first order for a resource that runs.
            "monitor" if order.interval_ms > 0 => {
                self.running.entry(resource.clone()).or_insert_with(|| service_of(&order));
            }
            _ => {}
        }
        if let Some(known) = self.running.get(&resource)
            && needs_running_service(&order, known)
        {
            use_running_service(&mut order, known);
        }
        if calls::ends_recurring(&order) {
            self.forget_recurring(&resource);
        }
        // The session replaces a recurring operation that is ordered again.
        self.orders
            .retain(|_, old| old.interval_ms == 0 || old.operation_key != order.operation_key);
        self.command(Command::Execute(Box::new(operation_of(&order))), out);
        self.orders.insert(order.key.clone(), order);
    }

    /// Cancels all recurring operations of a resource on the node.
    pub(super) fn cancel_recurring(&mut self, resource: &str, out: &mut Outbox) {
        self.forget_recurring(resource);
        self.command(Command::CancelAll { resource: resource.into() }, out);
    }

    fn forget_recurring(&mut self, resource: &str) {
        self.orders.retain(|_, order| order.interval_ms == 0 || order.resource != resource);
    }

    /// Reports the result of an operation on the node.
    pub(super) fn on_result(
        &mut self,
        cx: &Context,
        mut result: OperationResult,
        out: &mut Outbox,
    ) {
        let Some(order) = self.orders.get(&result.operation.key).cloned() else { return };
        let is_cancelled = result.status == ExecutionStatus::Cancelled;
        if order.interval_ms == 0 || is_cancelled {
            self.orders.remove(&order.key);
        }
        if is_cancelled {
            // Only another client can have done that to a recurring operation, and that ends the link.
            if order.interval_ms > 0 {
                return;
            }
            (result.status, result.exit) = (ExecutionStatus::Error, ExitCode::ERROR);
            result.exit_reason = "the remote executor cancelled it".into();
        }
        if is_probe(&order) && finds_running(&result) {
            self.running.entry(order.resource.clone()).or_insert_with(|| service_of(&order));
        } else if order.operation == "stop" && result.exit == ExitCode::OK {
            self.running.remove(&order.resource);
        }
        let node = calls::Host::of(cx.local(), &order.remote);
        let message = result_message(&order, &result, cx.now.wall_ms);
        if let Some(message) = calls::to_report(cx.document(), &node, &order, message) {
            out.send(Body::Result(message));
        }
    }
}

pub(super) fn command(node: &str, command: Command, out: &mut Outbox) {
    out.push(Effect::Remote { node: node.into(), command });
}

/// The message for a change of a node's state.
pub(super) fn announce(
    cx: &Context,
    node: &str,
    kind: Kind,
    fill: impl FnOnce(&mut RemoteChange),
) -> Body {
    let (node, time_s) = (node.to_string(), cx.now.wall_ms / 1000);
    let mut change = RemoteChange { node, kind: kind.into(), time_s, ..RemoteChange::default() };
    fill(&mut change);
    Body::Remote(change)
}

/// The success of an order that runs no agent. Its call ID is assigned when it is recorded.
pub(super) fn done(cx: &Context, order: &Order) -> OpResult {
    let meta = |name: &str| order.params.get(name).cloned().unwrap_or_default();
    let is_described = ACTIVATING.contains(&order.operation.as_str()) || is_probe(order);
    let restart = is_described.then(|| recorded(&sent(order), 0, Some(&ADDRESSING), &[]).restart);
    let (force_restart, restart_digest) = restart.flatten().unwrap_or_default();
    OpResult {
        key: order.key.clone(),
        resource: order.resource.clone(),
        remote: order.remote.clone(),
        agent: order.agent.clone(),
        operation: order.operation.clone(),
        operation_key: order.operation_key.clone(),
        interval_ms: order.interval_ms,
        last_change: cx.now.wall_ms / 1000,
        digest: order.digest.clone(),
        count: order.count.clone(),
        migrate_source: meta("CRM_meta_migrate_source"),
        migrate_target: meta("CRM_meta_migrate_target"),
        force_restart,
        restart_digest,
        ..OpResult::default()
    }
}
