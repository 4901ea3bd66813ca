//! Turns the actions of a transition graph into the messages that have them executed.
//!
//! An [`Order`] has one member run an operation, on itself or on a remote node that it is connected to. A [`Forget`]
//! has all members erase fail counts or an operation history. Both carry a [`TransitionKey`], which comes back with the
//! result and identifies the action. Fencing actions do not pass through here.

use crm_core::model::status::history::{self, TransitionKey};
use crm_core::scheduler::digest::recorded;
use crm_core::scheduler::model::Table;
use crm_core::transition::{Action, ActionKind, Graph};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Agent, Forget, Order};
use crm_rules::actions::executor_of;

use super::remote;
use crate::controller::cib::calls::Host;
use crate::controller::cib::configuration::DEFAULT_TIMEOUT_MS;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The value of [`Order::count`] with which a failure adds one to the fail count.
const INCREMENT: &str = "++";
/// The value of [`Order::count`] with which a failure leaves the fail count as it is.
const NOT_COUNTED: &str = "";

/// What a [`Forget`] message erases.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Erase {
    FailCounts,
    History,
}

/// Sends the message for an action of the transition with this `number`, if it needs one. Returns false if the action
/// cannot be executed.
///
/// `current_graph` is the graph of the current transition, whose settings decide how a failure counts.
pub(super) fn send(
    cx: &Context,
    number: u64,
    action: &Action,
    current_graph: Option<&Graph>,
    out: &mut Outbox,
) -> bool {
    let key = TransitionKey {
        action: action.id.0,
        transition: number,
        target_rc: action.expected_rc(),
        coordinator: cx.settings().incarnation.clone(),
    };

    match (action.kind, action.operation.as_str()) {
        (ActionKind::Pseudo, _) => true,
        (ActionKind::CrmEvent, remote::ANNOUNCE) => {
            remote::announce(cx, action, out);
            true
        }
        (ActionKind::CrmEvent, "clear_failcount") => {
            send_cleanup(action, &key, Erase::FailCounts, out)
        }
        (ActionKind::CibEvent, _) => send_cleanup(action, &key, Erase::History, out),
        (ActionKind::CrmEvent | ActionKind::RscOp, _) => {
            let fail_count = fail_count_update(action, current_graph);
            let Some(order) = build_order(cx, action, &key, fail_count) else {
                out.warn(format!("{} cannot be executed: no such node", action.key));
                return false;
            };

            let is_repetition = is_postponed(action) && awaits_first_run(cx, &order);
            // Every plan repeats a delayed action until its first run, and a new order would restart the delay.
            if !is_repetition {
                out.send(Body::Order(order));
            }
            true
        }
    }
}

/// Whether the first run of a recurring action is delayed. Nothing waits for its result, because that may take a day.
pub(super) fn is_postponed(action: &Action) -> bool {
    action.is_recurring() && action.start_delay_ms() > 0
}

/// Whether the same operation is already waiting for its first run.
fn awaits_first_run(cx: &Context, order: &Order) -> bool {
    let host = Host::of(NodeId(order.node), &order.remote);
    history::pending(cx.document(), &host).any(|(_, operation)| {
        operation.key() == Some(&order.operation_key) && operation.digest() == Some(&order.digest)
    })
}

/// Sends the message that erases fail counts or history. Returns false if the action lacks its resource or node.
fn send_cleanup(action: &Action, key: &TransitionKey, erase: Erase, out: &mut Outbox) -> bool {
    let Some(resource) = &action.resource else { return false };
    // An empty node name would erase it on all nodes.
    let Some(node) = &action.node else { return false };

    out.send(Body::Forget(Forget {
        resource: resource.id.clone(),
        node: node.name.clone(),
        counts_only: erase == Erase::FailCounts,
        history_only: erase == Erase::History,
        key: key.to_string(),
        ..Forget::default()
    }));
    true
}

/// What a failure of an action does to the fail count: [`INCREMENT`], [`NOT_COUNTED`], or a fixed value.
fn fail_count_update(action: &Action, current_graph: Option<&Graph>) -> String {
    // Without a current transition, the default settings apply.
    let settings = || current_graph.map(|graph| graph.settings.clone()).unwrap_or_default();

    let update = match action.operation.as_str() {
        "start" => settings().failed_start_offset,
        "stop" => settings().failed_stop_offset,
        "promote" | "demote" => INCREMENT.into(),
        "notify" | "cancel" | "delete" => NOT_COUNTED.into(),
        // Of the other operations, only recurring ones count. A probe, for example, does not.
        _ if action.interval_ms() == 0 => NOT_COUNTED.into(),
        _ => INCREMENT.into(),
    };
    // In the settings of a graph, an offset of 1 means an increment, not a fail count of 1.
    if update == "1" { INCREMENT.into() } else { update }
}

/// The order for an action; none if its node is unknown.
fn build_order(
    cx: &Context,
    action: &Action,
    key: &TransitionKey,
    fail_count: String,
) -> Option<Order> {
    let node = cx.node_named(executor_of(action)?)?;
    let resource = action.resource.as_ref();

    // In an order, an empty string stands for no remote node, no resource, no long ID and no provider.
    let remote_node = remote::node_of(cx, action).unwrap_or_default();
    let resource_name = running_name(cx, &Host::of(node, remote_node), action);
    let long_id = resource.and_then(|resource| resource.long_id.clone()).unwrap_or_default();
    let agent = resource.map(|resource| Agent {
        class: resource.agent.class.clone(),
        provider: resource.agent.provider.clone().unwrap_or_default(),
        kind: resource.agent.kind.clone(),
    });

    Some(Order {
        ring: cx.wire_ring(),
        node: node.0,
        remote: remote_node.into(),
        key: key.to_string(),
        resource: resource_name.unwrap_or_default().into(),
        long_id,
        agent,
        operation: action.operation.clone(),
        operation_key: operation_key(action, resource_name),
        // A `cancel` has the interval of the monitor that it cancels, but does not recur itself.
        interval_ms: if action.operation == "cancel" { 0 } else { action.interval_ms() },
        timeout_ms: action.timeout_ms().unwrap_or(DEFAULT_TIMEOUT_MS),
        start_delay_ms: action.start_delay_ms(),
        params: action.attributes.clone(),
        digest: parameter_digest(action),
        count: fail_count,
        time_ms: cx.now.wall_ms,
        shutdown_lock: action.shutdown_lock.unwrap_or(0),
    })
}

/// The name under which the resource of an action runs on a node.
///
/// That is normally its ID. But if a clone is changed from globally unique to anonymous, a running instance keeps its
/// numbered name, such as `ip:1`, until it stops. The scheduler does not always know that number and, as in Pacemaker,
/// would keep stopping `ip` forever.
fn running_name<'a>(cx: &'a Context, host: &Host, action: &'a Action) -> Option<&'a str> {
    let id = action.resource.as_ref()?.id.as_str();
    if action.meta("globally_unique") != Some("false") {
        return Some(id);
    }

    let active_instances = history::resources(cx.document(), host)
        .filter(|instance| history::base(instance.id()) == id && instance.is_active())
        .map(|instance| instance.id());
    Some(active_instances.min().unwrap_or(id))
}

/// The key of an action's entry in the operation history, or the graph's key if it gets no entry.
fn operation_key(action: &Action, resource_name: Option<&str>) -> String {
    match resource_name {
        // The graph's key has the number of an instance, which histories leave out.
        Some(name) if history::is_recorded(&action.operation) => {
            history::operation_key(name, &action.operation, action.interval_ms())
        }
        _ => action.key.clone(),
    }
}

/// The digest of an action's parameters, as the operation history records it.
fn parameter_digest(action: &Action) -> String {
    let mut parameters = Table::default();
    for (name, value) in &action.attributes {
        parameters.set(name.as_str(), value.as_str());
    }

    let interval_ms = u32::try_from(action.interval_ms()).unwrap_or(u32::MAX);
    recorded(&parameters, interval_ms, None, &[]).digest
}
