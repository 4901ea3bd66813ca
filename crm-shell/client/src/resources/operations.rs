//! The operations that the status section records.

use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use serde::Serialize;

use super::base_name;
use super::names::primitives;

/// A recorded operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Operation {
    /// The primitive, with its instance number if that is recorded.
    pub resource: String,
    /// Where it ran.
    pub node: String,
    /// `start`, `monitor`, ...
    pub operation: Option<String>,
    /// Zero unless it recurs.
    pub interval_ms: i64,
    /// The exit code of the agent.
    pub exit_code: Option<i64>,
    /// The execution status: -1 pending, 0 done, 1 cancelled, 2 timed out, and others for errors.
    pub status: Option<i64>,
    /// The exit reason of the agent.
    pub reason: Option<String>,
    /// When its result last changed, in seconds of the epoch.
    pub time: Option<i64>,
    /// How long it ran.
    pub run_ms: Option<i64>,
}

/// The recorded operations, optionally only those of one resource or tag, and of one node.
pub fn recorded(cib: &Element, resource: Option<&str>, on: Option<&str>) -> Vec<Operation> {
    let wanted = resource.map(|id| primitives(cib, &Configuration::new(cib), id));
    let number = |op: &Element, name: &str| op.attr(name).and_then(|value| value.parse().ok());
    let mut all = Vec::new();
    for state in cib.child("status").into_iter().flat_map(|s| s.children_named("node_state")) {
        let node = state.attr("uname").or(state.id()).unwrap_or_default();
        if on.is_some_and(|on| on != node) {
            continue;
        }
        for history in state.descendants().filter(|e| e.name() == "lrm_resource") {
            let name = history.id().unwrap_or_default();
            if wanted.as_ref().is_some_and(|ids| !ids.iter().any(|id| id == base_name(name))) {
                continue;
            }
            all.extend(history.children_named("lrm_rsc_op").map(|op| Operation {
                resource: name.into(),
                node: node.into(),
                operation: op.attr("operation").map(str::to_string),
                interval_ms: number(op, "interval").unwrap_or(0),
                exit_code: number(op, "rc-code"),
                status: number(op, "op-status"),
                reason: op.attr("exit-reason").filter(|r| !r.is_empty()).map(str::to_string),
                time: number(op, "last-rc-change"),
                run_ms: number(op, "exec-time"),
            }));
        }
    }
    all
}
