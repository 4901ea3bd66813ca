//! Tells the DRBD agent which nodes are fenced, so that it need not wait for DRBD's own timeouts.

use crm_core::cib::Element;
use crm_core::model::status::fencing;
use crm_lrm::operation::Operation;

pub(super) fn with_fenced_nodes(mut operation: Operation, cib: &Element) -> Operation {
    if operation.agent.kind == crm_drbd::AGENT && matches!(&*operation.action, "notify" | "promote")
    {
        let nodes = Vec::from_iter(fencing::fenced_by_devices(cib)).join(" ");
        operation.params.insert(format!("CRM_meta_{}", crm_drbd::FENCED_NODES), nodes);
    }
    operation
}
