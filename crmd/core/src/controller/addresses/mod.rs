//! Announces the addresses of this node again when a copy on another node may have ended.
//!
//! Neighbours send to the host that has announced an address last. If that was another copy, as after a split, they
//! reach nothing once it is gone: the remaining copy is not started, and so does not announce itself.
//!
//! An address becomes *due* when another node joins, is fenced, or reports an operation on its resource. A node that
//! joins may have held and released the address meanwhile, which no history shows. A due address is announced as soon
//! as no other member has it active.
//!
//! An announcement is no order. It is not recorded and nothing waits for it, so other members need not know of it.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::agents::Facts;
use crm_core::model::status::history::{self, ResourceHistory};
use crm_lrm::operation::{AgentName, ExecutionStatus, ExitCode, Operation, OperationResult};
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::Result as OpResult;

use super::context::Context;
use super::events::FencedNode;
use super::execution::Execution;
use super::outbox::Outbox;
use super::{Effect, Service};

/// The action of the built-in address agents. It returns at once, and only announces what the node has.
const ACTION: &str = "reannounce";
const TIMEOUT: Duration = Duration::from_secs(20);

/// The announcements that this node owes.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    /// The IDs of the resources.
    due: BTreeSet<String>,
    /// The executor runs one announcement at a time, so that many addresses cannot delay a recovery.
    is_announcing: bool,
}

impl Addresses {
    pub fn begin_view(&mut self, cx: &Context, execution: &Execution, view: &View) {
        if view.joined.iter().any(|node| *node != cx.local()) {
            self.mark_all_due(execution);
        }
    }

    pub fn on_fenced(&mut self, execution: &Execution, target: &FencedNode) {
        if target.is_off {
            self.mark_all_due(execution);
        }
    }

    fn mark_all_due(&mut self, execution: &Execution) {
        let running = execution.running().iter();
        let addresses = running.filter(|(_, service)| announcer(service).is_some());
        self.due.extend(addresses.map(|(resource, _)| resource.clone()));
    }

    /// The member `from` reports the result of an operation.
    pub fn on_reported(
        &mut self,
        cx: &Context,
        execution: &Execution,
        from: NodeId,
        result: &OpResult,
    ) {
        let is_elsewhere = from != cx.local() || !result.remote.is_empty();
        let service = execution.running().get(&result.resource);

        if is_elsewhere && service.and_then(announcer).is_some() {
            self.due.insert(result.resource.clone());
        }
    }

    /// An agent has finished on this node. A failed announcement is no failure of its resource.
    pub fn on_result(&mut self, result: &OperationResult, out: &mut Outbox) {
        if result.operation.action != ACTION {
            return;
        }
        self.is_announcing = false;

        if result.status != ExecutionStatus::Done || result.exit != ExitCode::OK {
            out.warn(format!(
                "{} could not be announced, so clients may still send to another node: {}",
                result.operation.resource, result.exit_reason
            ));
        }
    }

    /// Starts the next announcement. A partition that may not start resources must not attract clients either.
    pub fn announce(&mut self, cx: &Context, execution: &Execution, out: &mut Outbox) {
        if self.due.is_empty() || self.is_announcing {
            return;
        }
        let may_serve = cx.is_in_sync() && (cx.may_act() || cx.ignores_quorum());
        if !may_serve {
            return;
        }
        self.due.retain(|resource| execution.running().contains_key(resource));

        let is_settled = |resource: &&String| {
            let is_changing = execution.in_progress().any(|order| order.resource == **resource);
            !is_changing && !is_active_elsewhere(cx, resource)
        };
        let Some(resource) = self.due.iter().find(is_settled).cloned() else { return };
        self.due.remove(&resource);

        if let Some(operation) = announcement(&resource, &execution.running()[&resource]) {
            self.is_announcing = true;
            out.push(Effect::Execute(Box::new(operation)));
        }
    }
}

fn is_active_elsewhere(cx: &Context, resource: &str) -> bool {
    let others = cx.members().iter().filter(|node| **node != cx.local());
    let mut histories = others.filter_map(|node| history::resource(cx.document(), *node, resource));
    histories.any(ResourceHistory::is_active)
}

fn announcer(service: &Service) -> Option<&'static str> {
    let agent = service.agent.as_ref()?;
    Facts::of_name(&agent.class, &agent.provider, &agent.kind).announcer
}

/// The built-in agent also announces for an installed one, which has no such action.
fn announcement(resource: &str, service: &Service) -> Option<Operation> {
    let kind = announcer(service)?.to_string();
    let params = service.parameters.iter().chain(&service.meta);

    Some(Operation {
        resource: resource.to_string(),
        agent: AgentName { class: "ocf".into(), provider: Some("crm".into()), kind },
        implementation: None,
        action: ACTION.into(),
        interval: Duration::ZERO,
        timeout: TIMEOUT,
        start_delay: Duration::ZERO,
        params: params.map(|(name, value)| (name.clone(), value.clone())).collect(),
        key: String::new(),
    })
}

#[cfg(test)]
mod tests;
