//! The constraints, or *bans*, that allow only the node with the newest data to promote a DRBD clone.
//!
//! DRBD's fence handler sets one before the primary continues alone, and its unfence handler removes that. If no
//! handler has set one, the daemon keeps its own. Both IDs begin with [`DRBD_CONSTRAINT`] and end with the clone's.

use super::DRBD_CONSTRAINT;
use crate::cib::Element;

/// Follows [`DRBD_CONSTRAINT`] in the ID of the daemon's ban. A handler's ID has a hyphen there.
const BY_DAEMON: &str = ".crmd-";

/// The ID of the handler's ban.
pub fn handler_id(resource: &str, clone: &str) -> String {
    format!("{DRBD_CONSTRAINT}-{resource}-{clone}")
}

/// The ID of the daemon's ban.
pub fn daemon_id(clone: &str) -> String {
    format!("{DRBD_CONSTRAINT}{BY_DAEMON}{clone}")
}

/// Whether an ID is that of the daemon's ban, or of a part of it.
pub fn is_by_daemon(id: &str) -> bool {
    id.strip_prefix(DRBD_CONSTRAINT).is_some_and(|rest| rest.starts_with(BY_DAEMON))
}

/// The handler's ban, exactly as DRBD's script writes it.
pub fn by_handler(node: &str, resource: &str, clone: &str) -> Element {
    let id = handler_id(resource, clone);
    let rule_id = format!("{DRBD_CONSTRAINT}-{resource}-rule-{clone}");
    let expression_id = format!("{DRBD_CONSTRAINT}-{resource}-expr-{clone}");
    promotion_only_on(node, clone, [id, rule_id, expression_id])
}

/// The daemon's ban.
pub fn by_daemon(node: &str, clone: &str) -> Element {
    let id = daemon_id(clone);
    let rule_id = format!("{id}-rule");
    let expression_id = format!("{id}-expression");
    promotion_only_on(node, clone, [id, rule_id, expression_id])
}

fn promotion_only_on(node: &str, clone: &str, ids: [String; 3]) -> Element {
    let [id, rule_id, expression_id] = ids;

    let expression = Element::new("expression")
        .with("attribute", "#uname")
        .with("operation", "ne")
        .with("value", node)
        .with("id", expression_id);
    let rule = Element::new("rule")
        .with("role", "Master")
        .with("score", "-INFINITY")
        .with("id", rule_id)
        .with_child(expression);
    Element::new("rsc_location").with("rsc", clone).with("id", id).with_child(rule)
}

/// The bans in a CIB, of the handlers and of the daemon.
pub fn all(cib: &Element) -> impl Iterator<Item = &Element> {
    let constraints = cib.at(&["configuration", "constraints"]).into_iter();
    let is_ban = |ban: &&Element| ban.id().is_some_and(|id| id.starts_with(DRBD_CONSTRAINT));
    constraints.flat_map(Element::children).filter(is_ban)
}

/// The node on which a ban allows the promotion.
pub fn allowed_node(ban: &Element) -> Option<&str> {
    ban.child("rule")?.child("expression")?.attr("value")
}

/// The clones in a CIB that manage the DRBD resource with this name, whatever their agent.
pub fn clones_of<'a>(cib: &'a Element, resource: &'a str) -> impl Iterator<Item = &'a Element> {
    let names_resource = move |pair: &Element| {
        pair.attr("name") == Some("drbd_resource") && pair.attr("value") == Some(resource)
    };

    let tops = cib.at(&["configuration", "resources"]).into_iter().flat_map(Element::children);
    tops.filter(|top| matches!(top.name(), "clone" | "master"))
        .filter(move |clone| clone.descendants().any(names_resource))
}
