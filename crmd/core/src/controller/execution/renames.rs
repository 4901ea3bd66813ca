//! Takes over the running instances of a renamed resource.
//!
//! Many agents name their PID files after the resource, so an instance keeps the name that it was started with until it
//! stops. That name is part of its [`Service`], and thus outlives the daemon.

use crm_core::model::status::{changes, history};
use crm_lrm::operation::STARTED_AS;
use crm_messaging::proto::peer::Order;

use super::{Context, Execution, Outbox, Service};

impl Execution {
    /// Applies the renames in the status. A daemon that was away may have missed their commits.
    pub fn follow_renames(&mut self, cx: &Context, out: &mut Outbox) {
        for ids @ (old, _) in changes::renames(cx.document()) {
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
                    self.take_over(&old, &new, out);
                }
            }
        }
    }

    fn take_over(&mut self, old: &str, new: &str, out: &mut Outbox) {
        let Some(mut service) = self.running.get(old).cloned() else { return };
        if service.meta.entry(STARTED_AS.into()).or_insert_with(|| old.into()) == new {
            service.meta.remove(STARTED_AS);
        }
        let is_inherited = self.inherited.contains(old);
        self.set_running(new, Some(service), out);
        self.inherited.extend(is_inherited.then(|| new.to_string()));
        self.set_running(old, None, out);
        self.cancel_recurring(old, out);
    }
}

/// Adds to an order the name that its resource was started with, if that differs.
pub(super) fn address(known: Option<&Service>, order: &mut Order) {
    if let Some(name) = known.and_then(|it| it.meta.get(STARTED_AS)) {
        order.params.insert(STARTED_AS.into(), name.clone());
    }
}
