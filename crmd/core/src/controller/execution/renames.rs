//! Takes over the running instances of a renamed resource.
//!
//! A rename leaves a resource running, so its [`Service`] (the agent and parameters that it runs with) moves to the new
//! name. A resource is renamed in this way only if its agent ignores the resource ID. Any other resource is stopped, and
//! started under its new name.
//!
//! A stored `Service` may have [`STARTED_AS`], if its instance has been running since release 0.4 renamed it from `a` to
//! `b`. Its agent is then called with `a` until the instance stops. The operations of a new resource `a` with the same
//! agent would act on that instance, so they are marked with [`ID_USED_BY`], and the executor does not run them.

use crm_core::model::status::changes::{self, Renamed};
use crm_core::model::status::history;
use crm_lrm::operation::{ID_USED_BY, STARTED_AS};
use crm_messaging::proto::peer::Order;

use super::{Context, Execution, Outbox, Service};

impl Execution {
    /// Applies all renames that the status lists, not only the latest: a daemon that was offline has missed commits.
    pub fn follow_renames(&mut self, cx: &Context, out: &mut Outbox) {
        for Renamed { old, new } in changes::renames(cx.document()) {
            for old_name in self.running_with_prefix(old) {
                let Some(new_name) = changes::renamed(&old_name, (old, new)) else { continue };

                // A rename moves the operation history to the new name. If the old name has a history nevertheless,
                // the scheduler knows this instance by that name, and will order its stop under that name.
                if history::resource(cx.document(), cx.local(), &old_name).is_none() {
                    self.take_over(&old_name, &new_name, out);
                }
            }
        }
    }

    /// The running resources whose names begin with `prefix`. The name of an instance is `ID` or `ID:NUMBER`.
    /// The result can include other IDs with the same prefix, for which [`changes::renamed`] returns none.
    fn running_with_prefix(&self, prefix: &str) -> Vec<String> {
        let names = self.running.range(prefix.to_string()..).map(|(name, _)| name);
        names.take_while(|name| name.starts_with(prefix)).cloned().collect()
    }

    /// Moves a running instance from its old name to its new name.
    fn take_over(&mut self, old: &str, new: &str, out: &mut Outbox) {
        let Some(mut service) = self.running.get(old).cloned() else { return };
        // The instance has been renamed back to the ID with which it was started.
        if service.meta.get(STARTED_AS).is_some_and(|id| id == new) {
            service.meta.remove(STARTED_AS);
        }

        let is_inherited = self.inherited.contains(old);
        self.set_running(new, Some(service), out);
        // An instance that an earlier daemon has left running stays `inherited` under its new name. Its first probe
        // then uses the parameters that it runs with, and finds it even if the configured ones have changed.
        if is_inherited {
            self.inherited.insert(new.to_string());
        }

        self.set_running(old, None, out);
        self.cancel_recurring(old, out);
    }

    /// Adds a parameter to an order that a rename of release 0.4 affects: [`STARTED_AS`] if its resource was started
    /// under another ID, or [`ID_USED_BY`] if another resource still runs under the ID of this one.
    pub(super) fn add_rename_params(&self, order: &mut Order) {
        let own = self.running.get(&order.resource);
        if let Some(id) = own.and_then(|service| service.meta.get(STARTED_AS)) {
            order.params.insert(STARTED_AS.into(), id.clone());
            return;
        }

        // Agents of other classes do not receive the ID.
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
