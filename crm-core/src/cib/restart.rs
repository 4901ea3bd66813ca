//! Restart requests in the configuration.
//!
//! A restart stops a resource with a `target-role` in a meta attribute set of its own, which outranks the
//! administrator's sets and leaves them untouched. The coordinator removes such a set when its resource has stopped or
//! the cluster is idle, so the resource starts again even if the client that asked has gone. The restart of a clone on
//! one node is a ban instead, which the coordinator removes when the cluster is idle.
//!
//! A partition that cannot commit could not remove them. It marks them as abandoned in the status, and plans without them.

use super::Element;
use super::attributes::xml_id;

/// The id of a request is this prefix and the id of its resource.
const PREFIX: &str = "cli-restart-";
const ROLE: &str = "target-role";

fn is_resource(element: &Element) -> bool {
    matches!(element.name(), "primitive" | "group" | "clone" | "master" | "bundle")
}

/// Whether a set or a constraint has been added to request a restart.
pub fn is_part_of_request(element: &Element) -> bool {
    element.id().is_some_and(|id| id.starts_with(PREFIX))
}

fn is_request(set: &Element) -> bool {
    set.name() == "meta_attributes" && is_part_of_request(set)
}

fn is_role(pair: &Element) -> bool {
    pair.attr("name") == Some(ROLE)
}

fn has_request(resource: &Element) -> bool {
    resource.children().filter(|set| is_request(set)).flat_map(Element::children).any(is_role)
}

/// Requests a restart of a resource. Its members get a request too, because a role of their own would win over
/// that of their container.
pub fn request(resource: &mut Element) {
    resource.children_mut().filter(|child| is_resource(child)).for_each(request);
    let id = format!("{PREFIX}{}", resource.id().unwrap_or_default());
    put_request(resource, &id, "INFINITY");
    // This value also removes what sets of a higher rank have said.
    let resets = |pair: &Element| {
        is_role(pair) && pair.attr("value").is_some_and(|it| it.eq_ignore_ascii_case("#default"))
    };
    if resource.children_named("meta_attributes").flat_map(Element::children).any(resets) {
        put_request(resource, &format!("{id}.last"), "-INFINITY");
    }
}

fn put_request(resource: &mut Element, id: &str, score: &str) {
    let pair = Element::new("nvpair")
        .with("id", format!("{id}-{ROLE}"))
        .with("name", ROLE)
        .with("value", "Stopped");
    match resource.find_child_mut(|set| set.id() == Some(id)) {
        Some(set) => {
            set.retain(|pair| !is_role(pair));
            set.push(pair);
        }
        None => {
            let set = Element::new("meta_attributes").with("id", id).with("score", score);
            resource.push(set.with_child(pair));
        }
    }
}

/// Requests a restart of the instances of a clone or bundle on one node.
pub fn request_on(configuration: &mut Element, resource: &str, node: &str) {
    let id = xml_id(&format!("{PREFIX}{resource}-on-{node}"));
    let constraints = configuration.child_or_insert("constraints");
    constraints.retain(|constraint| constraint.id() != Some(&id));
    let ban = Element::new("rsc_location").with("id", id).with("rsc", resource);
    constraints.push(ban.with("node", node).with("score", "-INFINITY"));
}

fn is_ban(constraint: &Element) -> bool {
    constraint.name() == "rsc_location" && constraint.id().is_some_and(|id| id.starts_with(PREFIX))
}

/// Removes from a `cib` element a request that [`pending_in`] lists, or those within the resource with this id.
pub fn finish(cib: &mut Element, id: &str) {
    if let Some(constraints) = cib.at_mut(&["configuration", "constraints"]) {
        constraints.retain(|it| !(is_ban(it) && it.id() == Some(id)));
    }
    let resources = cib.at_mut(&["configuration", "resources"]);
    resources.and_then(|all| all.find_id_mut(id)).into_iter().for_each(remove);
}

/// Removes all requests from a `cib` element.
pub fn finish_all(cib: &mut Element) {
    let ids: Vec<String> = pending_in(cib).into_iter().map(String::from).collect();
    ids.iter().for_each(|id| finish(cib, id));
}

/// Removes the requests of a resource and its members, or of the whole `resources` section. Other attributes that
/// were put into such a set meanwhile are kept.
fn remove(resource: &mut Element) {
    if pending(resource).is_empty() {
        return;
    }
    resource.children_mut().filter(|child| is_resource(child)).for_each(remove);
    for set in resource.children_mut().filter(|set| is_request(set)) {
        set.retain(|pair| !is_role(pair));
    }
    resource.retain(|set| !is_request(set) || set.children().next().is_some());
}

/// The outermost resources at or below an element that wait for a restart.
fn pending(element: &Element) -> Vec<&str> {
    if has_request(element) {
        return element.id().into_iter().collect();
    }
    element.children().filter(|child| is_resource(child)).flat_map(pending).collect()
}

/// The ids of the outermost resources that wait for a restart, and of the bans that stand for one.
pub fn pending_in(cib: &Element) -> Vec<&str> {
    cib.child("configuration").map(requests).unwrap_or_default()
}

/// The same for a `configuration` element.
pub fn requests(configuration: &Element) -> Vec<&str> {
    let mut all = configuration.child("resources").map(pending).unwrap_or_default();
    let constraints = configuration.child("constraints").into_iter().flat_map(Element::children);
    all.extend(constraints.filter(|it| is_ban(it)).filter_map(Element::id));
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    const RESOURCES: &str = "<resources><group id='g'><primitive id='a'><meta_attributes id='a-m'>\
        <nvpair id='a-r' name='target-role' value='Started'/></meta_attributes></primitive></group>\
        <primitive id='p'/></resources>";

    #[test]
    fn removing_a_request_restores_the_configuration() {
        let before = parse(RESOURCES).unwrap();
        let mut resources = before.clone();
        for _ in 0..2 {
            request(resources.find_id_mut("g").unwrap());
        }
        assert_eq!(pending(&resources), ["g"]);
        assert_eq!(resources.find_id("cli-restart-a").unwrap().children().count(), 1);
        remove(&mut resources);
        assert_eq!(resources, before);
    }

    #[test]
    fn a_restart_on_one_node_ends_like_the_others() {
        let text = format!("<cib><configuration>{RESOURCES}<constraints/></configuration></cib>");
        let before = parse(&text).unwrap();
        let mut cib = before.clone();
        request(cib.find_id_mut("p").unwrap());
        request_on(cib.child_or_insert("configuration"), "g", "n1");
        assert_eq!(pending_in(&cib), ["p", "cli-restart-g-on-n1"]);
        finish_all(&mut cib);
        assert_eq!(cib, before);
    }

    #[test]
    fn an_attribute_that_was_added_meanwhile_is_kept() {
        let mut resources = parse(RESOURCES).unwrap();
        request(resources.find_id_mut("p").unwrap());
        let added = Element::new("nvpair").with("id", "added").with("name", "priority");
        resources.find_id_mut("cli-restart-p").unwrap().push(added);
        remove(&mut resources);
        assert!(pending(&resources).is_empty() && resources.find_id("added").is_some());
    }
}
