//! Takes over the running instances of a renamed resource.
//!
//! Release 0.4 also renames instances whose agents depend on the ID. Those keep the ID that they were started with until they
//! stop. It is part of their [`Service`], and thus outlives the daemon.

use crm_core::model::status::changes::{self, AgentSees, Renamed};
use crm_core::model::status::history;
use crm_lrm::operation::{ID_USED_BY, STARTED_AS};
use crm_messaging::proto::peer::Order;

use super::{Context, Execution, Outbox, Service};

impl Execution {
    /// Applies the renames in the status. A daemon that was away may have missed their commits.
    pub fn follow_renames(&mut self, cx: &Context, out: &mut Outbox) {
        for Renamed { old, new, agent_sees } in changes::renames(cx.document()) {
            let ids = (old, new);
            let names = self
                .running
                .range(old.to_string()..)
                .map(|(name, _)| name)
                .take_while(|it| it.starts_with(old));
            for (old, new) in Vec::from_iter(
                names.filter_map(|it| Some((it.clone(), changes::renamed(it, ids)?))),
            ) {
                // What has a history under its old name is stopped under that name.
                if history::resource(cx.document(), cx.local(), &old).is_none() {
                    self.take_over(&old, &new, agent_sees, out);
                }
            }
        }
    }

    fn take_over(&mut self, old: &str, new: &str, agent_sees: AgentSees, out: &mut Outbox) {
        let Some(mut service) = self.running.get(old).cloned() else { return };
        if agent_sees == AgentSees::OldId {
            service.meta.entry(STARTED_AS.into()).or_insert_with(|| old.into());
        }
        if service.meta.get(STARTED_AS).is_some_and(|id| id == new) {
            service.meta.remove(STARTED_AS);
        }
        let is_inherited = self.inherited.contains(old);
        self.set_running(new, Some(service), out);
        self.inherited.extend(is_inherited.then(|| new.to_string()));
        self.set_running(old, None, out);
        self.cancel_recurring(old, out);
    }

    /// Adds to an order the ID that its resource was started with, or the resource that still runs under its ID.
    pub(super) fn address(&self, order: &mut Order) {
        let own = self.running.get(&order.resource);
        if let Some(id) = own.and_then(|service| service.meta.get(STARTED_AS)) {
            order.params.insert(STARTED_AS.into(), id.clone());
            return;
        }

        // Other classes of agents are not told the ID.
        if order.agent.as_ref().is_none_or(|agent| agent.class != "ocf") {
            return;
        }
        let uses_id = |service: &Service| {
            service.agent == order.agent && service.meta.get(STARTED_AS) == Some(&order.resource)
        };
        if let Some((owner, _)) = self.running.iter().find(|(_, service)| uses_id(service)) {
            order.params.insert(ID_USED_BY.into(), owner.clone());
        }
    }
}
