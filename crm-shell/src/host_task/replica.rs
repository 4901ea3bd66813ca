//! The tasks that concern a replicated database server.

use crm_api::task::replica::ReplicaTask;
use serde_json::Value;

use super::Result;

pub(super) fn perform(task: ReplicaTask) -> Result<Value> {
    match task {}
}
