//! Adjustments of the scheduler's input that the coordinator and the status display have in common.

use super::Element;

/// Replaces every value of a property by one in a new set.
pub fn override_property(input: &mut Element, set_id: &str, name: &str, value: &str) {
    let config = input.child_or_insert("configuration").child_or_insert("crm_config");
    config.children_mut().for_each(|set| set.retain(|pair| pair.attr("name") != Some(name)));
    let pair = Element::new("nvpair")
        .with("id", format!("{set_id}-policy"))
        .with("name", name)
        .with("value", value);
    let mut set = Element::new("cluster_property_set").with("id", set_id);
    set.push(pair);
    config.push(set);
}

/// Makes every resource unmanaged, for an engine on which that is the only safe state without fencing.
pub fn manage_nothing(input: &mut Element) {
    override_property(input, "unfenced", "maintenance-mode", "true");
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
