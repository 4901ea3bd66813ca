//! How many actions of a transition may be in flight.

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::transition::Limits;

/// The default of `batch-limit`: how many actions may be in flight.
const BATCH_LIMIT: usize = 256;

/// How many actions may be in flight, by the cluster properties. Without `node-action-limit`, the executors apply their
/// own limits.
pub fn limits(cib: &Element) -> Limits {
    let limits = Properties::in_force(cib).action_limits();
    Limits {
        all: limits.cluster.unwrap_or(BATCH_LIMIT),
        node: limits.node.unwrap_or(usize::MAX),
        migrations: limits.migrations.unwrap_or(usize::MAX),
    }
}
