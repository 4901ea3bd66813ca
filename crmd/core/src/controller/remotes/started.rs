//! What the resources on remote nodes were started with. Every member notes that, because any of them may hold the
//! connection when a resource has to be stopped after its parameters have changed.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::model::status::history;
use crm_messaging::proto::peer::Order;

use crate::controller::Service;
use crate::controller::execution::orders::{ACTIVATING, is_probe, service_of};

/// By node and resource: the digest of the parameters, and the parameters.
#[derive(Clone, Debug, Default)]
pub(super) struct Started(BTreeMap<(String, String), (String, Service)>);

impl Started {
    /// Notes an order that the history does not have yet. For a stop, returns what its resource runs with, if the history
    /// confirms that: this member may have missed a restart.
    pub(super) fn on_order(&mut self, cib: &Element, order: &Order) -> Option<Service> {
        if order.remote.is_empty() {
            return None;
        }
        let key = (order.remote.clone(), order.resource.clone());
        let entry = || (order.digest.clone(), service_of(order));
        match order.operation.as_str() {
            "stop" => {
                let (digest, service) = self.0.remove(&key)?;
                let recorded = history::resource(cib, &order.remote, &order.resource)?;
                let is_current = recorded.operations().any(|op| op.digest() == Some(&digest));
                return is_current.then_some(service);
            }
            "delete" => _ = self.0.remove(&key),
            operation if ACTIVATING.contains(&operation) => _ = self.0.insert(key, entry()),
            _ if is_probe(order) => _ = self.0.entry(key).or_insert_with(entry),
            _ => {}
        }
        None
    }
}
