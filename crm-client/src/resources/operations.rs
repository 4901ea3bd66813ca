//! The operations that the status section records.

use crm_core::cib::Element;
use crm_core::model::status::node_states;
use crm_language::configuration::Configuration;
use schemars::JsonSchema;
use serde::Serialize;

use super::base_name;
use super::names::primitives;

/// A recorded operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Operation {
    /// The primitive, with its instance number if that is recorded.
    pub resource: String,
    /// Where it ran.
    pub node: String,
    /// `start`, `monitor`, ...
    pub operation: String,
    /// Zero unless it recurs.
    pub interval_ms: u64,
    /// The exit code of the agent.
    pub exit_code: Option<i32>,
    /// The execution status: -1 pending, 0 done, 1 cancelled, 2 timed out, and others for errors.
    pub status: Option<i32>,
    /// The exit reason of the agent.
    pub reason: Option<String>,
    /// When its result last changed, in seconds of the epoch.
    pub time: Option<i64>,
    /// How long it ran.
    pub run_ms: Option<u64>,
}

/// The recorded operations, optionally only those of one resource or tag, and of one node.
pub fn recorded(cib: &Element, resource: Option<&str>, on: Option<&str>) -> Vec<Operation> {
    let wanted = resource.map(|id| primitives(cib, &Configuration::new(cib), id));
    let mut all = Vec::new();
    for state in node_states(cib) {
        let node = state.name().or(state.id()).unwrap_or_default();
        if on.is_some_and(|on| on != node) {
            continue;
        }
        for history in state.resources() {
            let name = history.id();
            if wanted.as_ref().is_some_and(|ids| !ids.iter().any(|id| id == base_name(name))) {
                continue;
            }
            all.extend(history.operations().map(|op| Operation {
                resource: name.into(),
                node: node.into(),
                operation: op.name().into(),
                interval_ms: op.interval_ms(),
                exit_code: op.exit_code(),
                status: op.status(),
                reason: op.exit_reason().filter(|reason| !reason.is_empty()).map(str::to_string),
                time: op.changed_at(),
                run_ms: op.run_ms(),
            }));
        }
    }
    all
}
