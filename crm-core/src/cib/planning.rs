//! Adjustments of the scheduler's input that the coordinator and the status display have in common.

use super::Element;

/// The attribute of a remote node's `node_state` that makes the scheduler take its history for current although the node
/// is offline, and leave those resources alone. Only the scheduler's input has it.
const HELD: &str = "holds_resources";

/// Shows the selected resources as still running, unmanaged, on a remote node that is not connected.
pub fn hold_on_remote_node(input: &mut Element, node: &str, is_held: impl Fn(&str) -> bool) {
    let is_meant =
        |state: &Element| state.id() == Some(node) && state.attr("remote_node").is_some();
    let Some(state) = input.child_mut("status").and_then(|all| all.find_child_mut(is_meant)) else {
        return;
    };
    state.set_attr(HELD, "true");
    if let Some(histories) = state.at_mut(&["lrm", "lrm_resources"]) {
        histories.retain(|history| history.id().is_some_and(&is_held));
    }
}

/// Erases the history of fence devices on nodes that have left cleanly.
///
/// A device is started only within a daemon, so it ends with the daemon even if it was unmanaged. Its history would get
/// the node fenced as soon as the device is managed again.
pub fn forget_devices_of_stopped_nodes(input: &mut Element) {
    let has_left = |state: &Element| {
        state.attr("crmd") == Some("offline") && state.attr("expected") == Some("down")
    };
    if !input.child("status").is_some_and(|status| status.children().any(has_left)) {
        return;
    }
    for state in input.child_or_insert("status").children_mut().filter(|state| has_left(state)) {
        if let Some(histories) = state.at_mut(&["lrm", "lrm_resources"]) {
            histories.retain(|history| history.attr("class") != Some("stonith"));
        }
    }
}
