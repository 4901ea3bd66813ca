//! Carrying out orders on this node, and reporting how operations ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::scheduler::digest::recorded;
use crm_core::scheduler::model::Table;
use crm_lrm::Metadata;
use crm_lrm::operation::{AgentName, ExecutionStatus, ExitCode, Operation, OperationResult};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Order, Result as OpResult};

use super::history;
use super::{Controller, Effect, Service};

/// Orders under way on this node, by transition key.
#[derive(Debug, Default)]
pub(super) struct Local {
    orders: BTreeMap<String, Order>,
    /// What each resource runs with: the parameters of its last start, reload or arrival, or of the
    /// probe that found it. It is stopped with these and not with what is configured by then, which
    /// may be something else, or nothing.
    runs_with: BTreeMap<String, Service>,
    /// Resources of which an earlier daemon says what they run with. The first probe looks for just
    /// that: one with a configuration that has changed meanwhile would not find it.
    inherited: BTreeSet<String>,
    /// Probes that have not found what is configured and now look for what was started here, by transition key: the
    /// order as it was given, and its result.
    first_looks: BTreeMap<String, (Order, OperationResult)>,
}

/// Operations after which a resource runs with their parameters, or may, however they end.
const SETTLING: &[&str] = &["start", "reload", "reload-agent", "migrate_from"];

/// Whether a field of an order is for the cluster, and no parameter of the agent.
fn is_meta(name: &str) -> bool {
    name.starts_with("CRM_meta_")
}

impl Local {
    /// Whether this node has resources running, as far as is known here.
    pub(super) fn runs_anything(&self) -> bool {
        !self.runs_with.is_empty()
    }

    /// The resources that run here, or may.
    pub(super) fn services(&self) -> &BTreeMap<String, Service> {
        &self.runs_with
    }

    /// The operations in progress that run once.
    pub(super) fn in_progress(&self) -> impl Iterator<Item = &Order> {
        self.orders.values().filter(|order| order.interval_ms == 0)
    }

    /// Recurring operations of a resource are not waited for any more.
    pub(super) fn forget_recurring(&mut self, resource: &str) {
        self.orders.retain(|_, o| o.interval_ms == 0 || o.resource != resource);
    }
}

impl Controller {
    /// What an earlier daemon has kept of the resources of this node, since it was booted.
    #[must_use]
    pub fn with_running(mut self, running: BTreeMap<String, Service>) -> Controller {
        self.local.inherited = running.keys().cloned().collect();
        self.local.runs_with = running;
        self
    }

    /// Remembers what a resource runs with, or that it does not run; the next daemon is told.
    fn note_running(&mut self, resource: &str, service: Option<Service>) {
        self.local.inherited.remove(resource);
        if self.local.runs_with.get(resource) == service.as_ref() {
            return;
        }
        self.lease.note_change();
        let resource = resource.to_string();
        match service.clone() {
            Some(service) => self.local.runs_with.insert(resource.clone(), service),
            None => self.local.runs_with.remove(&resource),
        };
        self.out.push(Effect::KeepRunning { resource, service });
    }

    /// Records the role of a running resource.
    fn note_role(&mut self, resource: &str, promoted: bool) {
        if let Some(known) = self.local.runs_with.get(resource).filter(|s| s.promoted != promoted) {
            self.note_running(resource, Some(Service { promoted, ..known.clone() }));
        }
    }

    /// Demotes or stops a resource without an order from the coordinator.
    pub(super) fn execute_by_itself(&mut self, operation: Operation) {
        let resource = &operation.resource;
        self.own_stops += 1;
        let order = Order {
            key: format!("{}:0:0:{}", self.own_stops, self.settings.incarnation),
            resource: resource.clone(),
            agent: self.local.runs_with.get(resource).and_then(|service| service.agent.clone()),
            operation_key: history::operation_key(resource, &operation.action, 0),
            operation: operation.action,
            timeout_ms: u64::try_from(operation.timeout.as_millis()).unwrap_or(u64::MAX),
            params: operation.params,
            time_ms: self.now.wall_ms,
            ..Order::default()
        };
        self.local.forget_recurring(resource);
        self.out.push(Effect::Execute(Box::new(operation_of(&order))));
        self.local.orders.insert(order.key.clone(), order);
    }

    /// Whether operations that run once are under way here.
    pub(super) fn is_busy(&self) -> bool {
        self.local.orders.values().any(|o| o.interval_ms == 0)
    }

    /// Whether this node may have resources running, those of an earlier daemon included.
    pub(super) fn is_active(&self) -> bool {
        self.is_busy()
            || self.local.runs_anything()
            || history::resources(self.replica.cib(), self.settings.local).next().is_some()
    }

    pub(super) fn carry_out(&mut self, order: Order) {
        if self.left_ring {
            // Messages are delivered until the ring has let this node go. The others then take it that nothing runs here.
            return;
        }
        match order.operation.as_str() {
            "do_shutdown" => self.leave(),
            "cancel" => {
                let action = order.params.get("CRM_meta_operation").cloned().unwrap_or_default();
                let interval_ms = match order.interval_ms {
                    0 => meta_number(&order, "CRM_meta_interval"),
                    ms => ms,
                };
                self.out.push(Effect::Cancel {
                    resource: order.resource.clone(),
                    action: action.clone(),
                    interval: Duration::from_millis(interval_ms),
                });
                let operation_key = history::operation_key(&order.resource, &action, interval_ms);
                self.local.orders.retain(|_, o| o.operation_key != operation_key);
                self.report_done(&order, operation_key);
            }
            "delete" => {
                self.out.push(Effect::CancelAll { resource: order.resource.clone() });
                self.local.forget_recurring(&order.resource);
                self.note_running(&order.resource, None);
                let key = order.operation_key.clone();
                self.report_done(&order, key);
            }
            _ => {
                let mut order = order;
                let probes_inherited =
                    is_probe(&order) && self.local.inherited.contains(&order.resource);
                if (order.operation == "stop" || probes_inherited)
                    && let Some(known) = self.local.runs_with.get(&order.resource)
                {
                    aim_at(&mut order, known);
                }
                if history::ends_recurring(&order) {
                    self.local.forget_recurring(&order.resource);
                }
                if SETTLING.contains(&order.operation.as_str()) {
                    // Before it begins: this daemon may not live to see its end.
                    self.lease.settled(&order.resource);
                    let known = self.local.runs_with.get(&order.resource);
                    let promoted = known.is_some_and(|service| service.promoted);
                    self.note_running(
                        &order.resource,
                        Some(Service { promoted, ..service_of(&order) }),
                    );
                } else if order.operation == "promote" {
                    self.note_role(&order.resource, true);
                }
                self.out.push(Effect::Execute(Box::new(operation_of(&order))));
                self.local.orders.insert(order.key.clone(), order);
            }
        }
    }

    fn report_done(&mut self, order: &Order, operation_key: String) {
        let result = OpResult {
            key: order.key.clone(),
            resource: order.resource.clone(),
            agent: order.agent.clone(),
            operation: order.operation.clone(),
            operation_key,
            last_change: self.now.wall_ms / 1000,
            ..OpResult::default()
        };
        self.send(Body::Result(result));
    }

    pub(super) fn on_operation(&mut self, result: &OperationResult) {
        let key = &result.operation.key;
        let Some(order) = self.local.orders.get(key).cloned() else { return };
        match self.local.first_looks.remove(key) {
            Some((order, first))
                if !finds_running(result) && result.status != ExecutionStatus::Cancelled =>
            {
                self.conclude(order, &first);
            }
            None if self.looks_again(&order, result) => {}
            // It was killed with the starts. As a failure it would get a promoted instance stopped without a demotion.
            None if is_probe(&order)
                && result.status == ExecutionStatus::Cancelled
                && self.lease.awaits_plan() =>
            {
                self.out.push(Effect::Execute(Box::new(operation_of(&order))));
            }
            _ => self.conclude(order, result),
        }
    }

    /// A probe does not find a service that was started with other parameters, if these have been changed while its
    /// history was cleaned up. It would run on unseen, so it is looked for as it was started. False if there is no such.
    fn looks_again(&mut self, order: &Order, result: &OperationResult) -> bool {
        let is_absent =
            result.status == ExecutionStatus::Done && result.exit == ExitCode::NOT_RUNNING;
        let differs = |known: &&Service| {
            is_probe(order)
                && is_absent
                && known.agent == order.agent
                && known.parameters != service_of(order).parameters
        };
        let Some(known) = self.local.runs_with.get(&order.resource).filter(differs) else {
            return false;
        };
        let mut again = order.clone();
        aim_at(&mut again, known);
        self.out.push(Effect::Execute(Box::new(operation_of(&again))));
        self.local.orders.insert(order.key.clone(), again);
        self.local.first_looks.insert(order.key.clone(), (order.clone(), result.clone()));
        true
    }

    /// Answers an order with the result of a stop.
    fn report_stopped(&mut self, order: &Order, result: &OperationResult) {
        let operation_key = history::operation_key(&order.resource, "stop", 0);
        let order = Order { operation: "stop".into(), operation_key, ..order.clone() };
        let (status, exit) = (ExecutionStatus::Done, ExitCode::OK);
        self.conclude(order, &OperationResult { status, exit, ..result.clone() });
    }

    /// An order has this result.
    fn conclude(&mut self, order: Order, result: &OperationResult) {
        let key = &order.key;
        let cancelled = result.status == ExecutionStatus::Cancelled;
        if order.interval_ms == 0 || cancelled {
            self.local.orders.remove(key);
        }
        if order.interval_ms > 0 && cancelled {
            return;
        }
        if order.interval_ms == 0 {
            self.note_outcome(&order, result);
        }
        let failed = result.status != ExecutionStatus::Done || result.exit != ExitCode::OK;
        if failed && !self.lease.note_failure(&order, self.now.mono) {
            return;
        }
        if order.operation == "demote"
            && !self.local.runs_with.contains_key(&order.resource)
            && self.own_stops > 0
        {
            // The node has stopped the resource by itself while this order was on its way.
            return self.report_stopped(&order, result);
        }
        let (restart, secure) = recorded_parameters(&order, result.metadata.as_deref());
        let ms = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
        let meta = |name: &str| order.params.get(name).cloned().unwrap_or_default();
        let message = OpResult {
            key: order.key.clone(),
            resource: order.resource.clone(),
            agent: order.agent.clone(),
            operation: order.operation.clone(),
            operation_key: order.operation_key.clone(),
            interval_ms: order.interval_ms,
            call_id: result.call_id.0,
            rc: if cancelled { ExitCode::ERROR.0 } else { result.exit.0 },
            status: if cancelled { ExecutionStatus::Timeout } else { result.status } as i32,
            exit_reason: match cancelled {
                true => "aborted: this node has lost its quorum".into(),
                false => result.exit_reason.clone(),
            },
            last_change: self.now.wall_ms.saturating_sub(ms(result.exec_time)) / 1000,
            exec_ms: ms(result.exec_time),
            queue_ms: ms(result.queue_time),
            digest: order.digest.clone(),
            // What was taken back has not failed, and is not held against this node.
            count: if cancelled { String::new() } else { order.count.clone() },
            migrate_source: meta("CRM_meta_migrate_source"),
            migrate_target: meta("CRM_meta_migrate_target"),
            force_restart: restart.0,
            restart_digest: restart.1,
            secure_params: secure.0,
            secure_digest: secure.1,
        };
        self.send(Body::Result(message));
    }
}

impl Controller {
    /// What the end of an operation says of what its resource runs with. One that failed knows
    /// nothing of it.
    fn note_outcome(&mut self, order: &Order, result: &OperationResult) {
        if result.status != ExecutionStatus::Done {
            return;
        }
        match (order.operation.as_str(), result.exit) {
            ("monitor", _) if finds_running(result) => {
                if !self.local.runs_with.contains_key(&order.resource) {
                    self.lease.adopt(&order.resource);
                }
                let promoted = result.exit != ExitCode::OK;
                self.note_running(&order.resource, Some(Service { promoted, ..service_of(order) }));
            }
            ("demote", ExitCode::OK) => self.note_role(&order.resource, false),
            ("monitor", ExitCode::NOT_RUNNING) | ("stop", ExitCode::OK) => {
                self.lease.settled(&order.resource);
                self.note_running(&order.resource, None);
            }
            _ => {}
        }
    }
}

fn is_probe(order: &Order) -> bool {
    order.operation == "monitor" && order.interval_ms == 0
}

/// Whether a monitor has seen its service.
fn finds_running(result: &OperationResult) -> bool {
    let seen = [ExitCode::OK, ExitCode::RUNNING_PROMOTED, ExitCode::FAILED_PROMOTED];
    result.status == ExecutionStatus::Done && seen.contains(&result.exit)
}

/// Gives an order the parameters that its service runs with, in the place of those that are configured.
fn aim_at(order: &mut Order, known: &Service) {
    order.params.retain(|name, _| is_meta(name));
    order.params.extend(known.parameters.iter().map(|(n, v)| (n.clone(), v.clone())));
    if is_probe(order) {
        // The scheduler is to see what was looked for: a difference is a restart.
        order.digest = recorded(&sent(order), 0, None, &[]).digest;
    }
}

/// What a resource runs with after an order.
fn service_of(order: &Order) -> Service {
    let own = order.params.iter().filter(|(name, _)| !is_meta(name));
    let parameters = own.map(|(name, value)| (name.clone(), value.clone())).collect();
    let meta = order.params.iter().filter(|(name, _)| describes_clone(name));
    let meta = meta.map(|(name, value)| (name.clone(), value.clone())).collect();
    Service { agent: order.agent.clone(), parameters, meta, promoted: false }
}

/// Whether a field of an order is one by which an agent recognizes that it runs in a clone, and in what kind.
fn describes_clone(name: &str) -> bool {
    let Some(name) = name.strip_prefix("CRM_meta_") else { return false };
    matches!(name, "notify" | "globally_unique")
        || ["clone", "master_", "promoted_"].iter().any(|prefix| name.starts_with(prefix))
}

/// All that an order carries.
fn sent(order: &Order) -> Table {
    let mut sent = Table::default();
    order.params.iter().for_each(|(name, value)| sent.set(name.as_str(), value.as_str()));
    sent
}

/// Names and digest of the parameters whose change needs a restart, and of those that are private
/// (the digest is of all others): from them the scheduler sees later what a change means.
fn recorded_parameters(
    order: &Order,
    metadata: Option<&Metadata>,
) -> ((String, String), (String, String)) {
    let Some(metadata) = metadata else { return Default::default() };
    let interval = u32::try_from(order.interval_ms).unwrap_or(u32::MAX);
    // A monitor is not reloaded.
    let unreloadable = if interval == 0 { metadata.unreloadable() } else { None };
    let recorded = recorded(&sent(order), interval, unreloadable.as_deref(), &metadata.private());
    (recorded.restart.unwrap_or_default(), recorded.secure.unwrap_or_default())
}

fn meta_number(order: &Order, name: &str) -> u64 {
    order.params.get(name).and_then(|v| v.parse().ok()).unwrap_or(0)
}

fn operation_of(order: &Order) -> Operation {
    let agent = order.agent.clone().unwrap_or_default();
    Operation {
        resource: order.resource.clone(),
        agent: AgentName {
            class: agent.class,
            provider: Some(agent.provider).filter(|p| !p.is_empty()),
            kind: agent.kind,
        },
        action: order.operation.clone(),
        interval: Duration::from_millis(order.interval_ms),
        timeout: Duration::from_millis(order.timeout_ms),
        start_delay: Duration::from_millis(order.start_delay_ms),
        params: order.params.clone().into_iter().collect(),
        key: order.key.clone(),
    }
}
