//! Executing ordered messages: the same on every member.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::attributes::{self, AttributeChange, set_attribute};
use crm_core::cib::{Element, fencing};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{
    AttributeChange as AttributeMessage, Failure, Fenced, Forget, Order, Result as OpResult,
    Settle, Step,
};

use super::coordinator::Urgency;
use super::features::Feature;
use super::status::{self, Standing};
use super::wire::ring_from_wire;
use super::{Controller, Effect, private_attributes};
use super::{departed, history};

impl Controller {
    /// Executes one message.
    pub(super) fn deliver(&mut self, from: NodeId, body: Body) {
        if let Some((_, applied)) = &mut self.position {
            *applied += 1;
        }
        if self.refused.contains(&from) {
            return;
        }
        self.lease.heard(from);
        match body {
            Body::Commit(commit) => self.deliver_commit(from, commit),
            Body::Stored(stored) => self.deliver_stored(from, &stored),
            Body::Attribute(change) => self.deliver_attribute(from, &change),
            Body::Settle(settle) => self.deliver_settle(from, &settle.changes),
            Body::Ticket(change) => self.deliver_ticket(from, &change),
            Body::Order(order) => self.deliver_order(from, order),
            Body::Result(result) => self.deliver_result(from, &result),
            Body::Forget(forget) => self.deliver_forget(from, &forget),
            Body::Failure(failure) => self.deliver_failure(from, &failure),
            Body::FenceOrder(order) => self.on_fence_order(from, order),
            Body::FenceOutcome(outcome) => self.on_fence_outcome(from, &outcome),
            Body::Fenced(fenced) => self.deliver_fenced(&fenced),
            Body::LeaseOver(lease) => self.deliver_lease_over(from, &lease),
            Body::LeaseTerms(terms) => self.deliver_terms(from, &terms),
            Body::Receipt(receipt) => self.deliver_receipt(from, &receipt),
            Body::Secret(secret) => self.deliver_secret(from, &secret),
            Body::Away(away) => self.deliver_away(from, away.seconds),
            Body::Ask(ask) => self.on_ask(from, ask),
            Body::Inquiry(inquiry) => self.on_inquiry(from, inquiry),
            Body::Finding(finding) => self.on_finding(from, finding),
            Body::Answer(answer) => self.on_answer(&answer),
            Body::Step(step) => self.deliver_step(from, step),
            Body::Nodes(list) => self.deliver_nodes(&list),
            Body::Load(load) => self.deliver_load(from, &load),
            Body::HandOver(order) => self.deliver_hand_over(from, &order),
            Body::Hello(_) | Body::State(_) | Body::Rejoin(_) | Body::Part(_) | Body::Silent(_) => {
            }
        }
    }

    fn deliver_attribute(&mut self, from: NodeId, change: &AttributeMessage) {
        let own = from == self.settings.local;
        let known = if change.damped {
            let due = self.now.mono + Duration::from_millis(change.delay_ms);
            self.damping.announced(change, own.then_some(due));
            attributes::node_id(self.replica.cib(), &change.node).is_some()
        } else {
            self.set_attribute(change)
        };
        if own {
            self.attribute_done(change.request, known, &change.node);
        }
    }

    fn deliver_settle(&mut self, from: NodeId, changes: &[AttributeMessage]) {
        for change in changes {
            let known = self.set_attribute(change);
            if from == self.settings.local {
                self.attribute_done(change.request, known, &change.node);
            }
        }
    }

    /// Says whether the node is known.
    fn set_attribute(&mut self, change: &AttributeMessage) -> bool {
        let (known, changed) = self.apply_attribute(change);
        if changed {
            self.note_due(&format!("the attribute {} has changed", change.name), Urgency::Soon);
        }
        known
    }

    /// Says whether the node is known, and whether its value was another one.
    fn apply_attribute(&mut self, change: &AttributeMessage) -> (bool, bool) {
        self.damping.settled(change);
        let (cib, name, value) = (self.replica.cib(), &change.name, change.value.as_deref());
        let private = private_attributes::is_private(cib, name)
            || (change.private && !private_attributes::is_known(cib, name));
        let mut known = false;
        if private {
            let node = &change.node;
            self.replica
                .update_status(|cib| known = private_attributes::set(cib, node, name, true, value));
            return (known, false);
        }
        let (node, delta, set) = (&change.node, change.delta, &change.set);
        let wanted = AttributeChange { node, name, value, delta, transient: true, set };
        let set = if change.utilization { attributes::set_utilization } else { set_attribute };
        let change_it = |cib: &mut Element| known = set(cib, &wanted);
        let changed = if attributes::replaces_transient(cib, &wanted) {
            self.replica.change_status(change_it);
            true
        } else {
            self.replica.update_status(change_it)
        };
        if changed {
            let value = change.value.as_deref();
            let value = value
                .map_or("(deleted)".into(), |v| crm_core::redact::attribute_value(&change.name, v));
            let text = format!("{} of {} is {value}", change.name, change.node);
            self.event("attribute", &change.node, "", text);
            let value = change.value.as_deref().unwrap_or_default();
            self.alert_attribute(&change.node, &change.name, value);
        }
        if known && change.value.is_none() && change.delta.is_none() {
            self.replica.update_status(|cib| {
                _ = private_attributes::set(cib, &change.node, name, false, None)
            });
        }
        (known, changed)
    }

    /// Ends the wait of values whose time is over.
    pub(super) fn settle_attributes(&mut self) {
        if !self.is_in_step() {
            return;
        }
        let mut changes = self.damping.over(self.now.mono);
        if !changes.is_empty() {
            // Their clients were answered when the wait began, and some are those of other members.
            changes.iter_mut().for_each(|change| change.request = 0);
            self.send(Body::Settle(Settle { changes }));
        }
    }

    fn deliver_order(&mut self, from: NodeId, order: Order) {
        let stale = ring_from_wire(order.ring.as_ref()) != self.ring();
        if stale || self.coordinator != Some(from) {
            // D1: the order of an older coordinator. Its sender has seen the same view and has
            // dropped its transition.
            return;
        }
        let node = NodeId(order.node);
        let name = self.name_of(node);
        if status::standing(self.replica.cib(), node) == Some(Standing::Away) {
            // Its daemon ends before it could watch over the agent.
            return self.order_refused(&order.key);
        }
        if history::is_recorded(&order.operation) && order.agent.is_some() {
            // No two orders have the same key.
            self.replica
                .change_status(|cib| history::record_order(cib, node, &name, &order, self.alike));
        }
        if history::ends_recurring(&order) {
            let reason = format!("{} cancels the recurring operations", order.operation_key);
            self.recurring_ended(node, &order.resource, &reason);
        }
        if node == self.settings.local {
            self.carry_out(order);
        }
    }

    fn deliver_result(&mut self, from: NodeId, result: &OpResult) {
        let name = self.name_of(from);
        let failed = history::is_failure(result) && result.operation != "notify";
        let mut current = true;
        self.replica.update_status(|cib| match result.operation.as_str() {
            "cancel" => {
                history::forget_recurring(cib, from, &result.resource, &result.operation_key)
            }
            "delete" => {
                history::forget_resource(cib, from, &result.resource);
            }
            _ => {
                current = history::record_result(cib, from, &name, result);
                if current && failed && history::is_recorded(&result.operation) {
                    history::count_failure(cib, from, result);
                }
            }
        });
        if !current {
            return;
        }
        self.tell_result(&name, result, failed);
        if from == self.settings.local {
            self.alert_resource(result);
        }
        self.on_result(result, failed);
    }

    fn tell_result(&mut self, name: &str, result: &OpResult, failed: bool) {
        let interval = super::describe::every(result.interval_ms);
        let mut text = format!(
            "{} {}{interval} on {name}: {} ({} ms)",
            result.operation,
            result.resource,
            super::report::outcome_word(result),
            result.exec_ms
        );
        if failed && !result.exit_reason.is_empty() {
            text.push_str(&format!(": {}", result.exit_reason));
        }
        let wrong = failed && !history::is_discovery(result);
        self.tell("operation", name, &result.resource, text, wrong);
    }

    /// The coordinator's transition has begun or ended.
    fn deliver_step(&mut self, from: NodeId, step: Step) {
        let stale = ring_from_wire(step.ring.as_ref()) != self.ring();
        if stale || self.coordinator != Some(from) {
            return;
        }
        // Whoever coordinates next goes on counting.
        self.transitions = self.transitions.max(step.number);
        self.out.push(Effect::Event {
            kind: "transition",
            node: self.name_of(from),
            resource: String::new(),
            text: step.text.clone(),
            failed: step.failed,
            step: Some(Box::new(step)),
        });
    }

    fn deliver_forget(&mut self, from: NodeId, forget: &Forget) {
        if forget.fencing {
            return self.forget_fencing(from, forget);
        }
        let mut cleaned = self.clean_up_holds(forget);
        let nodes = self.nodes_to_clean();
        self.replica.update_status(|cib| {
            for (&node, name) in &nodes {
                let asked = forget.node.is_empty() || forget.node == *name;
                if !asked {
                    continue;
                }
                let known: Vec<_> = history::resources(cib, node).cloned().collect();
                for resource in known {
                    let Some(id) = resource.id() else { continue };
                    if !names(&forget.resource, id) {
                        continue;
                    }
                    if forget.failed_only && !history::has_failure(cib, node, &resource) {
                        continue;
                    }
                    if !forget.history_only {
                        history::forget_counts(cib, node, forget, id);
                    }
                    if forget.counts_only {
                        let op = (forget.operation.as_str(), forget.interval_ms);
                        history::forget_last_failure(cib, node, id, op.0, op.1);
                    } else {
                        history::forget_resource(cib, node, id);
                    }
                    cleaned.push((node, id.to_string()));
                }
            }
        });
        for (node, id) in cleaned.iter().filter(|_| !forget.counts_only) {
            if *node == self.settings.local {
                self.out.push(Effect::CancelAll { resource: id.clone() });
                self.local.forget_recurring(id);
            }
            self.recurring_ended(*node, id, "the history has been cleaned up");
            self.note_news_of(id);
        }
        let text = |(node, id): &(NodeId, String)| format!("{id} on {}", self.name_of(*node));
        let cleaned: Vec<String> = cleaned.iter().map(text).collect();
        if from == self.settings.local {
            self.forgotten(forget.request, cleaned);
        }
        if forget.key.is_empty() {
            self.replan("the history has been cleaned up");
        } else {
            self.finish_by_key(&forget.key);
        }
    }

    /// The nodes whose history a cleanup may erase. That of an unreachable node is the only record of what it may still
    /// run, and no probe can replace it.
    fn nodes_to_clean(&self) -> BTreeMap<NodeId, String> {
        if !self.all_support(Feature::Release02) {
            return self.settings.nodes.clone();
        }
        let cib = self.replica.cib();
        let fencing = status::property_is_on(cib, "stonith-enabled", true);
        let is_cleanable = |(node, _): &(NodeId, &str)| match status::standing(cib, *node) {
            Some(Standing::Leased | Standing::Away) => false,
            Some(Standing::Lost) => !fencing,
            _ => true,
        };
        departed::in_status(cib).filter(is_cleanable).map(|(n, name)| (n, name.into())).collect()
    }

    /// What was recorded of fencing decides nothing: there is nothing to plan.
    fn forget_fencing(&mut self, from: NodeId, forget: &Forget) {
        let node = Some(forget.node.as_str()).filter(|node| !node.is_empty());
        let mut forgotten = Vec::new();
        self.replica.update_status(|cib| forgotten = fencing::forget(cib, node));
        if from == self.settings.local {
            self.forgotten(forget.request, forgotten);
        }
    }

    /// Somebody says that a resource has failed: recorded as Pacemaker does, as the failure of an
    /// operation `asyncmon` that nobody ordered.
    fn deliver_failure(&mut self, from: NodeId, failure: &Failure) {
        let node = self.node_named(&failure.node);
        let agent = node.and_then(|node| {
            let known = history::resources(self.replica.cib(), node)
                .find(|r| r.id() == Some(&failure.resource))?;
            let part = |name| known.attr(name).unwrap_or_default().to_string();
            Some(crm_messaging::proto::peer::Agent {
                class: part("class"),
                provider: part("provider"),
                kind: part("type"),
            })
        });
        let known = agent.is_some();
        if let (Some(node), Some(agent)) = (node, agent) {
            let result = OpResult {
                key: NOBODYS_KEY.into(),
                resource: failure.resource.clone(),
                agent: Some(agent),
                operation: "asyncmon".into(),
                rc: 1,
                exit_reason: failure.reason.clone(),
                last_change: failure.time_s,
                count: "++".into(),
                call_id: self.local_call_after(node, &failure.resource),
                ..OpResult::default()
            };
            let name = self.name_of(node);
            self.replica.update_status(|cib| {
                history::record_result(cib, node, &name, &result);
                history::count_failure(cib, node, &result);
            });
            self.tell_result(&name, &result, true);
            if node == self.settings.local {
                self.alert_resource(&result);
            }
            self.note_news_of(&failure.resource);
            self.replan(&format!("{} has failed on {name}", failure.resource));
        }
        if from == self.settings.local {
            self.failure_recorded(failure.request, known, failure);
        }
    }

    /// A call id that sorts after everything recorded of the resource.
    fn local_call_after(&self, node: NodeId, resource: &str) -> u64 {
        history::resources(self.replica.cib(), node)
            .filter(|r| r.id() == Some(resource))
            .flat_map(|r| r.children())
            .filter_map(|op| op.attr("call-id")?.parse::<u64>().ok())
            .max()
            .unwrap_or(0)
            + 1
    }

    fn deliver_fenced(&mut self, fenced: &Fenced) {
        let Some((target, name)) = self.fencing_target(&fenced.target) else {
            // There is no state to write, but the job has ended.
            return self.fencing_recorded(fenced);
        };
        if self.eras && is_recorded(self.replica.cib(), &fenced.order) {
            // Another member has told of it before.
            return;
        }
        let is_cleared = fenced.action != "on" || !self.all_support(Feature::Release02);
        let off = fenced.success && fenced.action != "on";
        let here =
            fenced.returned || self.view.as_ref().is_some_and(|v| v.members.contains(&target));
        let ended = off && !fenced.returned && (!here || self.still_in_view(&name));
        // The device was faster than the ring. Who is off now is not to be fenced for being missed.
        let unnoticed = fenced.unnoticed_in.is_some()
            && ring_from_wire(fenced.unnoticed_in.as_ref()) == self.ring();
        let keeps_holds = self.may_outlive_fencing(target, &fenced.device);
        self.replica.update_status(|cib| {
            if off && (!here || unnoticed) {
                status::set_standing(cib, target, &name, Standing::Fenced);
            }
            let state = status::node_state_mut(cib, target, &name);
            if !fenced.success {
                state.set_attr("fence-trouble", &fenced.message);
            } else if is_cleared || here {
                state.remove_attr("fence-trouble");
            }
            record_fencing(cib, fenced);
        });
        if off && !here {
            self.note_ended(target, fenced);
            match keeps_holds {
                true => self.replan("resources are held on a node that has no armed watchdog"),
                false => self.release_holds(target),
            }
        } else if off && unnoticed {
            self.release_holds(target);
        }
        // The plan under way knows that they come.
        for change in &fenced.attributes {
            self.apply_attribute(change);
        }
        let text = match fenced.success {
            true => format!("{} of {} confirmed by {}", fenced.action, name, fenced.device),
            false => format!("{} of {} failed: {}", fenced.action, name, fenced.message),
        };
        self.tell("fencing", &name, "", text, !fenced.success);
        self.alert_fencing(fenced);
        if fenced.success {
            self.answer_fenced(fenced);
        }
        if ended {
            self.out.push(Effect::DeclareDead(target));
            self.on_own_fencing(target);
        }
        self.fencing_recorded(fenced);
    }
}

/// The key of a failure that no transition asked about.
const NOBODYS_KEY: &str = "0:0:0:00000000-0000-0000-0000-000000000000";

/// Whether a request for `asked` means the resource recorded as `id`.
fn names(asked: &str, id: &str) -> bool {
    asked.is_empty() || asked == id || id.split_once(':').is_some_and(|(base, _)| base == asked)
}

/// Whether the status has what came of this order to a device.
fn is_recorded(cib: &Element, order: &str) -> bool {
    let mut events = cib.at(&["status", "fence_history"]).into_iter().flat_map(Element::children);
    !order.is_empty() && events.any(|event| event.attr("order") == Some(order))
}

/// Puts a fencing attempt that has ended into the status.
fn record_fencing(cib: &mut Element, fenced: &Fenced) {
    let mut event = Element::new("fence_event")
        .with("target", &fenced.target)
        .with("action", &fenced.action)
        .with("device", &fenced.device)
        .with("delegate", &fenced.executor)
        .with("client", &fenced.client)
        .with("status", if fenced.success { "success" } else { "failed" })
        .with("exit-reason", &fenced.message)
        .with("completed", (fenced.time_ms / 1000).to_string());
    if !fenced.order.is_empty() {
        event.set_attr("order", &fenced.order);
    }
    fencing::record(cib, event);
}
